// Generates small labs with random modes, weights, timers and faults, and a defect in a place that is easy to overlook.
import { createHash } from 'node:crypto';

export const CLIENTS = { client: '10.60.0.9', remote: '10.62.0.9' };
export const SERVICES = { web: { vip: '10.60.0.100', port: 80 }, api: { vip: '10.60.0.101', port: 8080 } };
const GATEWAY = '10.61.0.100';
const ROUTER = '10.61.0.254';
const LAST_SERVER = '10.61.0.23';
const WRONG_MAC = '02:00:00:00:00:99';

/** Longer than any failover, failback or health check of a generated lab takes. */
export const SETTLE_MS = 5000;

/** Adds a tc filter that drops packets on every interface. */
const drop = (direction, ...selectors) => `modprobe -qa sch_ingress cls_u32 act_gact || true
for link in /sys/class/net/eth*; do
  tc qdisc add dev "\${link##*/}" clsact 2> /dev/null || true
  tc filter add dev "\${link##*/}" ${direction} protocol ip u32 ${selectors.join(' ')} action drop
done`;

/** Matches IPv4 packets of 1024 to 2047 bytes. */
const LARGE = 'match u16 0x0400 0xfc00 at 2';

/** Edits keepalived.conf, either throughout or in the blocks that a place concerns. */
const editConfiguration = ({ block = '' }, command) => `sed -i '${block}${command}' /etc/keepalived/keepalived.conf`;

/** The traffic that a defect applies to, as tc selectors for each direction and as the addresses involved. */
const SCOPES = {
  everything: { request: 'match ip protocol 6 0xff', reply: 'match ip protocol 6 0xff' },
  'the second client': {
    client: 'remote',
    request: `match ip src ${CLIENTS.remote}`,
    reply: `match ip dst ${CLIENTS.remote}`,
  },
  'the second service': {
    service: 'api',
    request: `match ip dport ${SERVICES.api.port} 0xffff`,
    reply: `match ip sport ${SERVICES.api.port} 0xffff`,
    block: `/^virtual_server ${SERVICES.api.vip} /,/^}/`,
  },
  'the last real server': {
    request: `match ip dst ${LAST_SERVER}`,
    reply: `match ip src ${LAST_SERVER}`,
    block: `/real_server ${LAST_SERVER} /,/^    }/`,
  },
};

const [BACKUP, SERVER, CLIENT] = ['lb2', 'rs3', 'remote'];
const getVip = ({ service = 'web' }) => SERVICES[service].vip;
const getClientAddress = ({ client = 'client' }) => CLIENTS[client];
const toHex = (address) => address.replace(/(\d+)\.?/g, (_, n) => Number(n).toString(16).padStart(2, '0'));

/**
 * The kinds of defect that test/variants applies to the master and the first real server, each with the nodes that can
 * have it and its setup script for a scope. Some are harmless in some labs: only the witness decides what is broken.
 */
const DEFECTS = {
  'drops requests': [[BACKUP, SERVER, 'router'], (s) => drop('ingress', s.request)],
  'drops replies': [[BACKUP, SERVER, 'router'], (s) => drop('egress', s.reply)],
  'drops large requests': [[BACKUP, SERVER, 'router'], (s) => drop('ingress', s.request, LARGE)],
  'drops large replies': [[BACKUP, SERVER, CLIENT], (s) => drop('egress', s.reply, LARGE)],
  'has no route to the client': [[BACKUP, SERVER], (s) => `ip route add blackhole ${getClientAddress(s)}`],
  'has no route to the real server': [[BACKUP], () => `ip route add blackhole ${LAST_SERVER}`],
  'has no route to the VIP': [[CLIENT, 'router'], (s) => `ip route add unreachable ${getVip(s)}`],
  'has no default route': [[BACKUP, SERVER, CLIENT], () => 'ip route del default'],
  'does not forward': [[BACKUP, 'router'], () => 'sysctl -w net.ipv4.ip_forward=0'],
  'uses strict rp_filter': [[BACKUP, SERVER], () => 'sysctl -w net.ipv4.conf.all.rp_filter=1'],
  'has a small MTU': [[BACKUP, SERVER], () => 'ip link set eth0 mtu 1300'],
  'does not have the VIP': [[SERVER], (s) => `ip addr flush to ${getVip(s)}`],
  'always has the VIP': [[BACKUP], (s) => `ip addr add ${getVip(s)}/32 dev lo`],
  'has the wrong MAC address for the VIP': [
    ['router'],
    (s) => `ip neigh replace ${getVip(s)} lladdr ${WRONG_MAC} dev eth0`,
  ],
  'has the wrong MAC address for the real server': [
    [BACKUP],
    () => `ip neigh replace ${LAST_SERVER} lladdr ${WRONG_MAC} dev eth1`,
  ],
  // The operation is at offset 6 of an ARP packet, and the sender's address at offset 14.
  'does not reply to ARP for the VIP': [
    [BACKUP],
    (s) =>
      drop(
        'egress',
        'match u16 2 0xffff at 6',
        `match u16 0x${toHex(getVip(s)).slice(0, 4)} 0xffff at 14 match u16 0x${toHex(getVip(s)).slice(4)} 0xffff at 16`,
      ).replace('protocol ip', 'protocol arp'),
  ],
  'serves another port': [[BACKUP], (s) => editConfiguration(s, 's/^\\(virtual_server [0-9.]*\\) [0-9]*/\\1 81/')],
  'uses another real server': [
    [BACKUP],
    (s) => editConfiguration(s, `s/real_server ${LAST_SERVER} /real_server 10.61.0.99 /`),
  ],
  'uses another forwarding method': [
    [BACKUP],
    (s) => editConfiguration(s, 's/lb_kind DR/lb_kind NAT/;t;s/lb_kind .*/lb_kind DR/'),
  ],
  'checks another port': [[BACKUP], (s) => editConfiguration(s, 's/connect_port .*/connect_port 81/')],
  'uses another virtual router ID': [
    [BACKUP],
    () => editConfiguration({}, 's/virtual_router_id 1$/virtual_router_id 9/'),
  ],
  'does not take the VIP': [[BACKUP], (s) => editConfiguration({}, `/^ *${getVip(s)}.* dev /d`)],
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
  // Consecutive seeds go through all defects, and then give one sound lab.
  const [defect, [nodesOfDefect, buildScript] = [[]]] =
    Object.entries(DEFECTS)[seed % (Object.keys(DEFECTS).length + 1)] ?? [];
  const node = defect && pick(nodesOfDefect);
  const scope = pick(Object.keys(SCOPES));
  // Only a failover shows the defects of a backup.
  const fault = pick(node === BACKUP ? FAULTS.filter((f) => f.includes('lb1')) : [undefined, ...FAULTS]);
  const limitMs = fault && pick([undefined, undefined, undefined, 100, 3000]);
  const timers = { interval: '1s', retry: pick([0, 1]), retry_delay: '500ms' };
  const checks = [
    { tcp: '1s', ...timers },
    { tcp: '1s', ...timers, inhibit: true },
  ];
  const health = pick(fault?.includes('rs1') ? checks : [undefined, ...checks]);
  const vrrp = {
    version: 3,
    advert: pick(['200ms', '300ms', '500ms']),
    refresh: '1s',
    priorities: { lb1: 150, lb2: pick([50, 100]) },
    ...(mode === 'nat' && { sync: 'pair' }),
  };
  const director = (n) => ({
    kind: 'director',
    wan: `10.60.0.1${n}`,
    lan: `10.61.0.1${n}`,
    routes: { default: '10.60.0.254' },
    ...(mode === 'fnat' && { lips: [`10.61.0.20${n}`] }),
  });
  const server = (n) => ({
    kind: 'realserver',
    lan: `10.61.0.2${n}`,
    routes: { default: mode === 'nat' ? GATEWAY : ROUTER },
  });
  const nodes = {
    client: { kind: 'client', wan: CLIENTS.client },
    remote: { kind: 'client', far: CLIENTS.remote, routes: { default: '10.62.0.254' } },
    router: { kind: 'switch', wan: '10.60.0.254', lan: ROUTER, far: '10.62.0.254' },
    lb1: director(1),
    lb2: director(2),
    rs1: server(1),
    rs2: server(2),
    rs3: server(3),
  };
  const script = buildScript?.(SCOPES[scope]);
  // The host's kernel may lack tc's actions.
  if (node) Object.assign(nodes[node], { setup: './setup.sh' }, script.includes('tc filter') && { kernel: 'uml' });
  const service = (name) => ({
    ...SERVICES[name],
    mode,
    scheduler: pick(['rr', 'wrr', 'wrr']),
    reals: { rs1: pick([1, 2, 5]), rs2: pick([1, 3, 19]), rs3: 1 },
    health,
  });
  const lab = {
    lab: `oracle-${seed}`,
    segments: { wan: '10.60.0.0/24', lan: '10.61.0.0/24', far: '10.62.0.0/24' },
    nodes,
    services: { web: service('web'), api: service('api') },
    vrrp: {
      OUTSIDE: { on: 'wan', id: 1, ...vrrp, addresses: ['web', 'api'] },
      ...(mode === 'nat' && { INSIDE: { on: 'lan', id: 2, ...vrrp, addresses: [GATEWAY] } }),
    },
    // The step names only the first service, and nothing names the second client.
    scenario: [
      fault ? { fault: { inject: fault, service: 'web', outage: limitMs && `${limitMs}ms` } } : { contract: 'web' },
    ],
  };
  const description = [
    mode,
    fault ?? 'contract',
    limitMs && `limit ${limitMs} ms`,
    defect && `${node} ${defect} (${scope})`,
  ];
  return { lab, script, fault, limitMs, description: description.filter(Boolean).join(', ') };
}
