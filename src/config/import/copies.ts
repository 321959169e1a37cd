import { existsSync, statSync } from 'node:fs';
import { basename, join, normalize, resolve } from 'node:path';
import { getCopyMode } from '../../core/util/permissions.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import { KEEPALIVED_CONF_DIR, resolveConfigFolder, toLocalConfigPath } from '../keepalived/files.ts';
import { IMPORT_LIMITS } from '../keepalived/limits.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { PreprocessedConfig } from '../keepalived/preprocessor.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { formatFileSize, readFileSafely } from '../safe-read.ts';
import type { CopiedFiles, StandIns } from './input.ts';
import { planStandIns } from './stand-ins.ts';

/** A file that the import writes next to the lab file. */
export interface ImportedFile {
  readonly path: string;
  readonly bytes: Buffer;
  /** The path of the original on this machine. */
  readonly original: string;
  /** Permission bits (chmod(2)); never more than those of the original. */
  readonly mode: number;
}

/** The copies of a director's files: their locations in the lab folder, and their contents. */
export interface DirectorFiles {
  readonly copies: CopiedFiles;
  readonly written: readonly ImportedFile[];
  readonly standIns: StandIns;
}

/** Maximum total size of one director's files. */
const MAX_TOTAL_BYTES = 4 * 1024 * 1024;
/** keepalived rejects a configuration file that is executable. */
const MAX_CONFIG_MODE = 0o644;

/**
 * Collects the files to copy for a director: its configuration, the included files and the scripts it runs, or stand-ins
 * for them. Scripts are looked up in the configuration's folder, by full path and then by file name. `folder` is the subfolder of the lab that
 * receives the copies.
 */
export function collectDirectorFiles(
  conf: PreprocessedConfig,
  director: DirectorConfig,
  { folder: targetFolder, allowOutside }: { readonly folder: string; readonly allowOutside: boolean },
  notes: ImportNotes,
): DirectorFiles {
  const [main, ...included] = conf.files;
  const folder = resolveConfigFolder(director.file);
  const files: Record<string, string> = {};
  const written: ImportedFile[] = [];
  let remainingBytes = MAX_TOTAL_BYTES;
  const addCopy = (nodePath: string, original: string, bytes: Buffer, mode: number): string => {
    remainingBytes -= bytes.length;
    const relativePath = nodePath.slice(
      nodePath.startsWith(`${KEEPALIVED_CONF_DIR}/`) ? KEEPALIVED_CONF_DIR.length + 1 : 1,
    );
    const path = join(targetFolder, relativePath);
    if (!written.some((w) => w.path === path)) written.push({ path, original, bytes, mode: getCopyMode(mode) });
    return `./${path}`;
  };
  const addNodeFile = (configuredPath: string, original: string, bytes: Buffer, mode: number): void => {
    // Resolving `..` keeps the copy inside the lab folder.
    const nodePath = normalize(configuredPath);
    files[nodePath] = addCopy(nodePath, original, bytes, mode);
  };
  const keepalived = main
    ? addCopy(join(KEEPALIVED_CONF_DIR, 'keepalived.conf'), director.file, main.bytes, getConfigMode(director.file))
    : '';
  for (const file of included)
    addNodeFile(file.originalPath, file.localPath, file.bytes, getConfigMode(file.localPath));
  const programs = new Map<string, { readonly localPath: string; readonly bytes: Buffer; readonly mode: number }>();
  for (const { path, statement } of director.programs) {
    if (!path.startsWith('/') || programs.has(path)) continue;
    const localPath = [toLocalConfigPath(path, folder), join(folder, path), join(folder, basename(path))]
      .map((p) => resolve(p))
      .find((p) => (allowOutside || p.startsWith(`${folder}/`)) && existsSync(p));
    if (localPath === undefined) continue;
    const script = readFileSafely(localPath, {
      rootDir: allowOutside ? undefined : folder,
      maxBytes: IMPORT_LIMITS.bytes,
    });
    if (!script.ok) {
      notes.warn(statement.location, `the program ${path} ${script.error}; it is not copied`);
      continue;
    }
    programs.set(path, { localPath, ...script.value });
    // A shell that is named before the script can run it anyway.
    if ((script.value.mode & 0o111) === 0 && getCommandProgram(statement.tokens[1] ?? '') === path)
      notes.remark(
        statement.location,
        `${path} is not executable, so keepalived will not run it; if it is executable on your machine, run chmod +x on your copy and import again`,
      );
  }
  const standIns = planStandIns(
    director,
    new Map([...programs].map(([path, { bytes }]) => [path, bytes.toString()])),
    notes,
  );
  for (const [path, { localPath, bytes, mode }] of programs)
    if (!standIns.executables.has(path)) addNodeFile(path, localPath, bytes, mode);
  // The stand-in of a script that is not executable must not be either.
  const addStandIn = (path: string, text: string) =>
    addCopy(`/stand-ins${path}`, director.file, Buffer.from(text), programs.get(path)?.mode ?? 0o755);
  for (const [path, text] of standIns.executables) files[path] = addStandIn(path, text);
  const setup = standIns.setup.size > 0 ? addStandIn('/setup.sh', `${[...standIns.setup].join('\n')}\n`) : undefined;
  if (remainingBytes < 0)
    notes.addFileError(
      director.file,
      `has more than ${formatFileSize(MAX_TOTAL_BYTES)} including its scripts and included files, which is the limit for lab import`,
    );
  return { copies: { keepalived, setup, files }, written, standIns };
}

/** Copies a script of dpip and ipvsadm commands, which becomes the director's setup script. */
export function collectSetupScript(
  director: DirectorConfig,
  { folder, allowOutside }: { readonly folder: string; readonly allowOutside: boolean },
  notes: ImportNotes,
): DirectorFiles {
  const { file } = director;
  const rootDir = allowOutside ? undefined : resolveConfigFolder(file);
  const script = readFileSafely(file, { rootDir, maxBytes: IMPORT_LIMITS.bytes });
  if (!script.ok) notes.addFileError(file, script.error);
  const path = join(folder, basename(file));
  return {
    copies: { keepalived: undefined, setup: `./${path}`, files: {} },
    written: script.ok ? [{ path, original: file, bytes: script.value.bytes, mode: getConfigMode(file) }] : [],
    standIns: planStandIns(director, new Map(), notes),
  };
}

function getConfigMode(path: string): number {
  return statSync(path).mode & MAX_CONFIG_MODE;
}
