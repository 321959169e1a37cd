import { yaml } from '@codemirror/lang-yaml';
import { linter, lintGutter, setDiagnostics } from '@codemirror/lint';
import { EditorState } from '@codemirror/state';
import { keymap } from '@codemirror/view';
import { basicSetup, EditorView } from 'codemirror';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { EditorDiagnostic, FileView } from '../../src/live/data.ts';
import type { LiveConnection } from './connection.ts';
import { coloured } from './highlight.ts';
import { diagnosticsOf, offsetOf } from './remarks.ts';
import { suggestions } from './suggest.ts';

export interface EditorProps {
  readonly lab: string;
  readonly file: FileView;
  /** The latest validation result and the ID of the request that produced it. */
  readonly checked: { readonly text: number; readonly remarks: readonly EditorDiagnostic[] } | undefined;
  /** True if the lab is not running. */
  readonly idle: boolean;
  readonly ask: LiveConnection['ask'];
  readonly close: () => void;
}

const PAUSE_MS = 250;

/** A lab file editor that validates as you type and shows diagnostics both inline and in a list. */
export function Editor({ lab, file, checked, idle, ask, close }: EditorProps) {
  const place = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(undefined);
  const sent = useRef<number>(undefined);
  const [remarks, setRemarks] = useState(file.remarks);
  const [text, setText] = useState(file.text);
  const save = useRef<(start: boolean) => boolean>(() => true);
  save.current = (start) => ask({ type: 'save', lab, text, version: file.version, start }) >= 0;

  useEffect(() => {
    if (!place.current) return;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const check = (now: string) => {
      sent.current = ask({ type: 'check', lab, text: now });
    };
    const editor = new EditorView({
      parent: place.current,
      doc: file.text,
      extensions: [
        keymap.of([{ key: 'Mod-s', preventDefault: true, run: () => save.current(false) }]),
        ...[basicSetup, yaml(), coloured, linter(null), lintGutter(), suggestions],
        EditorState.lineSeparator.of(file.text.includes('\r\n') ? '\r\n' : '\n'),
        EditorView.contentAttributes.of({ 'aria-label': `Lab file of ${lab}` }),
        EditorView.updateListener.of((update) => {
          if (!update.docChanged) return;
          const now = update.state.sliceDoc();
          setText(now);
          sent.current = undefined; // any pending result is now stale
          clearTimeout(timer);
          timer = setTimeout(check, PAUSE_MS, now);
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
    if (checked !== undefined && checked.text === sent.current) setRemarks(checked.remarks);
  }, [checked]);
  useEffect(() => {
    const editor = view.current;
    if (editor) editor.dispatch(setDiagnostics(editor.state, diagnosticsOf(editor.state.doc, remarks)));
  }, [remarks]);

  const show = (remark: EditorDiagnostic) => {
    const editor = view.current;
    if (!editor) return;
    editor.dispatch({ selection: { anchor: offsetOf(editor.state.doc, remark) }, scrollIntoView: true });
    editor.focus();
  };
  const mistakes = remarks.filter((r) => r.kind === 'mistake').length;
  const changed = text !== file.text;
  return (
    <section aria-labelledby="file-title">
      <div class="head-row">
        <h2 id="file-title">
          {file.path} <span class="muted">{changed ? 'changed' : 'saved'}</span>
        </h2>
        <span class="buttons">
          <button type="button" class="button" disabled={!changed} onClick={() => save.current(false)}>
            Save
          </button>
          <button type="button" class="button" disabled={!idle || mistakes > 0} onClick={() => save.current(true)}>
            {changed ? 'Save and start' : 'Start'}
          </button>
          <button type="button" class="button" onClick={close}>
            {changed ? 'Close without saving' : 'Close'}
          </button>
        </span>
      </div>
      {!idle && (
        <p class="muted">Changes do not affect the running lab. Take it down and start it again to apply them.</p>
      )}
      <div class="editor" ref={place} />
      <p class={mistakes > 0 ? 'state-bad' : 'muted'} role="status">
        {mistakes === 0 ? 'valid' : mistakes === 1 ? '1 error' : `${mistakes} errors`}
      </p>
      <ul class="remarks">
        {remarks.map((remark) => (
          <li key={`${remark.line}:${remark.column} ${remark.message}`}>
            <button type="button" class={`remark remark-${remark.kind}`} onClick={() => show(remark)}>
              <span class="muted">line {remark.line}</span> {remark.message}
            </button>
          </li>
        ))}
      </ul>
    </section>
  );
}
