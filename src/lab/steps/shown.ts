import * as z from 'zod';
import { isAbove, missingFrom, printedLines, renamed } from '../../checks/printed.ts';
import type { UserFile } from '../../model/node.ts';
import type { DocumentedOutput } from '../../model/step.ts';
import { DRIVERS } from '../../model/words.ts';
import { fail, ok, type Result } from '../../result.ts';
import { command, mapping, nodeName, oneOf, path, text } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';
import type { StepResolveContext } from './step-word.ts';

const lines = (description: string) => text('one or more lines of output', description, (v) => v.trim() !== '');

const name = (description: string) => text('a name without spaces', description, (v) => /^\S+$/.test(v));

/** A command and its documented output. */
export const shownShape = z
  .strictObject(
    {
      on: nodeName('The node'),
      command: command("A read-only command, run under the node's kernel"),
      file: path('File containing the documented output'),
      rename: z
        .record(name('Name in the document'), name('Name in the lab'), mapping('names: { DOCUMENT: LAB }'))
        .meta({ description: 'Maps names in the document to their equivalents in the lab' })
        .optional(),
      missing_lines: lines('Documented lines that the lab does not print, as they appear in the document').optional(),
      extra_lines: lines(
        'Extra lines that the lab prints, as they appear in the lab; put an indented line below its parent line',
      ).optional(),
      driver: oneOf('Run the check only if the node in `on` uses this driver', DRIVERS).optional(),
    },
    mapping('{ on: NODE, command: COMMAND, file: FILE }'),
  )
  .meta({
    description:
      'A command must print the same lines as a document, in any order; spacing, counters and link-local addresses are ignored',
  });

type RawDocumentedOutput = z.infer<typeof shownShape>;

/** Resolves the expected output. Returns undefined if it has errors or applies to another driver. */
export function shownOutput(
  r: StepResolver,
  known: StepResolveContext,
  raw: RawDocumentedOutput,
  path: YamlPath,
): DocumentedOutput | undefined {
  const node = r.lookup(known.nodes, raw.on, raw.driver === undefined ? undefined : 'director', [...path, 'on']);
  const file = r.file(raw.file, [...path, 'file']);
  if (!file) return undefined;
  const document = textOf(file);
  if (!document.ok) {
    r.wrong([...path, 'file'], `the file "${raw.file}" ${document.error}`);
    return undefined;
  }
  const names = raw.rename ?? {};
  for (const name of Object.keys(names))
    if (renamed(document.value, { [name]: '' }) === document.value)
      r.wrong([...path, 'rename', name], `the file "${raw.file}" does not contain the name "${name}"`, 'key');
  const shown = printedLines(renamed(document.value, names));
  const without = printedLines(renamed(raw.missing_lines ?? '', names));
  for (const line of missingFrom(without, shown))
    r.wrong([...path, 'missing_lines'], `the file "${raw.file}" has no line "${line}"`);
  const kept = missingFrom(shown, without);
  const added = printedLines(raw.extra_lines ?? '');
  // A documented line may be repeated here as the parent of extra lines.
  const besides = added.filter((line) => !(kept.includes(line) && added.some((other) => isAbove(line, other))));
  for (const line of missingFrom(besides, missingFrom(besides, kept)))
    r.wrong([...path, 'extra_lines'], `the file "${raw.file}" already contains the line "${line}"`);
  if (raw.driver !== undefined && node?.driver !== raw.driver) return undefined;
  return {
    node: raw.on,
    command: raw.command,
    file: raw.file,
    lines: [...kept, ...besides],
  };
}

/** Decodes a file as UTF-8. An error is a phrase to append to the file name. */
function textOf({ base64 }: UserFile): Result<string, string> {
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(base64, 'base64'));
  } catch {
    return fail('is not UTF-8 text');
  }
  return printedLines(text).length > 0 ? ok(text) : fail('has no lines to compare');
}
