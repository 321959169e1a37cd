// Generates random but realistic lab files.
import fc from 'fast-check';

/** Network topologies and the forwarding modes that each supports. */
const SHAPES = {
  'all on one segment': { modes: ['dr', 'tun', 'fnat'] },
  'clients behind a router': { modes: ['dr', 'tun', 'nat', 'fnat'], router: true },
  'directors between two segments': { modes: ['nat', 'fnat'], twoArms: true },
  'real servers behind the router, too': { modes: ['tun', 'fnat'], router: true, far: true },
  'directors that announce their VIPs to a router': { modes: ['dr', 'tun', 'fnat'], router: true, announced: true },
  'directors that are real servers, too': { modes: ['dr', 'tun'], local: true },
};
const SCHEDULERS = ['rr', 'wrr', 'lc', 'wlc', 'sh', 'mh', 'sed', 'nq', 'dh', 'fo', 'ovf', 'lblc', 'lblcr'];
const PORTS = [80, 8080, 443, 53, 3306, 8000, 9000];
const WEIGHTS = [0, 1, 2, 3, 4, 10, 100, 1000, 65535];
const FAULTS = [
  ...['kill:lb1', 'stop:lb1', 'pause:lb1', 'stop:lb1/keepalived', 'kill:lb1/keepalived', 'hang:lb1/keepalived'],
  ...['cut:lb1@lan', 'mute:lb1@lan', 'deaf:lb1@lan', 'partition:lb1+lb2', 'reload:lb1/keepalived', 'kill:lb2'],
];
const LOSSES = ['kill:rs1', 'stop:rs1', 'pause:rs1', 'cut:rs1', 'drain:rs1', 'reset:rs1', 'halfopen:rs1', 'slow:rs1'];

/** The source of random choices for one lab. */
class Random {
  #gen;
  constructor(gen) {
    this.#gen = gen;
  }
  of(values) {
    return this.#gen(fc.constantFrom, ...values);
  }
  from(min, max) {
    return this.#gen(fc.integer, { min, max });
  }
  percent(share) {
    return this.from(1, 100) <= share;
  }
  /** Returns `entry()` with the given probability in percent, or else an empty object. */
  maybe(share, entry) {
    return this.percent(share) ? entry() : {};
  }
}

/** `seed` is only used in the lab name. */
function labOf(chance, number) {
  const [six, small] = [chance.percent(20), chance.percent(15)];
  const address = (net, host) => (six ? `fd00:0:0:${net}::${host.toString(16)}` : `10.${net}.0.${host}`);
  const subnet = (net) => (six ? `fd00:0:0:${net}::/64` : `10.${net}.0.0/24`);
  const route = (via) => ({ routes: { [six ? '::/0' : 'default']: via } });
  const [LAN, OUTSIDE, FAR, VIPS] = [1, 2, 3, 4];
  const shape = SHAPES[chance.of(Object.keys(SHAPES))];
  const { modes, router = false, twoArms = false, far = false, announced = false, local = false } = shape;
  const directors = announced || local || chance.percent(50) ? ['lb1', 'lb2'] : ['lb1'];
  const reals = local ? directors : ['rs1', 'rs2', 'rs3'].slice(0, chance.from(1, 3));
  const outside = twoArms ? 'wan' : 'outside';
  const gateway = directors.length > 1 ? address(LAN, 250) : address(LAN, 11);

  const services = Object.fromEntries(
    ['one', 'two', 'three'].slice(0, chance.from(1, 3)).map((name, i) => {
      const vip = address(announced ? VIPS : twoArms ? OUTSIDE : LAN, 100 + chance.from(0, 1));
      return [name, { vip, ...serviceOf(chance, { mode: chance.of(modes), modes, reals, six, mark: 7 + i }) }];
    }),
  );
  const all = Object.values(services);
  const uses = (mode, of = all) => of.some((s) => s.mode === mode);

  const nodes = {
    client: { kind: 'client', [router || twoArms ? outside : 'lan']: address(router || twoArms ? OUTSIDE : LAN, 9) },
  };
  const edge = small ? 14 : 254;
  if (router) {
    Object.assign(nodes.client, route(address(OUTSIDE, edge)));
    nodes.gw = { kind: 'switch', lan: address(LAN, 254), outside: address(OUTSIDE, edge) };
    if (far) nodes.gw.far = address(FAR, 254);
  }
  for (const [i, name] of directors.entries())
    nodes[name] = {
      kind: 'director',
      lan: address(LAN, 11 + i),
      ...(twoArms ? { wan: address(OUTSIDE, 11 + i) } : {}),
      ...(router ? route(address(LAN, 254)) : {}),
      ...(uses('fnat')
        ? { lips: [201, 202].slice(0, chance.from(1, 2)).map((host) => address(LAN, host + 10 * i)) }
        : {}),
    };
  for (const [i, name] of (local ? [] : reals).entries()) {
    const translated = uses(
      'nat',
      all.filter((s) => Object.hasOwn(s.reals, name)),
    );
    const net = far ? FAR : LAN;
    nodes[name] = {
      kind: 'realserver',
      [far ? 'far' : 'lan']: address(net, 2 + i),
      ...(translated ? route(gateway) : router ? route(address(net, 254)) : {}),
    };
  }
  const moved = uses('nat') ? [gateway] : [];
  if (all.some((s) => s.sorry))
    nodes.sorry = {
      kind: 'host',
      [far ? 'far' : 'lan']: address(far ? FAR : LAN, 30),
      ...(uses('nat') ? route(gateway) : router ? route(address(far ? FAR : LAN, 254)) : {}),
      serve: [...new Set(all.filter((s) => s.sorry).map((s) => `${s.port}/${s.protocol}`))],
    };
  return {
    lab: `stranger${number}`,
    segments: {
      lan: chance.percent(10) ? { subnet: subnet(LAN), mtu: chance.of([9000, 1400]) } : subnet(LAN),
      ...(router || twoArms
        ? { [outside]: small && router ? subnet(OUTSIDE).replace('/24', '/28') : subnet(OUTSIDE) }
        : {}),
      ...(far ? { far: subnet(FAR) } : {}),
    },
    nodes,
    services,
    ...(announced
      ? announcedBy(chance, Object.keys(services))
      : directors.length > 1
        ? vrrpOf(chance, { six, twoArms, local, moves: Object.keys(services), moved })
        : {}),
    ...chance.maybe(10, () => ({ timeouts: { tcp: '15m', fin: '30s', udp: '1m' } })),
  };
}

/** Announces services by OSPF or BGP on the segment that the directors share with the router. */
function announcedBy(chance, addresses) {
  const domain = { on: ['lan'], addresses, ...chance.maybe(50, () => ({ bfd: { interval: '300ms', multiplier: 3 } })) };
  const scenario = [
    ...addresses.map((contract) => ({ contract })),
    { fault: { inject: chance.of(['kill:lb1', 'withdraw:lb1', 'drain:lb1', 'pause:lb1']), service: addresses[0] } },
  ];
  const by = chance.of([
    { ospf: { up: { ...domain, hello: '1s', dead: '4s' } } },
    { bgp: { up: { ...domain, as: 64512, peer: chance.of([64512, 64513]), hold: '6s' } } },
  ]);
  return { ...by, ...chance.maybe(40, () => ({ scenario })) };
}

function serviceOf(chance, { mode, modes, reals, six, mark }) {
  const protocol = chance.percent(3) ? 'sctp' : chance.of(['tcp', 'tcp', 'tcp', 'udp']);
  const every = chance.percent(5) && protocol !== 'sctp';
  const port = every ? 0 : chance.of(PORTS);
  const scheduler = chance.of(SCHEDULERS);
  const mapped =
    ['nat', 'fnat'].includes(mode) && !every && chance.percent(30) ? { port: chance.of([8081, 81, 8888]) } : undefined;
  const used = reals.length > 1 && chance.percent(30) ? reals.slice(1) : reals;
  const weights = used.map((_, i) => (chance.percent(75) ? 1 : chance.of(i === 0 ? WEIGHTS.slice(1) : WEIGHTS)));
  const health = !every && chance.percent(40) ? healthOf(chance, { protocol, six, port }) : undefined;
  const plain = protocol === 'tcp' && (health === undefined || health.tcp !== undefined || health.ping !== undefined);
  const app = { 443: 'https', 3306: 'mysql' }[port];
  return {
    port,
    mode,
    protocol,
    ...chance.maybe(70, () => ({
      scheduler,
      ...(['sh', 'mh'].includes(scheduler) ? chance.maybe(50, () => ({ hash: 'port' })) : {}),
    })),
    reals: Object.fromEntries(
      used.map((name, i) => {
        const own =
          i > 0 && mode !== 'fnat' && chance.percent(10) ? { mode: chance.of(modes.filter((m) => m !== 'fnat')) } : {};
        return [name, mapped || own.mode ? { weight: weights[i], ...mapped, ...own } : weights[i]];
      }),
    ),
    ...chance.maybe(every ? 100 : 25, () => ({
      persistence: chance.of(['30s', { time: '30s', mask: six ? 64 : 24 }]),
    })),
    ...(health
      ? {
          health,
          ...chance.maybe(20, () => ({ quorum: { weight: 1 }, ...chance.maybe(50, () => ({ sorry: 'sorry' })) })),
        }
      : {}),
    ...(protocol === 'udp' && ['dr', 'tun'].includes(mode) ? chance.maybe(40, () => ({ ops: true })) : {}),
    ...(mode === 'tun'
      ? chance.maybe(40, () => ({ tunnel: chance.of(['gre', 'gue', { kind: 'gre', checksum: true }]) }))
      : {}),
    ...(plain && app ? chance.maybe(50, () => ({ app })) : {}),
    ...chance.maybe(every ? 0 : 10, () => ({ mark })),
  };
}

function healthOf(chance, { protocol, six, port }) {
  const every = chance.of(['500ms', '1s', '2s']);
  if (protocol === 'sctp') return { misc: 'request -p {address} {port}', interval: every };
  if (port === 53 && chance.percent(50)) return { dns: { name: 'www.lab' }, interval: every };
  const url = `http://${six ? '[{address}]' : '{address}'}:{port}/`;
  return chance.of([
    { ping: '1s', interval: every },
    ...(protocol === 'udp'
      ? [{ udp: '1s', interval: every }]
      : [
          { tcp: '1s', interval: every },
          { tcp: '1s', interval: every, inhibit: true },
          { http: '/', interval: every },
          { http: { path: '/', host: 'www.example.com', status: 200 }, interval: every },
          { misc: `curl -s -g -m 1 -o /dev/null ${url}`, interval: every },
        ]),
  ]);
}

function vrrpOf(chance, { six, twoArms, local, moves, moved }) {
  const version = six || chance.percent(40) ? 3 : 2;
  const common = {
    version,
    advert: chance.of(version === 3 ? ['200ms', '500ms', '1s'] : ['1s', '2s']),
    priorities: { lb1: 100, lb2: chance.percent(10) ? 100 : 90 },
    ...(version === 2 ? chance.maybe(30, () => ({ password: 'secret1' })) : {}),
    ...chance.maybe(25, () => ({ unicast: true })),
    ...chance.maybe(15, () => ({ preempt: false })),
    ...chance.maybe(15, () => ({ refresh: '5s' })),
    ...chance.maybe(20, () => ({ vmac: chance.of([true, 'xmit_base']) })),
  };
  const turned = { ...common, priorities: { lb1: 90, lb2: 100 } };
  const shares = moves.length > 1 && !twoArms && chance.percent(25);
  const vrrp = shares
    ? {
        ONE: { on: 'lan', id: 10, ...common, addresses: moves.slice(0, 1) },
        TWO: { on: 'lan', id: 20, ...turned, addresses: [...moves.slice(1), ...moved] },
      }
    : twoArms && moved.length > 0 && chance.percent(60)
      ? {
          VIP: { on: 'wan', id: 51, ...common, addresses: moves, sync: 'G' },
          GW: { on: 'lan', id: 52, ...common, addresses: moved, sync: 'G' },
        }
      : {
          VI: {
            on: twoArms ? chance.of(['lan', 'wan']) : 'lan',
            id: chance.from(1, 255),
            ...common,
            ...chance.maybe(20, () => ({ syncdaemon: true })),
            addresses: [...moves, ...moved],
          },
        };
  const fault = chance.of(chance.percent(70) ? FAULTS : LOSSES).replace('rs1', local ? 'lb2' : 'rs1');
  const more = {
    ...chance.maybe(15, () => ({ repeat: 2 })),
    ...chance.maybe(15, () => ({ flows: 8 })),
  };
  const scenario = [
    ...moves.map((contract) => ({ contract })),
    { fault: { inject: fault, service: moves[0], ...more } },
  ];
  return { vrrp, ...chance.maybe(40, () => ({ scenario })) };
}

/** Generates a lab deterministically from a seed. */
export function strangerOf(number) {
  const [made] = fc.sample(
    fc.gen().map((gen) => labOf(new Random(gen), number)),
    { seed: number, numRuns: 1 },
  );
  return made;
}
