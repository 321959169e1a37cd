import { defineBuiltInHttpApp } from './built-in-http.ts';

/** HTTP where long-lived connections are WebSockets (RFC 6455). The server responds to every message. */
export const websocketApp = defineBuiltInHttpApp('websocket', 'WebSocket', 'websocket');
