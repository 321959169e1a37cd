import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { parse, stringify } from 'yaml';
import type { CheckResult } from '../../src/core/events.ts';
import type { Report } from '../../src/verify/results/history.ts';

export interface CliResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CliRunOptions {
  /** The path of another copy of bin/lab. */
  readonly program?: string;
  readonly cwd?: string;
  readonly input?: string | Buffer;
  readonly env?: Readonly<Record<string, string>>;
  /** The process is killed after this time, and its exit code is then null. */
  readonly timeoutMs?: number;
}

const CLI_PATH = resolve('bin/lab');

/** Starts the built CLI. `npm test` builds it first. */
export function spawnLab(
  args: readonly string[],
  options: CliRunOptions = {},
): { child: ChildProcess; done: Promise<CliResult> } {
  if (!existsSync('dist/main.js')) throw new Error('dist/ is missing: npm run build');
  const child = spawn(process.execPath, [options.program ?? CLI_PATH, ...args], {
    cwd: options.cwd ?? process.cwd(),
    env: { ...process.env, NO_COLOR: '1', ...options.env },
    stdio: ['pipe', 'pipe', 'pipe'],
    ...(options.timeoutMs === undefined ? {} : { timeout: options.timeoutMs, killSignal: 'SIGKILL' }),
  });
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  child.stdin.on('error', () => undefined); // the process may exit before reading all its input
  child.stdin.end(options.input ?? '');
  const done = new Promise<CliResult>((settle) =>
    child.once('close', (code, signal) => settle({ code, signal, stdout, stderr })),
  );
  return { child, done };
}

/** Makes the CLI log every command that it starts in a container. See `onContainerCommand`. */
export const TRACE_COMMANDS_ENV = { NODE_DEBUG: 'lvslab' };

/** Calls `listener` with each command that the CLI starts in a container, prefixed with the container ID. */
export function onContainerCommand(child: ChildProcess, listener: (command: string) => void): void {
  let partialLine = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    const lines = (partialLine + chunk.toString()).split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) {
      const [, command] = /^LVSLAB \d+: (.*)$/.exec(line) ?? [];
      if (command !== undefined) listener(command);
    }
  });
}

/** Runs the CLI and waits for it to exit. */
export async function runLab(args: readonly string[], options: CliRunOptions = {}): Promise<CliResult> {
  return spawnLab(args, options).done;
}

/**
 * Returns the result unchanged.
 * @throws Error with the output if the exit code is not 0.
 */
export function assertCliSuccess(args: readonly string[], outcome: CliResult): CliResult {
  if (outcome.code === 0) return outcome;
  throw new Error(`lab ${args.join(' ')} exited with code ${outcome.code}\n${outcome.stdout}\n${outcome.stderr}`);
}

/** Like `runLab`, but throws with the output if the exit code is not 0. */
export async function runLabOk(args: readonly string[], options: CliRunOptions = {}): Promise<CliResult> {
  return assertCliSuccess(args, await runLab(args, options));
}

/** Reads the fnat-keepalived lab file as a plain object that tests can modify. */
export function readFnatLabFile(): LabFile {
  return withoutFileSteps(parse(readFileSync('labs/fnat-keepalived/lab.yaml', 'utf8')) as LabFile);
}

/** Removes the steps that compare output with a file next to the lab file. */
export function withoutFileSteps(file: LabFile): LabFile {
  const needsFile = (step: unknown) =>
    typeof step === 'object' && 'output' in ((step as { check?: object }).check ?? {});
  return { ...file, scenario: (file.scenario ?? []).filter((step) => !needsFile(step)) };
}

export interface LabFile {
  lab: string;
  nodes: Record<string, Record<string, unknown>>;
  services: Record<string, Record<string, unknown>>;
  vrrp: Record<string, Record<string, unknown>>;
  scenario: unknown[];
  [key: string]: unknown;
}

/** Writes a lab file and its supporting files. Returns the path of the lab file. */
export function writeLab(
  folder: string,
  file: LabFile,
  extraFiles: Readonly<Record<string, string | Buffer>> = {},
): string {
  const path = join(folder, file.lab, 'lab.yaml');
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, stringify(file, { aliasDuplicateObjects: false }));
  for (const [name, content] of Object.entries(extraFiles)) writeFileSync(join(dirname(path), name), content);
  return path;
}

/** The part of a lab's report that most tests look at. */
export type TestedLab = Pick<Report, 'lab' | 'error' | 'results' | 'caveats'>;

/** The clock of labs whose subject is not real time. LAB_TEST_CLOCK overrides it, to compare the clocks. */
export const CLOCK_FLAGS = ['--clock', process.env['LAB_TEST_CLOCK'] ?? 'auto'];

/** For labs whose subject is containers or real time. */
export const REAL_TIME = ['--clock', 'real'];

/** For a report that is replayed, or whose captures are read. */
export const ALL_EVIDENCE = ['--evidence', 'all'];

/** For a report that is passed to `keepReport`. */
export const RECORD_FLAGS = process.env['LAB_RECORD'] ? ALL_EVIDENCE : [];

/** For several labs in one command, in a test file that runs beside others. */
export const ONE_AT_A_TIME = ['--jobs', '1'];

/** Runs `lab test` with these labs and options. The reports are saved in a new subfolder of `folder`. */
export async function testLabFiles(args: readonly string[], folder: string): Promise<readonly TestedLab[]> {
  const report = mkdtempSync(join(folder, 'report-'));
  const { stdout, stderr } = await runLab([
    'test',
    ...CLOCK_FLAGS,
    ...RECORD_FLAGS,
    ...args,
    '--json',
    '--report',
    report,
  ]);
  keepReport(report, basename(report));
  if (stdout === '') throw new Error(stderr);
  return [JSON.parse(stdout) as TestedLab | TestedLab[]].flat();
}

/** Lists why a lab did not pass. */
export function listProblems(report: Pick<Report, 'error' | 'results'> | undefined): readonly string[] {
  if (!report?.results.some(({ verdict }) => verdict === 'passed')) return [report?.error ?? 'no check passed'];
  const problems = report.results.filter(({ verdict }) => !['passed', 'warning', 'measured'].includes(verdict));
  return [...(report.error ? [report.error] : []), ...problems.map((r) => `${r.id} ${r.subject}: ${r.actual}`)];
}

/** With LAB_RECORD=DIR, copies a report to DIR/`name`. */
export function keepReport(report: string, name: string): void {
  const recordFolder = process.env['LAB_RECORD'];
  if (!recordFolder || !existsSync(report)) return;
  rmSync(join(recordFolder, name), { recursive: true, force: true });
  cpSync(report, join(recordFolder, name), { recursive: true });
}

/** Number of log lines to show per node when a test fails. */
const LOG_TAIL_LINES = 60;

/** Returns stderr, a line `VERDICT ID SUBJECT: ACTUAL` for each result, and the last lines of each log in a report. */
export function formatOutput(results: readonly CheckResult[], stderr = '', report = ''): string {
  const logs = existsSync(report) ? readdirSync(report).filter((file) => file.startsWith('log-')) : [];
  const readTail = (file: string) =>
    readFileSync(join(report, file), 'utf8').trimEnd().split('\n').slice(-LOG_TAIL_LINES);
  const lines = results.map(({ verdict, id, subject, actual }) => `${verdict} ${id} ${subject}: ${actual}`);
  return [stderr, ...lines, ...logs.flatMap((file) => [file, ...readTail(file)])].join('\n');
}

/**
 * Copies a bundled lab to `folder`/labs with a prefix before its name, so that a running lab of the developer is not
 * tested in its place. Returns the folder of the copy.
 */
export function copyBundledLab(name: string, folder: string, prefix: string): string {
  const copy = join(folder, 'labs', prefix + name);
  cpSync(join('labs', name), copy, { recursive: true });
  const file = join(copy, 'lab.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^lab: /m, `$&${prefix}`));
  return copy;
}
