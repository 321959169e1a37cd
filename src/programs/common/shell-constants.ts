// The variables of a shell script whose values are known without running it.

import { IMPORT_LIMITS } from './files.ts';

interface NumberedLine {
  readonly line: number;
  readonly text: string;
}

/** An assignment of a literal, which has spaces only if it is quoted. */
const ASSIGNMENT = /^(?:export\s+|local\s+)?([A-Za-z_]\w*)=(?:"([^"$`]*)"|'([^']*)'|([^"'\s$`]*))$/;

/** Substitutes the variables that have a literal value, and drops their assignments. Anything else needs the script's trace. */
export function substituteConstants(script: readonly NumberedLine[]): readonly NumberedLine[] {
  const values = new Map<string, string>();
  return script.flatMap(({ line, text: original }) => {
    const text = original
      .replace(/^do(\s+|$)/, '')
      .replace(/\$(?:(\w+)|\{(\w+)\})/g, (match, plain, braced) => values.get(plain ?? braced) ?? match)
      .slice(0, IMPORT_LIMITS.line);
    const [, name, ...value] = ASSIGNMENT.exec(text) ?? [];
    if (name !== undefined) {
      values.set(name, value.join(''));
      return [];
    }
    const [, assigned, loopVariable] = /^(\w+)=|^for\s+(\w+)/.exec(text) ?? [];
    values.delete(assigned ?? loopVariable ?? '');
    return { line, text };
  });
}
