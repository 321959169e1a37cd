/**
 * The warnings that checks find in a recording, and those of switches, each with its cured twin. Those of FTP are in protocols.ts.
 * fabrics.ts and running-cluster.ts have a few more.
 */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { FABRIC_VIP, type FabricEdit, ONE_SPINE, renderFabric } from '../support/fabrics.ts';
import { renderInstance, renderPair, renderVirtualServer } from '../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG, writeOwnFiles } from '../support/own-files.ts';
import type { Variant } from '../support/variant.ts';
import { defineWarningPair, replaceInFiles } from '../support/warning-pairs.ts';

type Changes = NonNullable<Variant['changes']>;

const LOST_DIRECTOR = '(when|after) lb1 is killed';
const LOST_LEAF = '(when|after) l1 is killed';

function withDpvs(variant: Variant): Variant {
  return { ...variant, needsDpvs: true };
}

const OUTAGE_VARIANTS = [
  ...defineWarningPair({
    warning: 'early-return',
    files: renderPair((priority) => renderInstance(priority) + renderVirtualServer('delay_loop 6')),
    step: 'lb1 on lan is cut',
    check: 'return.outage',
    cure: { editFiles: replaceInFiles('virtual_router_id 40', '$&\n  preempt_delay 7') },
  }),
  ...defineWarningPair({
    warning: 'synproxy-port-reuse',
    files: { 'keepalived.conf': readFileSync('test/fixtures/dpvs/keepalived.conf', 'utf8') },
    step: LOST_DIRECTOR,
    check: 'failover.outage',
    cure: { editFiles: replaceInFiles('syn_proxy', '') },
  }).map(withDpvs),
];

const SLOPPY_TCP = 'sysctls: { net.ipv4.vs.sloppy_tcp: 1 }';
const ADD_SYNC_DAEMONS = (text: string) => `${text}syncdaemon: lan\n`;

interface ActiveDirectors {
  /** Keys of the service. */
  readonly service: string;
  /** The directors that have sloppy_tcp. */
  readonly sloppy?: readonly string[];
  readonly serverCount?: number;
}

/** Renders two directors behind BGP and ECMP. */
function renderActiveDirectors({ service, sloppy = [], serverCount = 2 }: ActiveDirectors): Files {
  const route = 'routes: { default: 10.20.0.254 }';
  const directors = ['lb1', 'lb2'].map((name, i) => {
    const sysctls = sloppy.includes(name) ? SLOPPY_TCP : 'sysctls: {}';
    return `  ${name}: { kind: director, lan: 10.20.0.${11 + i}, ${route}, ${sysctls} }`;
  });
  const names = Array.from({ length: serverCount }, (_, i) => `rs${i + 1}`);
  const servers = names.map((name, i) => `  ${name}: { kind: realserver, lan: 10.20.0.${21 + i}, ${route} }`);
  const reals = names.map((name) => `${name}: 1`).join(', ');
  return {
    'lab.yaml': `lab: active
segments: { net: 10.21.0.0/24, lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, net: 10.21.0.48, routes: { default: 10.21.0.1 } }
  switch: { kind: switch, net: 10.21.0.1, lan: 10.20.0.254 }
${[...directors, ...servers].join('\n')}
services:
  web: { vip: 198.51.100.7, port: 80, mode: dr, ${service}, reals: { ${reals} } }
bgp:
  wan: { on: [lan], as: 65001, peer: 65000, hold: 3s, addresses: [web] }
`,
  };
}

/** Adds to a pair that no connection of its twin breaks. Unless sync daemons promise that, `fault.connections` only measures it. */
function withKeptConnections([warned, cured]: readonly Variant[]): readonly Variant[] {
  if (!warned || !cured) throw new Error('expected a warning and its twin');
  const verify: Variant['verify'] = (outcome) => {
    cured.verify(outcome);
    const counts = outcome.results.filter(({ id }) => id === 'fault.connections');
    for (const { metrics } of counts) expect(metrics?.['broken'], outcome.output).toBe(0);
    const hasMoved = counts.some(({ metrics }) => Number(metrics?.['moved']) > 0);
    expect(hasMoved, outcome.output).toBe(true);
  };
  return [warned, { ...cured, verify }];
}

const MAGLEV = 'scheduler: mh, hash: port';
const ENABLE_SLOPPY_TCP = replaceInFiles('sysctls: {}', SLOPPY_TCP);

const ACTIVE_DIRECTOR_VARIANTS = [
  ...defineWarningPair({
    warning: 'no-sloppy-tcp',
    files: renderActiveDirectors({ service: MAGLEV }),
    step: LOST_DIRECTOR,
    check: 'fault.outage',
    cure: { editFiles: ENABLE_SLOPPY_TCP },
  }),
  ...withKeptConnections(
    defineWarningPair({
      warning: 'hash-moves-connections',
      files: renderActiveDirectors({ service: MAGLEV, sloppy: ['lb2'] }),
      step: LOST_DIRECTOR,
      check: 'fault.connections',
      cure: { editFiles: ENABLE_SLOPPY_TCP, verdict: 'measured' },
    }),
  ),
  ...withKeptConnections(
    defineWarningPair({
      warning: 'unsynced-idle-connections',
      files: renderActiveDirectors({ service: 'scheduler: rr' }),
      editLabFile: ADD_SYNC_DAEMONS,
      step: LOST_DIRECTOR,
      check: 'fault.connections',
      cure: {
        editFiles: (files) => ENABLE_SLOPPY_TCP(replaceInFiles('scheduler: rr', MAGLEV)(files)),
        verdict: 'measured',
      },
    }),
  ),
  ...withKeptConnections(
    defineWarningPair({
      warning: 'fallback-moves-connections',
      files: renderActiveDirectors({ service: `${MAGLEV}, fallback: true`, sloppy: ['lb1', 'lb2'] }),
      step: 'rs1 is drained and lb1 is drained',
      check: 'fault.connections',
      cure: { editLabFile: ADD_SYNC_DAEMONS, verdict: 'measured' },
    }),
  ),
  ...defineWarningPair({
    warning: 'hash-table-order',
    // With alpha, a director adds the servers in the order of its first health checks, which is random.
    files: renderActiveDirectors({
      service: 'scheduler: sh, alpha: true, health: { tcp: 1s, interval: 1s }',
      sloppy: ['lb1', 'lb2'],
      serverCount: 5,
    }),
    step: LOST_DIRECTOR,
    check: 'scheduler.table',
    // The order still decides a few entries of mh, which the check only measures.
    cure: { editFiles: replaceInFiles('scheduler: sh', 'scheduler: mh'), verdict: 'measured' },
  }),
];

/** Renders two leaves that have a director and a server each. Only `web` is sure to have both servers. */
function renderTwoRacks(apiServers: string): Files {
  const service = 'port: 80, mode: tun, health: { tcp: 1s, interval: 1s, retry: 0 }';
  return {
    'lab.yaml': `lab: racks
segments:
  { edge-l1: none, edge-l2: none, edge-l3: none, l3-lb1: none, net: 10.21.0.0/24, rack1: 10.20.1.0/24, rack2: 10.20.2.0/24 }
nodes:
  client: { kind: client, net: 10.21.0.48, routes: { default: 10.21.0.1 } }
  edge: { kind: switch, edge-l1: none, edge-l2: none, edge-l3: none, net: 10.21.0.1 }
  l1: { kind: switch, edge-l1: none, rack1: 10.20.1.1 }
  l2: { kind: switch, edge-l2: none, rack2: 10.20.2.1 }
  l3: { kind: switch, edge-l3: none, l3-lb1: none }
  lb1: { kind: director, l3-lb1: none, loopbacks: [10.22.0.11] }
  rs1: { kind: realserver, rack1: 10.20.1.2, routes: { default: 10.20.1.1 } }
  rs2: { kind: realserver, rack2: 10.20.2.2, routes: { default: 10.20.2.1 } }
services:
  web: { vip: 198.51.100.7, ${service}, reals: { rs1: 1, rs2: 1 } }
  api: { vip: 198.51.100.8, ${service}, reals: { ${apiServers} } }
bgp:
  fabric: { on: [edge-l1, edge-l2, edge-l3, l3-lb1], as: 65000, peer: 65100, hold: 3s, addresses: [web, api] }
`,
  };
}

/** Renders two directors that have a leaf each, and announce these VIPs. */
function renderAnnouncements(...vipsByDirector: readonly (readonly string[])[]): Files {
  const edits = vipsByDirector.map((vips, i): FabricEdit => {
    const networks = vips.map((vip) => `network ${vip}/32`);
    const addresses = vips.map((vip) => `ip address ${vip}/32`);
    return [`lb${i + 1}.conf`, /^network .*/m, [...networks, 'interface lo', ...addresses].join('\n')];
  });
  return renderFabric('unnumbered', ONE_SPINE, ...edits);
}

const SECOND_VIP = '198.51.100.8';
const BOTH_VIPS = [FABRIC_VIP, SECOND_VIP];

/** Renders a fabric in which the only detour leads through both spines. s1 has the AS 65002. */
function renderDetour(secondSpineAs: number): Files {
  const edit: FabricEdit = ['s2.conf', /router bgp \d+/, `router bgp ${secondSpineAs}`];
  return renderFabric('unnumbered', 'edge-s1 edge-s2 s1-l1 s2-l1 s1-lb1', edit);
}

const SWITCH_VARIANTS = [
  ...defineWarningPair({
    warning: 'single-path',
    files: renderAnnouncements([FABRIC_VIP], [SECOND_VIP]),
    step: LOST_LEAF,
    check: 'fault.impact',
    cure: { editFiles: () => renderAnnouncements(BOTH_VIPS, BOTH_VIPS), check: 'fault.outage' },
  }),
  ...defineWarningPair({
    warning: 'servers-behind-switch',
    files: renderTwoRacks('rs1: 1'),
    step: LOST_LEAF,
    check: 'fault.impact',
    cure: { editFiles: () => renderTwoRacks('rs1: 1, rs2: 1'), check: 'fault.outage' },
  }),
  ...defineWarningPair({
    warning: 'unchecked-gateway',
    // On a link of its own, the director reaches rs1 without the gateway that rs1 needs for its replies.
    files: renderTwoRacks('rs1: 1, rs2: 1'),
    editLabFile: (text) => text.replace('kind: director', '$&, rack1: 10.20.1.11'),
    step: LOST_LEAF,
    check: 'fault.impact',
    cure: { editLabFile: (text) => text.replace(', rack1: 10.20.1.11', ''), check: 'fault.outage' },
  }),
  ...defineWarningPair({
    warning: 'unused-detour',
    files: renderDetour(65_002),
    step: 'edge-s1 is cut',
    check: 'fault.impact',
    cure: { editFiles: () => renderDetour(65_003), verdict: 'measured' },
  }),
];

/** Renders a proxy whose only backend gets the requests that meet a condition. */
function renderRule(condition: string): Files {
  const sections = `frontend www\n  bind :80\n  use_backend app if { ${condition} }\nbackend app\n`;
  return { 'haproxy.cfg': HAPROXY_CFG.replace('listen web\n  bind :80\n', sections) };
}

function renderBirdDirector(host: number): string {
  return `router id 10.40.0.${host};
protocol device {}
protocol static {
  ipv4;
  route ${FABRIC_VIP}/32 blackhole;
}
protocol bgp transit {
  local 10.40.0.${host} as 65001;
  neighbor 10.40.0.1 as 65000;
  ipv4 { import none; export all; };
}
`;
}

function renderFrrDirector(host: number, ...lines: readonly string[]): string {
  return `router bgp 65001
bgp router-id 10.40.0.${host}
no bgp ebgp-requires-policy
neighbor 10.40.0.1 remote-as 65000
address-family ipv4 unicast
${[`network ${FABRIC_VIP}/32`, ...lines].join('\n')}
`;
}

const FILE_VARIANTS = [
  ...defineWarningPair({
    warning: 'routing-reload-error',
    // The reload cannot add this network again, but it is not that of the VIP.
    files: {
      'lb1/frr.conf': renderFrrDirector(11, 'network 192.0.2.0 mask 255.255.255.128'),
      'lb2/frr.conf': renderFrrDirector(12),
    },
    step: 'FRR on lb1 is reloaded',
    check: 'fault.routes',
    cure: { editFiles: replaceInFiles(' mask 255.255.255.128', '/25') },
  }),
  ...defineWarningPair({
    warning: 'host-with-port',
    files: renderRule('hdr(host) -i shop.example.org'),
    step: 'correctly',
    check: 'service.host',
    cure: { editFiles: replaceInFiles('hdr(host)', '$&,field(1,:)') },
  }),
  ...defineWarningPair({
    warning: 'idle-tunnel',
    files: renderRule('hdr(upgrade) -i websocket'),
    step: 'correctly',
    check: 'files.safe',
    cure: { editFiles: replaceInFiles('timeout server 1m', '$&\n  timeout tunnel 1h'), check: 'service.responds' },
  }),
  ...defineWarningPair({
    warning: 'reserved-name',
    files: { 'bird.conf': renderBirdDirector(11) },
    step: 'correctly',
    check: 'files.safe',
    cure: { editFiles: replaceInFiles('transit', 'uplink'), check: 'service.responds' },
  }),
];

const HOSTS = { lb: '10.47.0.11', rs1: '10.47.0.21', rs2: '10.47.0.22' };
const TYPED_LAB = `lab: typed
segments: { lan: 10.47.0.0/24 }
nodes:
  client: { kind: client, lan: 10.47.0.9 }
  lb: { kind: director, lan: ${HOSTS.lb}, manual: true, packages: [haproxy] }
  rs1: { kind: realserver, lan: ${HOSTS.rs1}, serve: [80/tcp] }
  rs2: { kind: realserver, lan: ${HOSTS.rs2}, serve: [80/tcp] }
`;

/** Types a proxy into the blank director, and starts it with an action of systemctl. */
function typeProxy(servers: readonly (keyof typeof HOSTS)[], action: string): Changes {
  const lines = ['listen web', 'bind :80', ...servers.map((name) => `server ${name} ${HOSTS[name]}:80 check`)];
  const command = `echo '${lines.join('\n')}' >> /etc/haproxy/haproxy.cfg; systemctl ${action} haproxy`;
  return [['lb', 'bash', '-ec', command]];
}

/** Gives the variants of a pair the commands that are typed into their blank nodes. */
function withChanges(pair: readonly Variant[], ...changes: readonly [warned: Changes, cured: Changes]): Variant[] {
  return pair.map((variant, i) => ({ ...variant, changes: changes[i] ?? [] }));
}

const WORKING_PROXY = typeProxy(['rs1', 'rs2'], 'enable --now');

/** Each server replies through its own director, so the services respond although the directors have the same LIP. */
const TYPED_DPVS_LAB = `lab: typed
driver: dpvs
segments: { lan: 10.47.0.0/24 }
nodes:
  client: { kind: client, lan: 10.47.0.9 }
  lb1: { kind: director, lan: none, manual: true }
  lb2: { kind: director, lan: none, manual: true }
  rs1: { kind: realserver, lan: 10.47.0.21, serve: [80/tcp], routes: { 10.47.0.200/31: 10.47.0.101 } }
  rs2: { kind: realserver, lan: 10.47.0.22, serve: [80/tcp], routes: { 10.47.0.200/31: 10.47.0.102 } }
`;

/** Types a Full-NAT service into each DPVS director, with one of these LIPs. */
function typeFullNat(...lips: readonly string[]): Changes {
  return lips.map((lip, i) => {
    const vip = `10.47.0.${101 + i}`;
    const commands = `dpip addr add ${vip}/24 dev dpdk0
      ipvsadm -A -t ${vip}:80 -s rr
      ipvsadm -a -t ${vip}:80 -r 10.47.0.${21 + i}:80 -b
      ipvsadm -P -t ${vip}:80 -z ${lip} -F dpdk0`;
    return [`lb${i + 1}`, 'bash', '-ec', commands];
  });
}

const BLANK_NODE_VARIANTS = [
  ...withChanges(
    defineWarningPair({
      warning: 'shared-lip',
      files: { 'lab.yaml': TYPED_DPVS_LAB },
      step: 'tcp80 forwards traffic',
      check: 'files.safe',
      // fnat.lip sees both directors reply to ARP for it.
      exitCode: 1,
      cure: { check: 'service.responds' },
    }).map(withDpvs),
    typeFullNat('10.47.0.200', '10.47.0.200'),
    typeFullNat('10.47.0.200', '10.47.0.201'),
  ),
  ...withChanges(
    defineWarningPair({
      warning: 'lost-at-reboot',
      files: { 'lab.yaml': TYPED_LAB },
      step: 'rebooted director',
      check: 'reboot.persists',
      cure: {},
    }),
    typeProxy(['rs1', 'rs2'], 'start'),
    WORKING_PROXY,
  ),
  ...withChanges(
    defineWarningPair({
      warning: 'unused-server',
      files: { 'lab.yaml': TYPED_LAB },
      step: 'correctly',
      check: 'files.safe',
      cure: { check: 'service.responds' },
    }),
    typeProxy(['rs1'], 'enable --now'),
    WORKING_PROXY,
  ),
];

const PACED_VIPS = Array.from({ length: 8 }, (_, i) => `10.40.0.${100 + i}/24`).join('\n    ');

/** With BFD, so that the routers do not wait for the hold time. */
function renderBfdDirector(host: number): string {
  const bfd = 'protocol bfd { interface "*" { interval 300 ms; multiplier 3; }; }';
  return renderBirdDirector(host).replace('protocol bgp transit {', `${bfd}\nprotocol bgp uplink {\n  bfd on;`);
}

const BFD_PAIR = { 'a/bird.conf': renderBfdDirector(11), 'b/bird.conf': renderBfdDirector(12) };

const shortenErrorWait = replaceInFiles('bfd on;', '$&\n  error wait time 3, 300;');

const TIMER_VARIANTS: readonly Variant[] = [
  ...defineWarningPair({
    warning: 'paced-announcements',
    files: renderPair(
      (priority) =>
        `global_defs {\n  vrrp_garp_interval 0.5\n}\n${renderInstance(priority, '', 'FRONT', PACED_VIPS)}${renderVirtualServer('', '10.40.0.107')}`,
    ),
    step: 'when lb1 is killed',
    check: 'failover.outage',
    cure: { editFiles: replaceInFiles('vrrp_garp_interval 0.5', 'vrrp_garp_interval 0.01') },
  }),
  ...defineWarningPair({
    warning: 'slow-return',
    files: BFD_PAIR,
    step: 'link of lb1 .* is cut',
    check: 'return.nexthops',
    cure: { editFiles: shortenErrorWait },
  }),
  {
    title: 'the BFD of a hung BIRD stops with it, so the hold time is no warning',
    write: (folder) => [...writeOwnFiles(folder, shortenErrorWait(BFD_PAIR)), '--grep', 'bird on lb1 hangs'],
    verify({ code, results, output }) {
      expect(output).toMatch(/^passed failover\.nexthops/m);
      expect(results.map(({ warning }) => warning)).not.toContain('long-outage');
      expect(code).toBe(0);
    },
  },
];

export const CHECK_WARNING_VARIANTS: readonly Variant[] = [
  ...OUTAGE_VARIANTS,
  ...TIMER_VARIANTS,
  ...ACTIVE_DIRECTOR_VARIANTS,
  ...SWITCH_VARIANTS,
  ...FILE_VARIANTS,
  ...BLANK_NODE_VARIANTS,
];
