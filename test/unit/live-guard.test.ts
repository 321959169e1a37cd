import { describe, expect, it } from 'vitest';
import { type GuardedRequest, refused } from '../../src/live/guard.ts';

const TOKEN = 'a-token-of-the-right-length';
const HOST = '127.0.0.1:8080';
const ORIGIN = `http://${HOST}`;
const page = (headers: GuardedRequest['headers'], more: Partial<GuardedRequest> = {}) =>
  refused({ method: 'GET', path: '/', headers: { host: HOST, ...headers }, socket: false, ...more }, 8080, TOKEN);
const socket = (headers: GuardedRequest['headers'], path = '/live') =>
  page({ origin: ORIGIN, 'sec-websocket-protocol': `lvslab, ${TOKEN}`, ...headers }, { path, socket: true });

describe('HTTP access', () => {
  it('serves the page without the token, which browsers do not send on navigation', () => {
    expect(page({})).toBeUndefined();
    expect(page({ host: 'localhost:8080', 'sec-fetch-site': 'none' })).toBeUndefined();
  });

  it.each(['evil.example:8080', '127.0.0.1:8081', '127.0.0.1', '[::1]:8080', '', '127.0.0.1:8080.evil.example'])(
    'rejects host "%s" to prevent DNS rebinding',
    (host) => expect(page({ host })).toMatchObject({ status: 403 }),
  );

  it('rejects cross-site and POST requests', () => {
    expect(page({ origin: 'http://evil.example' })).toMatchObject({ status: 403 });
    expect(page({ 'sec-fetch-site': 'cross-site' })).toMatchObject({ status: 403 });
    expect(page({}, { method: 'POST' })).toMatchObject({ status: 405 });
  });

  it('requires the token for every other path', () => {
    expect(page({}, { path: '/live' })).toMatchObject({ status: 401 });
    expect(page({}, { path: '/x' })).toMatchObject({ status: 401 });
    expect(page({ authorization: 'Bearer wrong' }, { path: '/x' })).toMatchObject({ status: 401 });
    expect(page({ authorization: `Bearer ${TOKEN}` }, { path: '/x' })).toMatchObject({ status: 404 });
  });

  it('serves files read-only and only with the token', () => {
    const path = '/file/report/mine/report.html';
    const authorization = `Bearer ${TOKEN}`;
    expect(page({}, { path })).toMatchObject({ status: 401 });
    expect(page({ authorization }, { path })).toBeUndefined();
    expect(page({ authorization }, { path, method: 'POST' })).toMatchObject({ status: 405 });
    expect(page({ authorization, origin: 'http://evil.example' }, { path })).toMatchObject({ status: 403 });
  });
});

describe('WebSocket access', () => {
  it('accepts a same-origin request with the token', () => {
    expect(socket({})).toBeUndefined();
    expect(socket({ host: 'localhost:8080', origin: 'http://localhost:8080' })).toBeUndefined();
  });

  it.each([undefined, 'http://evil.example', 'null', 'https://127.0.0.1:8080', 'http://localhost:8080'])(
    'rejects origin %s',
    (origin) => expect(socket({ origin })).toMatchObject({ status: 403 }),
  );

  it('rejects another host', () =>
    expect(socket({ host: 'evil.example:8080', origin: 'http://evil.example:8080' })).toMatchObject({ status: 403 }));

  it.each([undefined, '', 'lvslab', TOKEN, `lvslab, ${TOKEN}x`, `lvslab, ${TOKEN.slice(1)}`, `lvslab, x, ${TOKEN}`])(
    'rejects subprotocols %s',
    (protocols) => expect(socket({ 'sec-websocket-protocol': protocols })).toMatchObject({ status: 401 }),
  );

  it('rejects other paths', () => expect(socket({}, '/')).toMatchObject({ status: 404 }));
});
