import { basename, dirname, resolve } from 'node:path';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { Redactor } from '../../core/text/secrets.ts';
import { type Diagnostic, redactDiagnostic } from '../diagnostic.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import { mapHostsToNodeNames } from '../keepalived/hosts.ts';
import type { FirewallMark } from '../keepalived/marks.ts';
import { ImportNotes, type ImportWarning } from '../keepalived/notes.ts';
import { type PreprocessedConfig, preprocessConfig } from '../keepalived/preprocessor.ts';
import { readDirectorConfig } from '../keepalived/read-director.ts';
import type { Omission } from '../keepalived/syntax-tree.ts';
import { findLimitViolation } from '../limits.ts';
import { buildLabDocument } from './build-lab.ts';
import { collectDirectorFiles, type ImportedFile } from './copies.ts';
import { buildImportedDirectors, groupVrrpInstances, isLocalOnlyService, isUnconfiguredPeer } from './directors.ts';
import { findInitialExclusions } from './exclusions.ts';
import { readMachineFacts } from './facts.ts';
import {
  type CopiedFiles,
  describeVirtualServer,
  type EntrySource,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
  type NamedVirtualServer,
} from './input.ts';
import { findOmissions } from './omissions.ts';
import { containsIpvsadmRules, readIpvsadmRules, tryReadConfigText } from './read-rules.ts';

/** The input files and options of an import. */
export interface ImportRequest {
  /** keepalived configurations or ipvsadm rules, ordered by director role if roles were specified. */
  readonly files: readonly string[];
  readonly facts: string | undefined;
  readonly lab: string;
  readonly allowOutside: boolean;
}

/** The generated lab file, its supporting files, and what was guessed or left out. */
export interface ImportResult {
  readonly yaml: string;
  /** The paths of the files that the lab is derived from. */
  readonly inputs: readonly string[];
  readonly written: readonly ImportedFile[];
  /** Guesses, each with the line of the lab file. */
  readonly guesses: readonly { readonly line: number; readonly text: string }[];
  readonly warnings: readonly ImportWarning[];
  readonly services: number;
  readonly directors: number;
}

/** Validates a lab file, given the files that will be written next to it. */
export type LabFileValidator = (yaml: string, written: readonly ImportedFile[]) => readonly Diagnostic[];

/** Maximum number of validate-and-exclude rounds. Each round reports up to 50 errors. */
const MAX_ROUNDS = 40;

/**
 * Generates a lab from production configurations. Entries that fail validation are excluded one by one and reported.
 * Fails if the configurations themselves contain errors.
 */
export function importLab(
  request: ImportRequest,
  validate: LabFileValidator,
): Result<ImportResult, readonly Diagnostic[]> {
  const { notes, parsed } = readWithOmissions(request);
  const result = buildImportedLab(request, validate, notes, parsed);
  const redactor = new Redactor().scan([...notes.inputs.values()]);
  if (!result.ok) return fail(result.error.map((diagnostic) => redactDiagnostic(diagnostic, redactor)));
  const redactNote = <T extends { readonly text: string }>(note: T): T => ({
    ...note,
    text: redactor.redact(note.text),
  });
  return ok({
    ...result.value,
    guesses: result.value.guesses.map(redactNote),
    warnings: result.value.warnings.map(redactNote),
  });
}

function buildImportedLab(
  request: ImportRequest,
  validate: LabFileValidator,
  notes: ImportNotes,
  parsed: ParsedInput | undefined,
): Result<ImportResult, readonly Diagnostic[]> {
  if (!parsed || notes.diagnostics.count > 0) return fail(notes.diagnostics.list());
  const exclusions = new Map(findInitialExclusions(parsed.input));
  for (let round = 0; ; round++) {
    const roundNotes = new ImportNotes();
    const document = buildLabDocument(parsed.input, exclusions, roundNotes);
    const yaml = document.toString();
    const violation = findLimitViolation(yaml);
    if (violation) return failImport(request, exclusions, `${violation.message}; import a subset of the configuration`);
    const diagnostics = validate(yaml, parsed.written);
    const sourceMap = document.buildSourceMap();
    if (diagnostics.length === 0) {
      for (const { location, text } of [...roundNotes.getWarnings(), ...exclusions.values()])
        notes.warn(location, text);
      const serviceOrigins = [...sourceMap.values()].map((s) => s.origin).filter((o) => o.kind === 'service');
      const services = new Set(serviceOrigins.map((o) => o.name)).size;
      const guesses = [...sourceMap].flatMap(([line, source]) => source.guesses?.map((text) => ({ line, text })) ?? []);
      return ok({
        yaml,
        inputs: [...notes.inputs.keys(), ...parsed.written.map((copy) => copy.original)],
        written: parsed.written,
        guesses,
        warnings: notes.getWarnings(),
        services,
        directors: parsed.input.directors.length,
      });
    }
    const previousCount = exclusions.size;
    for (const diagnostic of diagnostics) excludeInvalidPart(diagnostic, sourceMap, parsed.input, exclusions);
    if (exclusions.size === previousCount || round === MAX_ROUNDS)
      return failImport(
        request,
        exclusions,
        `cannot generate a valid lab from this configuration: ${diagnostics[0]?.message}`,
      );
  }
}

/** Fails with the given message, followed by everything excluded so far. */
function failImport(
  { files }: ImportRequest,
  exclusions: ImportExclusions,
  message: string,
): Result<never, readonly Diagnostic[]> {
  const notes = new ImportNotes();
  notes.addFileError(files[0] ?? '', message);
  for (const { location, text } of exclusions.values()) if (location) notes.addError(location, text);
  return fail(notes.diagnostics.list());
}

/** Excludes the part of the lab that contains an error, or the entire entry if the line is not in an optional part. */
function excludeInvalidPart(
  diagnostic: Diagnostic,
  sourceMap: ReadonlyMap<number, EntrySource>,
  input: ImportInput,
  exclusions: Map<string, { location: ImportWarning['location']; text: string }>,
): void {
  const source = sourceMap.get(diagnostic.location?.line ?? 0);
  if (!source || (source.origin.kind === 'lab' && source.origin.part === undefined)) return;
  const { kind, name } = source.origin;
  const service = kind === 'service' ? input.services.find((s) => s.name === name)?.config : undefined;
  const instance = kind === 'instance' ? input.sharedInstances.find((s) => s.name === name)?.instance : undefined;
  let subject = kind === 'real' ? `the address ${name}` : name;
  if (service) subject = describeVirtualServer(service);
  if (instance) subject = `instance "${instance.name}"`;
  const part = source.origin.part?.replace(/[:].*/, '');
  exclusions.set(getOriginKey(source.origin), {
    location: source.location ?? service?.location ?? instance?.location,
    text: `${part === undefined ? subject : `${part} of ${subject}`} was not imported: ${diagnostic.message}`,
  });
}

interface ParsedInput {
  readonly input: ImportInput;
  readonly written: readonly ImportedFile[];
}

/**
 * Reads the input. If some statements would be rejected by keepalived or prevent a service from being imported, reads
 * it again with those statements commented out.
 */
function readWithOmissions(request: ImportRequest): {
  readonly notes: ImportNotes;
  readonly parsed: ParsedInput | undefined;
} {
  const notes = new ImportNotes();
  const parsed = readAll({ ...request, omissions: [] }, notes);
  const omissions = parsed ? [...findOmissions(parsed.input), ...notes.invalidStatements] : [];
  if (omissions.length === 0) return { notes, parsed };
  const secondPassNotes = new ImportNotes();
  for (const [path, text] of notes.inputs) secondPassNotes.addInput(path, text);
  return { notes: secondPassNotes, parsed: readAll({ ...request, omissions }, secondPassNotes) };
}

interface ReadOptions extends ImportRequest {
  readonly omissions: readonly Omission[];
}

function readAll(request: ReadOptions, notes: ImportNotes): ParsedInput | undefined {
  const machines = request.facts === undefined ? [] : readMachineFacts(request.facts, notes);
  const marks = collectMarks(machines);
  const sources: DirectorSource[] = [];
  for (const file of request.files) {
    const earlierHosts = new Map(
      sources.flatMap(({ host, director }) => (host ? [[host, director.host ?? host]] : [])),
    );
    sources.push(...readDirectorsFromFile(file, { ...request, marks, earlierHosts }, notes));
  }
  if (notes.diagnostics.count > 0) return undefined;
  // An included file is not a separate director.
  const included = new Set(sources.flatMap((s) => s.conf?.files.slice(1).map((f) => resolve(f.localPath)) ?? []));
  const topLevel = sources.filter((s) => !included.has(resolve(s.director.file)));
  const nonEmpty = topLevel.filter(({ director }) => hasContent(director));
  for (const { director } of topLevel) reportEmpty(director, nonEmpty.length > 0, notes);
  const selected = selectDirectors(nonEmpty, notes);
  const directors = buildImportedDirectors(
    selected.map((s) => s.director),
    machines,
  );
  const copies = new Map<string, CopiedFiles>();
  const written: ImportedFile[] = [];
  const programs = new Set<string>();
  const watchedProcesses = new Map<string, string>();
  const folders = new Map<string, string>();
  for (const [i, source] of selected.entries()) {
    const director = directors[i];
    if (!director || !source.conf || director.generated) continue;
    const folder = folders.get(source.director.file) ?? director.name;
    folders.set(source.director.file, folder);
    const copied = collectDirectorFiles(
      source.conf,
      source.director,
      { folder, allowOutside: request.allowOutside },
      notes,
    );
    copies.set(director.name, copied.copies);
    written.push(...copied.written.filter((w) => !written.some((o) => o.path === w.path)));
    for (const [path, process] of copied.programs) {
      programs.add(path);
      if (process !== undefined) watchedProcesses.set(path, process);
    }
  }
  for (const { director } of selected.filter((s) => s.director.requiredFork))
    notes.warn(
      { file: director.file, line: 1 },
      `this configuration requires ${director.requiredFork}; the lab's directors use a generated configuration instead`,
    );
  const shared = groupVrrpInstances(directors, notes);
  const configs = directors.filter((p) => !isUnconfiguredPeer(p, directors)).map((p) => p.config);
  return {
    written,
    input: {
      lab: request.lab,
      source: `lab import of ${request.files.map((f) => basename(f)).join(', ')}`,
      directors,
      sharedInstances: shared,
      services: nameServices(configs, notes),
      machines,
      programs,
      watchedProcesses,
      copies,
    },
  };
}

/** Collects the distinct firewall marks. Directors in a cluster usually have the same rules. */
function collectMarks(machines: ImportInput['machines']): readonly FirewallMark[] {
  const marks = machines.flatMap((m) => m.marks);
  return [...new Map(marks.map((m) => [`${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`, m])).values()];
}

interface DirectorSource {
  /** The original host name in `@` conditionals, if any. */
  readonly host: string | undefined;
  readonly director: DirectorConfig;
  readonly conf: PreprocessedConfig | undefined;
}

/** Reads a file as one director, or as one director per host if it has `@host` conditionals. */
function readDirectorsFromFile(
  file: string,
  {
    allowOutside,
    omissions,
    marks,
    earlierHosts,
  }: Pick<ReadOptions, 'allowOutside' | 'omissions'> & {
    readonly marks: readonly FirewallMark[];
    /** Maps the host names from earlier files to their node names. */
    readonly earlierHosts: ReadonlyMap<string, string>;
  },
  notes: ImportNotes,
): readonly DirectorSource[] {
  const text = tryReadConfigText(file, { allowOutside });
  if (text !== undefined && containsIpvsadmRules(text)) notes.addInput(file, text);
  const toSource = (conf: PreprocessedConfig, host?: string, node = host): DirectorSource => ({
    host,
    director: readDirectorConfig(conf, { host: node, marks }, notes),
    conf,
  });
  if (text !== undefined && containsIpvsadmRules(text))
    return [{ host: undefined, director: readIpvsadmRules(file, text, marks, notes), conf: undefined }];
  const baseConfig = preprocessConfig(file, { allowOutside, host: undefined, omissions }, notes);
  if (notes.diagnostics.count > 0) return [];
  if (baseConfig.hosts.length === 0) return [toSource(baseConfig)];
  // The machines of a cluster often have copies of one file.
  const duplicateHosts = baseConfig.hosts.filter((host) => earlierHosts.has(host));
  if (duplicateHosts.length > 0)
    notes.warn(
      baseConfig.lines[0]?.location,
      `already configured by an earlier file, so ignored here: ${duplicateHosts.join(' and ')}`,
    );
  const hosts = baseConfig.hosts.filter((host) => host !== '' && !earlierHosts.has(host));
  const renames = mapHostsToNodeNames(hosts, [...earlierHosts.values()]);
  for (const [host, name] of renames)
    notes.warn(
      baseConfig.lines[0]?.location,
      `renamed "${host}" to "${name}" in the lab and in the copied configuration: node names are limited to 12 lower-case letters, digits and hyphens`,
    );
  return hosts.map((host) => {
    const node = renames.get(host) ?? host;
    return toSource(preprocessConfig(file, { allowOutside, host: node, omissions, renames }, notes), host, node);
  });
}

/**
 * Without VRRP, only the first director is imported: routers must be distributing the VIPs, and keepalived.conf does
 * not describe how.
 */
function selectDirectors(sources: readonly DirectorSource[], notes: ImportNotes): readonly DirectorSource[] {
  if (sources.some((s) => s.director.instances.length > 0)) return sources;
  const [first, ...others] = sources;
  for (const { director } of others)
    notes.warn(
      { file: director.file, line: 1 },
      'this director was not imported: it shares no vrrp_instance with the first one; if routers distribute the VIPs, add it to the lab with `ospf:` or `bgp:`',
    );
  return first ? [first] : [];
}

function hasContent({ services, instances }: DirectorConfig): boolean {
  return services.length + instances.length > 0;
}

/** Warns about a configuration without services. This is an error if no configuration has anything to import. */
function reportEmpty(director: DirectorConfig, anyHasContent: boolean, notes: ImportNotes): void {
  if (director.services.length > 0) return;
  if (!anyHasContent) {
    for (const { location, text } of notes.getWarnings()) if (location) notes.addError(location, text);
    notes.addError(
      { file: director.file, line: 1 },
      'nothing to import: this file has no supported virtual_server or vrrp_instance',
    );
    return;
  }
  notes.warn({ file: director.file, line: 1 }, describeMissingServices(director));
}

function describeMissingServices(director: DirectorConfig): string {
  if (!hasContent(director))
    return 'this file has no supported virtual_server or vrrp_instance; its director was not imported';
  if (director.marks.length > 0) return 'only fwmark services remain in this file, and the lab tests none of them';
  return 'this file has no virtual_server, so its director does no load balancing';
}

/** Assigns a name to each distinct service. Directors in a cluster usually define the same ones. */
function nameServices(directors: readonly DirectorConfig[], notes: ImportNotes): readonly NamedVirtualServer[] {
  const named: NamedVirtualServer[] = [];
  const keys = new Map<string, NamedVirtualServer>();
  const counts = new Map<string, number>();
  for (const [i, { services }] of directors.entries())
    for (const config of services) {
      const key = describeVirtualServer(config);
      const existing = keys.get(key);
      if (existing) {
        const conflict = i === 0 ? 'is already defined in this file' : describeDifference(existing.config, config);
        if (conflict !== undefined && !isLocalOnlyService(directors, config))
          notes.warn(
            config.location,
            `${key} ${conflict}; using the definition at ${basename(dirname(existing.config.location.file))}/${basename(existing.config.location.file)}:${existing.config.location.line}`,
          );
        continue;
      }
      const stem = `${config.protocol.replaceAll(/[^a-z]/g, '') || 'service'}${config.port}`;
      const count = (counts.get(stem) ?? 0) + 1;
      counts.set(stem, count);
      const service = { name: count === 1 ? stem : `${stem}-${count}`, config };
      keys.set(key, service);
      named.push(service);
    }
  return named;
}

/** Returns what differs between a service's definitions on two directors. */
function describeDifference(a: NamedVirtualServer['config'], b: NamedVirtualServer['config']): string | undefined {
  const realServersKey = (v: typeof a) =>
    v.realServers
      .map((r) => `${r.address.text}:${r.port} ${r.weight} ${r.mode}`)
      .sort()
      .join();
  const persistenceKey = (v: typeof a) => `${v.persistence?.timeoutMs} ${v.persistence?.mask}`;
  if (a.scheduler !== b.scheduler) return `has scheduler ${b.scheduler} here and ${a.scheduler} on another director`;
  if (a.mode !== b.mode) return `has mode ${b.mode} here and ${a.mode} on another director`;
  if (persistenceKey(a) !== persistenceKey(b)) return 'has different persistence settings on another director';
  return realServersKey(a) === realServersKey(b)
    ? undefined
    : 'has different real servers, weights or forwarding methods on another director';
}
