import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { adviceOn } from '../../src/advice/advise.ts';
import { adviceReference } from '../../src/advice/index.ts';
import { formatDiagnostic } from '../../src/lab/diagnostic.ts';
import { labNames } from '../../src/lab/names.ts';
import { findLabFile, readLabFile } from '../../src/lab/read.ts';
import { ADVICE, type LintRuleId } from '../../src/model/words.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-advice-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Lints a lab file, with `files` in its folder, and returns the ID and location of each warning. */
function advised(yaml: string, files: Readonly<Record<string, string>> = {}): readonly string[] {
  for (const [name, text] of Object.entries({ ...files, 'lab.yaml': yaml })) writeFileSync(join(folder, name), text);
  const read = readLabFile(join(folder, 'lab.yaml'));
  if (!read.ok) throw new Error(read.error.map(formatDiagnostic).join('\n'));
  return adviceOn(read.value).map((a) => {
    const name = a.file.slice(a.file.lastIndexOf('/') + 1);
    const marked = a.source?.slice((a.place?.column ?? 1) - 1).slice(0, a.place?.length);
    return `${a.id} ${name}:${a.place?.line} ${marked}`;
  });
}

/** A pair of directors on one segment. */
const pair = ({ vrrp = '', service = '', lb2 = '', priorities = '{ lb1: 100, lb2: 80 }', more = '' } = {}) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2${lb2} }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }${service} }
vrrp:
  V: { on: lan, id: 1, priorities: ${priorities}, addresses: [web]${vrrp} }
${more}`;
/** The same pair with a direct link between the directors. */
const cabled = (vrrp: string) =>
  pair({ vrrp: `, ${vrrp}`, lb2: ', cable: 10.9.0.2' })
    .replace('segments: { ', 'segments: { cable: 10.9.0.0/24, ')
    .replace('lan: 10.0.0.1 ', 'lan: 10.0.0.1, cable: 10.9.0.1 ');
const script = (weight: number) => `, track: [{ script: "true", weight: ${weight} }]`;

const KEEPALIVED = ', keepalived: ./k.conf';
const conf = (instance: string, rest = '') => ({
  'k.conf': `vrrp_instance V {
  interface eth0
  virtual_router_id 1
  ${instance}
  virtual_ipaddress { 10.0.0.100 }
}
${rest}`,
});
const own = (instance: string, rest = '') => advised(pair({ lb2: KEEPALIVED }), conf(instance, rest));
/** An IPv6 pair in which one director has a custom keepalived.conf with the given VIP. */
const six = (vip: string, mode = 'dr'): [string, Record<string, string>] => [
  pair({ lb2: KEEPALIVED, service: ', health: { tcp: 1s, interval: 1s }' })
    .replace('mode: dr', `mode: ${mode}`)
    .replaceAll('10.0.0.0/24', '"fd00::/64"')
    .replace(/10\.0\.0\.(\d+)/g, '"fd00::$1"'),
  {
    'k.conf': `vrrp_instance V {\n  interface eth0\n  virtual_ipaddress {\n    ${vip}\n  }\n  virtual_router_id 1\n  priority 80\n}`,
  },
];
const suspended = (word: string) =>
  `virtual_server 10.0.0.100 80 {\n  ${word}\n  protocol TCP\n  real_server 10.0.0.3 80 {\n  }\n}`;
/** A director that announces its VIP to a router. */
const announced = (routes = '') => `lab: x
segments: { net: 10.1.0.0/24, link: 10.2.0.0/30, lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, net: 10.1.0.9, routes: { default: 10.1.0.1 } }
  sw: { kind: switch, net: 10.1.0.1, link: 10.2.0.1 }
  lb: { kind: director, link: 10.2.0.2, lan: 10.0.0.1${routes} }
  rs: { kind: realserver, lan: 10.0.0.3, routes: { default: 10.0.0.1 } }
services:
  web: { vip: 10.9.0.1, port: 80, mode: nat, reals: { rs: 1 } }
ospf:
  O: { on: [link], addresses: [web] }
`;
/** Lints directors that are also the real servers. One has a custom keepalived.conf. */
const both = (instance: string, more = '') =>
  advised(
    pair({ lb2: KEEPALIVED, service: more }).replace('reals: { rs: 1 }', 'reals: { lb1: 1, lb2: 1 }'),
    conf(instance),
  );
/** A service with one real server. */
const served = (method: string, real: string) =>
  `virtual_server 10.0.0.100 80 {
  lvs_sched rr
  ${method}
  protocol TCP
  real_server ${real} 80 {
  }
}
`;
const real = (method: string, port: number) =>
  own(
    'priority 80',
    `virtual_server 10.0.0.100 80 {
  lvs_method ${method}
  real_server 10.0.0.3 ${port} {
  }
}
`,
  );

/** Lints a real server with the given port and TCP_CHECK body. */
const checked = (port: string, lines: string) =>
  own(
    'priority 80',
    `virtual_server 10.0.0.100 80 {
  protocol TCP
  real_server 10.0.0.3${port} {
TCP_CHECK {
${lines}
}
  }
}
`,
  );

/**
 * Lints a health check defined in both the lab file and a custom keepalived.conf. An empty interval omits it from the
 * latter.
 */
const checkedAs = (lab: string, interval: string) =>
  advised(
    pair({ lb2: KEEPALIVED, service: `, health: { tcp: 1s, ${lab} }` }),
    conf(
      'priority 80',
      `virtual_server 10.0.0.100 80 {
  lvs_sched rr
  lvs_method DR
  protocol TCP
  ${interval}
  real_server 10.0.0.3 80 {
    ${interval === '' ? '' : 'TCP_CHECK {\n      connect_timeout 1\n    }'}
  }
}
`,
    ),
  );

/** A NAT director between a client and a real server. */
const nat = ({ rs = 'lan: 172.16.0.3, routes: { default: 172.16.0.1 }', service = '' } = {}) => `lab: x
segments: { net: 10.0.0.0/24, lan: 172.16.0.0/24 }
nodes:
  c: { kind: client, net: 10.0.0.9 }
  lb: { kind: director, net: 10.0.0.1, lan: 172.16.0.1 }
  gw: { kind: switch, net: 10.0.0.2, lan: 172.16.0.2 }
  rs: { kind: realserver, ${rs} }
services:
  web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs: 1 }${service} }
`;

/** Two real servers with these weights. */
const pool = (scheduler: string, reals: string) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.3 }
  rs2: { kind: realserver, lan: 10.0.0.4 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, scheduler: ${scheduler}, reals: ${reals} }
`;

/** A health check of a page that redirects. */
const redirects = pair({ service: ', health: { http: { path: /, status: 301 }, interval: 1s, timeout: 10ms }' });

/** A service with a sorry server, and with a command for a lost quorum. */
const excusing = (down: string) =>
  pool('rr', `{ rs1: 1, rs2: 1 }, sorry: rs2, health: { tcp: 1s, interval: 1s }, quorum: { weight: 1, down: ${down} }`);
/** A pair whose master is killed, with the given expectation for its clients. */
const failover = (expected: string, parts: Parameters<typeof pair>[0] = {}) =>
  pair({ ...parts, more: `scenario:\n  - fault: { inject: kill:lb1, ${expected} }\n` });
/** A persistent service whose dead real servers stay in the table. */
const stranding = (director: string) =>
  pool('rr', '{ rs1: 1, rs2: 1 }, persistence: 60s, health: { tcp: 1s, interval: 1s, inhibit: true }').replace(
    'lan: 10.0.0.1 }',
    `lan: 10.0.0.1${director} }`,
  );
/** A service over UDP with a health check. */
const datagrams = (check: string) =>
  pool('rr', `{ rs1: 1, rs2: 1 }, protocol: udp, health: { ${check}, interval: 1s }`);
/** Two directors behind an ECMP router. By default, the real server uses the first one as its gateway. */
const spread = (mode: string, gateway = '172.16.0.1') => `lab: x
segments: { net: 10.0.0.0/24, l1: 10.1.0.0/30, l2: 10.2.0.0/30, lan: 172.16.0.0/24 }
nodes:
  c: { kind: client, net: 10.0.0.9, routes: { default: 10.0.0.1 } }
  gw: { kind: switch, net: 10.0.0.1, l1: 10.1.0.1, l2: 10.2.0.1 }
  lb1: { kind: director, l1: 10.1.0.2, lan: 172.16.0.1, routes: { default: 10.1.0.1 } }
  lb2: { kind: director, l2: 10.2.0.2, lan: 172.16.0.2, routes: { default: 10.2.0.1 } }
  rs: { kind: realserver, lan: 172.16.0.3, routes: { default: ${gateway} } }
services:
  web: { vip: 192.0.2.1, port: 80, mode: ${mode}, reals: { rs: 1 } }
bgp:
  b: { on: [l1, l2], as: 64512, addresses: [web] }
vrrp:
  inside: { on: lan, id: 1, priorities: { lb1: 100, lb2: 90 }, addresses: [172.16.0.100] }
`;
/** A NAT pair with a floating VIP and a floating gateway address for the real servers. */
const twoArmed = (gateway: string) => `lab: x
segments: { net: 10.0.0.0/24, lan: 172.16.0.0/24 }
nodes:
  c: { kind: client, net: 10.0.0.9 }
  lb1: { kind: director, net: 10.0.0.1, lan: 172.16.0.1 }
  rs: { kind: realserver, lan: 172.16.0.3, routes: { default: ${gateway} } }
  lb2: { kind: director, net: 10.0.0.2, lan: 172.16.0.2 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs: 1 } }
vrrp:
  V: { on: net, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: [web] }
  G: { on: lan, id: 2, priorities: { lb1: 100, lb2: 80 }, addresses: [172.16.0.100] }
`;
/** An FTP service in the given forwarding mode. */
const ftp = (mode: string) =>
  pool('rr', '{ rs1: 1, rs2: 1 }').replace('port: 80, mode: dr', `port: 21, persistence: 300s, mode: ${mode}`);
/** A tunnel over IPv6 from a segment with this MTU to one of 1500 bytes. */
const jumbo = (mtu: number) => `lab: x
segments: { net: "fd00:0:0:1::/64", lan: { subnet: "fd00:0:0:2::/64", mtu: ${mtu} }, far: "fd00:0:0:3::/64" }
nodes:
  c: { kind: client, net: "fd00:0:0:1::1", routes: { "::/0": "fd00:0:0:1::9" } }
  gw: { kind: switch, net: "fd00:0:0:1::9", lan: "fd00:0:0:2::9", far: "fd00:0:0:3::9" }
  lb: { kind: director, lan: "fd00:0:0:2::1", routes: { "::/0": "fd00:0:0:2::9" } }
  rs: { kind: realserver, far: "fd00:0:0:3::1", routes: { "::/0": "fd00:0:0:3::9" } }
services:
  web: { vip: "fd00:0:0:2::100", port: 80, mode: tun, reals: { rs: 1 } }
`;
const overIpv4 = (lab: string) =>
  lab
    .replace(/fd00:0:0:(\d)::\/64/g, '10.0.$1.0/24')
    .replace(/fd00:0:0:(\d)::(\d+)/g, '10.0.$1.$2')
    .replaceAll('::/0', 'default');

/** A DR director that may be the gateway of its real server. */
const behind = ({ rs = '172.16.0.1', lb = '' } = {}) => `lab: x
segments: { net: 10.0.0.0/24, lan: 172.16.0.0/24 }
nodes:
  c: { kind: client, net: 10.0.0.9 }
  # forwards for the real server
  lb: { kind: director, net: 10.0.0.1, lan: 172.16.0.1${lb} }
  gw: { kind: switch, net: 10.0.0.2, lan: 172.16.0.2 }
  rs: { kind: realserver, lan: 172.16.0.3, routes: { default: ${rs} } }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`;

/** For each rule: inputs that trigger it, with the expected location, and similar inputs that do not. */
const CASES: Readonly<
  Record<
    LintRuleId,
    { speaks: readonly (readonly [() => readonly string[], string])[]; silent: readonly (() => readonly string[])[] }
  >
> = {
  'equal-priorities': {
    speaks: [
      [() => advised(pair({ priorities: '{ lb1: 90, lb2: 90 }' })), 'lab.yaml:11 90'],
      [() => own('priority 100'), 'k.conf:4 priority 100'],
    ],
    silent: [() => advised(pair({ priorities: '{ lb1: 90, lb2: 89 }' })), () => own('priority 99')],
  },
  'preempt-delay': {
    speaks: [[() => advised(pair({ vrrp: `, preempt: 10s${script(-50)}` })), 'lab.yaml:11 {']],
    silent: [
      () => advised(pair({ vrrp: script(-50) })),
      () => advised(pair({ vrrp: ', preempt: 10s, track: [{ script: "true" }]' })),
    ],
  },
  'tracked-peer-link': {
    speaks: [
      [() => advised(cabled('track: [{ segment: cable }]')), 'lab.yaml:11 {'],
      [() => advised(cabled('').replace('on: lan', 'on: cable')), 'lab.yaml:11 cable'],
    ],
    silent: [
      () => advised(cabled('track: [{ segment: cable, weight: -50 }]')),
      () => advised(cabled('track: [{ segment: cable }]').replace('lan: 10.0.0.3', 'lan: 10.0.0.3, cable: 10.9.0.3')),
      () => advised(cabled('')),
    ],
  },
  'track-weight': {
    speaks: [
      [() => advised(pair({ vrrp: script(-20) })), 'lab.yaml:11 {'],
      [
        () =>
          own('priority 110\n  track_script {\n    s\n  }', 'vrrp_script s {\n  script "/bin/true"\n  weight 10\n}\n'),
        'k.conf:6 s',
      ],
      // Only the master gets the extra weight. On failure it drops to its base priority, which still exceeds the
      // backup's.
      [
        () =>
          own('priority 110\n  track_script {\n    s\n  }', 'vrrp_script s {\n  script "/bin/true"\n  weight 30\n}\n'),
        'k.conf:6 s',
      ],
    ],
    silent: [
      () => advised(pair({ vrrp: script(-21) })),
      () => advised(pair({ vrrp: ', track: [{ script: "true" }]' })),
      () => own('priority 110\n  track_interface {\n    eth0 weight -11\n  }'),
      // The backup has gained as much as the master loses.
      () => advised(pair({ vrrp: script(21) })),
    ],
  },
  'nopreempt-weight': {
    speaks: [[() => advised(pair({ vrrp: `${script(-50)}, preempt: false` })), 'lab.yaml:11 {']],
    silent: [
      () => advised(pair({ vrrp: script(-50) })),
      () => advised(pair({ vrrp: ', track: [{ script: "true" }], preempt: false' })),
    ],
  },
  'nopreempt-master': {
    speaks: [[() => own('state MASTER\n  priority 80\n  nopreempt'), 'k.conf:6 nopreempt']],
    silent: [() => own('state BACKUP\n  priority 80\n  nopreempt'), () => own('state MASTER\n  priority 80')],
  },
  'advert-interval-mismatch': {
    speaks: [[() => own('priority 80\n  advert_int 2'), 'k.conf:5 advert_int 2']],
    silent: [() => own('priority 80\n  advert_int 1'), () => own('priority 80')],
  },
  'adverts-rejected': {
    speaks: [
      [() => own('priority 80\n  virtual_router_id 2'), 'k.conf:5 virtual_router_id 2'],
      [() => own('priority 80\n  version 3'), 'k.conf:5 version 3'],
      [
        () => own('priority 80\n  authentication {\n    auth_type PASS\n    auth_pass x\n  }'),
        'k.conf:5 authentication {',
      ],
      [() => own('priority 80\n  unicast_peer {\n    10.0.0.1\n  }'), 'k.conf:5 unicast_peer {'],
      // The director lists itself as its peer.
      [
        () =>
          advised(
            pair({ lb2: KEEPALIVED, vrrp: ', unicast: true' }),
            conf('priority 80\n  unicast_peer {\n    10.0.0.2\n  }'),
          ),
        'k.conf:5 unicast_peer {',
      ],
    ],
    silent: [
      () => own('priority 80\n  version 2'),
      // Without a type the password has no effect.
      () => own('priority 80\n  authentication {\n    auth_pass x\n  }'),
      // An IPv6 instance has the same VRID, and the IPv4 instance is named differently than in the lab file.
      () =>
        advised(pair({ lb2: KEEPALIVED }), {
          'k.conf': [
            ['W6', '2001:db8::100'],
            ['W4', '10.0.0.100'],
          ]
            .map(
              ([name, vip]) =>
                `vrrp_instance ${name} {\n  interface eth0\n  virtual_router_id 1\n  priority 80\n  virtual_ipaddress { ${vip} }\n}\n`,
            )
            .join(''),
        }),
      () =>
        advised(
          pair({ lb2: KEEPALIVED, vrrp: ', unicast: true' }),
          conf('priority 80\n  unicast_peer {\n    10.0.0.1\n  }'),
        ),
    ],
  },
  'slow-health': {
    speaks: [
      [() => advised(pair({ service: ', health: { tcp: 3s, interval: 1s }' })), 'lab.yaml:9 health'],
      [() => checked(' 80', 'connect_timeout 3'), 'k.conf:10 TCP_CHECK {'],
    ],
    silent: [() => advised(pair({ service: ', health: { tcp: 500ms, interval: 1s, retry: 0 }' }))],
  },
  'config-mismatch': {
    speaks: [
      [() => own('priority 110'), 'k.conf:4 priority 110'],
      [
        () => advised(pair({ lb2: KEEPALIVED }).replace('lb1: 100, lb2: 80', 'lb2: 80'), conf('nopreempt')),
        'k.conf:4 nopreempt',
      ],
      [
        () => advised(pair({ lb2: KEEPALIVED }).replace('lb1: 100, lb2: 80', 'lb2: 80'), conf('advert_int 2')),
        'k.conf:4 advert_int 2',
      ],
      [
        () => own('priority 80\n  virtual_ipaddress {\n    10.0.0.101\n  }'),
        'k.conf:8 virtual_ipaddress { 10.0.0.100 }',
      ],
      [() => own('priority 80', served('lvs_method NAT', '10.0.0.3')), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      [() => own('priority 80', served('lvs_method DR', '10.0.0.4')), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      [
        () => own('priority 80', served('lvs_method DR\n  persistence_timeout 60', '10.0.0.3')),
        'k.conf:7 virtual_server 10.0.0.100 80 {',
      ],
      [
        () => own('priority 80', served('lvs_method DR\n  persistence_engine sip', '10.0.0.3')),
        'k.conf:7 virtual_server 10.0.0.100 80 {',
      ],
      [() => own('priority 80', 'global_defs {\n  vrrp_startup_delay 5\n}\n'), 'k.conf:1 vrrp_instance V {'],
      [
        () => {
          const late = conf('priority 80', 'global_defs {\n  vrrp_startup_delay 5\n}\n')['k.conf'];
          return advised(pair({ lb2: KEEPALIVED }), { 'k.conf': late.replace('instance V ', 'instance OTHER ') });
        },
        'k.conf:1 vrrp_instance OTHER {',
      ],
      [() => checkedAs('interval: 1s', 'delay_loop 5'), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      [() => checkedAs('interval: 1s', 'delay_loop 1\n  warmup 12'), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      [() => checkedAs('interval: 1s', ''), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      ...['inhibit: true', '}, alpha: true, quorum: { weight: 1', '}, quorum: { weight: 1, up: x'].map(
        (more) =>
          [
            () => checkedAs(`interval: 1s, ${more}`.replace(', }', ' }'), 'delay_loop 1'),
            'k.conf:7 virtual_server 10.0.0.100 80 {',
          ] as const,
      ),
      [() => own('priority 80', served('lvs_method DR\n  ops', '10.0.0.3')), 'k.conf:7 virtual_server 10.0.0.100 80 {'],
      ...[
        'syncdaemon: true',
        'vmac: true',
        'sync: G',
        'preempt: 5s',
        'track: [{ script: x }]',
        'track: [{ segment: lan }]',
      ].map(
        (more) =>
          [
            () => advised(pair({ lb2: KEEPALIVED, vrrp: `, ${more}` }), conf('priority 80')),
            'k.conf:1 vrrp_instance V {',
          ] as const,
      ),
    ],
    silent: [
      () => checkedAs('interval: 1s, inhibit: true', 'delay_loop 1\n  inhibit_on_failure'),
      () => checkedAs('interval: 1s }, alpha: true, quorum: { weight: 1', 'delay_loop 1\n  alpha'),
      () =>
        advised(
          pair({ lb2: KEEPALIVED, vrrp: ', syncdaemon: true, vmac: true, preempt: 5s' }),
          conf('priority 80\n  use_vmac\n  preempt_delay 5\n  lvs_sync_daemon_interface eth0'),
        ),
      () => checkedAs('interval: 5s', 'delay_loop 5'),
      () => checkedAs('interval: 6s', 'delay_loop 5'),
      () => checkedAs('interval: 1s, warmup: 12s', 'delay_loop 1\n  warmup 12'),
      () => own('priority 80\n  nopreempt'),
      // An excluded address is not advertised, but still fails over.
      () =>
        advised(
          pair({ lb2: KEEPALIVED }).replace('[web]', '[web, 10.0.0.101]'),
          conf('priority 80\n  virtual_ipaddress_excluded {\n    10.0.0.101\n  }'),
        ),
      () => own('priority 80', served('lvs_method DR', '10.0.0.3')),
      () => own('priority 80', served('lvs_method NAT', '10.0.0.3').replace(' 80 {', ' 81 {')),
    ],
  },
  'mapped-port': {
    speaks: [
      [() => real('DR', 8080), 'k.conf:9 real_server 10.0.0.3 8080 {'],
      [() => real('TUN', 8080), 'k.conf:9 real_server 10.0.0.3 8080 {'],
    ],
    silent: [() => real('DR', 80), () => real('NAT', 8080)],
  },
  'health-port-zero': {
    speaks: [
      [() => checked('', 'connect_timeout 1'), 'k.conf:10 TCP_CHECK {'],
      [() => checked(' 0', 'connect_timeout 1 connect_port 80'), 'k.conf:10 TCP_CHECK {'],
    ],
    silent: [() => checked(' 80', 'connect_timeout 1'), () => checked('', 'connect_port 80')],
  },
  'multiple-keywords': {
    speaks: [
      [() => checked(' 80', 'connect_timeout 1 connect_port 80'), 'k.conf:11 connect_timeout 1 connect_port 80'],
    ],
    silent: [() => checked(' 80', 'connect_timeout 1\nconnect_port 80')],
  },
  'unknown-keyword': {
    speaks: [
      [
        () => own('priority 80', 'virtual_server 10.0.0.100 80 {\n  real_sever 10.0.0.3 80 {\n  }\n}\n'),
        'k.conf:8 real_sever 10.0.0.3 80 {',
      ],
      [() => checked(' 80', 'connect_timeout 1\n}\nlb_kind DR\nTCP_CHECK {'), 'k.conf:13 lb_kind DR'],
      // A configuration loaded by a fault.
      [
        () =>
          advised(
            pair({ more: 'scenario: [{ fault: { inject: reload:lb2/keepalived, with: ./k.conf, service: web } }]\n' }),
            conf('priorty 80'),
          ),
        'k.conf:4 priorty 80',
      ],
    ],
    // The keyword may belong to an unknown keepalived version.
    silent: [() => checked(' 80', 'brand_new 1')],
  },
  'nat-client-segment': {
    speaks: [
      [() => advised(nat({ rs: 'net: 10.0.0.3, routes: { default: 10.0.0.1 }' })), 'lab.yaml:7 rs'],
      // The real server is also a director, and the other director is master.
      [() => advised(pair().replace('mode: dr, reals: { rs: 1 }', 'mode: nat, reals: { lb2: 1 }')), 'lab.yaml:6 lb2'],
    ],
    silent: [
      () => advised(nat()),
      () => advised(nat({ rs: 'net: 10.0.0.3, routes: { 10.0.0.9/32: 10.0.0.1 }' })),
      () => advised(nat({ rs: 'net: 10.0.0.3', service: ', masquerade: true' })),
      () => advised(nat({ rs: 'net: 10.0.0.3' }).replace('mode: nat', 'mode: dr')),
      () => advised(nat().replace('reals: { rs: 1 }', 'reals: { lb: 1 }')),
    ],
  },
  'asymmetric-route': {
    speaks: [
      [() => advised(nat({ rs: 'lan: 172.16.0.3, routes: { default: 172.16.0.2 }' })), 'lab.yaml:7 172.16.0.2'],
      [() => advised(nat({ rs: 'lan: 172.16.0.3' })), 'lab.yaml:7 rs'],
      [() => advised(spread('nat')), 'lab.yaml:8 rs'],
      // One director at a time has the gateway's address.
      [() => advised(spread('nat', '172.16.0.100')), 'lab.yaml:8 rs'],
      [() => advised(twoArmed('172.16.0.1')), 'lab.yaml:6 rs'],
    ],
    silent: [
      () => advised(twoArmed('172.16.0.100')),
      () => advised(nat()),
      () => advised(nat({ rs: 'lan: 172.16.0.3, routes: { default: 172.16.0.2, 10.0.0.0/24: 172.16.0.1 }' })),
      () => advised(spread('nat, masquerade: true')),
    ],
  },
  'quorum-unreachable': {
    speaks: [
      [
        () =>
          own(
            'priority 80',
            served('quorum 3\n  hysteresis 1', '10.0.0.3').replace('80 {\n  }', '80 {\n  weight 3\n  }'),
          ),
        'k.conf:10 hysteresis 1',
      ],
    ],
    silent: [
      () =>
        own(
          'priority 80',
          served('quorum 3\n  hysteresis 0', '10.0.0.3').replace('80 {\n  }', '80 {\n  weight 3\n  }'),
        ),
      // keepalived resets these to quorum 1 and hysteresis 0.
      () => own('priority 80', served('quorum 1\n  hysteresis 1', '10.0.0.3')),
      () => own('priority 80', served('quorum 2\n  hysteresis 2', '10.0.0.3')),
    ],
  },
  unsynced: {
    speaks: [
      [() => advised(failover('flow: survives')), 'lab.yaml:13 flow'],
      [() => advised(failover('sticky: true', { service: ', persistence: 60s' })), 'lab.yaml:13 sticky'],
      // The other director did not see the handshakes of these connections.
      [() => advised(failover('flow: survives', { service: ', scheduler: mh' })), 'lab.yaml:13 flow'],
    ],
    silent: [
      () => advised(failover('flow: breaks')),
      () => advised(failover('flow: survives', { vrrp: ', syncdaemon: true' })),
      () => advised(failover('flow: survives', { service: ', protocol: udp, scheduler: sh' })),
      () =>
        advised(
          failover('flow: survives', { service: ', scheduler: mh', lb2: ', sysctls: { net.ipv4.vs.sloppy_tcp: 1 }' }),
        ),
    ],
  },
  'sorry-unreachable': {
    speaks: [[() => advised(excusing('ip addr del 10.0.0.100/32 dev lo')), 'lab.yaml:9 sorry']],
    silent: [
      () => advised(excusing('logger quorum lost')),
      () => advised(excusing('ip addr del 110.0.0.100/32 dev lo')),
    ],
  },
  'inhibit-persistent': {
    speaks: [[() => advised(stranding('')), 'lab.yaml:9 inhibit']],
    silent: [
      () => advised(stranding(', sysctls: { net.ipv4.vs.expire_quiescent_template: 1 }')),
      () => advised(stranding('').replace(', persistence: 60s', '')),
      () => advised(stranding('').replace(', inhibit: true', '')),
    ],
  },
  'dead-host-undetected': {
    speaks: [[() => advised(datagrams('udp: 1s')), 'lab.yaml:9 udp']],
    silent: [() => advised(datagrams('ping: 1s'))],
  },
  'hash-drained': {
    speaks: [
      [() => advised(pool('sh', '{ rs1: 1, rs2: 0 }')), 'lab.yaml:9 rs2'],
      [() => advised(pool('dh', '{ rs1: 1, rs2: 0 }')), 'lab.yaml:9 rs2'],
      [() => advised(`${pool('mh', '{ rs1: 1, rs2: 1 }')}scenario: [fault: drain:rs2]\n`), 'lab.yaml:9 rs2'],
    ],
    silent: [
      () => advised(`${pool('rr', '{ rs1: 1, rs2: 1 }')}scenario: [fault: drain:rs2]\n`),
      () => advised(pool('sh', '{ rs1: 1, rs2: 1 }')),
      () => advised(pool('mh', '{ rs1: 1, rs2: 0 }')),
      () => advised(pool('sh', '{ rs1: 0, rs2: 0 }')),
    ],
  },
  'hash-weights': {
    speaks: [
      [() => advised(pool('sh', '{ rs1: 300, rs2: 300 }')), 'lab.yaml:9 reals'],
      [() => advised(pool('sh', '{ rs1: 200, rs2: 200 }')), 'lab.yaml:9 reals'],
    ],
    silent: [() => advised(pool('sh', '{ rs1: 100, rs2: 100 }')), () => advised(pool('mh', '{ rs1: 300, rs2: 300 }'))],
  },
  'ovf-low-weights': {
    speaks: [[() => advised(pool('ovf', '{ rs1: 1, rs2: 0 }')), 'lab.yaml:9 reals']],
    silent: [
      () => advised(pool('ovf', '{ rs1: 100, rs2: 0 }')),
      () => advised(pool('fo', '{ rs1: 1, rs2: 0 }')),
      () => advised(pool('ovf', '{ rs1: 0, rs2: 0 }')),
    ],
  },
  'limit-counts-inactive': {
    speaks: [[() => advised(pool('rr', '{ rs1: { weight: 1, limit: 1000 }, rs2: 1 }')), 'lab.yaml:9 rs1']],
    silent: [() => advised(pool('rr', '{ rs1: { weight: 1, limit: 1200 }, rs2: 1 }'))],
  },
  'ftp-address': {
    speaks: [[() => advised(ftp('nat')), 'lab.yaml:9 port']],
    silent: [() => advised(ftp('dr')), () => advised(ftp('nat').replace('port: 21', 'port: 22'))],
  },
  'tunnel-mtu': {
    speaks: [[() => advised(jumbo(9000)), 'lab.yaml:9 web']],
    silent: [() => advised(jumbo(1500)), () => advised(overIpv4(jumbo(9000)))],
  },
  'not-served': {
    speaks: [
      [
        () => advised(pair({ service: ', health: { http: /, port: 8080, interval: 1s, timeout: 10ms }' })),
        'lab.yaml:9 8080',
      ],
      [() => advised(pair({ service: ', app: banner' })), 'lab.yaml:9 banner'],
      [() => advised(redirects), 'lab.yaml:9 {'],
    ],
    silent: [
      () => advised(redirects.replace('301', '200')),
      () =>
        advised(redirects.replace('kind: realserver', 'kind: realserver, files: { /etc/nginx/nginx.conf: ./own }'), {
          own: 'x',
        }),
      () =>
        advised(
          pair({ service: ', health: { http: /, port: 8080, interval: 1s, timeout: 10ms }' }).replace(
            'kind: realserver',
            'kind: realserver, serve: [8080/tcp]',
          ),
        ),
      () =>
        advised(
          pair({
            service: ', app: banner',
            more: 'scenario: [{ run: { on: rs, command: sshd } }, { contract: web }]\n',
          }),
        ),
      () =>
        advised(pair({ service: ', app: banner' }).replace('kind: realserver', 'kind: realserver, setup: ./sshd.sh'), {
          'sshd.sh': 'sshd',
        }),
    ],
  },
  'vip-dropped': {
    speaks: [
      [() => own('no_accept'), 'k.conf:4 no_accept'],
      [() => own('strict_mode on'), 'k.conf:4 strict_mode on'],
      [() => own('', 'global_defs {\n  vrrp_strict\n}\n'), 'k.conf:8 vrrp_strict'],
    ],
    silent: [
      () => own('accept', 'global_defs {\n  vrrp_strict\n}\n'),
      () => own('strict_mode off', 'global_defs {\n  vrrp_strict\n}\n'),
      () => own('priority 255\n  no_accept'),
    ],
  },
  'vip-as-source': {
    speaks: [
      [() => advised(...six('fd00::100/64')), 'k.conf:4 fd00::100/64'],
      [() => advised(...six('fd00::100 preferred_lft forever')), 'k.conf:4 fd00::100 preferred_lft forever'],
    ],
    silent: [
      () => advised(...six('fd00::100')),
      () => advised(...six('fd00::100/64 preferred_lft 0')),
      // In NAT mode, real servers do not have the VIP.
      () => advised(...six('fd00::100/64', 'nat')),
    ],
  },
  'balanced-twice': {
    speaks: [[() => both('priority 80'), 'lab.yaml:9 lb2']],
    silent: [
      () => both('priority 80\n  notify "/bin/true"'),
      () => both('priority 80', ', mark: 7'),
      () => own('priority 80'),
      () => advised(pair().replace('reals: { rs: 1 }', 'reals: { lb1: 1, lb2: 1 }')),
    ],
  },
  'suspended-checks': {
    speaks: [[() => own('', suspended('ha_suspend')), 'k.conf:8 ha_suspend']],
    silent: [
      () => own('', suspended('alpha')),
      () =>
        advised(
          pair({ lb2: KEEPALIVED, service: ', health: { tcp: 10ms, interval: 1s }, suspend: true' }),
          conf('', suspended('ha_suspend')),
        ),
      // Port 0 matches all ports.
      () =>
        advised(
          pair({ lb2: KEEPALIVED, service: ', health: { tcp: 10ms, interval: 1s, port: 80 }, suspend: true' }).replace(
            'port: 80, mode',
            'port: 0, persistence: 1m, mode',
          ),
          conf('', suspended('ha_suspend').replaceAll(' 80 {', ' 0 {')),
        ),
    ],
  },
  'no-route': {
    speaks: [
      [() => advised(announced()), 'lab.yaml:6 lb'],
      [() => advised(pair().replace('lan: 10.0.0.3', 'lan: 10.0.0.3/32')), 'lab.yaml:7 rs'],
      [() => advised(pair().replace('lan: 10.0.0.9', 'lan: 10.0.0.9/29')), 'lab.yaml:4 c'],
      // Another client can reach the VIP, and no contract sends requests from this one.
      [() => advised(pair().replace('  c: {', '  d: { kind: client, lan: 10.0.0.8/32 }\n  c: {')), 'lab.yaml:4 d'],
    ],
    silent: [
      () => advised(pair()),
      () => advised(announced(', routes: { default: 10.2.0.1 }')),
      () => advised(pair().replace('lan: 10.0.0.3', 'lan: 10.0.0.3/32, setup: ./routes.sh'), { 'routes.sh': 'true' }),
      () => advised(pair().replace('lan: 10.0.0.3', 'lan: 10.0.0.3/32, manual: true')),
    ],
  },
  'reply-dropped': {
    speaks: [
      [() => advised(behind()), 'lab.yaml:8 rs'],
      [() => advised(behind({ lb: ', sysctls: { net.ipv4.conf.eth1.accept_local: 1 }' })), 'lab.yaml:8 rs'],
      [() => advised(behind({ lb: ', sysctls: { net.ipv4.ip_forward: 1 }' })), 'lab.yaml:8 rs'],
    ],
    silent: [
      () => advised(behind({ rs: '172.16.0.2' })),
      () => advised(behind({ lb: ', sysctls: { net.ipv4.ip_forward: 1, net.ipv4.conf.eth1.accept_local: 1 }' })),
      () => advised(nat()),
    ],
  },
};

describe.each(ADVICE)('lint rule %s', (id) => {
  const of = (all: readonly string[]) => all.filter((text) => text.startsWith(`${id} `));
  it.each(CASES[id].speaks)('reports a warning at the right location (%#)', (find, at) =>
    expect(of(find())).toEqual([`${id} ${at}`]),
  );
  it.each(CASES[id].silent)('accepts a similar valid configuration (%#)', (find) => expect(of(find())).toEqual([]));
});

describe('linter', () => {
  it('suppresses only the rules that are disabled with a reason', () => {
    const off = 'lint_ignore: { equal-priorities: whoever is master stays it }\n';
    const yaml = pair({
      priorities: '{ lb1: 90, lb2: 90 }',
      service: ', health: { tcp: 3s, interval: 1s }',
      more: off,
    });
    expect(advised(yaml)).toEqual(['slow-health lab.yaml:9 health']);
  });

  it('suppresses one warning with a comment that gives a reason on or above its line', () => {
    const yaml = (above = '') =>
      pair({ priorities: '{ lb1: 90, lb2: 90 }', service: `, health: { tcp: 3s, interval: 1s }` }).replace(
        '  web:',
        `${above}  web:`,
      );
    const [slow, equal] = ['slow-health lab.yaml:9 health', 'equal-priorities lab.yaml:11 90'];
    expect(advised(yaml().replace(' }\nvrrp', ' } # lint_ignore slow-health: never silent\nvrrp'))).toEqual([equal]);
    expect(advised(yaml('  # lint_ignore slow-health: never\n  # silent\n'))).toEqual([
      'equal-priorities lab.yaml:13 90',
    ]);
    expect(advised(yaml('  # lint_ignore slow-health:\n'))).toHaveLength(2);
    expect(advised(yaml().replace(' }\nvrrp', ' } # lint_ignore mapped-port: no\nvrrp'))).toEqual([equal, slow]);
    const yields = 'priority 100 # lint_ignore equal-priorities: whoever is master stays it';
    expect(own(yields)).toEqual([]);
  });

  it.each([
    ['equal-priority: x', 'unknown key "equal-priority"; did you mean "equal-priorities"?'],
    ['equal-priorities: ""', 'expected the reason, in words'],
  ])('rejects an invalid suppression: %s', (text, message) =>
    expect(() => advised(pair({ more: `lint_ignore: { ${text} }\n` }))).toThrow(message),
  );

  it("follows includes into the node's files", () => {
    const lb2 = `${KEEPALIVED}, files: { /etc/keepalived/conf.d/a.conf: ./a.conf }`;
    const files = {
      'k.conf': 'include conf.d/*.conf\n',
      'a.conf':
        '@lb1 x\nvrrp_instance V {\n  virtual_router_id 1\n  priority 100\n  virtual_ipaddress { 10.0.0.100 }\n}\n',
    };
    expect(advised(pair({ lb2 }), files)).toEqual(['equal-priorities a.conf:4 priority 100']);
  });

  it('matches the generated rule reference', () =>
    expect(adviceReference()).toMatchFileSnapshot('../../docs/advice.md'));
});

describe.each(labNames())('lab %s', (name) => {
  const read = readLabFile(findLabFile(name));
  if (!read.ok) throw new Error(read.error.map(formatDiagnostic).join('\n'));
  const { lab } = read.value;
  it('has no unsuppressed lint warnings', () => expect(adviceOn(read.value)).toEqual([]));
  it('has no unused suppressions', () => {
    const { advice = {}, ...rest } = lab;
    const spoken = new Set(adviceOn({ ...read.value, lab: rest }).map((a) => a.id));
    expect(Object.keys(advice).filter((id) => !spoken.has(id as LintRuleId))).toEqual([]);
  });
});
