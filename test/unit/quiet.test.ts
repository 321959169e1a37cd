import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { quietChecks } from '../../src/checks/quiet.ts';
import { readLab } from '../../src/lab/read.ts';
import { nameOfMac } from '../../src/model/lookup.ts';
import { packetsOf, RECORDED } from '../recorded.ts';

/** A recorded contract in which the director sent ICMP redirects. */
const folder = join(RECORDED, 'nat-the-director-sends-redirects');

it.each([
  ['count', 0, false],
  ['do not count without a start time', undefined, true],
])('redirects caused by earlier requests %s', async (_, from, ok) => {
  const made = readLab(join(folder, 'lab.yaml'));
  if (!made.ok) throw new Error('the lab file is invalid');
  const all = packetsOf(folder, 'lan');
  const packets = all.filter((p) => p.kind !== 'icmp');
  const traffic = () => Promise.resolve({ packets, requests: [] });
  const [errors] = quietChecks(made.value, 'web', { traffic, again: traffic, ...(from === undefined ? {} : { from }) });
  const bed = {
    lab: made.value,
    nameOfMac: (mac: string) => nameOfMac(made.value, mac),
    packetsSince: async () => all,
  } as unknown as Testbed;
  expect(await errors?.look(bed)).toMatchObject({
    ok,
    ...(ok ? {} : { seen: expect.stringContaining('ICMP redirect from lb') }),
  });
});
