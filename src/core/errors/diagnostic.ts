import stringWidth from 'fast-string-width';
import { escapeToSingleLine } from '../text/escape.ts';
import { pluralize } from '../text/format.ts';
import type { Redactor } from '../text/secrets.ts';

/** A span on one line of a file. Line and column are 1-based, and the length is in characters. */
export interface SourceLocation {
  readonly line: number;
  readonly column: number;
  readonly length: number;
}

/** An error in a lab file. */
export interface Diagnostic {
  readonly file: string;
  readonly message: string;
  /** Absent if the error concerns the entire file (missing, binary, too large). */
  readonly location?: SourceLocation;
  /** The source line at `location`. */
  readonly source?: string;
  /** Set if the file is not at fault: lvslab cannot test it. */
  readonly isUnsupported?: true;
  /** A related location, such as "first used here". */
  readonly related?: { readonly message: string; readonly line: number };
}

/** Masks secrets in a diagnostic's message and source excerpt. */
export function redactDiagnostic(diagnostic: Diagnostic, redactor: Redactor): Diagnostic {
  const { message, source } = diagnostic;
  return {
    ...diagnostic,
    message: redactor.redact(message),
    ...(source === undefined ? {} : { source: redactor.redactKeepingLength(source) }),
  };
}

const MAX_EXCERPT_WIDTH = 160;

/** Formats `file:line:column message` and the underlined source line, escaped for terminal output. */
export function formatDiagnostic({ location, source, related, ...diagnostic }: Diagnostic): string {
  const [file, message] = [diagnostic.file, diagnostic.message].map((text) => escapeToSingleLine(text));
  if (!location) return `${file}: ${message}`;
  const details = [
    ...(source === undefined ? [] : formatExcerpt(source, location)),
    ...(related ? [`${escapeToSingleLine(related.message)} (line ${related.line})`] : []),
  ];
  return [`${file}:${location.line}:${location.column} ${message}`, ...details].join('\n    ');
}

function formatExcerpt(source: string, { column, length }: SourceLocation): readonly string[] {
  const start = column - 1;
  const from = Math.max(0, start - MAX_EXCERPT_WIDTH / 2);
  const to = from + MAX_EXCERPT_WIDTH;
  const end = Math.min(to, start + length);
  const cut = (first: number, last: number) => escapeToSingleLine(source.slice(first, last));
  const underline = ' '.repeat(stringWidth(cut(from, start))) + '~'.repeat(Math.max(1, stringWidth(cut(start, end))));
  return [cut(from, start) + cut(start, end) + cut(end, to), underline];
}

/** Errors beyond this number are only counted. */
const MAX_DIAGNOSTICS = 50;

/** Collects the errors of a file. Past the limit it only counts them, which avoids computing their locations. */
export class DiagnosticCollector {
  readonly #file: string;
  readonly #diagnostics: Diagnostic[] = [];
  #count = 0;

  constructor(file: string) {
    this.#file = file;
  }

  get count(): number {
    return this.#count;
  }

  /** Adds an error. The callback runs only if the error will be shown. */
  add(createDiagnostic: () => Diagnostic): void {
    this.#count++;
    if (this.#diagnostics.length < MAX_DIAGNOSTICS) this.#diagnostics.push(createDiagnostic());
  }

  /** Adds the errors of another collector. */
  merge(other: DiagnosticCollector): void {
    for (const diagnostic of other.#diagnostics) this.add(() => diagnostic);
    this.#count += other.#count - other.#diagnostics.length;
  }

  /** Returns the errors in file order, followed by a count of any that were omitted. */
  list(): readonly Diagnostic[] {
    const omitted = this.#count - this.#diagnostics.length;
    const message = `${pluralize(omitted, 'more error')} not shown`;
    return [
      ...this.#diagnostics.sort((a, b) => (a.location?.line ?? 0) - (b.location?.line ?? 0)),
      ...(omitted > 0 ? [{ file: this.#file, message }] : []),
    ];
  }
}
