import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runLab, runLabOk, spawnLab } from '../../support/cli.ts';
import { findInReport } from '../../support/decode-report.ts';
import { docker } from '../../support/docker.ts';
import { writeFiles } from '../../support/host-folders.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';

const FILES = ['lb1/keepalived.conf', 'lb2/keepalived.conf'];
const POLLING = { timeout: 120_000, interval: 200 };

/** Lists the containers of the labs whose names begin with a text. */
async function listContainers(prefix: string): Promise<readonly string[]> {
  const containers = await docker.listContainers({ all: true, filters: { name: [`lvslab.${prefix}`] } });
  return containers.flatMap(({ Names }) => Names);
}

/** Runs `lab test` in a folder, and kills it as soon as a container exists. */
async function killTest(cwd: string, args: readonly string[], container: string): Promise<void> {
  const { child, done } = spawnLab(['test', ...FILES, ...args], { cwd });
  try {
    await expect.poll(() => listContainers(container), POLLING).not.toEqual([]);
  } finally {
    child.kill('SIGKILL');
    await done;
  }
}

function copyPair(): string {
  const folder = writeTempFiles({});
  cpSync('docs/examples/pair', folder, { recursive: true });
  return folder;
}

it('leaves neither the pass of an earlier run nor its lab', async () => {
  const name = `killed-${process.pid}`;
  onTestFinished(async () => void (await runLab(['down', name])));
  const cwd = copyPair();
  const args = ['--name', name, '--grep', 'forwards', '--report', 'out'];
  await runLabOk(['test', ...FILES, ...args], { cwd });
  await runLabOk(['report', 'merge', 'out', '--out', 'first'], { cwd });

  await killTest(cwd, [...args, '--clock', 'real'], `${name}.lb1`);
  expect(findInReport(join(cwd, 'out'), /"verdict": ?"passed"/)).toEqual([]);
  const merged = await runLab(['report', 'merge', 'out', '--out', 'second'], { cwd });
  expect(merged).toMatchObject({ code: 3, stdout: expect.stringContaining('the run is incomplete') });
  await expect.poll(() => listContainers(name), POLLING).toEqual([]);
});

it('leaves no lab that runs the scripts of --since', async () => {
  const name = `since-${process.pid}`;
  onTestFinished(async () => void (await runLab(['down', `${name}-old-scripts`])));
  const [old, current] = [copyPair(), copyPair()];
  for (const folder of [old, current])
    for (const file of FILES) {
      // The folder in the script keeps its observation out of the cache.
      writeFiles(folder, { [file.replace('keepalived.conf', 'notify.sh')]: `#!/bin/sh\n: ${folder}\n` });
      const text = readFileSync(join(folder, file), 'utf8');
      writeFileSync(join(folder, file), text.replace('priority', 'notify /etc/keepalived/notify.sh\n  priority'));
    }
  await killTest(current, ['--name', name, '--since', old, '--jobs', '1'], `${name}-old-scripts.lb1`);
  await expect.poll(() => listContainers(name), POLLING).toEqual([]);
});
