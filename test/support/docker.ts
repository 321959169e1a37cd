import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import Docker from 'dockerode';
import { afterAll, expect, inject, type RunnerTask } from 'vitest';
import { LABEL } from '../../src/core/model/docker-labels.ts';

export const docker = new Docker();

/** Names of the containers of a lab, or of all labs. */
export async function listLabContainerNames(lab?: string): Promise<string[]> {
  const containers = await docker.listContainers({
    all: true,
    filters: { label: [lab === undefined ? LABEL.lab : `${LABEL.lab}=${lab}`] },
  });
  return containers.map((c) => c.Names[0] ?? '').sort();
}

/** Runs a command in a named container directly through the engine, bypassing the CLI. */
export async function dockerExec(name: string, command: string[]): Promise<{ code: number; stdout: string }> {
  const exec = await docker.getContainer(name).exec({ Cmd: command, AttachStdout: true, AttachStderr: true });
  const stream = await exec.start({});
  const out = new PassThrough();
  docker.modem.demuxStream(stream, out, new PassThrough().resume());
  stream.once('end', () => out.end());
  let stdout = '';
  for await (const chunk of out) stdout += String(chunk);
  return { code: (await exec.inspect()).ExitCode ?? -1, stdout };
}

/** Returns whether a test, or any test in a suite, has failed. */
function hasFailed(task: Readonly<RunnerTask>): boolean {
  return task.result?.state === 'fail' || ('tasks' in task && task.tasks.some(hasFailed));
}

/**
 * Creates a temporary folder for a test file and asserts afterwards that its labs left no containers behind.
 *
 * `ownsLab` identifies the file's labs. Test files run concurrently, so each must use its own lab names; host-state.ts
 * checks the host as a whole at the end. If a test fails, the folder is retained with its reports and captures (see
 * temp-dir.ts).
 * @throws Error if one of the names was taken before the tests, so that no test or hook touches a developer's lab.
 */
export function setUpLabSuite(name: string, ownsLab: (lab: string) => boolean): string {
  const taken = inject('existingLabs')
    .filter((lab) => ownsLab(lab))
    .join(' ');
  if (taken) throw new Error(`these tests need the name of an existing lab; to free it, run \`lab down ${taken}\``);
  const folder = mkdtempSync(join(tmpdir(), `lvslab-${name}-`));
  // biome-ignore lint/correctness/noEmptyPattern: vitest parses this pattern to find fixtures, and none are needed
  afterAll(async ({}, file) => {
    if (!hasFailed(file)) rmSync(folder, { recursive: true, force: true });
    expect((await listLabContainerNames()).filter((c) => ownsLab(c.split('.')[1] ?? ''))).toEqual([]);
  });
  return folder;
}
