import type { Driver, DriverLabView, UnsupportedServiceFeature } from '../drivers/driver.ts';
import { carriers, driverOf } from '../drivers/index.ts';
import {
  addressesOf,
  byMode,
  directors,
  familyOf,
  innerFamily,
  linkBeside,
  linkTo,
  lipsOf,
  realName,
  segmentOf,
} from '../model/lookup.ts';
import type { LabNode, Lip } from '../model/node.ts';
import type { RealServer, Service } from '../model/service.ts';
import { modes, modesThat } from '../modes/index.ts';
import { reportMarks } from './resolve-entry.ts';
import type { Resolver } from './resolver.ts';
import type { YamlPath } from './source.ts';

/**
 * Reports errors that involve several sections, such as a VIP that no director announces or an unmet mode requirement.
 */
export function crossCheck(
  r: Resolver,
  nodes: readonly LabNode[],
  services: readonly Service[],
  { snat, vrrp, ospf, bgp = [] }: Pick<DriverLabView, 'snat' | 'vrrp' | 'ospf' | 'bgp'>,
): void {
  const announcing = [...vrrp, ...ospf, ...bgp];
  const balancers = nodes.filter((n) => n.kind === 'director');
  for (const service of services) {
    const path = ['services', service.name];
    const announcers = announcing.filter((v) => v.services.includes(service.name));
    if (balancers.length === 0 && !r.incomplete('nodes'))
      r.wrong(path, `service "${service.name}" has no director; add a node of kind director`, 'key');
    if (
      announcers.length === 0 &&
      balancers.length > 1 &&
      !['vrrp', 'ospf', 'bgp'].some((section) => r.incomplete(section))
    ) {
      r.wrong(
        [...path, 'vip'],
        `no director announces VIP ${service.vip}: the lab has ${balancers.length} directors, but no vrrp, ospf or bgp entry lists service "${service.name}"`,
      );
    }
    const related = { message: `service "${service.name}" is declared here`, path };
    for (const { name, message } of withoutLip(service, balancers)) r.wrong(['nodes', name], message, 'key', related);
    reportLips(r, service, balancers);
    if (service.health?.probe.kind === 'custom' && balancers.every((d) => d.keepalived === undefined))
      r.wrong(
        [...path, 'health', 'custom'],
        'no director has a custom keepalived.conf to define these checks; add keepalived: to a director, or use another health check',
        'key',
      );
    for (const { real, message } of byMode(service).flatMap((part) => apart(part, balancers, nodes)))
      r.wrong(
        [...path, ...(real.mode === undefined ? [] : ['reals', realName(real)]), 'mode'],
        message,
        'value',
        related,
      );
    for (const driver of carriers(nodes))
      for (const { key, real, why } of [...unsupported(driver, service), ...driver.refuses(service, services)])
        r.wrong(
          [...path, ...(real === undefined ? [] : ['reals', real]), key],
          why,
          'value',
          key === 'mode' ? related : undefined,
        );
  }
  reportMarks(r, services);
  reportChecksums(r, services);
  reportRefused(r, balancers, { nodes, services, snat, vrrp, ospf, bgp });
  if (
    (services.length > 0 || r.incomplete('services')) &&
    !r.incomplete('nodes') &&
    !nodes.some((n) => n.kind === 'client')
  )
    r.wrong(['nodes'], 'the lab has no client; add a node of kind client', 'key');
  for (const client of nodes.filter((n) => n.kind === 'client' && n.setup === undefined && n.container === undefined))
    if (addressesOf(client).length === 0 && !r.isDropped(`nodes.${client.name}`) && !isPlaced(r, client.name))
      r.wrong(['nodes', client.name], `client "${client.name}" has no address, so it cannot send requests`, 'key');
}

/** Returns whether the lab file gives a node an address on any segment. Invalid addresses are reported elsewhere. */
function isPlaced(r: Resolver, node: string): boolean {
  const written: Readonly<Record<string, unknown>> = r.raw.nodes[node] ?? {};
  return [...r.segments.keys()].some((s) => written[s] !== undefined && written[s] !== 'none');
}

/**
 * Reports real servers that would receive GRE both with and without a checksum. A Linux tunnel accepts only one of the
 * two.
 */
function reportChecksums(r: Resolver, services: readonly Service[]): void {
  const wrapped = services.filter((s) => s.tunnel?.kind === 'gre');
  for (const [i, service] of wrapped.entries()) {
    const shares = (other: Service) =>
      service.reals.find((real) => other.reals.some((o) => o.address === real.address));
    const other = wrapped.slice(0, i).find((o) => o.tunnel?.checksum !== service.tunnel?.checksum && shares(o));
    if (other)
      r.wrong(
        ['services', service.name, 'tunnel'],
        `${shares(other)?.node} receives GRE ${other.tunnel?.checksum ? 'with' : 'without'} a checksum for service "${other.name}" and drops packets that do not match; use the same tunnel settings for both services`,
      );
  }
}

/** Reports each feature that a director's driver does not support, without duplicates. */
function reportRefused(r: Resolver, balancers: readonly LabNode[], parts: DriverLabView): void {
  const reported = new Set<string>();
  for (const { path, why } of balancers.flatMap((node) => driverOf(node).refusesOf(parts, node))) {
    const key = JSON.stringify([path, why]);
    if (!reported.has(key)) r.wrong(path, why, 'key');
    reported.add(key);
  }
}

/** Returns the directors that lack a LIP for a service whose mode needs one. */
function withoutLip(service: Service, balancers: readonly LabNode[]): readonly { name: string; message: string }[] {
  const { mode, name } = service;
  const family = innerFamily(service);
  if (!modes[mode].needsLips) return [];
  return balancers
    .filter((d) => !d.manual && !d.lips.some((l) => familyOf(l.address) === family))
    .map((d) => ({
      name: d.name,
      message: `director "${d.name}" has no ${family === 6 ? 'IPv6 ' : ''}LIP, but service "${name}" uses ${mode}; add lips: [ADDRESS] on the real servers' segment`,
    }));
}

/** Reports service LIPs that no director has, and directors that have none of the service's LIPs. */
function reportLips(r: Resolver, service: Service, balancers: readonly LabNode[]): void {
  const { name, mode, lips } = service;
  if (lips === undefined || r.incomplete('nodes')) return;
  const path = ['services', name, 'lips'];
  if (!modes[mode].needsLips) {
    r.wrong(path, `${mode} does not use LIPs; only ${modesThat((m) => m.needsLips, 'and')} does`, 'key');
    return;
  }
  const family = innerFamily(service);
  const known = balancers.flatMap((d) => d.lips.map((l) => l.address)).filter((l) => familyOf(l) === family);
  const unknown = lips.filter((lip) => !known.includes(lip));
  for (const lip of unknown)
    r.wrong(
      [...path, lips.indexOf(lip)],
      familyOf(lip) === family
        ? `${lip} is not a LIP of any director${known.length > 0 ? `; the LIPs are ${known.join(', ')}` : ''}`
        : `${lip} does not match the real servers' address family (IPv${family})`,
    );
  const idle = balancers.filter((d) => !d.manual && d.lips.length > 0 && lipsOf(d, service).length === 0);
  if (unknown.length === 0)
    for (const director of idle)
      r.wrong(
        path,
        `director "${director.name}" has none of these LIPs; list at least one LIP of each director`,
        'key',
      );
}

/** Finds real servers that a director cannot reach at layer 2, if the mode requires a shared segment. */
function apart(
  { mode, reals }: Service,
  balancers: readonly LabNode[],
  nodes: readonly LabNode[],
): readonly { readonly real: RealServer; readonly message: string }[] {
  if (!modes[mode].needsSegment) return [];
  const others = modesThat((m) => m.wire.target === 'vip' && !m.needsSegment, 'or');
  const wires = (name: string) => nodes.find((n) => n.name === name)?.interfaces.map((i) => i.segment) ?? [];
  return reals.flatMap((real) =>
    balancers
      .filter((d) => {
        const link = linkBeside(d, real.address);
        // A device route may point at a different segment.
        return !link || !(linkTo(d, real.address) || wires(real.node).includes(segmentOf(d, link)));
      })
      .map((d) => {
        const shared = wires(d.name).find((wire) => wires(real.node).includes(wire));
        const why =
          shared === undefined
            ? `shares no segment with ${real.node} (${real.address}); use ${others}, or put both on one segment`
            : `is not on the subnet of ${real.node} (${real.address}) and would send its packets to a router; give it an address on that subnet, or a route: { ${real.address}/${familyOf(real.address) === 4 ? 32 : 128}: ${shared} }`;
        return { real, message: `in ${mode} mode the director rewrites only MAC addresses, but "${d.name}" ${why}` };
      }),
  );
}

/** Finds the options of a service that a driver does not support. */
function unsupported(driver: Driver, service: Service): readonly UnsupportedServiceFeature[] {
  const { name, modes: forwards, families, schedulers, protocols } = driver;
  const asked = [
    { key: 'mode', word: `mode ${service.mode}`, can: forwards.includes(service.mode), list: forwards },
    { key: 'vip', word: `IPv${familyOf(service.vip)}`, can: families.includes(familyOf(service.vip)), list: families },
    {
      key: 'scheduler',
      word: `scheduler ${service.scheduler}`,
      can: schedulers.includes(service.scheduler),
      list: schedulers,
    },
    { key: 'protocol', word: service.protocol, can: protocols.includes(service.protocol), list: protocols },
  ] as const;
  return asked
    .filter((a) => !a.can)
    .map(({ key, word, list }) => ({
      key,
      why: `driver ${name} does not support ${word}; it supports ${list.join(', ')}`,
    }));
}

/** Reports settings that would otherwise be silently ignored. */
export function reportUnused(r: Resolver, nodes: readonly LabNode[], services: readonly Service[]): void {
  if (r.raw.driver !== undefined && !r.incomplete('nodes') && directors({ nodes }).length === 0)
    r.wrong(['driver'], 'driver has no effect: the lab has no director', 'key');
  if (r.incomplete('services')) return;
  if (r.raw.timeouts && services.length === 0)
    r.wrong(['timeouts'], 'timeouts have no effect: the lab has no service', 'key');
  for (const node of nodes.filter((n) => n.kind === 'director' && !n.manual))
    for (const [i, lip] of node.lips.entries()) reportIdleLip(r, ['nodes', node.name, 'lips', i], lip, services);
}

function reportIdleLip(r: Resolver, path: YamlPath, { address }: Lip, services: readonly Service[]): void {
  const fitting = services.filter((s) => modes[s.mode].needsLips && innerFamily(s) === familyOf(address));
  const ends = `, so LIP ${address} is never used`;
  if (fitting.length === 0)
    r.wrong(path, `no service uses ${modesThat((m) => m.needsLips, 'or')} over IPv${familyOf(address)}${ends}`);
  else if (!fitting.some((s) => s.lips === undefined || s.lips.includes(address)))
    r.wrong(path, `every service lists other LIPs${ends}`);
}
