/** Types keepalived into three web servers that share a VIP. */
import { it } from 'vitest';
import { setUpTutorial } from '../../support/tutorial.ts';

const DIRECTORS = ['lb1', 'lb2', 'lb3'];
const { type, expectVerdict } = setUpTutorial(
  'typed-backups',
  { lan: '10.48.0.0/24' },
  {
    client: { kind: 'client', lan: '10.48.0.9' },
    ...Object.fromEntries(
      DIRECTORS.map((name, i) => [name, { kind: 'director', lan: `10.48.0.${11 + i}`, manual: true }]),
    ),
  },
);

it('fails if only the second backup cannot serve', async () => {
  for (const [i, name] of DIRECTORS.entries())
    await type(
      name,
      `echo 'vrrp_instance web {
        interface eth0
        virtual_router_id 51
        priority ${100 - 10 * i}
        virtual_ipaddress {
          10.48.0.100/24
        }
      }' > /etc/keepalived/keepalived.conf; systemctl start keepalived nginx`,
    );
  await type('lb3', 'systemctl stop nginx');
  await expectVerdict(1, /pass failover\.outage.*lb2.*FAIL failover\.outage/s);
});
