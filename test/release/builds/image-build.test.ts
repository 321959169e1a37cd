/** Builds of the modules for User-Mode Linux that go wrong. Each runs in a copy of lvslab with another Dockerfile. */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it, vi } from 'vitest';
import { readReports } from '../../../src/report/read.ts';
import { type LabFile, runLab, spawnLab, writeLab } from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';

const LAB = 'image-build';
const folder = setUpLabSuite(LAB, (name) => name === LAB);
const labFile = writeLab(folder, {
  lab: LAB,
  segments: { lan: '10.8.0.0/24' },
  // The host kernel may have netfilter, but only a guest lets a node enter namespaces.
  nodes: { lb: { kind: 'director', lan: '10.8.0.11', needs: ['netfilter', 'namespaces'] } },
  scenario: [{ run: { on: 'lb', command: 'iptables -A INPUT -d 127.0.0.2 -j DROP && ! ping -c 1 -W 1 127.0.0.2' } }],
} as unknown as LabFile);

/** Returns the options that run a copy of lvslab whose modules are built with these instructions. */
function copyWithBuild(name: string, instructions: string) {
  const root = join(folder, name);
  for (const path of ['bin', 'dist', 'images', 'package.json']) cpSync(path, join(root, path), { recursive: true });
  symlinkSync(resolve('node_modules'), join(root, 'node_modules'));
  writeFileSync(join(root, 'images/uml-modules/Dockerfile'), `ARG BASE\nFROM \${BASE}\n${instructions}\n`);
  return { program: join(root, 'bin/lab'), env: { XDG_CACHE_HOME: join(root, 'cache') } };
}

it.each([
  ['SIGINT', 'up'],
  ['SIGTERM', 'test'],
] as const)('%s ends the build of `lab %s`', async (signal, command) => {
  const step = `sleep 900 # ${signal}`;
  const isBuilding = async () => (await docker.listContainers()).some(({ Command }) => Command.includes(step));
  const { child, done } = spawnLab([command, labFile], copyWithBuild(signal, `RUN ${step}`));
  await vi.waitUntil(isBuilding, { timeout: 60_000, interval: 200 });
  child.kill(signal);
  expect(await done).toMatchObject({ code: 130 });
  await vi.waitUntil(async () => !(await isBuilding()), { timeout: 30_000, interval: 200 });
});

it('uses QEMU if a rule does not act on a packet in the boot that ends the build', async () => {
  const script = readFileSync('images/uml-modules/lib/verify-modules.sh').toString('base64');
  const path = '/usr/local/lib/lab/verify-modules.sh';
  // One instruction leaves no intermediate image behind.
  const options = copyWithBuild(
    'no-modules',
    `RUN echo ${script} | base64 -d > ${path} && chmod +x ${path} && ${path}`,
  );
  const { code, stdout, stderr } = await runLab(
    ['test', labFile, '--verbose', '--report', join(folder, 'report')],
    options,
  );
  expect(stdout + stderr).toMatch(/User-Mode Linux has no iptables and nftables.*do not work in User-Mode Linux/);
  expect(readReports(join(folder, 'report'))[0]?.nodes).toMatchObject([{ kernel: 'qemu' }]);
  expect(code, stderr).toBe(0);
}, 600_000);
