import { describe, expect, it } from 'vitest';
import { getDirectors } from '../../../../src/core/model/lookup.ts';
import { formatInterface } from '../../../support/host-folders.ts';
import { findHazardStep, importFixture, readNodeFile, tryImportFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../../support/keepalived-configs.ts';

/** Imports a folder for each host, from its keepalived.conf and /etc/network/interfaces. */
function importHosts(hosts: Readonly<Record<string, { readonly conf?: string; readonly interfaces: string }>>) {
  const files = Object.entries(hosts).flatMap(([name, { conf, interfaces }]) => [
    [`${name}/etc/network/interfaces`, interfaces],
    ...(conf === undefined ? [] : [[`${name}/etc/keepalived/keepalived.conf`, conf]]),
  ]);
  return importFixture(Object.fromEntries(files), { confs: Object.keys(hosts), hasHostFolders: true });
}

/** Builds the configuration for one of a pair of two-arm directors with a floating gateway. */
const clusterConf = (state: string, priority: number, extraLines = '') => `
global_defs { router_id ${state}
    vrrp_startup_delay 10 }
vrrp_sync_group G { group { VI_1 VI_GW } }
vrrp_instance VI_1 {
    state ${state}
    interface ens192
    virtual_router_id 51
    priority ${priority}
    authentication {
        auth_type PASS
        auth_pass secret12345
    }
    garp_master_refresh 5
    virtual_ipaddress { 10.1.0.100/24 }
${extraLines}}
vrrp_instance VI_GW {
    state ${state}
    interface bond0.100
    virtual_router_id 52
    priority ${priority}
    virtual_ipaddress { 172.16.5.1/24 dev bond0.100 label bond0.100:1 }
}
virtual_server 10.1.0.100 80 { protocol TCP
    delay_loop 2
    lb_algo wlc
    lb_kind NAT
    persistence_timeout 60
    persistence_granularity 255.255.255.0
    quorum 2
    sorry_server 172.16.5.99 8080
    real_server 172.16.5.11 8080 {
        weight 3
        HTTP_GET {
            url { path /health }
            connect_timeout 1
            retry 2
            delay_before_retry 1
        }
    }
    real_server 172.16.5.12 8080 {
        weight 2
        HTTP_GET {
            url { path /health }
            connect_timeout 1
            retry 2
            delay_before_retry 1
        }
    }
}
`;

describe('importing both configurations of a cluster', () => {
  const imported = importFixture({
    'a.conf': clusterConf('MASTER', 100),
    'b.conf': clusterConf('BACKUP', 90),
  });
  const { lab, warnings, guesses } = imported;
  const node = (name: string) => lab.nodes.find((n) => n.name === name);
  it('creates two directors with their original interfaces and configurations', () => {
    expect(node('lb1')?.interfaces.map((i) => i.name)).toEqual(['ens192', 'bond0.100']);
    expect([node('lb1')?.keepalived?.path, node('lb2')?.keepalived?.path]).toEqual(['./a.conf', './b.conf']);
    expect(['lb1', 'lb2'].map((name) => readNodeFile(imported, name))).toEqual([
      clusterConf('MASTER', 100),
      clusterConf('BACKUP', 90),
    ]);
  });
  it('infers segments from the VIPs', () =>
    expect(lab.segments.map((s) => [s.name, s.subnets])).toEqual([
      ['front', ['10.1.0.0/24']],
      ['back', ['172.16.5.0/24']],
      ['outside', ['198.51.100.0/24']],
    ]));
  it('preserves the service settings', () =>
    expect(lab.services).toEqual([
      expect.objectContaining({
        name: 'tcp80',
        vip: '10.1.0.100',
        mode: 'nat',
        scheduler: 'wlc',
        persistence: { timeoutMs: 60_000, mask: 24 },
        quorum: { weight: 2 },
        health: expect.objectContaining({
          probe: { kind: 'http', pages: [{ path: '/health', status: 200 }] },
          timeoutMs: 1000,
          intervalMs: 2000,
          retry: 2,
        }),
        sorry: { node: 'sorry1', address: '172.16.5.99', port: 8080 },
        realServers: [
          { node: 'rs1', address: '172.16.5.11', port: 8080, weight: 3 },
          { node: 'rs2', address: '172.16.5.12', port: 8080, weight: 2 },
        ],
      }),
    ]));
  it('preserves VRRP members, sync group and password', () =>
    expect(lab.vrrp).toEqual([
      expect.objectContaining({
        name: 'VI_1',
        segment: 'front',
        id: 51,
        password: 'secret12',
        garpRefreshMs: 5000,
        startupDelayMs: 10_000,
        sync: 'G',
        members: [
          { node: 'lb1', priority: 100, configuredPriority: 100, device: 'ens192' },
          { node: 'lb2', priority: 90, configuredPriority: 90, device: 'ens192' },
        ],
        addresses: [{ address: '10.1.0.100', prefix: 24 }],
      }),
      expect.objectContaining({ name: 'VI_GW', segment: 'back', sync: 'G' }),
    ]));
  it('routes NAT real servers through the floating gateway', () =>
    expect(node('rs1')?.routes).toEqual([{ to: 'default', via: '172.16.5.1' }]));
  it('reports every guess with its line', () => {
    const line = imported.yaml.split('\n').findIndex((text) => text.includes('front: 10.1.0.254')) + 1;
    expect(guesses).toContain(`lab.yaml:${line} lb1's address on front is unknown; using the free address 10.1.0.254`);
  });
  it('reports omissions with file and line', () =>
    expect(warnings).toContain('a.conf:12 auth_pass: keepalived uses only the first 8 characters'));
  it('generates a step for each mechanism', () =>
    expect([...new Set(lab.scenario.map((s) => s.kind))]).toEqual(['contract', 'vrrp', 'fault']));
});

describe('health check warmup', () => {
  it.each([
    ['the service', 'warmup 12', ''],
    ['the checker', 'warmup 20', 'warmup 12'],
    ['neither if it does not exceed the interval', 'warmup 3', ''],
  ])('is read from %s', (label, service, checker) => {
    const { lab } = importFixture({
      'a.conf': `virtual_server 10.1.0.1 80 {
protocol TCP
delay_loop 5
${service}
real_server 10.2.0.1 80 {
TCP_CHECK {
connect_timeout 1
${checker}
}
}
}`,
    });
    expect(lab.services[0]?.health?.warmupMs).toBe(label.startsWith('neither') ? undefined : 12_000);
  });
});

describe('health checks that a lab file cannot express', () => {
  const server = (host: number, checks: string) => `real_server 10.2.0.${host} 80 {\n${checks}\n}`;
  const TCP = 'TCP_CHECK {\nconnect_timeout 2\nretry 4\n}';
  const HTTP = 'HTTP_GET {\nurl {\npath /\nstatus_code 200\n}\nconnect_timeout 1\ndelay_before_retry 2\n}';
  it.each([
    ['it differs between the real servers', [server(1, TCP), server(2, HTTP)]],
    ['a real server has several', [server(1, `${TCP}\n${HTTP}`), server(2, HTTP)]],
    ['some real servers have none', [server(1, `${TCP}\n${HTTP}`), server(2, '')]],
  ])('preserves timing and dependent settings: %s', (reason, realServers) => {
    const text = `virtual_server 10.1.0.1 80 {
protocol TCP
delay_loop 5
alpha
sorry_server 10.2.0.9 80
${realServers.join('\n')}
}`;
    const { lab, warnings } = importFixture({ 'a.conf': text });
    expect(lab.services[0]).toMatchObject({
      health: { probe: { kind: 'custom' }, intervalMs: 5000, timeoutMs: 2000, retry: 4, retryDelayMs: 2000 },
      alpha: true,
      sorry: { address: '10.2.0.9' },
    });
    expect(warnings.join('\n')).toContain(`health check: ${reason}`);
  });
});

const UNICAST = `vrrp_instance A.B {
    state BACKUP
    nopreempt
    interface eth1
    unicast_src_ip 192.0.2.11
    unicast_peer {
        192.0.2.12
        192.0.2.13
    }
    virtual_router_id 7
    priority 100
    virtual_ipaddress { 192.0.2.100 }
}
virtual_server 192.0.2.100 53 {
    protocol UDP
    lb_kind DR
    lb_algo sh
    sh-port
    real_server 192.0.2.21 53 { weight 1 }
    real_server 192.0.2.22 53 { weight 0 }
}
`;

describe('importing a single configuration', () => {
  it('derives directors for unicast peers', () => {
    const { lab, guesses } = importFixture({ 'k.conf': UNICAST });
    const directors = lab.nodes.filter((n) => n.kind === 'director');
    expect(directors.map((n) => [n.name, n.interfaces[0]?.addresses[0]?.address, n.keepalived !== undefined])).toEqual([
      ['lb1', '192.0.2.11', true],
      ['lb2', '192.0.2.12', true],
      ['lb3', '192.0.2.13', true],
    ]);
    expect(lab.vrrp[0]).toMatchObject({ name: 'A_B', unicast: true, preempt: false });
    expect(lab.vrrp[0]?.members.map((m) => m.priority)).toEqual([100, 90, 80]);
    expect(lab.services[0]).toMatchObject({ protocol: 'udp', mode: 'dr', scheduler: 'sh', hashesPort: true });
    expect(guesses.join('\n')).toMatch(/lb3 is a backup with the same files as lb1/);
  });

  it('creates a director for each @host name', () => {
    const text = UNICAST.replace(
      '    unicast_src_ip 192.0.2.11',
      '    @one unicast_src_ip 192.0.2.11\n    @two unicast_src_ip 192.0.2.12',
    )
      .replace('        192.0.2.12\n        192.0.2.13', '        @^one 192.0.2.11\n        @^two 192.0.2.12')
      .replace('priority 100', '@one priority 100\n    @two priority 90');
    const { lab } = importFixture({ 'k.conf': text });
    expect(lab.nodes.filter((n) => n.kind === 'director').map((n) => n.name)).toEqual(['one', 'two']);
    expect(lab.vrrp[0]?.members.map((m) => [m.node, m.priority])).toEqual([
      ['one', 100],
      ['two', 90],
    ]);
    expect(lab.nodes.flatMap((n) => n.keepalived?.path ?? [])).toEqual(['./k.conf', './k.conf']);
  });

  it('puts includes and scripts at their original paths', () => {
    const { lab, warnings } = importFixture(
      {
        'k.conf': `include conf.d/*.conf
vrrp_script chk { script "/etc/keepalived/chk.sh web"
    weight -20
}
vrrp_script gone { script /opt/gone.sh }
vrrp_instance V {
    interface eth0
    virtual_router_id 1
    virtual_ipaddress { 10.0.0.100/24 }
    track_script { chk
      gone }
    notify /usr/local/bin/notify.sh
}`,
        'conf.d/web.conf':
          'virtual_server 10.0.0.100 80 { protocol TCP\n lb_kind DR\n real_server 10.0.0.2 80 { }\n}\n',
        'chk.sh': '#!/bin/sh\n',
        'notify.sh': '#!/bin/sh\n',
      },
      { confs: ['k.conf'] },
    );
    const lb = lab.nodes.find((n) => n.name === 'lb1');
    expect(Object.keys(lb?.files ?? {}).sort()).toEqual([
      '/etc/keepalived/chk.sh',
      '/etc/keepalived/conf.d/web.conf',
      '/opt/gone.sh',
      '/usr/local/bin/notify.sh',
    ]);
    expect(lab.vrrp[0]?.track).toEqual([
      expect.objectContaining({ script: '/etc/keepalived/chk.sh web', weight: -20 }),
      expect.objectContaining({ script: '/opt/gone.sh' }),
    ]);
    expect(warnings).toContain('k.conf:5 /opt/gone.sh, by a script that fails on demand');
  });

  it('expands groups and ranges', () => {
    const { lab } = importFixture({
      'k.conf': `virtual_server_group G {
  10.0.0.100-102 80
  10.0.0.104/31 81
  10.0.1.1 82
}
virtual_server group G { protocol TCP
  lb_kind DR
  real_server 10.0.0.2 { weight 1 }
}`,
    });
    expect(lab.services.map((s) => `${s.name} ${s.vip}:${s.port} ${s.realServers[0]?.port}`)).toEqual([
      'tcp80 10.0.0.100:80 80',
      'tcp80-2 10.0.0.101:80 80',
      'tcp80-3 10.0.0.102:80 80',
      'tcp81 10.0.0.104:81 81',
      'tcp81-2 10.0.0.105:81 81',
      'tcp82 10.0.1.1:82 82',
    ]);
  });
});

describe('importing a VRRP instance', () => {
  it('preserves per-director IPvlan addresses and promote_secondaries', () => {
    const conf = (address: string, directive: string) =>
      `vrrp_instance V { interface eth0
virtual_router_id 4
${directive}
virtual_ipaddress { 10.0.0.100/24 } }`.replace('ADDRESS', address);
    const importInstance = (directive: string) =>
      importFixture({ 'a.conf': conf('10.0.0.21', directive), 'b.conf': conf('10.0.0.22', directive) }).lab.vrrp[0];
    expect(
      importInstance('use_ipvlan name0 ADDRESS/24')
        ?.members.map((m) => m.ipvlan)
        .sort(),
    ).toEqual(['10.0.0.21', '10.0.0.22']);
    expect(importInstance('promote_secondaries')).toMatchObject({ promoteSecondaries: true });
  });
});

describe('importing a service', () => {
  it('infers HTTPS or DNS from the health check', () => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 443 { protocol TCP
  protocol TCP
  lb_kind DR
  real_server 10.0.0.2 443 { SSL_GET { url { path / } } }
  real_server 10.0.0.3 443 { SSL_GET { url { path / }
    retry 2 } }
}
virtual_server 10.0.0.100 53 { protocol TCP
  protocol UDP
  lb_kind DR
  real_server 10.0.0.2 53 { DNS_CHECK { name www.lab } }
}`,
    });
    expect(lab.services.map((s) => [s.name, s.app])).toEqual([
      ['tcp443', 'https'],
      ['udp53', 'dns'],
    ]);
    expect(warnings.join()).not.toContain('not imported');
  });

  it('preserves one-packet scheduling, wildcard ports and per-server forwarding methods', () => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 53 { protocol TCP
  protocol UDP
  ops
  lb_kind DR
  real_server 10.0.0.2 53 { }
}
virtual_server 10.0.0.101 0 { protocol TCP
  lb_kind DR
  persistence_timeout 60
  real_server 10.0.0.2 0 { }
}
virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind DR
  real_server 10.0.0.2 80 { }
  real_server 10.0.0.3 80 {
    lvs_method NAT
  }
}`,
    });
    const realServers = (s: (typeof lab.services)[number]) =>
      s.realServers.map((r) => `${r.address}:${r.port} ${r.mode ?? s.mode}`);
    expect(lab.services.map((s) => [s.protocol, s.port, s.ops === true, realServers(s)])).toEqual([
      ['udp', 53, true, ['10.0.0.2:53 dr']],
      ['tcp', 8080, false, ['10.0.0.2:8080 dr']],
      ['tcp', 80, false, ['10.0.0.2:80 dr', '10.0.0.3:80 nat']],
    ]);
    expect(lab.services[1]?.entry).toBeDefined();
    expect(warnings).toEqual([
      ...Array(2).fill(expect.stringContaining('10.0.0.3 is set up for NAT')),
      expect.stringContaining('NAT within the subnet of 10.0.0.100'),
    ]);
  });

  it('falls back to NAT for a lowercase or unknown forwarding method', () => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind dr
  real_server 10.0.0.2 80 { }
}
virtual_server 10.0.0.100 81 { protocol TCP
  lb_kind LOCAL
  real_server 10.0.0.2 81 { }
}
virtual_server 10.0.0.100 82 { protocol TCP
  lb_kind
  real_server 10.0.0.2 82 { }
}`,
    });
    expect(lab.services.map((s) => [s.name, s.mode])).toEqual([
      ['tcp80', 'nat'],
      ['tcp81', 'nat'],
      ['tcp82', 'nat'],
    ]);
    expect(warnings.join()).toMatch(
      /k\.conf:2 unknown forwarding method "dr", so keepalived uses NAT instead; did you mean "DR"\?/,
    );
    expect(warnings.join()).toMatch(/k\.conf:6 unknown forwarding method "LOCAL", so keepalived uses NAT instead/);
  });

  it('does not suggest DR for a service whose servers have another port', () => {
    const { warnings } = importFixture({
      'k.conf': 'virtual_server 10.0.0.100 80 {\n protocol TCP\n lb_kind dr\n real_server 10.0.0.2 8080 {\n }\n}',
    });
    expect(warnings.join()).toContain('write "NAT", because DR cannot translate port 80 to 8080');
  });

  it('maps real server 127.0.0.1 to the director if its address is known', () => {
    const conf = (localAddress: string, peerAddress: string) => `vrrp_instance VI {
  interface eth0
  virtual_router_id 9
  mcast_src_ip ${localAddress}
  virtual_ipaddress { 10.0.0.100/32 }
}
virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind DR
  real_server 127.0.0.1 80 { TCP_CHECK { connect_timeout 1 } }
  real_server ${peerAddress} 80 { TCP_CHECK { connect_timeout 1 } }
}`;
    const { lab, warnings } = importFixture({
      'a.conf': conf('10.0.0.1', '10.0.0.2'),
      'b.conf': conf('10.0.0.2', '10.0.0.1'),
    });
    expect(lab.services[0]?.realServers.map((r) => [r.node, r.address])).toEqual([
      ['lb1', '10.0.0.1'],
      ['lb2', '10.0.0.2'],
    ]);
    expect(warnings).toEqual([]);
  });

  it('allows a real server to be the sorry server', () => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind DR
  sorry_server 10.0.0.2 80
  real_server 10.0.0.2 80 { TCP_CHECK { connect_timeout 1 } }
  real_server 10.0.0.3 80 { TCP_CHECK { connect_timeout 1 } }
}`,
    });
    expect([lab.services[0]?.sorry, warnings]).toEqual([
      { node: 'rs1', address: '10.0.0.2', port: 80 },
      [expect.stringContaining('it is also a real server')],
    ]);
  });

  it.each(['DR', 'TUN'])('allows a sorry server that has the VIP: %s', (method) => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind ${method}
  sorry_server 10.0.0.7 8080
  real_server 10.0.0.2 80 { TCP_CHECK { connect_timeout 1 } }
}`,
    });
    expect([lab.services[0]?.sorry, warnings]).toEqual([{ node: 'sorry1', address: '10.0.0.7', port: 80 }, []]);
    expect(lab.nodes.find((n) => n.name === 'sorry1')?.kind).toBe('realserver');
  });

  it('allows the director to be the sorry server', () => {
    const conf = (kind: string) => `virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind ${kind}
  sorry_server 127.0.0.1 80
  real_server 10.0.0.2 80 { TCP_CHECK { connect_timeout 1 } }
}`;
    const { lab, warnings } = importFixture({ 'k.conf': conf('DR') });
    expect([lab.services[0]?.sorry?.address, warnings]).toEqual(['127.0.0.1', []]);
    expect(lab.nodes.find((n) => n.kind === 'director')?.serve).toEqual([{ port: 80, protocol: 'tcp' }]);
    const natResult = importFixture({ 'k.conf': conf('NAT') });
    expect(natResult.lab.services[0]?.sorry).toBeUndefined();
    expect(natResult.warnings.join()).toMatch(
      /k\.conf:3 sorry_server 127\.0\.0\.1: in NAT mode the kernel does not forward/,
    );
  });

  it('imports PING_CHECK', () => {
    const { lab } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 { protocol TCP
  delay_loop 3
  lb_kind DR
  real_server 10.0.0.2 80 {
    PING_CHECK {
      connect_timeout 2
      retry 2
    }
  }
}`,
    });
    expect(lab.services[0]?.health).toMatchObject({
      probe: { kind: 'ping' },
      timeoutMs: 2000,
      intervalMs: 3000,
      retry: 2,
    });
  });
});

it.each([
  [
    'keepalived.conf',
    `virtual_server 10.0.0.100 80 { protocol TCP
lb_kind DR
lb_algo sh
sh-fallback
real_server 10.0.0.2 80 { uthreshold 20000
lthreshold 15000 }
real_server 10.0.0.3 80 { uthreshold 20000 }}
`,
  ],
  [
    'rules',
    `-A -t 10.0.0.100:80 -s sh -b sh-fallback
-a -t 10.0.0.100:80 -r 10.0.0.2:80 -g -w 1 -x 20000 -y 15000
-a -t 10.0.0.100:80 -r 10.0.0.3:80 -g -w 1 -x 20000
`,
  ],
])('imports connection limits and hash fallback from %s', (name, text) => {
  const { lab, warnings } = importFixture({ [name]: text });
  const [service] = lab.services;
  expect([service?.fallsBack, service?.realServers.map((r) => r.limit)]).toEqual([
    true,
    [{ upper: 20000, lower: 15000 }, { upper: 20000 }],
  ]);
  expect(warnings).toEqual([]);
});

it('adds the port to the names of real servers that share an address', () => {
  const realServer = (address: string, port: number) => `real_server ${address} ${port} { }\n`;
  const { lab } = importFixture({
    'k.conf': `virtual_server 10.0.0.100 80 { protocol TCP
lb_kind NAT
${realServer('10.0.0.2', 8001)}${realServer('10.0.0.2', 8002)}${realServer('10.0.0.3', 80)}}
`,
  });
  expect(lab.services[0]?.realServers.map((r) => [r.name, r.node, r.port])).toEqual([
    ['rs1:8001', 'rs1', 8001],
    ['rs1:8002', 'rs1', 8002],
    [undefined, 'rs2', 80],
  ]);
});

describe('an unknown scheduler', () => {
  it.each([
    ['RR', /^k\.conf:2 unknown scheduler "RR", so keepalived uses wlc instead; did you mean "rr"\?$/m],
    ['loadbalance', /^k\.conf:2 unknown scheduler "loadbalance", so keepalived uses wlc instead$/m],
  ])('falls back to wlc like keepalived and is reported: %s', (name, reason) => {
    const { lab, warnings } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 {\nlb_algo ${name}\nprotocol TCP\nlb_kind DR\nreal_server 10.0.0.2 80 { }\n}\n`,
    });
    expect(lab.services.map((s) => s.scheduler)).toEqual(['wlc']);
    expect(warnings.join('\n')).toMatch(reason);
  });
});

describe('NAT real servers outside the known director subnets', () => {
  const conf = (priority: number, extraLines = '') => `vrrp_instance V {
  interface eth0
  virtual_router_id 5
  priority ${priority}
  virtual_ipaddress { 10.0.0.100 }
}
virtual_server 10.0.0.100 80 {
  protocol TCP
  lb_kind NAT
  real_server 10.1.0.2 80 { ${extraLines} }
}
`;
  const importConfs = (...confs: readonly string[]) =>
    importFixture(Object.fromEntries(confs.map((c, i) => [`${i}.conf`, c])));
  const listRoutes = (lab: ReturnType<typeof importConfs>['lab'], name: string) =>
    lab.nodes.find((n) => n.name === name)?.routes.map((r) => `${r.to} ${'via' in r ? r.via : ''}`);

  it('reply through a guessed router whose gateway is the floating VIP', () => {
    const { lab, guesses } = importConfs(conf(100), conf(90));
    expect(listRoutes(lab, 'inner')).toEqual([expect.stringMatching(/ 10\.0\.0\.100$/)]);
    expect(listRoutes(lab, 'lb1')?.join()).toContain('10.1.0.0');
    expect(lab.nodes.find((n) => n.name === 'lb1')?.interfaces).toHaveLength(1);
    expect(guesses.join('\n')).toMatch(/10\.1\.0\.0\/24 respond through the master, .* to 10\.0\.0\.100/);
  });
  it('reply through one director, whose failure they must survive, if their folders put both on that subnet', () => {
    const listInterfaces = (n: number) =>
      formatInterface('eth0', `10.0.0.1${n}/24`) + formatInterface('eth1', `10.1.0.1${n}/24`);
    const { lab, guesses } = importHosts({
      lb1: { conf: conf(100), interfaces: listInterfaces(1) },
      lb2: { conf: conf(90), interfaces: listInterfaces(2) },
    });
    expect(listRoutes(lab, 'rs1')).toEqual(['default 10.1.0.11']);
    expect(guesses.join()).toContain("rs1's gateway is a director's fixed address, which does not fail over");
    const failover = findHazardStep({ lab }, 'lost director');
    expect(failover).toMatchObject({ faults: [{ text: 'kill:lb1' }] });
    expect(failover?.outage ?? failover?.gaps).toBeUndefined();
  });
  it('are directly connected to a single director', () =>
    expect(
      importConfs(conf(100).slice(conf(100).indexOf('virtual_server'))).lab.nodes.find((n) => n.name === 'lb1')
        ?.interfaces,
    ).toHaveLength(2));
  it('are directly connected to the directors if another service requires it', () => {
    const { lab } = importConfs(
      ...[100, 90].map(
        (p) =>
          `${conf(p)}${conf(p).slice(conf(p).indexOf('virtual_server')).replaceAll(' 80 {', ' 81 {').replace('NAT', 'DR')}`,
      ),
    );
    expect(lab.nodes.map((n) => n.name)).not.toContain('inner');
    expect(lab.nodes.find((n) => n.name === 'lb1')?.interfaces).toHaveLength(2);
  });
});

describe('director-only segments', () => {
  const conf = (extraLines: string, priority: number) =>
    `vrrp_instance V {\ninterface bond0.5\nvirtual_router_id 5\npriority ${priority}\n${extraLines}\nvirtual_ipaddress {\n10.0.0.100/24\n}\n}\n`;
  const countNodesPerSegment = (extraLines: string) => {
    const { lab } = importFixture({ 'a.conf': conf(extraLines, 100), 'b.conf': conf(extraLines, 90) });
    return lab.segments.map(({ name }) => lab.nodes.filter((n) => n.interfaces.some((i) => i.segment === name)).length);
  };
  it('get a third node, so that a cut leaves the other director its carrier', () => {
    expect(countNodesPerSegment('no_accept')).toEqual([3]);
    expect(countNodesPerSegment('track_interface {\nbond0\n}')).toEqual([3, 3]);
  });
});

describe('sub-second advert intervals', () => {
  const conf = (version: string) =>
    `vrrp_instance V {\ninterface eth0\nvirtual_router_id 5\nadvert_int 0.4\n${version}\nvirtual_ipaddress {\n10.0.0.100/24\n}\n}\n`;
  it('are rounded for version 2, as in keepalived, and reported', () => {
    const { lab, warnings } = importFixture({ 'k.conf': conf('priority 100') });
    expect(lab.vrrp.map((v) => v.advertIntervalMs)).toEqual([1000]);
    expect(warnings.join('\n')).toMatch(
      /^k\.conf:4 advert_int 0\.4: VRRP version 2 only supports whole seconds, so keepalived uses 1;/m,
    );
  });
  it('are preserved for version 3', () =>
    expect(importFixture({ 'k.conf': conf('version 3') }).lab.vrrp.map((v) => v.advertIntervalMs)).toEqual([400]));
});

describe('reports unsupported service settings with their location', () => {
  const service = (body: string, head = '10.0.0.100 80') =>
    `virtual_server ${head} { protocol TCP\nlb_kind DR\n${body}\n}\nvirtual_server 10.0.0.100 9 { protocol TCP\nlb_kind DR\nreal_server 10.0.0.9 9 { }\n}\n`;
  it.each([
    [
      'real_server 10.0.0.2 80 { HTTP_GET { url { digest 0 } } }',
      /tcp 10\.0\.0\.100:80: k\.conf:1: .*digest 0 at \/; give its real servers `pages/,
    ],
    [
      'real_server 10.0.0.2 80 { HTTP_GET { url { status_code 301 } } }',
      /the page \/, by one that passes its health check/,
    ],
    [
      'real_server 10.0.0.2 80 { MISC_CHECK { misc_path /opt/x } }',
      /k\.conf:3 \/opt\/x, by a script that only tests that the server is reachable/,
    ],
    ['real_server 10.0.0.2 80 { uthreshold 9 }', /k\.conf:3: .*uthreshold/],
    [
      'persistence_engine sip\nreal_server 10.0.0.2 80 { }',
      /k\.conf:3: .*persistence_engine sip: .* only SIP messages/,
    ],
    ['ops\nreal_server 10.0.0.2 80 { }', /k\.conf:1 ops of service tcp 10\.0\.0\.100:80 has no effect/],
    [
      'real_sever 10.0.0.2 80 { }',
      /k\.conf:3 .*unknown keyword "real_sever" in virtual_server; did you mean "real_server"/,
    ],
    [
      'real_server 10.0.0.2 80 {\nTCP_CHECK { connect_timeout 1 connect_port 81 }\n}',
      /k\.conf:4 "connect_port" is on the same line as connect_timeout/,
    ],
  ])('%s', (body, expected) => {
    const { lab, warnings } = importFixture({ 'k.conf': service(body) });
    expect(warnings.join('\n')).toMatch(expected);
    expect(lab.services.map((s) => s.name)).toContain('tcp9');
  });
});

describe('importing ipvsadm rules', () => {
  it('creates a director with a generated configuration', () => {
    const { lab } = importFixture({
      rules: `-A -t 10.0.0.1:80 -s wlc -p 300 -M 255.255.255.0
-a -t 10.0.0.1:80 -r 10.0.0.11:80 -g -w 2
-a -t 10.0.0.1:80 -r 10.0.0.12:80 -g -w 1
-A -u [2001:db8::1]:53 -s rr
-a -u [2001:db8::1]:53 -r [2001:db8::11]:53 -i -w 1
-A -f 7 -s rr
-a -f 7 -r 10.0.0.11:0 -m -w 1
`,
    });
    expect(lab.services.map((s) => [s.vip, s.port, s.protocol, s.mode, s.scheduler])).toEqual([
      ['192.0.2.100', 80, 'tcp', 'nat', 'rr'],
      ['10.0.0.1', 80, 'tcp', 'dr', 'wlc'],
      ['2001:db8::1', 53, 'udp', 'tun', 'rr'],
    ]);
    expect(lab.services[1]).toMatchObject({ persistence: { timeoutMs: 300_000, mask: 24 } });
    expect(lab.nodes.find((n) => n.kind === 'director')?.keepalived).toBeUndefined();
    expect(lab.caveats?.assumed?.join()).toContain('a firewall rule marks the packets of service tcp 192.0.2.100:80');
  });
});

describe('ipvsadm input formats', () => {
  const EXPECTED_SERVICES = [
    '10.0.0.1:80 tcp wrr 300000 24 10.0.0.11 dr 3, 10.0.0.12 nat 1',
    '10.0.0.1:53 udp sh - - 10.0.0.11 tun 1',
  ];
  it.each([
    [
      'a script with variables',
      `#!/bin/bash
VIP=10.0.0.1
export RIP="10.0.0.11"   # the first
ifconfig eth0:0 $VIP up
echo 1 > /proc/sys/net/ipv4/ip_forward
ipvsadm -A -t $VIP:80 -s wrr -p 300 -M 255.255.255.0
ipvsadm -a -t $VIP:80 -r $RIP -g -w 3
/sbin/ipvsadm -a -t \${VIP}:80 -r 10.0.0.12 -m -w 1
ipvsadm -A -u \${VIP}:53 -s sh -b sh-port
ipvsadm -a -u $VIP:53 -r \${RIP}:53 -i
`,
    ],
    [
      'commands with shell prompts',
      `[root@lvs ~]# ipvsadm -A -t 10.0.0.1:80 -s wrr -p 300 -M 255.255.255.0
$ sudo ipvsadm -a -t 10.0.0.1:80 -r 10.0.0.11 -g -w 3  # DR
root@lvs:~# ipvsadm -a -t 10.0.0.1:80 -r 10.0.0.12 -m
sudo -n ipvsadm -A -u 10.0.0.1:53 -s sh -b sh-port
# ipvsadm -a -u 10.0.0.1:53 -r 10.0.0.11 -i
`,
    ],
    [
      'an ipvsadm table listing',
      `IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  10.0.0.1:80 wrr persistent 300 mask 255.255.255.0
  -> 10.0.0.11:80                 Route   3      0          0
  -> 10.0.0.12:80                 Masq    1      0          12
UDP  10.0.0.1:53 sh (sh-port)
  -> 10.0.0.11:53                 Tunnel  1      0          0
`,
    ],
  ])('reads %s', (_, rules) => {
    const { lab } = importFixture({ rules });
    const summaries = lab.services.map((s) => {
      const realServers = s.realServers.map((r) => `${r.address} ${r.mode ?? s.mode} ${r.weight}`).join(', ');
      return `${s.vip}:${s.port} ${s.protocol} ${s.scheduler} ${s.persistence?.timeoutMs ?? '-'} ${s.persistence?.mask ?? '-'} ${realServers}`;
    });
    expect(summaries).toEqual(EXPECTED_SERVICES);
    expect(lab.services[1]?.hashesPort).toBe(true);
  });
  it('reports all irrelevant lines in one message', () => {
    const { warnings } = importFixture({
      rules: 'modprobe ipip\nsysctl -p\nipvsadm -A -t 10.0.0.1:80 -s rr\nipvsadm -a -t 10.0.0.1:80 -r 10.0.0.2 -g\n',
    });
    expect(warnings).toEqual([
      'rules:1 ignored "modprobe ipip" and 1 more line: they do not add a service or real server',
    ]);
  });
  it('reports only those lines of an init script that may change the network at a start', () => {
    const start = [
      'echo starting',
      'ipvsadm -C',
      'ipvsadm -A -t 10.0.0.1:80 -s rr',
      'ipvsadm -a -t 10.0.0.1:80 -r 10.0.0.2 -g',
      'echo 1 > /proc/sys/net/ipv4/conf/eth0/proxy_arp',
      'ipvsadm -Ln',
    ];
    const stop = ['ipvsadm -C', 'ifconfig eth0:0 down'];
    const lines = ['. /etc/init.d/functions', 'case $1 in', 'start)', ...start, ';;', 'stop)', ...stop, ';;', 'esac'];
    const { warnings } = importFixture({ rules: lines.join('\n') });
    expect(warnings).toEqual([expect.stringMatching(/^rules:8 ignored "echo 1 > \S+": it does not/)]);
  });
});

describe('the network files of hosts', () => {
  const conf = (priority: number) => `vrrp_instance V {
 interface ens3
 virtual_router_id 1
 priority ${priority}
 virtual_ipaddress { 10.5.0.100 }
}
virtual_server 10.5.0.100 80 { protocol TCP
 lb_kind DR
 real_server 10.5.7.11 80 { }
}
`;
  const GATEWAY = 'gateway 10.5.0.1';
  const formatLink = (address: string, ...options: string[]) => formatInterface('ens3', `${address}/16`, ...options);
  const { lab, guesses } = importHosts({
    one: { conf: conf(100), interfaces: formatLink('10.5.0.11', GATEWAY) },
    two: { conf: conf(90), interfaces: formatLink('10.5.0.12', GATEWAY) },
  });
  it('replace guessed addresses, subnets and gateway', () => {
    expect(lab.segments[0]).toEqual({ name: 'lan', subnets: ['10.5.0.0/16'] });
    expect(lab.nodes.filter((n) => n.kind === 'director').map((n) => n.interfaces[0]?.addresses)).toEqual([
      [{ address: '10.5.0.11', prefix: 16 }],
      [{ address: '10.5.0.12', prefix: 16 }],
    ]);
    expect(lab.nodes.find((n) => n.name === 'gw')?.interfaces[0]?.addresses[0]?.address).toBe('10.5.0.1');
    expect(guesses).toEqual([
      expect.stringContaining('the client network is unknown; assuming that clients are behind a router'),
      expect.stringContaining('have the VIP, and do not answer ARP for it'),
      expect.stringContaining('each host starts the programs'),
    ]);
  });
  const OTHER_SUBNET = conf(100).replaceAll('10.5.0.100', '10.9.0.100').replace('10.5.7.11', '10.9.0.21');

  it('keep the lab from giving a director an address in the subnet of its VIP and servers', () => {
    const { lab } = importHosts({ one: { conf: OTHER_SUBNET, interfaces: formatLink('10.5.0.11', GATEWAY) } });
    const director = lab.nodes.find(({ name }) => name === 'one');
    expect(director?.interfaces.flatMap(({ addresses }) => addresses)).toEqual([{ address: '10.5.0.11', prefix: 16 }]);
    expect(lab.findings?.map(({ actual }) => actual).join()).toContain('"one" is not on the subnet of');
  });

  it('leave that address to a guess if a part of the network comes from DHCP', () => {
    const interfaces = `${formatLink('10.5.0.11')}auto ens4\niface ens4 inet dhcp\n`;
    const imported = importHosts({ one: { conf: OTHER_SUBNET, interfaces } });
    expect(imported.guesses.join()).toContain("one's address in 10.9.0.0/24: its files have none");
  });

  const REMOTE = conf(100).replace('10.5.7.11', '10.8.0.21');

  it.each([GATEWAY, 'up ip route add 10.8.0.21 via 10.5.0.1'])(
    'reveal that a router is between a director and a DR server: %s',
    (option) => {
      const { warnings } = importHosts({ one: { conf: REMOTE, interfaces: formatLink('10.5.0.11', option) } });
      expect(warnings.join()).toContain('one has no interface in the network of 10.8.0.21');
    },
  );

  it.each([
    [REMOTE, formatLink('10.5.0.11', GATEWAY, 'up ip route add 10.8.0.0/24 dev ens3')],
    [
      REMOTE.replace('DR', 'TUN').replace('80 {', '81 {') + REMOTE.slice(REMOTE.indexOf('virtual_server')),
      formatLink('10.5.0.11'),
    ],
  ])('leave the link to a DR server as an assumption if they show no router: %#', (text, interfaces) =>
    expect(importHosts({ one: { conf: text, interfaces } }).guesses.join()).toContain(
      'another interface, on the link of 10.8.0.21',
    ),
  );
});

describe('input that cannot be imported', () => {
  it.each([
    [
      { 'k.conf': 'global_defs { }\n' },
      /^k\.conf:1:1 nothing to import: this file has no supported virtual_server or vrrp_instance/,
    ],
    [
      { 'k.conf': 'virtual_server fwmark 1 { }\n' },
      /k\.conf:1:1 fwmark 1 was not imported: its address and port are defined only by firewall rules/,
    ],
  ])('%j', (files, expected) => expect(tryImportFixture(files)).toMatch(expected));
  const realServers = (count: number) =>
    Array.from({ length: count }, (_, i) => `real_server 10.1.${Math.floor(i / 250)}.${(i % 250) + 1} 80 { }\n`).join(
      '',
    );
  const virtualServerConf = (port: number, count: number) =>
    `virtual_server 10.0.0.1 ${port} { protocol TCP\nlb_kind NAT\n${realServers(count)}}\n`;
  it('rejects more real servers than a lab can have', () =>
    expect(tryImportFixture({ 'k.conf': virtualServerConf(80, 5001) })).toMatch(
      /^k\.conf:1:1 more than 5,000 real servers/,
    ));
  it('rejects a missing file', () =>
    expect(tryImportFixture({ 'k.conf': '' }, { confs: ['gone.conf'] })).toBe('gone.conf: does not exist'));
});

it('imports and validates 300 services', () => {
  const services = Array.from(
    { length: 300 },
    (_, i) =>
      `virtual_server 10.0.0.${100 + (i % 10)} ${8000 + i} { protocol TCP\n  delay_loop 5\n  lb_kind NAT\n  real_server 192.168.10.${11 + (i % 4)} 80 {\n    weight 1\n  }\n}\n`,
  );
  const { lab } = importFixture({ 'k.conf': services.join('') });
  expect(lab.services).toHaveLength(300);
});

it("gives the only director the address of its own folder, not a real server's", () => {
  const { lab } = importHosts({
    alpha: { interfaces: formatInterface('eth0', '10.40.0.21/24') },
    beta: { conf: renderInstance(100) + renderVirtualServer(), interfaces: formatInterface('eth0', '10.40.0.77/24') },
  });
  expect(getDirectors(lab)[0]?.interfaces[0]?.addresses).toEqual([{ address: '10.40.0.77', prefix: 24 }]);
});
