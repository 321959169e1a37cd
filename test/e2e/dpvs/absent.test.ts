import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { copyBundledLab, runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const PREFIX = 'without-dpvs-';
const folder = setUpLabSuite('dpvs', (name) => name.startsWith(PREFIX));

describe('a DPVS lab without a DPVS build', () => {
  const cwd = join(folder, 'project');
  beforeAll(() => {
    for (const name of ['dpvs-toa', 'arp-problem']) copyBundledLab(name, cwd, PREFIX);
  });

  it('is skipped, with the reason and exit code 3', async () => {
    const missingPath = join(mkdtempSync(join(tmpdir(), 'lvslab-no-dpvs-')), 'bin');
    const { code, stdout, stderr } = await runLab(
      ['test', 'fnat-two-arm', '--name', `${PREFIX}absent`, '--driver', 'dpvs', '--json'],
      {
        env: { LAB_DPVS: missingPath },
      },
    );
    rmSync(join(missingPath, '..'), { recursive: true });
    const reason = `no DPVS build found: LAB_DPVS or --dpvs is set to ${missingPath}, which is not a folder`;
    expect([code, stderr]).toEqual([3, expect.stringContaining(reason)]);
    const { results, counts } = JSON.parse(stdout) as { results: { verdict: string }[]; counts: object };
    expect(results.every((r) => r.verdict === 'skipped')).toBe(true);
    expect(counts).toEqual({
      passed: 0,
      failed: 0,
      inconclusive: 0,
      blocked: 0,
      warning: 0,
      measured: 0,
      skipped: results.length,
    });
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes a run of all labs with the options %j exit with %d', async (options, expectedCode) => {
    const { code, stdout } = await runLab(['test', '--all', ...options], { cwd });
    expect([code, stdout]).toEqual([expectedCode, expect.stringContaining('dpvs-toa')]);
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes the shards of all labs with the options %j merge with exit code %d', async (options, expectedCode) => {
    const selection = ['--all', '--grep', '^(dpvs-toa|arp-problem) ', ...options];
    const outputs = [1, 2].map((index) => join(folder, `shard-${index}-${expectedCode}`));
    for (const [i, output] of outputs.entries())
      await runLab(['test', ...selection, '--shard', `${i + 1}/2`, '--report', output]);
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
