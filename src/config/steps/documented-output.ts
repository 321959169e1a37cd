import * as z from 'zod';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { DRIVERS } from '../../core/model/keywords.ts';
import type { UserFile } from '../../core/model/node.ts';
import type { DocumentedOutput } from '../../core/model/step.ts';
import { isParentLine, normalizeOutputLines, substituteNames, subtractLines } from '../../core/text/output-diff.ts';
import {
  commandSchema,
  enumSchema,
  expecting,
  nodeNameSchema,
  pathSchema,
  stringSchema,
} from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const linesSchema = (description: string) =>
  stringSchema('one or more lines of output', description, (v) => v.trim() !== '');

const nameSchema = (description: string) => stringSchema('a name without spaces', description, (v) => /^\S+$/.test(v));

/** A command and its documented output. */
export const documentedOutputSchema = z
  .strictObject(
    {
      on: nodeNameSchema('The node'),
      command: commandSchema("A read-only command, run under the node's kernel"),
      file: pathSchema('File containing the expected output, such as a listing from a tutorial'),
      rename: z
        .record(
          nameSchema('Name in the expected output'),
          nameSchema('Name in the lab'),
          expecting('names: { DOCUMENT: LAB }'),
        )
        .meta({ description: 'Maps names in the expected output to their equivalents in the lab' })
        .optional(),
      missing_lines: linesSchema(
        'Lines of the expected output that the lab does not print, as they appear in the file',
      ).optional(),
      extra_lines: linesSchema(
        'Extra lines that the lab prints, as they appear in the lab; put an indented line below its parent line',
      ).optional(),
      driver: enumSchema('Run the check only if the node in `on` uses this driver', DRIVERS).optional(),
    },
    expecting('{ on: NODE, command: COMMAND, file: FILE }'),
  )
  .meta({
    description:
      'A command must print the same lines as a file, in any order; spacing, counters and link-local addresses are ignored',
  });

type RawDocumentedOutput = z.infer<typeof documentedOutputSchema>;

/** Resolves the expected output. Returns undefined if it has errors or applies to another driver. */
export function resolveDocumentedOutput(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: RawDocumentedOutput,
  path: YamlPath,
): DocumentedOutput | undefined {
  const node = resolver.resolveNodeName(context.nodes, raw.on, raw.driver === undefined ? undefined : 'director', [
    ...path,
    'on',
  ]);
  const file = resolver.readUserFile(raw.file, [...path, 'file']);
  if (!file) return undefined;
  const document = decodeText(file);
  if (!document.ok) {
    resolver.reportError([...path, 'file'], `the file "${raw.file}" ${document.error}`);
    return undefined;
  }
  const names = raw.rename ?? {};
  for (const name of Object.keys(names))
    if (substituteNames(document.value, { [name]: '' }) === document.value)
      resolver.reportError(
        [...path, 'rename', name],
        `the file "${raw.file}" does not contain the name "${name}"`,
        'key',
      );
  const documented = normalizeOutputLines(substituteNames(document.value, names));
  const omitted = normalizeOutputLines(substituteNames(raw.missing_lines ?? '', names));
  for (const line of subtractLines(omitted, documented))
    resolver.reportError([...path, 'missing_lines'], `the file "${raw.file}" has no line "${line}"`);
  const retained = subtractLines(documented, omitted);
  const added = normalizeOutputLines(raw.extra_lines ?? '');
  // A documented line may be repeated here as the parent of extra lines.
  const extraLines = added.filter(
    (line) => !(retained.includes(line) && added.some((other) => isParentLine(line, other))),
  );
  for (const line of subtractLines(extraLines, subtractLines(extraLines, retained)))
    resolver.reportError([...path, 'extra_lines'], `the file "${raw.file}" already contains the line "${line}"`);
  if (raw.driver !== undefined && node?.driver !== raw.driver) return undefined;
  return {
    node: raw.on,
    command: raw.command,
    file: raw.file,
    lines: [...retained, ...extraLines],
  };
}

/** Decodes a file as UTF-8. An error is a phrase to append to the file name. */
function decodeText({ base64 }: UserFile): Result<string, string> {
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(base64, 'base64'));
  } catch {
    return fail('is not UTF-8 text');
  }
  return normalizeOutputLines(text).length > 0 ? ok(text) : fail('has no lines to compare');
}
