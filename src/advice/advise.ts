import { type Place, shownPath } from '../import/notes.ts';
import { type Diagnostic, redactDiagnostic } from '../lab/diagnostic.ts';
import type { LabFile } from '../lab/read.ts';
import { collectLabSecrets } from '../model/lab-secrets.ts';
import type { AdviceId } from '../model/words.ts';
import { ADVICE } from '../model/words.ts';
import { type Confs, confsOf } from './confs.ts';
import { rules } from './index.ts';

/** A piece of advice about a lab: its place, what was found there, why it matters, and how to turn it off. */
export interface Advice extends Diagnostic {
  readonly id: AdviceId;
  readonly why: string;
  readonly instead: string;
  /** What to write at the top of the lab file to turn it off. */
  readonly off: string;
}

/**
 * Returns the advice about a lab, without what it turns off as a whole or at a place: by rule, and for each in the order of
 * the lab.
 */
export function adviceOn({ lab, source, folder }: LabFile): readonly Advice[] {
  const confs = confsOf(lab, folder);
  const subject = { lab, confs: confs.directors, refused: confs.refused };
  const redactor = collectLabSecrets(lab);
  return ADVICE.filter((id) => lab.advice?.[id] === undefined).flatMap((id) => {
    const { why, instead, find } = rules[id];
    const off = `advice: { ${id}: "the reason" }`;
    const all = find(subject).flatMap(({ at, message }) => {
      const inLab = 'path' in at;
      const diagnostic = inLab ? source.at(at.path, message, at.where) : atLine(confs, at.place, message);
      const lines = inLab ? source.lines : linesOf(confs, at.place.file);
      return isOffAt(lines, diagnostic.place?.line ?? 0, id)
        ? []
        : [{ ...redactDiagnostic(diagnostic, redactor), id, why, instead, off }];
    });
    // The members of a virtual_server_group share their lines.
    const key = ({ file, place, message }: Advice) => `${file}:${place?.line}:${place?.column} ${message}`;
    return all.filter((a, i) => all.findIndex((b) => key(a) === key(b)) === i);
  });
}

/** Returns whether a comment gives the reason against a piece of advice: on its line, or on the lines of comments above. */
function isOffAt(lines: readonly string[], line: number, id: AdviceId): boolean {
  const reason = new RegExp(`[#!]\\s*advice ${id}:\\s*\\S`);
  let above = line - 1;
  while (/^\s*[#!]/.test(lines[above - 1] ?? '')) above--;
  return lines.slice(above, line).some((text) => reason.test(text));
}

function linesOf({ files }: Confs, file: string): readonly string[] {
  return (
    files
      .find((f) => f.local === file)
      ?.bytes.toString('utf8')
      .split(/\r?\n/) ?? []
  );
}

/** Returns the diagnostic of a line of a configuration. */
function atLine(confs: Confs, { file, line }: Place, message: string): Diagnostic {
  const text = linesOf(confs, file)[line - 1]?.trimEnd() ?? '';
  const indent = text.length - text.trimStart().length;
  return {
    file: shownPath(file),
    message,
    place: { line, column: indent + 1, length: Math.max(1, text.length - indent) },
    source: text,
  };
}
