import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { explainDifferentMachines } from '../../../cluster/versions.ts';
import { expandLooseFolders } from '../../../config/import/loose-folders.ts';
import { withUnchangedFiles } from '../../../config/load-once.ts';
import { findLabFile, recordImport } from '../../../config/read.ts';
import { commandError, EXIT_CODES } from '../../../core/errors/failure.ts';
import { mapVersions, type Versions } from '../../../core/model/change.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { collectLabSecrets } from '../../../core/model/lab-secrets.ts';
import { getNodeAddresses, listNodesOfKind } from '../../../core/model/lookup.ts';
import { escapeToSingleLine, mapStrings, toPrintableJson } from '../../../core/text/escape.ts';
import { wrapLine } from '../../../core/text/format.ts';
import { uniqueBy } from '../../../core/util/lists.ts';
import { attempt } from '../../../core/util/safe-read.ts';
import { resolveJobs } from '../../../deploy/pool.ts';
import { toDisplayPath } from '../../../programs/common/notes.ts';
import { CHANGE_FILE, type ChangeEntry, type ChangeReport } from '../../../report/change/entries.ts';
import {
  buildChangeReport,
  formatChangeSummary,
  formatSections,
  listSections,
  toRunReport,
} from '../../../report/change/format.ts';
import { writeSummaryFile } from '../../../report/summary.ts';
import { getStableName } from '../../../report/table/table.ts';
import { silentDisplay } from '../../../report/terminal/display.ts';
import { MAX_COLUMNS, printError, printJson, printResult } from '../../../report/terminal/print.ts';
import { planRolloutSteps } from '../../../verify/change/rollout.ts';
import type { Report } from '../../../verify/results/history.ts';
import { formatJunit } from '../../../verify/results/junit.ts';
import { blameBaseline, InvalidBaselineError } from '../../change/run-versions.ts';
import { type ChangeOptions, testChange } from '../../change/test-change.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { listUpArguments } from '../../library/summarize.ts';
import { appendSummary, createPublisher } from '../ci.ts';
import { withLoadingNote } from '../loading-note.ts';
import { listLabFiles, listUnloadedFiles, OldFiles } from '../old-files.ts';
import { withReportFolder } from '../report-folder.ts';
import { withSession } from '../session.ts';
import { traceRuleScripts } from '../trace-rules.ts';
import { importSingleLab, importVersions, isConfigFile, listImportedArguments } from './import.ts';
import { getRunSettings, type TestCommandOptions, toFlagName } from './test-options.ts';

const CONFLICTING_FLAGS = [
  ...['all', 'bundled', 'lastFailed', 'watch', 'keep', 'bail', 'retries', 'repeat'],
  ...['failFast', 'matrix', 'shard', 'durations', 'on', 'attach'],
] as readonly (keyof TestCommandOptions)[];

const VERDICTS = {
  passed: { exitCode: EXIT_CODES.ok, label: 'Passed' },
  failed: { exitCode: EXIT_CODES.failed, label: 'Failed' },
  inconclusive: { exitCode: EXIT_CODES.environment, label: 'Inconclusive' },
} as const;

/**
 * `lab test --since`: compares the files with their old version, and tests the rollout.
 * @returns The exit code, or undefined if the old files are invalid, so that only a plain test is possible.
 */
export async function testSince(
  args: readonly string[],
  since: string,
  options: TestCommandOptions,
): Promise<number | undefined> {
  const { driver, ...rest } = options;
  const conflict = CONFLICTING_FLAGS.find((flag) => options[flag] !== undefined);
  if (conflict || driver === 'both')
    throw commandError(
      `--since cannot be combined with ${conflict ? toFlagName(conflict) : '--driver both'}`,
      'it tests one change of one lab',
    );
  const labOptions = { ...rest, ...(driver && { driver }) };
  const { argument, current } = await withLoadingNote(options, () =>
    withUnchangedFiles(async () => {
      const argument = await importSingleLab(args, { ...options, instanceName: options.name });
      return { argument, current: loadLab(argument, labOptions) };
    }),
  );
  if (current.nodes.some(({ isMirrored }) => isMirrored))
    throw commandError(
      '--since cannot compare the folders of hosts',
      "give the directors' configuration files instead",
    );
  const { args: expanded, unknownFiles } = expandLooseFolders(args, options);
  const configs = listImportedArguments(expanded);
  const oldFiles = new OldFiles(since, configs[0] ? configs : [findLabFile(argument)], options);
  try {
    oldFiles.complete(current);
    // An old file that is refused is no reason to fall back to a plain test.
    oldFiles.listExisting([...configs, ...listLabFiles(current)]);
    const labs = await loadVersions(current, configs, oldFiles, labOptions).catch(blameBaseline);
    const uncompared = listUncomparedFiles(labs, oldFiles, { args, configs, unknownFiles });
    const upArguments = listUpArguments(args, labOptions);
    return await compareVersions(labs, oldFiles, uncompared, { ...options, since, argument, upArguments });
  } catch (error) {
    if (!(error instanceof InvalidBaselineError)) throw error;
    const reason = oldFiles.describePaths(error.message).split('\n').slice(0, 4).join('\n  ');
    printError(`note: the files of ${since} are invalid, so this is a plain test of the new ones:\n  ${reason}`);
    appendSummary('The old files are invalid, so this is a plain test of the new ones.\n', options.summary);
    return undefined;
  } finally {
    oldFiles.remove();
  }
}

function listDeletedConfigs(oldFiles: OldFiles, configs: readonly string[]): readonly string[] {
  return oldFiles.listDeletedSiblings(configs).filter((file) => isConfigFile(oldFiles.locate(file)));
}

interface GivenFiles {
  /** The arguments of the command, which may be folders. */
  readonly args: readonly string[];
  readonly configs: readonly string[];
  readonly unknownFiles: readonly string[];
}

/** Lists the files whose change the comparison would miss. A shell pattern, for example, does not match a deleted file. */
function listUncomparedFiles(
  labs: Versions<Lab>,
  oldFiles: OldFiles,
  { args, configs, unknownFiles }: GivenFiles,
): readonly ChangeEntry[] {
  const { old } = labs;
  const wasUsed = (file: string) => listLabFiles(old).includes(oldFiles.locate(file));
  const missing = [
    ...listDeletedConfigs(oldFiles, configs),
    ...oldFiles.listDeletedFromFolders(args).map(toDisplayPath),
  ];
  const deleted = uniqueBy(missing, (file) => resolve(file)).filter((file) => !wasUsed(file));
  const unloaded = listUnloadedFiles(labs.new).filter((file) => oldFiles.hasChanged(file));
  const isUnused = (file: string) =>
    labs.new.findings?.some(({ subject }) => subject === `file ${toDisplayPath(file)}`);
  const newFiles = listLabFiles(labs.new);
  const unapplied = [...configs.filter(isUnused), ...unknownFiles].filter((file) => !newFiles.includes(resolve(file)));
  // A hidden folder, or a file that cannot be read, may have changed too.
  const changed = unapplied.filter((file) => attempt(() => oldFiles.hasChanged(file)) ?? true);
  const toEntry = (file: string, reason: string): ChangeEntry => ({
    section: 'skipped',
    kind: 'inconclusive',
    text: `${file}: ${reason}`,
    names: [file],
  });
  return [
    ...oldFiles.listCurrentFiles(old).map((file) => toEntry(file, 'the old version refers to the current file')),
    ...deleted.map((file) => toEntry(file, 'it was deleted, and may have been a part of the old version')),
    ...unloaded.map((file) => toEntry(toDisplayPath(file), 'it has changed, but the lab cannot load it')),
    ...changed.map((file) => toEntry(toDisplayPath(file), 'it may have changed, and the lab does not apply it')),
  ];
}

/** Loads both versions on one network, which has the servers of both. */
async function loadVersions(current: Lab, configs: readonly string[], oldFiles: OldFiles, options: LabOptions) {
  const labFile = current.origin?.file ?? '';
  const listOld = (files: readonly string[]) => oldFiles.listExisting(files);
  const mayBeRenamed = listOld(configs).length < configs.length;
  const deleted = mayBeRenamed ? listDeletedConfigs(oldFiles, configs) : [];
  const old = listOld(configs[0] ? [...configs, ...deleted] : [labFile]);
  if (!old[0]) throw commandError(`there is no ${oldFiles.locate(configs[0] ?? labFile)}`);
  // The old lab file may read outside its folder what the new one may.
  if (!configs[0]) recordImport(old[0], listOld(listLabFiles(current)));
  await traceRuleScripts(old, options);
  const paths = configs[0] ? importVersions({ old, new: configs }, labFile, options) : { old: old[0], new: labFile };
  const load = (servers: readonly string[]) =>
    mapVersions((v) => loadLab(paths[v], { ...options, name: current.name, servers }));
  const labs = load([]);
  const addresses = mapVersions((version) => listNodesOfKind(labs[version], 'realserver').flatMap(getNodeAddresses));
  // The import has usually given both versions all servers already.
  if (configs[0] && isDeepStrictEqual(addresses.old, addresses.new)) return labs;
  return load(Object.values(addresses).flat());
}

async function compareVersions(
  labs: Versions<Lab>,
  oldFiles: OldFiles,
  uncompared: readonly ChangeEntry[],
  options: TestCommandOptions & Required<Pick<ChangeOptions, 'argument' | 'upArguments'>> & { readonly since: string },
): Promise<number> {
  const { since, argument, upArguments, json, grep } = options;
  const jobs = resolveJobs(options.jobs);
  const accepted = (options.accept ?? []).flat();
  const files = oldFiles.pair(labs);
  const hasSameFiles = files.every((file) => file.old.text === file.new.text);
  if (hasSameFiles && !explainDifferentMachines(labs) && planRolloutSteps(labs).length === 0) {
    const summary = 'the files have not changed, so nothing was run';
    const change = { ...buildChangeReport(since, uncompared, accepted), summary };
    if (options.report)
      await withReportFolder(options.report, silentDisplay.emit, (out) => writeChange(out, change, []));
    const error = appendSummary(formatChangeSummary(change), options.summary);
    if (error) printError(error);
    return printChange(change, options) || (error ? EXIT_CODES.environment : EXIT_CODES.ok);
  }
  const texts = files.flatMap((file) => [file.old.text, file.new.text]);
  const { redact } = collectLabSecrets(labs.old, collectLabSecrets(labs.new)).scan(texts);
  const publish = createPublisher(options);
  const display = {
    quiet: json,
    stream: 'stdout',
    isBrief: !options.verbose,
    firstActivity: 'testing the change',
  } as const;
  const { change, exitCode } = await withSession(display, (session) =>
    withReportFolder(options.report, session.emit, async (folder) => {
      const settings = { ...session, ...getRunSettings(options), argument, upArguments, folder, jobs, accepted, grep };
      const { entries, report } = await testChange(labs, files, settings);
      const shown = mapStrings([...entries, ...uncompared], (text) => redact(oldFiles.describePaths(text)));
      const change = buildChangeReport(since, shown, accepted);
      const reports = [toRunReport(change, { ...report, lab: labs.new.name }, getStableName(labs.new))];
      writeChange(folder, change, reports);
      session.emit({ type: 'note', text: `report: ${folder}`, isDetail: true });
      const publication = { pageFolder: options.report, isMatrix: false, markdown: formatChangeSummary(change) };
      return { change, exitCode: publish(session, reports, publication) };
    }),
  );
  return printChange(change, options) || exitCode;
}

function writeChange(folder: string, change: ChangeReport, reports: readonly Report[]): void {
  writeSummaryFile(folder, CHANGE_FILE, toPrintableJson(change, 2));
  writeSummaryFile(folder, 'junit.xml', formatJunit(reports));
}

/** Returns the exit code. */
function printChange(change: ChangeReport, { json, verbose }: TestCommandOptions): number {
  const { exitCode, label } = VERDICTS[change.verdict];
  if (json) {
    printJson(change);
    return exitCode;
  }
  const sections = formatSections(listSections(change, { isBrief: !verbose }));
  const lines = [...sections, '', escapeToSingleLine(`${label} since ${change.since}: ${change.summary}.`)];
  const wrap = (line: string) => (verbose ? line : wrapLine(line, MAX_COLUMNS, line.search(/\S/) + 4));
  printResult(lines.map(wrap));
  return exitCode;
}
