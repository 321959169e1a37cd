import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { linkDependencies } from '../../support/dependencies.ts';
import { setUpLabSuite } from '../../support/docker.ts';

/** Name of the lab that the installed package starts. */
const PACKED = 'packed';
const folder = setUpLabSuite('examples', (name) => name.startsWith('example-') || name === PACKED);
const run = promisify(execFile);

/**
 * Runs an example's tests in a separate folder against the packed package, as a user would. Its other dependencies are
 * symlinked, so nothing is downloaded.
 */
async function testExample(name: string): Promise<string> {
  const cwd = join(folder, name);
  cpSync(join('examples', name), cwd, { recursive: true });
  const { devDependencies } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8')) as {
    devDependencies: Record<string, string>;
  };
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(join(folder, 'package'), join(cwd, 'node_modules', 'lvslab'));
  for (const dependency of ['.bin', ...Object.keys(devDependencies)].filter((d) => d !== 'lvslab'))
    symlinkSync(resolve('node_modules', dependency), join(cwd, 'node_modules', dependency));
  // The node image already has nginx and curl, so no image registry is needed either.
  const env = {
    ...process.env,
    APP_IMAGE: getImageTag(NODE_IMAGE),
    TESTCONTAINERS_RYUK_DISABLED: 'true',
    NO_COLOR: '1',
  };
  return (await run('npm', ['test'], { cwd, env })).stdout;
}

let tarball = '';
beforeAll(() => {
  execFileSync('npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder]);
  tarball = join(folder, readdirSync(folder).find((file) => file.endsWith('.tgz')) ?? '');
  execFileSync('tar', ['-xzf', tarball, '-C', folder]);
  // Not in `folder`: npm would take it for the root of the empty project, and run the build scripts of the linked packages.
  linkDependencies(join(folder, 'package'));
});

describe('the package', () => {
  it('installs into an empty folder and starts a working lab', { timeout: 300_000 }, async () => {
    const cwd = join(folder, 'empty');
    mkdirSync(cwd);
    await run('npm', ['install', '--no-audit', '--no-fund', '--prefer-offline', tarball], { cwd });
    const runInstalledCli = (...args: string[]) => run('npx', ['--no-install', 'lab', ...args], { cwd });
    try {
      const { stderr } = await runInstalledCli('up', 'fnat-keepalived', '--name', PACKED);
      expect(stderr).toMatch(/web responded at 192\.168\.100\.254:80 .*I am rs/);
    } finally {
      await runInstalledCli('down', PACKED);
    }
  });
});

describe('the examples', () => {
  it('vitest', { timeout: 600_000 }, async () => expect(await testExample('vitest')).toMatch(/Tests +2 passed/));
  it('node:test with testcontainers', { timeout: 600_000 }, async () =>
    expect(await testExample('node-test-testcontainers')).toMatch(/pass 3\n.*fail 0/),
  );
});
