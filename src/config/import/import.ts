import { stringify } from 'yaml';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { Redactor } from '../../core/text/secrets.ts';
import { type Diagnostic, redactDiagnostic } from '../diagnostic.ts';
import { formatConfigLocation, ImportNotes, type ImportWarning } from '../keepalived/notes.ts';
import { findLimitViolation } from '../limits.ts';
import { buildLabDocument } from './build-lab.ts';
import type { ImportedFile } from './copies.ts';
import { reportBrokenDirectRouting } from './direct-routing.ts';
import { findInitialExclusions, reportMissingTakeoverScripts } from './exclusions.ts';
import {
  describeVirtualServer,
  type EntrySource,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
} from './input.ts';
import { type ImportRequest, type ParsedInput, readImportInput } from './read-input.ts';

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
  const result = buildImportedLab(request, validate, notes, readImportInput(request, notes));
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
  if (parsed)
    for (const report of [reportMissingTakeoverScripts, reportBrokenDirectRouting]) report(parsed.input, notes);
  if (!parsed || notes.diagnostics.count > 0) return fail(notes.diagnostics.list());
  const exclusions = new Map(findInitialExclusions(parsed.input));
  for (let round = 0; ; round++) {
    const roundNotes = new ImportNotes();
    const document = buildLabDocument(parsed.input, exclusions, roundNotes);
    if (roundNotes.diagnostics.count > 0) return fail(roundNotes.diagnostics.list());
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
