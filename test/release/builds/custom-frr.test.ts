import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('custom-frr', (name) => name.startsWith('custom-frr'));
const writeTestLab = (overrides: Partial<LabFile> = {}) =>
  writeLab(folder, {
    ...(parse(readFileSync('labs/fnat-ospf/lab.yaml', 'utf8')) as LabFile),
    lab: 'custom-frr',
    scenario: [{ contract: 'web' }],
    ...overrides,
  });
/** A library that zebra needs, and a nonexistent one with a name of the same length. */
const EXISTING_LIBRARY = 'libfrr.so.0';
const MISSING_LIBRARY = 'libxxx.so.0';
const programs = new Map<string, Buffer>();

beforeAll(async () => {
  await runLabOk(['up', writeTestLab()]);
  const read = (path: string) =>
    execFileSync(process.execPath, ['bin/lab', 'exec', 'custom-frr', 'lb1', '--', 'cat', path], {
      maxBuffer: 64 * 1024 * 1024,
    });
  for (const name of ['mgmtd', 'zebra', 'ospfd']) programs.set(name, read(`/usr/lib/frr/${name}`));
  programs.set('vtysh', read('/usr/bin/vtysh'));
  await runLabOk(['down', 'custom-frr']);
});
/** Writes a custom FRR build, applying `change` to each program. */
function writeCustomBuild(name: string, change: (program: Buffer, name: string) => Buffer): string {
  const buildDir = join(folder, name);
  mkdirSync(join(buildDir, 'sbin'), { recursive: true });
  for (const [program, content] of programs) {
    writeFileSync(join(buildDir, 'sbin', program), change(content, program));
    chmodSync(join(buildDir, 'sbin', program), 0o755);
  }
  return buildDir;
}

describe('a custom FRR build', () => {
  it('runs on the FRR nodes when set in the lab file', async () => {
    writeCustomBuild('custom-frr/custom', (program) => Buffer.concat([program, Buffer.from('built a minute ago')]));
    await runLabOk(['up', writeTestLab({ builds: { frr: './custom' } })]);
    const { stdout } = await runLabOk(['exec', 'custom-frr', 'lb1', '--', 'tail', '-c', '18', '/usr/lib/frr/ospfd']);
    expect(stdout).toBe('built a minute ago');
    await runLabOk(['test', 'custom-frr', '--retries', '2']);
    await runLabOk(['down', 'custom-frr']);
  });

  it('is rejected before any node starts if a library is missing, naming the library', async () => {
    const brokenBuild = writeCustomBuild('broken', (program, name) => {
      const copy = Buffer.from(program);
      if (name === 'ospfd') copy.write(MISSING_LIBRARY, program.indexOf(`${EXISTING_LIBRARY}\0`));
      return copy;
    });
    const { code, stderr } = await runLab(['up', writeTestLab(), '--frr', brokenBuild]);
    expect([code, stderr]).toEqual([3, expect.stringContaining(`your build is missing ${MISSING_LIBRARY}`)]);
  });

  it('skips the lab if the build does not exist', async () => {
    const { code, stderr } = await runLab(['test', writeTestLab(), '--frr', join(folder, 'none')]);
    expect([code, stderr]).toEqual([3, expect.stringContaining('which is not a folder')]);
  });
});
