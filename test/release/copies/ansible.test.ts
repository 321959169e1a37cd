/** Follows the README of examples/ansible. */
import { cpSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import type { Report } from '../../../src/verify/results/history.ts';
import { HAS_ANSIBLE, runTool } from '../../support/ansible.ts';
import { defineClockComparison } from '../../support/both-clocks.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const LAB = 'played';
const INVENTORY = `labs/${LAB}/inventory.yml`;
const SSH_CONFIG = `labs/${LAB}/ssh_config`;
const cwd = setUpLabSuite(LAB, (name) => name === LAB);

async function runOk(program: string, ...args: readonly string[]): Promise<string> {
  const { code, output } = await runTool(cwd, program, ...args);
  expect(code, output).toBe(0);
  return output;
}

describe.skipIf(!HAS_ANSIBLE)('examples/ansible (needs ansible-core and rsync)', { timeout: 900_000 }, () => {
  afterAll(async () => void (await runLab(['down', LAB, '--force'])));

  it('sets up a cluster that fails over, and loses nothing in a reboot', async () => {
    cpSync('examples/ansible', cwd, { recursive: true });
    await runLabOk(['init', LAB, '--blank', '--inventory', 'hosts.ini'], { cwd });
    await runLabOk(['up', LAB], { cwd });
    await runOk('ansible-playbook', '-i', INVENTORY, 'site.yml');
    const flags = ['--strict', '--json', '--grep', 'when lb1 is killed|rebooted'];
    const { stdout } = await runLabOk(['test', LAB, ...flags], { cwd });
    const { results } = JSON.parse(stdout) as Report;
    const passedSteps = results.filter(({ verdict }) => verdict === 'passed').map(({ step }) => step);
    expect(passedSteps.join('\n')).toMatch(/lb2 takes over.*a rebooted director.*a rebooted server/s);
  });

  it('copies files with scp and rsync, and opens no port', async () => {
    await runOk('scp', '-F', SSH_CONFIG, 'hosts.ini', 'lb2.example.org:');
    await runOk('rsync', '-e', `ssh -F ${SSH_CONFIG}`, 'site.yml', '192.0.2.12:');
    expect(await runOk('ssh', '-F', SSH_CONFIG, 'lb2', 'ls; ss -Hltn')).toBe('hosts.ini\nsite.yml\n');
  });

  it('supports the reboot module', async () =>
    expect(await runOk('ansible', '-i', INVENTORY, 'lb2*', '-bm', 'reboot')).toContain('"rebooted": true'));

  defineClockComparison({
    lab: LAB,
    nodes: ['lb1', 'lb2', 'web1', 'web2'],
    minCommonFaults: 8,
    misconfiguration: { node: 'web2', commands: 'ip address flush dev lo to 192.0.2.0/24', steps: 'forwards' },
  });
});
