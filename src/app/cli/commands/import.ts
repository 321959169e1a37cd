import { createHash } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { getImportFolder, listLabNames } from '../../../config/discovery.ts';
import { listHostFolders } from '../../../config/hosts/folder.ts';
import { expandLooseFolders } from '../../../config/import/loose-folders.ts';
import type { EnvironmentValue } from '../../../config/import/read-input.ts';
import { importLab } from '../../../config/import/render-lab.ts';
import { listSimplerGuesses, type SimplerGuess } from '../../../config/import/simpler-guesses.ts';
import { describeInputRoles } from '../../../config/input-roles.ts';
import { lintLab } from '../../../config/lint/lint.ts';
import { readLabFileOnce } from '../../../config/load-once.ts';
import { createMissingFileFailure, isFileName, type LabFile, recordImport } from '../../../config/read.ts';
import { formatSchemaComment } from '../../../config/template.ts';
import type { Diagnostic } from '../../../core/errors/diagnostic.ts';
import { commandError, environmentError, Failure } from '../../../core/errors/failure.ts';
import { mapVersions, type Versions } from '../../../core/model/change.ts';
import { getDirectors, listServices } from '../../../core/model/lookup.ts';
import { type InputRole, listCaveats } from '../../../core/model/user-files.ts';
import { adviseImport } from '../../../core/text/advice.ts';
import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { formatFirstItems, formatList, pluralize } from '../../../core/text/format.ts';
import { uniqueBy } from '../../../core/util/lists.ts';
import { createFileExistsFailure, ensureFolder, getDerivedModes } from '../../../core/util/safe-files.ts';
import { getRealPath, isFile, isFolder, pathExists, statEntry } from '../../../core/util/safe-read.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { readConfigText, tryReadConfigText } from '../../../programs/common/files.ts';
import { formatImportWarning, toDisplayPath } from '../../../programs/common/notes.ts';
import { formatLintWarnings } from '../../../report/terminal/lint-warnings.ts';
import { print, printError } from '../../../report/terminal/print.ts';
import { renderReadScript } from '../../import/archive.ts';
import { isMachineArgument } from '../../import/import-machines.ts';
import { createInvalidLabFailure } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { getCurrentLab } from '../select.ts';
import { traceRuleScripts } from '../trace-rules.ts';
import { rejectSshDestinations, runMachineImport } from './import-machines.ts';

/** `lab import`: writes a lab for running machines, or one that refers to existing configuration files. */
export const importCommand = defineCommand({
  arguments: {
    confs: positional(
      '[confs...]',
      "Either running machines, each as ssh://[USER@]HOST[:PORT] or as the file of its archive; or configuration files and their folders: each director's keepalived.conf and the files of its proxy, or ipvsadm rules, and the files that they refer to",
      'file',
    ),
  },
  flags: {
    dir: flag(
      '--dir <dir>',
      'Output folder. For machines: a new or empty one, or an earlier import to update. For files: any without a lab.yaml',
      'folder',
    ).withDefault('.'),
    role: flag('--role <confs>', 'Comma-separated config files in role order, such as master.conf,backup.conf'),
    env: flag('--env <[conf:]name=value>', 'Value of an environment variable that a config file reads').repeatable(
      (input) => {
        const [, file, name, value] = /^(?:([^=]+):)?(\w+)=(.*)$/.exec(input) ?? [];
        if (name === undefined || value === undefined) return 'expected NAME=VALUE or FILE:NAME=VALUE';
        return { file, name, value };
      },
    ),
    allowOutside: commonFlags.allowOutside(),
    args: commonFlags.args(),
    sshConfig: flag('--ssh-config <file>', 'Configuration file of ssh, in place of your own', 'file'),
    printScript: flag('--print-script', 'Print the script that reads a machine, to audit it or to run it without ssh'),
  },
  examples: [
    'lab import ssh://lb1 ssh://lb2 ssh://web1 --dir prod',
    'lab import lb1.archive lb2.archive --dir prod',
    'lab import /etc/keepalived/keepalived.conf',
    'lab import a.conf b.conf --role b.conf,a.conf --dir ./mine',
    'lab import lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg --dir ./mine',
    'lab import rules.ipvsadm --dir ./mine',
    'lab import hosts/',
  ],
  async run({ confs }, options) {
    const { dir, allowOutside } = options;
    if (options.printScript) return print(renderReadScript().trimEnd());
    if (confs.length === 0)
      throw commandError('nothing to import', 'name machines, such as ssh://lb1, or their configuration files');
    rejectSshDestinations(confs);
    if (confs.some(isMachineArgument)) return runMachineImport(confs, deriveLabName(dir), options);
    const file = join(dir, 'lab.yaml');
    // A dangling symlink could point outside the folder.
    if (statEntry(file)) throw createFileExistsFailure(file);
    await traceRuleScripts(confs, options);
    const isNewFolder = !pathExists(dir);
    const { args: files, skipped, ...layout } = expandLooseFolders(confs, options);
    const written = writeLab(files, { file, lab: deriveLabName(dir), isMovable: true }, { ...options, ...layout });
    let loaded: LabFile;
    try {
      const imported = requireImportedLab(file, written, `correct the guess in ${file}, and test that file`);
      printRoles([...imported.roles, ...describeSkippedFiles(skipped)], print);
      loaded = imported.loaded;
    } catch (error) {
      // The user can correct a guess in the lab file, but must import other files again.
      if (error instanceof Failure && error.kind === 'usage') rmSync(isNewFolder ? dir : file, { recursive: true });
      throw error;
    }
    const { lab, remarks } = loaded;
    print(
      `wrote ${file}: ${pluralize(getDirectors(lab).length, 'director')}, ${pluralize(listServices(lab).length, 'service')}`,
    );
    // The lab file does not show everything that the import has read.
    const known = [...remarks, ...Object.values(lab.caveats ?? {}).flat()];
    const isKnown = (text: string) => known.some((knownText) => knownText?.endsWith(text));
    const own = written.warnings.filter(({ text }) => !isKnown(text)).map(formatImportWarning);
    const findings = (lab.findings ?? []).map(({ subject, actual }) => `${subject}: ${actual}`);
    const lists = [
      ...listCaveats(lab.caveats ?? {}),
      { heading: 'Fails or cannot be tested', texts: findings },
      { heading: 'Notes', texts: [...remarks, ...own] },
    ];
    for (const { heading, texts } of lists)
      if (texts[0]) print(`\n${heading}:\n${texts.map((text) => `  ${escapeToSingleLine(text)}`).join('\n')}`);
    const lintWarnings = lintLab(loaded);
    if (lintWarnings.length > 0) print(`\n${formatLintWarnings(lintWarnings)}`);
    const flag = allowOutside ? ' --allow-outside' : '';
    const labArguments = `${quoteArgument(file)}${flag}`;
    print(`\n  lab up ${labArguments}     start the lab\n  lab test ${labArguments}   test the lab`);
  },
});

const MAX_SKIPPED_FILES = 5;

interface ImportOptions {
  readonly versions?: Versions<readonly string[]>;
  readonly hasLooseFolders?: boolean;
  readonly strayFiles?: readonly string[];
  readonly unknownFiles?: readonly string[];
  readonly args?: string | undefined;
  readonly role?: string | undefined;
  readonly env?: readonly EnvironmentValue[] | undefined;
  readonly allowOutside?: boolean | undefined;
  /** The name under which the lab is going to run. */
  readonly instanceName?: string | undefined;
}

/**
 * Writes the lab file and reads it. If its network is invalid, the first simpler one that is valid replaces it.
 * @throws Failure if the files have errors.
 */
function writeLab(
  confs: readonly string[],
  { file, lab, isMovable }: { readonly file: string; readonly lab: string; readonly isMovable: boolean },
  options: ImportOptions,
) {
  const { versions, args, env: environment, hasLooseFolders, strayFiles, allowOutside = false } = options;
  const listHosts = (conf: string) => listHostFolders(conf, { allowOutside });
  const hosts = confs.flatMap(listHosts);
  const hasHostFolders = hosts.length > 0;
  const loose = confs.find((conf) => listHosts(conf).length === 0);
  if (hasHostFolders && loose !== undefined)
    throw commandError(
      `${loose} is not the folder of a host`,
      'put each file into the folder of its host, at its path on that machine',
    );
  const files = sortByRole(hasHostFolders ? hosts : confs, options.role);
  const folder = dirname(resolve(file));
  // A relative path must start from the real folder, which may not exist yet.
  const toRealPath = (path: string): string =>
    pathExists(path) ? getRealPath(path) : join(toRealPath(dirname(path)), basename(path));
  const realFolder = isMovable ? toRealPath(folder) : undefined;
  const layout = { hasHostFolders, hasLooseFolders, strayFiles, unknownFiles: options.unknownFiles };
  const request = { files, ...layout, versions, args, environment, lab, allowOutside };
  const infer = (simplerGuess?: SimplerGuess) => importLab({ ...request, folder: realFolder, simplerGuess });
  const imported = infer();
  if (!imported.ok) throw createInvalidLabFailure(imported.error, formatList(confs));
  const modes = getDerivedModes(imported.value.inputs, folder);
  ensureFolder(folder, modes.folder);
  const header = isMovable ? formatSchemaComment(folder) : '';
  const write = (result: typeof imported.value) => {
    writeFileSync(file, header + result.yaml, { mode: modes.file & 0o644 });
    recordImport(file, result.files);
    return { ...result, loaded: readLabFileOnce(file, { allowOutside, name: options.instanceName }) };
  };
  const complete = write(imported.value);
  const isGuessInvalid = !complete.loaded.ok && listInputErrors(complete.loaded.error, file).length === 0;
  // Two versions must have the same directors.
  if (!isGuessInvalid || versions) return complete;
  for (const guess of listSimplerGuesses(files.length)) {
    const simpler = infer(guess);
    const written = simpler.ok && simpler.value.yaml !== complete.yaml ? write(simpler.value) : undefined;
    if (written?.loaded.ok) return written;
  }
  return write(imported.value);
}

/** Lists the errors that are in the user's files, rather than in the lab file that was imported from them. */
function listInputErrors(errors: readonly Diagnostic[], labFile: string): readonly Diagnostic[] {
  return errors.filter((error) => resolve(error.file) !== resolve(labFile));
}

/**
 * Returns a lab that has just been imported, and the role of each of its files.
 * @param hint Says how to correct an invalid topology.
 * @throws Failure if they have errors, one has no role, or the inferred topology is invalid.
 */
function requireImportedLab(file: string, { files, loaded }: ReturnType<typeof writeLab>, hint: string) {
  if (!loaded.ok) {
    const own = listInputErrors(loaded.error, file);
    const advised = own.map((error) => ({ ...error, message: adviseImport(error.message) }));
    if (own[0]) throw createInvalidLabFailure(advised, formatList(files));
    const reasons = loaded.error.map(({ message }) => `\n  ${escapeToSingleLine(message)}`).join('');
    const message = `lvslab's guess of the network around ${formatList(files)} is invalid, which is no error in your files unless they have placeholders:${reasons}`;
    throw environmentError('invalid-guess', message, hint);
  }
  const roles = describeInputRoles(loaded.value, files);
  if (!roles.ok) throw createInvalidLabFailure(roles.error, formatList(files));
  return { loaded: loaded.value, roles: roles.value };
}

/** A checkout may have hundreds of other files, so they share one line. */
function describeSkippedFiles(files: readonly string[]): readonly InputRole[] {
  const role = 'skipped';
  const shownPaths = files.map(toDisplayPath);
  return files.length > 0 ? [{ file: formatFirstItems(shownPaths, MAX_SKIPPED_FILES), role }] : [];
}

export function printRoles(roles: readonly InputRole[], write = printError): void {
  for (const { file, role } of roles) write(escapeToSingleLine(`${file}: ${role}`));
}

/**
 * Replaces the arguments that are configuration files or their folders, rather than labs, by one lab file that is imported from them, and
 * reports their roles. The lab file is kept with lvslab's state, so that the same files give the same lab in a later command.
 * @throws Failure if one of the files is missing, or they have errors.
 */
export function importArguments(
  given: readonly string[],
  options: ImportOptions,
  onRoles: (roles: readonly InputRole[]) => void = printRoles,
): readonly string[] {
  const { args, skipped, ...layout } = expandLooseFolders(given, options);
  const files = listImportedArguments(args);
  const [first] = files;
  // Without one of its files, a lab would be another one, or have errors that mislead.
  for (const argument of args.filter((arg) => !files.includes(arg)))
    rejectUnreadableArgument(argument, first !== undefined);
  if (first === undefined) return args;
  const id = createHash('sha256')
    .update(files.map((file) => resolve(file)).join('\0'))
    .digest('hex')
    .slice(0, 6);
  const lab = `${deriveLabName('.').slice(0, 20).replace(/-$/, '')}-${id}`;
  const file = join(getImportFolder(), lab, 'lab.yaml');
  const imported = writeLab(files, { file, lab, isMovable: false }, { ...options, ...layout });
  const labs = args.filter((arg) => !files.includes(arg));
  const sources = given.filter((arg) => !labs.includes(arg));
  const { roles } = requireImportedLab(file, imported, describeGuessCorrection(sources, options));
  onRoles([...roles, ...describeSkippedFiles(skipped)]);
  return [file, ...labs];
}

/** Says how to get an editable copy of a lab file that is kept with lvslab's state. */
function describeGuessCorrection(files: readonly string[], { args, allowOutside }: ImportOptions): string {
  const outsideFlags = allowOutside ? ['--allow-outside'] : [];
  const scriptFlags = args === undefined ? [] : ['--args', args];
  const command = ['lab', 'import', ...files, ...scriptFlags, ...outsideFlags].map(quoteArgument).join(' ');
  return `run \`${command} --dir mine\`, correct the guess in mine/lab.yaml, and test that file`;
}

/** @throws Failure if an argument is meant as a file or folder, but is missing or cannot be read. */
function rejectUnreadableArgument(argument: string, isAmongFiles: boolean): void {
  if (listLabNames().includes(argument)) return;
  if (!pathExists(argument)) {
    // A name on its own may be that of a running lab.
    if (isFileName(argument) || isAmongFiles) throw createMissingFileFailure(argument);
  } else if (isAmongFiles && !isFolder(argument)) readConfigText(argument, undefined);
}

/** Like `importArguments`, for a command that takes one lab. Traces its scripts of ipvsadm commands first. */
export async function importSingleLab(args: readonly string[], options: ImportOptions): Promise<string> {
  await traceRuleScripts(args, options);
  const [lab = getCurrentLab(), other] = importArguments(args, options);
  if (other !== undefined)
    throw commandError(`expected one lab, or the files of one, but got ${lab} and ${other}`, 'name only one of them');
  return lab;
}

/**
 * Writes a lab file for each version next to `labFile`, and returns their paths.
 * @throws Failure if the files have errors.
 */
export function importVersions(versions: Versions<readonly string[]>, labFile: string, options: ImportOptions) {
  return mapVersions((version) => {
    const [file, lab] = [join(dirname(labFile), `${version}.yaml`), basename(dirname(labFile))];
    writeLab(versions[version], { file, lab, isMovable: false }, { ...options, versions });
    return file;
  });
}

/** Lists the arguments that a lab is imported from. Other YAML is among them only if there is something to import. */
export function listImportedArguments(args: readonly string[]): readonly string[] {
  if (!args.some(isImportable)) return [];
  return args.filter((argument) => isImportable(argument) || isOtherYaml(argument));
}

/** Returns whether an argument is a configuration file, or has the folders of hosts and is no lab. */
function isImportable(argument: string): boolean {
  if (isConfigFile(argument)) return true;
  const isLab = isFile(join(argument, 'lab.yaml')) || listLabNames().includes(argument);
  // The import decides whether their links may lead outside.
  return !isLab && listHostFolders(argument, { allowOutside: true }).length > 0;
}

export function isConfigFile(argument: string): boolean {
  if (!isFile(argument) || listLabNames().includes(argument)) return false;
  const text = tryReadConfigText(argument, { allowOutside: true }) ?? 'lab:';
  const isNetplan = /^network:/m.test(text) && !/^(nodes|segments):/m.test(text);
  return !/^lab:/m.test(text) && (isNetplan || !/\.ya?ml$/.test(argument));
}

/** Returns whether a file has none of a lab file's main keys, as a playbook or a Kubernetes manifest does. */
function isOtherYaml(argument: string): boolean {
  const text = isFile(argument) ? tryReadConfigText(argument, { allowOutside: true }) : undefined;
  return text !== undefined && !/^(lab|nodes|segments):/m.test(text);
}

/** Puts the files listed in `--role` first and removes duplicates. */
function sortByRole(confs: readonly string[], role: string | undefined): readonly string[] {
  const roleFiles = (role ?? '').split(',').filter((file) => file !== '');
  const first = roleFiles.map((n) => confs.find((c) => resolve(c) === resolve(n) || basename(c) === n) ?? n);
  return uniqueBy([...first, ...confs], (file) => resolve(file));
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
