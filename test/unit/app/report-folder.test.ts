import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { withReportFolder } from '../../../src/app/cli/report-folder.ts';
import type { Event } from '../../../src/core/events.ts';
import {
  createSavedReport,
  findLastReport,
  MAX_SAVED_BYTES,
  MAX_SAVED_REPORTS,
  MAX_TOTAL_BYTES,
} from '../../../src/report/saved-reports.ts';

const MINUTES_PER_DAY = 24 * 60;
let folder: string;
let events: Event[];
const emit = (event: Event) => events.push(event);

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'lvslab-state-'));
  events = [];
  vi.stubEnv('XDG_STATE_HOME', join(folder, 'state'));
  vi.stubEnv('TMPDIR', folder);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

/** Runs work that writes a sparse report of the given size, and returns its folder. */
function run({ requested, bytes = 0 }: { requested?: string; bytes?: number } = {}): Promise<string> {
  return withReportFolder(requested, emit, (report) => {
    mkdirSync(join(report, 'lab'), { recursive: true });
    writeFileSync(join(report, 'lab', 'results.json'), '');
    truncateSync(join(report, 'lab', 'results.json'), bytes);
    return report;
  });
}

function backdate(report: string, minutes: number): string {
  const time = new Date(Date.now() - minutes * 60_000);
  for (const name of ['.', ...readdirSync(report, { recursive: true, encoding: 'utf8' })])
    utimesSync(join(report, name), time, time);
  return report;
}

describe('the last report', () => {
  it('is that of the run that ended last, with or without --report', async () => {
    expect(findLastReport()).toBeUndefined();
    const outer = await withReportFolder(undefined, emit, async (report) => {
      const requested = join(folder, 'mine');
      await run({ requested });
      expect([findLastReport(), readdirSync(requested)]).toEqual([requested, ['lab']]);
      writeFileSync(join(report, 'results.json'), '');
      return report;
    });
    expect([findLastReport(), dirname(outer)]).toEqual([outer, join(folder, 'state', 'lvslab', 'reports')]);
    expect(statSync(outer).mode & 0o077).toBe(0);
    expect(events).toEqual([]);
  });

  it('is not replaced by a run that fails before it has results', async () => {
    const last = await run();
    await expect(withReportFolder(undefined, emit, () => Promise.reject(new Error('no engine')))).rejects.toThrow(
      'no engine',
    );
    expect(findLastReport()).toBe(last);
    expect(readdirSync(dirname(last))).toHaveLength(1);
  });

  it('is not found after its folder was removed', async () => {
    rmSync(await run(), { recursive: true });
    expect(findLastReport()).toBeUndefined();
  });

  it('goes to the temporary folder, with a note, if the state folder cannot be written', async () => {
    writeFileSync(join(folder, 'state'), '');
    expect(dirname(await run())).toBe(folder);
    expect(events).toEqual([{ type: 'note', text: expect.stringContaining('cannot record this run') }]);
  });
});

describe('saved reports', () => {
  it('are limited in number', async () => {
    const reports: string[] = [];
    for (let i = 0; i < MAX_SAVED_REPORTS + 2; i++) reports.push(backdate(await run(), MINUTES_PER_DAY + 100 - i));
    expect(reports.filter(existsSync)).toEqual(reports.slice(2));
  });

  it('are limited in size, apart from the newest', async () => {
    const first = backdate(await run({ bytes: 0.6 * MAX_SAVED_BYTES }), MINUTES_PER_DAY + 30);
    const second = backdate(await run({ bytes: 0.3 * MAX_SAVED_BYTES }), MINUTES_PER_DAY + 20);
    const third = backdate(await run({ bytes: 0.3 * MAX_SAVED_BYTES }), MINUTES_PER_DAY + 10);
    expect([first, second, third].map(existsSync)).toEqual([false, true, true]);
    const huge = await run({ bytes: 2 * MAX_SAVED_BYTES });
    expect([second, third, huge].map(existsSync)).toEqual([false, false, true]);
  });

  it('of the last day are kept beyond those limits, but cannot fill the disk', async () => {
    const first = backdate(await run({ bytes: 2 * MAX_SAVED_BYTES }), 30);
    for (let i = 0; i < MAX_SAVED_REPORTS; i++) await run();
    expect(existsSync(first)).toBe(true);
    await run({ bytes: MAX_TOTAL_BYTES });
    expect(existsSync(first)).toBe(false);
  });

  it('count unfinished ones, even if no run ever ends', async () => {
    const createUnfinished = (minutes: number) => {
      const report = createSavedReport();
      writeFileSync(join(report, 'lan.pcap'), '');
      truncateSync(join(report, 'lan.pcap'), 0.6 * MAX_TOTAL_BYTES);
      return backdate(report, minutes);
    };
    const reports = [createUnfinished(300), createUnfinished(200), createUnfinished(100)];
    expect(reports.map(existsSync)).toEqual([false, true, true]);
  });

  it('keep a long run that still writes to one of its files', async () => {
    const running = createSavedReport();
    writeFileSync(join(running, 'recording.ndjson'), '');
    backdate(running, 2 * MINUTES_PER_DAY);
    writeFileSync(join(running, 'recording.ndjson'), 'entry');
    await run({ bytes: 2 * MAX_TOTAL_BYTES });
    expect(existsSync(running)).toBe(true);
  });

  it('of concurrent runs are kept, and those of killed runs are removed', async () => {
    const running = backdate(createSavedReport(), 30);
    const killed = backdate(createSavedReport(), 90);
    const justEnded = await run();
    await run({ bytes: 2 * MAX_TOTAL_BYTES });
    expect([running, justEnded, killed].map(existsSync)).toEqual([true, true, false]);
  });
});

it('names the report folder if it is full', async () => {
  const work = () => writeFileSync('/dev/full', 'x');
  const report = join(folder, 'report');
  await expect(withReportFolder(report, () => undefined, work)).rejects.toThrow(`the report folder ${report} is full`);
});
