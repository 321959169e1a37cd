/** Reboots a NAT director and its server, into which everything was only typed. */
import { expect, it } from 'vitest';
import { runLab, runLabOk, spawnLab } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-reboot';
const VIP = '10.52.0.100';
const { type, expectVerdict } = setUpTutorial(
  LAB,
  { wan: '10.52.0.0/24', lan: '10.52.1.0/24' },
  {
    client: { kind: 'client', wan: '10.52.0.9' },
    lb: { kind: 'director', wan: '10.52.0.1', lan: '10.52.1.1', manual: true },
    rs: { kind: 'realserver', lan: '10.52.1.21', manual: true },
  },
);
const readBootId = () => type('rs', 'cat /proc/sys/kernel/random/boot_id');

it('names a forgotten gateway, although the server has a default route', async () => {
  await type('rs', 'echo typed | tee /tmp/note > /var/www/html/index.html; systemctl start nginx');
  await type(
    'lb',
    `sysctl net.ipv4.ip_forward=1; ip address add ${VIP}/24 dev eth0; iptables -A INPUT -p tcp --dport 23 -j DROP
    ipvsadm -A -t ${VIP}:80 -s rr; ipvsadm -a -t ${VIP}:80 -r 10.52.1.21 -m`,
  );
  await expectVerdict(1, /Diagnosis.*no route to 10\.52\.0\.9/s);
});

it('reports what did not last, brings it back, and passes', async () => {
  await type('rs', 'ip route add default via 10.52.1.1; ip address add 10.52.2.1/32 dev lo label lo:0; modprobe ipip');
  const { stdout } = await runLabOk(['test', LAB, '--grep', 'rebooted']);
  expect(stdout).toContain(
    `rebooted director: lb lost net.ipv4.ip_forward = 1, \`ip address add ${VIP}/24 dev eth0\`, the firewall rules and the IPVS table`,
  );
  expect(stdout).toMatch(/rebooted server: rs lost nginx \(not enabled\).*ip route add default via 10\.52\.1\.1/);
  await type('lb', 'iptables -C INPUT -p tcp --dport 23 -j DROP');
});

it('fails for that with --strict', async () => {
  const { code, stdout } = await runLab(['test', LAB, '--strict', '--grep', 'rebooted server']);
  expect(stdout).toMatch(/FAIL reboot\.persists.*rs lost nginx/s);
  expect(stdout).not.toContain('No cause');
  expect(code).toBe(1);
});

it('loses nothing if the test is killed during a reboot', async () => {
  const bootId = await readBootId();
  const { child, done } = spawnLab(['test', LAB, '--grep', 'rebooted server']);
  await expect.poll(readBootId, { timeout: 300_000, interval: 2000 }).not.toBe(bootId);
  child.kill('SIGKILL');
  await done;
  expect((await runLab(['down', LAB])).stderr).toContain('before a test rebooted it');
  await runLabOk(['heal', LAB]);
  expect(await type('rs', 'cat /tmp/note')).toBe('typed\n');
  expect(await type('client', `curl -sm 5 ${VIP}`)).toBe('typed\n');
});

it('spares a node that it could not restore, and says so', async () => {
  await type('rs', 'ip netns add own');
  const bootId = await readBootId();
  const { stdout } = await runLabOk(['test', LAB, '--grep', 'rebooted server']);
  expect(stdout).toContain('not rebooted: rs would not get back network namespaces');
  expect(await readBootId()).toBe(bootId);
});

it('does not enable a keepalived that was installed with yum', async () => {
  const install = 'yum install -y keepalived >&2; systemctl is-enabled keepalived || true';
  expect(await type('lb', install)).toBe('disabled\n');
  expect(await type('lb', `systemctl enable keepalived; ${install}`)).toBe('enabled\n');
});
