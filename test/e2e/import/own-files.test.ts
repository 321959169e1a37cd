/** Edits the user's files in a running lab. See also test/variants/own-files.ts. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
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
