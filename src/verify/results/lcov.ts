import type { Coverage } from '../../core/model/coverage.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';
import { groupBy } from '../../core/util/lists.ts';

export const LCOV_FILE = 'lcov.info';

/**
 * Formats coverage as a tracefile (geninfo(1)). A line is hit if all its items are exercised on every director that runs
 * the file. Each item on each director is a branch.
 */
export function formatLcov({ items }: Coverage): string {
  const sorted = items.toSorted((a, b) => a.line - b.line);
  const records = [...groupBy(sorted, ({ file }) => file)].flatMap(([file, own]) => {
    const lines = [...groupBy(own, ({ line }) => line)];
    const hits = lines.map(([, branches]) => branches.every(({ isExercised }) => isExercised));
    return [
      'TN:',
      `SF:${escapeToSingleLine(file)}`,
      ...lines.flatMap(([line, branches]) => branches.map((b, i) => `BRDA:${line},0,${i},${Number(b.isExercised)}`)),
      `BRF:${own.length}`,
      `BRH:${own.filter(({ isExercised }) => isExercised).length}`,
      ...lines.map(([line], i) => `DA:${line},${Number(hits[i])}`),
      `LF:${lines.length}`,
      `LH:${hits.filter(Boolean).length}`,
      'end_of_record',
    ];
  });
  return `${records.join('\n')}\n`;
}
