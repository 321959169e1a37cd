import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { withLearnedNetworks } from '../../../../src/config/read.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { getNode, listServices } from '../../../../src/core/model/lookup.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { listExcuses } from '../../../support/invented-parts.ts';

const renderLines = (...lines: readonly string[]) => `${lines.join('\n')}\n`;
const renderBgp = (...more: readonly string[]) =>
  renderLines('router bgp 65001', ' neighbor 10.1.0.1 remote-as 65000', ...more);
const listVips = (lab: Lab) => listServices(lab).map(({ vip }) => vip);

it('tests a static route through a gateway, if FRR announces nothing else', () => {
  const routes = renderLines('ip route 0.0.0.0/0 10.1.0.1', 'ip route 203.0.113.0/24 10.1.0.77');
  const { lab } = importFixture({ 'frr.conf': routes + renderBgp(' redistribute static') });
  expect(listVips(lab)).toEqual(['203.0.113.1']);
  expect(lab.findings).toMatchObject([{ subject: 'address 10.1.0.77', verdict: 'inconclusive' }]);
});

describe('the announced subnet of an interface that the lab lacks', () => {
  const links = renderLines('interface eth0', ' ip address 10.1.0.2/24', 'interface eth1', ' ip address 10.2.0.2/24');

  const twoNetworks = links + renderBgp(' network 10.2.0.0/24', ' network 203.0.113.1/32');

  it('has no VIP if the file announces another network, and prevents a pass', () => {
    const { lab } = importFixture({ 'frr.conf': twoNetworks });
    expect(listVips(lab)).toEqual(['203.0.113.1']);
    expect(listExcuses(lab)).toEqual([]);
    expect(lab.findings).toMatchObject([{ subject: 'route 10.2.0.0/24', verdict: 'inconclusive' }]);
  });

  it('needs no test if another file assigns the VIP', () => {
    const { lab } = importFixture({ 'frr.conf': twoNetworks, 'vip.sh': 'ip addr add 203.0.113.1/32 dev lo\n' });
    expect(lab.findings?.map(({ subject }) => subject)).toEqual(['file vip.sh']);
  });

  it('does not excuse a VIP that has a host route', () => {
    const { lab } = importFixture({ 'frr.conf': links + renderBgp(' network 10.2.0.9/32') });
    expect(listExcuses(lab)).toEqual([]);
  });

  it('keeps its VIP if the interface may be a dummy', () => {
    const announcements = renderBgp(' network 10.2.0.0/24', ' network 203.0.113.1/32');
    const { lab } = importFixture({ 'frr.conf': links.replace('eth1', 'svc0') + announcements });
    expect(listVips(lab)).toEqual(['10.2.0.1', '203.0.113.1']);
  });

  it('can otherwise neither fail nor pass', () => {
    const { lab } = importFixture({ 'frr.conf': links + renderBgp(' network 10.2.0.0/24') });
    expect(listExcuses(lab).join()).toContain('lack the interface eth1 whose subnet has 10.2.0.254');
    expect(lab.findings).toMatchObject([{ subject: 'route 10.2.0.254', verdict: 'inconclusive' }]);
  });
});

it('takes the VIP from a learned network in place of its guess, and cannot pass', () => {
  const { lab: guessed, folder } = importFixture({ 'frr.conf': renderBgp(' redistribute connected') });
  const origin = { file: join(folder, 'lab.yaml'), allowOutside: false, overrides: {} };
  const lab = withLearnedNetworks({ ...guessed, origin }, ['203.0.113.0/24']);
  expect([listVips(guessed), listVips(lab)]).toEqual([['192.0.2.10'], ['203.0.113.1']]);
  expect(lab.findings).toMatchObject([{ subject: 'learned routes', verdict: 'inconclusive' }]);
  expect(listExcuses(lab).join()).toContain('the service is in 203.0.113.0/24');
});

it.each([
  ['BIRD_RUN_USER=bird\n#BIRD_ARGS=\n', 'start options, which affect no route'],
  ['vtysh_enable=yes\nzebra_options="  --daemon -A 127.0.0.1"\n', 'start options, which affect no route'],
  ['bgpd_options="-A 127.0.0.1 -p 0"\n', 'not used'],
])('knows the start options %j', (options, role) => {
  const { roles } = importFixture({ 'frr.conf': renderBgp(' network 203.0.113.1/32'), options });
  expect(roles[1]).toBe(`options: ${role}`);
});

it('takes the VIP that a unit adds to the interface of `protocol direct`, whatever its name', () => {
  const bird = renderLines(
    'protocol direct { ipv4; interface "service"; }',
    'protocol bgp { local as 65001; neighbor 10.1.0.1 as 65000; ipv4 { export all; }; }',
  );
  const files = {
    'a/etc/bird/bird.conf': bird,
    'a/etc/network/interfaces': 'auto eth0\niface eth0 inet static\n address 10.1.0.2/24\n',
    'a/etc/systemd/system/web.service.d/vip.conf': '[Service]\nExecStartPre=ip addr add 203.0.113.1/32 dev service\n',
  };
  expect(listVips(importFixture(files, { confs: ['a'], hasHostFolders: true }).lab)).toEqual(['203.0.113.1']);
});

it('has one router if only one family of a link has a second neighbour', () => {
  const renderSession = (address: string, family: number) =>
    `protocol bgp { local as 65001; neighbor ${address} as 65000; ipv${family} { export all; }; }`;
  const { lab } = importFixture({
    'bird.conf': renderLines(
      'router id 10.1.0.2;',
      'protocol static { ipv4; route 203.0.113.1/32 blackhole; }',
      'protocol static { ipv6; route 2001:db8:a::1/128 blackhole; }',
      renderSession('10.1.0.1', 4),
      renderSession('2001:db8:1::1', 6),
      renderSession('2001:db8:1::2', 6),
    ),
  });
  expect(lab.bgp?.map(({ routers }) => routers.join())).toEqual(['gw', 'gw']);
});

describe("the router's own file", () => {
  const renderSite = (n: number) =>
    renderLines('interface eth0', ` ip address 10.1.0.1${n}/24`) + renderBgp(' network 203.0.113.1/32');
  const importSites = (...lines: readonly string[]) =>
    importFixture({
      'router.conf': renderLines('interface swp1', ' ip address 10.1.0.1/24', 'router bgp 65000', ...lines),
      'a.conf': renderSite(1),
      'b.conf': renderSite(2),
    });
  const [first, second] = [' neighbor 10.1.0.11 remote-as 65001', ' neighbor 10.1.0.12 remote-as 65001'];

  it('runs if it has a session with every director', () => {
    const { lab, roles } = importSites(first, second);
    expect([roles[0], lab.findings ?? []]).toEqual(['router.conf: FRR on gw', []]);
    expect(getNode(lab, 'gw').interfaces.map(({ name }) => name)).toContain('swp1');
  });

  it.each([
    ['lacks a director', [first]],
    ['uses one path', [first, second, ' maximum-paths 1']],
  ])('is left out if it %s', (_, lines) => expect(importSites(...lines).roles[0]).toBe('router.conf: left out'));
});

it.each([
  [' neighbor TOR bfd', true],
  ['', false],
])("with a listen range and %j, doubts that the lab's router connects again: %s", (bfd, isDoubted) => {
  const config = renderLines(
    'router bgp 65001',
    ' neighbor TOR peer-group',
    ' neighbor TOR remote-as 65000',
    bfd,
    ' bgp listen range 10.1.0.0/24 peer-group TOR',
    ' network 203.0.113.1/32',
  );
  const { lab } = importFixture({ 'frr.conf': config });
  expect(listExcuses(lab).join().includes('waits for BFD before it connects again')).toBe(isDoubted);
});
