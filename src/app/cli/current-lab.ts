import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isFile } from '../../config/discovery.ts';
import { Failure } from '../../core/errors/failure.ts';

/**
 * Returns the argument that stands for the lab file in the working directory.
 * @throws Failure if there is none.
 */
export function getCurrentLab(): string {
  if (!isFile('lab.yaml')) throw new Failure('no-lab-specified', {});
  return '.';
}

/**
 * Returns the name of the lab in the working directory. The rest of its file need not be valid, so that a lab can be
 * inspected and removed in the middle of an edit.
 * @throws Failure if there is no lab file, or it has no name.
 */
export function getCurrentLabName(): string {
  const text = readFileSync(join(getCurrentLab(), 'lab.yaml'), 'utf8');
  const name = /^lab:[ \t]*["']?([a-z][a-z0-9-]*)["']?[ \t]*(#.*)?\r?$/m.exec(text)?.[1];
  if (name === undefined) throw new Failure('no-lab-specified', {});
  return name;
}
