import { lstatSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { adviceOn } from '../advice/advise.ts';
import { counted } from '../counted.ts';
import { EXIT, Failure } from '../failure.ts';
import type { Written } from '../import/copies.ts';
import { importLab } from '../import/import.ts';
import { placeText } from '../import/notes.ts';
import { type Diagnostic, formatDiagnostic } from '../lab/diagnostic.ts';
import { readLabFile } from '../lab/read.ts';
import { checkLab } from '../lab/resolve.ts';
import { readSource } from '../lab/source.ts';
import { adviceText } from '../output/advice.ts';
import { complain, print } from '../output/print.ts';
import { makeFolder } from '../own-file.ts';
import { getDerivedModes } from '../permissions.ts';
import { fail, ok } from '../result.ts';

/**
 * `lab import`: generates a lab from existing configuration files, and lists its assumptions and what was not imported.
 */
export async function importConfs(
  confs: readonly string[],
  options: { readonly dir: string; readonly role?: string; readonly facts?: string; readonly allowOutside?: boolean },
): Promise<number> {
  const file = join(options.dir, 'lab.yaml');
  mustBeNew(options.dir, 'lab.yaml');
  const files = inOrder(confs, options.role);
  const made = importLab(
    { files, facts: options.facts, lab: nameOf(options.dir), allowOutside: options.allowOutside ?? false },
    (yaml, written) => mistakesOf(file, yaml, written),
  );
  if (!made.ok) {
    complain(made.error.map(formatDiagnostic).join('\n'));
    return EXIT.usage;
  }
  const { yaml, written, guesses, lost, services, directors } = made.value;
  for (const { path } of written) mustBeNew(options.dir, path);
  const modes = getDerivedModes(made.value.inputs, options.dir);
  for (const { path, bytes, mode } of written) {
    const folder = dirname(join(options.dir, path));
    makeFolder(folder, modes.folder);
    // In a private folder a script can keep its mode, which it needs to run as another user in a node.
    const isFolderPrivate = (statSync(folder).mode & 0o077) === 0;
    writeFileSync(join(options.dir, path), bytes, { mode: isFolderPrivate ? mode : mode & modes.folder, flag: 'wx' });
  }
  makeFolder(options.dir, modes.folder);
  writeFileSync(file, yaml, { mode: modes.file & 0o644, flag: 'wx' });
  print(`wrote ${file}: ${counted(directors, 'director')}, ${counted(services, 'service')}`);
  if (guesses.length > 0) print(`\nassumptions (${guesses.length}); review them in the lab file:`);
  for (const { line, text } of guesses) print(`  ${file}:${line} ${text}`);
  if (lost.length > 0) print('\nnot imported or not checked:');
  for (const { place, text } of lost) print(`  ${place ? `${placeText(place)} ` : ''}${text}`);
  const read = readLabFile(file);
  const advice = read.ok ? adviceOn(read.value) : [];
  if (advice.length > 0) print(`\n${adviceText(advice)}`);
  print(`\n  lab up ${file}     start the lab\n  lab test ${file}   test the lab`);
  return EXIT.ok;
}

/** @throws Failure if the file exists or its path contains a symlink, which could point outside the folder. */
function mustBeNew(folder: string, path: string): void {
  const parts = path.split(sep);
  for (let n = 1; n <= parts.length; n++) {
    const file = join(folder, ...parts.slice(0, n));
    const there = lstatSync(file, { throwIfNoEntry: false });
    if (there && (n === parts.length || !there.isDirectory())) throw new Failure('file-exists', { file });
  }
}

/** Puts the files listed in `--role` first and removes duplicates. */
function inOrder(confs: readonly string[], role: string | undefined): readonly string[] {
  const named = (role ?? '').split(',').filter((file) => file !== '');
  const all = [...named.map((n) => confs.find((c) => resolve(c) === resolve(n) || basename(c) === n) ?? n), ...confs];
  return all.filter((file, i) => all.findIndex((other) => resolve(other) === resolve(file)) === i);
}

/** Derives a lab name (lower-case letters, digits and hyphens) from a folder name. */
function nameOf(dir: string): string {
  const plain = basename(resolve(dir))
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replace(/^[^a-z]+/, '')
    .replace(/-+$/, '')
    .slice(0, 40);
  return plain === '' ? 'imported' : plain;
}

/** Validates a generated lab file and its companion files before they are written. */
function mistakesOf(file: string, yaml: string, written: readonly Written[]): readonly Diagnostic[] {
  const source = readSource(file, Buffer.from(yaml));
  if (!source.ok) return source.error;
  const beside = new Map(written.map((w) => [`./${w.path}`, w]));
  const lab = checkLab(source.value, (path) => {
    const found = beside.get(path);
    return found ? ok(found) : fail('does not exist');
  });
  return lab.ok ? [] : lab.error;
}
