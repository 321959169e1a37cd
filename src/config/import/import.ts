import { basename, dirname, resolve } from 'node:path';
import { stringify } from 'yaml';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { Redactor } from '../../core/text/secrets.ts';
import { type Diagnostic, redactDiagnostic } from '../diagnostic.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import { createNodeFileSource } from '../keepalived/files.ts';
import { mapHostsToNodeNames } from '../keepalived/hosts.ts';
import type { FirewallMark } from '../keepalived/marks.ts';
import { formatConfigLocation, ImportNotes, type ImportWarning } from '../keepalived/notes.ts';
import { type PreprocessedConfig, preprocessConfig, preprocessConfigFrom } from '../keepalived/preprocessor.ts';
import { readDirectorConfig } from '../keepalived/read-director.ts';
import { parseConfigTree } from '../keepalived/tree.ts';
import { findLimitViolation } from '../limits.ts';
import { buildLabDocument } from './build-lab.ts';
import { collectDirectorFiles, type ImportedFile } from './copies.ts';
import { derivePeerConfigs } from './derive-peers.ts';
import { buildImportedDirectors, groupVrrpInstances, type ImportedDirector, isLocalOnlyService } from './directors.ts';
import { findInitialExclusions } from './exclusions.ts';
import { readMachineFacts } from './facts.ts';
import { describeForeignFormat } from './formats.ts';
import {
  type CopiedFiles,
  describeVirtualServer,
  type EntrySource,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
  type NamedVirtualServer,
  type StandIns,
} from './input.ts';
import { containsIpvsadmRules, readIpvsadmRules, tryReadConfigText } from './read-rules.ts';

/** The input files and options of an import. */
export interface ImportRequest {
  /** keepalived configurations or ipvsadm rules, ordered by director role if roles were specified. */
  readonly files: readonly string[];
  readonly facts: string | undefined;
  readonly lab: string;
  readonly allowOutside: boolean;
  /** Values for `${_ENV NAME}`. One with a `file` applies only to that file. */
  readonly environment?: readonly EnvironmentValue[] | undefined;
}

export interface EnvironmentValue {
  readonly file: string | undefined;
  readonly name: string;
  readonly value: string;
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
/** Per kind. More would bury the verdict. */
const MAX_CAVEATS = 30;

/**
 * Generates a lab from production configurations. Entries that fail validation are excluded one by one and reported.
 * Fails if the configurations themselves contain errors.
 */
export function importLab(
  request: ImportRequest,
  validate: LabFileValidator,
): Result<ImportResult, readonly Diagnostic[]> {
  const notes = new ImportNotes();
  const result = buildImportedLab(request, validate, notes, readAll(request, notes));
  const redactor = new Redactor().scan([...notes.inputs.values()]);
  if (!result.ok) return fail(result.error.map((diagnostic) => redactDiagnostic(diagnostic, redactor)));
  const redactNote = <T extends { readonly text: string }>(note: T): T => ({
    ...note,
    text: redactor.redact(note.text),
  });
  const [guesses, warnings] = [result.value.guesses.map(redactNote), result.value.warnings.map(redactNote)];
  return ok({ ...result.value, yaml: result.value.yaml + renderCaveats(guesses, warnings), guesses, warnings });
}

/** Renders the `caveats` section. It comes last, so that the line numbers of the guesses stay valid. */
function renderCaveats(guesses: ImportResult['guesses'], warnings: readonly ImportWarning[]): string {
  const list = (kind: ImportWarning['kind']) =>
    warnings
      .filter((w) => w.kind === kind)
      .map(({ location, text }) => (location ? `${formatConfigLocation(location)} ${text}` : text));
  const lists = {
    assumed: guesses.map(({ line, text }) => `lab.yaml:${line} ${text}`),
    replaced: list('replaced'),
    untested: list('untested'),
  };
  const entries = Object.entries(lists).flatMap(([kind, texts]) => {
    const more = texts.length > MAX_CAVEATS ? [`and ${texts.length - MAX_CAVEATS} more, which lab import lists`] : [];
    return texts.length > 0 ? [[kind, [...texts.slice(0, MAX_CAVEATS), ...more]]] : [];
  });
  return entries.length > 0
    ? `\n${stringify({ caveats: Object.fromEntries(entries) }, { lineWidth: 0, blockQuote: false, singleQuote: false, doubleQuotedAsJSON: true })}`
    : '';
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
      if (!document.root.has('scenario'))
        return failImport(request, exclusions, 'nothing to test: no service or VRRP instance could be imported');
      for (const note of roundNotes.getWarnings()) notes.add(note);
      for (const { location, text } of exclusions.values()) notes.warn(location, text);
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

function readAll(request: ImportRequest, notes: ImportNotes): ParsedInput | undefined {
  const machines = request.facts === undefined ? [] : readMachineFacts(request.facts, notes);
  const marks = collectMarks(machines);
  const sources: DirectorSource[] = [];
  for (const file of request.files) {
    const earlierHosts = new Map(
      sources.flatMap(({ configId, config: { host } }) => (host ? [[configId ?? host, host]] : [])),
    );
    sources.push(...readDirectorsFromFile(file, { ...request, marks, earlierHosts }, notes));
  }
  if (notes.diagnostics.count > 0) return undefined;
  // An included file is not a separate director.
  const included = new Set(sources.flatMap((s) => s.conf?.files.slice(1).map((f) => resolve(f.localPath)) ?? []));
  const topLevel = sources.filter((s) => !included.has(resolve(s.config.file)));
  for (const { config } of topLevel) reportEmpty(config, notes);
  const given = selectDirectors(topLevel, notes);
  const selected = [...given, ...(given[0] && !given[1] ? derivePeers(given[0], machines, marks) : [])];
  const directors = buildImportedDirectors(selected, machines);
  const copies = new Map<string, CopiedFiles>();
  const standIns = new Map<string, StandIns>();
  const written = new Map<string, ImportedFile>();
  for (const [i, { conf, config, derived }] of selected.entries()) {
    const director = directors[i];
    if (!director || !conf || director.generated) continue;
    const options = { folder: director.name, allowOutside: request.allowOutside };
    const copied = collectDirectorFiles(conf, config, options, derived ? new ImportNotes() : notes);
    copies.set(director.name, copied.copies);
    standIns.set(director.name, copied.standIns);
    for (const file of copied.written) written.set(file.path, file);
  }
  for (const { config } of given.filter((s) => s.config.requiredFork))
    notes.warn(
      { file: config.file, line: 1 },
      `this configuration requires ${config.requiredFork}; the lab's directors use a generated configuration instead`,
    );
  const shared = groupVrrpInstances(directors, notes);
  const configs = directors.filter((d) => !d.derived).map((d) => d.config);
  return {
    written: [...written.values()],
    input: {
      lab: request.lab,
      source: `lab import of ${request.files.map((f) => basename(f)).join(', ')}`,
      directors,
      sharedInstances: shared,
      services: nameServices(configs, notes),
      machines,
      standIns,
      copies,
    },
  };
}

/** Collects the distinct firewall marks. Directors in a cluster usually have the same rules. */
function collectMarks(machines: ImportInput['machines']): readonly FirewallMark[] {
  const marks = machines.flatMap((m) => m.marks);
  return [...new Map(marks.map((m) => [`${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`, m])).values()];
}

interface DirectorSource extends Pick<ImportedDirector, 'config' | 'configId' | 'environment' | 'derived'> {
  /** Undefined for ipvsadm rules. */
  readonly conf: PreprocessedConfig | undefined;
}

/** Returns the other directors of a cluster of which only one configuration was given. */
function derivePeers(
  { conf, config }: DirectorSource,
  machines: ImportInput['machines'],
  marks: readonly FirewallMark[],
): readonly DirectorSource[] {
  // The notes would repeat those of the original.
  const notes = new ImportNotes();
  return derivePeerConfigs(parseConfigTree(conf?.lines ?? [], notes), config, machines).map((text) => {
    const keepalived = { path: '', base64: Buffer.from(text).toString('base64'), mode: 0o644 };
    const files = createNodeFileSource({ keepalived, files: {} }, '');
    const peerConf = preprocessConfigFrom(files, config.file, { host: undefined }, notes);
    const peerConfig = readDirectorConfig(peerConf, { host: undefined, marks }, notes);
    return { conf: peerConf, config: peerConfig, configId: undefined, environment: [], derived: true };
  });
}

/** Reads a file as one director, or as one director per host if it has `@host` conditionals. */
function readDirectorsFromFile(
  file: string,
  {
    allowOutside,
    environment: values = [],
    marks,
    earlierHosts,
  }: Pick<ImportRequest, 'allowOutside' | 'environment'> & {
    readonly marks: readonly FirewallMark[];
    /** Maps the host names from earlier files to their node names. */
    readonly earlierHosts: ReadonlyMap<string, string>;
  },
  notes: ImportNotes,
): readonly DirectorSource[] {
  const text = tryReadConfigText(file, { allowOutside }) ?? '';
  if (containsIpvsadmRules(text)) {
    notes.addInput(file, text);
    const config = readIpvsadmRules(file, text, marks, notes);
    return [{ config, conf: undefined, configId: undefined, environment: [], derived: false }];
  }
  const foreignFormat = describeForeignFormat(text);
  if (foreignFormat !== undefined) {
    notes.addFileError(file, foreignFormat);
    return [];
  }
  const ownValues = values.filter((v) => v.file === undefined || resolve(v.file) === resolve(file));
  const environment = ownValues.map(({ name, value }) => `${name}=${value}`);
  const toSource = (conf: PreprocessedConfig, host?: string, node = host): DirectorSource => {
    for (const [name, location] of conf.environmentUses)
      if (ownValues.some((v) => v.name === name))
        notes.remark(location, '_ENV exists in keepalived 2.4.0 and newer; choose the version with --keepalived');
      else
        notes.addError(
          location,
          `the environment variable ${name} has no value; add --env ${name}=VALUE, or --env ${file}:${name}=VALUE`,
        );
    return {
      conf,
      config: readDirectorConfig(conf, { host: node, marks }, notes),
      configId: host === node ? undefined : host,
      environment: environment.filter((pair) => conf.environmentUses.has(pair.replace(/=.*/s, ''))),
      derived: false,
    };
  };
  const baseConfig = preprocessConfig(file, { allowOutside, host: undefined, environment }, notes);
  if (notes.diagnostics.count > 0) return [];
  if (baseConfig.hosts.length === 0) return [toSource(baseConfig)];
  // The machines of a cluster often have copies of one file.
  const duplicateHosts = baseConfig.hosts.filter((host) => earlierHosts.has(host));
  if (duplicateHosts.length > 0)
    notes.remark(
      baseConfig.lines[0]?.location,
      `already configured by an earlier file, so ignored here: ${duplicateHosts.join(' and ')}`,
    );
  const hosts = baseConfig.hosts.filter((host) => host !== '' && !earlierHosts.has(host));
  const renames = mapHostsToNodeNames(hosts, [...earlierHosts.values()]);
  return hosts.map((host) =>
    toSource(preprocessConfig(file, { allowOutside, host, environment }, notes), host, renames.get(host) ?? host),
  );
}

/**
 * Without VRRP, only the first director is imported: routers must be distributing the VIPs, and keepalived.conf does
 * not describe how.
 */
function selectDirectors(sources: readonly DirectorSource[], notes: ImportNotes): readonly DirectorSource[] {
  if (sources.some((s) => s.config.instances.length > 0)) return sources;
  const [first, ...others] = sources;
  for (const { config } of others)
    notes.warn(
      { file: config.file, line: 1 },
      'this director was not imported: it shares no vrrp_instance with the first one; if routers distribute the VIPs, add it to the lab with `ospf:` or `bgp:`',
    );
  return first ? [first] : [];
}

/** Reports a configuration with nothing to import, and why. A lab without its director could pass. */
function reportEmpty({ file, services, instances }: DirectorConfig, notes: ImportNotes): void {
  if (services.length + instances.length > 0) return;
  for (const { location, text } of notes.getWarnings()) if (location?.file === file) notes.addError(location, text);
  notes.addError({ file, line: 1 }, 'nothing to import: this file has no supported virtual_server or vrrp_instance');
}

/** Assigns a name to each distinct service. Directors in a cluster usually define the same ones. */
function nameServices(directors: readonly DirectorConfig[], notes: ImportNotes): readonly NamedVirtualServer[] {
  const named: NamedVirtualServer[] = [];
  const keys = new Map<string, NamedVirtualServer>();
  const counts = new Map<string, number>();
  for (const { services } of directors)
    for (const config of services) {
      const key = describeVirtualServer(config);
      const existing = keys.get(key);
      if (existing) {
        const conflict = describeDifference(existing.config, config);
        if (conflict !== undefined && !isLocalOnlyService(directors, config))
          notes.remark(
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
