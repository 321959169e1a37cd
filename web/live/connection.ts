import type { ShellRequest, UiRequest } from '../../src/live/asked.ts';
import type { PageMessage } from '../../src/live/data.ts';

/** A request before the connection assigns its ID. Shell requests use the shell ID instead. */
export type OutgoingRequest =
  | (UiRequest extends infer A ? (A extends UiRequest ? Omit<A, 'id'> : never) : never)
  | ShellRequest;

/** The connection to the server. */
export interface LiveConnection {
  /** Sends a request and returns its ID. Requests sent while disconnected are dropped. */
  ask(request: OutgoingRequest): number;
  close(): void;
}

const AGAIN_MS = 1000;

/** Connects to the server that served the page and reconnects automatically. */
export function connect(
  token: string,
  tell: (message: PageMessage) => void,
  changed: (there: boolean) => void,
): LiveConnection {
  let socket: WebSocket | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let asked = 0;
  const begin = () => {
    socket = new WebSocket(`ws://${location.host}/live`, ['lvslab', token]);
    socket.onopen = () => changed(true);
    socket.onmessage = ({ data }) => tell(JSON.parse(String(data)) as PageMessage);
    socket.onclose = () => {
      changed(false);
      timer = setTimeout(begin, AGAIN_MS);
    };
  };
  begin();
  return {
    ask: (request) => {
      const id = asked++;
      const whole = 'shell' in request ? request : { ...request, id };
      if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(whole));
      return id;
    },
    close: () => {
      clearTimeout(timer);
      if (socket) socket.onclose = null;
      socket?.close();
    },
  };
}
