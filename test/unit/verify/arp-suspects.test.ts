import { expect, it } from 'vitest';
import { listNodeSuspects } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';

it('does not suspect the ARP settings of lo, which have no effect', () => {
  const { lab } = importFixture({ 'keepalived.conf': renderVirtualServer() });
  const names = ['all.arp_ignore', 'lo.arp_ignore', 'lo.arp_announce'];
  const sections = { sysctls: names.map((name) => `net.ipv4.conf.${name} = 0`).join('\n') };
  const output = new Proxy(sections, { get: (target, key) => Reflect.get(target, key) ?? '' });
  const suspects = listNodeSuspects(lab, { node: 'rs1', differences: [], output } as unknown as NodeSnapshot);
  expect(suspects.filter(({ cause }) => cause.startsWith('arp-')).map(({ text }) => text)).toEqual([
    'net.ipv4.conf.all.arp_ignore is 0',
  ]);
});
