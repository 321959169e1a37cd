import type { CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import { EditorState, type Extension } from '@codemirror/state';
import { hoverTooltip } from '@codemirror/view';
import schema from '../../lab.schema.json' with { type: 'json' };
import { describeSchemaPath, type EditorSchema, getCompletionHints, getCursorContext } from './hints.ts';

const WORD = /[\w.-]*$/;

/** Suggests the keys or values that are valid at the cursor. */
function complete(context: CompletionContext): CompletionResult | null {
  const before = context.state.sliceDoc(0, context.pos);
  const typed = WORD.exec(before)?.[0] ?? '';
  if (typed === '' && !context.explicit) return null;
  const options = getCompletionHints(schema as EditorSchema, getCursorContext(before)).map(
    ({ label, description, suffix }) => ({
      label,
      apply: `${label}${suffix}`,
      type: suffix === '' ? 'enum' : 'property',
      ...(description === '' ? {} : { info: description }),
    }),
  );
  return options.length === 0 ? null : { from: context.pos - typed.length, options, validFor: WORD };
}

/** Shows the documentation for the key or value under the pointer. */
const schemaTooltip = hoverTooltip((view, pos) => {
  const { from, to, text } = view.state.doc.lineAt(pos);
  const end = pos + (/^[\w.-]*/.exec(text.slice(pos - from))?.[0].length ?? 0);
  const isKey = text[end - from] === ':';
  const { path } = getCursorContext(`${view.state.sliceDoc(0, end)}${isKey ? ': ' : ''}`);
  const [description, ...examples] = describeSchemaPath(schema as EditorSchema, path);
  if (description === undefined) return null;
  return {
    pos,
    end: Math.min(end, to),
    above: true,
    create: () => {
      const dom = document.createElement('div');
      dom.className = 'hint';
      for (const [i, line] of [description, ...examples].entries()) {
        const part = document.createElement(i === 0 ? 'p' : 'code');
        part.textContent = line;
        dom.append(part);
      }
      return { dom };
    },
  };
});

/** Completion and tooltips based on the lab file schema. */
export const suggestions: Extension = [EditorState.languageData.of(() => [{ autocomplete: complete }]), schemaTooltip];
