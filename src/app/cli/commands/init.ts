import { lstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatDiagnostic } from '../../../config/diagnostic.ts';
import { readLab } from '../../../config/read.ts';
import { type LabTemplate, renderTemplate, validateTemplate } from '../../../config/template.ts';
import { Failure } from '../../../core/errors/failure.ts';
import { ensureFolder } from '../../../core/util/safe-files.ts';
import { print } from '../../../report/terminal/print.ts';

/** `lab init`: creates a ready-to-run lab from a template. */
export async function runInit(name: string, options: Omit<LabTemplate, 'name'> & { dir?: string }): Promise<number> {
  if (!/^[a-z][a-z0-9-]{0,40}$/.test(name)) throw new Failure('invalid-lab-name', { name });
  const template: LabTemplate = { ...options, name };
  const reason = validateTemplate(template);
  if (reason !== undefined) throw new Failure('incompatible-options', { reason });
  const folder = options.dir ?? join('labs', name);
  const file = join(folder, 'lab.yaml');
  if (lstatSync(file, { throwIfNoEntry: false })) throw new Failure('file-exists', { file });
  ensureFolder(folder);
  writeFileSync(file, renderTemplate(template));
  const created = readLab(file);
  if (!created.ok) throw new Error(`the new lab is invalid: ${created.error.map(formatDiagnostic).join('\n')}`);
  const labArgument = options.dir === undefined ? name : file;
  print(`wrote ${file}\n  lab up ${labArgument}     start the lab\n  lab test ${labArgument}   test the lab`);
  return 0;
}
