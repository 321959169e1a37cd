/** Types keepalived and HAProxy into two blank nodes, in front of two of the lab's servers. */
import { it } from 'vitest';
import { defineClockComparison, renderVrrpPair } from '../../support/both-clocks.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'copied-haproxy';
const VIP = '10.61.0.100';
const DIRECTORS = ['lb1', 'lb2'];
const { type } = setUpTutorial(
  LAB,
  { lan: '10.61.0.0/24' },
  {
    client: { kind: 'client', lan: '10.61.0.9' },
    lb1: { kind: 'director', lan: '10.61.0.11', manual: true, packages: ['haproxy'] },
    lb2: { kind: 'director', lan: '10.61.0.12', manual: true, packages: ['haproxy'] },
    rs1: { kind: 'realserver', lan: '10.61.0.21', serve: ['80/tcp'] },
    rs2: { kind: 'realserver', lan: '10.61.0.22', serve: ['80/tcp'] },
  },
);

const HAPROXY_LISTENER = `listen web
  bind ${VIP}:80
  option httpchk
  server rs1 10.61.0.21:80 check inter 1s
  server rs2 10.61.0.22:80 check inter 1s`;

it('responds once it is typed', async () => {
  const commands = `echo net.ipv4.ip_nonlocal_bind=1 >> /etc/sysctl.d/lvs.conf; sysctl -p /etc/sysctl.d/lvs.conf
    echo '${HAPROXY_LISTENER}' >> /etc/haproxy/haproxy.cfg
    echo '${renderVrrpPair(VIP, 'haproxy')}' > /etc/keepalived/keepalived.conf
    systemctl enable --now haproxy keepalived`;
  for (const node of DIRECTORS) await type(node, commands);
  await type('client', `timeout 30 sh -c 'until curl -sfm 1 ${VIP}; do sleep 1; done'`);
});

defineClockComparison({
  lab: LAB,
  nodes: DIRECTORS,
  minCommonFaults: 8,
  misconfiguration: {
    node: 'lb2',
    commands: 'iptables -A INPUT -p tcp --dport 80 -j DROP',
    steps: 'lb1 on lan is cut',
  },
});
