/** Tests clusters that have a folder for each host, and ldirectord. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import {
  DR_HOSTS,
  type Files,
  NAT_HOSTS,
  PROXY_HOSTS,
  TWO_ROLE_HOSTS,
  writeFiles,
} from '../../support/host-folders.ts';

const folder = setUpLabSuite('hosts', (lab) => lab.startsWith('hosts-'));
const env = { XDG_STATE_HOME: join(folder, 'state') };
const TIMEOUT = { timeout: 600_000 };

const VIP_HOOK = `auto lo\niface lo inet loopback\n  up ip address add 10.7.0.100/32 dev "$IFACE" label 'lo:vip'\n`;

async function runTest(name: string, files: Files, ...args: string[]) {
  const cwd = writeFiles(join(folder, `hosts-${name}`), files);
  const { code, stdout, stderr } = await runLab(['test', ...args, '--bail'], { cwd, env });
  return { code, output: stdout + stderr };
}

it.each([
  ['dr', { ...DR_HOSTS, 'web1/etc/network/interfaces.d/vip': VIP_HOOK }, 0, /PASSED/],
  ['nat', NAT_HOSTS, 0, /PASSED/],
  ['proxy', PROXY_HOSTS, 0, /PASSED/],
  ['two-roles', TWO_ROLE_HOSTS, 0, /a director and server/],
  ['no-vip', { ...DR_HOSTS, 'web1/etc/network/interfaces.d/vip': undefined }, 1, /Diagnosis.*web1/],
  ['no-arp', { ...DR_HOSTS, 'web2/etc/sysctl.conf': undefined }, 1, /Diagnosis.*web2/],
  ['no-forwarding', { ...NAT_HOSTS, 'lb/etc/sysctl.d/forward.conf': undefined }, 1, /Diagnosis.*forward/],
])('the folders of %s', TIMEOUT, async (name, files, code, pattern) => {
  const result = await runTest(name, files, '.', '--grep', 'forwards traffic|when lb1 is killed|after lb is killed');
  expect(result).toEqual({ code, output: expect.stringMatching(pattern) });
});

it.each([
  ['scheduler=rr', 0, /when rs1 is killed .*limit 6.00 s/],
  ['schedular=rr', 1, /ldirectord.cf:6 has `schedular=rr`/],
  ['checkport=22', 1, /FAIL health.removed/],
])('ldirectord with %s', TIMEOUT, async (line, code, pattern) => {
  const service = [
    'virtual=10.7.0.100:80',
    'real=10.7.0.21:80 gate',
    'real=10.7.0.22:80 gate',
    'checktype=connect',
    line,
  ];
  const files = { 'ldirectord.cf': `checkinterval=1\n${service.join('\n\t')}\n` };
  const result = await runTest(line.replace(/=.*/, ''), files, 'ldirectord.cf');
  expect(result).toEqual({ code, output: expect.stringMatching(pattern) });
});
