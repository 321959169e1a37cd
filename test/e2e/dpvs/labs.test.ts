import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { listProblems, runLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { DPVS_LABS } from '../../support/dpvs-labs.ts';
import type { ReportedCheck } from '../../support/negative.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const folder = setUpLabSuite('dpvs', (name) => DPVS_LABS.includes(name));

/** DPVS 1.10.2 forwards only the first fragment of an IPv6 datagram. See docs/reference/known-behaviour.md. */
const EXPECTED_FAILURES: Readonly<Record<string, readonly unknown[]>> = {
  'kernel-selftest': [expect.stringMatching(/^service\.integrity tun6-udp: 0 of 4 large requests succeeded/)],
};

interface Report {
  readonly lab: string;
  readonly error?: string;
  readonly results: readonly ReportedCheck[];
}

describe.skipIf(skipReason !== undefined)(`kernel LVS labs run with DPVS (${skipReason ?? 'build available'})`, () => {
  let reports: readonly Report[] = [];
  let stderr = '';
  beforeAll(async () => {
    const outcome = await runLab([
      'test',
      ...DPVS_LABS,
      '--driver',
      'dpvs',
      '--json',
      '--report',
      join(folder, 'labs'),
    ]);
    stderr = outcome.stderr;
    reports = JSON.parse(outcome.stdout || '[]') as Report[];
  }, 1_800_000);

  it.each(DPVS_LABS)('%s has the expected result', (name) => {
    const report = reports.find((r) => r.lab === name);
    const failures = report?.results
      .filter((r) => r.verdict !== 'passed' && r.verdict !== 'measured')
      .map((r) => `${r.id} ${r.subject}: ${r.actual}`);
    expect([report?.error, failures], stderr).toEqual([undefined, EXPECTED_FAILURES[name] ?? []]);
    expect(report?.results.map((r) => r.verdict)).toContain('passed');
  });
});

it.skipIf(skipReason !== undefined)('does not announce a VIP that lost its quorum while a port was down', async () => {
  const lab = readFileSync('labs/dr-ospf6/lab.yaml', 'utf8').replace(/^scenario:.*/ms, '');
  const file = join(folder, 'quorum.yaml');
  const hasNoServers = '{ run: { on: lb1, command: "! ipvsadm -ln | grep Route", within: 10s } }';
  // With a slow health check, the port is up for seconds before the real servers return.
  const steps = `scenario:\n  - fault: { inject: cut:lb1@lan, service: six, during: [${hasNoServers}] }\n`;
  writeFileSync(file, lab.replaceAll('tcp: 1s, interval: 1s', 'tcp: 1s, interval: 3s') + steps);
  const [report] = await testLabFiles([file, '--driver', 'dpvs'], folder);
  expect(listProblems(report)).toEqual([]);
});

describe('a DPVS lab without a DPVS build', () => {
  it('is skipped, with the reason and exit code 3', async () => {
    const missingPath = join(mkdtempSync(join(tmpdir(), 'lvslab-no-dpvs-')), 'bin');
    const { code, stdout, stderr } = await runLab(['test', 'fnat-two-arm', '--driver', 'dpvs', '--json'], {
      env: { LAB_DPVS: missingPath },
    });
    rmSync(join(missingPath, '..'), { recursive: true });
    const reason = `no DPVS build found: LAB_DPVS or --dpvs is set to ${missingPath}, which is not a folder`;
    expect([code, stderr]).toEqual([3, expect.stringContaining(reason)]);
    const { results, counts } = JSON.parse(stdout) as { results: { verdict: string }[]; counts: object };
    expect(results.every((r) => r.verdict === 'skipped')).toBe(true);
    expect(counts).toEqual({ passed: 0, failed: 0, inconclusive: 0, blocked: 0, measured: 0, skipped: results.length });
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes a run of all labs with the options %j exit with %d', async (options, expectedCode) => {
    const { code, stdout } = await runLab(['test', '--all', '--grep', '^(dpvs-toa|fnat-simple) ', ...options]);
    expect([code, stdout]).toEqual([expectedCode, expect.stringContaining('dpvs-toa')]);
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes the tasks of all labs with the options %j merge with exit code %d', async (options, expectedCode) => {
    const selection = ['--all', '--grep', '^(dpvs-toa|arp-problem) ', ...options];
    const job = (await runLab(['test', ...selection, '--on', 'array'])).stdout;
    const outputs = ['0', '1'].map((task) => join(folder, `task-${task}.txt`));
    for (const [task, output] of outputs.entries())
      writeFileSync(output, (await runLab(['task'], { env: { LAB_JOB: job, LAB_TASK: String(task) } })).stdout);
    const { code, stdout } = await runLab([
      'report',
      'merge',
      ...outputs,
      '--out',
      join(folder, `merged-${expectedCode}`),
    ]);
    expect([code, stdout]).toEqual([expectedCode, expect.stringContaining('dpvs-toa')]);
  });
});
