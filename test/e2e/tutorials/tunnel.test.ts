/** Types a tunnel to sshd and MariaDB, with Red Hat's interface files. */
import { expect, it } from 'vitest';
import { runLab } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-tunnel';
const VIP = '10.53.0.100';
const { type } = setUpTutorial(
  LAB,
  { lan: '10.53.0.0/24' },
  {
    client: { kind: 'client', lan: '10.53.0.9' },
    lb: { kind: 'director', lan: '10.53.0.1', manual: true },
    rs: { kind: 'realserver', lan: '10.53.0.21', manual: true, packages: ['mariadb-server'] },
  },
);

const writeInterface = (device: string, mask: string) =>
  `printf '%s\\n' DEVICE=${device} IPADDR=${VIP} ${mask} > /etc/sysconfig/network-scripts/ifcfg-${device}`;

async function expectContract(code: number, text: string): Promise<void> {
  const result = await runLab(['test', LAB, '--grep', 'forwards traffic']);
  expect(result.stdout.replaceAll(/\s+/g, ' ')).toContain(text);
  expect(result.code, result.stdout).toBe(code);
}

it('applies ifcfg files', async () => {
  await type('rs', `${writeInterface('tunl0', 'NETMASK=255.255.255.255')}; ifup tunl0`);
  expect(await type('rs', 'ip address show tunl0 up')).toContain(`${VIP}/32`);
  await type('lb', `${writeInterface('eth0:0', 'PREFIX=32')}; ifup eth0:0; ifdown eth0:0`);
  expect((await type('lb', 'ip -4 address show eth0 up')).match(/inet \S+/g)).toEqual(['inet 10.53.0.1/24']);
  expect(await type('lb', 'service network restart; ip address')).toContain(`${VIP}/32`);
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

it.for([
  {
    port: 22,
    start: 'systemctl start sshd',
    setting: 'PerSourcePenalties no',
    cure: "printf 'PerSourcePenalties no\\nMaxStartups 200\\n' > /etc/ssh/sshd_config.d/lab.conf; systemctl restart ssh",
  },
  {
    port: 3306,
    // MariaDB counts the errors only of clients whose name it has resolved.
    start: `echo 10.53.0.9 app >> /etc/hosts; sed -i /^bind-address/d /etc/mysql/mariadb.conf.d/*; systemctl restart mariadb
      mariadb -e 'CREATE USER app; SET GLOBAL max_connect_errors = 20'`,
    setting: 'max_connect_errors',
    cure: "mariadb -e 'SET GLOBAL max_connect_errors = 1000000'",
  },
])(
  'is inconclusive while port $port locks the client out, and passes with $setting',
  async ({ port, start, setting, cure }) => {
    await type('rs', `${start}; sysctl net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2`);
    await type('lb', `ipvsadm -C; ipvsadm -A -t ${VIP}:${port} -s rr; ipvsadm -a -t ${VIP}:${port} -r 10.53.0.21 -i`);
    await expectContract(3, setting);
    await type('rs', cure);
    await expectContract(0, 'PASSED');
  },
);
