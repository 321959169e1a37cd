import { WARNINGS } from '../src/core/model/warnings.ts';
import { joinBlocks } from './markdown.ts';

type Row = readonly [id: string, definition: (typeof WARNINGS)[keyof typeof WARNINGS]];

function renderTable(heading: string, rows: readonly Row[]): string {
  const lines = rows.map(([id, { description, cure }]) => {
    const advice = 'setting' in cure ? cure.setting : `No setting cures it. ${cure.impossible}`;
    return `| \`${id}\` | ${description} | ${advice} |`;
  });
  return [`| ID | ${heading} | What you can do |`, '| --- | --- | --- |', ...lines].join('\n');
}

/** Renders docs/generated/warnings.md. */
export function renderWarningReference(): string {
  const rows = Object.entries(WARNINGS);
  const warnings = rows.filter(([, { breaksPromise, isInherent }]) => !breaksPromise && !isInherent);
  const brokenPromises = rows.filter(([, { breaksPromise }]) => breaksPromise);
  const page = joinBlocks(
    '# Warnings',
    'If clients are harmed, and nothing in your files [promises](../explanation/default-test.md#promises) to prevent that, the result is a warning. ' +
      'The test still passes, unless you add `--strict`. In the JSON, the field `warning` of a result has the ID.',
    renderTable('Warning', warnings),
    '## Limits of a design',
    'These are true of every cluster of that design. Each marks its row of the table with `!`, but gets no line below it, and does not fail `--strict`. ' +
      '`stale-address` is an ordinary warning if requests are lost.',
    renderTable(
      'Limit',
      rows.filter(([, { isInherent }]) => isInherent),
    ),
    '## Broken promises',
    'Your files promise to prevent these, although no timer says how soon. If the harm lasts, the test fails, and the result has one of these IDs.',
    renderTable('Failure', brokenPromises),
  );
  return `${page.trimEnd()}\n`;
}
