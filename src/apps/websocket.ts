import { ownHttp } from './own-http.ts';

/** HTTP where long-lived connections are WebSockets (RFC 6455). The server responds to every message. */
export const websocket = ownHttp('websocket', 'WebSocket', 'websocket');
