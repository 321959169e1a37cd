import type { Advice } from '../advice/advise.ts';
import { counted } from '../counted.ts';
import { formatDiagnostic } from '../lab/diagnostic.ts';

/** Formats lint warnings with their source lines and how to disable them. Returns an empty string if there are none. */
export function adviceText(all: readonly Advice[]): string {
  if (all.length === 0) return '';
  const each = all.map((a) => formatDiagnostic({ ...a, message: `advice ${a.id}: ${a.message}` }));
  const offs = [...new Set(all.map((a) => a.suppression))];
  return [
    ...each,
    ...offs.map((off) => `  \`${off}\` in the lab file turns it off`),
    `  \`# lint_ignore ${all[0]?.id}: the reason\` on a line, or above it, turns it off there`,
    '  docs/advice.md says why, and what to do instead',
  ].join('\n');
}

/** Formats one line per triggered rule. Returns an empty string if there are no warnings. */
export function adviceBrief(argument: string, all: readonly Advice[]): string {
  if (all.length === 0) return '';
  const lines = [...new Set(all.map((a) => a.id))].map((id) => {
    const [first, ...more] = all.filter((a) => a.id === id);
    const place = first?.place ? `${first.file}:${first.place.line}:${first.place.column}` : (first?.file ?? '');
    const others = more.length > 0 ? `; and ${counted(more.length, 'more place')}` : '';
    return `advice ${id}: ${place} ${first?.message ?? ''}${others}`;
  });
  return [...lines, `  (\`lab validate ${argument}\` shows it in full, and how to turn it off)`].join('\n');
}
