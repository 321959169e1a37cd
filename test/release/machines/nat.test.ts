/** Types a NAT director with a firewall into a blank node on QEMU, and Red Hat's commands into its server. */
import { expect, it } from 'vitest';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-nat';
const VIP = '10.46.0.100';
const NODES = {
  client: { kind: 'client', wan: '10.46.0.9' },
  lb: { kind: 'director', wan: '10.46.0.1', lan: '10.46.1.1', manual: true, kernel: 'qemu' },
  rs: { kind: 'realserver', lan: '10.46.1.21', manual: true },
};
const { up, type, saveAndRestart, expectVerdict } = setUpTutorial(
  LAB,
  { wan: '10.46.0.0/24', lan: '10.46.1.0/24' },
  NODES,
);

it('has the usual tools, and every file of its packages', async () => {
  await type(
    'rs',
    'sudo true; vim --version; wget --version; python3 -V; perldoc -l Pod::Usage; ip link add d0 type dummy',
  );
  expect(await type('rs', 'repoquery --requires httpd')).toMatch(/^Depends: apache2-bin/m);
  expect(await type('rs', '! repoquery --whatrequires httpd 2>&1')).toContain('no equivalent');
  const missing = await type(
    'rs',
    `cd /var/lib/dpkg/info; perl -lne 'print unless lstat or m{^/usr/share/(doc|man|info|locale|lintian)/}' *.list`,
  );
  expect(missing).toBe('');
});

it('has arptables on QEMU', () => type('lb', 'arptables -A INPUT -d 10.46.0.200 -j DROP; arptables -F'));

it('reaches no host but the mirror', async () => {
  const command =
    "nsenter --net=/run/lab/management curl -so /dev/null -w '%{http_code}' -x 169.254.77.1:3142 http://localhost/";
  expect(await type('rs', command)).toBe('403');
  // Its default route leads nowhere, and so cannot stand in for the director.
  expect(await type('rs', 'ip route show default')).toContain('via 10.46.1.0 ');
});

it('keeps the typed work when a service is declared, and refuses to recreate its node', async () => {
  expect(await type('rs', 'yum install -y httpd.x86_64 >&2; systemctl is-active httpd || true')).toBe('inactive\n');
  await type(
    'rs',
    'echo typed > /var/www/html/index.html; systemctl enable --now httpd; route add default gw 10.46.1.1',
  );
  await type(
    'lb',
    `echo 1 > /proc/sys/net/ipv4/ip_forward; ip address add ${VIP}/24 dev eth0
    iptables -A INPUT -p tcp --dport 23 -j DROP
    ipvsadm -A -t ${VIP}:80 -s rr; ipvsadm -a -t ${VIP}:80 -r 10.46.1.21 -m`,
  );
  const routed = { ...NODES, rs: { ...NODES.rs, sysctls: { 'net.ipv4.ip_forward': 1 } } };
  expect(await up({ nodes: routed })).toMatchObject({ code: 2, stderr: expect.stringContaining('unsaved work on rs') });
  expect(await up({ services: { web: { vip: VIP, port: 80, mode: 'nat', reals: { rs: 1 } } } })).toMatchObject({
    code: 0,
  });
  expect(await type('client', `curl -sm 5 ${VIP}`)).toBe('typed\n');
  expect(await up()).toMatchObject({ code: 0 });
});

it('reproduces the saved cluster', async () => {
  await saveAndRestart();
  await type('lb', 'iptables -C INPUT -p tcp --dport 23 -j DROP');
  await type('rs', 'systemctl is-enabled apache2; ip link show d0');
  await expectVerdict(0, /passed nat\./);
});
