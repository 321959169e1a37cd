import { lstatSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { type Diagnostic, formatDiagnostic } from '../../../config/diagnostic.ts';
import type { ImportedFile } from '../../../config/import/copies.ts';
import { importLab } from '../../../config/import/import.ts';
import type { EnvironmentValue } from '../../../config/import/read-input.ts';
import { formatConfigLocation, type ImportWarning } from '../../../config/keepalived/notes.ts';
import { lintLab } from '../../../config/lint/lint.ts';
import { readLabFile } from '../../../config/read.ts';
import { resolveLab } from '../../../config/resolve/lab.ts';
import { parseLabSource } from '../../../config/source.ts';
import { EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import { fail, ok } from '../../../core/errors/result.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import { getDerivedModes } from '../../../core/util/permissions.ts';
import { ensureFolder } from '../../../core/util/safe-files.ts';
import { formatLintWarnings } from '../../../report/terminal/lint-warnings.ts';
import { print, printError } from '../../../report/terminal/print.ts';

const WARNING_HEADINGS: Readonly<Record<ImportWarning['kind'], string>> = {
  replaced: 'replaced by a stand-in',
  untested: 'not imported or not checked',
  remark: 'notes',
};

/**
 * `lab import`: generates a lab from existing configuration files, and lists its assumptions and what was not imported.
 */
export async function runImport(
  confs: readonly string[],
  options: {
    readonly dir: string;
    readonly role?: string;
    readonly facts?: string;
    readonly env?: readonly EnvironmentValue[];
    readonly allowOutside?: boolean;
  },
): Promise<number> {
  const file = join(options.dir, 'lab.yaml');
  assertNewPath(options.dir, 'lab.yaml');
  const files = sortByRole(confs, options.role);
  const imported = importLab(
    {
      files,
      facts: options.facts,
      environment: options.env,
      lab: deriveLabName(options.dir),
      allowOutside: options.allowOutside ?? false,
    },
    (yaml, written) => validateGeneratedLab(file, yaml, written),
  );
  if (!imported.ok) {
    printError(imported.error.map(formatDiagnostic).join('\n'));
    return EXIT_CODES.usage;
  }
  const { yaml, written, guesses, warnings, services, directors } = imported.value;
  for (const { path } of written) assertNewPath(options.dir, path);
  const modes = getDerivedModes(imported.value.inputs, options.dir);
  for (const { path, bytes, mode } of written) {
    const folder = dirname(join(options.dir, path));
    ensureFolder(folder, modes.folder);
    // In a private folder a script can keep its mode, which it needs to run as another user in a node.
    const isFolderPrivate = (statSync(folder).mode & 0o077) === 0;
    writeFileSync(join(options.dir, path), bytes, { mode: isFolderPrivate ? mode : mode & modes.folder, flag: 'wx' });
  }
  ensureFolder(options.dir, modes.folder);
  writeFileSync(file, yaml, { mode: modes.file & 0o644, flag: 'wx' });
  print(`wrote ${file}: ${pluralize(directors, 'director')}, ${pluralize(services, 'service')}`);
  if (guesses.length > 0) print(`\nassumptions (${guesses.length}); review them in the lab file:`);
  for (const { line, text } of guesses) print(`  ${file}:${line} ${text}`);
  for (const [kind, heading] of Object.entries(WARNING_HEADINGS)) {
    const notes = warnings.filter((warning) => warning.kind === kind);
    if (notes.length > 0) print(`\n${heading}:`);
    for (const { location, text } of notes) print(`  ${location ? `${formatConfigLocation(location)} ` : ''}${text}`);
  }
  if (warnings.some(({ kind }) => kind === 'replaced'))
    print('\nto run your own program instead of a stand-in, see "Stand-ins" in `lab docs import`');
  const loaded = readLabFile(file);
  const lintWarnings = loaded.ok ? lintLab(loaded.value) : [];
  if (lintWarnings.length > 0) print(`\n${formatLintWarnings(lintWarnings)}`);
  print(`\n  lab up ${file}     start the lab\n  lab test ${file}   test the lab`);
  return EXIT_CODES.ok;
}

/** @throws Failure if the file exists or its path contains a symlink, which could point outside the folder. */
function assertNewPath(folder: string, path: string): void {
  const parts = path.split(sep);
  for (let n = 1; n <= parts.length; n++) {
    const file = join(folder, ...parts.slice(0, n));
    const stats = lstatSync(file, { throwIfNoEntry: false });
    if (stats && (n === parts.length || !stats.isDirectory())) throw new Failure('file-exists', { file });
  }
}

/** Puts the files listed in `--role` first and removes duplicates. */
function sortByRole(confs: readonly string[], role: string | undefined): readonly string[] {
  const roleFiles = (role ?? '').split(',').filter((file) => file !== '');
  const all = [
    ...roleFiles.map((n) => confs.find((c) => resolve(c) === resolve(n) || basename(c) === n) ?? n),
    ...confs,
  ];
  return all.filter((file, i) => all.findIndex((other) => resolve(other) === resolve(file)) === i);
}

/** Derives a lab name (lower-case letters, digits and hyphens) from a folder name. */
function deriveLabName(dir: string): string {
  const slug = basename(resolve(dir))
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replace(/^[^a-z]+/, '')
    .replace(/-+$/, '')
    .slice(0, 40);
  return slug === '' ? 'imported' : slug;
}

/** Validates a generated lab file and its companion files before they are written. */
function validateGeneratedLab(file: string, yaml: string, written: readonly ImportedFile[]): readonly Diagnostic[] {
  const source = parseLabSource(file, Buffer.from(yaml));
  if (!source.ok) return source.error;
  const filesByPath = new Map(written.map((w) => [`./${w.path}`, w]));
  const lab = resolveLab(source.value, (path) => {
    const found = filesByPath.get(path);
    return found ? ok(found) : fail('does not exist');
  });
  return lab.ok ? [] : lab.error;
}
