/** The result of one combination of mode, arm, address family and protocol. */
export interface ModeMatrixResult {
  readonly mode: string;
  readonly arm: string;
  readonly family: string;
  readonly protocol: string;
  /** Number of checks behind the result. */
  readonly checks: number;
  readonly passed: boolean;
}

/** The combinations as a Markdown table: a row for each mode and arm, a column for each family and protocol. */
export function formatModeMatrix(cells: readonly ModeMatrixResult[]): string {
  const columns = ['4', '6'].flatMap((family) => ['TCP', 'UDP', 'ICMP'].map((p) => `IPv${family} ${p}`));
  const rows = [...new Set(cells.map((c) => `${c.mode}, ${c.arm}-arm`))];
  const formatCell = (row: string, column: string) => {
    const match = cells.find(
      (o) => `${o.mode}, ${o.arm}-arm` === row && `IPv${o.family} ${o.protocol.toUpperCase()}` === column,
    );
    if (!match) return '';
    return `${match.passed ? 'passed' : 'FAILED'} (${match.checks})`;
  };
  return [
    `| mode | ${columns.join(' | ')} |`,
    `| --- | ${columns.map(() => '---').join(' | ')} |`,
    ...rows.map((row) => `| ${row} | ${columns.map((column) => formatCell(row, column)).join(' | ')} |`),
  ].join('\n');
}
