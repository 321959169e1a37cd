/** Tests the flags of `lab test --on kubernetes` that need no cluster. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { CLI_IMAGE, getImageTag } from '../../src/nodes/images/images.ts';
import { runLab, runLabOk } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-array-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('flags that do not apply to the chosen backend', () => {
  it.each([
    [['--engine', 'socket'], '--engine has no effect without --on'],
    [['--captures', 'x'], '--captures has no effect without --on'],
    [['--attach', 'abcde', '--engine', 'socket'], '--engine has no effect with --attach'],
  ])('are rejected: %j', async (args, expectedMessage) => {
    const { code, stderr } = await runLab(['test', ...(args[0] === '--attach' ? [] : ['dr-one-arm']), ...args]);
    expect([code, stderr]).toEqual([2, expect.stringContaining(expectedMessage)]);
  });
});

describe('lab test --on kubernetes --dry-run', () => {
  const LAB_PUSHED = join(folder, 'pushed.json');
  const digest = `sha256:${'1'.repeat(64)}`;

  it('prints an Indexed Job that uses the pushed image', async () => {
    writeFileSync(LAB_PUSHED, JSON.stringify({ [`${getImageTag(CLI_IMAGE)}-arm64`]: digest }));
    const env = { LAB_REGISTRY: 'registry.example.org', LAB_PUSHED };
    const args = ['test', 'dr-one-arm', 'tun-one-arm', '--on', 'kubernetes', '--dry-run', '-j', '1'];
    const { stdout } = await runLabOk(args, { env });
    expect(parse(stdout)).toMatchObject({
      kind: 'Job',
      spec: { completions: 2, parallelism: 1, completionMode: 'Indexed' },
    });
    expect(stdout).toContain(`image: registry.example.org/lvslab/lab@${digest}`);
    expect(stdout).toContain('kubernetes.io/arch: arm64');
  });

  it.each([
    [{ LAB_REGISTRY: '' }, 'pods pull their images from a registry'],
    [
      { LAB_REGISTRY: 'registry.example.org', LAB_PUSHED: join(folder, 'none') },
      'there is no record that it was pushed',
    ],
  ])('requires a pushed image: %j', async (env, expectedMessage) => {
    const { code, stderr } = await runLab(['test', 'dr-one-arm', '--on', 'kubernetes'], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(expectedMessage)]);
  });
});
