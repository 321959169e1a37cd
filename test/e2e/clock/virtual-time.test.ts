import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { getRunVerdict, Lab, type Report } from '../../../src/app/library/index.ts';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import {
  ALL_EVIDENCE,
  type LabFile,
  listProblems,
  runLab,
  runLabOk,
  spawnLab,
  testLabFiles,
  writeLab,
} from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';
import { hash } from '../../support/replay/recording.ts';

const folder = setUpLabSuite('clock', (lab) => lab.startsWith('clock-'));

/** Writes a Full-NAT pair that sends an advert every 500 ms. */
function writePair(name: string, scenario: readonly unknown[]): string {
  const file = parse(readFileSync('test/fixtures/verdicts/untracked-link/lab.yaml', 'utf8')) as LabFile;
  return writeLab(folder, { ...file, lab: `clock-${name}`, scenario: [...scenario] });
}

const listGuests = (name: string) =>
  docker.listContainers({ all: true, filters: { label: [`${LABEL.guest}=clock-${name}`] } });

it('repeats a run from its seed', async () => {
  const path = writePair('seed', [{ fault: 'kill:lb1' }]);
  const first = await Lab.test(path, { clock: 'virtual', report: join(folder, 'first') });
  const { stdout } = await runLabOk([
    'test',
    path,
    '--json',
    '--seed',
    String(first.virtualTime?.seed),
    '--report',
    join(folder, 'second'),
  ]);
  const describe = ({ results }: Report) =>
    results.map(({ id, verdict, metrics }) => `${verdict} ${id}: ${metrics?.['outageMs']}`);
  expect(getRunVerdict(first)).toBe('passed');
  const second = JSON.parse(stdout) as Report;
  expect(describe(second)).toEqual(describe(first));
  expect(second.virtualTime).toEqual(first.virtualTime);
  expect(await listGuests('seed')).toEqual([]);
});

it('repeats every packet from its seed, with or without a cache, while the kernel writes to its console', async () => {
  const log = "for i in $(seq 200); do echo '<2>a line for the console' > /dev/kmsg; sleep 0.01; done";
  const path = writePair('console', [{ run: { on: 'rs1', command: log, within: '60s' } }, { contract: 'web' }]);
  const env = { XDG_CACHE_HOME: join(folder, 'empty-cache') };
  const digests: string[] = [];
  for (const run of ['a', 'b', 'c']) {
    const report = join(folder, `console-${run}`);
    await runLabOk(['test', path, '--seed', '1799000001', ...ALL_EVIDENCE, '--report', report], { env });
    digests.push(hash(readFileSync(join(report, 'lan.pcap'))));
  }
  expect(new Set(digests).size).toBe(1);
});

it('measures the best and worst case that RFC 5798 allows', async () => {
  const { metrics, uncertaintyMs } = await Lab.outage(writePair('sweep', []), {
    fault: 'pause:lb1',
    runs: 3,
    clock: 'virtual',
  });
  const masterDownMs = 500 * (3 + (256 - 90) / 256);
  const { min = 0, max = 0 } = metrics['outage'] ?? {};
  expect(Math.abs(max - (masterDownMs - 10))).toBeLessThanOrEqual(uncertaintyMs);
  expect(Math.abs(min - (masterDownMs - 490))).toBeLessThanOrEqual(uncertaintyMs);
});

it("does not let one node's work expire the timers of another", async () => {
  const work = 'for job in $(seq 60); do for i in $(seq 10); do ip address > /dev/null; done & done; wait';
  const path = writePair('busy', [{ run: { on: 'rs1', command: work, within: '60s' } }]);
  const [report] = await testLabFiles([path, '--clock', 'virtual'], folder);
  expect(listProblems(report)).toEqual([]);
});

it('drops frames in the fabric of the guest', async () => {
  const faults = [
    { inject: 'drop-egress:lb1@wan' },
    { inject: 'loss:lb1@wan=5%' },
    { inject: 'partition:lb1+lb2', split_brain: true },
  ];
  const path = writePair(
    'drop',
    faults.map((fault) => ({ fault })),
  );
  const [report] = await testLabFiles([path, '--clock', 'virtual'], folder);
  expect(listProblems(report)).toEqual([]);
  expect(report?.results.find(({ id }) => id === 'failover.master')?.actual).toContain('lb2');
});

it('ends a guest that makes no progress, and keeps its logs', async () => {
  const path = writePair('busy', [{ run: { on: 'rs1', command: 'while :; do :; done' } }]);
  const report = join(folder, 'busy');
  const { code, stderr } = await runLab(['test', path, '--clock', 'virtual', '--timeout', '30s', '--report', report]);
  expect({ code, stderr }).toEqual({ code: 3, stderr: expect.stringContaining('did not advance by a second in 30 s') });
  expect(readFileSync(join(report, 'log-lb1.txt'), 'utf8')).toContain('MASTER');
  expect(existsSync(join(report, 'guest.log'))).toBe(true);
  expect(await listGuests('busy')).toEqual([]);
});

it('runs the guest without a network or mounts, and removes it when lab is killed', async () => {
  const { child, done } = spawnLab([
    'test',
    writePair('killed', [{ fault: 'kill:lb1' }]),
    '--clock',
    'virtual',
    '--verbose',
    '--report',
    join(folder, 'killed'),
  ]);
  await new Promise((resolve) =>
    child.stdout?.on('data', (chunk) => String(chunk).includes('lb1 ready') && resolve(chunk)),
  );
  const [guest] = await listGuests('killed');
  const { HostConfig, Mounts } = await docker.getContainer(guest?.Id ?? '').inspect();
  child.kill('SIGKILL');
  await done;
  expect(Mounts).toEqual([]);
  expect(HostConfig).toMatchObject({
    NetworkMode: 'none',
    Privileged: false,
    CapDrop: ['ALL'],
    CapAdd: ['DAC_OVERRIDE'],
  });
  await expect.poll(() => listGuests('killed'), { timeout: 30_000 }).toEqual([]);
});

it.each([
  [[{ fault: 'cpu-limit:lb1' }], [], 3, 'needs real time: cpu-limit:lb1 limits CPU time'],
  [[{ fault: 'kill:lb1' }], ['--keep'], 2, 'exists only during its test'],
])('refuses %j %j before anything starts', async (scenario, flags, exitCode, message) => {
  const { code, stdout, stderr } = await runLab([
    'test',
    writePair('refused', scenario),
    '--clock',
    'virtual',
    '--verbose',
    ...flags,
  ]);
  expect({ code, stderr }).toEqual({ code: exitCode, stderr: expect.stringContaining(message) });
  expect(stdout).not.toContain('lb1 ready');
});
