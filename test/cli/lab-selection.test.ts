import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { runLab } from '../support/warm-lab.ts';

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-select-')));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const env = { DOCKER_HOST: 'tcp://127.0.0.1:1', XDG_STATE_HOME: join(folder, 'state') };
const runLabTest = (args: readonly string[], cwd?: string) =>
  runLab(['test', ...args], { env, ...(cwd ? { cwd } : {}) });

/** Records the outcomes of previous runs started from the test folder. */
function writeLastRuns(runs: Readonly<Record<string, boolean>>): void {
  const entries = Object.entries(runs).map(([name, passed]) => [name, { argument: name, passed, at: '' }]);
  mkdirSync(join(folder, 'state', 'lvslab'), { recursive: true });
  writeFileSync(
    join(folder, 'state', 'lvslab', 'tests.json'),
    JSON.stringify({ [folder]: Object.fromEntries(entries) }),
  );
}

function writeEarlierReport(name: string, failed: number): void {
  const result = {
    id: 'run',
    subject: 'web',
    step: 'it answers',
    verdict: failed > 0 ? 'failed' : 'passed',
    actual: '',
  };
  const report = { lab: name, file: name, ms: 1000, interrupted: false, results: [result], nodes: [], software: [] };
  mkdirSync(join(folder, 'earlier', name), { recursive: true });
  writeFileSync(join(folder, 'earlier', name, 'results.json'), JSON.stringify({ ...report, engine: { version: '1' } }));
}

describe('lab test', () => {
  it('documents its exit codes', async () => {
    expect((await runLabTest(['--help'])).stdout).toMatch(
      /^Exit codes: 0 all checks passed[\s\S]* 1 a check failed[\s\S]*130/m,
    );
  });

  it.each([
    [['dr-one-arm', '--shard', '3/2'], /expected INDEX\/TOTAL with INDEX from 1 to TOTAL, such as 1\/4/],
    [['dr-one-arm', '--repeat', '0'], /expected a positive integer/],
    [['dr-one-arm', '--grep', '('], /expected a regular expression: /],
    [['dr-one-arm', '--grep', 'no such step'], /--grep no such step matches no step of the lab/],
    [['dr-one-arm', 'vrrp', '--grep', 'no such step'], /matches no step of the 2 labs/],
    [['dr-one-arm', '--durations', 'x'], /--durations requires --shard/],
    [['dr-one-arm', '--shard', '1/1', '--durations', 'labs/vrrp/lab.yaml'], /lab\.yaml has no durations: /],
    [['--last-failed', './no-such-report'], /no-such-report is not a report: no such file or folder/],
  ])('rejects %j with exit code 2 and a hint', async (args, expectedMessage) => {
    const { code, stderr } = await runLabTest(args);
    expect([code, stderr]).toEqual([2, expect.stringMatching(expectedMessage)]);
  });

  it('--driver both selects each lab with the drivers that support it', async () => {
    const dir = join(folder, 'drivers');
    await runLabTest(['dr-one-arm', 'all-ports', '--driver', 'both', '--shard', '5/5', '--report', dir]);
    expect(JSON.parse(readFileSync(join(dir, 'shard.json'), 'utf8')).all).toEqual([
      'all-ports',
      'dr-one-arm',
      'dr-one-arm-dpvs',
    ]);
  });

  it('reports an empty shard, records it and exits with 0', async () => {
    const dir = join(folder, 'shard');
    const { code, stdout } = await runLabTest(['vrrp', 'dr-one-arm', '--shard', '3/3', '--report', dir]);
    expect([code, stdout]).toEqual([0, 'shard 3 of 3 has no labs (2 in total)\n']);
    expect(JSON.parse(readFileSync(join(dir, 'shard.json'), 'utf8'))).toEqual({
      shard: { index: 3, of: 3 },
      labs: [],
      all: ['dr-one-arm', 'vrrp'],
      runs: 1,
    });
    expect(readFileSync(join(dir, 'junit.xml'), 'utf8')).toContain('<testsuites tests="0"');
  });

  it('shards the cells of a matrix, and records how often each must run', async () => {
    const dir = join(folder, 'cells');
    await runLabTest(['vrrp', '--matrix', 'qemu=6.1,6.12', '--repeat', '3', '--shard', '2/2', '--report', dir]);
    const manifest = JSON.parse(readFileSync(join(dir, 'shard.json'), 'utf8'));
    expect(manifest).toMatchObject({ labs: ['vrrp-2'], all: ['vrrp-1', 'vrrp-2'], runs: 3 });
  });

  it('shards by --durations or labs/durations.json after applying --grep', async () => {
    const dir = join(folder, 'divided');
    mkdirSync(join(dir, 'labs'), { recursive: true });
    const labs = ['dr-one-arm', 'dr-two-arm', 'tun-one-arm', 'vrrp'];
    const args = [...labs, '--grep', 'forwards traffic', '--shard', '1/2', '--report', 'report'];
    const labsInShard = async (extraArgs: readonly string[] = []) => {
      await runLabTest([...args, ...extraArgs], dir);
      return JSON.parse(readFileSync(join(dir, 'report', 'shard.json'), 'utf8')).labs as string[];
    };
    expect(await labsInShard()).toEqual(['dr-one-arm', 'tun-one-arm']);
    const content = JSON.stringify({ 'dr-one-arm': 1, 'dr-two-arm': 1, 'tun-one-arm': 9, vrrp: 1 });
    writeFileSync(join(dir, 'durations.json'), content);
    expect(await labsInShard(['--durations', 'durations.json'])).toEqual(['tun-one-arm']);
    writeFileSync(join(dir, 'labs', 'durations.json'), content);
    expect(await labsInShard()).toEqual(['tun-one-arm']);
  });

  it('--last-failed selects the labs that did not pass, and exits with 2 if there are none', async () => {
    writeLastRuns({ vrrp: true, 'dr-one-arm': true });
    expect(await runLabTest(['--last-failed'], folder)).toMatchObject({
      code: 2,
      stderr: 'lab: nothing to test: no lab failed when it was last tested\n',
    });
    writeLastRuns({ vrrp: true, 'dr-one-arm': false });
    expect((await runLabTest(['vrrp', '--last-failed'], folder)).code).toBe(2);
    expect((await runLabTest(['--last-failed'], folder)).code).toBe(3); // there is no engine to test it
    expect((await runLabTest(['--last-failed', '--shard', '2/2'], folder)).stdout).toContain('(1 in total)');
  });

  it('--last-failed DIR selects the labs that did not pass in a report', async () => {
    writeEarlierReport('vrrp', 0);
    writeEarlierReport('dr-one-arm', 1);
    const args = ['--last-failed', join(folder, 'earlier'), '--shard', '2/2', '--report', join(folder, 'rest')];
    expect((await runLabTest(args)).code).toBe(0);
    expect(JSON.parse(readFileSync(join(folder, 'rest', 'shard.json'), 'utf8'))).toMatchObject({ all: ['dr-one-arm'] });
  });
});
