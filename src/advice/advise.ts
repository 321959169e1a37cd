import { describeDeprecation, getAliases, getOldNames } from '../deprecations.ts';
import { type ConfigLocation, shownPath } from '../import/source-location.ts';
import { type Diagnostic, redactDiagnostic } from '../lab/diagnostic.ts';
import type { LabFile } from '../lab/read.ts';
import { collectLabSecrets } from '../model/lab-secrets.ts';
import { ADVICE, type LintRuleId } from '../model/words.ts';
import { type CustomConfigs, confsOf } from './confs.ts';
import { rules } from './index.ts';

const IGNORE_DIRECTIVES = ['lint_ignore', ...getOldNames('lintComment', 'lint_ignore')].join('|');

/** A lint finding, with an explanation, a suggested fix and a way to suppress it. */
export interface LintWarning extends Diagnostic {
  readonly id: LintRuleId;
  readonly reason: string;
  readonly fix: string;
  /** The top-level lab file entry that suppresses the rule. */
  readonly suppression: string;
}

/**
 * Returns a lab's lint warnings, except those suppressed globally or inline. Ordered by rule, then by position in the
 * lab.
 */
export function adviceOn({ lab, source, folder }: LabFile): readonly LintWarning[] {
  const confs = confsOf(lab, folder);
  const subject = { lab, confs: confs.directors, refused: confs.refused };
  const redactor = collectLabSecrets(lab);
  return ADVICE.filter((id) => lab.advice?.[id] === undefined).flatMap((id) => {
    const { why, instead, find } = rules[id];
    const off = `lint_ignore: { ${id}: "the reason" }`;
    const all = find(subject).flatMap(({ at, message }) => {
      const inLab = 'path' in at;
      const diagnostic = inLab ? source.at(at.path, message, at.where) : atLine(confs, at.place, message);
      const lines = inLab ? source.lines : linesOf(confs, at.place.file);
      return isOffAt(lines, diagnostic.place?.line ?? 0, id)
        ? []
        : [{ ...redactDiagnostic(diagnostic, redactor), id, reason: why, fix: instead, suppression: off }];
    });
    // Members of a virtual_server_group share source lines, so remove duplicates.
    const key = ({ file, place, message }: LintWarning) => `${file}:${place?.line}:${place?.column} ${message}`;
    return all.filter((a, i) => all.findIndex((b) => key(a) === key(b)) === i);
  });
}

/** Returns whether a suppression comment with a reason is on the line, or in the comment block above it. */
function isOffAt(lines: readonly string[], line: number, id: LintRuleId): boolean {
  const ids = [id, ...getOldNames('lintRule', id)].join('|');
  const reason = new RegExp(`[#!]\\s*(?:${IGNORE_DIRECTIVES}) (?:${ids}):\\s*\\S`);
  let above = line - 1;
  while (/^\s*[#!]/.test(lines[above - 1] ?? '')) above--;
  return lines.slice(above, line).some((text) => reason.test(text));
}

function linesOf({ files }: CustomConfigs, file: string): readonly string[] {
  return (
    files
      .find((f) => f.local === file)
      ?.bytes.toString('utf8')
      .split(/\r?\n/) ?? []
  );
}

/** Creates a diagnostic that spans one line of a keepalived configuration. */
function atLine(confs: CustomConfigs, { file, line }: ConfigLocation, message: string): Diagnostic {
  const text = linesOf(confs, file)[line - 1]?.trimEnd() ?? '';
  const indent = text.length - text.trimStart().length;
  return {
    file: shownPath(file),
    message,
    place: { line, column: indent + 1, length: Math.max(1, text.length - indent) },
    source: text,
  };
}

/** Finds deprecated names in a lab file, and in the suppression comments of it and its keepalived configurations. */
export function findDeprecations({ lab, source, folder }: LabFile): readonly Diagnostic[] {
  const confs = confsOf(lab, folder);
  return [
    ...source.deprecations,
    ...findDeprecatedComments(source.file, source.lines),
    ...confs.files.flatMap(({ local }) => findDeprecatedComments(shownPath(local), linesOf(confs, local))),
  ];
}

function findDeprecatedComments(file: string, lines: readonly string[]): readonly Diagnostic[] {
  const comment = new RegExp(`[#!]\\s*(${IGNORE_DIRECTIVES}) ([a-z-]+):`);
  const aliases = new Map([...getAliases('lintComment'), ...getAliases('lintRule')]);
  return lines.flatMap((text, i) => {
    const match = comment.exec(text);
    if (!match) return [];
    return match.slice(1).flatMap((oldName) => {
      const newName = aliases.get(oldName);
      if (newName === undefined) return [];
      const column = text.indexOf(oldName, match.index) + 1;
      return [
        {
          file,
          message: describeDeprecation(oldName, newName),
          place: { line: i + 1, column, length: oldName.length },
        },
      ];
    });
  });
}
