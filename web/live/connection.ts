import type { PageMessage, UiRequest } from '../../src/app/live/messages.ts';

/** A request before the connection assigns its ID. */
type OutgoingRequest<Request = UiRequest> = Request extends UiRequest ? Omit<Request, 'id'> : never;

/** The connection to the server. */
export interface LiveConnection {
  /** Sends a request. Requests sent while disconnected are dropped. */
  send(request: OutgoingRequest): void;
  close(): void;
}

const RECONNECT_DELAY_MS = 1000;

/** Connects to the server that served the page and reconnects automatically. */
export function connectToLiveServer(
  token: string,
  onMessage: (message: PageMessage) => void,
  onConnectionChange: (isConnected: boolean) => void,
): LiveConnection {
  let socket: WebSocket | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let nextRequestId = 0;
  const openSocket = () => {
    socket = new WebSocket(`ws://${location.host}/live`, ['lvslab', token]);
    socket.onopen = () => onConnectionChange(true);
    socket.onmessage = ({ data }) => onMessage(JSON.parse(String(data)) as PageMessage);
    socket.onclose = () => {
      onConnectionChange(false);
      timer = setTimeout(openSocket, RECONNECT_DELAY_MS);
    };
  };
  openSocket();
  return {
    send: (request) => {
      if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify({ ...request, id: nextRequestId++ }));
    },
    close: () => {
      clearTimeout(timer);
      if (socket) socket.onclose = null;
      socket?.close();
    },
  };
}
