import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { buildPageData } from '../../../src/report/page/write.ts';
import { editFiles, readChangeFixture, writeVersion } from '../../support/change.ts';
import { ONE_AT_A_TIME, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('since', (lab) => lab.startsWith('since-'));

it('compares the files with a git revision, and rolls them out and back', async () => {
  const git = (...args: string[]) =>
    execFileSync('git', ['-C', folder, '-c', 'user.name=test', '-c', 'user.email=test@example.org', ...args]);
  const files = editFiles(readChangeFixture('lvs'), [/ +TCP_CHECK \{[^}]*\}\n/g, '']);
  writeVersion(folder, files);
  for (const args of [
    ['init', '-q'],
    ['add', '.'],
    ['commit', '-qm', 'Start'],
  ])
    git(...args);
  const paths = writeVersion(folder, editFiles(files, ['weight 1', 'weight 3']));
  const [report, summary] = [join(folder, 'report'), join(folder, 'summary.md')];
  const options = ['--name', 'since', '--report', report, '--summary', summary, ...ONE_AT_A_TIME];

  const { stdout } = await runLabOk(['test', ...paths, '--since', 'HEAD', ...options]);

  const shares = /10.0.0.21 50%, 10.0.0.22 50% → 10.0.0.21 75%, 10.0.0.22 25%\n +see .*lb1\/keepalived.conf:18/;
  expect(stdout).toMatch(shares);
  expect(stdout).toMatch(
    /pass update lb2.*\n.*pass kill lb1.*\n.*pass update lb1.*\n.*pass compare.*\n.*pass roll back lb1/,
  );
  expect(readFileSync(summary, 'utf8')).toMatch(shares);
  const { change } = buildPageData(report, '', { maxFileBytes: 0, maxSamples: 1000 });
  expect(change?.timeline?.probes.map(({ service }) => service)).toEqual(['tcp80 (old)', 'tcp80 (new)']);
  await runLabOk(['report', 'replay', join(report, 'rollout')]);
});
