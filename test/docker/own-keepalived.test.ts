import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, lab, labOk, writeLab } from '../lab.ts';
import { leavesNothing } from './state.ts';

const folder = leavesNothing('own-keepalived', (name) => name.startsWith('own-keepalived'));
const file = (name: string) =>
  writeLab(folder, { ...(parse(readFileSync('labs/dr-one-arm/lab.yaml', 'utf8')) as LabFile), lab: name });
/** A library that keepalived needs, and a nonexistent one with a name of the same length. */
const [THERE, NOWHERE] = ['libnl-3.so.200', 'libxx-3.so.200'];
let program: Buffer;
let library: Buffer;

beforeAll(async () => {
  await labOk(['up', file('own-keepalived')]);
  const read = (of: string) => {
    const argv = ['bin/lab', 'exec', 'own-keepalived', 'lb', '--', 'sh', '-c', `cat ${of}`];
    return execFileSync(process.execPath, argv, { maxBuffer: 64 * 1024 * 1024 });
  };
  program = read('/usr/sbin/keepalived');
  library = read(`/usr/lib/*/${THERE}`);
  await labOk(['down', 'own-keepalived']);
});
/** Writes a custom binary and returns its path. */
function written(name: string, content: Buffer): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

describe('a custom keepalived build', () => {
  it('runs on the directors and appears in the report', async () => {
    const own = written('mine', Buffer.concat([program, Buffer.from('built a minute ago')]));
    const { stdout } = await labOk(['test', file('own-keepalived'), '--keepalived', own, '--retries', '2', '--json']);
    const { nodes } = JSON.parse(stdout) as { nodes: { name: string; driver?: string }[] };
    expect(nodes.find((n) => n.name === 'lb')?.driver).toMatch(/^kernel LVS, Keepalived v\d/);
  });

  it('is rejected before any node starts if a library is missing, naming the library', async () => {
    const at = program.indexOf(THERE);
    expect(at).toBeGreaterThan(0);
    const broken = Buffer.from(program);
    broken.write(NOWHERE, at);
    const { code, stderr } = await lab(['up', file('own-keepalived'), '--keepalived', written('broken', broken)]);
    expect([code, stderr]).toEqual([3, expect.stringContaining(`your build is missing ${NOWHERE}`)]);
  });

  it('loads libraries from its build folder', async () => {
    const build = join(folder, 'build');
    mkdirSync(join(build, 'lib'), { recursive: true });
    const other = Buffer.from(program);
    other.write(NOWHERE, program.indexOf(THERE));
    writeFileSync(join(build, 'keepalived'), other);
    library.write(NOWHERE, library.indexOf(`${THERE}\0`)); // patch the SONAME, which the loader looks up
    writeFileSync(join(build, 'lib', NOWHERE), library);
    await labOk(['up', file('own-keepalived'), '--keepalived', build]);
    await labOk(['down', 'own-keepalived']);
  });

  it('skips the lab if the build does not exist', async () => {
    const { code, stderr } = await lab(['test', file('own-keepalived'), '--keepalived', join(folder, 'none')]);
    expect([code, stderr]).toEqual([3, expect.stringContaining('which does not exist')]);
  });
});
