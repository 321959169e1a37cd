import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { checkRequestAccess, WEBSOCKET_PROTOCOL } from './guard.ts';
import type { UiHub } from './hub.ts';
import { listenOnLoopback } from './listen.ts';

/** Every valid request is far smaller. */
const MAX_REQUEST_BYTES = 4096;
/** A page with more unread data than this is disconnected. It reconnects when it wakes up. */
const MAX_BUFFERED_BYTES = 8 * 1024 * 1024;

const HEADERS = {
  'Cache-Control': 'no-store',
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

/**
 * Serves the UI and its WebSocket on the loopback address, protected by a token, which is the fragment of the returned URL.
 * Port 0 selects a free port.
 */
export async function startUiServer(hub: UiHub, html: string, port: number) {
  const token = randomBytes(24).toString('base64url');
  const check = ({ method = '', url: path = '', headers }: IncomingMessage, isWebSocket: boolean) =>
    checkRequestAccess({ method, path, headers, isWebSocket }, boundPort, token);
  const server = createServer((request, response) => {
    const rejection = check(request, false);
    const writeHead = (status: number, type: string) =>
      response.writeHead(status, { ...HEADERS, 'Content-Type': type });
    if (rejection) writeHead(rejection.status, 'text/plain; charset=utf-8').end(`${rejection.reason}\n`);
    else writeHead(200, 'text/html; charset=utf-8').end(html);
  });
  const sockets = new WebSocketServer({
    noServer: true,
    maxPayload: MAX_REQUEST_BYTES,
    handleProtocols: () => WEBSOCKET_PROTOCOL,
  });
  // Node removes its own error listener from a socket that requests an upgrade; a reset would then crash the process.
  server.on('connection', (socket) => socket.on('error', () => socket.destroy()));
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    const rejection = check(request, true);
    if (rejection) {
      socket.once('finish', () => socket.destroy()); // a client that never closes must not block shutdown
      socket.end(
        `HTTP/1.1 ${rejection.status} Refused\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n${rejection.reason}\n`,
      );
      return;
    }
    sockets.handleUpgrade(request, socket, head, (page) => {
      const viewer = {
        send: (message: unknown) => {
          if (page.readyState !== page.OPEN) return;
          if (page.bufferedAmount > MAX_BUFFERED_BYTES) page.terminate();
          else page.send(JSON.stringify(message));
        },
      };
      page.on('error', () => page.terminate()); // oversized or malformed message, which our page never sends
      page.on('message', (data, binary) => {
        if (!binary) hub.handleMessage(viewer, data.toString()).catch(() => page.terminate());
      });
      page.on('close', () => hub.leave(viewer));
      hub.join(viewer);
    });
  });
  server.on('error', () => undefined); // once it listens, an error such as a failed accept affects only one connection
  const boundPort: number = await listenOnLoopback(server, port);
  return {
    url: `http://127.0.0.1:${boundPort}/#${token}`,
    close: async () => {
      for (const page of sockets.clients) page.terminate();
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
