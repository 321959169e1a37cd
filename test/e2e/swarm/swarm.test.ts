/**
 * Runs labs on a swarm of three local engines, each with its own network, host name and images. One engine is killed in
 * the middle of a job.
 */

import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import Docker from 'dockerode';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { CLI_IMAGE, getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { ensureImages } from '../../../src/runtime/images/ensure-images.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { REAL_TIME, runLab, runLabOk, spawnLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { registrySkipReason, startRegistry } from '../../support/registry.ts';

const folder = setUpLabSuite('swarm', () => false);
const clusterDir = join(folder, 'cluster');
const ENGINE_COUNT = 3;
/** Two rounds of short labs, so that every engine gets one. */
const QUICK_LABS = ['arp-problem', 'dr-gateway', 'dr-one-arm', 'fnat-simple', 'nat-one-arm', 'snat'];
const getSocketPath = (i: number) => join(clusterDir, String(i), 'run', 'docker.sock');
const connectToEngine = (i: number) => new Docker({ socketPath: getSocketPath(i) });
/** One task per machine, since they all share this host's CPUs. */
const SWARM_ARGS = ['--on', 'swarm', ...REAL_TIME, '-j', String(ENGINE_COUNT), '--retries', '2'];
const env = { DOCKER_HOST: `unix://${getSocketPath(1)}`, LAB_REGISTRY: '', LAB_PUSHED: join(folder, 'pushed.json') };
let registry: Awaited<ReturnType<typeof startRegistry>> | undefined;
const runClusterScript = (...args: string[]) =>
  execFileSync('sh', ['test/e2e/swarm/swarm-cluster.sh', ...args], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });

async function waitForValue<T>(
  description: string,
  getValue: () => Promise<T | undefined>,
  timeoutMs = 60_000,
): Promise<T> {
  const value = await realClock.pollUntil(() => getValue().catch(() => undefined), { timeoutMs, intervalMs: 200 });
  if (value === undefined) throw new Error(`timed out after ${timeoutMs} ms waiting for ${description}`);
  return value;
}

/** Lists an engine's lab containers, and all of its containers including tasks. */
async function listContainersOn(i: number): Promise<{ readonly labs: string[]; readonly all: string[] }> {
  const all = await connectToEngine(i).listContainers({ all: true });
  const name = (c: { Names: string[] }) => c.Names[0] ?? '';
  return { labs: all.filter((c) => c.Labels[LABEL.lab] !== undefined).map(name), all: all.map(name) };
}

/** Lists anything that jobs left on the given machines: labs, volumes, running tasks and services. */
async function findLeftovers(machines: readonly number[]) {
  const perMachine = await Promise.all(
    machines.map(async (i) => ({
      labs: (await listContainersOn(i)).labs,
      running: (await connectToEngine(i).listContainers()).map((c) => c.Names[0]),
      volumes: (await connectToEngine(i).listVolumes()).Volumes.map((v) => v.Name).filter((name) => name !== 'kept'),
    })),
  );
  return { services: (await connectToEngine(1).listServices()).length, perMachine };
}
const noLeftovers = (machines: readonly number[]) => ({
  services: 0,
  perMachine: machines.map(() => ({ labs: [], running: [], volumes: [] })),
});

describe('lab test --on swarm', () => {
  beforeAll(async () => {
    await ensureImages(createDockerEngine(), [NODE_IMAGE, CLI_IMAGE], () => undefined);
    const waitForEngine = (i: number) =>
      waitForValue(`engine ${i}`, async () => (await connectToEngine(i).ping()) && true);
    runClusterScript('up', clusterDir, '1');
    await waitForEngine(1);
    const loading = await connectToEngine(1).loadImage(
      await createDockerEngine().store.save([getImageTag(NODE_IMAGE), getImageTag(CLI_IMAGE)]),
    );
    await finished(loading.resume());
    for (let i = 2; i <= ENGINE_COUNT; i++) runClusterScript('add', clusterDir, String(i));
    for (let i = 2; i <= ENGINE_COUNT; i++) await waitForEngine(i);
    // The registry runs on the network that connects the machines.
    if (!registrySkipReason) registry = await startRegistry(folder, { network: 'lvst0', address: '10.213.0.254' });
  }, 240_000);

  afterAll(async () => {
    await registry?.stop();
    if (existsSync(clusterDir)) runClusterScript('down', clusterDir, String(ENGINE_COUNT));
  }, 120_000);

  it('reports missing prerequisites before starting anything', async () => {
    const { code, stderr } = await runLab(['test', 'dr-one-arm', ...SWARM_ARGS], { env });
    expect({ code, stderr }).toEqual({ code: 3, stderr: expect.stringContaining('the engine is not part of a swarm') });

    await connectToEngine(1).swarmInit({ ListenAddr: '0.0.0.0:2377', AdvertiseAddr: '10.213.0.1' });
    const { JoinTokens } = (await connectToEngine(1).swarmInspect()) as { JoinTokens: { Worker: string } };
    for (let i = 2; i <= ENGINE_COUNT; i++)
      await connectToEngine(i).swarmJoin({
        ListenAddr: '0.0.0.0:2377',
        AdvertiseAddr: `10.213.0.${i}`,
        RemoteAddrs: ['10.213.0.1:2377'],
        JoinToken: JoinTokens.Worker,
      });
    const worker = { ...env, DOCKER_HOST: `unix://${getSocketPath(2)}` };
    expect(await runLab(['test', 'dr-one-arm', ...SWARM_ARGS], { env: worker })).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('is a swarm worker'),
    });
    // A second tag preserves the image until it has been pushed to the registry.
    const node = getImageTag(NODE_IMAGE);
    await connectToEngine(3).getImage(node).tag({ repo: 'kept', tag: '1' });
    await connectToEngine(3).getImage(node).remove();
    const missingImageRun = await runLab(['test', 'dr-one-arm', ...SWARM_ARGS], { env });
    expect(missingImageRun).toMatchObject({ code: 3, stderr: expect.stringContaining(`engine3 is missing ${node}`) });
    expect(missingImageRun.stderr).toContain('nothing was started');
    expect(missingImageRun.stderr).not.toContain('engine2');
    expect(await findLeftovers([1, 2, 3])).toEqual(noLeftovers([1, 2, 3]));
    if (registry) {
      env.LAB_REGISTRY = registry.name;
      await runLabOk(['images', 'push'], { env });
    } else {
      const [repo = '', tag = ''] = node.split(':');
      await connectToEngine(3).getImage('kept:1').tag({ repo, tag });
    }
    await connectToEngine(3).getImage('kept:1').remove();
  }, 180_000);

  // Neither the task image nor these engines have a DPVS build. The machine without the node image pulls it from the
  // registry.
  it('skips a lab that no machine can run and gives the reason for each machine', async () => {
    const { code, stdout, stderr } = await runLab(['test', 'dpvs-workers', ...SWARM_ARGS, '--json'], { env });
    const [report] = JSON.parse(stdout || 'null') as Report[];
    expect(report?.error, stderr).toMatch(/^(engine[123]: driver dpvs is not available: .*\n?){3}$/);
    expect([code, report?.counts.passed]).toEqual([3, 0]);
    expect(report?.counts.skipped).toBeGreaterThan(0);
    expect((await connectToEngine(3).getImage(getImageTag(NODE_IMAGE)).inspect()).Id).not.toBe('');
  }, 180_000);

  it('reports each lab exactly once even if a machine dies during the job', async () => {
    const report = join(folder, 'report');
    const { done } = spawnLab(['test', ...QUICK_LABS, ...SWARM_ARGS, '--report', report], { env });
    // Labs run on the engine that was assigned the task, not on the one that the CLI connects to.
    const hasLabOnEngine3 = async () => ((await listContainersOn(3)).labs.length > 1 ? true : undefined);
    await waitForValue('a lab on engine 3', hasLabOnEngine3, 240_000);
    runClusterScript('kill', clusterDir, '3');
    const { code, stdout, stderr } = await done;
    expect(code, stdout + stderr).toBe(0);
    expect(stdout + stderr).toMatch(/retrying \S+: engine3: the machine went down/);
    const reports = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as Report[];
    expect(reports.map((r) => r.lab)).toEqual([...QUICK_LABS].sort());
    expect(reports.every((r) => r.counts.passed > 0 && r.counts.failed === 0)).toBe(true);
    expect(readFileSync(join(report, 'junit.xml'), 'utf8').match(/<testsuite name="[\w-]+"/g)).toHaveLength(
      QUICK_LABS.length,
    );
    expect(readdirSync(join(report, 'dr-one-arm'))).toContain('lan.pcap');
    expect(readdirSync(report)).toContain('report.html');
    expect(await findLeftovers([1, 2])).toEqual(noLeftovers([1, 2]));
  }, 480_000);

  it('resumes with --attach after the CLI is killed', async () => {
    const { child, done } = spawnLab(['test', 'dr-one-arm', ...SWARM_ARGS, '--captures', 'kept'], { env });
    await waitForValue(
      'a lab',
      async () => (await listContainersOn(1)).labs.length + (await listContainersOn(2)).labs.length || undefined,
    );
    child.kill('SIGKILL');
    const [, id = ''] = /--attach ([a-z0-9]{5})/.exec((await done).stdout) ?? [];
    const attached = await runLab(['test', '--attach', id], { env });
    expect(attached, attached.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining('dr-one-arm') });
    expect(await findLeftovers([1, 2])).toEqual(noLeftovers([1, 2]));
    expect(await runLab(['test', '--attach', id], { env })).toMatchObject({ code: 2 });
    const capturePaths = [1, 2].map((i) =>
      join(clusterDir, String(i), 'data', 'volumes', 'kept', '_data', id, 'dr-one-arm', 'lan.pcap'),
    );
    expect(capturePaths.filter((path) => existsSync(path))).toHaveLength(1);
  }, 180_000);

  it('cleans up when cancelled without affecting another job', async () => {
    const { child, done } = spawnLab(['test', ...QUICK_LABS, ...SWARM_ARGS], { env });
    await waitForValue('labs', async () => ((await listContainersOn(1)).labs.length > 1 ? true : undefined));
    const otherJob = runLab(['test', 'nat-one-arm', ...SWARM_ARGS], { env });
    child.kill('SIGINT');
    expect(await done).toMatchObject({ code: 130 });
    const { code, stdout, stderr } = await otherJob;
    expect(code, stdout + stderr).toBe(0);
    expect(await findLeftovers([1, 2])).toEqual(noLeftovers([1, 2]));
  }, 180_000);
});
