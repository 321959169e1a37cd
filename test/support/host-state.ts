import { deepEqual } from 'node:assert/strict';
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
async function snapshotHostState(): Promise<object> {
  const containers = (await docker.listContainers({ all: true })).map((c) => c.Names[0]).sort();
  const run = (command: string, args: string[]) =>
    execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  const links = run('ip', ['-o', 'link', 'show'])
    .split('\n')
    .map((l) => l.replace(/^\d+: ([^:@]+).*/, '$1'));
  const sysctls = run('sysctl', ['-a', '--pattern', '^net\\.(ipv4|ipv6)\\.(ip_forward|conf|vs)']);
  const volumes = (await docker.listVolumes()).Volumes.map((v) => v.Name).sort();
  return { containers, volumes, links, sysctls };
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
    deepEqual(await snapshotHostState(), before, 'the tests changed the state of the host');
  });
}
