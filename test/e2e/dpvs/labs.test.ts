import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { expectDeclaredChecks } from '../../support/catalogue.ts';
import { listCoveringLabs } from '../../support/checklist.ts';
import {
  copyBundledLab,
  listProblems,
  ONE_AT_A_TIME,
  runLab,
  type TestedLab,
  testLabFiles,
} from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { listDpvsOnlyLabs } from '../../support/loaded-once.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const PREFIX = 'with-dpvs-';
const folder = setUpLabSuite('dpvs', (name) => name.startsWith(PREFIX));

/** Labs for kernel LVS with features that neither the checklist nor ../catalogue/matrix.test.ts tests with DPVS. */
const SAMPLE = ['dr-bgp', 'health-checks', 'hybrid', 'kernel-selftest', 'nat-ports', 'persistence'];

// The others are in checklist.test.ts.
const coveringLabs = listCoveringLabs();
const labs = [...listDpvsOnlyLabs(), ...SAMPLE].filter((name) => !coveringLabs.includes(name));

/** DPVS 1.10.2 forwards only the first fragment of an IPv6 datagram. See docs/reference/known-behaviour.md. */
const EXPECTED_FAILURES: Readonly<Record<string, readonly unknown[]>> = {
  'kernel-selftest': [expect.stringMatching(/^service\.integrity tun6-udp: 0 of 4 large requests succeeded/)],
};

function writeLabAs(name: string, text: string): string {
  const file = join(folder, `${name}.yaml`);
  writeFileSync(file, text.replace(/^lab: .*/m, `lab: ${PREFIX}${name}`));
  return file;
}

function renderQuorumLab(): string {
  const lab = readFileSync('labs/dr-ospf6/lab.yaml', 'utf8').replace(/^scenario:.*/ms, '');
  const hasNoServers = '{ run: { on: lb1, command: "! ipvsadm -ln | grep Route", within: 10s } }';
  // With a slow health check, the port is up for seconds before the real servers return.
  const steps = `scenario:\n  - fault: { inject: cut:lb1@lan, service: six, during: [${hasNoServers}] }\n`;
  return lab.replaceAll('tcp: 1s, interval: 1s', 'tcp: 1s, interval: 3s') + steps;
}

describe.skipIf(skipReason !== undefined)(`labs with DPVS (${skipReason ?? 'build available'})`, () => {
  const load = (argument: string) => loadLab(argument, { driver: 'dpvs' });
  let reports: readonly TestedLab[] = [];
  const findReport = (name: string) => reports.find(({ lab }) => lab === PREFIX + name);

  beforeAll(async () => {
    const copies = labs.map((name) => copyBundledLab(name, folder, PREFIX));
    const quorum = writeLabAs('quorum', renderQuorumLab());
    const bond = writeLabAs('bond-vlan', readFileSync('test/fixtures/dpvs/bond-vlan-vrrp.yaml', 'utf8'));
    reports = await testLabFiles([...copies, quorum, bond, '--driver', 'dpvs', ...ONE_AT_A_TIME], folder);
  }, 2_400_000);

  it.each(labs)('%s has the expected result', (name) => {
    expect(listProblems(findReport(name))).toEqual(EXPECTED_FAILURES[name] ?? []);
    expectDeclaredChecks(load(name), findReport(name));
  });

  it('do not announce a VIP that lost its quorum while a port was down', () =>
    expect(listProblems(findReport('quorum'))).toEqual([]));

  it('run keepalived on a bond and a VLAN', () => expect(listProblems(findReport('bond-vlan'))).toEqual([]));
});

describe('a DPVS lab without a DPVS build', () => {
  const cwd = join(folder, 'project');
  beforeAll(() => {
    for (const name of ['dpvs-toa', 'arp-problem']) copyBundledLab(name, cwd, PREFIX);
  });

  it('is skipped, with the reason and exit code 3', async () => {
    const missingPath = join(mkdtempSync(join(tmpdir(), 'lvslab-no-dpvs-')), 'bin');
    const { code, stdout, stderr } = await runLab(
      ['test', 'fnat-two-arm', '--name', `${PREFIX}absent`, '--driver', 'dpvs', '--json'],
      {
        env: { LAB_DPVS: missingPath },
      },
    );
    rmSync(join(missingPath, '..'), { recursive: true });
    const reason = `no DPVS build found: LAB_DPVS or --dpvs is set to ${missingPath}, which is not a folder`;
    expect([code, stderr]).toEqual([3, expect.stringContaining(reason)]);
    const { results, counts } = JSON.parse(stdout) as { results: { verdict: string }[]; counts: object };
    expect(results.every((r) => r.verdict === 'skipped')).toBe(true);
    expect(counts).toEqual({
      passed: 0,
      failed: 0,
      inconclusive: 0,
      blocked: 0,
      unprotected: 0,
      measured: 0,
      skipped: results.length,
    });
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes a run of all labs with the options %j exit with %d', async (options, expectedCode) => {
    const { code, stdout } = await runLab(['test', '--all', ...options], { cwd });
    expect([code, stdout]).toEqual([expectedCode, expect.stringContaining('dpvs-toa')]);
  });

  it.runIf(drivers.dpvs.isBuildAbsent?.()).each([
    [[], 0],
    [['--strict'], 3],
  ])('makes the shards of all labs with the options %j merge with exit code %d', async (options, expectedCode) => {
    const selection = ['--all', '--grep', '^(dpvs-toa|arp-problem) ', ...options];
    const outputs = [1, 2].map((index) => join(folder, `shard-${index}-${expectedCode}`));
    for (const [i, output] of outputs.entries())
      await runLab(['test', ...selection, '--shard', `${i + 1}/2`, '--report', output]);
    const { code, stdout } = await runLab([
      'report',
      'merge',
      ...outputs,
      '--out',
      join(folder, `merged-${expectedCode}`),
    ]);
    expect([code, stdout]).toEqual([expectedCode, expect.stringContaining('dpvs-toa')]);
  });
});
