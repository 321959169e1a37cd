import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';

const NAME = 'custom-kernel';
const folder = setUpLabSuite(NAME, (name) => name === NAME);
const file = writeLab(folder, {
  ...(parse(readFileSync('labs/dr-one-arm/lab.yaml', 'utf8')) as LabFile),
  lab: NAME,
  kernel: 'qemu',
});

const listQemuImages = async () =>
  (await docker.listImages({ filters: { reference: ['lvslab/qemu'] } })).map((i) => i.Id);
/** Unset until the stock kernel's image exists, which must stay. */
let imagesBefore: readonly string[] | undefined;
const execOnDirector = (...command: string[]) =>
  execFileSync(process.execPath, ['bin/lab', 'exec', NAME, 'lb', '--', ...command], { maxBuffer: 512 * 1024 * 1024 });

afterAll(async () => {
  await runLab(['down', NAME]);
  for (const id of await listQemuImages())
    if (imagesBefore?.includes(id) === false) await docker.getImage(id).remove({ force: true });
});

it('boots a custom kernel from a build folder and reports its version', async () => {
  await runLabOk(['up', file, '--timeout', '300s']);
  imagesBefore = await listQemuImages();
  const kernelDir = join(folder, 'custom');
  mkdirSync(kernelDir);
  writeFileSync(join(kernelDir, 'vmlinux'), execOnDirector('cat', '/boot/vmlinux'));
  const release = execOnDirector('uname', '-r').toString().trim();
  const modulesArchive = execOnDirector('tar', '-C', '/usr', '-cf', '-', `lib/modules/${release}`);
  execFileSync('tar', ['-C', kernelDir, '-xf', '-'], { input: modulesArchive });
  await runLabOk(['down', NAME]);
  const modules = join(kernelDir, 'lib/modules', release);
  // `make modules_install` leaves a symlink to the source tree, which may be dangling.
  symlinkSync('/nowhere/linux', join(modules, 'build'));
  writeFileSync(join(modules, 'kernel/net/custom'), 'built a minute ago');

  const { stdout } = await runLabOk([
    'test',
    file,
    '--qemu',
    kernelDir,
    '--timeout',
    '300s',
    '--retries',
    '2',
    '--keep',
    '--json',
  ]);
  const { nodes } = JSON.parse(stdout) as { nodes: { name: string; kernelVersion: string }[] };
  expect(nodes.find((n) => n.name === 'lb')?.kernelVersion).toContain(release);
  const marker = execOnDirector('cat', `/usr/lib/modules/${release}/kernel/net/custom`);
  expect(marker.toString()).toBe('built a minute ago');
  await runLabOk(['down', NAME]);
}, 900_000);

it('rejects a folder with modules for several kernels', async () => {
  const ambiguousDir = join(folder, 'odd');
  mkdirSync(join(ambiguousDir, 'lib/modules/one'), { recursive: true });
  mkdirSync(join(ambiguousDir, 'lib/modules/other'));
  for (const name of ['bzImage', 'lib/modules/one/modules.order', 'lib/modules/other/modules.order'])
    writeFileSync(join(ambiguousDir, name), '');
  const { code, stderr } = await runLab(['test', file, '--qemu', ambiguousDir]);
  expect([code, stderr]).toEqual([3, expect.stringContaining('lib/modules has several kernels: one other')]);
}, 300_000);

it('skips the lab if the folder contains no kernel', async () => {
  const { code, stderr } = await runLab(['test', file, '--qemu', folder]);
  expect([code, stderr]).toEqual([3, expect.stringContaining('which is missing bzImage or lib/modules')]);
});
