/** Runs Ansible with a generated inventory, whose lab is down. Listeners on this machine stand for production. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { writeAccessFiles } from '../../../src/app/ansible/inventory.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { HAS_ANSIBLE, runTool } from '../../support/ansible.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';

const INIT = ['init', 'never-up', '--blank', '--dir', 'lab', '--inventory'];

async function generate(cwd: string, inventory: string) {
  await runLabOk([...INIT, inventory], { cwd });
  return writeAccessFiles(loadLab(join(cwd, 'lab')), () => undefined);
}

/** Counts the connections to a port and to a control socket, and closes them. */
async function startListeners() {
  let count = 0;
  const accept = (socket: Socket) => {
    count++;
    socket.destroy();
  };
  const socketPath = join(writeTempFiles({}), 's');
  const servers = [createServer(accept).listen(0, '127.0.0.1'), createServer(accept).listen(socketPath)] as const;
  await Promise.all(servers.map((server) => once(server, 'listening')));
  for (const server of servers) onTestFinished(() => void server.close());
  return { port: (servers[0].address() as AddressInfo).port, socketPath, getCount: () => count };
}

describe.skipIf(!HAS_ANSIBLE)('a generated inventory (needs ansible-core and rsync)', { timeout: 300_000 }, () => {
  it('reaches no host outside the lab', async () => {
    const { port, socketPath, getCount } = await startListeners();
    const target = { ansible_host: '127.0.0.1', ansible_ssh_host: '127.0.0.1', ansible_port: port };
    const variables = {
      direct: { ansible_ssh_extra_args: '' },
      jump: { ansible_ssh_common_args: `-o ProxyJump=127.0.0.1:${port}` },
      unproxied: { ansible_ssh_args: '-o ProxyCommand=none' },
      configured: { ansible_ssh_args: '-F own_config' },
      shared: { ansible_ssh_extra_args: `-S ${socketPath}` },
    };
    const tasks = [
      {},
      { delegate_to: 'unlisted' },
      { vars: { ansible_connection: 'paramiko' }, when: "'jump' in inventory_hostname" },
    ];
    const hostFiles = Object.entries(variables).map(([name, own]) => [
      `host_vars/${name}`,
      JSON.stringify({ ...target, ...own }),
    ]);
    const cwd = writeTempFiles({
      ...Object.fromEntries(hostFiles),
      'hosts.ini': `[lb]\n${Object.keys(variables).join('\n')}\n`,
      'group_vars/all': JSON.stringify({ ...target, ansible_ssh_extra_args: '' }),
      'group_vars/lb': JSON.stringify({ ansible_connection: 'smart', ansible_ssh_executable: '/usr/bin/ssh' }),
      'ansible.cfg': `[ssh_connection]\nssh_executable = /usr/bin/ssh\nssh_args = -o ControlPath=${socketPath}\n`,
      own_config: 'HostName 127.0.0.1\nProxyCommand none\n',
      'site.yml': JSON.stringify([
        {
          hosts: 'all',
          gather_facts: false,
          ignore_unreachable: true,
          ignore_errors: true,
          tasks: tasks.map((task) => ({ raw: 'true', ...task })),
        },
      ]),
    });
    const { inventory, sshConfig } = await generate(cwd, 'hosts.ini');
    const { output } = await runTool(cwd, 'ansible-playbook', '-i', inventory, 'site.yml');
    expect(output.match(/is not a blank node of the lab/g), output).toHaveLength(10);

    const programs = parse(readFileSync(inventory, 'utf8')).all.vars;
    const options = ['-o', 'ProxyCommand=none', '-o', `Port=${port}`];
    for (const [program, ...args] of [
      [programs.ansible_scp_executable, ...options, 'site.yml', '127.0.0.1:'],
      [programs.ansible_sftp_executable, ...options, '127.0.0.1'],
      [programs.ansible_rsync_path, `--rsh=/usr/bin/ssh ${options.join(' ')}`, 'site.yml', '127.0.0.1:'],
      ['ssh', '-F', sshConfig, '-p', String(port), '127.0.0.1'],
    ])
      expect((await runTool(cwd, program, ...args)).output).toContain('is not a blank node of the lab');
    expect(getCount()).toBe(0);

    await runTool(cwd, 'ansible-playbook', '-i', 'hosts.ini', 'site.yml');
    expect(getCount()).toBeGreaterThanOrEqual(10);
  });

  it('keeps the order of hosts and the types of variables, and links group_vars', async () => {
    const cwd = writeTempFiles({
      'prod/hosts.yml': 'lb:\n  hosts: { master: , backup: }\n  vars: { a: 2.0, b: "yes", c: !unsafe "{{ x }}" }\n',
      'prod/group_vars/lb.yml': 'd: linked\n',
    });
    const { inventory } = await generate(cwd, 'prod/hosts.yml');
    expect(readFileSync(inventory, 'utf8')).not.toContain('linked');
    const message = 'msg="{{ groups.lb[0] }} {{ a }} {{ b }} {{ c }} {{ d }}"';
    const { output } = await runTool(cwd, 'ansible', '-i', inventory, 'backup', '-m', 'debug', '-a', message);
    expect(output).toContain('master 2.0 yes {{ x }} linked');
  });

  it('is refused if host_vars choose another way to connect', async () => {
    const cwd = writeTempFiles({ 'hosts.ini': 'lb1\n', 'host_vars/lb1': 'ansible_connection: local\n' });
    const { code, stderr } = await runLab([...INIT, 'hosts.ini'], { cwd });
    expect(stderr).toContain('the host_vars of lb1 set ansible_connection');
    expect(code).toBe(2);
  });
});
