import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runLab } from '../support/warm-lab.ts';

/** Sets a deadline, because a command that reads a FIFO or device would block forever. */
const RUN_OPTIONS = { timeoutMs: 20_000, env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } };

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-intake-')));
const labDir = join(folder, 'mine');
const outsideDir = join(folder, 'outside');
const socket = createServer();

beforeAll(async () => {
  for (const dir of [labDir, outsideDir, join(labDir, 'folder')]) mkdirSync(dir);
  writeFileSync(join(outsideDir, 'secret'), 'the password\n');
  writeFileSync(join(labDir, 'good.sh'), 'true\n');
  writeFileSync(join(labDir, 'large'), '');
  truncateSync(join(labDir, 'large'), 5 * 1024 ** 3);
  symlinkSync('good.sh', join(labDir, 'link-inside'));
  symlinkSync('../outside/secret', join(labDir, 'link'));
  symlinkSync('/dev/zero', join(labDir, 'link-to-device'));
  symlinkSync('link-of-links', join(labDir, 'link-of-links'));
  symlinkSync(outsideDir, join(labDir, 'linked-folder'));
  symlinkSync(labDir, join(folder, 'mine-linked'));
  execFileSync('mkfifo', [join(labDir, 'fifo'), join(folder, 'fifo.yaml')]);
  symlinkSync('/dev/zero', join(folder, 'zero.yaml'));
  symlinkSync('../outside/secret', join(labDir, 'secret.yaml'));
  await new Promise<void>((done) => socket.listen(join(labDir, 'socket'), done));
});
afterAll(async () => {
  await new Promise((done) => socket.close(done));
  rmSync(folder, { recursive: true, force: true });
});

/** Writes a one-node lab that references the given files, one per line from line 5. */
function writeLabWithFiles(paths: readonly string[], key = 'files'): string {
  const file = join(labDir, 'lab.yaml');
  const entries = paths.map((path, i) => `    /x${i}: ${JSON.stringify(path)}\n`).join('');
  writeFileSync(
    file,
    `lab: mine\nsegments: { lan: 10.0.0.0/24 }\nnodes: { c: { kind: director, lan: 10.0.0.1,${
      key === 'files'
        ? `\n  files: {\n${entries.replaceAll('\n', ',\n')}  } } }`
        : `\n  ${key}: ${JSON.stringify(paths[0])} } }`
    }\n`,
  );
  return file;
}

describe('a file referenced by a lab', () => {
  it('is accepted if it resolves to a path inside the lab folder', async () => {
    const validPaths = ['good.sh', './folder/../good.sh', 'link-inside', join(labDir, 'good.sh')];
    for (const file of [writeLabWithFiles(validPaths), join(folder, 'mine-linked', 'lab.yaml')])
      expect(await runLab(['validate', file], RUN_OPTIONS)).toMatchObject({ code: 0, stderr: '' });
  });

  const invalidPaths: readonly (readonly [string, RegExp])[] = [
    ['../outside/secret', /is outside the lab's folder, at .*outside\/secret; .*--allow-outside/],
    ['/etc/passwd', /is outside the lab's folder/],
    ['/proc/self/environ', /is outside the lab's folder/],
    ['link', /is outside the lab's folder, at .*outside\/secret/],
    ['linked-folder/secret', /is outside the lab's folder, at .*outside\/secret/],
    ['folder/../../outside/secret', /is outside the lab's folder/],
    ['/dev/zero', /is outside the lab's folder/],
    ['link-to-device', /is outside the lab's folder, at \/dev\/zero/],
    ['fifo', /is a FIFO, not a file/],
    ['socket', /is a socket, not a file/],
    ['folder', /is a folder, not a file/],
    ['.', /is a folder, not a file/],
    ['large', /is 5120 MB; the limit is 128 MB/],
    ['link-of-links', /is a symbolic link loop/],
    ['nowhere', /does not exist/],
    ['good.sh/more', /does not exist/],
    ['a\0b', /cannot be read/],
    ['x'.repeat(5000), /has a name that is too long/],
  ];

  it('is otherwise rejected immediately, with its location', async () => {
    const { code, stderr } = await runLab(
      ['validate', writeLabWithFiles(invalidPaths.map(([path]) => path))],
      RUN_OPTIONS,
    );
    expect(code).toBe(2);
    for (const [i, [path, expectedMessage]] of invalidPaths.entries()) {
      const diagnostic = stderr.split('\n').find((line) => line.includes(`lab.yaml:${5 + i}:`));
      expect(diagnostic, path).toMatch(expectedMessage);
    }
  });

  it.each(['setup', 'keepalived'])('has the same restrictions under the %s key', async (key) => {
    const { code, stderr } = await runLab(['validate', writeLabWithFiles(['link'], key)], RUN_OPTIONS);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/lab\.yaml:4:\d+ .*is outside the lab's folder/)]);
  });

  it('may be elsewhere with --allow-outside, but must still be a regular file', async () => {
    const file = writeLabWithFiles(['../outside/secret', 'link', '/etc/passwd', '/proc/self/status']);
    expect(await runLab(['validate', '--allow-outside', file], RUN_OPTIONS)).toMatchObject({ code: 0, stderr: '' });
    const { stderr } = await runLab(
      ['validate', '--allow-outside', writeLabWithFiles(['/dev/zero', 'fifo'])],
      RUN_OPTIONS,
    );
    expect(stderr).toMatch(/lab\.yaml:5:.*is a device, not a file[\s\S]*lab\.yaml:6:.*is a FIFO, not a file/);
  });

  it.each(['up', 'test', 'graph', 'measure'])('has the same restrictions in lab %s', async (command) => {
    const file = writeLabWithFiles(['link']);
    const extraArgs = command === 'measure' ? ['--fault', 'kill:c'] : [];
    const { code, stderr } = await runLab([command, file, ...extraArgs], RUN_OPTIONS);
    expect([code, stderr]).toEqual([2, expect.stringContaining("is outside the lab's folder")]);
    const allowed = await runLab([command, '--allow-outside', file, ...extraArgs], RUN_OPTIONS);
    expect(allowed.stderr).not.toContain("is outside the lab's folder");
  });

  it.each([
    ['files', 0],
    ['setup', 2],
  ])('of 2 MB under the %s key makes validation exit with %d', async (key, expectedCode) => {
    writeFileSync(join(labDir, 'binary'), Buffer.alloc(2 * 1024 * 1024));
    expect((await runLab(['validate', writeLabWithFiles(['binary'], key)], RUN_OPTIONS)).code).toBe(expectedCode);
  });

  it('counts toward the total size limit', async () => {
    writeFileSync(join(labDir, 'half'), Buffer.alloc(512 * 1024));
    expect((await runLab(['validate', writeLabWithFiles(Array(16).fill('half'))], RUN_OPTIONS)).code).toBe(0);
    const { stderr } = await runLab(['validate', writeLabWithFiles(Array(17).fill('half'))], RUN_OPTIONS);
    expect(stderr).toMatch(/lab\.yaml:21:.*exceeds the total size limit for a lab's files \(8 MB\)/);
  });

  it.skipIf(process.getuid?.() === 0)('must be readable', async () => {
    writeFileSync(join(labDir, 'locked'), '');
    chmodSync(join(labDir, 'locked'), 0);
    expect((await runLab(['validate', writeLabWithFiles(['locked'])], RUN_OPTIONS)).stderr).toMatch(
      /cannot be read: permission denied/,
    );
  });
});

describe('a lab file', () => {
  it.each([
    ['fifo.yaml', /fifo\.yaml: the lab file is a FIFO, not a file/],
    ['zero.yaml', /the lab file is outside the lab's folder, at \/dev\/zero/],
    ['mine/secret.yaml', /the lab file is outside the lab's folder/],
    ['mine/large', /is 5120 MB; the limit is 1 MB/],
    ['mine/socket', /the lab file is a socket, not a file/],
  ])('at %s is rejected immediately', async (name, expectedMessage) => {
    const { code, stderr } = await runLab(['validate', join(folder, name)], RUN_OPTIONS);
    expect([code, stderr]).toEqual([2, expect.stringMatching(expectedMessage)]);
    expect(stderr).not.toContain('the password');
  });

  it('that is a device is rejected even with --allow-outside', async () =>
    expect((await runLab(['validate', '--allow-outside', '/dev/zero'], RUN_OPTIONS)).stderr).toMatch(
      /\/dev\/zero: the lab file is a device, not a file/,
    ));
});
