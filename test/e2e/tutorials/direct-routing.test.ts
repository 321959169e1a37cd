/** Types a keepalived pair with one direct and one tunnelled real server into blank nodes. */

import { expect, it } from 'vitest';
import { Lab } from '../../../src/app/library/index.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-dr';
const VIP = '10.45.0.100';
const renderServer = (address: string, method: string) => `real_server ${address} 80 {
    lvs_method ${method}
    TCP_CHECK {
      connect_timeout 3
    }
  }`;
const renderConf = (priority: number) => `vrrp_instance VI_1 {
  interface eth0
  virtual_router_id 51
  priority ${priority}
  virtual_ipaddress {
    ${VIP}
  }
}
virtual_server ${VIP} 80 {
  delay_loop 2
  lb_algo rr
  protocol TCP
  ${renderServer('10.45.0.21', 'DR')}
  ${renderServer('10.45.0.22', 'TUN')}
}`;

const { type, saveAndRestart, expectVerdict } = setUpTutorial(
  LAB,
  { lan: '10.45.0.0/24' },
  {
    client: { kind: 'client', lan: '10.45.0.9' },
    lb1: { kind: 'director', lan: '10.45.0.11', manual: true },
    lb2: { kind: 'director', lan: '10.45.0.12', manual: true },
    rs1: { kind: 'realserver', lan: '10.45.0.21', manual: true },
    rs2: { kind: 'realserver', lan: '10.45.0.22', manual: true },
  },
);

it('reproduces the saved cluster, which survives every fault', async () => {
  const server = `hostname > /var/www/html/index.html
    printf 'net.ipv4.conf.all.arp_%s\\n' ignore=1 announce=2 >> /etc/sysctl.d/lvs.conf; sysctl -p /etc/sysctl.d/lvs.conf`;
  await type('rs1', `sudo apt install -y nginx; ${server}; ifconfig lo:0 ${VIP} netmask 255.255.255.255`);
  await type('rs2', `service nginx start; ${server}; modprobe ipip; ifconfig tunl0 ${VIP} netmask 255.255.255.255 up`);
  for (const [node, priority] of Object.entries({ lb1: 150, lb2: 100 }))
    await type(
      node,
      `echo '${renderConf(priority)}' > /etc/keepalived/keepalived.conf
      printf '[Service]\\nRestart=always\\n' | systemctl edit --stdin keepalived; systemctl enable --now keepalived`,
    );
  await expect.poll(() => type('client', `curl -sm 1 ${VIP}`), { timeout: 30_000 }).toBe('rs2\n');
  expect(await runLab(['down', LAB])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('unsaved work on lb1'),
  });
  const lab = await Lab.running(LAB);
  await expect(lab.down().finally(() => lab[Symbol.asyncDispose]())).rejects.toThrow('unsaved work on lb1');
  await saveAndRestart();
  await expectVerdict(
    0,
    /passed dr\.source/,
    /passed tun\./,
    /nginx on rs2 is stopped/,
    /lb1 is killed: lb2 takes over/,
    /keepalived on lb1 crashes/,
    /rs2 lost .*ip address add 10.45.0.100\/32 dev tunl0.*nginx \(not enabled\)/,
  );
});

it('names the server whose errors a TCP check does not notice', async () => {
  await type('rs2', 'rm /var/www/html/*');
  await expectVerdict(1, /Diagnosis.*rs2.*403/s);
});

it('reboots a killed node: enabled units start, and only files stay', async () => {
  await type('rs1', 'echo edited > /var/www/html/index.html; hostnamectl set-hostname web1');
  await runLabOk(['fault', LAB, 'kill:rs1']);
  await runLabOk(['heal', LAB]);
  expect(await type('rs1', 'hostname; curl -s localhost; sysctl -n net.ipv4.conf.all.arp_announce')).toBe(
    'web1\nedited\n2\n',
  );
  expect(await type('rs1', 'ip address')).not.toContain(VIP);
  expect((await runLabOk(['logs', LAB, 'rs1'])).stdout).toContain('Started nginx.service');
});
