import type { LintWarning } from '../advice/advise.ts';
import { counted } from '../counted.ts';
import { formatDiagnostic } from '../lab/diagnostic.ts';

/** Formats lint warnings with their source lines and how to disable them. Returns an empty string if there are none. */
export function adviceText(all: readonly LintWarning[]): string {
  if (all.length === 0) return '';
  const each = all.map((a) => formatDiagnostic({ ...a, message: `warning ${a.id}: ${a.message}` }));
  const offs = [...new Set(all.map((a) => a.suppression))];
  return [
    ...each,
    ...offs.map((off) => `  to disable this warning, add \`${off}\` to the lab file`),
    `  \`# lint_ignore ${all[0]?.id}: the reason\` on a line, or above it, turns it off there`,
    '  see docs/advice.md for explanations and fixes',
  ].join('\n');
}

/** Formats one line per triggered rule. Returns an empty string if there are no warnings. */
export function adviceBrief(argument: string, all: readonly LintWarning[]): string {
  if (all.length === 0) return '';
  const lines = [...new Set(all.map((a) => a.id))].map((id) => {
    const [first, ...more] = all.filter((a) => a.id === id);
    const place = first?.place ? `${first.file}:${first.place.line}:${first.place.column}` : (first?.file ?? '');
    const others = more.length > 0 ? ` (and ${counted(more.length, 'more location')})` : '';
    return `warning ${id}: ${place} ${first?.message ?? ''}${others}`;
  });
  return [...lines, `  (run \`lab validate ${argument}\` for details and how to disable warnings)`].join('\n');
}
