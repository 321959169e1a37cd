import { execFileSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { LABEL } from '../../src/core/model/docker-labels.ts';
import { docker } from './docker.ts';
import { failRunOnError } from './teardown.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** The labs that the engine had before the tests. */
    existingLabs: string[];
  }
}

/** Captures what the tests must leave unchanged: containers, volumes, links and the host's network sysctls. */
async function snapshotHostState(): Promise<readonly string[]> {
  const readLines = (command: string, args: string[]) =>
    execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] })
      .trim()
      .split('\n');
  const containers = await docker.listContainers({ all: true });
  const { Volumes: volumes } = await docker.listVolumes();
  const links = readLines('ip', ['-o', 'link', 'show']).map((line) => line.replace(/^\d+: ([^:@]+).*/, '$1'));
  const sysctls = readLines('sysctl', ['-a', '--pattern', '^net\\.(ipv4|ipv6)\\.(ip_forward|conf|vs)']);
  return [
    ...containers.map(({ Names }) => `container ${Names[0]}`),
    ...volumes.map(({ Name }) => `volume ${Name}`),
    ...links.map((name) => `link ${name}`),
    ...sysctls.map((setting) => `sysctl ${setting}`),
  ];
}

/** Lists images with custom programs. Test files may share these, so those that tests build are removed at the end. */
async function listCustomImages(): Promise<readonly string[]> {
  return (await docker.listImages({ filters: { reference: ['lvslab/keepalived', 'lvslab/frr'] } })).map((i) => i.Id);
}

/** Global setup for tests that use the engine. The returned teardown fails the run if the tests changed the host. */
export default async function guardHostState(project: TestProject): Promise<() => Promise<void>> {
  const containers = await docker.listContainers({ all: true, filters: { label: [LABEL.lab] } });
  project.provide('existingLabs', [...new Set(containers.map(({ Labels }) => Labels[LABEL.lab] ?? ''))]);
  const before = await snapshotHostState();
  const images = await listCustomImages();
  return failRunOnError(async () => {
    for (const id of await listCustomImages())
      if (!images.includes(id)) await docker.getImage(id).remove({ force: true });
    const after = await snapshotHostState();
    const removed = before.filter((item) => !after.includes(item)).map((item) => `- ${item}`);
    const added = after.filter((item) => !before.includes(item)).map((item) => `+ ${item}`);
    const changes = [...removed, ...added];
    if (changes.length > 0) throw new Error(`the tests changed the state of the host:\n${changes.join('\n')}`);
  });
}
