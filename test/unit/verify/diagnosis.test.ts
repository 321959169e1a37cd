import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import { REPLACEMENT_NOTE } from '../../../src/core/model/user-files.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { diagnoseRun } from '../../../src/verify/diagnosis/diagnose-run.ts';
import { SNAPSHOT_ACTION_NAME } from '../../../src/verify/diagnosis/incident.ts';
import { compareConfigFiles } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { USER_FILE, withNode } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import {
  actionEntry,
  collectorEntry,
  logEntry,
  routeEntry,
  tableEntry,
  tcpPacket,
  udpPacket,
  vrrpPacket,
} from '../../support/recording.ts';

const createLab = (step = 'contract: web', health = 'health: { tcp: 1s, interval: 2s }') =>
  labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1, serve: [81/tcp] }
  lb2: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }, ${health} }
vrrp:
  VI: { on: lan, id: 51, password: sesame, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
scenario: [${step}]
`);
const LAB = createLab();
const getMac = (node: string) => getNode(LAB, node).interfaces[0]?.mac ?? '';
const hop = (timeMs: number, from: string, to: string) =>
  tcpPacket(timeMs, { srcMac: getMac(from), dstMac: getMac(to) });
const reply = (timeMs: number, to: string) => ({
  ...hop(timeMs, 'rs', to),
  ack: true,
  seq: 9,
  src: '10.0.0.100',
  dst: '10.0.0.9',
  srcPort: 80,
  dstPort: 40_000,
});
const TO_DIRECTOR = [hop(10, 'c', 'lb1')];
const TO_SERVER = [...TO_DIRECTOR, hop(11, 'lb1', 'rs')];
const DROP_RULE = '[4:240] -A INPUT -p tcp -j DROP';

type NodeChanges = Partial<NodeSnapshot['output']> & { conf?: readonly [string | RegExp, string] };

interface FailedRun {
  readonly lab?: Lab;
  /** Another check that fails first in each step. */
  readonly earlierResult?: Partial<CheckResult>;
  readonly packets?: readonly Packet[];
  readonly entries?: readonly RecordingEntry[];
  /** Whether the faults of the first step are active. */
  readonly isInjected?: boolean;
  readonly result?: Partial<CheckResult>;
  readonly nodes?: Readonly<Record<string, NodeChanges>>;
  /** What the kernels and the programs of the nodes answer. */
  readonly answers?: Readonly<Record<string, Partial<NodeSnapshot>>>;
}

function createSnapshot(lab: Lab, name: string, { conf = ['', ''], ...changes }: NodeChanges = {}): NodeSnapshot {
  const node = getNode(lab, name);
  const keepalived = node.driver ? renderKeepalivedConf(lab, node, IPVS_DIALECT).replace(...conf) : '';
  const vip = { rs: '1: lo    inet 10.0.0.100/32\n', lb1: '2: eth0    inet 10.0.0.100/32\n' }[name] ?? '';
  const { addresses = `${vip}2: eth0    inet ${node.interfaces[0]?.addresses[0]?.address}/24` } = changes;
  const { routes = '10.0.0.0/24 dev eth0 proto kernel scope link' } = changes;
  const localRoutes = [...addresses.matchAll(/inet ([\d.]+)/g)].map(([, one]) => `local ${one} dev lo table local`);
  return {
    node: name,
    differences: compareConfigFiles(lab, node, { keepalived, frr: '' }),
    output: {
      links: '2: eth0@if7: <BROADCAST,UP,LOWER_UP> mtu 1500',
      addresses,
      listeners: 'tcp LISTEN 0 511 0.0.0.0:80 0.0.0.0:*',
      sysctls: 'net.ipv4.ip_forward = 0\nnet.ipv4.conf.all.rp_filter = 1',
      neighbours: '',
      programs: '',
      iptables: '',
      nftables: '',
      filters: '',
      qdiscs: '',
      rules: '',
      denyList: '',
      rpFilterDrops: '',
      ...changes,
      routes: [routes, ...localRoutes].join('\n'),
    },
  };
}

/** Diagnoses a run in which the same check fails in two steps. */
function diagnose(run: FailedRun) {
  const { lab = LAB, packets = TO_SERVER, entries = [], isInjected, result, nodes = {}, answers = {} } = run;
  const failure: CheckResult = {
    id: 'service.responds',
    subject: 'web',
    step: '',
    verdict: 'failed',
    expected: 'a response',
    actual: 'no response',
    evidence: [],
    ms: 0,
    ...(result?.subject === undefined && { service: 'web' }),
    ...result,
  };
  const failures = run.earlierResult ? [{ ...failure, ...run.earlierResult }, failure] : [failure];
  const faults = isInjected ? lab.scenario.flatMap(listStepFaults) : [];
  const step: RecordingEntry[] = [
    { kind: 'step', timeUs: 0, step: 0 },
    ...faults.map(({ text }) => ({ kind: 'fault', timeUs: 1, spec: text, text, healed: false }) as const),
    ...entries,
    { kind: 'checkpoint', startUs: 0, timeUs: 2_000_000, checks: failures.map(({ id }) => id) },
    actionEntry(
      SNAPSHOT_ACTION_NAME,
      lab.nodes.map(({ name }) => ({ ...createSnapshot(lab, name, nodes[name]), ...answers[name] })),
    ),
  ];
  const capture = { packetsSince: (timeUs: number) => packets.filter((p) => p.timeUs >= timeUs) };
  return diagnoseRun({ lab, entries: [...step, ...step], capture }, [...failures, ...failures]);
}

const summarize = (run: FailedRun) => diagnose(run).map(({ summary }) => summary);

it.each(['passed', 'inconclusive', 'blocked'] as const)('has no diagnosis for a check that is %s', (verdict) =>
  expect(diagnose({ result: { verdict }, nodes: { rs: { iptables: DROP_RULE } } })).toEqual([]),
);

it.each([
  ['it always fails on lb1', ['files']],
  [`it always fails on lb1; ${REPLACEMENT_NOTE}`, ['files', 'firewall']],
])('lets a broken script explain the other failures only if it has run (%s)', (actual, causes) => {
  const earlierResult = { id: 'script.works', subject: 'script check', actual } as const;
  const diagnoses = diagnose({ earlierResult, packets: TO_DIRECTOR, nodes: { lb1: { iptables: DROP_RULE } } });
  expect(diagnoses.map(({ cause }) => cause)).toEqual(causes);
});

it('blames a reply through the backup on a split election, not on the route to the gateway', () =>
  expect(
    summarize({
      packets: [reply(12, 'lb2')],
      result: { id: 'nat.return', frames: [{ segment: 'lan', timeUs: 12_000, unexpected: true }] },
      nodes: { lb2: { conf: ['virtual_router_id 51', 'virtual_router_id 52'] } },
    }),
  ).toEqual([expect.stringMatching(/^On lb2, keepalived.conf has virtual_router_id 52/)]));

it('finds the name server that has sent an error in the capture, if the check names none', () => {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3 }
  rs2: { kind: realserver, lan: 10.0.0.4 }
services:
  web: { vip: 10.0.0.100, port: 53, protocol: udp, app: dns, mode: dr, reals: { rs: 1, rs2: 1 } }
scenario: [contract: web]
`);
  const respond = (node: string, rcode: number) =>
    udpPacket(10, {
      srcMac: getNode(lab, node).interfaces[0]?.mac ?? '',
      dstMac: getMac('c'),
      src: '10.0.0.100',
      dst: '10.0.0.9',
      srcPort: 53,
      payload: Buffer.from([0, 1, 0x80, rcode]),
    });
  const nodes = { rs2: { addresses: '1: lo    inet 10.0.0.100/32\n2: eth0    inet 10.0.0.4/24' } };
  const packets = [respond('rs', 0), respond('rs2', 3)];
  expect(summarize({ lab, nodes, packets, result: { actual: 'NXDOMAIN' } })).toEqual([
    'On rs2, the name server replies NXDOMAIN to the query that rs answers, and it stays in service.',
  ]);
});

it('names the server that responds with an error', () =>
  expect(summarize({ packets: [], result: { id: 'service.servers', about: { errorStatuses: { rs: 403 } } } })).toEqual([
    expect.stringContaining('On rs, the server responds with status 403, and no health check takes it out of service.'),
  ]));

it('says that nothing removes a dead server if the health checks have no reader', () => {
  const declared = createLab("fault: 'kill:rs'");
  const unknownTimers = { recoveryMs: 90_000, balancers: ['lb1', 'lb2'], checksServers: true };
  const lab = { ...declared, services: declared.services.map((service) => ({ ...service, unknownTimers })) };
  const result = { id: 'fault.outage', actual: 'the service did not recover (timeout)' } as const;
  expect(summarize({ lab, isInjected: true, result: { ...result, metrics: { budgetMs: 5 } } })).toEqual([
    'On lb1, requests still go to rs, although it has failed.',
  ]);
});

it('names the port of a health check that misses a closed port', () => {
  const lab = createLab("fault: 'close:rs=80'", 'health: { tcp: 1s, interval: 2s, port: 3306 }');
  const result = { id: 'fault.outage', actual: 'the service did not recover (timeout)' } as const;
  expect(summarize({ lab, isInjected: true, result: { ...result, metrics: { budgetMs: 5 } } })).toEqual([
    expect.stringContaining('the health check asks port 3306 of rs, while clients use port 80'),
  ]);
});

it.each([
  ['eth0', true],
  ['eth1', false],
])('blames a rule for %s, if the request arrives on eth0: %s', (device, isBlamed) => {
  const { interfaces } = getNode(LAB, 'rs');
  const inner = interfaces.map((link) => ({ ...link, name: 'eth1', segment: 'inner', mac: '', addresses: [] }));
  const lab = withNode(LAB, 'rs', { interfaces: [...interfaces, ...inner] });
  const iptables = `[4:240] -A INPUT ! -s 10.9.0.0/24 -i ${device} -j DROP`;
  const links = ['eth0', 'eth1'].map((name) => `2: ${name}@if7: <BROADCAST,UP,LOWER_UP> mtu 1500`).join('\n');
  const [summary] = summarize({ lab, nodes: { rs: { iptables, links } } });
  expect(summary?.includes(`-i ${device}`)).toBe(isBlamed);
});

describe('a failed request to a proxy', () => {
  const down = [
    'haproxy: [WARNING]  (27) : Server app/web1 is DOWN, reason: Layer4 connection problem, check duration: 0ms.',
    "haproxy: [ALERT]    (27) : backend 'app' has no server available!",
  ];
  const diagnoseRequest = (address: string, lines: readonly string[]) =>
    diagnose({
      lab: withNode(createLab(`{ run: { on: c, command: "curl -f http://${address}:80/" } }`), 'lb1', {
        programs: [{ name: 'haproxy', command: 'haproxy', ready: [] }],
      }),
      entries: lines.map((line) => logEntry('lb1', line)),
      result: { id: 'run', subject: 'c' },
    });

  it('is explained by a backend without servers', () =>
    expect(diagnoseRequest('10.0.0.100', down)).toMatchObject([
      {
        summary: "On lb1, HAProxy's backend app has no available server.",
        evidence: expect.arrayContaining([expect.stringContaining('Server app/web1 is DOWN, reason: Layer4')]),
      },
    ]));

  const logRequest = (state: string) =>
    `haproxy: 10.0.0.9:40000 [04/Jan/2027:04:00:00.000] web app/web1 0/0/0/-1/20 504 198 - - ${state} 1/1/0/0/0 0/0 "GET / HTTP/1.1"`;

  it.each([
    [logRequest('sH--'), 'reaches its timeout before the server responds (termination state sH)'],
    [logRequest('PR--'), 'denies the request (termination state PR)'],
    [
      'haproxy: 10.0.0.9:40000 [04/Jan/2027:04:00:00.000] web app/web1 1/-1/20 0 sC 1/1/0/0/+3 0/0',
      'reaches its timeout before the server accepts the connection (termination state sC)',
    ],
  ])('is explained by the termination state in its log (%#)', (line, text) =>
    expect(diagnoseRequest('10.0.0.100', [line])).toMatchObject([{ summary: `On lb1, HAProxy ${text}.` }]),
  );

  it.each([
    ['the request has ended normally', '10.0.0.100', [logRequest('----')]],
    ['the client has aborted it', '10.0.0.100', [logRequest('CD--')]],
    ['a server is up again', '10.0.0.100', [...down, 'haproxy: [WARNING]  (27) : Server app/web1 is UP, reason: ok']],
    ['HAProxy has reloaded', '10.0.0.100', [...down, 'haproxy: [NOTICE]   (25) : New worker (28) forked']],
    ['the request went elsewhere', '10.0.0.3', down],
  ])('is not if %s', (_, address, lines) =>
    expect(diagnoseRequest(address, lines)).toMatchObject([{ cause: 'unknown' }]),
  );
});

describe('a server that a proxy has marked as down', () => {
  const lab = withNode(createLab('{ fault: "kill:lb1" }'), 'lb1', {
    programs: [{ name: 'haproxy', command: 'haproxy', ready: [] }],
  });
  const server = {
    backend: 'app',
    name: 'web1',
    address: '10.0.0.3',
    port: 80,
    health: 'down',
    detail: 'Layer7 timeout',
  } as const;
  const run = { lab, packets: [], answers: { lb1: { proxyServers: [server] } } };

  it('is blamed on its health check', () =>
    expect(summarize(run)).toEqual(['On lb1, the health check of app/web1 fails.']));

  it('is not if the proxy has just returned', () => {
    const entries = [{ kind: 'fault', timeUs: 2, spec: 'kill:lb1', text: 'lb1 returns', healed: true }] as const;
    expect(summarize({ ...run, isInjected: true, entries }).join()).not.toContain('health check');
  });
});

describe('different OSPF areas', () => {
  const lab = labFromYaml(`lab: x
segments: { net: 10.1.0.0/24, link1: 10.2.0.0/30, link2: 10.2.0.4/30, lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, net: 10.1.0.9, routes: { default: 10.1.0.1 } }
  sw: { kind: switch, net: 10.1.0.1, link1: 10.2.0.1, link2: 10.2.0.5, lan: 10.0.0.254 }
  lb1: { kind: director, link1: 10.2.0.2, lan: 10.0.0.1, routes: { default: 10.2.0.1 } }
  lb2: { kind: director, link2: 10.2.0.6, lan: 10.0.0.2, routes: { default: 10.2.0.5 } }
  rs: { kind: realserver, lan: 10.0.0.3, routes: { default: 10.0.0.254 } }
services:
  web: { vip: 10.9.0.100, port: 80, mode: dr, reals: { rs: 1 }, health: { tcp: 1s, interval: 2s } }
ospf:
  anycast: { on: [link1, link2], addresses: [web] }
scenario: [contract: web]
`);

  function describeLinks(node: string): NodeChanges {
    const { interfaces } = getNode(lab, node);
    const addresses = interfaces.map(
      ({ name, addresses: [own] }) => `2: ${name}    inet ${own?.address}/${own?.prefix}`,
    );
    return {
      links: interfaces.map(({ name }) => `2: ${name}@if7: <BROADCAST,UP,LOWER_UP> mtu 1500`).join('\n'),
      addresses: ['1: lo    inet 10.9.0.100/32', ...addresses].join('\n'),
    };
  }

  /** Each link has the area of its director, and that of the router. */
  function diagnoseAreas(...links: readonly (readonly [director: number, router: number])[]) {
    const listInterfaces = (node: string, end: 0 | 1) =>
      getNode(lab, node).interfaces.flatMap(({ name, segment }) => {
        const areas = links[['link1', 'link2'].indexOf(segment)];
        return areas
          ? { name, isPassive: false, isAdjacent: areas[0] === areas[1], settings: { area: areas[end] } }
          : [];
      });
    const answer = (node: string, end: 0 | 1) => ({
      routing: { sessions: [], hasRoute: false, ospfInterfaces: listInterfaces(node, end) },
    });
    const gateways = ['10.2.0.2', '10.2.0.6'].filter((_, i) => links[i]?.[0] === links[i]?.[1]);
    return diagnose({
      lab,
      packets: [],
      entries: [collectorEntry('route', 'sw', 'started'), routeEntry('sw', '10.9.0.100', gateways)],
      nodes: { lb1: describeLinks('lb1'), lb2: describeLinks('lb2') },
      result: { id: 'ospf.nexthops', subject: 'anycast' },
      answers: { lb1: answer('lb1', 0), lb2: answer('lb2', 0), sw: answer('sw', 1) },
    });
  }

  it('are blamed on a director that differs from a working one', () =>
    expect(diagnoseAreas([0, 0], [1, 0])).toMatchObject([{ summary: 'On lb2, the OSPF area is 1, but sw has 0.' }]));

  it('are blamed on the router if the director is like a working one', () =>
    expect(diagnoseAreas([0, 0], [0, 1])).toMatchObject([{ summary: 'On sw, the OSPF area is 1, but lb2 has 0.' }]));

  it('are blamed on both ends if no director works', () =>
    expect(diagnoseAreas([1, 0], [1, 0])).toMatchObject([
      { nodes: ['lb1', 'sw'], summary: 'On lb1 and sw, the OSPF area differs: lb1 has 1, and sw has 0.' },
    ]));
});

describe('a lost request', () => {
  it('is explained by the route that the kernel chooses for the source of its response', () => {
    const lookups = { '10.0.0.9': '10.0.0.0/24 dev eth0', '10.0.0.9 from 10.0.0.100': 'blackhole default table 7' };
    expect(summarize({ answers: { rs: { lookups } } })).toEqual([
      'On rs, packets to 10.0.0.9 take the route "blackhole default table 7".',
    ]);
  });

  it('is not explained by the route for another source', () => {
    const lookups = { '10.0.0.9': '10.0.0.0/24 dev eth0', '10.0.0.9 from 10.0.0.3': 'blackhole default table 7' };
    expect(diagnose({ answers: { rs: { lookups } } })).toMatchObject([{ cause: 'unknown' }]);
  });

  it('has the drop counters of only the node at which it ended', () => {
    const answers = { rs: { drops: ['TcpExtListenDrops 4'] }, lb1: { drops: ['IpInAddrErrors 1'] } };
    const text = JSON.stringify(diagnose({ answers }));
    expect(text).toContain('the kernel of rs counts dropped packets: TcpExtListenDrops 4');
    expect(text).not.toContain('IpInAddrErrors');
  });

  it.each<[NodeChanges, string]>([
    [{ addresses: '2: eth0    inet 10.0.0.3/24' }, 'the kernel is missing VIP 10.0.0.100'],
    [
      { addresses: '1: lo    inet 192.0.2.100/32\n2: eth0    inet 10.0.0.3/24' },
      'the kernel is missing VIP 10.0.0.100, and lo has 192.0.2.100 instead',
    ],
    [{ rpFilterDrops: 'TcpExtIPReversePathFilter  3  0.0' }, 'net.ipv4.conf.all.rp_filter is 1'],
    [{ programs: 'nginx ended 0', listeners: '' }, 'nginx is stopped'],
    [{ programs: 'nginx ended 1', listeners: '' }, 'nginx exited with code 1'],
    [{ programs: 'nginx stopped', listeners: '' }, 'nginx is stopped'],
    [{ listeners: 'tcp LISTEN 0 511 10.0.0.3:80 0.0.0.0:*' }, 'nothing listens on 10.0.0.100:80, only on 10.0.0.3:80'],
    [{ routes: '' }, 'there is no route to 10.0.0.9'],
    [
      { routes: '10.0.0.0/24 dev eth0\nlocal 10.0.0.0/24 dev lo table local' },
      'packets to 10.0.0.9 take the route "local 10.0.0.0/24 dev lo"',
    ],
    [{ iptables: DROP_RULE }, 'the iptables rule "-A INPUT -p tcp -j DROP" drops packets'],
    [{ iptables: ':INPUT DROP [2:120]' }, 'the iptables policy "-P INPUT DROP" drops packets'],
    [{ nftables: '\t\ttcp dport 80 reject # handle 4' }, 'nftables has the rule "tcp dport 80 reject"'],
  ])('is explained by %j on the real server', (rs, text) =>
    expect(summarize({ nodes: { rs } })).toEqual([`On rs, ${text}.`]),
  );

  it('is not blamed on hops that it passed, unrelated settings or unused rules', () => {
    const nodes: FailedRun['nodes'] = {
      lb1: { iptables: DROP_RULE, conf: ['weight 1', 'weight 5'] },
      rs: { iptables: '[0:0] -A INPUT -j DROP', nftables: 'tcp dport 22 drop' },
    };
    expect(diagnose({ nodes })).toMatchObject([{ cause: 'unknown', nodes: ['rs'], path: 'c → lb1 → rs ✗' }]);
  });

  it('is not traced if it got a response', () =>
    expect(diagnose({ packets: [...TO_SERVER, reply(12, 'c')], nodes: { rs: { iptables: DROP_RULE } } })).toMatchObject(
      [{ cause: 'unknown' }],
    ));

  it('is traced while it could still be in flight only if an ICMP error has ended it', () => {
    const request = hop(1990, 'c', 'lb1');
    const error: Packet = {
      ...hop(1991, 'lb1', 'c'),
      kind: 'icmp',
      family: 4,
      type: 3,
      code: 1,
      quotedPacket: request,
    };
    const nodes = { lb1: { routes: 'blackhole 10.0.0.3' } };
    expect(diagnose({ packets: [request], nodes })).toMatchObject([{ cause: 'unknown' }]);
    expect(diagnose({ packets: [request, error], nodes })).toMatchObject([{ cause: 'route', nodes: ['lb1'] }]);
  });

  it('is explained by a client without a route', () =>
    expect(summarize({ packets: [], nodes: { c: { routes: '' } } })).toEqual([
      'On c, there is no route to 10.0.0.100.',
    ]));

  it('is explained by a route that sends a direct reply to the director', () =>
    expect(
      summarize({ packets: [...TO_SERVER, reply(12, 'lb1')], nodes: { rs: { routes: '10.0.0.9 via 10.0.0.1' } } }),
    ).toEqual(['On rs, packets to 10.0.0.9 take the route "10.0.0.9 via 10.0.0.1".']));

  it('is explained by the VRRP setting that sends its reply to a second master', () =>
    expect(
      diagnose({
        packets: [...TO_SERVER, reply(12, 'lb2')],
        nodes: { lb2: { conf: ['router_id 51', 'router_id 52'] } },
      }),
    ).toMatchObject([{ cause: 'vrrp-advert', nodes: ['lb2'] }]));

  it('is explained by vrrp_strict', () =>
    expect(
      diagnose({ packets: TO_DIRECTOR, nodes: { lb1: { conf: ['router_id lb1', 'vrrp_strict'] } } }),
    ).toMatchObject([
      {
        cause: 'vip-dropped',
        nodes: ['lb1'],
        summary: expect.stringMatching(/vrrp_strict\.$/),
        hint: 'remove that line',
      },
    ]));

  it('is explained by a health check on a closed port', () => {
    const service = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [], realServers: [] };
    const entries = ['lb1', 'lb2'].flatMap((node) => [
      tableEntry(node, { services: [service] }),
      logEntry(node, 'keepalived: Fri Dec 25 10:00:00 2026: TCP_CHECK on service [10.0.0.3]:tcp:80 failed.'),
    ]);
    const changes: NodeChanges = { conf: ['connect_port 80', 'connect_port 8080'] };
    expect(summarize({ packets: TO_DIRECTOR, entries, nodes: { lb1: changes, lb2: changes } })).toEqual([
      'On lb1 and lb2, health checks use port 8080 (connect_port), where nothing listens.',
    ]);
  });

  it('is explained by a health check script that fails', () => {
    const service = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [], realServers: [] };
    const messages = [
      'Misc check for [[10.0.0.3]:tcp:80 VS [10.0.0.100]:tcp:80] by [/usr/bin/curl] failed with retry disabled (exited with status 3).',
      'Removing service [10.0.0.3]:tcp:80 from VS [10.0.0.100]:tcp:80',
    ];
    const entries = ['lb1', 'lb2'].flatMap((node) => [
      tableEntry(node, { services: [service] }),
      ...messages.map((message) => logEntry(node, `keepalived: Fri Dec 25 10:00:00 2026: ${message}`)),
    ]);
    expect(diagnose({ packets: TO_DIRECTOR, entries })).toMatchObject([
      { cause: 'health-check', quote: expect.stringContaining('exited with status 3') },
    ]);
  });
});

describe('a table that has its real server', () => {
  function createTable(address: string, forward: string, weight: number) {
    const row = { address, port: 80, forward, weight, activeConnections: 0, inactiveConnections: 0 };
    const service = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [] };
    return tableEntry('lb1', { services: [{ ...service, realServers: [row] }] });
  }

  it.each([
    ['Masq', true],
    ['Route', false],
  ])('is blamed for a loopback address only with NAT (%s)', (forward, isBlamed) => {
    const [summary] = summarize({ packets: TO_DIRECTOR, entries: [createTable('127.0.0.1', forward, 1)] });
    expect(summary?.includes('forwards to 127.0.0.1 with NAT')).toBe(isBlamed);
  });

  const SERVER = '[10.0.0.3]:tcp:80';
  const RESET = `Changing weight from 1 to 0 for active service ${SERVER} of VS [10.0.0.100]:tcp:80`;
  it.each([
    [['Reloading', RESET, 'Reload complete'], /a reload gives weight 0/],
    [['Reloading', 'Reload complete', RESET], /^On lb1, rs has weight 0 instead of 1\.$/],
  ])('but with weight 0, is explained by %j and not by a failure of an earlier step', (messages, summary) => {
    const lab = createLab('contract: web', 'health: { misc: { script: /usr/bin/true, dynamic: true }, interval: 2s }');
    const log = (timeMs: number) => (text: string) =>
      logEntry('lb1', `keepalived: Fri Dec 25 10:00:00 2026: ${text}`, timeMs);
    const entries = [
      ...[`Misc check for [${SERVER}] timed out`, `Adding service ${SERVER}`].map(log(1)),
      { kind: 'step', timeUs: 2000, step: 0 } as const,
      ...messages.map(log(3)),
      createTable('10.0.0.3', 'Route', 0),
    ];
    expect(summarize({ lab, packets: TO_DIRECTOR, entries })[0]).toMatch(summary);
  });
});

describe('a request that the director did not masquerade', () => {
  const services = LAB.services.map((service) => ({ ...service, mode: 'nat', masquerades: true }) as const);
  const run = (lab: Lab, value: number) =>
    summarize({ lab, nodes: { lb1: { sysctls: `net.ipv4.vs.conntrack = ${value}` }, rs: { routes: '' } } });

  it('is explained by the connection tracking of IPVS, not by the route back to the client', () =>
    expect(run({ ...LAB, services }, 0)).toEqual(['On lb1, net.ipv4.vs.conntrack is 0.']));

  it('is not if that is on, or if no service masquerades', () =>
    expect([...run({ ...LAB, services }, 1), ...run(LAB, 0)].join()).not.toContain('conntrack'));
});

it.each([
  ['status_code 200', 204, 'fails: rs responds to `GET /health` with the status 204'],
  ['status_code 200', 503, 'fails: rs responds to `GET /health` with the status 503'],
  ['', 403, 'fails: rs responds to `GET /health` with the status 403'],
  ['status_code 200 204', 403, 'fails: rs responds to `GET /health` with the status 403'],
])('explains a health check with "%s" that gets %i and never passes by "%s"', (statement, status, text) => {
  const service = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [], realServers: [] };
  const payload = Buffer.from(`HTTP/1.1 ${status} \r\n`);
  expect(
    summarize({
      lab: createLab('contract: web', 'alpha: true, health: { http: /health, interval: 1s }'),
      packets: [{ ...reply(1500, 'lb1'), src: '10.0.0.3', dst: '10.0.0.1', syn: false, payload }],
      entries: [tableEntry('lb1', { services: [service] })],
      result: { id: 'health.result' },
      nodes: { lb1: { conf: ['status_code 200', statement] } },
    }),
  ).toEqual([expect.stringContaining(text)]);
});

it.each([
  [/^ *lb_algo.*/m, '', 'keepalived.conf does not set lb_algo, so keepalived uses wlc instead of rr'],
  [/lb_algo.*/, 'lvs_sched sh', 'keepalived.conf has lvs_sched sh instead of rr'],
])('quotes only what a file has, if %s becomes "%s"', (pattern, statement, text) => {
  const { differences } = createSnapshot(LAB, 'lb1', { conf: [pattern, statement] });
  expect(differences.map((one) => one.text)).toEqual([text]);
});

describe('the options of the sync daemon', () => {
  const lab: Lab = { ...LAB, vrrp: LAB.vrrp.map((vrrp) => ({ ...vrrp, syncDaemon: true })) };
  /** Returns the differences of both directors, given the arguments of each one's `lvs_sync_daemon`. */
  function compare(...args: readonly string[]) {
    const directors = args.map((text, i) => {
      const node = getNode(lab, `lb${i + 1}`);
      const conf = renderKeepalivedConf(lab, node, IPVS_DIALECT).replace(/(lvs_sync_daemon \S+).*/, `$1 ${text}`);
      return { conf, node: { ...node, keepalived: { ...USER_FILE, base64: Buffer.from(conf).toString('base64') } } };
    });
    const custom = directors.reduce((result, { node }) => withNode(result, node.name, node), lab);
    return directors
      .flatMap(({ node, conf }) => compareConfigFiles(custom, node, { keepalived: conf, frr: '' }))
      .map(({ node, cause, text }) => `${node} ${cause}: ${text.replace(/.*lvs_sync_daemon /, '')}`);
  }

  it.each([
    ['id 51', 'id 52', ['lb2 connection-sync: id 52, but lb1 has 51']],
    ['id 51 port 9000', 'id 51', ['lb1 connection-sync: port 9000, but lb2 has 8848']],
    ['id 7', '', ['lb1 connection-sync: id 7, but lb2 has 0', 'lb2 connection-sync: id 0, but lb1 has 7']],
    ['id 7 group 224.0.0.82', 'group 224.0.0.82 id 7', []],
    ['inst VI', 'id 51', []],
  ])('"%s" and "%s" differ in %j', (first, second, differences) => expect(compare(first, second)).toEqual(differences));
});

describe('an outage', () => {
  const outage = { isInjected: true, result: { id: 'fault.outage' } } as const;

  it('is blamed on the missing health check rather than the injected fault', () =>
    expect(
      summarize({
        ...outage,
        lab: createLab('fault: "stop:rs/nginx"', ''),
        nodes: { rs: { programs: 'nginx stopped', listeners: '' } },
      }),
    ).toEqual(['On lb1, rs has no health check, so it stays in the table after it fails.']));

  it.each([
    ['nginx', true],
    ['dnsmasq', false],
  ])('after %s stops is blamed on a health check of the DNS port: %s', (program, isBlamed) => {
    const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3, serve: [53/dns] }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }, health: { tcp: 1s, interval: 2s, port: 53 } }
scenario: [fault: "stop:rs/${program}"]
`);
    const summaries = summarize({ ...outage, lab, nodes: { rs: { programs: `${program} stopped`, listeners: '' } } });
    expect(summaries.some((summary) => summary.includes('asks port 53'))).toBe(isBlamed);
  });

  const overdue = { ...outage, result: { ...outage.result, metrics: { budgetMs: 5 } } };

  it('is not traced through a request that the budget allows to be lost', () =>
    expect(diagnose({ ...outage, packets: TO_DIRECTOR, lab: createLab('fault: "kill:lb1"') })).toMatchObject([
      { cause: 'unknown', path: undefined },
    ]));

  it.each([
    ['loss:c=100%', TO_DIRECTOR, { cause: 'unknown', nodes: ['c'] }],
    ['drop-egress:lb1', TO_SERVER, { nodes: ['lb1'], path: 'c → lb1 ✗' }],
    ['drop-egress:rs', [...TO_SERVER, reply(12, 'lb2')], { cause: 'no-health-check', nodes: ['lb1'] }],
  ])('is not blamed on a node that a frame did not reach because of %s', (fault, packets, expected) =>
    expect(diagnose({ ...overdue, lab: createLab(`fault: "${fault}"`, ''), packets })).toMatchObject([expected]),
  );

  it.each([
    [3000, 'expectation'],
    [9000, 'unknown'],
  ])('of %i ms with a limit of 1 s has the cause %s', (outageMs, cause) => {
    const lab = createLab('fault: { inject: "kill:lb1", outage: 1s }');
    const result = { id: 'failover.outage', metrics: { outageMs, budgetMs: 1000 } } as const;
    expect(diagnose({ ...outage, lab, result, packets: TO_DIRECTOR })).toMatchObject([{ cause }]);
  });

  it('is explained by a track weight that is too small', () => {
    const packets = [...TO_DIRECTOR, vrrpPacket(1500, { srcMac: getMac('lb1'), priority: 98 })];
    expect(summarize({ ...outage, lab: createLab('fault: "stop:lb1/nginx"'), packets })).toEqual([
      'On lb1, the track weight lowers the priority to 98, which is not below the 90 of lb2.',
    ]);
  });

  it.each([
    ['lb1', 100, /^On lb1, no track_script/],
    ['lb2', 1200, /^On lb1, the tracked script alive noticed the hung nginx only after 1.20 s/],
    ['lb2', 900, /^No request/],
  ])('of a hung program is explained if %s is master and a script first hung at %d ms', (master, timeMs, summary) => {
    const plain = createLab('fault: "hang:lb1/nginx"');
    const lab = { ...plain, vrrp: plain.vrrp.map((vrrp) => ({ ...vrrp, trackerDelayMs: 1000 })) };
    const packets = [vrrpPacket(1500, { srcMac: getMac(master), priority: master === 'lb1' ? 100 : 90 })];
    const entries = [
      logEntry(
        'lb1',
        'keepalived: Wed Dec 30 06:47:46 2026: Track script alive is already running, expect idle - skipping run',
        timeMs,
      ),
    ];
    expect(summarize({ ...outage, lab, packets, entries })).toEqual([expect.stringMatching(summary)]);
  });

  it('is explained by a stale neighbour entry', () => {
    const packets = [vrrpPacket(100, { srcMac: getMac('lb2'), priority: 90 }), hop(900, 'c', 'lb1')];
    expect(diagnose({ ...overdue, lab: createLab('fault: "kill:lb1"'), packets })).toMatchObject([
      { cause: 'neighbour', nodes: ['c'] },
    ]);
  });

  it.each([
    ['tunl0', 'NOARP,UP', /^On lb2, 10.0.0.100 is on tunl0, where keepalived cannot send a gratuitous ARP/],
    ['lo', 'LOOPBACK,UP', /^On lb2, 10.0.0.100 is on lo,/],
    ['eth1', 'BROADCAST,UP', /^On c, the next hop/],
  ])('is explained by a VIP on %s only if that has no ARP', (device, flags, summary) => {
    const packets = [vrrpPacket(100, { srcMac: getMac('lb2'), priority: 90 }), hop(900, 'c', 'lb1')];
    const links = `2: eth0@if7: <BROADCAST,UP> mtu 1500\n3: ${device}: <${flags}> mtu 1500`;
    const addresses = `2: eth0    inet 10.0.0.2/24\n3: ${device}    inet 10.0.0.100/32`;
    const nodes = { lb2: { links, addresses } };
    expect(summarize({ ...overdue, lab: createLab('fault: "kill:lb1"'), packets, nodes })[0]).toMatch(summary);
  });
});

describe('a failed election', () => {
  const result = { id: 'vrrp.master', subject: 'VI' } as const;
  const otherPassword: NodeChanges = { conf: ['sesame', 'barley'] };

  it('is explained by a password without recording it', () => {
    expect(summarize({ result, nodes: { lb2: otherPassword } })).toEqual([
      "On lb2, keepalived.conf does not use the lab file's auth_pass.",
    ]);
    expect(JSON.stringify(createSnapshot(LAB, 'lb2', otherPassword))).not.toMatch(/sesame|barley/);
  });

  it.each([
    [95, 'the track weight lowers the priority to 95, which is not below the 90 of lb2'],
    [100, 'no track_script, track_interface or vrrp_sync_group of VI reacts when app on lb1 is stopped'],
  ])('is explained by the tracker if the master has priority %d after a command', (priority, text) => {
    const plain = createLab(
      '{ run: { on: lb1, command: svc stop app } }, { run: { on: rs, command: sync } }, { check: { master: lb2 } }',
    );
    const track = [{ script: 'pidof app', weight: -5, intervalMs: 1000, rise: 1, fall: 1 }];
    const lab = { ...plain, vrrp: plain.vrrp.map((vrrp) => ({ ...vrrp, track })) };
    const [diagnosis] = diagnose({
      lab,
      packets: [vrrpPacket(1500, { srcMac: getMac('lb1'), priority })],
      entries: [{ kind: 'step', timeUs: 0, step: 2 }],
      result: { id: 'expect.master', subject: 'VI' },
      nodes: { lb1: { programs: 'app stopped' }, lb2: { programs: 'active.target stopped' } },
    });
    expect(diagnosis?.summary).toBe(`On lb1, ${text}.`);
  });

  it.each([
    ['lb1', /^On lb1, dont_track_primary makes VI stay master/],
    ['lb2', /^On lb1, no track_script/],
  ])('is explained by dont_track_primary only if the director with the cut link has it: %s', (name, summary) => {
    const plain = createLab('fault: "cut:lb1"');
    const vrrp = plain.vrrp.map((instance) => ({
      ...instance,
      members: instance.members.map((m) => (m.node === name ? { ...m, ignoresOwnLink: true as const } : m)),
    }));
    const lab = { ...plain, vrrp };
    const packets = [vrrpPacket(1500, { srcMac: getMac('lb1'), priority: 100 })];
    const result = { id: 'failover.master', subject: 'VI' } as const;
    expect(summarize({ lab, packets, result, isInjected: true })[0]).toMatch(summary);
  });

  it.each([
    ['lb1', 'Disabling track script alive due to insecure'],
    ['lb2', 'Script `alive` now returning 2'],
  ])('is explained by the log of %s, and not by the program that the scenario stopped', (node, message) => {
    const log = ['Starting Keepalived v2.3.3', message].map((text) => `keepalived: Sun Dec 27 12:00:00 2026: ${text}`);
    const [diagnosis] = diagnose({
      lab: createLab('{ run: { on: lb1, command: svc stop app } }, { check: { master: lb2 } }'),
      packets: [vrrpPacket(1500, { srcMac: getMac('lb1'), priority: 100 })],
      entries: [{ kind: 'step', timeUs: 0, step: 1 }, ...log.map((line) => logEntry(node, line))],
      result: { id: 'expect.master', subject: 'VI' },
      nodes: { lb1: { programs: 'app stopped' } },
    });
    expect(diagnosis?.summary).toBe(`On ${node}, keepalived reports "${message}".`);
  });

  it('is not blamed on a setting that the directors share', () =>
    expect(
      diagnose({
        result,
        entries: ['lb1', 'lb2'].map((node) =>
          logEntry(node, 'keepalived: Sun Dec 27 12:00:00 2026: (VI) Entering MASTER STATE'),
        ),
        nodes: { lb1: otherPassword, lb2: { ...otherPassword, iptables: '[4:240] -A INPUT -p vrrp -j DROP' } },
      }),
    ).toMatchObject([{ cause: 'firewall', nodes: ['lb2'] }]));
});

it('finds no difference in a keepalived.conf that uses defaults, synonyms and other names', () => {
  const edits = [
    ['connect_port 80', ''],
    ['advert_int 1', ''],
    ['lb_algo', 'lvs_sched'],
    ['vrrp_instance VI', 'vrrp_instance FRONT'],
  ] as const;
  expect(edits.flatMap((conf) => createSnapshot(LAB, 'lb1', { conf }).differences)).toEqual([]);
});

it.each([
  ['svc stop nginx', 'no-health-check'],
  ['svc stop nginx; svc start nginx', 'program'],
])('blames a request to a stopped server after `%s` on %s', (command, cause) => {
  const steps = `{ run: { on: rs, command: "${command}" } }, { check: { responds: web } }`;
  const [diagnosis] = diagnose({
    lab: createLab(steps, 'persistence: 60s, health: { tcp: 1s, interval: 2s, inhibit: true }'),
    entries: [{ kind: 'step', timeUs: 0, step: 1 }],
    result: { id: 'expect.responds' },
    nodes: { rs: { programs: 'nginx stopped', listeners: '' } },
  });
  expect(diagnosis?.cause).toBe(cause);
});

it.each([
  ['keepalived', false],
  ['dpvs', true],
])('blames a failed SNAT step on the planned stop of %s in a pair: %s', (program, isBlamed) => {
  const plain = createLab(`{ run: { on: lb1, command: svc stop ${program} } }`);
  const diagnoses = diagnose({
    lab: { ...plain, scenario: [...plain.scenario, { kind: 'snat', rule: 'out' }] },
    entries: [{ kind: 'step', timeUs: 0, step: 1 }],
    result: { id: 'table.snat', subject: 'out' },
    nodes: { lb1: { programs: `${program} stopped` } },
  });
  expect(diagnoses.some(({ cause }) => cause === 'program')).toBe(isBlamed);
});

it('reports the warnings about a configuration once', () =>
  expect(
    diagnose({
      result: {
        id: 'configuration.clean',
        actual: "lb2: Unknown keyword 'priorty'",
        about: { messages: ["Unknown keyword 'priorty'"] },
      },
    }),
  ).toMatchObject([
    {
      cause: 'configuration',
      summary: `On lb2, loading the configuration gave the warning "Unknown keyword 'priorty'".`,
    },
  ]));

it('names only the nodes that gave the quoted warning', () =>
  expect(
    diagnose({
      result: {
        id: 'configuration.clean',
        actual: "lb2: Unknown keyword 'priorty'; lb1: unknown state 'SPARE'",
        about: { nodes: ['lb2', 'lb1'], messages: ["Unknown keyword 'priorty'", "unknown state 'SPARE'"] },
      },
    }),
  ).toMatchObject([{ nodes: ['lb2'], summary: expect.stringMatching(/^On lb2, /) }]));

it('does not blame nopreempt for a VIP that no director has', () => {
  const lb1 = { addresses: '2: eth0    inet 10.0.0.1/24', conf: ['priority 100', 'priority 100\nnopreempt'] } as const;
  const diagnoses = diagnose({ result: { id: 'vip.arp' }, packets: [], nodes: { lb1 } });
  expect(diagnoses.map(({ cause }) => cause)).not.toContain('vrrp-priority');
});

it('does not blame a failed command on a notify script that the lab file lacks', () =>
  expect(
    diagnose({
      result: { id: 'run', subject: 'lb1' },
      nodes: { lb1: { conf: ['priority 100', 'priority 100\nnotify /opt/notify.sh'] } },
    }),
  ).toMatchObject([{ cause: 'unknown' }]));

it.each([
  [[], /^On lb1, the BFD session has never come up/],
  [[{ director: 'lb1', intervalMs: 300, multiplier: 3 }], /until the session's timers expire/],
])('does not advise BFD to a director that has it (%#)', (sessions, summary) => {
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24, outside: 10.1.0.0/24 }
nodes:
  c: { kind: client, outside: 10.1.0.9, routes: { default: 10.1.0.1 } }
  sw: { kind: switch, lan: 10.0.0.254, outside: 10.1.0.1 }
  lb1: { kind: director, lan: 10.0.0.1, routes: { default: 10.0.0.254 } }
  lb2: { kind: director, lan: 10.0.0.2, routes: { default: 10.0.0.254 } }
  rs: { kind: realserver, lan: 10.0.0.3, routes: { default: 10.0.0.254 } }
services:
  web: { vip: 10.9.0.100, port: 80, mode: dr, reals: { rs: 1 } }
bgp:
  up: { on: [lan], as: 64512, addresses: [web], bfd: { interval: 300ms, multiplier: 3 } }
scenario: [fault: "kill:lb1"]
`);
  const entries = [actionEntry('BFD sessions of up', [sessions]), routeEntry('sw', '10.9.0.100', ['10.0.0.1'])];
  const [diagnosis] = diagnose({
    lab,
    packets: [],
    entries: [collectorEntry('route', 'sw', 'started'), ...entries],
    result: { id: 'failover.nexthops', subject: 'up' },
    isInjected: true,
  });
  expect(diagnosis?.summary).toMatch(summary);
  expect(JSON.stringify(diagnosis)).not.toContain('use BFD');
});

it.each([
  ['rs', true],
  ['lb1', false],
])(
  "blames a server's ARP settings for an unused table entry only if requests bypass the director (%s)",
  (to, isBlamed) => {
    const nodes = { rs: { sysctls: 'net.ipv4.conf.all.arp_announce = 0' } };
    const diagnoses = diagnose({ packets: [hop(10, 'c', to)], result: { id: 'table.match' }, nodes });
    expect(JSON.stringify(diagnoses).includes('requests bypass the director')).toBe(isBlamed);
  },
);
