import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { getDirectors, getNode } from '../../../../src/core/model/lookup.ts';
import { planDpvsNetwork } from '../../../../src/nodes/drivers/dpvs/network.ts';
import { importFixture, tryImportFixture } from '../../../support/import-fixtures.ts';

const readFixture = (name: string) => readFileSync(`test/fixtures/dpvs/${name}`, 'utf8');
const importDpvsFixture = (name: string) => importFixture({ [name]: readFixture(name) });

describe('importing the files of DPVS', () => {
  it.each(['keepalived.conf', 'snat.conf', 'rules.sh'])('runs %s unchanged on the dpvs driver', (name) => {
    const { lab, written } = importDpvsFixture(name);
    expect(getDirectors(lab)[0]?.driver).toBe('dpvs');
    expect(written.map(({ bytes }) => bytes.toString())).toContain(readFixture(name));
  });

  it('expands a LIP range and reads the options of a service', () => {
    const { lab } = importDpvsFixture('keepalived.conf');
    expect(getDirectors(lab)[0]?.lips.map(({ address }) => address)).toEqual(
      [200, 201, 202, 203].map((host) => `10.7.0.${host}`),
    );
    expect(lab.services).toMatchObject([{ mode: 'fnat', synproxy: true, establishedTimeoutMs: 60_000 }]);
  });

  it('reads a match service as an SNAT rule', () =>
    expect(importDpvsFixture('snat.conf').lab).toMatchObject({ services: [], snat: [{ protocols: ['tcp'] }] }));

  it('reads the services and rules of a script with variables and combined options', () =>
    expect(importDpvsFixture('rules.sh').lab).toMatchObject({
      services: [{ mode: 'fnat', proxyProtocol: 'v2' }, { mode: 'dr' }],
      snat: [{ protocols: ['tcp'] }],
    }));
});

describe('a DPVS script', () => {
  const importScript = (lines: string) =>
    importFixture({
      'rules.sh': `#!/bin/bash
ADM=./ipvsadm
dpip addr add 10.7.0.80/24 dev dpdk0
for port in 80 81; do
  $ADM -A -t 10.7.0.80:$port -s rr -j enable --conn-timeout 9
  $ADM -a -t 10.7.0.80:$port -r 10.7.0.21:80 -b
  $ADM -P -t 10.7.0.80:$port -z 10.7.0.200 -F dpdk0
done
${lines}
`,
    });

  it.each(['22 23', '{22..23}', '$(seq 22 23)', '$HOSTS'])('adds a real server for each of %s', (values) => {
    const loop = `HOSTS="22 23"\nfor h in ${values}; do ipvsadm -a -t 10.7.0.80:80 -r 10.7.0.$h:80 -b; done`;
    expect(importScript(loop).lab.services.map(({ realServers }) => realServers.length)).toEqual([3, 1]);
  });

  it('keeps synproxy but not the timeout when it edits a service', () => {
    const [service] = importScript('ipvsadm -E -t 10.7.0.80:80 -s wrr').lab.services;
    expect([service?.scheduler, service?.synproxy, service?.establishedTimeoutMs]).toEqual(['wrr', true, undefined]);
  });

  it.each([
    ['ipvsadm -E -t 10.7.0.80:81 --dest-check tcp', 'not tcp'],
    ['ipvsadm -E -t 10.7.0.80:81 --proxy-protocol v2-insecure', 'not v2-insecure'],
    ['ipvsadm -U -t 10.7.0.80:81 -k ipset:other', 'ipset other'],
    ['dpip ipset add bad 10.7.0.70/32 nomatch; ipvsadm -U -t 10.7.0.80:81 -k ipset:bad', 'ipset bad'],
  ])('with `%s` has that service reported as untested', (line, reason) => {
    const { lab, warnings } = importScript(line);
    expect(lab.services.map(({ port }) => port)).toEqual([80]);
    expect(warnings).toContainEqual(expect.stringContaining(reason));
  });
});

describe('a keepalived.conf of DPVS', () => {
  it('is rejected if a service refers to an undefined deny group', () => {
    const text = readFixture('keepalived.conf').replace('daddr_group_name unwanted', 'daddr_group_name unwantd');
    expect(tryImportFixture({ 'keepalived.conf': text })).toMatch(/no deny_address_group "unwantd".*"unwanted"/);
  });

  it.each([
    ['dpip addr add 10.7.0.88/32 dev dpdk0', false],
    ['ip addr add 10.7.0.80/32 dev lo', true],
  ])('with quorum_up "%s" gets its VIP from the lab: %s', (hook, expected) => {
    const text = readFixture('keepalived.conf')
      .replace(/^vrrp_instance[\s\S]*?^}/m, '')
      .replace('syn_proxy', `quorum_up "${hook}"`);
    const { lab } = importFixture({ 'keepalived.conf': text });
    const { addresses } = planDpvsNetwork(lab, getNode(lab, 'lb1'));
    expect(addresses.some(({ address }) => address === '10.7.0.80/32')).toBe(expected);
  });
});
