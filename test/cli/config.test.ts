/** Tests `lab config`: how settings are stored and what overrides them. */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { runLab, runLabOk } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-config-'));
const file = join(folder, 'lvslab', 'config.json');
const env = { XDG_CONFIG_HOME: folder };
afterAll(() => rmSync(folder, { recursive: true, force: true }));
beforeEach(() => rmSync(file, { force: true }));

/** Returns the registry that a command uses, extracted from the error about its invalid name. */
async function effectiveRegistry(
  args: readonly string[],
  extraEnv: Record<string, string> = {},
): Promise<string | undefined> {
  const { stderr } = await runLab(['images', 'push', ...args], { env: { ...env, ...extraEnv } });
  return /invalid registry name "(.*)"/.exec(stderr)?.[1];
}

describe('lab config', () => {
  it('sets, gets and unsets a setting, leaving no file behind', async () => {
    expect((await runLab(['config', 'get', 'registry'], { env })).code).toBe(1);
    await runLabOk(['config', 'set', 'registry', 'registry.example.org/team'], { env });
    expect((await runLabOk(['config', 'get', 'registry'], { env })).stdout).toBe('registry.example.org/team\n');
    expect((await runLabOk(['config', 'list'], { env })).stdout).toMatch(
      new RegExp(`registry +registry.example.org/team +${file} `),
    );
    expect(statSync(file).mode & 0o777).toBe(0o600);
    await runLabOk(['config', 'unset', 'registry'], { env });
    expect([existsSync(file), (await runLab(['config', 'get', 'registry'], { env })).code]).toEqual([false, 1]);
  });

  it('warns about an environment override, but not about the previous value', async () => {
    await runLabOk(['config', 'set', 'registry', 'localhost:1'], { env });
    expect((await runLabOk(['config', 'set', 'registry', 'localhost:2'], { env })).stdout).not.toContain(
      'overridden by',
    );
    const overridden = await runLabOk(['config', 'set', 'registry', 'localhost:3'], {
      env: { ...env, LAB_REGISTRY: 'localhost' },
    });
    expect(overridden.stdout).toContain('currently overridden by $LAB_REGISTRY');
  });

  it('resolves a relative path against the current folder', async () => {
    await runLabOk(['config', 'set', 'pushed', './mine'], { env });
    await runLabOk(['config', 'set', 'qemu', '6.1'], { env });
    expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({ pushed: join(process.cwd(), 'mine'), qemu: '6.1' });
  });

  it.each([
    ['keepalived', './none', 'none, which does not exist'],
    ['dpvs', './none', 'none, which is not a folder'],
    ['qemu', '5.9', 'kernel 5.9, which is not in any known Debian release'],
  ])('rejects a build or kernel that does not exist: %s %s', async (name, value, expectedMessage) => {
    const { code, stderr } = await runLab(['config', 'set', name, value], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(expectedMessage)]);
    expect(stderr).toContain(`lab: cannot set ${name}: `);
  });

  it('prefers flags to the environment, and the environment to the file', async () => {
    await runLabOk(['config', 'set', 'registry', 'localhost'], { env });
    writeFileSync(file, JSON.stringify({ registry: 'http://file' }));
    expect(await effectiveRegistry([])).toBe('http://file');
    expect(await effectiveRegistry([], { LAB_REGISTRY: 'http://environment' })).toBe('http://environment');
    expect(await effectiveRegistry(['--registry', 'http://flag'], { LAB_REGISTRY: 'http://environment' })).toBe(
      'http://flag',
    );
    const listed = await runLabOk(['config', 'list', '--json'], { env: { ...env, LAB_REGISTRY: 'localhost:1' } });
    expect(JSON.parse(listed.stdout)).toContainEqual({
      name: 'registry',
      value: 'localhost:1',
      from: 'LAB_REGISTRY',
      env: 'LAB_REGISTRY',
    });
  });

  it.each([
    [['set', 'registry', 'http://x'], 'invalid registry name'],
    [['set', 'registri', 'x'], 'did you mean "registry"'],
    [['get', 'x'], 'settings: registry'],
    [['set', 'qemu', ''], 'qemu needs a value'],
  ])('rejects %j', async (args, expectedMessage) => {
    const { code, stderr } = await runLab(['config', ...args], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(expectedMessage)]);
    expect(existsSync(file)).toBe(false);
  });

  it.each([
    ['{', 'cannot use the settings'],
    ['[]', 'expected a JSON object'],
    ['{"x":"y"}', 'unknown setting "x"'],
    ['{"qemu":6}', 'qemu must be a string'],
  ])('fails commands other than --help when the file contains %s', async (text, expectedMessage) => {
    await runLabOk(['config', 'set', 'qemu', '6.1'], { env });
    writeFileSync(file, text);
    const { code, stderr } = await runLab(['validate', 'dr-one-arm'], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(expectedMessage)]);
    expect((await runLab(['validate', '--help'], { env })).code).toBe(0);
  });
});
