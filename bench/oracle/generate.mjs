// Generates small labs with random modes, weights, timers, faults and misconfigurations.
import { createHash } from 'node:crypto';

export const VIP = '10.60.0.100';
export const CLIENT = '10.60.0.9';
const GATEWAY = '10.61.0.100';
const ROUTER = '10.61.0.254';

/** Longer than any failover or health check of a generated lab takes. */
export const SETTLE_MS = 4000;

const drop = (hook, match) =>
  `nft add table ip broken; nft add chain ip broken c '{ type filter hook ${hook} priority -300; }'; nft add rule ip broken c ${match} drop`;

/** Setup scripts and their nodes. Some are harmless in some labs: only the witness decides what is broken. */
const MISCONFIGURATIONS = {
  'server-firewall': { node: 'rs1', script: drop('input', 'tcp dport 80') },
  'server-drops-clients': { node: 'rs2', script: drop('input', `ip saddr ${CLIENT}`) },
  'server-without-route': { node: 'rs1', script: 'ip route del default' },
  'server-without-vip': { node: 'rs1', script: `ip addr flush to ${VIP}` },
  'master-without-forwarding': { node: 'lb1', script: 'sysctl -w net.ipv4.ip_forward=0' },
  'backup-without-forwarding': { node: 'lb2', script: 'sysctl -w net.ipv4.ip_forward=0' },
  'backup-without-route': { node: 'lb2', script: 'ip route add blackhole 10.61.0.21' },
  'client-with-stale-arp': { node: 'client', script: `ip neigh replace ${VIP} lladdr 02:00:00:00:00:99 dev eth0` },
};

const FAULTS = [
  'kill:lb1',
  'stop:lb1/keepalived',
  'pause:lb1',
  'cut:lb1@wan',
  'kill:lb2',
  'kill:rs1',
  'stop:rs1/nginx',
];

/** Returns `{ lab, script, fault, limitMs, description }`. The same seed always gives the same lab. */
export function generateCase(seed) {
  let draws = 0;
  const pick = (items) =>
    items[createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() % items.length];
  const mode = pick(['dr', 'nat', 'fnat', 'tun']);
  const fault = pick([undefined, pick(FAULTS)]);
  const limitMs = fault && pick([undefined, undefined, 100, 700, 3000]);
  const misconfiguration = pick([undefined, pick(Object.keys(MISCONFIGURATIONS))]);
  const timers = { interval: '1s', retry: pick([0, 1]), retry_delay: '500ms' };
  const health = pick([undefined, { tcp: '1s', ...timers }, { tcp: '1s', ...timers, inhibit: true }]);
  const vrrp = {
    version: 3,
    advert: pick(['200ms', '300ms', '500ms']),
    refresh: '1s',
    priorities: { lb1: 150, lb2: pick([50, 100]) },
  };
  const director = (n) => ({
    kind: 'director',
    wan: `10.60.0.1${n}`,
    lan: `10.61.0.1${n}`,
    ...(mode === 'fnat' && { lips: [`10.61.0.20${n}`] }),
  });
  const server = (n) => ({
    kind: 'realserver',
    lan: `10.61.0.2${n}`,
    routes: { default: mode === 'nat' ? GATEWAY : ROUTER },
  });
  const nodes = {
    client: { kind: 'client', wan: CLIENT },
    router: { kind: 'switch', wan: '10.60.0.254', lan: ROUTER },
    lb1: director(1),
    lb2: director(2),
    rs1: server(1),
    rs2: server(2),
  };
  const { node, script } = MISCONFIGURATIONS[misconfiguration] ?? {};
  if (node) nodes[node].setup = './setup.sh';
  const reals = { rs1: pick([1, 1, 2, 5]), rs2: pick([1, 3, 19]) };
  const lab = {
    lab: `oracle-${seed}`,
    segments: { wan: '10.60.0.0/24', lan: '10.61.0.0/24' },
    nodes,
    services: { web: { vip: VIP, port: 80, mode, scheduler: pick(['rr', 'wrr', 'wrr']), reals, health } },
    vrrp: {
      OUTSIDE: { on: 'wan', id: 1, ...vrrp, addresses: ['web'] },
      ...(mode === 'nat' && { INSIDE: { on: 'lan', id: 2, ...vrrp, addresses: [GATEWAY] } }),
    },
    scenario: [fault ? { fault: { inject: fault, outage: limitMs && `${limitMs}ms` } } : { contract: 'web' }],
  };
  const description = [mode, fault ?? 'contract', limitMs && `limit ${limitMs} ms`, misconfiguration];
  return { lab, script, fault, limitMs, description: description.filter(Boolean).join(', ') };
}
