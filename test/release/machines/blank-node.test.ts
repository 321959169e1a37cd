/** A blank node on its default kernel looks and behaves like a machine. */
import { expect, it, vi } from 'vitest';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-machine';
const SERVER = '10.49.0.21';
const { type, saveAndRestart } = setUpTutorial(
  LAB,
  { lan: '10.49.0.0/24' },
  { client: { kind: 'client', lan: '10.49.0.9' }, rs: { kind: 'realserver', lan: SERVER, manual: true } },
);

const isServed = async () => (await runLab(['exec', LAB, 'client', '--', 'curl', '-sm', '2', SERVER])).code === 0;
const WAIT = { timeout: 120_000, interval: 500 };

it('runs User-Mode Linux, and shows only lo and its own interface', async () => {
  expect(await type('rs', 'cat /proc/cpuinfo')).toContain('User Mode Linux');
  expect(await type('rs', "ip -br address | cut -d ' ' -f 1")).toBe('lo\neth0\n');
});

it('loses its carrier with its link', async () => {
  await runLabOk(['fault', LAB, 'cut:rs']);
  expect(await type('rs', 'ip link show eth0')).toContain('NO-CARRIER');
  await runLabOk(['heal', LAB]);
  expect(await type('rs', 'ip link show eth0')).toContain('LOWER_UP');
});

it('gives a new file to the user who creates it', async () =>
  expect(await type('rs', 'useradd -m alice; sudo -u alice touch ~alice/file; stat -c %U ~alice/file')).toBe(
    'alice\n',
  ));

it('filters with ufw, also after a reboot', async () => {
  await type('rs', 'apt-get install -y nginx ufw');
  expect(await isServed()).toBe(true);
  await type('rs', 'ufw --force enable');
  expect(await isServed()).toBe(false);

  const readBootId = () => type('rs', 'systemctl is-system-running --quiet; cat /proc/sys/kernel/random/boot_id');
  const bootId = await readBootId();
  await runLab(['exec', LAB, 'rs', '--', 'reboot']);
  await vi.waitFor(async () => expect(await readBootId()).not.toBe(bootId), WAIT);
  expect(await isServed()).toBe(false);
  await type('rs', 'ufw allow 80/tcp');
  expect(await isServed()).toBe(true);
});

it('keeps the rules of ufw and the owner of a link in a saved lab', async () => {
  await type('rs', 'sudo -u alice ln -s file ~alice/link');
  await saveAndRestart();
  expect(await type('rs', 'stat -c %U ~alice/link')).toBe('alice\n');
  expect(await isServed()).toBe(true);
  await type('rs', 'ufw delete allow 80/tcp');
  expect(await isServed()).toBe(false);
  await type('rs', 'ufw disable');
});

it('filters with firewalld', async () => {
  await type('rs', 'apt-get install -y firewalld; systemctl start firewalld; firewall-cmd --state');
  expect(await isServed()).toBe(false);
  await type('rs', 'firewall-cmd --add-service=http');
  expect(await isServed()).toBe(true);
});

it('says which kernel has arptables', async () =>
  expect(await type('rs', '! arptables -A INPUT -j DROP 2>&1')).toContain('kernel: qemu'));
