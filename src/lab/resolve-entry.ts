import { appOf } from '../apps/index.ts';
import { marked } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { MultiPortEntry, RealServer, Service } from '../model/service.ts';
import { modes, modesThat } from '../modes/index.ts';
import { parseAddress } from '../net/cidr.ts';
import type { RawRealServer, RawService } from './raw-service.ts';
import { isAmong, partsOf } from './real-key.ts';
import type { Resolver } from './resolver.ts';
import type { YamlPath } from './source.ts';

/** Number of ports to test on a wildcard-port service whose real servers list none. */
const ASKED = 2;
const USUAL = [80, 8080, 8000, 8008, 8081, 8888, 9000, 9090];

/** Resolves the table entry of a wildcard-port or firewall-mark service. Returns undefined for a normal service. */
export function entryOf(
  r: Resolver,
  name: string,
  raw: RawService,
  nodes: readonly LabNode[],
): MultiPortEntry | undefined {
  const path = ['services', name];
  if (raw.port !== 0) return raw.mark === undefined ? undefined : { kind: 'mark', mark: raw.mark };
  if (raw.mark !== undefined)
    r.wrong(
      [...path, 'mark'],
      'a firewall mark cannot be combined with port 0; define one service with this mark for each port',
    );
  if (raw.persistence === undefined)
    r.wrong(
      [...path, 'port'],
      'port 0 matches every port of the VIP, which IPVS allows only with persistence; add persistence: 60s, or specify a port',
    );
  for (const [key, real] of Object.entries(raw.reals))
    if (partsOf(key).port !== undefined || (typeof real !== 'number' && real.port !== undefined))
      r.wrong(
        [...path, 'reals', key],
        "with port 0, packets keep their destination port; remove the real server's port",
      );
  return { kind: 'ports', asked: portsAsked(r, name, raw, nodes) };
}

/**
 * Chooses the ports to test on a wildcard-port service: those that all real servers list, or else common ports, on
 * which the app is then started. Skips ports used by other services on the VIP.
 */
function portsAsked(r: Resolver, name: string, raw: RawService, nodes: readonly LabNode[]): readonly number[] {
  const path = ['services', name];
  const protocol = raw.protocol ?? 'tcp';
  const app = appOf({ app: raw.app ?? 'http', protocol });
  const reals = nodes.filter((n) => isAmong(raw.reals, n.name));
  const others = Object.entries(r.raw.services ?? {}).filter(([other]) => other !== name);
  const beside = others
    .filter(([, s]) => parseAddress(s.vip)?.text === parseAddress(raw.vip)?.text && (s.protocol ?? 'tcp') === protocol)
    .map(([, s]) => s.port);
  const listed = reals
    .map((n) => n.serve.filter((s) => s.protocol === app.word).map((s) => s.port))
    .filter((ports) => ports.length > 0);
  if (listed.length > 0) {
    const common = (listed[0] ?? []).filter((p) => listed.every((ports) => ports.includes(p)) && !beside.includes(p));
    if (common.length === 0)
      r.wrong(
        [...path, 'reals'],
        `clients have no port to connect to: no ${app.word} port is both served by all real servers and unused by other services on ${raw.vip}`,
        'key',
      );
    return common.length > 0 ? common : USUAL.slice(0, 1);
  }
  if (app.program === undefined || app.bounds.some((b) => 'alone' in b))
    r.wrong(
      [...path, raw.app === undefined ? 'port' : 'app'],
      `port 0 is tested on several ports, but ${raw.app} cannot listen on more than one; use http, or specify a port`,
    );
  const taken = new Set([
    ...beside,
    ...others.flatMap(([, s]) => [s.port, ...Object.values(s.reals).flatMap((real) => portOf(real) ?? [])]),
    ...reals.flatMap((n) => n.serve.map((s) => s.port)),
  ]);
  // Ports of services on other VIPs can be shared if the app is the same.
  const free = USUAL.filter((p) => !taken.has(p));
  return [...free, ...USUAL.filter((p) => !beside.includes(p))].slice(0, ASKED);
}

function portOf(real: RawRealServer): number | undefined {
  return typeof real === 'number' ? undefined : real.port;
}

/** Returns the port to list for a real server in a multi-port table entry. */
export function listedPort(
  r: Resolver,
  path: YamlPath,
  {
    raw,
    entry,
    port,
  }: { readonly raw: RawService; readonly entry: MultiPortEntry | undefined; readonly port: number | undefined },
): Pick<RealServer, 'listed'> {
  if (entry === undefined) return {};
  if (entry.kind === 'ports' || port === undefined) return { listed: 0 };
  if (port !== raw.port && raw.persistence !== undefined)
    r.wrong(
      [...path, 'port'],
      `with both a mark and persistence, IPVS does not rewrite the destination port (${raw.port}); remove one of them`,
    );
  return { listed: raw.persistence === undefined ? port : 0 };
}

/** Reports one-packet scheduling where it has no effect, or where no reply could come back. */
export function reportOps(r: Resolver, name: string, raw: RawService): void {
  if (!raw.ops) return;
  const path = ['services', name, 'ops'];
  if ((raw.protocol ?? 'tcp') !== 'udp')
    r.wrong(path, `one-packet scheduling applies only to UDP, but service "${name}" is TCP; add protocol: udp`);
  const used = Object.values(raw.reals).map((real) => (typeof real === 'number' ? raw.mode : (real.mode ?? raw.mode)));
  const mode = used.find((m) => modes[m].wire.reply === 'director');
  const replies = !appOf({ app: raw.app ?? 'http', protocol: 'udp' }).oneWay;
  if (mode !== undefined && replies)
    r.wrong(
      path,
      `one-packet scheduling keeps no connection entry, which ${mode} needs to translate replies; use ${modesThat((m) => m.wire.reply === 'others', 'or')}`,
    );
}

/** Settings that must match between services with the same mark, because they share one table entry. */
const SHARED = ['mode', 'scheduler', 'hash', 'persistence', 'ops', 'reals', 'health', 'quorum', 'sorry'] as const;

/** Serializes the settings that end up in the table entry, for comparison. */
function shared(s: Service): Readonly<Record<(typeof SHARED)[number], string>> {
  const { mode, scheduler, hashesPort, persistence, ops, reals, health, quorum, sorry } = s;
  const words = (value: unknown) => JSON.stringify(value) ?? '';
  return {
    mode,
    scheduler,
    hash: words(hashesPort),
    persistence: words(persistence),
    ops: words(ops),
    reals: words(reals.map(({ port: _, ...rest }) => rest)),
    health: words(health),
    quorum: words(quorum),
    // The table entry does not include the sorry server's port either.
    sorry: words(sorry?.address),
  };
}

/**
 * Makes all services with the same mark check the same port. If the table lists real servers without a port, the shared
 * health check uses the port of the first service.
 */
export function withSharedCheck(services: readonly Service[], service: Service): Service {
  const [first] = marked(services, service);
  const real = first?.reals[0];
  const { health } = service;
  if (first === service || real?.listed !== 0 || !health || health.port !== undefined) return service;
  return { ...service, health: { ...health, port: real.port } };
}

/** Reports services that share a mark but have conflicting settings. */
export function reportMarks(r: Resolver, services: readonly Service[]): void {
  for (const service of services) {
    const [first] = marked(services, service);
    if (!first || first === service || service.entry?.kind !== 'mark') continue;
    const [own, other] = [shared(service), shared(first)];
    const raw = r.raw.services?.[service.name];
    for (const key of SHARED)
      if (own[key] !== other[key])
        r.wrong(
          ['services', service.name, ...(raw?.[key] === undefined ? [] : [key])],
          `services with mark ${service.entry.mark} share one table entry, but "${first.name}" has ${key === 'reals' ? 'different real servers' : `a different ${key} setting`}; use the same for both`,
          raw?.[key] === undefined ? 'key' : 'value',
          { message: `"${first.name}" is declared here`, path: ['services', first.name] },
        );
  }
}
