import type { Diagnostic } from '../../config/diagnostic.ts';
import { describeDeprecation } from '../../core/deprecations.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { printError } from './print.ts';

/** A command may load the same lab many times, and a lab may repeat an alias. */
const reported = new Set<string>();

/** Prints a one-line deprecation warning on stderr. */
export function warnDeprecated(oldName: string, newName: string): void {
  printError(`warning: ${describeDeprecation(oldName, newName)}`);
}

/** Prints one line per file and deprecated name, with the location of its first use. */
export function warnDeprecatedInFile(deprecations: readonly Diagnostic[]): void {
  for (const { file, location, message } of deprecations) {
    const key = `${file} ${message}`;
    if (reported.has(key)) continue;
    reported.add(key);
    const position = location ? `${file}:${location.line}:${location.column}` : file;
    printError(escapeToSingleLine(`warning: ${position} ${message}`));
  }
}
