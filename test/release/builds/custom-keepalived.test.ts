import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, REAL_TIME, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('custom-keepalived', (name) => name.startsWith('custom-keepalived'));
const writeTestLab = (name: string) =>
  writeLab(folder, { ...(parse(readFileSync('labs/dr-one-arm/lab.yaml', 'utf8')) as LabFile), lab: name });
/** A library that keepalived needs, and a nonexistent one with a name of the same length. */
const EXISTING_LIBRARY = 'libnl-3.so.200';
const MISSING_LIBRARY = 'libxx-3.so.200';
let program: Buffer;
let library: Buffer;

beforeAll(async () => {
  await runLabOk(['up', writeTestLab('custom-keepalived')]);
  const read = (path: string) => {
    const argv = ['bin/lab', 'exec', 'custom-keepalived', 'lb', '--', 'sh', '-c', `cat ${path}`];
    return execFileSync(process.execPath, argv, { maxBuffer: 64 * 1024 * 1024 });
  };
  program = read('/usr/sbin/keepalived');
  library = read(`/usr/lib/*/${EXISTING_LIBRARY}`);
  await runLabOk(['down', 'custom-keepalived']);
});
/** Writes a custom binary and returns its path. */
function writeBinary(name: string, content: Buffer): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

describe('a custom keepalived build', () => {
  it('runs on the directors and appears in the report', async () => {
    const customBinary = writeBinary('custom', Buffer.concat([program, Buffer.from('built a minute ago')]));
    const { stdout } = await runLabOk([
      'test',
      writeTestLab('custom-keepalived'),
      '--keepalived',
      customBinary,
      ...REAL_TIME,
      '--retries',
      '2',
      '--json',
    ]);
    const { nodes } = JSON.parse(stdout) as { nodes: { name: string; driver?: string }[] };
    expect(nodes.find((n) => n.name === 'lb')?.driver).toMatch(/^kernel LVS, Keepalived v\d/);
  });

  it('is rejected before any node starts if a library is missing, naming the library', async () => {
    const offset = program.indexOf(EXISTING_LIBRARY);
    expect(offset).toBeGreaterThan(0);
    const broken = Buffer.from(program);
    broken.write(MISSING_LIBRARY, offset);
    const { code, stderr } = await runLab([
      'up',
      writeTestLab('custom-keepalived'),
      '--keepalived',
      writeBinary('broken', broken),
    ]);
    expect([code, stderr]).toEqual([3, expect.stringContaining(`your build is missing ${MISSING_LIBRARY}`)]);
  });

  it('loads libraries from its build folder', async () => {
    const build = join(folder, 'build');
    mkdirSync(join(build, 'lib'), { recursive: true });
    const patched = Buffer.from(program);
    patched.write(MISSING_LIBRARY, program.indexOf(EXISTING_LIBRARY));
    writeFileSync(join(build, 'keepalived'), patched);
    library.write(MISSING_LIBRARY, library.indexOf(`${EXISTING_LIBRARY}\0`)); // patch the SONAME, which the loader looks up
    writeFileSync(join(build, 'lib', MISSING_LIBRARY), library);
    await runLabOk(['up', writeTestLab('custom-keepalived'), '--keepalived', build]);
    await runLabOk(['down', 'custom-keepalived']);
  });

  it('is tested in a running lab only if that was started with it', async () => {
    const file = writeTestLab('custom-keepalived');
    const flags = ['--keepalived', writeBinary('rebuilt', program)];
    await runLabOk(['up', file, ...flags]);
    await runLabOk(['test', file, ...flags, '--grep', 'forwards traffic']);
    writeBinary('rebuilt', Buffer.concat([program, Buffer.from('again')]));
    for (const other of [flags, ['--kernel', 'qemu']]) {
      const { code, stderr } = await runLab(['test', file, ...other]);
      expect([code, stderr]).toEqual([2, expect.stringContaining(`was started with another ${other[0]}`)]);
    }
    await runLabOk(['down', 'custom-keepalived']);
  });

  it('skips the lab if the build does not exist', async () => {
    const { code, stderr } = await runLab([
      'test',
      writeTestLab('custom-keepalived'),
      '--keepalived',
      join(folder, 'none'),
    ]);
    expect([code, stderr]).toEqual([3, expect.stringContaining('which does not exist')]);
  });
});
