import stringWidth from 'fast-string-width';
import { escapeToSingleLine } from '../core/text/escape.ts';
import { pluralize } from '../core/text/format.ts';
import type { Redactor } from '../core/text/secrets.ts';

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
export function formatDiagnostic(diagnostic: Diagnostic): string {
  const file = escapeToSingleLine(diagnostic.file);
  const message = escapeToSingleLine(diagnostic.message);
  if (!diagnostic.location) return `${file}: ${message}`;
  const heading = `${file}:${diagnostic.location.line}:${diagnostic.location.column} ${message}`;
  const related = diagnostic.related
    ? [`    ${escapeToSingleLine(diagnostic.related.message)} (line ${diagnostic.related.line})`]
    : [];
  if (diagnostic.source === undefined) return [heading, ...related].join('\n');
  const offset = diagnostic.location.column - 1;
  const from = Math.max(0, offset - MAX_EXCERPT_WIDTH / 2);
  const to = Math.min(diagnostic.source.length, from + MAX_EXCERPT_WIDTH);
  const before = escapeToSingleLine(diagnostic.source.slice(from, offset));
  const marked = escapeToSingleLine(diagnostic.source.slice(offset, Math.min(to, offset + diagnostic.location.length)));
  const after = escapeToSingleLine(diagnostic.source.slice(Math.min(to, offset + diagnostic.location.length), to));
  const underline = '~'.repeat(Math.max(1, stringWidth(marked)));
  return [
    heading,
    `    ${before}${marked}${after}`,
    `    ${' '.repeat(stringWidth(before))}${underline}`,
    ...related,
  ].join('\n');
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
