import { basename, dirname, join } from 'node:path';
import * as z from 'zod';
import { EXIT_CODES, type Failure, usageError } from '../core/errors/failure.ts';
import { countResults, VERDICTS } from '../core/events.ts';
import { listCheckIds } from '../core/model/checks.ts';
import { WARNINGS, type WarningId } from '../core/model/warnings.ts';
import {
  getRealPath,
  listFolder,
  readFileInFolder,
  readLink,
  resolveInFolder,
  statEntry,
  statPath,
} from '../core/util/safe-read.ts';
import { getWorstRunVerdict, type Report } from '../verify/results/history.ts';
import { CHANGE_FILE, CHANGE_SCHEMA, type ChangeReport } from './change/entries.ts';

/** How many folder levels to search for reports. */
const MAX_REPORT_DEPTH = 4;
/** The report of the largest lab is about 1 MiB. */
const MAX_FILE_BYTES = 64 * 1024 * 1024;

const verdictSchema = z.enum(VERDICTS);
const latency = z.number().exactOptional();
const loadSecondSchema = z.object({ responses: z.number(), errors: z.number(), p50Ms: latency, p99Ms: latency });
const frameSchema = z.object({ segment: z.string(), timeUs: z.number(), unexpected: z.literal(true).optional() });
const resultSchema = z.looseObject({
  id: z.enum(listCheckIds()),
  subject: z.string(),
  service: z.string().exactOptional(),
  client: z.string().exactOptional(),
  step: z.string(),
  verdict: verdictSchema,
  expected: z.string().default(''),
  actual: z.string(),
  value: z.string().optional(),
  fault: z.object({ text: z.string(), hazard: z.string().exactOptional() }).exactOptional(),
  warning: z.enum(Object.keys(WARNINGS) as WarningId[]).exactOptional(),
  facts: z.array(z.string()).exactOptional(),
  gap: z.string().exactOptional(),
  hint: z.string().exactOptional(),
  change: z.string().exactOptional(),
  reproduce: z.string().optional(),
  evidence: z.array(z.string()).default([]),
  ms: z.number().default(0),
  metrics: z.record(z.string(), z.number()).optional(),
  series: z.array(loadSecondSchema).optional(),
  frames: z.array(frameSchema).optional(),
});
const diagnosisSchema = z.object({
  cause: z.string(),
  nodes: z.array(z.string()),
  summary: z.string(),
  evidence: z.array(z.string()),
  path: z.string().optional(),
  source: z.string().optional(),
  quote: z.string().optional(),
  hint: z.string().optional(),
  fix: z.string(),
  confirmation: z.string().optional(),
});
const outcomeSchema = z.enum(['passed', 'warning', 'failed', 'inconclusive']);
const linesSchema = z.array(z.string());
const tableSchema = z.object({
  name: z.string(),
  rows: z.array(
    z.object({
      kind: z.enum(['service', 'step', 'fault']),
      outcome: outcomeSchema,
      title: z.string(),
      findings: linesSchema,
      openConnections: z.string().exactOptional(),
      steps: linesSchema,
    }),
  ),
  notes: linesSchema,
  messages: z.array(
    z.object({ label: z.enum(['error', 'warning', 'inconclusive']), text: z.string(), details: linesSchema }),
  ),
  stepNames: z.record(z.string(), z.string()),
  partNames: z.record(z.string(), z.string()).exactOptional(),
  faultNames: z.record(z.string(), z.string()).exactOptional(),
  cases: z.array(
    z.object({
      group: z.string(),
      name: z.string(),
      outcome: z.enum([...outcomeSchema.options, 'skipped']),
      message: z.string(),
      details: linesSchema,
      ms: z.number(),
    }),
  ),
});
const historySchema = z.object({
  runs: z.array(z.enum(['passed', 'failed', 'inconclusive', 'error', 'untested', 'skipped'])),
  flaky: z.boolean(),
  unstableChecks: z.array(
    z.object({ check: z.string(), step: z.string(), verdicts: z.array(verdictSchema.nullable()) }),
  ),
});
const attemptSchema = z.looseObject({
  lab: z.string(),
  file: z.string().optional(),
  source: z.string().default(''),
  started: z.string().default(''),
  ms: z.number().default(0),
  virtualTime: z.object({ seed: z.number(), ms: z.number() }).optional(),
  interrupted: z.boolean().default(false),
  error: z.string().optional(),
  skipReason: z.string().optional(),
  errorKind: z.enum(['failed', 'usage', 'environment', 'interrupted']).optional(),
  engine: z.looseObject({
    version: z.string(),
    apiVersion: z.string().default(''),
    kernel: z.string().default(''),
    address: z.string().default(''),
  }),
  nodes: z.array(
    z.looseObject({
      name: z.string().default(''),
      kind: z.string().default(''),
      kernel: z.string(),
      kernelVersion: z.string(),
      driver: z.string().optional(),
      software: z.array(z.string()).optional(),
    }),
  ),
  software: z.array(z.string()),
  results: z.array(resultSchema),
  diagnoses: z.array(diagnosisSchema).default([]),
  caveats: z
    .partialRecord(z.enum(['assumed', 'addresses', 'replaced', 'untested', 'differences']), z.array(z.string()))
    .optional(),
  table: tableSchema.optional(),
  cell: z.string().optional(),
  run: z.int().min(1).optional(),
  history: historySchema.optional(),
  retryReasons: z.array(z.string()).default([]),
  cleanupFailures: z.array(z.string()).default([]),
});

/** Counts are recomputed from the results rather than trusted. */
function normalizeReport(report: z.infer<typeof attemptSchema>): Report {
  // The cast is safe because JSON has no undefined values. Unknown keys are passed through.
  return { ...report, file: report.file ?? report.lab, counts: countResults(report.results) } as Report;
}

/** Validates a report and fills in its optional fields. */
export const REPORT_SCHEMA = attemptSchema
  .extend({ attempts: z.array(attemptSchema.transform(normalizeReport)).optional() })
  .transform(normalizeReport);
const reportFileSchema = z.union([REPORT_SCHEMA.transform((report) => [report]), z.array(REPORT_SCHEMA)]);

/**
 * Reads reports from saved `lab test --json` output, a results.json, or a folder tree of reports.
 * @throws Failure if there is no report or a file is invalid.
 */
export function readReports(path: string): readonly Report[] {
  const stats = statPath(path);
  if (!stats) throw createNoReportFailure(path, 'no such file or folder');
  // The user has named this file, so it may be a link.
  if (!stats.isDirectory()) return readReportFile(stats.isFile() && readLink(path) ? getRealPath(path) : path);
  const [incomplete] = listIncompleteFolders(path);
  if (incomplete !== undefined)
    throw usageError('incomplete-report', `${incomplete}: ${INCOMPLETE_REASON}`, 'wait for it, or test again');
  const found = findResultsFiles(path);
  if (found.length === 0) throw createNoReportFailure(path, 'the folder has no results.json');
  return found.flatMap(readReportFile);
}

/** Lists a folder and its subfolders, in order of name. Follows no link, and stops where `isLeaf` is true. */
export function listFolders(folder: string, isLeaf: (folder: string) => boolean, depth = MAX_REPORT_DEPTH): string[] {
  if (depth === 0 || isLeaf(folder)) return [folder];
  const names = listFolder(folder, undefined).flatMap((e) => (e.isDirectory() ? e.name : []));
  return [folder, ...names.flatMap((name) => listFolders(join(folder, name), isLeaf, depth - 1))];
}

/** Finds results.json files recursively. A merged report already includes the results of its subfolders. */
export function findResultsFiles(root: string): readonly string[] {
  const toPath = (folder: string) => join(folder, 'results.json');
  const hasResults = (folder: string) => statEntry(toPath(folder)) !== undefined;
  return listFolders(root, hasResults).filter(hasResults).map(toPath);
}

/** Is in a report folder from the start of a run until its end. See incomplete.ts. */
export const INCOMPLETE_FILE = 'incomplete.txt';
export const INCOMPLETE_REASON = 'the run is incomplete: it is still going, was killed, or ended early';

function isIncomplete(folder: string): boolean {
  return statEntry(join(folder, INCOMPLETE_FILE)) !== undefined;
}

/** Finds the report folders of runs that have not finished. */
export function listIncompleteFolders(root: string): readonly string[] {
  const isLeaf = (folder: string) => isIncomplete(folder) || statEntry(join(folder, 'results.json')) !== undefined;
  return listFolders(root, isLeaf).filter(isIncomplete);
}

/** Creates an error report for a lab that has no results. */
export function createPlaceholderReport(lab: string, reason: string): Report {
  const empty = { engine: { version: '' }, nodes: [], software: [], results: [] };
  return REPORT_SCHEMA.parse({ ...empty, lab, file: lab, error: reason, errorKind: 'environment' });
}

/** Creates the error report that stands for whatever an incomplete run has not tested. */
export function createIncompleteReport(folder?: string): Report {
  const reason = folder === undefined ? INCOMPLETE_REASON : `${folder}: ${INCOMPLETE_REASON}`;
  return createPlaceholderReport('incomplete-run', reason);
}

/**
 * Reads a file with one report or an array of reports.
 * @throws Failure if it is invalid.
 */
function readReportFile(path: string): readonly Report[] {
  return readJson(path, reportFileSchema, '`lab test --json` or `--report`');
}

/** A report, and the folder with its evidence. */
export interface StoredReport {
  readonly report: Report;
  readonly folder: string;
}

/** The name of a lab in a report, which is untrusted and becomes a folder name. */
export const REPORT_LAB_NAME = /^[a-z][a-z0-9-]{0,60}$/;

/** Returns a report's path within a merged report: `LAB` or `LAB/run-N`. */
export function getReportSubfolder(report: Report): string {
  return report.run === undefined ? report.lab : `${report.lab}/run-${report.run}`;
}

/**
 * Reads a results.json, and locates the evidence of each report: next to the file, or in a subfolder if it was merged.
 * @throws Failure if the file is invalid, or a link leads out of its folder.
 */
export function readStoredReports(path: string): readonly StoredReport[] {
  const reports = readReportFile(path);
  return reports.map((report) => {
    const hasValidName = REPORT_LAB_NAME.test(report.lab);
    if (reports.length > 1 && !hasValidName)
      throw createNoReportFailure(path, `"${report.lab}" is not a valid lab name`);
    const [root, subfolder] = [dirname(path), getReportSubfolder(report)];
    // Either level may be a link.
    const hasSubfolder = hasValidName && [report.lab, subfolder].every((name) => resolveInFolder(root, name));
    return { report, folder: reports.length > 1 || hasSubfolder ? join(root, subfolder) : root };
  });
}

/**
 * Reads a text file of a report folder. Undefined if there is none.
 * @throws Failure if it leads out of the folder, cannot be read, or is larger than `maxBytes`.
 */
export function readReportText(folder: string, name: string, maxBytes = MAX_FILE_BYTES): string | undefined {
  return readFileInFolder(folder, name, maxBytes)?.toString();
}

/** @param writer Names the command that writes such files. */
function readJson<T>(path: string, schema: z.ZodType<T>, writer: string): T {
  const text = readReportText(dirname(path), basename(path));
  try {
    return schema.parse(JSON.parse(text ?? ''));
  } catch (error) {
    const reason = error instanceof z.ZodError ? `not in the format written by ${writer}` : 'not valid JSON';
    throw createNoReportFailure(path, reason);
  }
}

/**
 * Reads the answer of `lab test --since` from a report folder, if it has one.
 * @throws Failure if it is invalid.
 */
export function readChange(folder: string): ChangeReport | undefined {
  const path = join(folder, CHANGE_FILE);
  return statEntry(path) ? readJson(path, CHANGE_SCHEMA, '`lab test --since`') : undefined;
}

/**
 * Returns 1 if a check failed or a lab failed to start, 130 if interrupted, 3 if a run ended early or a check was
 * inconclusive or every lab was skipped, 2 if there was nothing to test, and 0 otherwise.
 */
export function getReportsExitCode(reports: readonly Report[]): number {
  const verdict = getWorstRunVerdict(reports);
  if (verdict === 'passed') return EXIT_CODES.ok;
  if (verdict === 'untested') return EXIT_CODES.usage;
  if (verdict === 'failed' || reports.some((r) => r.errorKind === 'failed')) return EXIT_CODES.failed;
  return reports.some((r) => r.interrupted) ? EXIT_CODES.interrupted : EXIT_CODES.environment;
}

/** Creates the error for a file or folder that cannot be read as a report. */
export function createNoReportFailure(path: string, reason: string): Failure {
  return usageError(
    'no-report',
    `${path} is not a report: ${reason}`,
    'specify a folder created by `lab test --report` or `lab measure --report`, or a file with --json output',
  );
}
