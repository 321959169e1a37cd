import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { describeMacOwner } from '../../../src/core/model/lookup.ts';
import { buildNetworkErrorChecks } from '../../../src/verify/checks/network-errors.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { RECORDINGS_FOLDER, readRecordedPackets } from '../../support/recorded.ts';

/** A recorded contract in which the director sent ICMP redirects. */
const folder = join(RECORDINGS_FOLDER, 'nat-the-director-sends-redirects');

it.each([
  ['count', 0, false],
  ['do not count without a start time', undefined, true],
])('redirects caused by earlier requests %s', async (_, from, ok) => {
  const parsed = readLab(join(folder, 'lab.yaml'));
  if (!parsed.ok) throw new Error('the lab file is invalid');
  const allPackets = readRecordedPackets(folder, 'lan');
  const packets = allPackets.filter((p) => p.kind !== 'icmp');
  const traffic = () => Promise.resolve({ packets, requests: [] });
  const [icmpCheck] = buildNetworkErrorChecks(parsed.value, 'web', {
    traffic,
    sendAgain: traffic,
    ...(from === undefined ? {} : { startUs: from }),
  });
  const testbed = {
    lab: parsed.value,
    describeMac: (mac: string) => describeMacOwner(parsed.value, mac),
    packetsSince: async () => allPackets,
  } as unknown as Testbed;
  expect(await icmpCheck?.observe(testbed)).toMatchObject({
    ok,
    ...(ok ? {} : { actual: expect.stringContaining('ICMP redirect from lb') }),
  });
});
