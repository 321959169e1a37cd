import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { buildPageData } from '../../../src/report/page/write.ts';
import { editFiles, readChangeFixture, writeVersion } from '../../support/change.ts';
import { ALL_EVIDENCE, ONE_AT_A_TIME, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('since', (lab) => lab.startsWith('since-'));

/** Without a scenario, each version would take the whole default test. changes.test.ts covers that. */
const LAB_FILE = `lab: since
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb1: { kind: director, lan: 10.0.0.11, keepalived: lb1/keepalived.conf }
  lb2: { kind: director, lan: 10.0.0.12, keepalived: lb2/keepalived.conf }
scenario:
  - contract: tcp80
`;

it('compares the files with a git revision, and rolls them out and back', async () => {
  const git = (...args: string[]) =>
    execFileSync('git', ['-C', folder, '-c', 'user.name=test', '-c', 'user.email=test@example.org', ...args]);
  const files = editFiles({ ...readChangeFixture('lvs'), 'lab.yaml': LAB_FILE }, [/ +TCP_CHECK \{[^}]*\}\n/g, '']);
  writeVersion(folder, files);
  for (const args of [
    ['init', '-q'],
    ['add', '.'],
    ['commit', '-qm', 'Start'],
  ])
    git(...args);
  const paths = writeVersion(folder, editFiles(files, ['weight 1', 'weight 3']));
  const [report, summary] = [join(folder, 'report'), join(folder, 'summary.md')];
  const options = ['--report', report, '--summary', summary, '--verbose', ...ONE_AT_A_TIME, ...ALL_EVIDENCE];

  const { stdout } = await runLabOk(['test', ...paths, '--since', 'HEAD', ...options]);

  const shares = /10.0.0.21 50%, 10.0.0.22 50% → 10.0.0.21 75%, 10.0.0.22 25%\n +see .*lb1\/keepalived.conf:18/;
  expect(stdout).toMatch(shares);
  expect(stdout).toMatch(/✓ update lb2.*\n.*✓ kill lb1.*\n.*✓ update lb1.*\n.*✓ compare.*\n.*✓ roll back lb1/);
  expect(readFileSync(summary, 'utf8')).toMatch(shares);
  const { change } = buildPageData(report, '', { maxFileBytes: 0, maxSamples: 1000 });
  expect(change?.timeline?.probes.map(({ service }) => service)).toEqual([
    '10.0.0.100:80 (old)',
    '10.0.0.100:80 (new)',
  ]);
  await runLabOk(['report', 'replay', join(report, 'rollout')]);
});
