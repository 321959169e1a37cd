import type { Diagnostic } from '@codemirror/lint';
import type { Text } from '@codemirror/state';
import type { EditorDiagnostic } from '../../src/live/data.ts';

/** Converts a line and column to an offset, clamped in case the text has changed since it was validated. */
export function offsetOf(text: Text, { line, column }: Pick<EditorDiagnostic, 'line' | 'column'>): number {
  const { from, to } = text.line(Math.min(line, text.lines));
  return Math.min(from + column - 1, to);
}

export function diagnosticsOf(text: Text, remarks: readonly EditorDiagnostic[]): readonly Diagnostic[] {
  return remarks.map((remark) => {
    const from = offsetOf(text, remark);
    const to = offsetOf(text, { line: remark.line, column: remark.column + remark.length });
    return { from, to, severity: remark.kind === 'mistake' ? 'error' : 'info', message: remark.message };
  });
}
