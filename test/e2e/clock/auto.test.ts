import { chmodSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Report } from '../../../src/verify/results/history.ts';
import { copyBundledLab, type LabFile, runLab, spawnLab, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const PREFIX = 'auto-';
const VIP = '10.7.0.100';
const folder = setUpLabSuite('clock-auto', (lab) => lab.startsWith(PREFIX));

/** Writes a lab with one director. `rs1` has additional keys of that node. */
function writeDirector(name: string, scenario: readonly unknown[], rs1: object = {}, files = {}): string {
  const nodes = {
    client: { kind: 'client', lan: '10.7.0.48' },
    lb: { kind: 'director', lan: '10.7.0.11' },
    rs1: { kind: 'realserver', lan: '10.7.0.21', ...rs1 },
    rs2: { kind: 'realserver', lan: '10.7.0.22' },
  };
  const services = { web: { vip: VIP, port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 } } };
  const lab = { lab: PREFIX + name, segments: { lan: '10.7.0.0/24' }, nodes, services, scenario };
  return writeLab(folder, lab as unknown as LabFile, files);
}

async function testLab(path: string, ...flags: readonly string[]) {
  const { code, stdout, stderr } = await runLab(['test', path, '--json', '--report', `${path}-report`, ...flags]);
  return { code, stderr, report: JSON.parse(stdout || '{}') as Report };
}

describe('a firewall rule in virtual time', () => {
  it('of a notify script breaks the failover', async () => {
    const renderConf = (priority: number, notify = '') =>
      `global_defs {\n  script_user root\n}\nvrrp_instance VI {\n  interface eth0\n  virtual_router_id 7\n  version 3\n  advert_int 0.5\n  priority ${priority}\n  virtual_ipaddress {\n    ${VIP}/24\n  }\n  ${notify}\n}\n`;
    const director = { kind: 'director', nginx: './nginx.conf' };
    const script = { '/etc/keepalived/master.sh': './master.sh' };
    const nodes = {
      client: { kind: 'client', lan: '10.7.0.48' },
      lb1: { ...director, lan: '10.7.0.11', keepalived: './lb1.conf' },
      lb2: { ...director, lan: '10.7.0.12', keepalived: './lb2.conf', files: script },
      rs1: { kind: 'host', lan: '10.7.0.21' },
    };
    const scenario = [{ fault: 'kill:lb1' }];
    const lab = { lab: `${PREFIX}notify`, segments: { lan: '10.7.0.0/24' }, nodes, scenario };
    const path = writeLab(folder, lab as unknown as LabFile, {
      'lb1.conf': renderConf(100),
      'lb2.conf': renderConf(90, 'notify_master /etc/keepalived/master.sh'),
      'nginx.conf': 'server {\n  listen 80;\n  location / {\n    proxy_pass http://10.7.0.21;\n  }\n}\n',
      'master.sh': `#!/bin/sh\niptables -A INPUT -d ${VIP} -p tcp -j DROP\nexit 0\n`,
    });
    chmodSync(join(dirname(path), 'master.sh'), 0o755);
    const { code, stderr, report } = await testLab(path);
    expect(report.virtualTime, stderr).toBeDefined();
    expect(report.diagnoses[0]?.summary).toContain('-j DROP');
    expect(code).toBe(1);
  });

  it.each([
    `iptables -A INPUT -d ${VIP} -j DROP`,
    `nft 'table ip t { chain c { type filter hook input priority 0; ip daddr ${VIP} drop; }; }'`,
    `ipvsadm -E -t ${VIP}:80 -s twos && ipvsadm -C`,
  ])('starts the lab again with the modules, although the failure of `%s` is ignored', async (command) => {
    const path = writeDirector('ipvs', [
      { run: { on: 'lb', command: `${command} || true` } },
      { check: { responds: 'web' } },
    ]);
    const { code, stdout, stderr } = await runLab([
      'test',
      path,
      '--clock',
      'virtual',
      '--verbose',
      '--report',
      `${path}-report`,
    ]);
    expect(stdout, stderr).toMatch(/has only with extra modules.*FAILED expect\.responds.*of virtual time/s);
    expect(code).toBe(1);
  });
});

describe('a program that asks for something that User-Mode Linux lacks', () => {
  const killSockets = 'ss -K -t state established sport = :80 > /dev/null 2>&1';

  it('makes the default clock repeat the lab in real time, where it breaks the connections', async () => {
    const programs = { reap: { command: `while sleep 1; do ${killSockets}; done` } };
    const { code, stderr, report } = await testLab(writeDirector('reaper', [{ idle: { for: '3s' } }], { programs }));
    expect(report.realTimeReason, stderr).toMatch(/^ss on rs1 asked for socket destruction/);
    expect(report.results).toContainEqual(expect.objectContaining({ id: 'service.idle', verdict: 'failed' }));
    expect(code).toBe(1);
  });

  it('ends a test in real time too, on a node with a kernel of its own', async () => {
    const programs = { reap: { command: `while sleep 1; do ${killSockets}; done` } };
    const path = writeDirector('own-kernel', [{ idle: { for: '3s' } }], { programs, kernel: 'uml' });
    expect(await testLab(path, '--clock', 'real')).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/ss on rs1 asked for socket destruction.*kernel: qemu/s),
    });
  });

  it('is not keepalived 2.1.5, unless its file tracks a process', async () => {
    const path = copyBundledLab('dr-keepalived', folder, PREFIX);
    const { code, stderr, report } = await testLab(path, '--keepalived', '2.1.5');
    expect(report.virtualTime, stderr).toBeDefined();
    expect(code).toBe(0);
  }, 600_000);

  it('does not let real time pass a lab that had already failed', async () => {
    const path = writeDirector('disagree', [
      { run: { on: 'client', command: '! grep -q "User Mode Linux" /proc/cpuinfo' } },
      { run: { on: 'client', command: 'arptables -A INPUT -j ACCEPT || true' } },
    ]);
    expect(await testLab(path)).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('run client had failed in virtual time'),
    });
  });

  it.each([
    ['arptables -A INPUT -j DROP', 'on lb asked for'],
    ['iptables-legacy -L', 'iptables-legacy on lb asked for legacy iptables'],
  ])('ends a test with --clock virtual, although the failure of `%s` is ignored', async (command, message) => {
    const path = writeDirector('refused', [{ run: { on: 'lb', command: `${command} || true` } }]);
    expect(await testLab(path, '--clock', 'virtual')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(message),
    });
  });

  it('includes a sysctl of the whole kernel, although its error is hidden', async () => {
    const setup = 'sysctl -w net.ipv4.neigh.default.gc_thresh3=777 2> /dev/null\nexit 0\n';
    const scenario = [{ run: { on: 'rs1', command: 'grep -qx 777 /proc/sys/net/ipv4/neigh/default/gc_thresh3' } }];
    const path = writeDirector('global', scenario, { setup: './setup.sh' }, { 'setup.sh': setup });
    const { code, stderr, report } = await testLab(path);
    expect(code, stderr).toBe(0);
    expect(report.virtualTime).toBeUndefined();
  });

  it('includes a sysctl of netfilter that a setup script misses', async () => {
    const setup = 'sysctl -w net.bridge.bridge-nf-call-iptables=1 && iptables -P INPUT DROP\nexit 0\n';
    const path = writeDirector('sysctl', [{ contract: 'web' }], { setup: './setup.sh' }, { 'setup.sh': setup });
    expect(await testLab(path, '--clock', 'virtual')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('a program on rs1 asked for a sysctl of netfilter'),
    });
  });
});

describe('a change of 150 ms that nothing logs, long after the last event', () => {
  const server = `-t ${VIP}:80 -r 10.7.0.21 -g`;
  it.each([
    ['service.available', `ip addr del ${VIP}/32 dev eth0`, `ip addr add ${VIP}/32 dev eth0`],
    ['cluster.stable', `ipvsadm -e ${server} -w 0`, `ipvsadm -e ${server} -w 1`],
  ])('fails %s at every moment', async (id, change, undo) => {
    const scenario = [4, 20.13, 50.26].map((seconds) => ({
      run: { on: 'lb', command: `sleep ${seconds}; ${change}; sleep 0.15; ${undo}; sleep 1`, within: '60s' },
    }));
    const { stderr, report } = await testLab(writeDirector('brief', scenario));
    const verdicts = report.results.flatMap((result) => (result.id === id ? result.verdict : []));
    expect(verdicts, stderr).toEqual(['failed', 'failed', 'failed']);
    expect(report.virtualTime).toBeDefined();
  });
});

it('shows the time that a script takes between two of its commands', async () => {
  const work = 'for i in $(seq 100); do ip address > /dev/null; done';
  const command = `ip addr del ${VIP}/32 dev eth0; ${work}; ip addr add ${VIP}/32 dev eth0; sleep 2`;
  const { stderr, report } = await testLab(writeDirector('work', [{ run: { on: 'lb', command } }]));
  expect(report.results.find(({ id }) => id === 'service.available')?.verdict, stderr).toBe('failed');
  expect(report.virtualTime).toBeDefined();
});

it('keeps the cause of a failed step when the run is interrupted', async () => {
  const scenario = [{ contract: 'web' }, { run: { on: 'client', command: 'sleep 50' } }];
  const path = writeDirector('interrupted', scenario, { sysctls: { 'net.ipv4.conf.all.arp_ignore': 0 } });
  const { child, done } = spawnLab(['test', path, '--verbose', '--report', join(folder, 'interrupted')]);
  child.stdout?.on('data', (chunk) => String(chunk).includes('[2/2]') && child.kill('SIGINT'));
  const { code, stdout } = await done;
  expect(stdout).toMatch(/^\[1\/2\] web forwards.*^Diagnosis of [^\n]*On rs1, [^\n]*arp_ignore/ms);
  expect(code).toBe(130);
});
