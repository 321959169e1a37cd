import { basename, dirname, resolve } from 'node:path';
import { type Diagnostic, redactDiagnostic } from '../lab/diagnostic.ts';
import { excessOf } from '../lab/limits.ts';
import { fail, ok, type Result } from '../result.ts';
import { Redactor } from '../secrets.ts';
import type { DirectorConfig } from './conf.ts';
import { takeCopies, type Written } from './copies.ts';
import { firstDropped } from './drops.ts';
import { readFacts } from './facts.ts';
import {
  type CopiedFiles,
  type GeneratedLine,
  type ImportExclusions,
  type ImportInput,
  keyOf,
  type NamedVirtualServer,
  serviceWords,
} from './given.ts';
import { nodeNames } from './hosts.ts';
import { linesOf } from './lines.ts';
import type { FirewallMark } from './marks.ts';
import { ImportNotes, type ImportWarning } from './notes.ts';
import { omissionsIn } from './omissions.ts';
import { isLocalAlone, isUnconfigured, partiesOf, sharedOf } from './parties.ts';
import { readDirector } from './read-director.ts';
import { beginningOf, holdsRules, readRules } from './read-rules.ts';
import { type PreprocessedConfig, readConf } from './reader.ts';
import type { Omission } from './syntax-tree.ts';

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
  readonly written: readonly Written[];
  /** Guesses, each with the line of the lab file. */
  readonly guesses: readonly { readonly line: number; readonly text: string }[];
  readonly lost: readonly ImportWarning[];
  readonly services: number;
  readonly directors: number;
}

/** Validates a lab file, given the files that will be written next to it. */
export type LabFileValidator = (yaml: string, written: readonly Written[]) => readonly Diagnostic[];

/** Maximum number of validate-and-exclude rounds. Each round reports up to 50 errors. */
const MOST_ROUNDS = 40;

/**
 * Generates a lab from production configurations. Entries that fail validation are excluded one by one and reported.
 * Fails if the configurations themselves contain errors.
 */
export function importLab(
  request: ImportRequest,
  check: LabFileValidator,
): Result<ImportResult, readonly Diagnostic[]> {
  const { notes, given } = readEased(request);
  const result = buildImportedLab(request, check, notes, given);
  const redactor = new Redactor().scan([...notes.inputs.values()]);
  if (!result.ok) return fail(result.error.map((diagnostic) => redactDiagnostic(diagnostic, redactor)));
  const redactNote = <T extends { readonly text: string }>(note: T): T => ({
    ...note,
    text: redactor.redact(note.text),
  });
  return ok({
    ...result.value,
    guesses: result.value.guesses.map(redactNote),
    lost: result.value.lost.map(redactNote),
  });
}

function buildImportedLab(
  request: ImportRequest,
  check: LabFileValidator,
  notes: ImportNotes,
  given: ParsedInput | undefined,
): Result<ImportResult, readonly Diagnostic[]> {
  if (!given || notes.mistakes.count > 0) return fail(notes.mistakes.all());
  const dropped = new Map(firstDropped(given.given));
  for (let round = 0; ; round++) {
    const fresh = new ImportNotes();
    const out = linesOf(given.given, dropped, fresh);
    const { yaml, lines, guesses } = textOf(out);
    const excess = excessOf(yaml);
    if (excess)
      return refused(request, dropped, `the lab would have ${excess.message}; import a subset of the configuration`);
    const mistakes = check(yaml, given.written);
    if (mistakes.length === 0) {
      for (const { place, text } of [...fresh.lost(), ...dropped.values()]) notes.lose(place, text);
      const services = given.given.services.filter((s) =>
        lines.some((l) => l?.origin.kind === 'service' && l.origin.name === s.name),
      ).length;
      return ok({
        yaml,
        inputs: [...notes.inputs.keys(), ...given.written.map((copy) => copy.original)],
        written: given.written,
        guesses,
        lost: notes.lost(),
        services,
        directors: given.given.parties.length,
      });
    }
    const before = dropped.size;
    for (const mistake of mistakes) drop(mistake, lines, given.given, dropped);
    if (dropped.size === before || round === MOST_ROUNDS)
      return refused(request, dropped, `cannot generate a valid lab from this configuration: ${mistakes[0]?.message}`);
  }
}

/** Fails with the given message, followed by everything excluded so far. */
function refused(
  { files }: ImportRequest,
  dropped: ImportExclusions,
  message: string,
): Result<never, readonly Diagnostic[]> {
  const notes = new ImportNotes();
  notes.wrongFile(files[0] ?? '', message);
  for (const { place, text } of dropped.values()) if (place) notes.wrong(place, text);
  return fail(notes.mistakes.all());
}

/** Excludes the part of the lab that contains an error, or the entire entry if the line is not in an optional part. */
function drop(
  mistake: Diagnostic,
  lines: readonly (GeneratedLine | undefined)[],
  given: ImportInput,
  dropped: Map<string, { place: ImportWarning['place']; text: string }>,
): void {
  const out = lines[(mistake.place?.line ?? 0) - 1];
  if (!out || (out.origin.kind === 'lab' && out.origin.part === undefined)) return;
  const { kind, name } = out.origin;
  const service = given.services.find((s) => s.name === name)?.virtual;
  const instance = given.shared.find((s) => s.name === name)?.instance;
  const place = out.place ?? (kind === 'service' ? service?.place : kind === 'instance' ? instance?.place : undefined);
  const describeEntry = (): string => {
    if (kind === 'service' && service) return serviceWords(service);
    if (kind === 'instance') return `instance "${instance?.name ?? name}"`;
    if (kind === 'real') return `the address ${name}`;
    return name;
  };
  const subject = describeEntry();
  const part = out.origin.part?.replace(/[:].*/, '');
  dropped.set(keyOf(out.origin), {
    place,
    text: `${part === undefined ? subject : `${part} of ${subject}`} was not imported: ${mistake.message}`,
  });
}

/** Renders the YAML with each guess as a comment above its line. `lines` maps each output line back to its origin. */
function textOf(out: readonly GeneratedLine[]): {
  readonly yaml: string;
  readonly lines: readonly (GeneratedLine | undefined)[];
  readonly guesses: ImportResult['guesses'];
} {
  const lines: (GeneratedLine | undefined)[] = [];
  const texts: string[] = [];
  const guesses: { line: number; text: string }[] = [];
  for (const each of out) {
    const indent = /^ */.exec(each.text)?.[0] ?? '';
    for (const guess of each.guesses) {
      texts.push(`${indent}# guess: ${guess}`);
      lines.push(undefined);
    }
    texts.push(each.text);
    lines.push(each);
    for (const text of each.guesses) guesses.push({ line: texts.length, text });
  }
  return { yaml: `${texts.join('\n')}\n`, lines, guesses };
}

interface ParsedInput {
  readonly given: ImportInput;
  readonly written: readonly Written[];
}

/**
 * Reads the input. If some statements would be rejected by keepalived or prevent a service from being imported, reads
 * it again with those statements commented out.
 */
function readEased(request: ImportRequest): { readonly notes: ImportNotes; readonly given: ParsedInput | undefined } {
  const notes = new ImportNotes();
  const given = readAll({ ...request, omissions: [] }, notes);
  const omissions = given ? [...omissionsIn(given.given), ...notes.complaints] : [];
  if (omissions.length === 0) return { notes, given };
  const again = new ImportNotes();
  for (const [path, text] of notes.inputs) again.addInput(path, text);
  return { notes: again, given: readAll({ ...request, omissions }, again) };
}

interface ReadOptions extends ImportRequest {
  readonly omissions: readonly Omission[];
}

function readAll(request: ReadOptions, notes: ImportNotes): ParsedInput | undefined {
  const machines = request.facts === undefined ? [] : readFacts(request.facts, notes);
  const marks = marksOf(machines);
  const sources: DirectorSource[] = [];
  for (const file of request.files) {
    const earlier = new Map(sources.flatMap(({ host, director }) => (host ? [[host, director.host ?? host]] : [])));
    sources.push(...readOne(file, { ...request, marks, earlier }, notes));
  }
  if (notes.mistakes.count > 0) return undefined;
  // An included file is not a separate director.
  const included = new Set(sources.flatMap((s) => s.conf?.files.slice(1).map((f) => resolve(f.local)) ?? []));
  const all = sources.filter((s) => !included.has(resolve(s.director.file)));
  const taking = all.filter(({ director }) => takesPart(director));
  for (const { director } of all) reportEmpty(director, taking.length > 0, notes);
  const directors = sharing(taking, notes);
  const parties = partiesOf(
    directors.map((s) => s.director),
    machines,
  );
  const copies = new Map<string, CopiedFiles>();
  const written: Written[] = [];
  const programs = new Set<string>();
  const sought = new Map<string, string>();
  const folders = new Map<string, string>();
  for (const [i, source] of directors.entries()) {
    const party = parties[i];
    if (!party || !source.conf || party.generated) continue;
    const folder = folders.get(source.director.file) ?? party.name;
    folders.set(source.director.file, folder);
    const taken = takeCopies(source.conf, source.director, { folder, allowOutside: request.allowOutside }, notes);
    copies.set(party.name, taken.copies);
    written.push(...taken.written.filter((w) => !written.some((o) => o.path === w.path)));
    for (const [path, process] of taken.programs) {
      programs.add(path);
      if (process !== undefined) sought.set(path, process);
    }
  }
  for (const { director } of directors.filter((s) => s.director.readBy))
    notes.lose(
      { file: director.file, line: 1 },
      `this configuration requires ${director.readBy}; the lab's directors use a generated configuration instead`,
    );
  const shared = sharedOf(parties, notes);
  const own = parties.filter((p) => !isUnconfigured(p, parties)).map((p) => p.director);
  return {
    written,
    given: {
      lab: request.lab,
      source: `lab import of ${request.files.map((f) => basename(f)).join(', ')}`,
      parties,
      shared,
      services: namedServices(own, notes),
      machines,
      programs,
      sought,
      copies,
    },
  };
}

/** Collects the distinct firewall marks. Directors in a cluster usually have the same rules. */
function marksOf(machines: ImportInput['machines']): readonly FirewallMark[] {
  const each = machines.flatMap((m) => m.marks);
  return [...new Map(each.map((m) => [`${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`, m])).values()];
}

interface DirectorSource {
  /** The original host name in `@` conditionals, if any. */
  readonly host: string | undefined;
  readonly director: DirectorConfig;
  readonly conf: PreprocessedConfig | undefined;
}

/** Reads a file as one director, or as one director per host if it has `@host` conditionals. */
function readOne(
  file: string,
  {
    allowOutside,
    omissions,
    marks,
    earlier,
  }: Pick<ReadOptions, 'allowOutside' | 'omissions'> & {
    readonly marks: readonly FirewallMark[];
    /** Maps the host names from earlier files to their node names. */
    readonly earlier: ReadonlyMap<string, string>;
  },
  notes: ImportNotes,
): readonly DirectorSource[] {
  const text = beginningOf(file, { allowOutside });
  if (text !== undefined && holdsRules(text)) notes.addInput(file, text);
  const director = (conf: PreprocessedConfig, host?: string, node = host): DirectorSource => ({
    host,
    director: readDirector(conf, { host: node, marks }, notes),
    conf,
  });
  if (text !== undefined && holdsRules(text))
    return [{ host: undefined, director: readRules(file, text, marks, notes), conf: undefined }];
  const plain = readConf(file, { allowOutside, host: undefined, omissions }, notes);
  if (notes.mistakes.count > 0) return [];
  if (plain.hosts.length === 0) return [director(plain)];
  // The machines of a cluster often have copies of one file.
  const again = plain.hosts.filter((host) => earlier.has(host));
  if (again.length > 0)
    notes.lose(plain.lines[0]?.place, `already configured by an earlier file, so ignored here: ${again.join(' and ')}`);
  const hosts = plain.hosts.filter((host) => host !== '' && !earlier.has(host));
  const called = nodeNames(hosts, [...earlier.values()]);
  for (const [host, name] of called)
    notes.lose(
      plain.lines[0]?.place,
      `renamed "${host}" to "${name}" in the lab and in the copied configuration: node names are limited to 12 lower-case letters, digits and hyphens`,
    );
  return hosts.map((host) => {
    const node = called.get(host) ?? host;
    return director(readConf(file, { allowOutside, host: node, omissions, called }, notes), host, node);
  });
}

/**
 * Without VRRP, only the first director is imported: routers must be distributing the VIPs, and keepalived.conf does
 * not describe how.
 */
function sharing(sources: readonly DirectorSource[], notes: ImportNotes): readonly DirectorSource[] {
  if (sources.some((s) => s.director.instances.length > 0)) return sources;
  const [first, ...others] = sources;
  for (const { director } of others)
    notes.lose(
      { file: director.file, line: 1 },
      'this director was not imported: it shares no vrrp_instance with the first one; if routers distribute the VIPs, add it to the lab with `ospf:` or `bgp:`',
    );
  return first ? [first] : [];
}

function takesPart({ services, instances }: DirectorConfig): boolean {
  return services.length + instances.length > 0;
}

/** Warns about a configuration without services. This is an error if no configuration has anything to import. */
function reportEmpty(director: DirectorConfig, said: boolean, notes: ImportNotes): void {
  if (director.services.length > 0) return;
  if (!said) {
    for (const { place, text } of notes.lost()) if (place) notes.wrong(place, text);
    notes.wrong(
      { file: director.file, line: 1 },
      'nothing to import: this file has no supported virtual_server or vrrp_instance',
    );
    return;
  }
  notes.lose({ file: director.file, line: 1 }, describeMissingServices(director));
}

function describeMissingServices(director: DirectorConfig): string {
  if (!takesPart(director))
    return 'this file has no supported virtual_server or vrrp_instance; its director was not imported';
  if (director.marks.length > 0) return 'only fwmark services remain in this file, and the lab tests none of them';
  return 'this file has no virtual_server, so its director does no load balancing';
}

/** Assigns a name to each distinct service. Directors in a cluster usually define the same ones. */
function namedServices(directors: readonly DirectorConfig[], notes: ImportNotes): readonly NamedVirtualServer[] {
  const named: NamedVirtualServer[] = [];
  const keys = new Map<string, NamedVirtualServer>();
  const counts = new Map<string, number>();
  for (const [i, { services }] of directors.entries())
    for (const virtual of services) {
      const key = serviceWords(virtual);
      const known = keys.get(key);
      if (known) {
        const twin = i === 0 ? 'is already defined in this file' : differs(known.virtual, virtual);
        if (twin !== undefined && !isLocalAlone(directors, virtual))
          notes.lose(
            virtual.place,
            `${key} ${twin}; using the definition at ${basename(dirname(known.virtual.place.file))}/${basename(known.virtual.place.file)}:${known.virtual.place.line}`,
          );
        continue;
      }
      const stem = `${virtual.protocol.replaceAll(/[^a-z]/g, '') || 'service'}${virtual.port}`;
      const count = (counts.get(stem) ?? 0) + 1;
      counts.set(stem, count);
      const service = { name: count === 1 ? stem : `${stem}-${count}`, virtual };
      keys.set(key, service);
      named.push(service);
    }
  return named;
}

/** Returns what differs between a service's definitions on two directors. */
function differs(a: NamedVirtualServer['virtual'], b: NamedVirtualServer['virtual']): string | undefined {
  const reals = (v: typeof a) =>
    v.reals
      .map((r) => `${r.address.text}:${r.port} ${r.weight} ${r.mode}`)
      .sort()
      .join();
  const persistence = (v: typeof a) => `${v.persistence?.time} ${v.persistence?.mask}`;
  if (a.scheduler !== b.scheduler) return `has scheduler ${b.scheduler} here and ${a.scheduler} on another director`;
  if (a.mode !== b.mode) return `has mode ${b.mode} here and ${a.mode} on another director`;
  if (persistence(a) !== persistence(b)) return 'has different persistence settings on another director';
  return reals(a) === reals(b)
    ? undefined
    : 'has different real servers, weights or forwarding methods on another director';
}
