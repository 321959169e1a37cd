import { expect, it } from 'vitest';
import { readHealthCheck } from '../../../src/programs/haproxy/checks.ts';

/** Statements are separated by semicolons, and `_` is a space within a word. */
const parse = (text: string) =>
  text.split('; ').map((line, i) => ({
    tokens: line.split(' ').map((word) => word.replaceAll('_', ' ')),
    location: { file: 'h.cfg', line: i + 1 },
  }));
const read = (own: string, defaults = '') => readHealthCheck(parse(`${own}; server a b:80 check`), parse(defaults));

it.each([
  ['option httpchk GET /up', []],
  ['option httpchk /up?a; http-check expect status 401,403', [{ path: '/up', status: 401, text: '' }]],
  ['option httpchk; http-check expect ! rstatus ^[23]', [{ path: '/', status: 400, text: '' }]],
  ['option httpchk; http-check expect ! string down', []],
  [
    String.raw`option httpchk GET /a HTTP/1.1\r\nHost:_a.test; http-check expect min-recv 2 rstring (up|ok)`,
    [{ path: '/a', host: 'a.test', status: 200, text: 'up' }],
  ],
  [
    'option httpchk GET /a; http-check send hdr Host a.test; http-check expect hdr name X-Role value -m beg main',
    [{ path: '/a', host: 'a.test', status: 200, text: '', headers: { 'x-role': 'main' } }],
  ],
  [
    'option httpchk; http-check connect port 81; http-check send uri /a; http-check expect string A; http-check connect; http-check send uri /b; http-check expect status 204',
    [
      { path: '/a', port: 81, status: 200, text: 'A' },
      { path: '/b', status: 204, text: '' },
    ],
  ],
])('finds the pages for %s', (lines, pages) => expect(read(lines).pages).toEqual(pages));

it.each([
  ['option smtpchk; default-server inter 100ms', [{ greeting: '220 lvslab ESMTP\r\n', greetingDelayMs: 50 }]],
  [
    String.raw`option tcp-check; tcp-check send a; tcp-check send b\r\n; tcp-check expect string +OK; tcp-check expect string c`,
    [{ dialogue: [{ request: 'ab\r\n', response: '+OK c\r\n' }] }],
  ],
  [
    'option tcp-check; tcp-check connect port 110; tcp-check expect string +OK; tcp-check connect port 143; tcp-check send-binary 00ff; tcp-check expect binary 80',
    [
      { port: 110, greeting: '+OK\r\n', greetingDelayMs: 100 },
      { port: 143, dialogue: [{ request: '\0\xff', response: '\x80' }] },
    ],
  ],
  [
    'option tcp-check; tcp-check send-lf a%[date]; tcp-check expect ! string down',
    [{ dialogue: [{ request: 'a', response: '\r\n', isLast: true }] }],
  ],
])('finds the dialogue for %s', (lines, ports) => expect(read(lines).checkPorts).toEqual(ports));

it("gives MySQL's greeting its own length", () => {
  const greeting = read('option mysql-check').checkPorts?.[0]?.greeting ?? '';
  expect(greeting.charCodeAt(0)).toBe(greeting.length - 4);
});

it.each([
  ['balance roundrobin', [{ path: '/d', status: 401 }], undefined],
  ['http-check disable-on-404', [{ path: '/d', status: 401 }], undefined],
  ['option httpchk GET /health', [], 2],
  ['option httpchk GET /e; http-check expect status 204', [{ path: '/e', status: 204 }], undefined],
  ['http-check expect status 204', [{ path: '/', status: 204 }], 1],
])('inherits the rules of defaults as HAProxy does, with %s', (lines, pages, line) => {
  const check = read(lines, 'option httpchk GET /d; http-check expect status 401');
  expect([check.pages, check.remark?.location.line]).toMatchObject([pages, line]);
});

it('needs nothing if no server is checked', () =>
  expect(readHealthCheck(parse('option external-check; server a b:80'), [])).toEqual({ pages: [] }));
