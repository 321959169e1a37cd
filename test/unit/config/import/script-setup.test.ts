import { expect, it } from 'vitest';
import { importFixture } from '../../../support/import-fixtures.ts';

const RULES = 'ipvsadm -A -t $VIP:80 -s rr\nipvsadm -a -t $VIP:80 -r 10.41.0.21:80 -m\n';

it.each([
  ['echo 1 > /proc/sys/net/ipv4/ip_forward\nifconfig eth0:0 $VIP up', []],
  ['ip addr add $VIP/32 dev eth0', []],
  ['echo 0 > /proc/sys/net/ipv4/ip_forward', ['turns IP forwarding off']],
  ['sysctl -w net.ipv4.ip_forward=0', ['turns IP forwarding off']],
  ['ip addr add 10.40.0.10/32 dev eth0', ['not a VIP']],
])('does not repair a script of rules with %j', (setup, problems) => {
  const { lab } = importFixture({ 'rules.sh': `#!/bin/sh\nVIP=10.40.0.100\n${setup}\n${RULES}` });
  const expected = problems.map((text) => ({ verdict: 'inconclusive', actual: expect.stringContaining(text) }));
  expect(lab.findings).toMatchObject(expected);
});
