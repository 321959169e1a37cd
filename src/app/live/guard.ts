import { timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';

/**
 * The WebSocket subprotocol. The token is sent as a second subprotocol, because browsers cannot set WebSocket headers.
 */
export const WEBSOCKET_PROTOCOL = 'lvslab';

/** The parts of a request that access control uses. */
export interface GuardedRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly isWebSocket: boolean;
}

export interface RequestRejection {
  readonly status: 401 | 403 | 404 | 405;
  readonly reason: string;
}

/**
 * Returns a rejection, or undefined if the request is allowed. Host must be this server's address (to prevent DNS
 * rebinding) and Origin must match it. The WebSocket requires the token, but the page does not: it contains no lab
 * data, and browsers never send the URL fragment that holds the token.
 */
export function checkRequestAccess(
  { method, path, headers, isWebSocket }: GuardedRequest,
  port: number,
  token: string,
): RequestRejection | undefined {
  const hosts = [`127.0.0.1:${port}`, `localhost:${port}`];
  const host = headers.host ?? '';
  if (!hosts.includes(host)) return { status: 403, reason: `the Host header must be ${hosts[0]}` };
  const { origin } = headers;
  if (origin === undefined ? isWebSocket : origin !== `http://${host}`)
    return { status: 403, reason: 'the Origin header does not match this server' };
  const site = headers['sec-fetch-site'];
  // The browser arrives from a local redirect file, which counts as another site. The page itself contains no data.
  const opensPage = !isWebSocket && path === '/' && headers['sec-fetch-dest'] === 'document';
  if (!opensPage && site !== undefined && site !== 'same-origin' && site !== 'none')
    return { status: 403, reason: 'cross-site requests are not allowed' };
  if (path !== (isWebSocket ? '/live' : '/')) return { status: 404, reason: 'not found' };
  if (isWebSocket && !tokensMatch(getWebSocketToken(headers), token))
    return { status: 401, reason: 'the token is missing or invalid; open the URL that `lab ui` printed' };
  return method === 'GET' ? undefined : { status: 405, reason: 'only GET is allowed' };
}

function getWebSocketToken(headers: IncomingHttpHeaders): string {
  const protocols = (headers['sec-websocket-protocol'] ?? '').split(',').map((word) => word.trim());
  return protocols[0] === WEBSOCKET_PROTOCOL && protocols.length === 2 ? (protocols[1] ?? '') : '';
}

/** Compares in constant time. */
function tokensMatch(candidate: string, token: string): boolean {
  const a = Buffer.from(candidate);
  const b = Buffer.from(token);
  return a.length === b.length && timingSafeEqual(a, b);
}
