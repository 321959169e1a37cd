// The clusters of the comparison, and what the RFCs say about their outages. Nothing here comes from src.

/** The nodes that faults act on, and their backup. The others always share a kernel. */
const TARGETS = ['lb1', 'lb2', 'rs1'];
const HEALTH = { http: '/', interval: '1s', timeout: '1s', retry: 1, retry_delay: '1s' };
const HAPROXY_CFG = `global
    stats socket /run/haproxy.sock level admin
defaults
    mode http
    retries 0
    # Otherwise chance decides whether a request for a lost server waits on a pooled connection, or fails to connect.
    option http-server-close
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen web
    bind :80
    balance roundrobin
    option httpchk
    server rs1 10.20.0.2:80 check inter 1s fall 2 rise 1
    server rs2 10.20.0.3:80 check inter 1s fall 2 rise 1
`;

function createLab({ vip, director = {}, server = { kind: 'realserver' }, hasService = true, ...keys }) {
  const routes = { default: '10.20.0.254' };
  const web = { vip, port: 80, mode: 'dr', scheduler: 'rr', reals: { rs1: 1, rs2: 1 }, health: HEALTH };
  return {
    segments: { net: '10.21.0.0/24', lan: '10.20.0.0/24' },
    nodes: {
      client: { kind: 'client', net: '10.21.0.48', routes: { default: '10.21.0.1' } },
      router: { kind: 'switch', net: '10.21.0.1', lan: '10.20.0.254' },
      lb1: { kind: 'director', lan: '10.20.0.11', routes, ...director },
      lb2: { kind: 'director', lan: '10.20.0.12', routes, ...director },
      rs1: { lan: '10.20.0.2', routes, ...server },
      rs2: { lan: '10.20.0.3', routes, ...server },
    },
    ...(hasService && { services: { web } }),
    ...keys,
  };
}

const VRRP = { on: 'lan', id: 51, advert: '1s', priorities: { lb1: 100, lb2: 90 } };
const BGP = { on: ['lan'], as: 65001, peer: 65000, hold: '3s', addresses: ['web'] };
const ROUTED_VIP = '198.51.100.7';

/** A timer that expires this long after the last message, of which one is sent per interval. */
const expiry = (timeoutMs, intervalMs, source) => ({ minMs: timeoutMs - intervalMs, maxMs: timeoutMs, source });
const SKEW_MS = (1000 * (256 - 90)) / 256;
const MASTER_DOWN = expiry(3000 + SKEW_MS, 1000, 'RFC 3768 §6.1, Master_Down_Interval');
const SKEW = expiry(SKEW_MS, 0, 'RFC 3768 §6.4.2, Skew_Time');
const HOLD_TIME = expiry(3000, 1000, 'RFC 4271 §6.5, hold time');
const DETECTION_TIME = expiry(900, 300, 'RFC 5880 §6.8.4, detection time');
/** The director notices first, and then sends too rarely for the router (RFC 5880 §6.8.3). */
const BOTH_DETECTION_TIMES = expiry(1800, 600, 'RFC 5880 §6.8.4, detection time at each end');
const DEAD_INTERVAL = expiry(4000, 1000, 'RFC 2328 §10.2, RouterDeadInterval');
const at = (source) => ({ minMs: 0, maxMs: 0, source });

/** Returns the same figure for every fault that silences the whole director. */
function whenSilent(figure) {
  const faults = ['kill:lb1', 'pause:lb1', 'hang:lb1/kernel', 'cut:lb1', 'drop-egress:lb1'];
  return Object.fromEntries(faults.map((fault) => [fault, figure]));
}

function defineBgp(bfd, silence, oneWay, intervalMs) {
  const closed = at('RFC 4271 §8.2.2, the connection closes');
  return {
    lab: createLab({ vip: ROUTED_VIP, bgp: { wan: { ...BGP, ...(bfd && { bfd }) } } }),
    programs: ['keepalived', 'bgpd'],
    intervalMs,
    figures: {
      ...whenSilent(silence),
      'drop-ingress:lb1': oneWay,
      'stop:lb1/bgpd': closed,
      'kill:lb1/bgpd': closed,
      'withdraw:lb1': at('RFC 4271 §3.1, withdrawn routes'),
    },
  };
}

/**
 * By name: a lab file, its other files, the directors' programs, the interval of the timer that notices a silent director, and
 * the outage for each fault that an RFC has a figure for.
 */
export const CLUSTERS = {
  vrrp: {
    // Without the delay, the backup is master for about 200 ms after a short fault, and chance decides whether it gets a
    // retransmission and resets that connection.
    lab: createLab({ vip: '10.20.0.100', vrrp: { VI: { ...VRRP, preempt: '10s', addresses: ['web'] } } }),
    programs: ['keepalived'],
    intervalMs: 1000,
    figures: { ...whenSilent(MASTER_DOWN), 'stop:lb1': SKEW, 'stop:lb1/keepalived': SKEW },
  },
  bgp: defineBgp(undefined, HOLD_TIME, HOLD_TIME, 1000),
  'bgp-bfd': defineBgp({ interval: '300ms', multiplier: 3 }, DETECTION_TIME, BOTH_DETECTION_TIMES, 300),
  ospf: {
    lab: createLab({
      vip: ROUTED_VIP,
      ospf: { wan: { on: ['lan'], area: '0.0.0.0', hello: '1s', dead: '4s', throttle: '50ms', addresses: ['web'] } },
    }),
    programs: ['keepalived', 'ospfd'],
    intervalMs: 1000,
    figures: {
      ...whenSilent(DEAD_INTERVAL),
      'drop-ingress:lb1': expiry(5000, 2000, 'RFC 2328 §10.3, 1-WayReceived with the next hello'),
      'withdraw:lb1': at('RFC 2328 §12.4, a new LSA'),
    },
  },
  proxy: {
    lab: createLab({
      hasService: false,
      director: { haproxy: './haproxy.cfg', carrier: true },
      server: { kind: 'host', serve: ['80/tcp'] },
      vrrp: { VI: { ...VRRP, addresses: ['10.20.0.100'], track: [{ script: 'killall -0 haproxy', interval: '1s' }] } },
    }),
    files: { 'haproxy.cfg': HAPROXY_CFG },
    programs: ['keepalived', 'haproxy'],
    intervalMs: 1000,
    figures: { ...whenSilent(MASTER_DOWN), 'stop:lb1': SKEW, 'stop:lb1/keepalived': SKEW },
  },
};

/** Returns a cluster's lab file for a kernel, or for virtual time. */
export function buildLabFile(cluster, platform) {
  const { lab } = CLUSTERS[cluster];
  const withKernel = ([name, node]) => [name, TARGETS.includes(name) ? { ...node, kernel: platform } : node];
  const nodes = platform === 'virtual' ? lab.nodes : Object.fromEntries(Object.entries(lab.nodes).map(withKernel));
  return { lab: `clocks-${cluster}`, ...lab, nodes };
}

/** Lists faults of every kind for a cluster. lvslab rejects those that do not apply to it. */
export function listFaults(cluster) {
  const { lab, programs } = CLUSTERS[cluster];
  const vip = lab.services?.web.vip ?? lab.vrrp.VI.addresses[0];
  const onPrograms = programs.flatMap((name) =>
    ['kill', 'stop', 'hang', 'reload'].map((kind) => `${kind}:lb1/${name}`),
  );
  const onDirector = ['kill', 'stop', 'pause', 'cpu-limit', 'cut', 'drop-egress', 'drop-ingress', 'loss', 'mtu']
    .concat('duplicate', 'delay', 'rate', 'drain', 'withdraw', 'restart-network', 'flush')
    .map((kind) => `${kind}:lb1`);
  const onServer = ['kill', 'stop', 'pause', 'cut', 'drain', 'unhealthy', 'slow', 'reset', 'drop-payload'];
  return [
    ...onDirector,
    ...onPrograms,
    'hang:lb1/kernel',
    // In virtual time, the default period would stay in step with the adverts and the health checks.
    'flap:lb1=370ms',
    'partition:lb1+lb2',
    `delete-vip:lb1=${vip}`,
    'remove-dependency:lb1=10.20.0.2',
    'write:lb1=/run/maintenance',
    'arp-spoof:rs1=10.20.0.11',
    ...onServer.map((kind) => `${kind}:rs1`),
    ...['kill', 'hang', 'disable'].map((kind) => `${kind}:rs1/nginx`),
  ];
}
