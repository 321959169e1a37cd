import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readFnatLabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'bisected';
const folder = setUpLabSuite(NAME, (name) => name === NAME);
const repository = join(folder, 'repository');
const git = (...args: readonly string[]) =>
  execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b', '-C', repository, ...args], { encoding: 'utf8' });

/** The request line of keepalived's health check, and a replacement of the same length that web servers reject. */
const VALID_REQUEST = 'GET %s HTTP/1';
const INVALID_REQUEST = 'GET %s HTTX/1';

it('finds the first commit that fails a check and skips commits that do not build', async () => {
  const { services, ...rest } = readFnatLabFile();
  const web = { ...services['web'], health: { http: { path: '/', status: 200 }, timeout: '1s', interval: '1s' } };
  const file = writeLab(folder, {
    ...rest,
    lab: NAME,
    services: { web },
    scenario: [{ contract: 'web' }, { check: { responds: 'web', for: '8s' } }],
  });
  await runLabOk(['up', file]);
  const argv = ['bin/lab', 'exec', NAME, 'lb1', '--', 'cat', '/usr/sbin/keepalived'];
  const program = execFileSync(process.execPath, argv, { maxBuffer: 64 * 1024 * 1024 });
  await runLabOk(['down', NAME]);
  const brokenProgram = Buffer.from(program.toString('latin1').replaceAll(VALID_REQUEST, INVALID_REQUEST), 'latin1');
  expect(brokenProgram.equals(program)).toBe(false);

  mkdirSync(repository);
  git('init', '-q', '-b', 'main');
  writeFileSync(join(repository, '.gitignore'), 'keepalived\n');
  for (const [i, build] of ['right', 'right', 'right', 'none', 'wrong', 'wrong'].entries()) {
    writeFileSync(join(repository, 'build.sh'), `echo "build ${i}" && cp ${folder}/${build} keepalived\n`);
    git('add', '.');
    git('commit', '-q', '-m', `change ${i}`);
  }
  writeFileSync(join(folder, 'right'), program);
  writeFileSync(join(folder, 'wrong'), brokenProgram);
  const binaryPath = join(repository, 'keepalived');
  const args = ['--check', 'expect.responds', '--good', 'HEAD~5', '--repo', repository, '--keepalived', binaryPath];

  const { code, stdout } = await runLab(['bisect', file, ...args, '--bad', 'main', '--', 'sh', 'build.sh']);
  expect([code, stdout]).toEqual([3, expect.stringMatching(/is one of the skipped commits\n$/)]);
  expect(stdout).toMatch(/^skip {2}[0-9a-f]+ change 3: build failed: sh exited with 1$/m);
  expect(stdout).toMatch(/^bad {3}[0-9a-f]+ change 4: web: /m);

  // Once the skipped commit builds, it is identified as the first bad one.
  git('checkout', '-q', '-b', 'fixed');
  writeFileSync(join(folder, 'none'), brokenProgram);
  const secondRun = await runLabOk(['bisect', file, ...args, '--bad', 'fixed', '--', 'sh', 'build.sh']);
  expect(secondRun.stdout).toMatch(/first commit that fails expect\.responds: [0-9a-f]+ change 3\n$/);
  expect(git('rev-parse', '--abbrev-ref', 'HEAD')).toBe('fixed\n');
}, 600_000);
