/** Runs `lab task` the way a batch scheduler does, and builds a report from its output. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseJob } from '../../../src/app/fleet/job.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { REAL_TIME, runLab, runLabOk, spawnLab } from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';
import { findFreePort } from '../../support/port.ts';

const folder = setUpLabSuite('array', (name) => /^dr-two-arm-job-/.test(name));
const listJobContainers = async (id: string) =>
  (await listLabContainerNames()).filter((name) => name.includes(`-job-${id}`));

it('a task tests its lab and prints output that merges into a report', async () => {
  const { stdout } = await runLabOk(['test', 'dr-two-arm', '--on', 'array', ...REAL_TIME]);
  const captures = join(folder, 'captures');
  const task = await runLabOk(['task'], { env: { LAB_JOB: stdout, LAB_TASK: '0', LAB_CAPTURES: captures } });
  const file = join(folder, 'task.out');
  writeFileSync(file, task.stdout);
  const out = join(folder, 'report');
  const merged = await runLabOk(['report', 'merge', file, '--out', out]);
  expect(merged.stdout).toMatch(/pass +dr-two-arm +\d+ passed, 0 failed/);
  const [report] = JSON.parse(readFileSync(join(out, 'results.json'), 'utf8')) as Report[];
  expect(report).toMatchObject({ lab: 'dr-two-arm', interrupted: false });
  expect(existsSync(join(out, 'report.html'))).toBe(true);
  const events = readFileSync(join(out, 'dr-two-arm', 'events.ndjson'), 'utf8')
    .trim()
    .split('\n');
  expect(
    events.filter((line) => line.includes(`full captures of dr-two-arm: ${captures}/dr-two-arm on `)),
  ).toHaveLength(1);
  const labs = events.flatMap((line) => (JSON.parse(line) as { lab?: string }).lab ?? []);
  expect([...new Set(labs)]).toEqual(['dr-two-arm']);
  const fullCaptureBytes = readFileSync(join(captures, 'dr-two-arm', 'lan.pcap')).length;
  const reportCaptureBytes = readFileSync(join(out, 'dr-two-arm', 'lan.pcap')).length;
  expect(reportCaptureBytes).toBe(fullCaptureBytes);
  await runLabOk(['report', 'replay', join(out, 'dr-two-arm')]);
  expect(existsSync(join(out, 'dr-two-arm', 'log-lb.txt'))).toBe(true);
});

it('a failed capture upload is reported once and does not affect verdicts', async () => {
  const { stdout } = await runLabOk(['test', 'dr-two-arm', '--on', 'array', ...REAL_TIME]);
  const task = await runLabOk(['task'], {
    env: {
      LAB_JOB: stdout,
      LAB_TASK: '0',
      LAB_CAPTURES: 's3://captures',
      AWS_ACCESS_KEY_ID: 'somebody',
      AWS_SECRET_ACCESS_KEY: 'a-secret',
      AWS_ENDPOINT_URL: `http://127.0.0.1:${await findFreePort()}`,
    },
  });
  const file = join(folder, 'upload-failed.out');
  writeFileSync(file, task.stdout);
  const merged = await runLabOk(['report', 'merge', file, '--out', join(folder, 'upload-failed')]);
  expect(merged.stdout).toMatch(/pass +dr-two-arm +\d+ passed, 0 failed/);
  expect(merged.stdout.match(/could not save the full captures of dr-two-arm: .*ECONNREFUSED/g)).toHaveLength(1);
  expect(task.stdout + task.stderr + merged.stdout).not.toMatch(/somebody|a-secret/);
});

it('a task removes its lab on SIGTERM, and `lab task cleanup` cleans up after SIGKILL', async () => {
  const { stdout: job } = await runLabOk(['test', 'dr-two-arm', '--on', 'array', ...REAL_TIME]);
  const { id } = parseJob(job);
  const env = { LAB_JOB: job, LAB_TASK: '0' };
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const { child, done } = spawnLab(['task'], { env });
    const hasContainers = async () => ((await listJobContainers(id)).length > 1 ? true : undefined);
    expect(await realClock.pollUntil(hasContainers, { timeoutMs: 60_000, intervalMs: 50 })).toBe(true);
    child.kill(signal);
    const { code, stdout } = await done;
    if (signal === 'SIGKILL') expect((await listJobContainers(id)).length).toBeGreaterThan(1);
    else {
      expect([code, await listJobContainers(id)]).toEqual([130, []]);
      expect(stdout).toContain('interrupted');
    }
  }
  const cleanup = await runLab(['task', 'cleanup'], { env });
  expect([cleanup.code, await listJobContainers(id)]).toEqual([0, []]);
});
