import type { Diagnostic } from '@codemirror/lint';
import type { Text } from '@codemirror/state';
import type { EditorDiagnostic } from '../../src/app/live/messages.ts';

/** Converts a line and column to an offset, clamped in case the text has changed since it was validated. */
export function toDocumentOffset(text: Text, { line, column }: Pick<EditorDiagnostic, 'line' | 'column'>): number {
  const { from, to } = text.line(Math.min(line, text.lines));
  return Math.min(from + column - 1, to);
}

export function toCodeMirrorDiagnostics(text: Text, diagnostics: readonly EditorDiagnostic[]): readonly Diagnostic[] {
  return diagnostics.map((diagnostic) => {
    const from = toDocumentOffset(text, diagnostic);
    const to = toDocumentOffset(text, { line: diagnostic.line, column: diagnostic.column + diagnostic.length });
    return { from, to, severity: diagnostic.kind === 'error' ? 'error' : 'info', message: diagnostic.message };
  });
}
