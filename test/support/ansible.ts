import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const HAS_ANSIBLE = ['ansible-playbook', 'ssh', 'rsync'].every((name) => existsSync(`/usr/bin/${name}`));

/** Runs a program of Ansible or OpenSSH in a folder, which also takes Ansible's own files. */
export function runTool(cwd: string, program: string, ...args: readonly string[]) {
  const env = { ...process.env, ANSIBLE_HOME: join(cwd, '.ansible'), LC_ALL: 'C.UTF-8' };
  return new Promise<{ code: unknown; output: string }>((resolve) => {
    const child = execFile(program, args, { cwd, env }, (error, stdout, stderr) =>
      resolve({ code: error ? error.code : 0, output: stdout + stderr }),
    );
    child.stdin?.end();
  });
}
