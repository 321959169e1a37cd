import { expect, it } from 'vitest';
import { haproxy } from '../../../src/programs/haproxy/index.ts';
import { nginx } from '../../../src/programs/nginx/index.ts';

const COMPLETE = { emptyFiles: [], hasEmptyIncludes: false, changedLines: [] };

it.each([
  ['defaults\n  contimeout 5000\n', 2, 'defaults\n  timeout connect 5000\n'],
  ['frontend a\n  reqadd X:\\ 1\n  bind :80', 2, 'frontend a\n\n  bind :80'],
  ['global\n# web\nlisten a :80\n  mode http', 3, 'global\nlisten a\nbind :80\n  mode http'],
])('adapts a statement of HAProxy, and keeps the numbers of the later lines: %#', (text, line, expected) => {
  expect(haproxy.adaptStatement(text, line, '')).toBe(expected);
});

it.each([
  ['a 1; check x\n  y; b 2;', 2, 'unknown directive "check"', 'a 1;\n b 2;'],
  ['a 1;\nqueue {\n  b { c; }\n} d;', 2, 'unknown directive "queue"', 'a 1;\n\n\n d;'],
  ['listen 443 spdy ssl;', 1, 'invalid parameter "spdy"', 'listen 443 ssl;'],
])('removes only what nginx has rejected: %#', (text, line, error, expected) => {
  expect(nginx.adaptStatement(text, line, error).replaceAll(/ +$| (?= )/gm, '')).toBe(expected);
});

it("takes a missing Lua function for the user's mistake if every Lua file was given", () => {
  const error = "parsing [/etc/haproxy/haproxy.cfg:4] : unknown fetch method 'lua.user'";
  const files = { ...COMPLETE, texts: new Map([['/etc/haproxy/haproxy.cfg', '']]) };
  expect(haproxy.findForeignLines(error, files)).toEqual([]);
  expect(haproxy.findForeignLines(error, { ...files, emptyFiles: ['/etc/haproxy/a.lua'] })).toMatchObject([
    { line: 4 },
  ]);
});

it("takes an unknown log format for the user's mistake if every file of nginx was given", () => {
  const error = 'unknown log format "mine"';
  const files = { ...COMPLETE, texts: new Map([['/etc/nginx/nginx.conf', 'http {\n  access_log a.log mine;\n}']]) };
  expect(nginx.findForeignLines(error, files)).toEqual([]);
  expect(nginx.findForeignLines(error, { ...files, hasEmptyIncludes: true })).toMatchObject([{ line: 2 }]);
});

it('removes a rule without its ACL only if the lab has removed that ACL', () => {
  const error = "parsing [/etc/haproxy/haproxy.cfg:4] : error detected while parsing a rule : no such ACL : 'known'.";
  const files = { ...COMPLETE, texts: new Map([['/etc/haproxy/haproxy.cfg', '']]) };
  expect(haproxy.findForeignLines(error, { ...files, changedLines: ['  reqadd X:\\ 1'] })).toEqual([]);
  expect(haproxy.findForeignLines(error, { ...files, changedLines: ['  acl known lua.user'] })).toHaveLength(1);
});

it.each(['server_tag', 'server_info', 'sysguard_load'])("takes %s for Tengine's directive, and no error", (name) => {
  const files = { ...COMPLETE, texts: new Map([['/etc/nginx/nginx.conf', '']]) };
  const error = `unknown directive "${name}" in /etc/nginx/nginx.conf:7`;
  expect(nginx.findForeignLines(error, files)).toMatchObject([{ line: 7 }]);
});

it.each([
  ['waf_mode', 1],
  ['proxy_pas', 0],
])('takes an unknown directive of nginx for that of a removed module, unless it is a typo: %s', (name, count) => {
  const texts = new Map([['/etc/nginx/nginx.conf', '']]);
  const files = { ...COMPLETE, texts, changedLines: ['load_module modules/waf.so;'] };
  const error = `unknown directive "${name}" in /etc/nginx/nginx.conf:7`;
  expect(nginx.findForeignLines(error, files)).toHaveLength(count);
});

it.each([
  ['archive', /^\/a\.cfg:2 names the backend "archive".*another `-f` file/],
  ['ordres', /did you mean "orders"/],
])('names the line that refers to the undefined backend %s', (name, expected) => {
  const texts = new Map([['/a.cfg', `frontend web\n  default_backend ${name}\nbackend orders\n`]]);
  const error = `Proxy 'web': unable to find required default_backend: '${name}'.`;
  expect(haproxy.findForeignLines(error, { ...COMPLETE, texts })).toEqual([]);
  expect(haproxy.explainError?.(error, texts)).toMatch(expected);
});

it('changes any rejected line of a file for an older HAProxy, and none of a current one', () => {
  const text = 'backend b\n  server a 10.0.0.1:80\n  server a 10.0.0.2:80';
  const error = "parsing [/h.cfg:3] : backend 'b', another server named 'a' was already defined at line 2";
  const files = { ...COMPLETE, texts: new Map([['/h.cfg', text]]) };
  expect(haproxy.findForeignLines(error, files)).toEqual([]);
  expect(haproxy.findForeignLines(error, { ...files, isForOtherBuild: true })).toMatchObject([{ line: 3 }]);
  expect(haproxy.adaptStatement(text, 3, error)).toContain('server a-3 10.0.0.2:80');
  expect(haproxy.adaptStatement(text, 1, '')).toBe(text);
});

it.each([
  ["The 'reqadd' directive is not supported anymore since HAProxy 2.1.", []],
  ["the 'contimeout' directive is not supported anymore since HAProxy 2.5.", ['2.2']],
  ['Missing LF on last line, file might have been truncated at position 4.', ['2.2']],
  ["unknown keyword 'ballance' in 'backend' section", ['2.2', '2.6', '3.2']],
])('tries only the versions of HAProxy that may accept a statement: %s', (error, expected) => {
  expect(['2.2', '2.6', '3.2'].filter((version) => haproxy.mayAccept?.(version, error))).toEqual(expected);
});

it.each([
  ['server 10.0.0.1 backup;', expect.stringContaining('every server of web is a `backup`')],
  ['server 10.0.0.1 backup; include servers.conf;', undefined],
  ['', undefined],
])('explains an upstream of nginx without servers only if all are backups: %s', (body, expected) => {
  const texts = new Map([['/etc/nginx/nginx.conf', `http { upstream web { ${body} } }`]]);
  expect(nginx.explainError?.('no servers in upstream "web" in /etc/nginx/nginx.conf:1', texts)).toEqual(expected);
});
