import {
  findDirectLink,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getLinkSegment,
  getNodeAddresses,
  getRealServerFamily,
  getRealServerName,
  getServiceLips,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode, Lip } from '../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import type { Driver, DriverLabView, UnsupportedServiceFeature } from '../../nodes/drivers/driver.ts';
import { getDriver, getDriversOrDefault } from '../../nodes/drivers/index.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';
import { validateFirewallMarks } from './table-entry.ts';

/**
 * Reports errors that involve several sections, such as a VIP that no director announces or an unmet mode requirement.
 */
export function crossCheck(
  resolver: Resolver,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
  { snat, vrrp, ospf, bgp = [], staticDomains = [] }: Omit<DriverLabView, 'nodes' | 'services'>,
): void {
  const allFailoverGroups = [...vrrp, ...ospf, ...bgp, ...staticDomains];
  const directorNodes = nodes.filter((n) => n.kind === 'director');
  for (const service of services) {
    const path = ['services', service.name];
    const failoverGroups = allFailoverGroups.filter((v) => v.services.includes(service.name));
    if (directorNodes.length === 0 && !resolver.isIncomplete('nodes'))
      resolver.reportError(path, `service "${service.name}" has no director; add a node of kind director`, 'key');
    if (
      failoverGroups.length === 0 &&
      directorNodes.length > 1 &&
      !directorNodes.some((d) => d.programs) &&
      !['vrrp', 'ospf', 'bgp'].some((section) => resolver.isIncomplete(section))
    ) {
      resolver.reportError(
        [...path, 'vip'],
        `no director announces VIP ${service.vip}: the lab has ${directorNodes.length} directors, but no vrrp, ospf or bgp entry lists service "${service.name}", no frr.conf or switch has a host route for it, and no director has programs that could move it`,
      );
    }
    const related = { message: `service "${service.name}" is declared here`, path };
    for (const { name, message } of findDirectorsWithoutLip(service, directorNodes))
      resolver.reportError(['nodes', name], message, 'key', related);
    validateServiceLips(resolver, service, directorNodes);
    if (service.health?.probe.kind === 'custom' && directorNodes.every((d) => d.keepalived === undefined))
      resolver.reportError(
        [...path, 'health', 'custom'],
        'no director has a custom keepalived.conf to define these checks; add keepalived: to a director, or use another health check',
        'key',
      );
    for (const { realServer, message } of splitServiceByMode(service).flatMap((part) =>
      findNonAdjacentServers(part, directorNodes, nodes),
    ))
      resolver.reportError(
        [...path, ...(realServer.mode === undefined ? [] : ['reals', getRealServerName(realServer)]), 'mode'],
        message,
        'value',
        related,
      );
    for (const driver of getDriversOrDefault(nodes))
      for (const { key, realServer, reason } of [
        ...findUnsupportedOptions(driver, service),
        ...driver.validateService(service, services),
      ])
        resolver.reportError(
          [...path, ...(realServer === undefined ? [] : ['reals', realServer]), key],
          reason,
          'value',
          key === 'mode' ? related : undefined,
        );
  }
  validateFirewallMarks(resolver, services);
  validateGreChecksums(resolver, services);
  validateDriverSupport(resolver, directorNodes, { nodes, services, snat, vrrp, ospf, bgp, staticDomains });
  if (
    (services.length > 0 || resolver.isIncomplete('services')) &&
    !resolver.isIncomplete('nodes') &&
    !nodes.some((n) => n.kind === 'client')
  )
    resolver.reportError(['nodes'], 'the lab has no client; add a node of kind client', 'key');
  for (const client of nodes.filter((n) => n.kind === 'client' && n.setup === undefined && n.container === undefined))
    if (
      getNodeAddresses(client).length === 0 &&
      !resolver.isInvalidEntry(`nodes.${client.name}`) &&
      !declaresAddress(resolver, client.name)
    )
      resolver.reportError(
        ['nodes', client.name],
        `client "${client.name}" has no address, so it cannot send requests`,
        'key',
      );
}

/** Returns whether the lab file gives a node an address on any segment. Invalid addresses are reported elsewhere. */
function declaresAddress(resolver: Resolver, node: string): boolean {
  const rawNode: Readonly<Record<string, unknown>> = resolver.raw.nodes[node] ?? {};
  return [...resolver.segments.keys()].some((s) => rawNode[s] !== undefined && rawNode[s] !== 'none');
}

/**
 * Reports real servers that would receive GRE both with and without a checksum. A Linux tunnel accepts only one of the
 * two.
 */
function validateGreChecksums(resolver: Resolver, services: readonly VirtualService[]): void {
  const greServices = services.filter((s) => s.tunnel?.kind === 'gre');
  for (const [i, service] of greServices.entries()) {
    const findSharedServer = (other: VirtualService) =>
      service.realServers.find((realServer) => other.realServers.some((o) => o.address === realServer.address));
    const other = greServices
      .slice(0, i)
      .find((o) => o.tunnel?.checksum !== service.tunnel?.checksum && findSharedServer(o));
    if (other)
      resolver.reportError(
        ['services', service.name, 'tunnel'],
        `${findSharedServer(other)?.node} receives GRE ${other.tunnel?.checksum ? 'with' : 'without'} a checksum for service "${other.name}" and drops packets that do not match; use the same tunnel settings for both services`,
      );
  }
}

/** Reports each feature that a director's driver does not support, without duplicates. */
function validateDriverSupport(resolver: Resolver, directorNodes: readonly LabNode[], parts: DriverLabView): void {
  const reported = new Set<string>();
  for (const { path, reason } of directorNodes.flatMap((node) => getDriver(node).validateDirector(parts, node))) {
    const key = JSON.stringify([path, reason]);
    if (!reported.has(key)) resolver.reportError(path, reason, 'key');
    reported.add(key);
  }
}

/** Returns the directors that lack a LIP for a service whose mode needs one. */
function findDirectorsWithoutLip(
  service: VirtualService,
  directorNodes: readonly LabNode[],
): readonly { name: string; message: string }[] {
  const { mode, name } = service;
  const family = getRealServerFamily(service);
  if (!modes[mode].needsLips) return [];
  return directorNodes
    .filter((d) => !d.manual && !d.lips.some((l) => getAddressFamily(l.address) === family))
    .map((d) => ({
      name: d.name,
      message: `director "${d.name}" has no ${family === 6 ? 'IPv6 ' : ''}LIP, but service "${name}" uses ${mode}; add lips: [ADDRESS] on the real servers' segment`,
    }));
}

/** Reports service LIPs that no director has, and directors that have none of the service's LIPs. */
function validateServiceLips(resolver: Resolver, service: VirtualService, directorNodes: readonly LabNode[]): void {
  const { name, mode, lips } = service;
  if (lips === undefined || resolver.isIncomplete('nodes')) return;
  const path = ['services', name, 'lips'];
  if (!modes[mode].needsLips) {
    resolver.reportError(
      path,
      `${mode} does not use LIPs; only ${describeMatchingModes((m) => m.needsLips, 'and')} does`,
      'key',
    );
    return;
  }
  const family = getRealServerFamily(service);
  const known = directorNodes
    .flatMap((d) => d.lips.map((l) => l.address))
    .filter((l) => getAddressFamily(l) === family);
  const unknown = lips.filter((lip) => !known.includes(lip));
  for (const lip of unknown)
    resolver.reportError(
      [...path, lips.indexOf(lip)],
      getAddressFamily(lip) === family
        ? `${lip} is not a LIP of any director${known.length > 0 ? `; the LIPs are ${known.join(', ')}` : ''}`
        : `${lip} does not match the real servers' address family (IPv${family})`,
    );
  const directorsWithoutLip = directorNodes.filter(
    (d) => !d.manual && d.lips.length > 0 && getServiceLips(d, service).length === 0,
  );
  if (unknown.length === 0)
    for (const director of directorsWithoutLip)
      resolver.reportError(
        path,
        `director "${director.name}" has none of these LIPs; list at least one LIP of each director`,
        'key',
      );
}

/** Finds real servers that a director cannot reach at layer 2, if the mode requires a shared segment. */
function findNonAdjacentServers(
  { mode, realServers }: VirtualService,
  directorNodes: readonly LabNode[],
  nodes: readonly LabNode[],
): readonly { readonly realServer: RealServer; readonly message: string }[] {
  if (!modes[mode].needsSegment) return [];
  const alternativeModes = describeMatchingModes((m) => m.forwardingPath.target === 'vip' && !m.needsSegment, 'or');
  const getSegments = (name: string) => nodes.find((n) => n.name === name)?.interfaces.map((i) => i.segment) ?? [];
  return realServers.flatMap((realServer) =>
    directorNodes
      .filter((d) => {
        const link = findDirectLink(d, realServer.address);
        // A device route may point at a different segment.
        return (
          !link ||
          !(findSubnetLink(d, realServer.address) || getSegments(realServer.node).includes(getLinkSegment(d, link)))
        );
      })
      .map((d) => {
        const shared = getSegments(d.name).find((segment) => getSegments(realServer.node).includes(segment));
        const reason =
          shared === undefined
            ? `shares no segment with ${realServer.node} (${realServer.address}); use ${alternativeModes}, or put both on one segment`
            : `is not on the subnet of ${realServer.node} (${realServer.address}) and would send its packets to a router; give it an address on that subnet, or a route: { ${realServer.address}/${getAddressFamily(realServer.address) === 4 ? 32 : 128}: ${shared} }`;
        return {
          realServer,
          message: `in ${mode} mode the director rewrites only MAC addresses, but "${d.name}" ${reason}`,
        };
      }),
  );
}

/** Finds the options of a service that a driver does not support. */
function findUnsupportedOptions(driver: Driver, service: VirtualService): readonly UnsupportedServiceFeature[] {
  const { name, modes: supportedModes, families, schedulers, protocols } = driver;
  const requested = [
    {
      key: 'mode',
      label: `mode ${service.mode}`,
      isSupported: supportedModes.includes(service.mode),
      supported: supportedModes,
    },
    {
      key: 'vip',
      label: `IPv${getAddressFamily(service.vip)}`,
      isSupported: families.includes(getAddressFamily(service.vip)),
      supported: families,
    },
    {
      key: 'scheduler',
      label: `scheduler ${service.scheduler}`,
      isSupported: schedulers.includes(service.scheduler),
      supported: schedulers,
    },
    {
      key: 'protocol',
      label: service.protocol,
      isSupported: protocols.includes(service.protocol),
      supported: protocols,
    },
  ] as const;
  return requested
    .filter((a) => !a.isSupported)
    .map(({ key, label, supported }) => ({
      key,
      reason: `driver ${name} does not support ${label}; it supports ${supported.join(', ')}`,
    }));
}

/** Reports settings that would otherwise be silently ignored. */
export function reportUnusedSettings(
  resolver: Resolver,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
): void {
  if (resolver.raw.driver !== undefined && !resolver.isIncomplete('nodes') && getDirectors({ nodes }).length === 0)
    resolver.reportError(['driver'], 'driver has no effect: the lab has no director', 'key');
  if (resolver.isIncomplete('services')) return;
  if (resolver.raw.timeouts && services.length === 0)
    resolver.reportError(['timeouts'], 'timeouts have no effect: the lab has no service', 'key');
  for (const node of nodes.filter((n) => n.kind === 'director' && !n.manual))
    for (const [i, lip] of node.lips.entries())
      reportUnusedLip(resolver, ['nodes', node.name, 'lips', i], lip, services);
}

function reportUnusedLip(
  resolver: Resolver,
  path: YamlPath,
  { address }: Lip,
  services: readonly VirtualService[],
): void {
  const lipServices = services.filter(
    (s) => modes[s.mode].needsLips && getRealServerFamily(s) === getAddressFamily(address),
  );
  const suffix = `, so LIP ${address} is never used`;
  if (lipServices.length === 0)
    resolver.reportError(
      path,
      `no service uses ${describeMatchingModes((m) => m.needsLips, 'or')} over IPv${getAddressFamily(address)}${suffix}`,
    );
  else if (!lipServices.some((s) => s.lips === undefined || s.lips.includes(address)))
    resolver.reportError(path, `every service lists other LIPs${suffix}`);
}
