/** Tests `lab config`: how settings are stored and what overrides them. */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { lab, labOk } from '../warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-config-'));
const file = join(folder, 'lvslab', 'config.json');
const env = { XDG_CONFIG_HOME: folder };
afterAll(() => rmSync(folder, { recursive: true, force: true }));
beforeEach(() => rmSync(file, { force: true }));

/** Returns the registry that a command uses, extracted from the error about its invalid name. */
async function registryOf(args: readonly string[], more: Record<string, string> = {}): Promise<string | undefined> {
  const { stderr } = await lab(['images', 'push', ...args], { env: { ...env, ...more } });
  return /"(.*)" is no name of a registry/.exec(stderr)?.[1];
}

describe('lab config', () => {
  it('sets, gets and unsets a setting, leaving no file behind', async () => {
    expect((await lab(['config', 'get', 'registry'], { env })).code).toBe(1);
    await labOk(['config', 'set', 'registry', 'registry.example.org/team'], { env });
    expect((await labOk(['config', 'get', 'registry'], { env })).stdout).toBe('registry.example.org/team\n');
    expect((await labOk(['config', 'list'], { env })).stdout).toMatch(
      new RegExp(`registry +registry.example.org/team +${file} `),
    );
    expect(statSync(file).mode & 0o777).toBe(0o600);
    await labOk(['config', 'unset', 'registry'], { env });
    expect([existsSync(file), (await lab(['config', 'get', 'registry'], { env })).code]).toEqual([false, 1]);
  });

  it('warns about an environment override, but not about the previous value', async () => {
    await labOk(['config', 'set', 'registry', 'localhost:1'], { env });
    expect((await labOk(['config', 'set', 'registry', 'localhost:2'], { env })).stdout).not.toContain('goes before it');
    const over = await labOk(['config', 'set', 'registry', 'localhost:3'], {
      env: { ...env, LAB_REGISTRY: 'localhost' },
    });
    expect(over.stdout).toContain('here $LAB_REGISTRY goes before it');
  });

  it('resolves a relative path against the current folder', async () => {
    await labOk(['config', 'set', 'pushed', './mine'], { env });
    await labOk(['config', 'set', 'qemu', '6.1'], { env });
    expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({ pushed: join(process.cwd(), 'mine'), qemu: '6.1' });
  });

  it.each([
    ['keepalived', './none', 'none, which does not exist'],
    ['dpvs', './none', 'none, which is no folder'],
    ['qemu', '5.9', 'kernel 5.9, which no Debian release is known to carry'],
  ])('rejects a build or kernel that does not exist: %s %s', async (name, value, why) => {
    const { code, stderr } = await lab(['config', 'set', name, value], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(why)]);
    expect(stderr).toContain(`lab: ${name} is not set: `);
  });

  it('prefers flags to the environment, and the environment to the file', async () => {
    await labOk(['config', 'set', 'registry', 'localhost'], { env });
    writeFileSync(file, JSON.stringify({ registry: 'http://file' }));
    expect(await registryOf([])).toBe('http://file');
    expect(await registryOf([], { LAB_REGISTRY: 'http://environment' })).toBe('http://environment');
    expect(await registryOf(['--registry', 'http://flag'], { LAB_REGISTRY: 'http://environment' })).toBe('http://flag');
    const listed = await labOk(['config', 'list', '--json'], { env: { ...env, LAB_REGISTRY: 'localhost:1' } });
    expect(JSON.parse(listed.stdout)).toContainEqual({
      ...{ name: 'registry', value: 'localhost:1', from: 'LAB_REGISTRY', env: 'LAB_REGISTRY' },
    });
  });

  it.each([
    [['set', 'registry', 'http://x'], 'is no name of a registry'],
    [['set', 'registri', 'x'], 'did you mean "registry"'],
    [['get', 'x'], 'settings: registry'],
    [['set', 'qemu', ''], 'qemu needs a value'],
  ])('rejects %j', async (args, why) => {
    const { code, stderr } = await lab(['config', ...args], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(why)]);
    expect(existsSync(file)).toBe(false);
  });

  it.each([
    ['{', 'cannot be used'],
    ['[]', 'it is no JSON object'],
    ['{"x":"y"}', 'there is no setting "x"'],
    ['{"qemu":6}', 'qemu is no text'],
  ])('fails commands other than --help when the file contains %s', async (text, why) => {
    await labOk(['config', 'set', 'qemu', '6.1'], { env });
    writeFileSync(file, text);
    const { code, stderr } = await lab(['validate', 'dr-one-arm'], { env });
    expect([code, stderr]).toEqual([2, expect.stringContaining(why)]);
    expect((await lab(['validate', '--help'], { env })).code).toBe(0);
  });
});
