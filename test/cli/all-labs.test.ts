import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { readShardManifest } from '../../src/report/shards.ts';
import { runLab, runLabOk } from '../support/warm-lab.ts';

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-all-')));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const BUNDLED = readdirSync('labs').sort();
const env = { DOCKER_HOST: 'tcp://127.0.0.1:1', LAB_REGISTRY: '', LAB_IMAGE: '' };

function createProject(name: string, labs: readonly string[]): string {
  const project = join(folder, name);
  mkdirSync(project);
  for (const lab of labs) {
    const file = join(project, 'labs', lab, 'lab.yaml');
    cpSync('labs/dr-one-arm', join(file, '..'), { recursive: true });
    writeFileSync(file, readFileSync(file, 'utf8').replace(/^lab: .*/m, `lab: ${lab}`));
  }
  return project;
}

const empty = createProject('empty', []);
const project = createProject('project', ['db', 'web']);
/** Has a lab with the name of a bundled one. */
const hiding = createProject('hiding', ['vrrp']);

/** Returns the labs that `lab test` selects, without testing them. */
async function listSelected(cwd: string, flag: string, extraEnv = {}): Promise<readonly string[]> {
  // The last of so many shards is empty.
  const report = mkdtempSync(join(folder, 'report-'));
  await runLabOk(['test', flag, '--shard', '999/999', '--report', report], { cwd, env: { ...env, ...extraEnv } });
  return readShardManifest(report)?.all ?? [];
}

describe('lab test --all', () => {
  it("selects only the project's labs", async () => {
    expect(await listSelected(project, '--all')).toEqual(['db', 'web']);
    expect(await listSelected(project, '--all', { LAB_IMAGE: '1' })).toEqual(['db', 'web']);
  });

  it('fails in a project without labs, and says what to do', async () => {
    const { code, stderr } = await runLab(['test', '--all'], { cwd: empty, env });
    expect(code).toBe(2);
    expect(stderr).toContain(`--all found no labs in ${join(empty, 'labs')}`);
    expect(stderr).toMatch(/lab init.*lab test \.\/mine.*lab test --bundled/s);
  });

  it('selects the bundled labs in this repository, and in the lab image', async () => {
    expect(await listSelected(resolve(), '--all')).toEqual(BUNDLED);
    expect(await listSelected(empty, '--all', { LAB_IMAGE: '1' })).toEqual(BUNDLED);
  });

  it('selects the bundled labs for a cluster if the project has none', async () => {
    const { stderr } = await runLab(['test', '--all', '--on', 'kubernetes', '--dry-run'], { cwd: empty, env });
    expect(stderr).toMatch(/testing the bundled labs\n.*registry/s);
  });
});

describe('lab test --bundled', () => {
  it("selects the bundled labs and none of the project's", async () => {
    expect(await listSelected(project, '--bundled')).toEqual(BUNDLED);
    expect((await runLab(['test', '--bundled', 'web'], { cwd: project, env })).code).toBe(2);
  });

  it("selects a bundled lab that a project's lab hides", async () => {
    // Only the bundled vrrp has a fault.
    const args = ['test', '--bundled', '--grep', '^vrrp .*killed', '--shard', '2/2'];
    expect((await runLab(args, { cwd: hiding, env })).stdout).toContain('(1 in total)');
  });
});
