import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { EXIT_CODES, type Failure, usageError } from '../core/errors/failure.ts';
import { countResults } from '../core/events.ts';
import { getWorstRunVerdict, type Report } from '../verify/results/history.ts';
import type { Trial } from '../verify/results/statistics.ts';

/** How many folder levels to search for reports. */
export const MAX_REPORT_DEPTH = 4;
/** The report of the largest lab is about 1 MiB. */
const MAX_FILE_BYTES = 64 * 1024 * 1024;

const verdictSchema = z.enum(['passed', 'failed', 'inconclusive', 'blocked', 'measured', 'skipped']);
const resultSchema = z.looseObject({
  id: z.string(),
  subject: z.string(),
  step: z.string(),
  verdict: verdictSchema,
  expected: z.string().default(''),
  actual: z.string(),
  value: z.string().optional(),
  reproduce: z.string().optional(),
  evidence: z.array(z.string()).default([]),
  ms: z.number().default(0),
  metrics: z.record(z.string(), z.number()).optional(),
  series: z
    .array(
      z.object({
        responses: z.number(),
        errors: z.number(),
        p50Ms: z.number().exactOptional(),
        p99Ms: z.number().exactOptional(),
      }),
    )
    .optional(),
  frames: z
    .array(z.object({ segment: z.string(), timeUs: z.number(), unexpected: z.literal(true).optional() }))
    .optional(),
});
const diagnosisSchema = z.object({
  cause: z.string(),
  nodes: z.array(z.string()),
  summary: z.string(),
  evidence: z.array(z.string()),
  fix: z.string(),
  confirmation: z.string().optional(),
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
  caveats: z.partialRecord(z.enum(['assumed', 'replaced', 'untested']), z.array(z.string())).optional(),
  cell: z.string().optional(),
  run: z.int().min(1).optional(),
  history: z
    .object({
      runs: z.array(z.enum(['passed', 'failed', 'inconclusive', 'error', 'untested', 'skipped'])),
      flaky: z.boolean(),
      unstableChecks: z.array(
        z.object({ check: z.string(), step: z.string(), verdicts: z.array(verdictSchema.nullable()) }),
      ),
    })
    .optional(),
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
  const stat = statSync(path, { throwIfNoEntry: false });
  if (!stat) throw createNoReportFailure(path, 'no such file or folder');
  if (!stat.isDirectory()) return readReportFile(path);
  const found = findResultsFiles(path);
  if (found.length === 0) throw createNoReportFailure(path, 'the folder has no results.json');
  return found.flatMap(readReportFile);
}

/** Finds results.json files recursively. */
export function findResultsFiles(folder: string, depth = MAX_REPORT_DEPTH): readonly string[] {
  const entries = readdirSync(folder, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
  // Do not descend: a merged report already includes the results of its subfolders.
  if (entries.some((e) => e.isFile() && e.name === 'results.json')) return [join(folder, 'results.json')];
  return entries.flatMap((e) =>
    e.isDirectory() && depth > 0 ? findResultsFiles(join(folder, e.name), depth - 1) : [],
  );
}

/**
 * Reads a file with one report or an array of reports.
 * @throws Failure if it is invalid.
 */
function readReportFile(path: string): readonly Report[] {
  const parsed = reportFileSchema.safeParse(readJson(path));
  if (parsed.success) return parsed.data;
  throw createNoReportFailure(path, 'not in the format written by `lab test --json` or `--report`');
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
 * @throws Failure if the file is invalid.
 */
export function readStoredReports(path: string): readonly StoredReport[] {
  const reports = readReportFile(path);
  return reports.map((report) => {
    const hasValidName = REPORT_LAB_NAME.test(report.lab);
    if (reports.length > 1 && !hasValidName)
      throw createNoReportFailure(path, `"${report.lab}" is not a valid lab name`);
    const subfolder = join(dirname(path), getReportSubfolder(report));
    const isMerged = reports.length > 1 || (hasValidName && existsSync(subfolder));
    return { report, folder: isMerged ? subfolder : dirname(path) };
  });
}

function readJson(path: string): unknown {
  const stat = statSync(path);
  if (!stat.isFile()) throw createNoReportFailure(path, 'not a regular file');
  if (stat.size > MAX_FILE_BYTES) throw createNoReportFailure(path, `the file is larger than ${MAX_FILE_BYTES} bytes`);
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    throw createNoReportFailure(path, 'not valid JSON');
  }
}

export const TRIALS_FILE = 'exploration.json';
const trialsSchema = z.array(
  z.object({
    faults: z.array(z.string()),
    verdict: z.enum(['passed', 'failed', 'inconclusive']),
    outage: z.union([z.number(), z.enum(['until-healed', 'unknown'])]),
    finding: z.string(),
    step: z.string(),
    folder: z.string(),
  }),
);

/**
 * Reads the results of `lab explore` from a report folder, if it has any.
 * @throws Failure if they are invalid.
 */
export function readTrials(folder: string): readonly Trial[] | undefined {
  const path = join(folder, TRIALS_FILE);
  if (!existsSync(path)) return undefined;
  const parsed = trialsSchema.safeParse(readJson(path));
  if (parsed.success) return parsed.data;
  throw createNoReportFailure(path, 'not in the format written by `lab explore`');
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
