import { getServicesWithSameMark, includesRealServerNode, parseRealServerKey } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { MultiPortEntry, RealServer, VirtualService } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { RawRealServer, RawService } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** Number of ports to test on a wildcard-port service whose real servers list none. */
const SAMPLE_PORT_COUNT = 2;
const CANDIDATE_PORTS = [80, 8080, 8000, 8008, 8081, 8888, 9000, 9090];

/** Resolves the table entry of a wildcard-port or firewall-mark service. Returns undefined for a normal service. */
export function resolveMultiPortEntry(
  resolver: Resolver,
  name: string,
  raw: RawService,
  nodes: readonly LabNode[],
): MultiPortEntry | undefined {
  const path = ['services', name];
  if (raw.port !== 0) return raw.mark === undefined ? undefined : { kind: 'mark', mark: raw.mark };
  if (raw.mark !== undefined)
    resolver.reportError(
      [...path, 'mark'],
      'a firewall mark cannot be combined with port 0; define one service with this mark for each port',
    );
  if (raw.persistence === undefined)
    resolver.reportError(
      [...path, 'port'],
      'port 0 matches every port of the VIP, which IPVS allows only with persistence; add persistence: 60s, or specify a port',
    );
  for (const [key, realServer] of Object.entries(raw.reals))
    if (parseRealServerKey(key).port !== undefined || (typeof realServer !== 'number' && realServer.port !== undefined))
      resolver.reportError(
        [...path, 'reals', key],
        "with port 0, packets keep their destination port; remove the real server's port",
      );
  return { kind: 'ports', requestPorts: chooseRequestPorts(resolver, name, raw, nodes) };
}

/**
 * Chooses the ports to test on a wildcard-port service: those that all real servers list, or else common ports, on
 * which the app is then started. Skips ports used by other services on the VIP.
 */
function chooseRequestPorts(
  resolver: Resolver,
  name: string,
  raw: RawService,
  nodes: readonly LabNode[],
): readonly number[] {
  const path = ['services', name];
  const protocol = raw.protocol ?? 'tcp';
  const app = getServiceApp({ app: raw.app ?? 'http', protocol });
  const realServers = nodes.filter((n) => includesRealServerNode(raw.reals, n.name));
  const others = Object.entries(resolver.raw.services ?? {}).filter(([other]) => other !== name);
  const otherVipPorts = others
    .filter(([, s]) => parseAddress(s.vip)?.text === parseAddress(raw.vip)?.text && (s.protocol ?? 'tcp') === protocol)
    .map(([, s]) => s.port);
  const servedPortLists = realServers
    .map((n) => n.serve.filter((s) => s.protocol === app.portKind).map((s) => s.port))
    .filter((ports) => ports.length > 0);
  if (servedPortLists.length > 0) {
    const common = (servedPortLists[0] ?? []).filter(
      (p) => servedPortLists.every((ports) => ports.includes(p)) && !otherVipPorts.includes(p),
    );
    if (common.length === 0)
      resolver.reportError(
        [...path, 'reals'],
        `clients have no port to connect to: no ${app.portKind} port is both served by all real servers and unused by other services on ${raw.vip}`,
        'key',
      );
    return common.length > 0 ? common : CANDIDATE_PORTS.slice(0, 1);
  }
  if (app.program === undefined || app.portLimits.some((limit) => 'singlePortKind' in limit))
    resolver.reportError(
      [...path, raw.app === undefined ? 'port' : 'app'],
      `port 0 is tested on several ports, but ${raw.app} cannot listen on more than one; use http, or specify a port`,
    );
  const usedPorts = new Set([
    ...otherVipPorts,
    ...others.flatMap(([, s]) => [
      s.port,
      ...Object.values(s.reals).flatMap((realServer) => getExplicitPort(realServer) ?? []),
    ]),
    ...realServers.flatMap((n) => n.serve.map((s) => s.port)),
  ]);
  // Ports of services on other VIPs can be shared if the app is the same.
  const free = CANDIDATE_PORTS.filter((p) => !usedPorts.has(p));
  return [...free, ...CANDIDATE_PORTS.filter((p) => !otherVipPorts.includes(p))].slice(0, SAMPLE_PORT_COUNT);
}

function getExplicitPort(realServer: RawRealServer): number | undefined {
  return typeof realServer === 'number' ? undefined : realServer.port;
}

/** Returns the port to list for a real server in a multi-port table entry. */
export function resolveTablePort(
  resolver: Resolver,
  path: YamlPath,
  {
    raw,
    entry,
    port,
  }: { readonly raw: RawService; readonly entry: MultiPortEntry | undefined; readonly port: number | undefined },
): Pick<RealServer, 'tablePort'> {
  if (entry === undefined) return {};
  if (entry.kind === 'ports' || port === undefined) return { tablePort: 0 };
  if (port !== raw.port && raw.persistence !== undefined)
    resolver.reportError(
      [...path, 'port'],
      `with both a mark and persistence, IPVS does not rewrite the destination port (${raw.port}); remove one of them`,
    );
  return { tablePort: raw.persistence === undefined ? port : 0 };
}

/** Reports one-packet scheduling where it has no effect. */
export function validateOnePacketScheduling(resolver: Resolver, name: string, raw: RawService): void {
  const { ops, protocol = 'tcp' } = raw;
  if (ops && protocol !== 'udp')
    resolver.reportError(
      ['services', name, 'ops'],
      `one-packet scheduling applies only to UDP, but service "${name}" is ${protocol.toUpperCase()}; set protocol: udp`,
    );
}

/** Settings that must match between services with the same mark, because they share one table entry. */
const SHARED_MARK_KEYS = [
  'mode',
  'scheduler',
  'hash',
  'persistence',
  'ops',
  'reals',
  'health',
  'quorum',
  'sorry',
] as const;

/** Serializes the settings that end up in the table entry, for comparison. */
function serializeSharedSettings(service: VirtualService): Readonly<Record<(typeof SHARED_MARK_KEYS)[number], string>> {
  const { mode, scheduler, hashesPort, persistence, ops, realServers, health, quorum, sorry } = service;
  const serialize = (value: unknown) => JSON.stringify(value) ?? '';
  return {
    mode,
    scheduler,
    hash: serialize(hashesPort),
    persistence: serialize(persistence),
    ops: serialize(ops),
    reals: serialize(realServers.map(({ port: _, ...rest }) => rest)),
    health: serialize(health),
    quorum: serialize(quorum),
    // The table entry does not include the sorry server's port either.
    sorry: serialize(sorry?.address),
  };
}

/**
 * Makes all services with the same mark check the same port. If the table lists real servers without a port, the shared
 * health check uses the port of the first service.
 */
export function applySharedHealthPort(services: readonly VirtualService[], service: VirtualService): VirtualService {
  const [first] = getServicesWithSameMark(services, service);
  const realServer = first?.realServers[0];
  const { health } = service;
  if (first === service || realServer?.tablePort !== 0 || !health || health.port !== undefined) return service;
  return { ...service, health: { ...health, port: realServer.port } };
}

/** Reports services that share a mark but have conflicting settings. */
export function validateFirewallMarks(resolver: Resolver, services: readonly VirtualService[]): void {
  for (const service of services) {
    const [first] = getServicesWithSameMark(services, service);
    if (!first || first === service || service.entry?.kind !== 'mark') continue;
    const settings = serializeSharedSettings(service);
    const firstSettings = serializeSharedSettings(first);
    const raw = resolver.raw.services?.[service.name];
    for (const key of SHARED_MARK_KEYS)
      if (settings[key] !== firstSettings[key])
        resolver.reportError(
          ['services', service.name, ...(raw?.[key] === undefined ? [] : [key])],
          `services with mark ${service.entry.mark} share one table entry, but "${first.name}" has ${key === 'reals' ? 'different real servers' : `a different ${key} setting`}; use the same for both`,
          raw?.[key] === undefined ? 'key' : 'value',
          { message: `"${first.name}" is declared here`, path: ['services', first.name] },
        );
  }
}
