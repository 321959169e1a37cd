import stringWidth from 'fast-string-width';
import { counted } from '../counted.ts';
import type { Redactor } from '../secrets.ts';
import { visibleLine } from '../visible.ts';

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
  readonly place?: SourceLocation;
  /** The source line at `place`. */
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

const WIDTH = 160;

/** Formats `file:line:column message` and the underlined source line, escaped for terminal output. */
export function formatDiagnostic(d: Diagnostic): string {
  const [file, message] = [visibleLine(d.file), visibleLine(d.message)];
  if (!d.place) return `${file}: ${message}`;
  const head = `${file}:${d.place.line}:${d.place.column} ${message}`;
  const related = d.related ? [`    ${visibleLine(d.related.message)} (line ${d.related.line})`] : [];
  if (d.source === undefined) return [head, ...related].join('\n');
  const at = d.place.column - 1;
  const from = Math.max(0, at - WIDTH / 2);
  const to = Math.min(d.source.length, from + WIDTH);
  const [before, marked, after] = [
    visibleLine(d.source.slice(from, at)),
    visibleLine(d.source.slice(at, Math.min(to, at + d.place.length))),
    visibleLine(d.source.slice(Math.min(to, at + d.place.length), to)),
  ];
  const marks = '~'.repeat(Math.max(1, stringWidth(marked)));
  return [head, `    ${before}${marked}${after}`, `    ${' '.repeat(stringWidth(before))}${marks}`, ...related].join(
    '\n',
  );
}

/** Errors beyond this number are only counted. */
const MOST_SHOWN = 50;

/** Collects the errors of a file. Past the limit it only counts them, which avoids computing their locations. */
export class DiagnosticCollector {
  readonly #file: string;
  readonly #shown: Diagnostic[] = [];
  #count = 0;

  constructor(file: string) {
    this.#file = file;
  }

  get count(): number {
    return this.#count;
  }

  /** Adds an error. The callback runs only if the error will be shown. */
  add(mistake: () => Diagnostic): void {
    this.#count++;
    if (this.#shown.length < MOST_SHOWN) this.#shown.push(mistake());
  }

  /** Adds the errors of another collector. */
  take(other: DiagnosticCollector): void {
    for (const mistake of other.#shown) this.add(() => mistake);
    this.#count += other.#count - other.#shown.length;
  }

  /** Returns the errors in file order, followed by a count of any that were omitted. */
  all(): readonly Diagnostic[] {
    const more = this.#count - this.#shown.length;
    const message = `${counted(more, 'more error')} not shown`;
    return [
      ...this.#shown.sort((a, b) => (a.place?.line ?? 0) - (b.place?.line ?? 0)),
      ...(more > 0 ? [{ file: this.#file, message }] : []),
    ];
  }
}
