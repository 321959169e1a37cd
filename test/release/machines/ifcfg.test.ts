/** Types Red Hat's interface files into blank nodes. */
import { expect, it } from 'vitest';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-ifcfg';
const VIP = '10.53.0.100';
const { type } = setUpTutorial(
  LAB,
  { lan: '10.53.0.0/24' },
  {
    client: { kind: 'client', lan: '10.53.0.9' },
    lb: { kind: 'director', lan: '10.53.0.1', manual: true },
    rs: { kind: 'realserver', lan: '10.53.0.21', manual: true },
  },
);

const writeInterface = (device: string, mask: string) =>
  `printf '%s\\n' DEVICE=${device} IPADDR=${VIP} ${mask} > /etc/sysconfig/network-scripts/ifcfg-${device}`;

it('applies ifcfg files', async () => {
  await type('rs', `${writeInterface('tunl0', 'NETMASK=255.255.255.255')}; ifup tunl0`);
  expect(await type('rs', 'ip address show tunl0 up')).toContain(`${VIP}/32`);
  await type('lb', `${writeInterface('eth0:0', 'PREFIX=32')}; ifup eth0:0; ifdown eth0:0`);
  expect((await type('lb', 'ip -4 address show eth0 up')).match(/inet \S+/g)).toEqual(['inet 10.53.0.1/24']);
  expect(await type('lb', 'service network restart; ip address')).toContain(`${VIP}/32`);
});

it('gives an address its broadcast address', async () => {
  const output = await type('rs', `${writeInterface('eth0:1', 'PREFIX=25')}; ifup eth0:1; ip address; ifdown eth0:1`);
  expect(output).toContain(`${VIP}/25 brd 10.53.0.127`);
});

it.for([
  ['10.54.0.0/24', '# routes\n10.54.0.0/24 via 10.53.0.9 # office'],
  ['10.55.0.0/24', 'ADDRESS0=10.55.0.0\nNETMASK0=255.255.255.0\nGATEWAY0=10.53.0.9'],
])('applies the route to %s and the rule beside an ifcfg file, and names other keys', async ([prefix, routes]) => {
  const output = await type(
    'lb',
    `cd /etc/sysconfig/network-scripts; echo ZONE=dmz > ifcfg-eth0; echo '${routes}' > route-eth0
    echo from 10.56.0.1 table 7 > rule-eth0; ifup eth0 2>&1; ip route; ip rule; rm ./*-eth0`,
  );
  expect(output).toContain('does not apply ZONE');
  expect(output).toContain(`${prefix} via 10.53.0.9`);
  expect(output.match(/from 10.56.0.1 lookup 7/g)).toHaveLength(1);
});
