import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { withDerivedServices } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findSyncLink, getDirectors, getRoutingDomains } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatSubnet } from '../../core/net/cidr.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey, parseTableEntryKey } from '../../programs/drivers/table-entry.ts';
import { markCustomServers } from '../containers.ts';
import type { LabErrors } from '../load.ts';
import type { RawLab } from '../schema/lab.ts';
import { resolveBlackBoxService, validateNodePorts } from './app.ts';
import { crossCheck, validateModel } from './cross-check.ts';
import { resolveSegments } from './links.ts';
import { resolveBuilds, resolveNode } from './node.ts';
import { type LabOverrides, type ReferencedFileReader, Resolver } from './resolver.ts';
import { resolveRouting } from './routing.ts';
import { applySharedHealthPort, resolveService } from './service.ts';
import { resolveSnat } from './snat.ts';
import { resolveSteps } from './step.ts';
import { addSyncGroupEffects, resolveVrrp } from './vrrp.ts';

/** Builds the model around the nodes of a resolver. `completeInstance` adds what a lab file cannot say. */
export function resolveModel(
  resolver: Resolver,
  completeInstance = (instance: VrrpInstance) => instance,
): Result<Lab, readonly Diagnostic[]> {
  const { raw, errors, options } = resolver;
  resolveSections(resolver, completeInstance);
  const { nodes, services, blackBoxServices, snat, vrrp, ospf, bgp, staticDomains } = resolver.lab;
  const untested = resolveUntested(resolver.at('untested'));
  const builds = resolveBuilds(resolver);
  const scenario = resolveSteps(resolver);
  if (errors.count > 0) return fail(errors.list());
  const { timeouts } = raw;
  const lab = withDerivedServices<Lab>({
    name: options.name ?? raw.lab,
    lab: raw.lab,
    source: raw.source ?? '',
    ...(raw.inventory && resolver.at('inventory').readUserFile(raw.inventory) && { inventory: raw.inventory }),
    segments: [...resolver.segments].map(([segment, subnets]) => {
      const mtu = resolver.mtus.get(segment);
      const moveDelayMs = resolver.moveDelaysMs.get(segment);
      return {
        name: segment,
        subnets: subnets.map(formatSubnet),
        ...(mtu && { mtu }),
        ...(moveDelayMs && { cloud: { moveDelayMs } }),
      };
    }),
    nodes,
    services: services.map((s) => markCustomServers(applySharedHealthPort(services, s), nodes)),
    ...(blackBoxServices.length > 0 && { blackBoxServices }),
    ...((raw.unconfigured ?? isLeftToUser(nodes)) && { startsUnconfigured: true }),
    snat,
    vrrp,
    ospf,
    ...(bgp.length > 0 && { bgp }),
    ...(staticDomains.length > 0 && { staticDomains }),
    scenario,
    ...(raw.syncdaemon && { syncSegment: raw.syncdaemon }),
    ...(raw.clock && { clock: raw.clock }),
    ...(raw.max_outage !== undefined && { maxOutageMs: raw.max_outage }),
    ...resolveCaveats(raw, nodes),
    ...(builds && { builds }),
    ...(raw.lint_ignore && { lintSuppressions: Object.fromEntries(Object.entries(raw.lint_ignore)) }),
    ...(untested.length > 0 && { untestedServices: untested }),
    ...(timeouts && { timeouts: { tcpMs: timeouts.tcp, finMs: timeouts.fin, udpMs: timeouts.udp } }),
  });
  validateModel(resolver, lab);
  return errors.count > 0 ? fail(errors.list()) : ok(lab);
}

/** Returns a resolver that has resolved the segments and the nodes. `completeNode` adds what `raw` cannot say. */
export function resolveTopology(
  raw: RawLab,
  errors: LabErrors,
  readFile: ReferencedFileReader,
  overrides: LabOverrides,
  completeNode = (node: LabNode) => node,
) {
  const resolver = new Resolver(raw, errors, readFile, overrides);
  resolveSegments(resolver);
  resolver.lab.nodes = Object.keys(raw.nodes).map((name) => completeNode(resolveNode(resolver, name)));
  return resolver;
}

/** Resolves the named entries of a section. `resolve` returns undefined if nothing usable is left of one. */
function resolveEntries<Raw, T>(
  section: Resolver,
  entries: Record<string, Raw> = {},
  resolve: (scope: Resolver, name: string, raw: Raw) => T | undefined,
): readonly T[] {
  return Object.entries(entries).flatMap(([name, raw]) => resolve(section.at(name), name, raw) ?? []);
}

/** Resolves the services, VRRP instances, SNAT rules and routing domains. Each may refer to those before it. */
function resolveSections(resolver: Resolver, completeInstance: (instance: VrrpInstance) => VrrpInstance): void {
  const { raw, lab } = resolver;
  lab.services = resolveEntries(resolver.at('services'), raw.services, resolveService);
  for (const node of lab.nodes) validateNodePorts(resolver, node, lab.services);
  lab.blackBoxServices = resolveEntries(resolver.at('services'), raw.blackBoxServices, resolveBlackBoxService);
  const instances = resolveEntries(resolver.at('vrrp'), raw.vrrp, resolveVrrp);
  lab.vrrp = addSyncGroupEffects(instances.map(completeInstance));
  lab.snat = resolveEntries(resolver.at('snat'), raw.snat, resolveSnat);
  resolveRouting(resolver);
  validateSyncSegment(resolver);
  validateDrains(resolver);
  crossCheck(resolver);
}

function validateSyncSegment(resolver: Resolver): void {
  const { syncdaemon: segment, vrrp = {} } = resolver.raw;
  if (segment === undefined) return;
  const reject = (message: string) => resolver.reject('syncdaemon', message);
  if (Object.keys(vrrp).length > 0 && getRoutingDomains(resolver.lab).length === 0)
    reject('this key is for directors behind routers; set `syncdaemon: true` on the VRRP instance');
  for (const node of getDirectors(resolver)) {
    if (getDriver(node).ports) reject(`"${node.name}" runs DPVS, which has no sync daemon`);
    else if (!findSyncLink(node, segment)) reject(`"${node.name}" has no IPv4 address on segment "${segment}"`);
  }
}

function validateDrains(resolver: Resolver): void {
  const routed = getRoutingDomains(resolver.lab).flatMap(({ members }) => members);
  for (const { name, drain } of resolver.nodes) {
    if (!drain) continue;
    const scope = resolver.at('nodes', name);
    if (!resolver.nodes.some((node) => node.name === drain.node))
      scope.reject(['drain', 'on'], `unknown node "${drain.node}"`);
    if (!routed.includes(name) && !resolver.isIncomplete('services'))
      scope.rejectKey('drain', 'drain applies to a director that gets its traffic by BGP, OSPF or a static ECMP route');
  }
}

/** Returns whether nothing configures a director: it is manual, and has no script or program either. */
function isLeftToUser(nodes: Lab['nodes']): boolean {
  const manual = getDirectors({ nodes }).filter((node) => node.manual);
  return manual.some(({ setup, restore, programs }) => !setup && !restore && !programs);
}

/** Adds the settings that drivers override to the caveats of the lab file. */
function resolveCaveats({ caveats }: RawLab, nodes: Lab['nodes']): Pick<Lab, 'caveats'> {
  const overrides = new Set(nodes.flatMap((node) => (node.driver && getDriver(node).listOverrides?.(node)) ?? []));
  if (overrides.size === 0) return caveats ? { caveats } : {};
  return { caveats: { ...caveats, replaced: [...(caveats?.replaced ?? []), ...overrides] } };
}

/** Resolves the `untested` list to IPVS table notation. */
function resolveUntested(scope: Resolver): readonly string[] {
  return scope.listItems(scope.raw.untested).flatMap(([text, item]) => {
    const entry = parseTableEntryKey(text);
    if (!entry) return [];
    const label = formatTableEntryKey(entry);
    const tested = scope.lab.services.find((s) => formatTableEntryKey(getTableEntryKey(s)) === label);
    if (tested) item.reject(`${label} is already tested as service "${tested.name}"; remove one of the two`);
    return label;
  });
}
