import { entryName, entryWords, parseEntry } from '../drivers/entry.ts';
import { missesProgram } from '../faults/every.ts';
import type { Lab } from '../model/lab.ts';
import type { Service } from '../model/service.ts';
import type { DriverName, PortBackend } from '../model/words.ts';
import { ms } from '../net/duration.ts';
import { fail, ok, type Result } from '../result.ts';
import { crossCheck, reportUnused } from './cross-check.ts';
import { type Diagnostic, DiagnosticCollector } from './diagnostic.ts';
import { checkShape } from './load.ts';
import { resolveBgp } from './resolve-bgp.ts';
import { type BuildLocator, resolveBuilds } from './resolve-builds.ts';
import { withSharedCheck } from './resolve-entry.ts';
import { reportSegmentMtus } from './resolve-mtu.ts';
import { resolveNode } from './resolve-node.ts';
import { resolveOspf } from './resolve-ospf.ts';
import { reportPorts } from './resolve-ports.ts';
import { resolveService } from './resolve-service.ts';
import { resolveSnat } from './resolve-snat.ts';
import { resolveSteps } from './resolve-step.ts';
import { resolveVrrp, withRivals } from './resolve-vrrp.ts';
import { type ReferencedFileReader, Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { LabSource } from './source.ts';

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
}

/**
 * Validates a parsed lab file and builds the model. On failure, returns all syntax, schema and semantic errors
 * together.
 */
export function checkLab(
  source: LabSource,
  readBeside: ReferencedFileReader,
  { name, driver, dpvsPorts, findBuild }: LabOverrides = {},
): Result<Lab, readonly Diagnostic[]> {
  const mistakes = new DiagnosticCollector(source.file);
  mistakes.take(source.mistakes);
  for (const mistake of inEarlier(source, readBeside, { name, driver, dpvsPorts, findBuild }))
    mistakes.add(() => mistake);
  const { raw, dropped } = checkShape(source, mistakes);
  if (!raw) return fail(mistakes.all());
  const r = new Resolver(raw, source, readBeside, { dropped, mistakes }, { driver, dpvsPorts });
  r.readSegments();
  reportSegmentMtus(r);
  const nodes = Object.keys(raw.nodes).map((n) => resolveNode(r, n));
  const services = Object.keys(raw.services ?? {}).flatMap((s) => resolveService(r, s, nodes) ?? []);
  for (const node of nodes) reportPorts(r, node, services);
  const vrrp = withRivals(Object.keys(raw.vrrp ?? {}).map((v) => resolveVrrp(r, v, nodes, services)));
  const snat = Object.keys(raw.snat ?? {}).flatMap((s) => resolveSnat(r, s, nodes, vrrp) ?? []);
  const ospf = Object.keys(raw.ospf ?? {}).map((o) => resolveOspf(r, o, nodes, services));
  const bgp = Object.keys(raw.bgp ?? {}).map((b) => resolveBgp(r, b, nodes, services));
  crossCheck(r, nodes, services, { snat, vrrp, ospf, bgp });
  reportUnused(r, nodes, services);
  const untested = resolveUntested(r, services);
  const builds = resolveBuilds(r, findBuild);
  const scenario = resolveSteps(r, { nodes, services, snat, vrrp, ospf, bgp });
  if (mistakes.count > 0) return fail(mistakes.all());
  const { timeouts } = raw;
  const lab: Lab = {
    name: name ?? raw.lab,
    lab: raw.lab,
    source: raw.source ?? '',
    segments: [...r.segments].map(([segment, subnets]) => ({
      name: segment,
      subnets: subnets.map((s) => `${s.address.text}/${s.prefix}`),
      ...(r.mtus.has(segment) ? { mtu: r.mtus.get(segment) as number } : {}),
    })),
    nodes,
    services: services.map((s) => withSharedCheck(services, s)),
    snat,
    vrrp,
    ospf,
    ...(bgp.length > 0 ? { bgp } : {}),
    scenario,
    ...(builds ? { builds } : {}),
    ...(raw.lint_ignore ? { advice: offOf(raw.lint_ignore) } : {}),
    ...(untested.length > 0 ? { untested } : {}),
    ...(timeouts ? { timeouts: { tcp: ms(timeouts.tcp), fin: ms(timeouts.fin), udp: ms(timeouts.udp) } } : {}),
  };
  reportPrograms(r, lab);
  return mistakes.count > 0 ? fail(mistakes.all()) : ok(lab);
}

/** Returns the errors in values that a duplicate key overrides. */
function inEarlier(
  { earlier }: LabSource,
  readBeside: ReferencedFileReader,
  override: LabOverrides,
): readonly Diagnostic[] {
  const lab = earlier && checkLab(earlier.source, readBeside, override);
  return lab && !lab.ok ? lab.error.filter(earlier.has) : [];
}

/** Reports faults that target a program that does not run on the node. This needs the complete model. */
function reportPrograms(r: Resolver, lab: Lab): void {
  for (const [i, step] of lab.scenario.entries()) {
    const mistake = step.kind === 'fault' ? missesProgram(lab, step.fault) : undefined;
    const inside = typeof r.raw.scenario?.[i]?.fault === 'string' ? [] : ['inject'];
    if (mistake !== undefined) r.wrong(['scenario', i, 'fault', ...inside], mistake);
  }
}

/** Resolves the `untested` list to IPVS table notation. */
function resolveUntested(r: Resolver, services: readonly Service[]): readonly string[] {
  return (r.raw.untested ?? []).flatMap((text, i) => {
    const entry = parseEntry(text);
    if (!entry) return [];
    const words = entryWords(entry);
    const own = services.find((s) => entryWords(entryName(s)) === words);
    if (own) r.wrong(['untested', i], `${words} is already tested as service "${own.name}"; remove one of the two`);
    return [words];
  });
}

/** Returns the lint rules that the lab suppresses, each with its reason. */
function offOf(raw: NonNullable<RawLab['lint_ignore']>): NonNullable<Lab['advice']> {
  return Object.fromEntries(Object.entries(raw).filter(([, reason]) => reason !== undefined));
}
