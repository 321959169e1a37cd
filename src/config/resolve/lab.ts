import { fail, ok, type Result } from '../../core/errors/result.ts';
import { withDerivedServices } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatSubnet } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey, parseTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import { markCustomServers } from '../containers.ts';
import { type Diagnostic, DiagnosticCollector } from '../diagnostic.ts';
import { matchesLabService, readCustomConfigs } from '../keepalived/custom-configs.ts';
import { validateSchema } from '../load.ts';
import type { RawLab } from '../schema/lab.ts';
import type { LabSource } from '../source.ts';
import { resolveBlackBoxService, validateNodePorts } from './app.ts';
import { crossCheck, validateModel } from './cross-check.ts';
import { validateSegmentMtus } from './links.ts';
import { resolveBuilds, resolveNode } from './node.ts';
import { type ReferencedFileReader, Resolver, type ResolverOptions } from './resolver.ts';
import { resolveRouting } from './routing.ts';
import { applySharedHealthPort, resolveService } from './service.ts';
import { resolveSnat } from './snat.ts';
import { resolveSteps } from './step.ts';
import { addCustomSettings, addSyncGroupContenders, resolveVrrp } from './vrrp.ts';

/** Options that the caller gives in addition to the lab file. */
export interface LabOverrides extends ResolverOptions {
  /** The name of the running instance. Defaults to the lab name. */
  readonly name?: string | undefined;
  /** Adds what a node needs besides its entry in the lab file. */
  readonly completeNode?: (node: LabNode) => LabNode;
}

/**
 * Validates a parsed lab file and builds the model. On failure, returns all syntax, schema and semantic errors
 * together.
 */
export function resolveLab(
  source: LabSource,
  readFile: ReferencedFileReader,
  { name, completeNode = (node) => node, ...options }: LabOverrides = {},
): Result<Lab, readonly Diagnostic[]> {
  const diagnostics = new DiagnosticCollector(source.file);
  diagnostics.merge(source.diagnostics);
  // The values that a duplicate key overrides may have errors too.
  const shadowed = source.shadowed && resolveLab(source.shadowed.source, readFile, options);
  for (const diagnostic of shadowed?.ok === false ? shadowed.error : [])
    if (source.shadowed?.has(diagnostic)) diagnostics.add(() => diagnostic);
  const { raw, dropped } = validateSchema(source, diagnostics);
  if (!raw) return fail(diagnostics.list());
  const resolver = new Resolver(raw, source, readFile, { dropped, diagnostics }, options);
  const resolveEach = <R, T>(section: string, entries: Record<string, R> = {}, resolve: EntryResolver<R, T>) =>
    Object.entries(entries).flatMap(([key, value]) => resolve(resolver.at(section, key), key, value) ?? []);
  resolver.resolveSegments();
  validateSegmentMtus(resolver);
  const { nodes } = resolver;
  nodes.push(...Object.keys(raw.nodes).map((node) => completeNode(resolveNode(resolver, node))));
  const services = resolveEach('services', raw.services, resolveService);
  for (const node of nodes) validateNodePorts(resolver, node, services);
  const blackBoxServices = resolveEach('services', raw.blackBoxServices, resolveBlackBoxService);
  const instances = resolveEach('vrrp', raw.vrrp, (...entry) =>
    resolveVrrp(...entry, [...services, ...blackBoxServices]),
  );
  const vrrp = addCustomSettings(addSyncGroupContenders(instances), nodes);
  const snat = resolveEach('snat', raw.snat, (...entry) => resolveSnat(...entry, vrrp));
  const { ospf, bgp, staticDomains } = resolveRouting(resolver, { services, vrrp });
  crossCheck(resolver, { nodes, services, snat, vrrp, ospf, bgp, staticDomains });
  const untested = resolveUntested(resolver.at('untested'), services);
  const builds = resolveBuilds(resolver);
  const scenario = resolveSteps(resolver, { nodes, services, blackBoxServices, snat, vrrp, ospf, bgp });
  if (diagnostics.count > 0) return fail(diagnostics.list());
  const { timeouts } = raw;
  const lab = withDerivedServices<Lab>({
    name: name ?? raw.lab,
    lab: raw.lab,
    source: raw.source ?? '',
    segments: [...resolver.segments].map(([segment, subnets]) => {
      const mtu = resolver.mtus.get(segment);
      return { name: segment, subnets: subnets.map(formatSubnet), ...(mtu && { mtu }) };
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
    ...(raw.clock && { clock: raw.clock }),
    ...resolveCaveats(raw, nodes),
    ...(builds && { builds }),
    ...(raw.lint_ignore && { lintSuppressions: Object.fromEntries(Object.entries(raw.lint_ignore)) }),
    ...(untested.length > 0 && { untestedServices: untested }),
    ...(timeouts && {
      timeouts: {
        tcpMs: durationToMs(timeouts.tcp),
        finMs: durationToMs(timeouts.fin),
        udpMs: durationToMs(timeouts.udp),
      },
    }),
  });
  validateModel(resolver, lab);
  return diagnostics.count > 0 ? fail(diagnostics.list()) : ok({ ...lab, services: inheritDpvsOptions(resolver, lab) });
}

/** Resolves one named entry of a section. Returns undefined if nothing usable is left of it. */
type EntryResolver<Raw, T> = (scope: Resolver, name: string, raw: Raw) => T | undefined;

/** Returns whether nothing configures a director: it is manual, and has no script or program either. */
function isLeftToUser(nodes: Lab['nodes']): boolean {
  return getDirectors({ nodes }).some(({ manual, setup, programs }) => manual && !setup && !programs);
}

/** Adds the settings that drivers override to the caveats of the lab file. */
function resolveCaveats({ caveats }: RawLab, nodes: Lab['nodes']): Pick<Lab, 'caveats'> {
  const overrides = new Set(nodes.flatMap((node) => (node.driver && getDriver(node).listOverrides?.(node)) ?? []));
  if (overrides.size === 0) return caveats ? { caveats } : {};
  return { caveats: { ...caveats, replaced: [...(caveats?.replaced ?? []), ...overrides] } };
}

/** Resolves the `untested` list to IPVS table notation. */
function resolveUntested(scope: Resolver, services: readonly VirtualService[]): readonly string[] {
  return scope.listItems(scope.raw.untested).flatMap(([text, item]) => {
    const entry = parseTableEntryKey(text);
    if (!entry) return [];
    const label = formatTableEntryKey(entry);
    const tested = services.find((s) => formatTableEntryKey(getTableEntryKey(s)) === label);
    if (tested) item.reject(`${label} is already tested as service "${tested.name}"; remove one of the two`);
    return label;
  });
}

/**
 * Completes the services with the options of a custom keepalived.conf that need nothing from clients or real servers.
 * They are then checked as if the lab file had them. A key in the lab file takes precedence.
 */
function inheritDpvsOptions({ raw }: Resolver, lab: Lab): readonly VirtualService[] {
  const directors = lab.nodes.filter((n) => n.keepalived && n.driver && getDriver(n).keepalivedFork);
  const [config] = directors[0] ? readCustomConfigs({ ...lab, scenario: [] }, '').directors.values() : [];
  return lab.services.map((service) => {
    const own = raw.services?.[service.name];
    const { synproxy, establishedTimeoutMs, expiresQuiescent } =
      config?.services.find((s) => matchesLabService(s, service))?.dpvs ?? {};
    return {
      ...(synproxy && own?.synproxy === undefined ? { synproxy } : {}),
      ...(expiresQuiescent && own?.expire_quiescent === undefined ? { expiresQuiescent } : {}),
      ...(establishedTimeoutMs ? { establishedTimeoutMs } : {}),
      ...service,
    };
  });
}
