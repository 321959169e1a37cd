import { describe, expect, it } from 'vitest';
import { checkRequestAccess, type GuardedRequest } from '../../../src/app/live/guard.ts';

const TOKEN = 'a-token-of-the-right-length';
const HOST = '127.0.0.1:8080';
const ORIGIN = `http://${HOST}`;
const requestPage = (headers: GuardedRequest['headers'], overrides: Partial<GuardedRequest> = {}) =>
  checkRequestAccess(
    { method: 'GET', path: '/', headers: { host: HOST, ...headers }, isWebSocket: false, ...overrides },
    8080,
    TOKEN,
  );
const requestSocket = (headers: GuardedRequest['headers'], path = '/live') =>
  requestPage(
    { origin: ORIGIN, 'sec-websocket-protocol': `lvslab, ${TOKEN}`, ...headers },
    { path, isWebSocket: true },
  );

describe('HTTP access', () => {
  it('serves the page without the token, which browsers do not send on navigation', () => {
    expect(requestPage({})).toBeUndefined();
    expect(requestPage({ host: 'localhost:8080', 'sec-fetch-site': 'none' })).toBeUndefined();
  });

  it.each(['evil.example:8080', '127.0.0.1:8081', '127.0.0.1', '[::1]:8080', '', '127.0.0.1:8080.evil.example'])(
    'rejects host "%s" to prevent DNS rebinding',
    (host) => expect(requestPage({ host })).toMatchObject({ status: 403 }),
  );

  it('rejects cross-site and POST requests', () => {
    expect(requestPage({ origin: 'http://evil.example' })).toMatchObject({ status: 403 });
    expect(requestPage({ 'sec-fetch-site': 'cross-site' })).toMatchObject({ status: 403 });
    expect(requestPage({}, { method: 'POST' })).toMatchObject({ status: 405 });
  });

  it.each(['/live', '/x'])('serves nothing at %s, even with the token', (path) => {
    expect(requestPage({}, { path })).toMatchObject({ status: 404 });
    expect(requestPage({ 'sec-websocket-protocol': `lvslab, ${TOKEN}` }, { path })).toMatchObject({ status: 404 });
  });
});

describe('WebSocket access', () => {
  it('accepts a same-origin request with the token', () => {
    expect(requestSocket({})).toBeUndefined();
    expect(requestSocket({ host: 'localhost:8080', origin: 'http://localhost:8080' })).toBeUndefined();
  });

  it.each([undefined, 'http://evil.example', 'null', 'https://127.0.0.1:8080', 'http://localhost:8080'])(
    'rejects origin %s',
    (origin) => expect(requestSocket({ origin })).toMatchObject({ status: 403 }),
  );

  it('rejects another host', () =>
    expect(requestSocket({ host: 'evil.example:8080', origin: 'http://evil.example:8080' })).toMatchObject({
      status: 403,
    }));

  it.each([undefined, '', 'lvslab', TOKEN, `lvslab, ${TOKEN}x`, `lvslab, ${TOKEN.slice(1)}`, `lvslab, x, ${TOKEN}`])(
    'rejects subprotocols %s',
    (protocols) => expect(requestSocket({ 'sec-websocket-protocol': protocols })).toMatchObject({ status: 401 }),
  );

  it('rejects other paths', () => expect(requestSocket({}, '/')).toMatchObject({ status: 404 }));
});
