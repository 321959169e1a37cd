import { describe, expect, it } from 'vitest';
import { readProxy } from '../../../../src/config/import/cluster.ts';
import { detectProxyProgram } from '../../../../src/config/import/formats.ts';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { ImportNotes } from '../../../../src/programs/common/notes.ts';
import type { ProxyConfig, ProxyProgram } from '../../../../src/programs/common/proxy-config.ts';
import {
  findFaultStep,
  importFixture,
  listImportedSteps,
  readNodeFile,
  writeTempFiles,
} from '../../../support/import-fixtures.ts';
import { renderInstance, renderPair } from '../../../support/keepalived-configs.ts';

function read(program: ProxyProgram, text: string, others: Readonly<Record<string, string>> = {}): ProxyConfig {
  const folder = writeTempFiles({ main: text, ...others });
  return readProxy(program, [`${folder}/main`], { allowOutside: false }, new ImportNotes()) ?? expect.fail();
}

const renderHaproxy = (frontend = '', backend = '', bind = '10.40.0.100:80') => `global
  chroot /var/lib/haproxy
  log /dev/log local0
  user proxy
defaults
  mode http
frontend web
  bind ${bind}
  ${frontend}
  default_backend app
backend app
  ${backend}
  server one 10.40.0.21:8080 check
  server two 10.40.0.22:8080 check # server three 10.40.0.23:8080
`;

const renderNginx = (server = '', upstream = '') => `events {}
http {
  upstream app {
    ${upstream}
    server 10.40.0.21:8080;
    server 10.40.0.22:8080 fail_timeout=30s; # server 10.40.0.23;
  }
  server {
    ${server}
    location / { proxy_pass http://app; }
  }
}
`;

it.each([
  [renderHaproxy(), 'haproxy'],
  [renderNginx(), 'nginx'],
  ['server {\n  listen 80;\n}\n', 'nginx'],
  [renderInstance(100), undefined],
  ['global warming\n', undefined],
])('recognises the program of a file: %#', (text, program) => expect(detectProxyProgram(text)).toBe(program));

describe('reading haproxy.cfg', () => {
  it('finds the listeners, the servers and what the process needs', () =>
    expect(read('haproxy', renderHaproxy())).toMatchObject({
      listeners: [
        { address: { text: '10.40.0.100' }, port: 80, isTransparent: false, routes: [{ backend: { name: 'app' } }] },
      ],
      backends: [{ servers: ['10.40.0.21', '10.40.0.22'].map((host) => ({ host, port: 8080, protocol: 'tcp' })) }],
      accounts: [{ user: 'proxy' }],
      folders: ['/var/lib/haproxy'],
      logSocket: '/var/lib/haproxy/dev/log',
    }));

  it.each([
    ['*:80,:81', [{ address: undefined, port: 80 }, { port: 81 }]],
    [':::80', [{ families: [6, 4] }]],
    [':::80 v6only', [{ families: [6] }]],
    ['[fd00::1]:443 ssl crt /etc/ssl/site.pem', [{ address: { text: 'fd00::1' }, usesTls: true }]],
    ['unix@/run/web.sock', []],
    [':80 accept-proxy', [{ obstacle: 'it expects the PROXY protocol' }]],
    [':443 ssl verify required', [{ obstacle: 'it requires a client certificate' }]],
    ['www:80', [{ obstacle: 'it binds to the name www' }]],
  ])('reads bind %s', (bind, listeners) =>
    expect(read('haproxy', renderHaproxy('', '', bind)).listeners).toMatchObject(listeners),
  );

  it.each([
    ['acl a path_beg /api\nuse_backend app if a', [{ path: '/api' }, {}]],
    [
      'use_backend app if { hdr(host) -i shop.example.org:80 } { path_end .png }',
      [{ host: 'shop.example.org', path: '/a.png' }, {}],
    ],
    ['acl a hdr_end(host) .example.org\nuse_backend app if a || { src 10.0.0.1 }', [{ host: 'www.example.org' }, {}]],
    ['use_backend app if { src 10.0.0.1 }', [{}]],
  ])('finds the requests for %j', (rules, requests) =>
    expect(read('haproxy', renderHaproxy(rules)).listeners[0]?.routes.map(({ request }) => request)).toEqual(requests),
  );

  it.each([
    ['redirect scheme https', ':80', [undefined]],
    ['redirect scheme https if !{ ssl_fc }', ':443 ssl', ['app']],
    ['acl tls ssl_fc\nhttp-request redirect scheme https unless tls', ':80', [undefined]],
    ['acl a path_beg /acme\nredirect scheme https if !{ ssl_fc } !a\nuse_backend app if a', ':80', ['app', undefined]],
    ['redirect location /login unless { src 10.0.0.0/8 }', ':80', ['app']],
  ])('finds the backends that remain after %j on %s', (rules, bind, backends) => {
    const [listener] = read('haproxy', renderHaproxy(rules, '', bind)).listeners;
    expect(listener?.routes.map(({ backend }) => backend?.name)).toEqual(backends);
  });

  it.each([
    ['default-server ssl', { protocol: 'tls' }],
    ['default-server send-proxy-v2', { expectsProxyHeader: true }],
    ['default-server port 9200', { check: { port: 9200 } }],
    ['default-server backup', { isSpare: true }],
  ])('applies %s', (line, server) =>
    expect(read('haproxy', renderHaproxy('', line)).backends[0]?.servers[0]).toMatchObject(server),
  );

  it.each([
    ['option httpchk GET /up', { pages: [] }],
    ['option httpchk GET /up?a=1\nhttp-check expect status 204', { pages: [{ path: '/up', status: 204 }] }],
    [
      'option httpchk\nhttp-check send uri /up\nhttp-check expect string "all ok"',
      { pages: [{ path: '/up', text: 'all ok' }] },
    ],
    ['option httpchk\nhttp-check expect rstring ^(up|ready)$', { pages: [{ path: '/', text: 'up' }] }],
    ['option mysql-check user haproxy', { obstacle: expect.stringContaining('option mysql-check') }],
    ['balance first', { usesAllServers: false }],
  ])('reads %j', (lines, backend) =>
    expect(read('haproxy', renderHaproxy('', lines)).backends).toMatchObject([backend]),
  );

  it.each([
    ['', { removalMs: 6000, recoveryMs: 4000 }],
    ['default-server inter 500 fall 2 rise 3 slowstart 1s', { removalMs: 1000, recoveryMs: 2500 }],
  ])('derives the timers of %j', (line, timers) =>
    expect(read('haproxy', renderHaproxy('', line)).timers).toMatchObject(timers),
  );

  it("uses the user's certificate, and lists one that is missing", () => {
    const { files, missingFiles } = read('haproxy', renderHaproxy('', '', ':443 ssl crt /etc/ssl/a.pem crt b.pem'), {
      'a.pem': '',
    });
    expect([files.has('/etc/ssl/a.pem'), missingFiles]).toMatchObject([
      true,
      [{ path: '/etc/haproxy/b.pem', kind: 'bundle' }],
    ]);
  });
});

describe('reading nginx.conf', () => {
  it('finds the default listener, the upstream and its timers', () =>
    expect(read('nginx', renderNginx())).toMatchObject({
      listeners: [{ address: undefined, port: 80, routes: [{ request: { path: '/' } }] }],
      backends: [{ servers: [{ host: '10.40.0.21', port: 8080 }, { host: '10.40.0.22' }], usesAllServers: true }],
      timers: { recoveryMs: 31_000 },
    }));

  it.each([
    ['listen 443 ssl; listen [::]:443 ssl;', [{ families: [4], usesTls: true }, { families: [6] }]],
    ['server_name *.example.org;', [{ routes: [{ request: { host: 'www.example.org' } }] }]],
    ['return 301 https://$host;', [{ routes: [{ backend: undefined }] }]],
    ['deny 10.0.0.0/8;', [{ mayRefuse: true }]],
    ['listen 80 proxy_protocol;', [{ obstacle: 'it expects the PROXY protocol' }]],
  ])('reads %s', (lines, listeners) => expect(read('nginx', renderNginx(lines)).listeners).toMatchObject(listeners));

  it('follows includes, even of themselves', () => {
    const config = read('nginx', 'events {}\nhttp { include conf.d/*.conf; }\n', {
      'conf.d/a.conf': 'include conf.d/a.conf;\nserver { listen 81; location /a { proxy_pass https://10.40.0.21; } }',
    });
    expect([...config.files.keys()]).toContain('/etc/nginx/conf.d/a.conf');
    expect(config.backends).toMatchObject([{ servers: [{ port: 443, protocol: 'tls' }] }]);
  });

  it('puts a file without an events block in conf.d', () =>
    expect(read('nginx', 'server { listen 81; }').files.has('/etc/nginx/conf.d/default.conf')).toBe(true));

  it('loads the stream module', () =>
    expect(read('nginx', 'events {}\nstream { server { listen 53 udp; proxy_pass 10.40.0.21:53; } }')).toMatchObject({
      command: expect.stringContaining('load_module'),
      listeners: [{ protocol: 'udp', isTransparent: true }],
      backends: [{ servers: [{ protocol: 'udp' }] }],
    }));
});

describe('a pair of proxies', () => {
  const importPair = (text: string, edit = (yaml: string) => yaml) =>
    importFixture({ ...renderPair(renderInstance), 'proxy.cfg': text }, { edit });

  it.each([
    ['haproxy', renderHaproxy(), '/etc/haproxy/haproxy.cfg'],
    ['nginx', renderNginx(), '/etc/nginx/nginx.conf'],
  ])('runs %s on the unchanged file, and makes it and each backend fail', (program, text, path) => {
    const imported = importPair(text);
    expect(['lb1', 'lb2'].map((name) => readNodeFile(imported, name, path))).toEqual([text, text]);
    expect(imported.lab.blackBoxServices).toMatchObject([
      { name: 'port80', vip: '10.40.0.100', servers: ['rs1', 'rs2'] },
    ]);
    expect(getNode(imported.lab, 'rs1').standIns).toEqual([{ port: 8080 }]);
    expect(listImportedSteps(imported)).toEqual(
      expect.arrayContaining([
        'stop:rs1/responder',
        'stop:rs2/responder',
        ...['reload', 'disable', 'hang'].map((kind) => `${kind}:lb1/${program}`),
        'kill:lb1',
      ]),
    );
    expect(findFaultStep(imported, `disable:lb1/${program}`)).not.toHaveProperty('outage');
  });

  it('gets ip_nonlocal_bind only for a listener on the VIP, which the verdict lists', () => {
    const { lab, guesses } = importPair(renderHaproxy());
    expect(getNode(lab, 'lb2').sysctls).toEqual({ 'net.ipv4.ip_nonlocal_bind': '1' });
    expect(guesses.join()).toContain('ip_nonlocal_bind');
    expect(getNode(importPair(renderHaproxy('', '', ':80')).lab, 'lb2').sysctls).toEqual({});
  });

  it('gets backends that speak what it expects', () => {
    const text = renderHaproxy('', 'default-server ssl send-proxy\noption httpchk /up\nhttp-check expect status 204');
    expect(getNode(importPair(text).lab, 'rs1')).toMatchObject({
      standIns: [{ port: 8080 }],
      pages: [{ path: '/up', status: 204 }],
    });
  });

  it.each([
    ['bind 10.40.0.101:80', 'tcp 10.40.0.101:80', 'no VRRP instance manages 10.40.0.101'],
    ['bind :81 accept-proxy', 'tcp 10.40.0.100:81', 'it expects the PROXY protocol'],
  ])('is inconclusive with %s', (line, subject, reason) =>
    expect(importPair(renderHaproxy(line)).lab.findings).toMatchObject([
      { id: 'files.tested', subject, verdict: 'inconclusive', actual: expect.stringContaining(reason) },
    ]),
  );

  it('is not suspended if the lab file lists that as untested', () => {
    const imported = importPair(renderHaproxy(), (yaml) => `${yaml}untested: [hung haproxy]\n`);
    expect(listImportedSteps(imported)).not.toContain('hang:lb1/haproxy');
    expect(imported.warnings).toContain('a hung haproxy: the lab file lists it as untested');
  });
});

it('lets a single proxy be unavailable while it is killed', () =>
  expect(findFaultStep(importFixture({ 'haproxy.cfg': renderHaproxy() }), 'disable:lb1/haproxy')).toMatchObject({
    outage: 'until-healed',
  }));
