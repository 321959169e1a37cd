import { cpSync } from 'node:fs';
import { expect, it } from 'vitest';
import { keepReport, REAL_TIME, RECORD_FLAGS, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks } from '../../support/negative.ts';
import { LOAD_LAB as LAB, summarizeChecks, writeLoadLab } from '../../variants/load.ts';

const folder = setUpLabSuite(LAB, (lab) => lab === LAB);

/** Tests a lab, and returns its exit code and the verdicts of the checks with these IDs. */
async function testLab(name: string, file: string, ...ids: string[]) {
  const tested = await runAndCollectChecks(file, `${folder}/${name}`);
  keepReport(tested.report, name);
  return { outcome: summarizeChecks(tested, ...ids), output: tested.output };
}

it('reports the rate and latency of a load', async () => {
  const { stdout } = await runLabOk([
    'load',
    writeLoadLab(folder, []),
    '--duration',
    '3s',
    ...RECORD_FLAGS,
    '--json',
    '--report',
    `${folder}/alone`,
  ]);
  keepReport(`${folder}/alone`, 'load-alone');
  const { runs, note } = JSON.parse(stdout);
  expect(runs).toEqual([expect.objectContaining({ errors: 0, p99Ms: expect.any(Number) })]);
  expect(runs[0].responses).toBeGreaterThan(0);
  expect(note).toContain('do not predict hardware');
});

it('counts the connections that a failover breaks, and permits them during its outage', async () => {
  const file = writeLoadLab(folder, [{ fault: { inject: 'kill:lb1', load: true } }]);
  const { outcome, output } = await testLab('load-failover', file, 'load.requests', 'failover.outage');
  expect(outcome, output).toEqual([
    0,
    expect.stringMatching(/^passed: .*connection failed/),
    expect.stringMatching(/^passed/),
  ]);
});

it('lab measure shows the latency that a delay adds', async () => {
  const { stdout } = await runLabOk([
    'measure',
    writeLoadLab(folder, []),
    '--fault',
    'delay:rs1=50ms',
    ...REAL_TIME,
    '--runs',
    '1',
    '--json',
  ]);
  // The handshake and the response each cross the link once.
  expect(JSON.parse(stdout).metrics['latency p50'].median).toBeGreaterThanOrEqual(100);
});

it('upgrades a director, lists the versions per node, and restores a lab that keeps running', async () => {
  const file = writeLoadLab(folder, [{ upgrade: { node: 'lb2', keepalived: 'image' } }], {
    builds: { keepalived: '2.2.7' },
  });
  try {
    const { stdout } = await runLabOk([
      'test',
      file,
      ...RECORD_FLAGS,
      '--keep',
      '--json',
      '--report',
      `${folder}/upgrade`,
    ]);
    keepReport(`${folder}/upgrade`, 'upgrade');
    const versions = JSON.parse(stdout).nodes.map((n: { software: string[] }) =>
      n.software.find((s) => s.startsWith('keepalived')),
    );
    expect(versions.slice(1, 3)).toEqual([
      expect.not.stringContaining('2.2.7'),
      expect.stringMatching(/^keepalived 1:2\.2\.7\S*, upgraded from 2\.2\.7 to 2\.[3-9]/),
    ]);
    expect((await runLabOk(['exec', LAB, 'lb2', '--', 'keepalived', '--version'])).stderr).toContain('v2.2.7');
  } finally {
    await runLab(['down', LAB]);
  }
}, 300_000);

it('fails an upgrade to a keepalived that does not start', async () => {
  const file = writeLoadLab(folder, [{ upgrade: { node: 'lb2', keepalived: './broken' } }]);
  cpSync('/usr/bin/false', `${folder}/${LAB}/broken`);
  const { outcome, output } = await testLab('upgrade-broken', file, 'upgrade.version');
  expect(outcome, output).toEqual([1, expect.stringMatching(/^failed: .*is not running on lb2/)]);
});
