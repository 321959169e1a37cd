/** Types the commands of a direct routing tutorial into blank nodes. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const LAB = 'by-hand';
const VIP = '10.45.0.100';
const KEEPALIVED_CONF = `vrrp_instance VI_1 {
  state MASTER
  interface eth0
  virtual_router_id 51
  advert_int 0.2
  version 3
  virtual_ipaddress {
    ${VIP}
  }
}
virtual_server ${VIP} 80 {
  lb_algo rr
  lb_kind DR
  protocol TCP
  real_server 10.45.0.21 80 {
  }
}`;

const folder = setUpLabSuite(LAB, (lab) => lab === LAB);
const type = (node: string, commands: string) => runLab(['exec', LAB, node, '--', 'bash', '-ec', commands]);
const readLog = async () => (await runLabOk(['logs', LAB, 'lb'])).stdout;

beforeAll(async () => {
  const nodes = {
    client: { kind: 'client', lan: '10.45.0.9' },
    lb: { kind: 'director', lan: '10.45.0.11', manual: true },
    blank: { kind: 'realserver', lan: '10.45.0.21', manual: true },
    web: { kind: 'realserver', lan: '10.45.0.22', serve: ['80/tcp'] },
  };
  await runLabOk(['up', writeLab(folder, { lab: LAB, segments: { lan: '10.45.0.0/24' }, nodes } as never)]);
});
afterAll(() => runLabOk(['down', LAB]));

it('builds a cluster with the package manager, systemctl and service', async () => {
  const server = `apt-get update; apt-get install -y nginx
    echo hello > /var/www/html/index.html
    service nginx start
    ip addr add ${VIP}/32 dev lo
    sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2`;
  const director = `yum install -y keepalived ipvsadm; command -v vi
    cat > /etc/keepalived/keepalived.conf <<EOF\n${KEEPALIVED_CONF}\nEOF
    systemctl enable --now keepalived; systemctl status keepalived`;
  expect(await type('blank', server)).toMatchObject({ code: 0 });
  expect(await type('lb', director)).toMatchObject({ code: 0 });
  await expect
    .poll(() => type('client', `curl -sm 1 ${VIP}`), { timeout: 20_000 })
    .toMatchObject({ stdout: 'hello\n' });
  expect(await readLog()).toContain('Entering MASTER STATE');
  expect(await type('lb', 'systemctl stop keepalived; systemctl is-active keepalived')).toMatchObject({ code: 3 });
});

it('logs the syslog messages of a daemon', async () => {
  await type('lb', 'logger -t mine started by hand');
  await expect.poll(readLog, { timeout: 10_000 }).toContain('mine: started by hand');
});

it("serves /var/www/html on a real server of the lab, and the lab's page elsewhere", async () => {
  const { stdout } = await type('web', 'echo hello > /var/www/html/index.html; curl -s localhost localhost/other');
  expect(stdout).toMatch(/^hello\n.*I am web/s);
});

it('says how to add a package, and a unit', async () => {
  expect(await type('blank', 'apt install -y haproxy')).toMatchObject({
    code: 100,
    stderr: expect.stringContaining('packages: [haproxy]'),
  });
  expect(await type('blank', 'systemctl start redis')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('`programs`'),
  });
});
