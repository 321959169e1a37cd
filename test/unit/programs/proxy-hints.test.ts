import { describe, expect, it } from 'vitest';
import { readProxy } from '../../../src/config/import/director-files.ts';
import { detectProxyProgram } from '../../../src/config/import/formats.ts';
import { ImportNotes } from '../../../src/programs/common/notes.ts';
import { parseHaproxyState } from '../../../src/programs/haproxy/state.ts';
import { getProxyProgram } from '../../../src/programs/index.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';
import { renderInstance } from '../../support/keepalived-configs.ts';
import { renderHaproxy, renderNginx } from '../../support/proxy-configs.ts';

function read(
  program: string,
  text: string,
  others: Readonly<Record<string, string>> = {},
  given: readonly string[] = [],
) {
  const folder = writeTempFiles({ main: text, ...others });
  const paths = ['main', ...given].map((name) => `${folder}/${name}`);
  const access = { allowOutside: false, environment: ['APP=10.40.0.31'] };
  return readProxy(getProxyProgram(program), paths, access, new ImportNotes()) ?? expect.fail();
}

it.each([
  [renderHaproxy(), 'haproxy'],
  [renderNginx(), 'nginx'],
  ['server {\n  listen 80;\n}\n', 'nginx'],
  ['map $http_user_agent $is_bot {\n  default 0;\n}\n', 'nginx'],
  ['limit_req_zone $binary_remote_addr zone=all:1m rate=9r/s;\n', 'nginx'],
  [renderInstance(100), undefined],
  ['global warming\n', undefined],
])('recognises the program of a file: %#', (text, program) => expect(detectProxyProgram(text)?.name).toBe(program));

describe('the hints of haproxy.cfg', () => {
  it('have the listeners, the servers and the accounts', () =>
    expect(read('haproxy', renderHaproxy())).toMatchObject({
      listeners: [{ address: '10.40.0.100', port: 80, isTransparent: false, rules: [{ backend: 'app' }] }],
      backends: [{ servers: ['10.40.0.21', '10.40.0.22'].map((host) => ({ host, port: 8080, protocol: 'tcp' })) }],
      accounts: [{ user: 'proxy' }],
      logSocket: '/var/lib/haproxy/dev/log',
    }));

  it.each([
    ['*:80,:81', [{ address: '0.0.0.0', port: 80 }, { port: 81 }]],
    [':::80', [{ address: '*' }]],
    [':::80 v6only', [{ address: '::' }]],
    ['[fd00::1]:443 ssl crt /etc/ssl/site.pem', [{ address: 'fd00::1', usesTls: true }]],
    ['unix@/run/web.sock', []],
    [':80 accept-proxy', [{ expectsProxyHeader: true }]],
    [':8000-8010', [{ port: 8000, lastPort: 8010 }]],
  ])('have bind %s', (bind, listeners) =>
    expect(read('haproxy', renderHaproxy('', '', bind)).listeners).toMatchObject(listeners),
  );

  it.each([
    ['acl a path_beg /api\nuse_backend app if a', { path: '/api' }],
    [
      'use_backend app if { hdr(host) -i shop.example.org:80 } { path_end .png }',
      { host: 'shop.example.org', path: '/a.png' },
    ],
    ['acl a hdr_end(host) .example.org\nuse_backend app if a || { src 10.0.0.1 }', { host: 'www.example.org' }],
    ['use_backend app if { hdr_beg(host) api. } !{ path /old }', { host: 'api.example.com' }],
    ['use_backend app if { path_reg ^/v[0-9]+/ } METH_POST', { path: '/v0/', method: 'POST' }],
    [
      'use_backend app if { hdr(Upgrade) -i websocket } { req.cook(beta) 1 }',
      { headers: { Upgrade: 'websocket', Cookie: 'beta=1' } },
    ],
    ['use_backend app if { url_param(shop) eu }', { path: '/?shop=eu' }],
    ['use_backend app if { hdr(host) -f /etc/haproxy/hosts.map }', { host: 'a.example.org' }],
    ['use_backend %[req.hdr(host),lower,map_dom(/etc/haproxy/hosts.map)]', { host: 'a.example.org' }],
    ['use_backend a%[req.hdr(host)]', { host: 'pp' }],
    ['use_backend app if { src 10.0.0.1 }', {}],
  ])('guess a request for %j', (rules, request) => {
    const [listener] = read('haproxy', renderHaproxy(rules), { 'hosts.map': 'a.example.org app\n' }).listeners;
    expect(listener?.rules[0]).toMatchObject({
      backend: 'app',
      location: expect.anything(),
      requests: expect.arrayContaining([request]),
    });
  });

  it.each([
    ['{ path_beg /api } || { hdr(host) api }', true],
    ['{ path_beg /api } !{ path /api/old }', false],
    ['{ path_beg /api } { src 10.0.0.1 }', false],
  ])('say whether `%s` takes every request that fits the guess', (condition, isExact) => {
    const [listener] = read('haproxy', renderHaproxy(`use_backend app if ${condition}`)).listeners;
    expect(listener?.rules[0]?.isExact).toBe(isExact);
  });

  it('name the line of a rule whose ACLs exclude each other', () => {
    const rules = 'acl shop hdr(host) -i shop.example\nacl www hdr(host) -i www.example\nuse_backend app if shop www';
    expect(read('haproxy', renderHaproxy(rules)).listeners[0]?.rules[0]?.flaw).toMatch(
      /main:11 needs both `shop` and `www`, but no host name matches both; put `\|\|` between them to accept either$/,
    );
  });

  it('advise no `||` that would lift another term of the rule', () => {
    const rule = 'use_backend app if { path_beg /admin } { path_beg /metrics } { src 10.0.0.0/8 }';
    expect(read('haproxy', renderHaproxy(rule)).listeners[0]?.rules[0]?.flaw).toMatch(
      /matches both; write a rule for each, with the other terms, to accept either$/,
    );
  });

  it.each([
    ['{ path_beg /api } { path_beg /static /img }', true],
    ['{ path /a } { method GET } { path_beg /b }', true],
    ['{ path_beg /api } { path_beg /api/v2 }', false],
    ['{ path_beg /api } { path /a /api/a }', false],
    ['{ path_beg /api } || { path_beg /static }', false],
    ['{ path_beg /api } ! { path_beg /static }', false],
    ['{ path_beg /api } !{ path_beg /static }', false],
    ['{ path_beg /api } { hdr(host) shop }', false],
    ['{ path_beg /api } { path -m end .php }', false],
    ['{ hdr(accept) a } { hdr(accept) b }', false],
  ])('say whether `%s` can never hold', (condition, isFlawed) => {
    const [listener] = read('haproxy', renderHaproxy(`use_backend app if ${condition}`)).listeners;
    expect(listener?.rules[0]?.flaw !== undefined).toBe(isFlawed);
  });

  it('mention the requests that get past a rule', () =>
    expect(read('haproxy', renderHaproxy('http-request deny if !{ hdr(host) shop }')).requests).toEqual([
      { host: 'shop' },
    ]));

  it.each([
    ['default-server port 9200\nserver a 10.40.0.31:80', { checkPort: 9200 }],
    ['server a 10.40.0.31:80\ndefault-server port 9200', { checkPort: undefined }],
    // biome-ignore lint/suspicious/noTemplateCurlyInString: HAProxy's variables
    ['server a "${APP}":"${PORT-81}"', { host: '10.40.0.31', port: 81 }],
    ['server a app.example.org', { host: 'app.example.org', port: 80 }],
    ['server a unix@/run/app.sock', { host: '/run/app.sock' }],
    ['server-template a 1-4 app:81', { name: 'a1', host: 'app', port: 81 }],
  ])('have the server of %j', (lines, server) =>
    expect(read('haproxy', renderHaproxy('', lines)).backends[0]?.servers[0]).toMatchObject(server),
  );

  it.each([
    ['', { removalMs: 6000, recoveryMs: 4000, firstFailureMs: 4000 }],
    ['default-server inter 500 fall 2 rise 3 slowstart 1s', { removalMs: 1000, recoveryMs: 2500 }],
  ])('have the timers of %j', (line, timers) =>
    expect(read('haproxy', renderHaproxy('', line)).timers).toMatchObject(timers),
  );

  it("have the user's files, also those in a list or a folder", () => {
    const bind = ':443 ssl crt /etc/ssl/a.pem crt /etc/ssl/sites/ crt-list /etc/ssl/list crt /etc/ssl/absent.pem';
    const others = { 'a.pem': '', 'sites/b.pem': '', list: '/etc/pki/c.pem\n', 'c.pem': '' };
    expect([...read('haproxy', renderHaproxy('', '', bind), others).files.keys()].slice(1, -1)).toEqual([
      '/etc/ssl/a.pem',
      '/etc/ssl/sites/b.pem',
      '/etc/ssl/list',
      '/etc/pki/c.pem',
    ]);
  });
});

it.each([
  ['UP', 'L7OK', 'up'],
  ['UP 1/3', '* L4CON', 'up'],
  ['UP', 'INI', 'pending'],
  ['DOWN 1/2', 'L4OK', 'pending'],
  ['DOWN', 'L7STS', 'down'],
  ['MAINT', '', 'disabled'],
  ['no check', '', 'unchecked'],
])("HAProxy's status %s with the result %j is %s", (status, result, health) => {
  const output = `# pxname,svname,status,check_status,last_chk,addr,\napp,a,${status},${result},"a, b",[fd00::1]:80,\n\n`;
  expect(parseHaproxyState(output)).toEqual([
    {
      backend: 'app',
      name: 'a',
      address: 'fd00::1',
      port: 80,
      health,
      detail: 'a, b',
      ...(status === 'UP 1/3' && { isFailing: true }),
    },
  ]);
});

describe('the hints of nginx.conf', () => {
  it('have the default listener, the upstream and its timers', () =>
    expect(read('nginx', renderNginx())).toMatchObject({
      listeners: [
        { address: '0.0.0.0', port: 80, rules: [{ backend: 'app', requests: [{ path: '/' }, { path: '/lvslab' }] }] },
      ],
      backends: [{ servers: [{ host: '10.40.0.21', port: 8080 }, { host: '10.40.0.22' }] }],
      timers: { recoveryMs: 31_000 },
    }));

  it.each([
    ['listen 443 ssl; listen [::]:443 ssl;', [{ address: '0.0.0.0', usesTls: true }, { address: '::' }]],
    ['listen 80 proxy_protocol;', [{ expectsProxyHeader: true }]],
  ])('have %s', (lines, listeners) => expect(read('nginx', renderNginx(lines)).listeners).toMatchObject(listeners));

  it.each([
    ['server_name *.example.org;', 'app', { host: 'www.example.org', path: '/' }],
    ['location ~ \\.php$ { fastcgi_pass unix:/run/php.sock; }', 'unix:/run/php.sock', { path: '/a.php' }],
    ['location /a { location /a/b { grpc_pass grpc://10.40.0.31:50051; } }', '10.40.0.31:50051', { path: '/a/b' }],
    ['location = /a { set $to web:81; proxy_pass http://$to$request_uri; }', 'web:81', { path: '/a' }],
    [
      'location /a { if ($http_x_beta = "1") { proxy_pass http://beta; } }',
      'beta',
      { path: '/a', headers: { 'x-beta': '1' } },
    ],
  ])('guess a request for %s', (lines, backend, request) =>
    expect(read('nginx', renderNginx(lines)).listeners[0]?.rules[0]).toEqual({
      backend,
      location: expect.objectContaining({ line: lines.includes('_pass') ? 9 : 10 }),
      requests: expect.arrayContaining([request]),
    }),
  );

  it('follow a map of server names', () => {
    const text = `events {}\nstream { map $ssl_preread_server_name $to { a.example.org 10.40.0.21:443; default 10.40.0.22:443; }
      server { listen 443; ssl_preread on; proxy_pass $to; } }`;
    expect(read('nginx', text)).toMatchObject({
      command: expect.stringContaining('load_module'),
      listeners: [{ usesTls: true, rules: [{ requests: [{ host: 'a.example.org' }] }, { backend: '10.40.0.22:443' }] }],
    });
  });

  it('follow includes, even of themselves', () => {
    const config = read('nginx', 'events {}\nhttp { include conf.d/*.conf; }\n', {
      'conf.d/a.conf': 'include conf.d/a.conf;\nserver { listen 81; location /a { proxy_pass https://10.40.0.21; } }',
    });
    expect([...config.files.keys()]).toContain('/etc/nginx/conf.d/a.conf');
    expect(config.backends).toMatchObject([{ servers: [{ port: 443 }] }]);
  });

  it.each([
    ['server { listen 81; }', '/etc/nginx/conf.d/main.conf'],
    ['server { listen 53 udp; proxy_pass 10.40.0.21:53; }', '/etc/nginx/stream.d/main.conf'],
    ['map $ssl_preread_server_name $to { default a; }', '/etc/nginx/stream.d/main.conf'],
  ])('give %s a main file', (text, path) => expect([...read('nginx', text).files.keys()]).toContain(path));

  it('put a given site where the main file looks for one', () => {
    const { files } = read('nginx', 'events {}\nhttp { include sites-enabled/*; }', { shop: 'server { listen 81; }' }, [
      'shop',
    ]);
    expect([...files.keys()]).toContain('/etc/nginx/sites-enabled/shop.conf');
  });

  it('load a given file once if another includes it by name', () => {
    const zones = { 'zones.inc': 'limit_req_zone $host zone=all:1m rate=9r/s;' };
    const { tree } = read('nginx', 'include zones.inc;\nserver { listen 81; }', zones, ['zones.inc']);
    expect(JSON.stringify(tree).match(/limit_req_zone/g)).toHaveLength(1);
  });

  it.each([
    ['', true],
    ['location / { root html; }', false],
  ])('tell a status page from a site that has one: %j', (site, isStatusPage) => {
    const { listeners } = read('nginx', `server { ${site} location /status { stub_status; } }`);
    expect(listeners).toMatchObject([{ isStatusPage }]);
  });

  it('leave out a certificate whose key is missing', () => {
    const { files } = read('nginx', renderNginx('ssl_certificate a.crt; ssl_certificate_key a.key;'), { 'a.crt': '' });
    expect([...files.keys()]).toEqual(['/etc/nginx/nginx.conf']);
  });
});

it('reads which servers of HAProxy get no clients although they are up', () => {
  const output = '# pxname,svname,status,weight,bck,\nweb,a,UP,1,0,\nweb,b,UP,0,0,\nweb,c,UP,1,1,\n';
  expect(parseHaproxyState(output).map(({ isIdle }) => isIdle)).toEqual([undefined, true, true]);
});

it.each([
  ['error_log /var/log/nginx/error.log warn;', 'daemon off; error_log stderr alert;'],
  ['error_log stderr emerg;', 'daemon off; error_log stderr alert;'],
  ['error_log stderr notice;', 'daemon off;'],
  ['', 'daemon off; error_log stderr;'],
])('makes nginx with %j report the crash of a worker on its output', (log, settings) =>
  expect(read('nginx', `${log}\n${renderNginx()}`).command).toBe(`/usr/sbin/nginx -g '${settings}'`),
);
