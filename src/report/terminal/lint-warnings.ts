import type { LintWarning } from '../../config/lint/lint.ts';
import { formatDiagnostic } from '../../core/errors/diagnostic.ts';
import { adviseImport } from '../../core/text/advice.ts';
import { pluralize } from '../../core/text/format.ts';
import { groupBy } from '../../core/util/lists.ts';

/** Formats lint warnings with their source lines and how to disable them. Returns an empty string if there are none. */
export function formatLintWarnings(warnings: readonly LintWarning[], { hasLabFile = true } = {}): string {
  if (warnings.length === 0) return '';
  const formatted = warnings.map((a) => formatDiagnostic({ ...a, message: `warning ${a.id}: ${a.message}` }));
  const disableSettings = [...new Set(warnings.map((a) => a.suppression))];
  const hints = disableSettings.map((setting) => `  to disable this warning, add \`${setting}\` to the lab file`);
  return [
    ...formatted,
    ...(hasLabFile ? hints : hints.map(adviseImport)),
    `  to disable it for one line, add \`# lint_ignore ${warnings[0]?.id}: the reason\` on or above that line`,
    `  run \`lab docs ${warnings[0]?.id}\` for an explanation and a fix`,
  ].join('\n');
}

/** Formats one line per triggered rule. Returns an empty string if there are no warnings. */
export function summarizeLintWarnings(argument: string, warnings: readonly LintWarning[]): string {
  if (warnings.length === 0) return '';
  const lines = [...groupBy(warnings, ({ id }) => id)].map(([id, [{ file, location, message }, ...more]]) => {
    const position = location ? `:${location.line}:${location.column}` : '';
    const others = more.length > 0 ? ` (and ${pluralize(more.length, 'more location')})` : '';
    return `warning ${id}: ${file}${position} ${message}${others}`;
  });
  return [...lines, `  (run \`lab validate ${argument}\` for details and how to disable warnings)`].join('\n');
}
