/** Edits the user's files in a running lab, and renders them with Ansible. See also test/variants/own-files.ts. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG, writeOwnFiles } from '../../support/own-files.ts';

const folder = setUpLabSuite('own-files', (lab) => lab.startsWith('own-'));
const env = { XDG_STATE_HOME: join(folder, 'state') };
const TIMEOUT = { timeout: 600_000 };

function writeFiles(name: string, files: Files): { cwd: string; configs: readonly string[] } {
  const cwd = join(folder, `own-${name}`);
  mkdirSync(cwd);
  return { cwd, configs: writeOwnFiles(cwd, files) };
}

it('reloads a proxy in place after an edit', TIMEOUT, async () => {
  const { cwd, configs } = writeFiles('edit', { 'haproxy.cfg': HAPROXY_CFG });
  const args = ['up', ...configs, '--name', 'own-edit'];
  await runLabOk(args, { cwd, env });
  writeFileSync(join(cwd, 'haproxy.cfg'), `${HAPROXY_CFG}  http-response set-header X-Edited yes\n`);
  expect((await runLabOk(args, { cwd, env })).stderr).toContain('lb1: reload haproxy');
  expect((await runLabOk(['exec', 'own-edit', 'client', '--', 'curl', '-si', '192.0.2.10'])).stdout).toMatch(
    /x-edited/i,
  );
  await runLabOk(['down', 'own-edit']);
});

describe
  .skipIf(!existsSync('/usr/bin/ansible-playbook'))
  .concurrent('examples/ansible (needs ansible-core)', TIMEOUT, () => {
    const runPlaybook = (name: string, playbook: string, ...args: readonly string[]) => {
      const cwd = join(folder, `own-${name}`);
      cpSync('examples/ansible', cwd, { recursive: true });
      const options = {
        cwd,
        env: {
          ...process.env,
          ...env,
          ANSIBLE_HOME: join(cwd, 'home'),
          ANSIBLE_REMOTE_TMP: join(cwd, 'home'),
          LC_ALL: 'C.UTF-8',
        },
      };
      const extra = JSON.stringify({ lab: `${process.execPath} ${resolve('bin/lab')}` });
      return promisify(execFile)(
        'ansible-playbook',
        ['-i', 'inventory.yaml', playbook, '-e', extra, ...args],
        options,
      ).then(() => cwd);
    };

    it('renders the templates and tests them', async () => {
      const cwd = await runPlaybook('ansible', 'test.yaml');
      expect(readFileSync(join(cwd, 'report', 'junit.xml'), 'utf8')).toContain('haproxy on lb1 hangs');
    });

    it('collects the files of a host, and imports them', async () => {
      const source = writeFiles('host-files', { 'keepalived.conf': renderVirtualServer('lb_kind NAT') }).cwd;
      const cwd = await runPlaybook(
        'collect',
        'collect.yaml',
        '-c',
        'local',
        '-l',
        'lb1,localhost',
        '-e',
        JSON.stringify({ config_folders: [source] }),
      );
      expect(readFileSync(join(cwd, 'collected', 'lab.yaml'), 'utf8')).toMatch(
        /keepalived: \.\/lb1\/.*keepalived\.conf/,
      );
    });
  });
