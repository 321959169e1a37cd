/** Types keepalived and firewalld into two web servers that share a VIP. */
import { it } from 'vitest';
import { defineClockComparison, renderVrrpPair } from '../../support/both-clocks.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'copied-firewalld';
const VIP = '10.62.0.100';
const DIRECTORS = ['lb1', 'lb2'];
const { type } = setUpTutorial(
  LAB,
  { lan: '10.62.0.0/24' },
  {
    client: { kind: 'client', lan: '10.62.0.9' },
    lb1: { kind: 'director', lan: '10.62.0.11', manual: true, packages: ['firewalld'] },
    lb2: { kind: 'director', lan: '10.62.0.12', manual: true, packages: ['firewalld'] },
  },
);

it('responds once it is typed', async () => {
  const commands = `systemctl enable --now firewalld
    firewall-cmd --permanent --add-protocol=vrrp; firewall-cmd --reload; firewall-cmd --add-service=http
    hostname > /var/www/html/index.html
    echo '${renderVrrpPair(VIP, 'nginx')}' > /etc/keepalived/keepalived.conf
    systemctl enable --now nginx keepalived`;
  for (const node of DIRECTORS) await type(node, commands);
  await type('client', `timeout 30 sh -c 'until curl -sfm 1 ${VIP}; do sleep 1; done'`);
});

defineClockComparison({
  lab: LAB,
  nodes: DIRECTORS,
  minCommonFaults: 4,
  misconfiguration: { node: 'lb2', commands: 'firewall-cmd --remove-service=http', steps: 'lb1 on lan is cut' },
});
