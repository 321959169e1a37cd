import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { basename, dirname, join, normalize, relative, resolve as resolvePath } from 'node:path';
import { type Diagnostic, formatDiagnostic } from '../core/errors/diagnostic.ts';
import { environmentError, type Failure, usageError } from '../core/errors/failure.ts';
import { InputError } from '../core/errors/input-error.ts';
import { fail, ok, type Result } from '../core/errors/result.ts';
import type { DaemonObservation, JobObservation } from '../core/model/daemons.ts';
import type { Lab } from '../core/model/lab.ts';
import { getNode, requireDefined } from '../core/model/lookup.ts';
import type { Machine } from '../core/model/machine.ts';
import type { LabNode, RunningRule } from '../core/model/node.ts';
import type { ProxyObservation } from '../core/model/proxy.ts';
import { runsCustomCommand } from '../core/model/step.ts';
import type { FileFinding, ScriptObservation } from '../core/model/user-files.ts';
import { adviseImport } from '../core/text/advice.ts';
import { mapStrings } from '../core/text/escape.ts';
import { didYouMean, findClosestMatch } from '../core/text/suggest.ts';
import { ensureFolder } from '../core/util/safe-files.ts';
import {
  attempt,
  formatFileSize,
  getRealPath,
  isFile,
  isFolder,
  isInsideFolder,
  listFolder,
  locateCustomBuild,
  pathExists,
  readFileSafely,
  readLink,
  statPath,
} from '../core/util/safe-read.ts';
import { readFileText } from '../nodes/base/node-config.ts';
import { readConfigFile, resolveConfigFolder } from '../programs/common/files.ts';
import { hasTemplateSuffix, rejectTemplate } from '../programs/common/template.ts';
import { listOwnFiles, PROGRAMS } from '../programs/index.ts';
import { loadLab } from './derive/derive.ts';
import type { RulesFile } from './derive/directors.ts';
import { readReloadFiles } from './derive/reloads.ts';
import { listServerAddresses, withOutdatedStandIns, withoutSavedFacts } from './derive/saved-machines.ts';
import { withScriptObservation } from './derive/scenario.ts';
import { BUNDLED_LABS_FOLDER, getImportFolder, getLabFolders, isImportedOnTheFly, listLabNames } from './discovery.ts';
import { isBalancerConfig } from './import/formats.ts';
import { withUnusedInputs } from './input-roles.ts';
import type { LabOverrides, ReferencedFileReader } from './resolve/resolver.ts';
import { LAB_FILE_LIMITS, type LabSource, parseLabSource } from './source.ts';

/** Returns whether an argument is a path rather than a lab name. */
export function isLabPath(argument: string): boolean {
  return /\/|^\.\.?$|\.ya?ml$/.test(argument);
}

/** Returns whether an argument can only be the name of a file or folder, because no lab could have it. */
export function isFileName(argument: string): boolean {
  return /[/.]/.test(argument);
}

function listNames(folder: string): readonly string[] {
  return attempt(() => listFolder(folder, undefined).map(({ name }) => name)) ?? [];
}

/** Creates the error for an argument that does not exist. It suggests a similar name for the first part that is missing. */
export function createMissingFileFailure(argument: string): Failure {
  let missing = normalize(argument).replace(/\/$/, '');
  while (!pathExists(dirname(missing)) && dirname(missing) !== missing) missing = dirname(missing);
  const destination = readLink(missing);
  const match = findClosestMatch(basename(missing), listNames(dirname(missing)));
  const corrected = match && join(dirname(missing), match, relative(missing, argument));
  const suggestion = corrected && pathExists(corrected) ? `; did you mean ${corrected}?` : '';
  const detail = destination === undefined ? suggestion : `; ${missing} is a link to ${destination}`;
  return usageError(
    'no-such-file',
    `${argument}: no such file or folder${detail}`,
    'specify configuration files, a folder of hosts, a lab file, or the name of a lab in labs/',
  );
}

/**
 * Resolves a lab name, a folder containing lab.yaml, or a file path to a lab file.
 * @throws Failure if there is none. The message suggests the closest name of a lab or file.
 */
export function findLabFile(argument: string): string {
  if (isLabPath(argument)) {
    const stats = statPath(argument);
    if (stats && !stats.isDirectory()) return argument; // A non-regular file is reported when it is read.
    if (isFile(join(argument, 'lab.yaml'))) return join(argument, 'lab.yaml');
    if (!stats) throw createMissingFileFailure(argument);
    throw usageError(
      'no-lab-file',
      `no lab file found at ${argument}`,
      'specify a lab.yaml file, a folder that contains one, or the name of a lab in labs/',
    );
  }
  for (const folder of getLabFolders()) {
    const file = join(folder, argument, 'lab.yaml');
    if (isFile(file)) return file;
  }
  if (isFile(join(argument, 'lab.yaml')))
    throw usageError(
      'no-such-lab',
      `lab "${argument}" not found in labs/; did you mean ./${argument}?`,
      'an argument is only treated as a path if it contains a slash',
    );
  const resemblesFile = !findClosestMatch(argument, listLabNames()) && findClosestMatch(argument, listNames('.'));
  if (!pathExists(argument) && (isFileName(argument) || resemblesFile)) throw createMissingFileFailure(argument);
  if (isFolder(argument))
    throw usageError(
      'no-lab-file',
      `the folder ${argument} has neither a lab.yaml nor the configuration of a load balancer`,
      '`lab docs import` lists the files that lvslab reads',
    );
  throw usageError(
    'no-such-lab',
    `unknown lab "${argument}"${didYouMean(argument, listLabNames())}`,
    'specify a lab in labs/, a lab file or existing configuration files; `lab ls --bundled` lists the bundled labs',
  );
}

/** Returns whether an argument is the name of a bundled lab that no lab in the working directory's labs/ hides. */
export function isBundledLabName(argument: string): boolean {
  const bundled = join(BUNDLED_LABS_FOLDER, argument, 'lab.yaml');
  return !isLabPath(argument) && isFile(bundled) && getRealPath(findLabFile(argument)) === getRealPath(bundled);
}

/** Options for reading a lab file. */
export interface ReadOptions extends LabOverrides {
  /** Whether files may come from anywhere on this machine, not only from the lab's folder. */
  readonly allowOutside?: boolean | undefined;
  /** Unsaved content to use instead of the file on disk. */
  readonly bytes?: Buffer;
}

const MB = 1024 * 1024;
/**
 * Size limits for referenced files, in bytes. A file counts towards the total once for each node that uses it. Embedded
 * files are part of the running lab's definition. External ones only pass through the fabric's memory.
 */
const USER_FILE_LIMITS = {
  embedded: { each: MB, total: 8 * MB },
  external: { each: 128 * MB, total: 512 * MB },
} as const;

/**
 * Reads, validates and resolves a lab file. Referenced files must be inside its folder unless `allowOutside` is set. On
 * failure, returns all errors together.
 */
export function readLab(file: string, options: ReadOptions = {}): Result<Lab, readonly Diagnostic[]> {
  const result = readLabFile(file, options);
  return result.ok ? ok(result.value.lab) : result;
}

/**
 * Reads a lab's file again, with what its proxies were seen to serve. What the caller has changed about its nodes stays.
 * @throws Failure if that leaves nothing that a lab can run.
 */
export function withProxyObservations(lab: Lab, proxyObservations: readonly ProxyObservation[]): Lab {
  return rereadLab(lab, { proxyObservations });
}

/** Likewise with what its daemons were seen to need and to serve. */
export function withDaemonObservations(lab: Lab, daemonObservations: readonly DaemonObservation[]): Lab {
  return rereadLab({ ...lab, daemonObservations }, { proxyObservations: lab.proxyObservations });
}

/** Likewise with what its jobs were seen to need. */
export function withJobObservations(lab: Lab, jobObservations: readonly JobObservation[]): Lab {
  return rereadLab({ ...lab, jobObservations }, { proxyObservations: lab.proxyObservations });
}

/** Likewise with what its scripts were seen to do and to need. */
export function withObservedScripts(lab: Lab, observation: ScriptObservation): Lab {
  const { traces: scriptTraces = [], standIns: scriptStandIns, replacedScripts = [] } = observation;
  const scriptDependencies = observation.dependencies;
  const { proxyObservations } = lab;
  const changesModel = [scriptTraces, scriptDependencies, replacedScripts].some((list) => list.length > 0);
  const observations = { proxyObservations, scriptTraces, scriptStandIns, scriptDependencies, replacedScripts };
  const reread = changesModel ? rereadLab(lab, observations) : lab;
  return withImportAdvice(withScriptObservation(reread, observation), lab.origin?.file ?? '');
}

/** Each network costs the steps of a service, and they all fail over alike. */
export const MAX_LEARNED_NETWORKS = 2;

/** Returns a lab whose VIPs are in the networks that its directors were seen to announce. */
export function withLearnedNetworks(lab: Lab, learnedNetworks: readonly string[]): Lab {
  return withOverrides(lab, { learnedNetworks });
}

/** Returns a lab whose classes of services also follow the rules that its nodes were seen to have. */
export function withRunningRules(lab: Lab, runningRules: readonly RunningRule[]): Lab {
  return withOverrides(lab, { runningRules });
}

/** Reads a lab's file again with further overrides, which later readings keep. */
function withOverrides(lab: Lab, added: Pick<LabOverrides, 'learnedNetworks' | 'runningRules'>): Lab {
  const origin = requireDefined(lab.origin, 'origin');
  const overrides = { ...origin.overrides, ...added };
  const reread = rereadLab({ ...lab, origin: { ...origin, overrides } }, { proxyObservations: lab.proxyObservations });
  return lab.scriptObservation ? withObservedScripts(reread, lab.scriptObservation) : reread;
}

/** Returns a lab in which stand-ins run in place of the scripts with these names. */
export function withReplacedScripts(lab: Lab, replacedScripts: readonly string[]): Lab {
  return rereadLab(lab, { proxyObservations: lab.proxyObservations, replacedScripts });
}

type Observations = Pick<
  LabOverrides,
  'proxyObservations' | 'scriptTraces' | 'scriptStandIns' | 'scriptDependencies' | 'replacedScripts'
>;

function rereadLab(lab: Lab, observations: Observations): Lab {
  const { file, allowOutside, overrides } = requireDefined(lab.origin, 'origin');
  const { name, daemonObservations, jobObservations } = lab;
  const result = readLab(file, {
    ...overrides,
    name,
    allowOutside,
    daemonObservations,
    jobObservations,
    ...observations,
  });
  if (!result.ok)
    throw environmentError(
      'proxy-not-testable',
      result.error.map(formatDiagnostic).join('\n'),
      'the lab cannot test what the proxy serves',
    );
  const nodes = result.value.nodes.map((node) => {
    const { kernel = node.kernel, container } = lab.nodes.find(({ name }) => name === node.name) ?? {};
    return { ...node, kernel, ...(container && { container }) };
  });
  const { from, origin, labels } = lab;
  return { ...result.value, nodes, ...(from && { from }), ...(origin && { origin }), ...(labels && { labels }) };
}

/**
 * Reads a running lab's file again, with what was found on its blank nodes. Its other nodes, and a scenario that was written or
 * chosen for it, stay. If the files cannot be read, a finding says so.
 */
export function withMachines(lab: Lab, machines: readonly Machine[]): Lab {
  const { file = '', allowOutside, overrides } = lab.origin ?? {};
  const { name, proxyObservations, scriptObservation } = lab;
  const load = (found: readonly Machine[]) =>
    isFile(file)
      ? readLab(file, {
          ...overrides,
          name,
          allowOutside,
          proxyObservations,
          daemonObservations: lab.daemonObservations,
          jobObservations: lab.jobObservations,
          scriptTraces: scriptObservation?.traces,
          scriptStandIns: scriptObservation?.standIns,
          scriptDependencies: scriptObservation?.dependencies,
          replacedScripts: scriptObservation?.replacedScripts,
          machines: found,
          ...(lab.hasSavedStandIns && { servers: listServerAddresses(lab) }),
        })
      : fail([{ file, message: 'the lab file is no longer there' }]);
  const result = load(machines);
  const errors = result.ok ? [] : result.error.map((error) => formatDiagnostic(error).split('\n')[0]);
  // The table, the addresses and the sockets still show whether the cluster works at all.
  const fallback = result.ok ? result : load(machines.map((machine) => ({ ...machine, files: pickTable(machine) })));
  const actual = `${errors.join('; ')}; the limits of these files are not checked`;
  const findings: FileFinding[] = result.ok
    ? []
    : [{ id: 'files.tested', subject: name, verdict: 'inconclusive', actual }];
  const loaded = fallback.ok ? fallback.value : lab;
  const observed = scriptObservation && fallback.ok ? withScriptObservation(loaded, scriptObservation) : loaded;
  const described = fallback.ok ? withoutSavedFacts(lab) : lab;
  const { startsUnconfigured, ...found } = { ...described, ...observed };
  const hasOwnScenario = lab.scenario.length > 0 && !lab.hasDerivedScenario;
  const setsItselfUp = startsUnconfigured && lab.nodes.some((node) => runsCustomCommand(node, lab.scenario));
  const toRunningNode = (node: LabNode) =>
    node.isBlank ? { programs: [], ...getNode(observed, node.name), kernel: node.kernel } : node;
  const { hasDerivedScenario: _, representatives: __, minUptimeMs: ___, ...withoutDefault } = found;
  const running = {
    ...(hasOwnScenario ? { ...withoutDefault, scenario: lab.scenario } : found),
    ...(setsItselfUp && { startsUnconfigured }),
    nodes: lab.nodes.map(toRunningNode),
    findings: [...findings, ...(observed.findings ?? [])],
  };
  return withOutdatedStandIns(running, lab, observed);
}

function pickTable({ files: { ipvsadm } }: Machine): Machine['files'] {
  return ipvsadm === undefined ? {} : { ipvsadm };
}

/** A lab with the file that it was read from. */
export interface LabFile {
  readonly lab: Lab;
  readonly source: LabSource;
  /** Where keepalived or ipvsadm reads the directors' files otherwise than their author may expect. */
  readonly remarks: readonly string[];
  readonly tables?: readonly RulesFile[];
  /** With `stand_ins`, the lab as if its blank nodes were running with their saved files. */
  readonly savedLab?: Lab;
  /** The base folder for relative paths in the file. */
  readonly folder: string;
}

/** Like `readLab`, but also returns the source, which maps parts of the lab to file locations. */
export function readLabFile(file: string, options: ReadOptions = {}): Result<LabFile, readonly Diagnostic[]> {
  try {
    return loadLabFile(file, options);
  } catch (error) {
    if (error instanceof InputError) return fail([error.diagnostic]);
    throw error;
  }
}

function loadLabFile(file: string, options: ReadOptions): Result<LabFile, readonly Diagnostic[]> {
  const displayPath = relative('', file).startsWith('..') ? file : relative('', file) || basename(file);
  const folder = getRealPath(dirname(file));
  const rootDir = options.allowOutside ? undefined : folder;
  const content = options.bytes
    ? ok({ bytes: options.bytes })
    : readFileSafely(file, { rootDir, maxBytes: LAB_FILE_LIMITS.bytes });
  if (!content.ok) return fail([{ file: displayPath, message: `the lab file ${content.error}` }]);
  const source = parseLabSource(displayPath, content.value.bytes);
  if (!source.ok) return source;
  const createReader = () => createFileReader(folder, rootDir);
  const overrides: LabOverrides = {
    ...options,
    findBuild: (path, kind) => locateCustomBuild(resolvePath(folder, path), kind, rootDir),
    readReloadFiles(program, names, node) {
      const paths = names.map((name) => resolvePath(folder, name));
      for (const path of paths) {
        // The resolver reports a file that cannot be read.
        const content = readConfigFile(path, rootDir);
        if (content.ok) rejectTemplate(path, content.value.bytes.toString());
      }
      return readReloadFiles(program, paths, node, { allowOutside: !rootDir });
    },
  };
  const locate = (name: string) => locateConfig(resolvePath(folder, name), file, rootDir);
  const locateInput = (name: string, configs: readonly string[]) =>
    locateInputFile(resolvePath(folder, name), file, [rootDir, ...configs.map(resolveConfigFolder)]);
  const locateRoot = (name: string) => locateHostFolder(resolvePath(folder, name), file, rootDir);
  const access = { folder, locateRoot, locate, locateInput, createReader, allowOutside: !rootDir };
  const loaded = loadLab(source.value, access, overrides);
  if (!loaded.ok) return loaded;
  for (const node of loaded.value.lab.nodes) rejectInstalledTemplates(node, folder);
  const lab = withUnusedInputs({ lab: loaded.value.lab, source: source.value, folder });
  return ok({ ...loaded.value, lab: withImportAdvice(lab, file), source: source.value, folder });
}

/** Returns a lab whose findings and caveats do not advise editing a lab file that the user does not have. */
function withImportAdvice(lab: Lab, labFile: string): Lab {
  if (!isImportedOnTheFly(labFile)) return lab;
  const { findings, expectedMasquerading, caveats } = lab;
  const advise = (finding: FileFinding) => ({ ...finding, actual: adviseImport(finding.actual) });
  return {
    ...lab,
    ...(findings && { findings: findings.map(advise) }),
    ...(expectedMasquerading && {
      expectedMasquerading: expectedMasquerading.map(({ service, finding }) => ({ service, finding: advise(finding) })),
    }),
    ...(caveats && { caveats: mapStrings(caveats, adviseImport) }),
  };
}

/**
 * Checks the files that no reader has seen, such as one that `files` puts in a program's place. Any other file may be a
 * template that the node renders itself.
 * @throws InputError if a program would load a template.
 */
function rejectInstalledTemplates(node: LabNode, folder: string): void {
  const files = listOwnFiles(node);
  const mainFiles = PROGRAMS.map(({ path }) => (path === undefined ? undefined : files[path]));
  // A script may write a template, so its name decides.
  const script = node.setup && hasTemplateSuffix(node.setup.path) ? node.setup : undefined;
  for (const file of [...mainFiles, node.dpvsConf, script]) {
    if (!file) continue;
    // The path is relative to the lab file if that names it, and otherwise to the working directory.
    const named = resolvePath(folder, file.path);
    rejectTemplate(isFile(named) ? named : file.path, readFileText(file));
  }
}

/**
 * Returns the path of a director's configuration file if the lab may read it. It may be outside the lab's folder only if it
 * configures a load balancer, and is under the working directory or was given to the import of this lab.
 */
export function locateConfig(path: string, labFile: string, rootDir: string | undefined): Result<string, string> {
  const read = (root: string | undefined) => readConfigFile(path, root);
  const inside = read(rootDir);
  if (inside.ok) return ok(path);
  const imported = listImportedFiles(labFile);
  const hostFolders = imported.filter((one) => isFolder(one));
  if (hostFolders.some((root) => read(root).ok)) return ok(path);
  const outside = [getRealPath('.'), ...imported.map(dirname)].map(read).find((result) => result.ok);
  return outside?.ok && isBalancerConfig(outside.value.bytes.toString()) ? ok(path) : inside;
}

/** Returns the path of a file if it is in one of `folders`, or was given to the import of this lab. */
function locateInputFile(
  path: string,
  labFile: string,
  folders: readonly (string | undefined)[],
): Result<string, string> {
  const isImported = isFile(path) && listImportedFiles(labFile).includes(getRealPath(path));
  const results = (isImported ? [undefined] : folders).map((folder) => readConfigFile(path, folder));
  const [failure] = results.flatMap((result) => (result.ok ? [] : result));
  return failure && !results.some((result) => result.ok) ? failure : ok(path);
}

/** Returns the path of a host's folder if it is in the lab's folder, or was given to the import of this lab. */
function locateHostFolder(path: string, labFile: string, rootDir: string | undefined): Result<string, string> {
  if (!isFolder(path)) return fail('is not a folder');
  const realPath = getRealPath(path);
  const isInside = rootDir === undefined || isInsideFolder(realPath, rootDir);
  if (isInside || listImportedFiles(labFile).includes(realPath)) return ok(realPath);
  return fail("is outside the lab's folder; move it there, or use --allow-outside");
}

function getImportRecord(labFile: string): string {
  const digest = createHash('sha256').update(getRealPath(labFile)).digest('hex');
  return join(getImportFolder(), digest.slice(0, 32));
}

function listImportedFiles(labFile: string): readonly string[] {
  const record = readConfigFile(getImportRecord(labFile), undefined);
  return record.ok ? record.value.bytes.toString().split('\n') : [];
}

/** Records that the user has given these files to a lab, so that it may read them wherever they are. */
export function recordImport(labFile: string, files: readonly string[]): void {
  const record = getImportRecord(labFile);
  ensureFolder(dirname(record), 0o700);
  writeFileSync(record, files.map((path) => getRealPath(path)).join('\n'));
}

/** Creates a reader for the files that a lab references, which keeps track of their total size. */
function createFileReader(folder: string, rootDir: string | undefined): ReferencedFileReader {
  const usedBytes = { embedded: 0, external: 0 };
  return (name, mayBeExternal) => {
    const path = resolvePath(folder, name);
    const maxBytes = USER_FILE_LIMITS[mayBeExternal ? 'external' : 'embedded'].each;
    const result = readFileSafely(path, { rootDir, maxBytes });
    if (!result.ok) return result;
    const { bytes } = result.value;
    const kind = bytes.length > USER_FILE_LIMITS.embedded.each ? 'external' : 'embedded';
    usedBytes[kind] += bytes.length;
    if (usedBytes[kind] > USER_FILE_LIMITS[kind].total)
      return fail(`exceeds the total size limit for a lab's files (${formatFileSize(USER_FILE_LIMITS[kind].total)})`);
    if (kind === 'embedded') return result;
    return ok({ ...result.value, external: { path, sha256: createHash('sha256').update(bytes).digest('hex') } });
  };
}
