import { fail, ok, type Result } from '../../core/errors/result.ts';
import { withDerivedServices } from '../../core/model/derived-services.ts';
import type { DriverName, PortBackend } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { KERNEL_PROGRAM, listStepFaults } from '../../core/model/step.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { formatTableEntryKey, getTableEntryKey, parseTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import { listNodePrograms, validateFaultProgram } from '../../nodes/faults/enumerate.ts';
import { explainIrreplaceableNode, markCustomServers } from '../containers.ts';
import { type Diagnostic, DiagnosticCollector } from '../diagnostic.ts';
import { validateSchema } from '../load.ts';
import type { RawLab } from '../schema/lab.ts';
import type { LabSource } from '../source.ts';
import { resolveBlackBoxService } from './app.ts';
import { crossCheck, reportUnusedSettings } from './cross-check.ts';
import { inheritDpvsOptions, validateClientAccess } from './dpvs-options.ts';
import { validateSegmentMtus } from './interfaces.ts';
import { resolveBuilds, resolveNode } from './node.ts';
import { validateNodePorts } from './ports.ts';
import { type BuildLocator, type ReferencedFileReader, Resolver } from './resolver.ts';
import { resolveRouting } from './routing.ts';
import { resolveService } from './service.ts';
import { resolveSnat } from './snat.ts';
import { resolveSteps } from './step.ts';
import { applySharedHealthPort } from './table-entry.ts';
import { addCustomSettings, addSyncGroupContenders, resolveVrrp } from './vrrp.ts';

/** Options that the caller gives in addition to the lab file. */
export interface LabOverrides {
  /** The name of the running instance. Defaults to the lab name. */
  readonly name?: string | undefined;
  /** The driver for directors that do not specify one. */
  readonly driver?: DriverName | undefined;
  /** The DPVS port backend for directors that do not specify one. */
  readonly dpvsPorts?: PortBackend | undefined;
  /** Locates custom builds. By default their paths are used as written. */
  readonly findBuild?: BuildLocator | undefined;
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
  { name, driver, dpvsPorts, findBuild, completeNode = (node) => node }: LabOverrides = {},
): Result<Lab, readonly Diagnostic[]> {
  const diagnostics = new DiagnosticCollector(source.file);
  diagnostics.merge(source.diagnostics);
  for (const diagnostic of validateShadowedValues(source, readFile, { name, driver, dpvsPorts, findBuild }))
    diagnostics.add(() => diagnostic);
  const { raw, dropped } = validateSchema(source, diagnostics);
  if (!raw) return fail(diagnostics.list());
  const resolver = new Resolver(raw, source, readFile, { dropped, diagnostics }, { driver, dpvsPorts, findBuild });
  resolver.resolveSegments();
  validateSegmentMtus(resolver);
  const nodes = Object.keys(raw.nodes).map((n) => completeNode(resolveNode(resolver, n)));
  const services = Object.keys(raw.services ?? {}).flatMap((s) => resolveService(resolver, s, nodes) ?? []);
  for (const node of nodes) validateNodePorts(resolver, node, services);
  const blackBoxServices = Object.keys(raw.blackBoxServices).flatMap(
    (s) => resolveBlackBoxService(resolver, s, nodes) ?? [],
  );
  const instances = Object.keys(raw.vrrp ?? {}).map((v) =>
    resolveVrrp(resolver, v, nodes, [...services, ...blackBoxServices]),
  );
  const vrrp = addCustomSettings(addSyncGroupContenders(instances), nodes);
  const snat = Object.keys(raw.snat ?? {}).flatMap((s) => resolveSnat(resolver, s, nodes, vrrp) ?? []);
  const { ospf, bgp, staticDomains } = resolveRouting(resolver, { nodes, services, vrrp });
  crossCheck(resolver, nodes, services, { snat, vrrp, ospf, bgp, staticDomains });
  reportUnusedSettings(resolver, nodes, services);
  const untested = resolveUntested(resolver, services);
  const builds = resolveBuilds(resolver);
  const scenario = resolveSteps(resolver, { nodes, services, blackBoxServices, snat, vrrp, ospf, bgp });
  if (diagnostics.count > 0) return fail(diagnostics.list());
  const { timeouts } = raw;
  const lab = withDerivedServices<Lab>({
    name: name ?? raw.lab,
    lab: raw.lab,
    source: raw.source ?? '',
    segments: [...resolver.segments].map(([segment, subnets]) => ({
      name: segment,
      subnets: subnets.map((s) => `${s.address.text}/${s.prefix}`),
      ...(resolver.mtus.has(segment) ? { mtu: resolver.mtus.get(segment) as number } : {}),
    })),
    nodes,
    services: services.map((s) => markCustomServers(applySharedHealthPort(services, s), nodes)),
    ...(blackBoxServices.length > 0 && { blackBoxServices }),
    ...((raw.unconfigured ?? isLeftToUser(nodes)) && { startsUnconfigured: true }),
    snat,
    vrrp,
    ospf,
    ...(bgp.length > 0 ? { bgp } : {}),
    ...(staticDomains.length > 0 && { staticDomains }),
    scenario,
    ...(raw.clock && { clock: raw.clock }),
    ...resolveCaveats(raw, nodes),
    ...(builds ? { builds } : {}),
    ...(raw.lint_ignore ? { lintSuppressions: resolveLintSuppressions(raw.lint_ignore) } : {}),
    ...(untested.length > 0 ? { untestedServices: untested } : {}),
    ...(timeouts
      ? {
          timeouts: {
            tcpMs: durationToMs(timeouts.tcp),
            finMs: durationToMs(timeouts.fin),
            udpMs: durationToMs(timeouts.udp),
          },
        }
      : {}),
  });
  validateImages(resolver, lab);
  validateProgramNames(resolver, lab);
  validateFaultPrograms(resolver, lab);
  validateClientAccess(resolver, lab);
  return diagnostics.count > 0 ? fail(diagnostics.list()) : ok({ ...lab, services: inheritDpvsOptions(resolver, lab) });
}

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

/** Returns the errors in values that a duplicate key overrides. */
function validateShadowedValues(
  { shadowed }: LabSource,
  readFile: ReferencedFileReader,
  overrides: LabOverrides,
): readonly Diagnostic[] {
  const lab = shadowed && resolveLab(shadowed.source, readFile, overrides);
  return lab && !lab.ok ? lab.error.filter(shadowed.has) : [];
}

/** Reports nodes that cannot run an image of the user's. This needs the complete model. */
function validateImages(resolver: Resolver, lab: Lab): void {
  for (const node of lab.nodes) {
    const reason = node.container && explainIrreplaceableNode(lab, node);
    if (reason)
      resolver.reportError(['nodes', node.name, 'image'], `${node.name} cannot run an image: ${reason}`, 'key');
  }
}

/** Reports programs of the user's that have the name of one of lvslab's. This needs the complete model. */
function validateProgramNames(resolver: Resolver, lab: Lab): void {
  for (const { programs, ...node } of lab.nodes)
    for (const { name } of programs ?? [])
      if (name === KERNEL_PROGRAM || listNodePrograms(lab, node).includes(name))
        resolver.reportError(
          ['nodes', node.name, 'programs', name],
          `lvslab already runs "${name}" on ${node.name}; choose another name`,
          'key',
        );
}

/** Reports faults that target a program that does not run on the node. This needs the complete model. */
function validateFaultPrograms(resolver: Resolver, lab: Lab): void {
  for (const [i, step] of lab.scenario.entries())
    for (const error of listStepFaults(step).flatMap((fault) => validateFaultProgram(lab, fault) ?? [])) {
      const subPath = typeof resolver.raw.scenario?.[i]?.fault === 'string' ? [] : ['inject'];
      resolver.reportError(['scenario', i, 'fault', ...subPath], error);
    }
}

/** Resolves the `untested` list to IPVS table notation. */
function resolveUntested(resolver: Resolver, services: readonly VirtualService[]): readonly string[] {
  return (resolver.raw.untested ?? []).flatMap((text, i) => {
    const entry = parseTableEntryKey(text);
    if (!entry) return [];
    const label = formatTableEntryKey(entry);
    const testedService = services.find((s) => formatTableEntryKey(getTableEntryKey(s)) === label);
    if (testedService)
      resolver.reportError(
        ['untested', i],
        `${label} is already tested as service "${testedService.name}"; remove one of the two`,
      );
    return [label];
  });
}

/** Returns the lint rules that the lab suppresses, each with its reason. */
function resolveLintSuppressions(raw: NonNullable<RawLab['lint_ignore']>): NonNullable<Lab['lintSuppressions']> {
  return Object.fromEntries(Object.entries(raw).filter(([, reason]) => reason !== undefined));
}
