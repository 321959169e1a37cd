import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { readFnatLabFile, runLab, runLabOk, testLabFiles, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const PASSING = 'last-passing';
const FAILING = 'last-failing';
const folder = setUpLabSuite('last-report', (name) => [PASSING, FAILING].includes(name));
const options = { cwd: folder, env: { XDG_STATE_HOME: join(folder, 'state') } };

function addLab(lab: string, command: string): void {
  const { nodes, segments } = readFnatLabFile();
  const scenario = [{ run: { on: 'client', command } }];
  const file = { lab, segments, nodes: { client: nodes['client'] ?? {} }, services: {}, vrrp: {}, scenario };
  writeLab(join(folder, 'labs'), file);
}

/** Runs `lab report open`, and returns the report's folder with the labs or runs in it. */
async function openLastReport(): Promise<{ readonly report: string; readonly subfolders: readonly string[] }> {
  const page = fileURLToPath((await runLabOk(['report', 'open'], options)).stdout.trim());
  expect(readFileSync(page, 'utf8')).toContain('<title>lvslab test report</title>');
  const entries = readdirSync(dirname(page), { withFileTypes: true });
  return { report: dirname(page), subfolders: entries.filter((e) => e.isDirectory()).map((e) => e.name) };
}

it("tests only the project's labs with --all, and opens the report of each last run", async () => {
  addLab(PASSING, 'true');
  addLab(FAILING, 'false');
  expect((await runLab(['test', '--all', '--jobs', '1'], options)).code).toBe(1);
  const all = await openLastReport();
  expect(all.subfolders).toEqual([FAILING, PASSING]);

  await runLabOk(['test', PASSING, '--repeat', '2'], options);
  expect((await openLastReport()).subfolders).toEqual(['run-2']);

  const { stdout } = await runLabOk(['test', PASSING, '--verbose'], options);
  expect(stdout).toContain(`report: ${(await openLastReport()).report}\n`);

  await runLabOk(['test', PASSING, '--report', 'mine'], options);
  expect((await openLastReport()).report).toBe(join(folder, 'mine'));
});

it('stops after the first step with a failed check, with --bail', async () => {
  const scenario = ['true', 'false', 'true'].map((command) => ({ run: { on: 'client', command } }));
  const nodes = { client: { kind: 'client', lan: '10.0.0.1' } };
  const path = writeLab(folder, { lab: FAILING, segments: { lan: '10.0.0.0/24' }, nodes, scenario } as never);
  const getVerdicts = async (...flags: string[]) =>
    (await testLabFiles([path, ...flags], folder))[0]?.results.map((r) => r.verdict);
  expect(await getVerdicts()).toEqual(['passed', 'failed', 'passed']);
  expect(await getVerdicts('--bail')).toEqual(['passed', 'failed']);
});
