import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { expectDeclaredChecks } from '../../support/catalogue.ts';
import { copyBundledLab, listProblems, ONE_AT_A_TIME, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const PREFIX = 'with-dpvs-';
const folder = setUpLabSuite('dpvs', (name) => name.startsWith(PREFIX));

/** Labs for kernel LVS with features that neither the checklist nor the catalogue tests with DPVS. */
const labs = ['dr-bgp', 'health-checks', 'hybrid', 'kernel-selftest', 'nat-ports', 'persistence'];

/** DPVS 1.10.2 forwards only the first fragment of an IPv6 datagram (docs/known-behaviour/dpvs-behaviour.md). */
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
