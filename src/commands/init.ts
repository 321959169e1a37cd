import { lstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../failure.ts';
import { formatDiagnostic } from '../lab/diagnostic.ts';
import { readLab } from '../lab/read.ts';
import { fromTemplate, type LabTemplate, refusal } from '../lab/template.ts';
import { print } from '../output/print.ts';
import { makeFolder } from '../own-file.ts';

/** `lab init`: creates a ready-to-run lab from a template. */
export async function init(name: string, options: Omit<LabTemplate, 'name'> & { dir?: string }): Promise<number> {
  if (!/^[a-z][a-z0-9-]{0,40}$/.test(name)) throw new Failure('invalid-lab-name', { name });
  const template: LabTemplate = { ...options, name };
  const why = refusal(template);
  if (why !== undefined) throw new Failure('bad-choices', { why });
  const folder = options.dir ?? join('labs', name);
  const file = join(folder, 'lab.yaml');
  if (lstatSync(file, { throwIfNoEntry: false })) throw new Failure('file-exists', { file });
  makeFolder(folder);
  writeFileSync(file, fromTemplate(template));
  const made = readLab(file);
  if (!made.ok) throw new Error(`the new lab is invalid: ${made.error.map(formatDiagnostic).join('\n')}`);
  const shown = options.dir === undefined ? name : file;
  print(`wrote ${file}\n  lab up ${shown}     start the lab\n  lab test ${shown}   test the lab`);
  return 0;
}
