import { expect, it } from 'vitest';
import { withOpaqueServices } from '../../../../src/config/derive/unknown-timers.ts';
import { listServices } from '../../../../src/core/model/lookup.ts';
import { importFixture, listImportedSteps } from '../../../support/import-fixtures.ts';
import { renderInstance, renderPair, renderVirtualServer } from '../../../support/keepalived-configs.ts';

const SERVICE = renderVirtualServer();
const addToServers = (lines: string) => SERVICE.replaceAll('TCP_CHECK', `${lines}\n    TCP_CHECK`);
const importPair = (service: string) => importFixture(renderPair((priority) => renderInstance(priority) + service));

it.each([
  ['a persistence of 400 days', renderVirtualServer('persistence_timeout 34560000')],
  ['200 retries', renderVirtualServer('retry 200\n  delay_before_retry 0.01')],
  ['an interval of 1 ms', renderVirtualServer('delay_loop 0.001')],
  [
    'a persistence mask with gaps',
    renderVirtualServer('persistence_timeout 60\n  persistence_granularity 255.0.255.0'),
  ],
  ['a weight of a million', addToServers('weight 1000000')],
  ['a lower threshold above the upper one', addToServers('uthreshold 20000\n    lthreshold 30000')],
  ['a keyword of a later keepalived', renderVirtualServer('brand_new 1')],
  ['a FILE_CHECK', `track_file drain {\n  file /run/drain\n}\n${addToServers('FILE_CHECK {\n track_file drain\n }')}`],
])('gives a service with %s its contract and the faults', (_, service) => {
  const fixture = importPair(service);
  const { lab, warnings } = fixture;
  expect(listServices(withOpaqueServices(lab))).toMatchObject([{ vip: '10.40.0.100', port: 80 }]);
  expect(listImportedSteps(fixture)).toEqual(expect.arrayContaining(['contract', 'kill:lb1', 'kill:rs1']));
  expect(warnings.join()).not.toContain('untested');
});

it('does not advise hiding a service whose address no director has', () => {
  const { lab, warnings } = importPair(SERVICE + renderVirtualServer('', '10.40.0.101'));
  expect(lab.scenario).toContainEqual(expect.objectContaining({ kind: 'arp', address: '10.40.0.101' }));
  expect(warnings.join()).toContain('add 10.40.0.101 to virtual_ipaddress');
  expect(warnings.join()).not.toContain('untested');
});
