import { describe, expect, it } from 'vitest';
import { readLab } from '../../../../src/config/read.ts';
import { getDirectors, getNode, getNodeAddresses, listServices } from '../../../../src/core/model/lookup.ts';
import type { LabNode } from '../../../../src/core/model/node.ts';
import type { ProxyObservation } from '../../../../src/core/model/proxy.ts';
import { canProbeWithoutTls } from '../../../../src/verify/prediction/probe-series.ts';
import { findFaultStep, importFixture, listImportedSteps, readNodeFile } from '../../../support/import-fixtures.ts';
import { renderInstance, renderPair, renderVirtualServer } from '../../../support/keepalived-configs.ts';
import { renderHaproxy, renderNginx } from '../../../support/proxy-configs.ts';
import { observeAsHinted } from '../../../support/proxy-observations.ts';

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

  const PEERS = 'peers p\n  peer a 10.40.0.11:1024\n  peer b 10.40.0.12:1024\n';
  const renderTable = (options: string, rule = 'src') =>
    renderHaproxy('', `stick-table type ip size 1k ${options}\nstick on ${rule}`);
  const listStickyFaults = (text: string) =>
    importPair(text).lab.scenario.flatMap((step) =>
      step.kind === 'fault' && step.expectsSameServer ? step.faults[0].kind : [],
    );

  it.each([
    renderTable('peers p') + PEERS,
    `${renderTable('peers p')}peers p\n  peer a a.example.org:1024\n  peer b b.example.org:1024\n`,
    `${renderHaproxy('', 'stick on src table p/t')}${PEERS}  table t type ip size 1k\n`,
    renderHaproxy('', 'balance source'),
    renderNginx('', 'ip_hash;'),
    renderNginx('', 'hash $remote_addr consistent;'),
  ])('must keep its clients on their servers (%#)', (text) =>
    expect(listStickyFaults(text)).toEqual(['kill', 'reload']),
  );

  it.each([
    renderHaproxy(),
    renderTable(''),
    renderTable('peers p expire 10s') + PEERS,
    renderTable('peers p', 'src if { path /a }') + PEERS,
    `${renderTable('peers p')}peers p\n  peer a 127.0.0.1:1024\n`,
    renderHaproxy('', 'balance source\nhash-balance-factor 150'),
    renderNginx('', 'hash $remote_addr$remote_port;'),
  ])('need not keep its clients on their servers (%#)', (text) => expect(listStickyFaults(text)).toEqual([]));

  it.each([
    ['option  persist', 'option persist'],
    ['force-persist if TRUE\noption redispatch', 'force-persist'],
    ['option persist\nno option persist', undefined],
    ['option persist\noption redispatch', undefined],
    ['# option persist', undefined],
  ])('with %j, has a cookie that leads to a failed server: %s', (lines, ignoresHealth) => {
    const { lab } = importPair(renderHaproxy('', `cookie S insert\n${lines}`));
    expect(lab.blackBoxServices?.[0]?.affinity?.cookie).toEqual({
      name: 'S',
      valuesByServer: {},
      ignoresHealth,
      lacksValues: true,
    });
  });

  it('has a cookie with values if they are dynamic', () => {
    const { lab } = importPair(renderHaproxy('', 'cookie S insert dynamic'));
    expect(lab.blackBoxServices?.[0]?.affinity?.cookie).toEqual({ name: 'S', valuesByServer: {} });
  });

  const renderLimit = (count: number) =>
    `${renderHaproxy(`http-request track-sc0 src table t\nacl fast sc0_conn_rate gt ${count}\nhttp-request deny if fast`)}backend t\n  stick-table type ip size 1k store conn_rate(10s),http_req_rate(1m)\n`;
  const renderZone = (options: string) =>
    renderNginx(`limit_req zone=z ${options};`).replace(
      'upstream',
      'limit_req_zone $uri zone=z:1m rate=600r/m;\nupstream',
    );

  it.each([
    [100, 403, renderLimit(200)],
    [undefined, 403, renderLimit(10)],
    [200, 503, renderZone('burst=5')],
    [undefined, 503, renderZone('')],
  ])('has clients that pause for %s ms under a rate limit with status %i', (pauseMs, status, text) => {
    const { lab } = importPair(text);
    expect(listServices(lab).map((service) => service.requestPauseMs)).toEqual([pauseMs]);
    expect(lab.rateLimitStatus).toBe(status);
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
    ['backend unused\n  server a 10.40.0.23:80\nfrontend other\n  bind :81', 'backend unused', 'found no request'],
  ])('is inconclusive with %s', (line, subject, reason) =>
    expect(importPair(renderHaproxy(line)).lab.findings).toMatchObject([
      { id: 'files.tested', subject, verdict: 'inconclusive', actual: expect.stringContaining(reason) },
    ]),
  );

  it.each([
    ['haproxy', renderHaproxy('', '', '10.40.0.101:80'), '10.40.0.101:80'],
    ['haproxy', renderHaproxy('', '', '127.0.0.1:80'), '127.0.0.1:80'],
    [
      'haproxy',
      `${renderHaproxy('', '', '10.40.0.11:80')}listen stats\n  bind :9000\n  stats enable\n`,
      '10.40.0.11:80',
    ],
    ['nginx', renderNginx('listen [::]:80;'), '[::]:80'],
  ])('fails if %s listens on no VIP (%#)', (subject, text, endpoint) =>
    expect(importPair(text).lab.findings).toContainEqual({
      id: 'files.match',
      subject,
      facts: expect.arrayContaining(['unserved-vip 10.40.0.100']),
      verdict: 'failed',
      actual: expect.stringContaining(`listens on ${endpoint}, and on no VIP (10.40.0.100)`),
    }),
  );

  it('does not fail if its firewall may pass the VIP on to a listener', () => {
    const rules = '*nat\n-A PREROUTING -d 10.40.0.100 -p tcp -j DNAT --to-destination 10.40.0.11\nCOMMIT\n';
    const files = {
      ...renderPair(renderInstance),
      'proxy.cfg': renderHaproxy('', '', '10.40.0.11:80'),
      'rules.v4': rules,
    };
    const verdicts = importFixture(files).lab.findings?.map(({ verdict }) => verdict);
    expect(new Set(verdicts)).toEqual(new Set(['inconclusive']));
  });

  it('is still suspended if the lab file accepts that', () => {
    const imported = importPair(renderHaproxy(), (yaml) => `${yaml}accept: [hung haproxy]\n`);
    expect(findFaultStep(imported, 'hang:lb1/haproxy')).toMatchObject({ isAccepted: true });
    expect(findFaultStep(imported, 'disable:lb1/haproxy')).not.toHaveProperty('gaps');
  });
});

it('lets a single proxy be unavailable while it is stopped', () =>
  expect(findFaultStep(importFixture({ 'haproxy.cfg': renderHaproxy() }), 'stop:lb1/haproxy')).toMatchObject({
    gaps: { port80: { id: 'single-director' } },
  }));

describe('a backup', () => {
  const importWith = (text: string, edit = (yaml: string) => yaml) => {
    const { 'a.conf': a = '', 'b.conf': b = '' } = renderPair(renderInstance);
    return importFixture(
      { 'a/a.conf': a, 'b/b.conf': b, 'a/proxy.cfg': renderHaproxy(), 'b/proxy.cfg': text },
      { edit },
    ).lab;
  };
  const OTHER_PORT = renderHaproxy().replace('21:8080', '21:8081');

  it.each([
    [OTHER_PORT, 'server 10.40.0.21:8081'],
    [renderHaproxy().replace('21:8080', '12:8080'), 'server 10.40.0.12:8080'],
    [renderHaproxy().replace('21:8080 check', '21:8080 check port 9200'), 'server 10.40.0.21:9200'],
  ])('gets no server that only it names: %#', (text, subject) => {
    const { findings, nodes } = importWith(text);
    expect(findings).toMatchObject([{ id: 'files.match', subject, verdict: 'failed' }]);
    expect(nodes.flatMap(({ standIns = [] }) => standIns)).toEqual([{ port: 8080 }, { port: 8080 }]);
  });

  it('may use a port that the lab file serves', () =>
    expect(importWith(OTHER_PORT, (yaml) => yaml.replace('rs1: { ', 'rs1: { serve: [8081/tcp], ')).findings).toEqual(
      [],
    ));
});

it.each([
  ['all servers differ', /10\.40\.0\.2(\d)/g, '10.40.0.3$1', ['inconclusive separate sites']],
  ['one server differs', /10\.40\.0\.22/g, '10.40.0.32', ['failed server 10.40.0.32:8080']],
])('takes anycast directors for separate sites only if they share no server: %s', (_, pattern, address, subjects) => {
  const renderBird = (n: number) => `router id 10.40.0.1${n};
protocol static { ipv4; route 192.0.2.53/32 reject; }
protocol bgp { local 10.40.0.1${n} as 64512; neighbor 10.40.0.1 as 64513; ipv4 { export all; }; }\n`;
  const proxy = renderHaproxy('', '', '192.0.2.53:80');
  const { lab } = importFixture({
    'a/bird.conf': renderBird(1),
    'b/bird.conf': renderBird(2),
    'a/haproxy.cfg': proxy,
    'b/haproxy.cfg': proxy.replaceAll(pattern, address),
  });
  expect(lab.findings?.map(({ verdict, subject }) => `${verdict} ${subject}`)).toEqual(subjects);
});

it('makes each director one of the peers', () => {
  const peers = 'peers pair\n  peer db-a 10.40.0.11:1024\n  peer db-b 10.40.0.12:1024\n';
  const { lab } = importFixture({ ...renderPair(renderInstance), 'proxy.cfg': renderHaproxy() + peers });
  const describe = (node: LabNode) => [getNodeAddresses(node)[0], node.programs?.at(-1)?.command.slice(-7)];
  expect(getDirectors(lab).map(describe)).toEqual([
    ['10.40.0.11', '-L db-a'],
    ['10.40.0.12', '-L db-b'],
  ]);
});

describe('an observation', () => {
  const route = {
    vip: '192.0.2.10',
    request: {},
    usesTls: false,
    sendsProxyHeader: false,
    backends: ['app'],
    servers: ['10.40.0.21:8080'],
  };
  const listener = { protocol: 'tcp', address: '0.0.0.0', port: 80, routes: [route] } as const;
  const servers = [21, 22].map((n) => ({ host: `10.40.0.${n}`, port: 8080, protocol: 'tcp' }) as const);
  const observe = (changes: Partial<ProxyObservation>, rules = '') => {
    const { folder } = importFixture({ 'haproxy.cfg': renderHaproxy(rules, '', ':80') });
    const observation = {
      node: 'lb1',
      program: 'haproxy',
      files: {},
      names: [],
      listeners: [listener],
      backends: [{ name: 'app', servers }],
      ...changes,
    };
    const result = readLab(`${folder}/lab.yaml`, { proxyObservations: [observation] });
    return result.ok ? result.value : expect.fail();
  };

  it('decides the services, and which servers must respond', () => {
    const other = {
      ...route,
      request: { host: 'shop' },
      usesTls: true,
      servers: ['10.40.0.21:8080', '10.40.0.22:8080'],
    };
    const [first, second] =
      observe({ listeners: [listener, { ...listener, port: 81, routes: [other] }] }).blackBoxServices ?? [];
    expect(first).not.toHaveProperty('servers');
    expect(second).toMatchObject({ port: 81, app: 'https', request: { host: 'shop' }, servers: ['rs1', 'rs2'] });
  });

  it('is inconclusive about a backend whose stand-in fails its check', () => {
    const { findings } = observe({ backends: [{ name: 'app', servers, obstacle: 'no stand-in passes' }] });
    expect(findings).toMatchObject([
      { verdict: 'inconclusive', actual: expect.stringContaining('no stand-in passes') },
    ]);
  });

  it.each([
    [{ status: 502 }, 'inconclusive'],
    [{ status: 302, isLoop: true }, 'inconclusive'],
    [{ status: 200, flaw: 'a mistake' }, 'failed'],
    [{ status: 403 }, undefined],
  ])('names a rule whose request got %j, although its backend is reached', (response, verdict) => {
    const missedRules = [{ vip: route.vip, request: { host: 'shop' }, backend: 'app', ...response }];
    const { findings = [], caveats } = observe(
      { listeners: [{ ...listener, missedRules }] },
      'use_backend app if { hdr(host) shop }',
    );
    expect(findings[0]?.verdict).toBe(verdict);
    expect(findings[0]?.actual ?? caveats?.untested?.join()).toContain('GET shop:80/ gets');
  });

  it('asks for no further file if a rule leads to a backend that no request reaches', () => {
    const missedRules = [{ vip: route.vip, request: { host: 'shop' }, backend: 'app', status: 503 }];
    const listeners = [{ ...listener, routes: [], missedRules }];
    const { findings = [] } = observe({ listeners }, 'use_backend app if { hdr(host) shop }');
    expect(findings.find(({ subject }) => subject === 'haproxy')?.actual).toMatch(
      /haproxy\.cfg:9: none of the lab's requests gets a response from app by this rule, and no other rule serves clients$/,
    );
  });

  it('gives the node the files and names that were missing, which the verdict lists', () => {
    const lab = observe({ files: { '/etc/ssl/a.pem': 'pem' }, names: ['logs.example.org'] });
    for (const text of [getNode(lab, 'lb1').preparation, lab.caveats?.replaced])
      expect(text?.join()).toMatch(/^(?=.*\/etc\/ssl\/a\.pem)(?=.*logs\.example\.org)/s);
  });
});

describe('a later stage', () => {
  const SHOP = 'use_backend shop if { hdr(host) shop }\nbackend shop\n  server s 10.50.0.23:80\nfrontend idle';
  const behindLvs = renderHaproxy('', '', ':80')
    .replaceAll('10.40.', '10.50.')
    .replace('default_backend app', `default_backend app\n  ${SHOP}`);

  it('runs on the real servers that have its port, and each of its routes is requested through the VIP', () => {
    const { lab, roles } = importFixture({ 'a.conf': renderVirtualServer(), 'haproxy.cfg': behindLvs });
    expect(roles).toContain('haproxy.cfg: HAProxy on rs1 and rs2');
    expect(listServices(lab)).toMatchObject([{ mode: 'dr', hasCustomServers: true }, { request: { host: 'shop' } }]);
    expect(getNodeAddresses(getNode(lab, 'rs1'))).toEqual(['10.40.0.21', expect.stringMatching(/^10\.50\./)]);
    expect(lab.findings).toEqual([]);
  });

  it.each([
    ['10.40.0.21:8080', 'rs1 and rs2'],
    ['127.0.0.1:8080', 'lb1'],
  ])('behind the server %s of another proxy runs on %s', (server, nodes) => {
    const site = renderNginx('listen 8080; server_name shop;').replaceAll('10.40.', '10.50.');
    const { lab, roles } = importFixture({
      'haproxy.cfg': renderHaproxy().replace('10.40.0.21:8080', server),
      'nginx.conf': site,
    });
    expect(roles).toEqual(['haproxy.cfg: HAProxy on lb1', `nginx.conf: nginx on ${nodes}`]);
    expect(lab.blackBoxServices?.[0]).toMatchObject({ port: 80, request: { host: 'shop' } });
  });
});

it.each([
  ['acl lan src 172.20.0.0/16\ntcp-request content accept if lan', '172.20.0.10'],
  ['http-request deny unless { src 127.0.0.0/8 172.21.0.0/16 }', '172.21.0.10'],
  ['acl lan src 172.22.0.0/24\nhttp-request deny deny_status 404 if { path /a } !lan', '172.22.0.10'],
  ['http-request deny if { src 172.23.0.0/16 }', '192.0.2.10'],
  ['use_backend app if { src 172.24.0.0/16 }', '192.0.2.10'],
])('puts a single proxy with %j at %s, next to its client', (lines, address) => {
  const { lab } = importFixture({ 'haproxy.cfg': renderHaproxy(lines, '', ':80') });
  expect(listServices(lab)[0]?.vip).toBe(address);
});

it.each([
  ['mode tcp\nuse_backend app if { req.ssl_sni a.test }', true],
  ['mode tcp\nacl a hdr(host) a.test\nuse_backend app if a', true],
  ['mode tcp\ntcp-request inspect-delay 1s\nuse_backend app if { req.ssl_sni a.test }', false],
  ['mode tcp\nuse_backend app if { ssl_fc_sni a.test }', false],
  ['use_backend app if { hdr(host) a.test }', false],
])('with %j, suspects a rule of reading the request too early: %s', (lines, isSuspected) => {
  const [proxy] = importFixture({ 'haproxy.cfg': renderHaproxy(lines) }).lab.proxies ?? [];
  expect(proxy?.hints?.listeners[0]?.rules[0]?.flaw !== undefined).toBe(isSuspected);
});

it.each([
  ['+8000', 8080],
  ['-10', 70],
])('tests servers with the relative port %s that track another backend', (offset, port) => {
  const renderServers = (options: string) =>
    [1, 2].map((i) => `  server s${i} 10.40.0.2${i}:${options.replace('#', `${i}`)}\n`).join('');
  const text = `listen web\n  bind :80\n${renderServers(`${offset} track probes/s#`)}backend probes\n  option httpchk\n${renderServers(`${port} check`)}`;
  const imported = importFixture({ ...renderPair(renderInstance), 'haproxy.cfg': text });
  expect(imported.lab.findings).toEqual([]);
  expect(getNode(imported.lab, 'rs1').standIns).toMatchObject([{ port }]);
  expect(findFaultStep(imported, 'hang:rs1/responder')).not.toHaveProperty('gaps');
});

it.each([
  ['502 504 = @spare', ['rs1', 'rs2']],
  ['502 @spare', ['rs1']],
  ['404 = @spare', ['rs1']],
])('gives a service with error_page %s the servers %j', (page, backends) => {
  const locations = `location / { proxy_pass http://10.40.0.21; }\nlocation @spare { proxy_pass http://10.40.0.22; }`;
  const { lab } = importFixture({ 'nginx.conf': `server {\nlisten 80;\nerror_page ${page};\n${locations}\n}\n` });
  expect(lab.blackBoxServices?.[0]?.backends).toEqual(backends);
});

it('gives a further file to the proxy whose main file is closest', () => {
  const { lab } = importFixture({
    'a/haproxy.cfg': renderHaproxy(),
    'b/haproxy.cfg': renderHaproxy(),
    'b/conf.d/spare.cfg': 'backend spare\n  server c 10.40.0.23:8080 check\n',
  });
  const hasFile = (node: LabNode) => Object.keys(node.files).some((path) => path.endsWith('spare.cfg'));
  expect(getDirectors(lab).map(hasFile)).toEqual([false, true]);
});

describe('what a proxy does not get tested for', () => {
  it('names a wildcard of nginx that matches nothing', () => {
    const { warnings } = importFixture({ 'nginx.conf': renderNginx('include vhosts/*.conf;') });
    expect(warnings).toContainEqual(expect.stringContaining('include vhosts/*.conf: it matches no file'));
  });

  it('names a listener on a loopback address', () => {
    const { warnings } = importFixture({ 'haproxy.cfg': renderHaproxy('bind 127.0.0.1:81') });
    expect(warnings).toContainEqual(expect.stringContaining('127.0.0.1:81: it is on no VIP'));
  });

  it('names a listener of a real server to which no virtual server leads', () => {
    const site = 'server {\n  listen 80;\n  listen 81;\n}\n';
    const { warnings } = importFixture({ 'a.conf': renderVirtualServer(), 'site.conf': site });
    expect(warnings.filter((text) => text.includes('no service of the directors'))).toEqual([
      expect.stringContaining(':81 of nginx'),
    ]);
  });
});

it('derives an HTTP/3 service with TCP servers from a QUIC listener of HAProxy', () => {
  const text = renderHaproxy('', '', 'quic4@10.40.0.100:443 ssl crt /etc/site.pem');
  expect(importFixture({ 'haproxy.cfg': text }).lab.blackBoxServices).toMatchObject([
    { name: 'port443udp', app: 'http3', servers: ['rs1', 'rs2'] },
  ]);
});

it("admits the lab's clients through a missing allow list, and leaves a missing deny list empty", () => {
  const rules = 'http-request deny if { src -f /etc/bad.lst }\nhttp-request deny unless { src -f /etc/good.lst }';
  const imported = importFixture({ 'haproxy.cfg': renderHaproxy(rules) });
  expect(readNodeFile(imported, 'lb1', '/etc/good.lst')).toBe('0.0.0.0/0\n::/0\n');
  expect(getNode(imported.lab, 'lb1').files).not.toHaveProperty(['/etc/bad.lst']);
});

it('cannot pass if only one director lacks its allow list', () => {
  const render = (path: string) => renderHaproxy(`http-request deny unless { src -f ${path} }`);
  const files = {
    'a/haproxy.cfg': render('/etc/good.lst'),
    'a/good.lst': '0.0.0.0/0\n',
    'b/haproxy.cfg': render('/etc/goof.lst'),
  };
  const { lab } = importFixture(files, { confs: ['a/haproxy.cfg', 'b/haproxy.cfg'] });
  expect(lab.findings).toMatchObject([{ subject: 'file goof.lst', verdict: 'inconclusive' }]);
});

describe('several servers on one host', () => {
  const listSteps = (host: string) => {
    const servers = [8001, 8002].map((port) => `  server s${port} ${host}:${port} check\n`).join('');
    const imported = importFixture({
      'haproxy.cfg': `listen web\n  bind :80\n  mode http\n  option httpchk\n${servers}`,
    });
    return { imported, steps: listImportedSteps(imported) };
  };

  it.each([
    ['127.0.0.1', 'lb1'],
    ['10.40.0.21', 'rs1'],
  ])('fail one at a time behind a single proxy: %s', (host, node) => {
    const { imported, steps } = listSteps(host);
    expect(steps).toEqual(expect.arrayContaining([`close:${node}=8001`, `close:${node}=8002`]));
    expect(findFaultStep(imported, `hang:${node}/port-8001`)).not.toHaveProperty('gaps');
  });
});

it.each([
  ['', true],
  ['  tcp-request content accept if { req.ssl_hello_type 1 }\n', false],
  ['  mode http\n', false],
  ['  default-server ssl verify none\n', false],
])('lets the probe omit TLS only if no director reads it: %j', (backupLine, expected) => {
  const render = (line: string) => `listen api\n  bind :6443\n${line}  server a 10.40.0.21:6443 check\n`;
  const { lab } = importFixture({
    'lb1/keepalived.conf': renderInstance(150),
    'lb1/haproxy.cfg': render(''),
    'lb2/keepalived.conf': renderInstance(100),
    'lb2/haproxy.cfg': render(backupLine),
  });
  expect(listServices(lab).map((service) => canProbeWithoutTls(lab, service))).toEqual([expected]);
});

it('does not cut a proxy off from servers that are all local', () => {
  const text = 'listen web\n  bind :80\n  server a 127.0.0.1:8001\nbackend unused\n  server b 10.40.0.21:80\n';
  const steps = listImportedSteps(importFixture({ 'haproxy.cfg': text }));
  expect(steps).toContain('stop:lb1/backend');
  expect(steps).not.toContain('isolate:lb1');
});

describe('servers on a loopback address behind a pair', () => {
  const importPorts = (...ports: number[]) => {
    const servers = ports.map((port) => `  server s${port} 127.0.0.1:${port} check\n`).join('');
    const proxy = `listen web\n  bind :80\n  mode http\n  option httpchk\n${servers}`;
    return importFixture({ ...renderPair(renderInstance), 'haproxy.cfg': proxy });
  };

  it('fail one at a time on the master, and the service must survive that', () => {
    const imported = importPorts(8001, 8002);
    for (const fault of ['close:lb1=8001', 'close:lb1=8002', 'hang:lb1/port-8001', 'kill:lb1'])
      expect(findFaultStep(imported, fault)).not.toHaveProperty('gaps');
    expect(listImportedSteps(imported)).not.toContain('isolate:lb1');
  });

  it('may keep the VIP on a master that has lost its only one', () => {
    const imported = importPorts(8001);
    expect(findFaultStep(imported, 'stop:lb1/backend')?.gaps).toMatchObject({ port80: { id: 'untracked-program' } });
    expect(findFaultStep(imported, 'kill:lb1')).not.toHaveProperty('gaps');
  });
});

it('gives each proxy a log socket outside /dev, which the nodes of a guest share', () => {
  const proxy = 'global\n  log /dev/log local0\nlisten web\n  bind :80\n  server a 10.40.0.21:80\n';
  const { programs = [] } = getNode(importFixture({ 'haproxy.cfg': proxy }).lab, 'lb1');
  expect(programs.find(({ name }) => name === 'syslog')?.command).toContain('ln -sf /run/syslog.sock /dev/log');
});

it('allows time for the health checks whenever a lost director is also a backend', () => {
  const addresses = ['10.40.0.11', '10.40.0.12', '10.40.0.13'];
  const renderMember = (own: string, priority: number) => {
    const peers = addresses.filter((address) => address !== own).join('\n');
    return renderInstance(priority, `unicast_src_ip ${own}\nunicast_peer {\n${peers}\n}`);
  };
  const members = addresses.map((address, i) => [`${i}.conf`, renderMember(address, 150 - 10 * i)]);
  const servers = addresses.map((address, i) => `  server s${i} ${address}:6443 check\n`).join('');
  const { lab } = importFixture({
    ...Object.fromEntries(members),
    'haproxy.cfg': `listen api\n  bind :8443\n${servers}`,
  });
  const losses = lab.scenario.filter((step) => step.kind === 'fault' && step.faults[0].text === 'kill:lb1');
  expect(losses).toMatchObject([{ isOutageDerived: true }, { isOutageDerived: true, faults: { length: 2 } }]);
});

it.each([
  ['http-request deny if { path /dst }', 0],
  ['http-request deny if { dst 10.40.0.101 } { path /shop }', 1],
])('names a VIP whose rules were not followed, and with `%s` has %i doubts', (rule, count) => {
  const imported = importFixture({ ...renderPair(renderInstance), 'proxy.cfg': renderHaproxy('', rule) });
  const { caveats, findings = [] } = observeAsHinted(imported, { sampledVips: ['10.40.0.101'] });
  expect(caveats?.untested?.join()).toContain('all but one rule of port 80 on 10.40.0.101');
  expect(findings.filter(({ subject }) => subject === 'rules on 10.40.0.101')).toHaveLength(count);
});
