import { yaml } from '@codemirror/lang-yaml';
import { linter, lintGutter, setDiagnostics } from '@codemirror/lint';
import { EditorState } from '@codemirror/state';
import { keymap } from '@codemirror/view';
import { basicSetup, EditorView } from 'codemirror';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { EditorDiagnostic, FileView } from '../../src/app/live/messages.ts';
import { formatCountWithNoun } from '../components/format.ts';
import type { LiveConnection } from './connection.ts';
import { toCodeMirrorDiagnostics, toDocumentOffset } from './diagnostics.ts';
import { labFileHighlighting } from './highlight.ts';
import { suggestions } from './suggest.ts';

export interface EditorProps {
  readonly lab: string;
  readonly file: FileView;
  /** The latest validation result and the ID of the request that produced it. */
  readonly validation: { readonly requestId: number; readonly diagnostics: readonly EditorDiagnostic[] } | undefined;
  /** True if the lab is not running. */
  readonly canStart: boolean;
  readonly send: LiveConnection['send'];
  readonly onClose: () => void;
}

const VALIDATION_DEBOUNCE_MS = 250;

/** A lab file editor that validates as you type and shows diagnostics both inline and in a list. */
export function Editor({ lab, file, validation, canStart, send, onClose }: EditorProps) {
  const container = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(undefined);
  const pendingRequestId = useRef<number>(undefined);
  const [diagnostics, updateDiagnostics] = useState(file.diagnostics);
  const [text, setText] = useState(file.text);
  const save = useRef<(start: boolean) => boolean>(() => true);
  save.current = (start) => send({ type: 'save', lab, text, version: file.version, start }) >= 0;

  useEffect(() => {
    if (!container.current) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const validate = (content: string) => {
      pendingRequestId.current = send({ type: 'check', lab, text: content });
    };
    const editor = new EditorView({
      parent: container.current,
      doc: file.text,
      extensions: [
        keymap.of([{ key: 'Mod-s', preventDefault: true, run: () => save.current(false) }]),
        basicSetup,
        yaml(),
        labFileHighlighting,
        linter(null),
        lintGutter(),
        suggestions,
        EditorState.lineSeparator.of(file.text.includes('\r\n') ? '\r\n' : '\n'),
        EditorView.contentAttributes.of({ 'aria-label': `Lab file of ${lab}` }),
        EditorView.updateListener.of((update) => {
          if (!update.docChanged) return;
          const content = update.state.sliceDoc();
          setText(content);
          pendingRequestId.current = undefined; // any pending result is now stale
          clearTimeout(timer);
          timer = setTimeout(validate, VALIDATION_DEBOUNCE_MS, content);
        }),
      ],
    });
    view.current = editor;
    return () => {
      clearTimeout(timer);
      editor.destroy();
    };
  }, [lab, file.path]); // saving changes the version, but must not recreate the editor
  useEffect(() => {
    if (validation !== undefined && validation.requestId === pendingRequestId.current)
      updateDiagnostics(validation.diagnostics);
  }, [validation]);
  useEffect(() => {
    const editor = view.current;
    if (editor) editor.dispatch(setDiagnostics(editor.state, toCodeMirrorDiagnostics(editor.state.doc, diagnostics)));
  }, [diagnostics]);

  const jumpTo = (diagnostic: EditorDiagnostic) => {
    const editor = view.current;
    if (!editor) return;
    editor.dispatch({ selection: { anchor: toDocumentOffset(editor.state.doc, diagnostic) }, scrollIntoView: true });
    editor.focus();
  };
  const errorCount = diagnostics.filter((r) => r.kind === 'error').length;
  const isDirty = text !== file.text;
  return (
    <section aria-labelledby="file-title">
      <div class="head-row">
        <h2 id="file-title">
          {file.path} <span class="muted">{isDirty ? 'changed' : 'saved'}</span>
        </h2>
        <span class="buttons">
          <button type="button" class="button" disabled={!isDirty} onClick={() => save.current(false)}>
            Save
          </button>
          <button
            type="button"
            class="button"
            disabled={!canStart || errorCount > 0}
            onClick={() => save.current(true)}
          >
            {isDirty ? 'Save and start' : 'Start'}
          </button>
          <button type="button" class="button" onClick={onClose}>
            {isDirty ? 'Close without saving' : 'Close'}
          </button>
        </span>
      </div>
      {!canStart && (
        <p class="muted">
          Saving does not affect the running lab. Run <code>lab up</code> to apply the changes.
        </p>
      )}
      <div class="editor" ref={container} />
      <p class={errorCount > 0 ? 'state-bad' : 'muted'} role="status">
        {errorCount === 0 ? 'valid' : formatCountWithNoun(errorCount, 'error')}
      </p>
      <ul class="diagnostics">
        {diagnostics.map((diagnostic) => (
          <li key={`${diagnostic.line}:${diagnostic.column} ${diagnostic.message}`}>
            <button type="button" class={`diagnostic diagnostic-${diagnostic.kind}`} onClick={() => jumpTo(diagnostic)}>
              <span class="muted">line {diagnostic.line}</span> {diagnostic.message}
            </button>
          </li>
        ))}
      </ul>
    </section>
  );
}
