import { expect, it } from 'vitest';
import { describeSnatGaps } from '../../../src/cluster/provision/build-node-config.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getDirectorSnatRules } from '../../../src/core/model/snat.ts';
import { findNetworkDifferences } from '../../../src/programs/dpvs/network.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

/** A firewall pair with a floating external address. The external interface is named differently on each. */
const labYaml = (extraYaml: string, driver = 'ipvs') => `lab: x
driver: ${driver}
segments: { wan: 203.0.113.0/24, lan: 10.0.0.0/24 }
nodes:
  fw1: { kind: director, wan: 203.0.113.2, lan: 10.0.0.2, interface_names: { wan: wan0 } }
  fw2: { kind: director, wan: 203.0.113.3, lan: 10.0.0.3 }
  isp: { kind: host, wan: 203.0.113.1, serve: [80/tcp, 80/udp] }
  pc: { kind: host, lan: 10.0.0.50, routes: { default: 10.0.0.1 } }
snat: { out: { from: 10.0.0.0/24, to: 203.0.113.10, out: wan } }
${extraYaml}`;
const VRRP = `vrrp:
  W: { on: wan, id: 1, priorities: { fw1: 50, fw2: 100 }, addresses: [203.0.113.10] }
  L: { on: lan, id: 2, priorities: { fw1: 50, fw2: 100 }, addresses: [10.0.0.1] }
`;

it('states that the outside host of a pair skips TIME-WAIT', () =>
  expect(describeSnatGaps(labFromYaml(labYaml(VRRP)))).toEqual([expect.stringContaining('TIME-WAIT')]));

it('applies SNAT to a VRRP address on whichever director is master', () => {
  const lab = labFromYaml(labYaml(VRRP));
  expect(lab.snat).toMatchObject([{ director: 'fw2', out: 'eth0', backups: [{ director: 'fw1', out: 'wan0' }] }]);
  for (const [name, device] of [
    ['fw1', 'wan0'],
    ['fw2', 'eth0'],
  ] as const) {
    expect(getDirectorSnatRules(lab.snat, name)).toMatchObject([{ director: name, out: device }]);
    expect(ipvs.configureDirector(lab, getNode(lab, name)).tc.join()).toContain(`dev ${device} egress`);
  }
  expect(getDirectorSnatRules(lab.snat, 'isp')).toEqual([]);
});

it('rejects a SNAT address that no director has, and suggests how to assign it', () =>
  expect(collectLabErrors(labYaml('')).join()).toMatch(
    /no director has the address 203\.0\.113\.10; assign it to a director or a vrrp instance/,
  ));

it('accepts SNAT to a VRRP address with DPVS', () => expect(collectLabErrors(labYaml(VRRP, 'dpvs'))).toEqual([]));

it.each([
  ['backup', '', []],
  ['master', 'inet 203.0.113.10/24 scope global dpdk0\n', ['dpdk0 has no route to 203.0.113.0/24']],
  ['master of another instance', 'inet 10.0.0.1/32 scope global dpdk1\n', ['dpdk0 has no route to 203.0.113.0/24']],
])('requires the route to the subnet of a VRRP address only on an active director: %s', (_, vip, expected) => {
  const lab = labFromYaml(labYaml(VRRP.replace('113.10]', '113.10/24]'), 'dpvs'));
  const addresses = `inet 203.0.113.3/24 scope global dpdk0\ninet 10.0.0.3/24 scope global dpdk1\n${vip}`;
  const differences = findNetworkDifferences(lab, getNode(lab, 'fw2'), [addresses, '', 'inet 10.0.0.0/24 dev dpdk1\n']);
  expect(differences).toEqual(expected);
});
