/** Tests how files get to a task, and how its report gets back. */

import { randomBytes } from 'node:crypto';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { hasVerdict } from '../../../src/app/cli/commands/task.ts';
import { packAccessedFiles, restoreFiles } from '../../../src/app/kubernetes/job-input.ts';
import {
  formatTaskReport,
  packTaskReport,
  parseTaskReport,
  unpackTaskReport,
} from '../../../src/app/kubernetes/task-report.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import type { Verdict } from '../../../src/core/events.ts';
import { encodePcap } from '../../../src/core/net/pcap.ts';
import { readFileSafely, recordAccesses } from '../../../src/core/util/safe-read.ts';
import { REPORT_SCHEMA } from '../../../src/report/read.ts';
import { readReportFrames } from '../../../src/verify/recording/saved-run.ts';
import { writeOwnProject } from '../../support/own-project.ts';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-pod-')));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function writeFiles(files: Readonly<Record<string, string | Buffer>>): string {
  const folder = mkdtempSync(join(root, 'files-'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content, { mode: 0o600 });
  }
  return folder;
}

const packRead = (path: string, rootDir?: string) =>
  packAccessedFiles(recordAccesses(() => readFileSafely(path, { rootDir, maxBytes: 100 })).accesses);

describe("the user's files", () => {
  /** Expects the same labs after `folder` was replaced by what a task gets. */
  function expectSameLabs(folder: string, labs: readonly string[]): void {
    const load = () => labs.map((lab) => loadLab(join(folder, lab)));
    const { value: expected, accesses } = recordAccesses(load);
    const files = packAccessedFiles(accesses);
    rmSync(folder, { recursive: true });
    restoreFiles(files);
    expect(load()).toEqual(expected);
  }

  it('give a task the same lab, for every bundled one', () => {
    const folder = join(root, 'bundled');
    cpSync('labs', folder, { recursive: true });
    expectSameLabs(folder, readdirSync(folder));
  });

  it('keep their links, and leave out what no lab names', () => {
    const folder = writeOwnProject(join(root, 'project'));
    symlinkSync('labs/web', join(folder, 'current'));
    expectSameLabs(folder, ['current']);
    expect(readdirSync(join(folder, 'current'))).toEqual(['conf.d', 'keepalived.conf', 'lab.yaml', 'note.txt']);
  });

  it('are linked one by one if the pod has a folder in the place of a link', () => {
    const folder = writeFiles({ 'private/a': 'mine' });
    symlinkSync('private', join(folder, 'tmp'));
    const files = packRead(join(folder, 'tmp/a'));
    rmSync(folder, { recursive: true });
    mkdirSync(join(folder, 'tmp'), { recursive: true });
    restoreFiles(files);
    expect(readFileSync(join(folder, 'tmp/a'), 'utf8')).toBe('mine');
  });

  it('never replace another file', () => {
    const file = join(writeFiles({ a: 'mine' }), 'a');
    const files = packRead(file);
    writeFileSync(file, 'theirs');
    expect(() => restoreFiles(files)).toThrow(`cannot create ${file}`);
    expect(readFileSync(file, 'utf8')).toBe('theirs');
  });

  it('are not sent if the lab may not read one of them', () => {
    const folder = writeFiles({ key: 'secret', 'lab/a': '' });
    expect(() => packRead(join(folder, 'key'), join(folder, 'lab'))).toThrow(/cannot send .*key is outside/);
  });
});

function createReport(verdict: Verdict, overrides = {}) {
  const results = [
    { id: 'run', subject: 's', step: 'x', actual: '', verdict, frames: [{ segment: 'lan', timeUs: 2 }] },
  ];
  return REPORT_SCHEMA.parse({ lab: 'x', engine: { version: '' }, nodes: [], software: [], results, ...overrides });
}

describe("a task's report", () => {
  const capture = encodePcap([1, 2, 3, 4].map((timeUs) => ({ timeUs, bytes: randomBytes(1400) })));
  const createFolder = () =>
    writeFiles({
      'shard.json': '{}',
      'x/run-1/results.json': JSON.stringify(createReport('passed')),
      'x/run-1/lan.pcap': capture,
      'x/run-2/results.json': JSON.stringify(createReport('failed')),
      'x/run-2/lan.pcap': capture,
      'x/run-2/attempt-1/results.json': JSON.stringify(createReport('inconclusive')),
      'x/run-2/attempt-1/log-lb.txt': 'a log',
    });

  it('has the evidence of failures first, and an excerpt of a capture that does not fit', () => {
    const report = parseTaskReport(formatTaskReport(packTaskReport(createFolder(), 13_000)));
    const copy = join(root, 'copy');
    if (report) unpackTaskReport(report, copy);
    expect(report?.omitted).toEqual(['x/run-1/lan.pcap']);
    expect([...readReportFrames(copy, 'x/run-1/lan.excerpt.pcap')].map(({ timeUs }) => timeUs)).toEqual([2]);
    expect(readFileSync(join(copy, 'x/run-2/lan.pcap'))).toEqual(capture);
    expect(statSync(join(copy, 'x/run-2/attempt-1/log-lb.txt')).mode & 0o777).toBe(0o600);
  });

  it('is not sent without all of its results', () => {
    expect(() => packTaskReport(createFolder(), 700)).toThrow('the results do not fit');
  });

  it.each(['../x', '/x', 'x/../../y', '.ssh/x'])('is rejected if it has the file %s', (path) => {
    expect(parseTaskReport(formatTaskReport({ files: [{ path, mode: 0, content: '' }], omitted: [] }))).toBeUndefined();
  });

  it.each([
    ['that passed', [createReport('passed')], 0, true],
    ['that was inconclusive', [createReport('inconclusive')], 3, true],
    ['that failed before it was killed', [createReport('failed')], null, true],
    ['that passed before it was killed', [createReport('passed')], null, false],
    ['that passed before an error', [createReport('passed')], 3, false],
    ['that was interrupted', [createReport('passed', { interrupted: true })], 130, false],
    ['without results', [], 2, false],
  ])('of a test %s counts only if it is final', (_, reports, exitCode, expected) => {
    expect(hasVerdict(reports, exitCode)).toBe(expected);
  });
});
