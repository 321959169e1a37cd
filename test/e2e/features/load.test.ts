import { cpSync } from 'node:fs';
import { expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../../src/nodes/drivers/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../../src/nodes/keepalived/conf.ts';
import { keepReport, type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks } from '../../support/negative.ts';

const LAB = 'load';
const folder = setUpLabSuite(LAB, (lab) => lab === LAB);

function writeLoadLab(scenario: readonly object[], lb2: object = {}, files = {}): string {
  const lab = {
    lab: LAB,
    segments: { lan: '10.47.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.47.0.9' },
      lb1: { kind: 'director', lan: '10.47.0.1' },
      lb2: { kind: 'director', lan: '10.47.0.2', ...lb2 },
      rs1: { kind: 'realserver', lan: '10.47.0.21', needs: ['netfilter'] },
    },
    services: { web: { vip: '10.47.0.100', port: 80, mode: 'dr', reals: { rs1: 1 } } },
    vrrp: { VI: { on: 'lan', id: 7, priorities: { lb1: 150, lb2: 100 }, addresses: ['web'] } },
    scenario,
  };
  return writeLab(folder, lab as unknown as LabFile, files);
}

/** Tests a lab, and returns its exit code and the verdicts of the checks with these IDs. */
async function testLab(name: string, file: string, ...ids: string[]) {
  const { code, results, report, output } = await runAndCollectChecks(file, `${folder}/${name}`);
  keepReport(report, name);
  const verdicts = ids.map((id) => results.flatMap((r) => (r.id === id ? `${r.verdict}: ${r.actual}` : [])).join('\n'));
  return { outcome: [code, ...verdicts], output };
}

const DROP_RULE =
  "nft add table ip t; nft add chain ip t c '{ type filter hook input priority 0; }'; nft add rule ip t c tcp dport 80";

/** Makes rs1 drop all requests once the load has sent some. */
const DROP_UNDER_LOAD = {
  run: { on: 'rs1', command: `${DROP_RULE} quota over 100 kbytes drop` },
};

it('reports the rate and latency of a load', async () => {
  const { stdout } = await runLabOk([
    'load',
    writeLoadLab([]),
    '--duration',
    '3s',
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

it('fails if the VIP turns into a black hole, for which wrk itself reports no error', async () => {
  const file = writeLoadLab([DROP_UNDER_LOAD, { load: { service: 'web', duration: '7s' } }]);
  const { outcome, output } = await testLab('load-black-hole', file, 'load.requests', 'service.responds');
  expect(outcome, output).toEqual([
    1,
    expect.stringMatching(/^failed: .*no response ×8/),
    expect.stringMatching(/^failed/m),
  ]);
});

it('counts the connections that a failover breaks, and permits them during its outage', async () => {
  const file = writeLoadLab([{ fault: { inject: 'kill:lb1', load: true } }]);
  const { outcome, output } = await testLab('load-failover', file, 'load.requests', 'failover.outage');
  expect(outcome, output).toEqual([
    0,
    expect.stringMatching(/^passed: .*connection failed/),
    expect.stringMatching(/^passed/),
  ]);
});

it('fails if the VIP is dead after a failover under load', async () => {
  const files = { 'setup.sh': 'ip neighbour add 10.47.0.21 lladdr 02:00:00:00:00:01 dev eth0\n' };
  const file = writeLoadLab([{ fault: { inject: 'kill:lb1', load: true } }], { setup: 'setup.sh' }, files);
  const { outcome, output } = await testLab('load-dead-backup', file, 'failover.outage');
  expect(outcome, output).toEqual([1, expect.stringMatching(/^failed: the service did not recover/)]);
});

it('fails if the load still gets errors after a failover, although the probe has recovered', async () => {
  const command = "sed -i 's#location / {#& return 503;#' /etc/nginx/nginx.conf; nginx -s reload";
  const file = writeLoadLab([{ fault: { inject: 'kill:lb1', load: true, during: [{ run: { on: 'rs1', command } }] } }]);
  const { outcome, output } = await testLab('load-lasting-errors', file, 'load.requests', 'return.outage');
  expect(outcome, output).toEqual([
    1,
    expect.stringMatching(/^failed: [\d,]+ errors outside the outage .*status 503/),
    expect.stringMatching(/^passed/),
  ]);
});

it('lab measure shows the latency that a delay adds', async () => {
  const { stdout } = await runLabOk([
    'measure',
    writeLoadLab([]),
    '--fault',
    'delay:rs1=50ms',
    '--runs',
    '1',
    '--json',
  ]);
  // The handshake and the response each cross the link once.
  expect(JSON.parse(stdout).metrics['latency p50'].median).toBeGreaterThanOrEqual(100);
});

it('upgrades a director, lists the versions per node, and restores a lab that keeps running', async () => {
  const file = writeLoadLab([{ upgrade: { node: 'lb2', keepalived: 'image' } }], { builds: { keepalived: '2.2.7' } });
  try {
    const { stdout } = await runLabOk(['test', file, '--keep', '--json', '--report', `${folder}/upgrade`]);
    keepReport(`${folder}/upgrade`, 'upgrade');
    const versions = JSON.parse(stdout).nodes.map((n: { software: string[] }) =>
      n.software.find((s) => s.startsWith('keepalived')),
    );
    expect(versions.slice(1, 3)).toEqual([
      expect.not.stringContaining('2.2.7'),
      expect.stringMatching(/^keepalived 2\.2\.7, upgraded from 2\.2\.7 to 2\.[3-9]/),
    ]);
    expect((await runLabOk(['exec', LAB, 'lb2', '--', 'keepalived', '--version'])).stderr).toContain('v2.2.7');
  } finally {
    await runLab(['down', LAB]);
  }
}, 300_000);

it('fails an upgrade to a keepalived that does not know a keyword', async () => {
  const lab = loadLab(writeLoadLab([]));
  const conf = renderKeepalivedConf(lab, getNode(lab, 'lb2'), IPVS_DIALECT).replace(
    'global_defs {',
    '$&\n  v3_checksum_as_v2',
  );
  const file = writeLoadLab(
    [{ upgrade: { node: 'lb2', keepalived: '2.2.7' } }],
    { keepalived: 'own.conf' },
    { 'own.conf': conf },
  );
  const { outcome, output } = await testLab('upgrade-keyword', file, 'configuration.clean');
  expect(outcome, output).toEqual([1, expect.stringMatching(/^passed.*\nfailed: .*v3_checksum_as_v2/)]);
});

it('fails an upgrade that changes nothing', async () => {
  const file = writeLoadLab([{ upgrade: { node: 'lb2', keepalived: 'image' } }]);
  const { outcome, output } = await testLab('upgrade-same', file, 'upgrade.version');
  expect(outcome, output).toEqual([1, expect.stringMatching(/^failed: lb2 already ran/)]);
});

it('fails an upgrade to a keepalived that does not start', async () => {
  const file = writeLoadLab([{ upgrade: { node: 'lb2', keepalived: './broken' } }]);
  cpSync('/usr/bin/false', `${folder}/${LAB}/broken`);
  const { outcome, output } = await testLab('upgrade-broken', file, 'upgrade.version');
  expect(outcome, output).toEqual([1, expect.stringMatching(/^failed: .*is not running on lb2/)]);
});
