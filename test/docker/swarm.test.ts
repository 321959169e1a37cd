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
import { dockerEngine } from '../../src/engine/docker.ts';
import { imageTag, LAB, NODE } from '../../src/engine/images.ts';
import { ensureImages } from '../../src/engine/ready-images.ts';
import { eventually } from '../../src/eventually.ts';
import { LABEL } from '../../src/model/docker-labels.ts';
import type { Report } from '../../src/report/report-types.ts';
import { lab, labOk, startLab } from '../lab.ts';
import { noRegistry, startRegistry } from './registry.ts';
import { leavesNothing } from './state.ts';

const folder = leavesNothing('swarm', () => false);
const bed = join(folder, 'bed');
const COUNT = 3;
/** Labs that take less than 15 seconds to test. */
const QUICK = [
  ...['all-ports', 'arp-problem', 'dr-gateway', 'dr-host-route', 'dr-one-arm', 'dr-two-arm', 'fnat-ipv6'],
  ...['fnat-simple', 'nat-one-arm', 'pmtu', 'snat', 'snat-gre', 'tun-docker', 'tun-one-arm', 'vlan'],
];
const socket = (i: number) => join(bed, String(i), 'run', 'docker.sock');
const engine = (i: number) => new Docker({ socketPath: socket(i) });
/** One task per machine, since they all share this host's CPUs. */
const HOW = ['--on', 'swarm', '-j', String(COUNT), '--retries', '2'];
const env = { DOCKER_HOST: `unix://${socket(1)}`, LAB_REGISTRY: '', LAB_PUSHED: join(folder, 'pushed.json') };
let registry: Awaited<ReturnType<typeof startRegistry>> | undefined;
const bedScript = (...args: string[]) =>
  execFileSync('sh', ['test/docker/swarm-cluster.sh', ...args], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });

async function until<T>(what: string, look: () => Promise<T | undefined>, within = 60_000): Promise<T> {
  const seen = await eventually(() => look().catch(() => undefined), { within, every: 200 });
  if (seen === undefined) throw new Error(`timed out after ${within} ms waiting for ${what}`);
  return seen;
}

/** Lists an engine's lab containers, and all of its containers including tasks. */
async function containersOn(i: number): Promise<{ readonly labs: string[]; readonly all: string[] }> {
  const all = await engine(i).listContainers({ all: true });
  const name = (c: { Names: string[] }) => c.Names[0] ?? '';
  return { labs: all.filter((c) => c.Labels[LABEL.lab] !== undefined).map(name), all: all.map(name) };
}

/** Lists anything that jobs left on the given machines: labs, volumes, running tasks and services. */
async function left(machines: readonly number[]) {
  const of = await Promise.all(
    machines.map(async (i) => ({
      labs: (await containersOn(i)).labs,
      running: (await engine(i).listContainers()).map((c) => c.Names[0]),
      volumes: (await engine(i).listVolumes()).Volumes.map((v) => v.Name).filter((name) => name !== 'kept'),
    })),
  );
  return { services: (await engine(1).listServices()).length, of };
}
const NOTHING = (machines: readonly number[]) => ({
  services: 0,
  of: machines.map(() => ({ labs: [], running: [], volumes: [] })),
});

describe('lab test --on swarm', () => {
  beforeAll(async () => {
    await ensureImages(dockerEngine(), [NODE, LAB], () => undefined);
    const ready = (i: number) => until(`engine ${i}`, async () => (await engine(i).ping()) && true);
    bedScript('up', bed, '1');
    await ready(1);
    const loading = await engine(1).loadImage(await dockerEngine().store.save([imageTag(NODE), imageTag(LAB)]));
    await finished(loading.resume());
    for (let i = 2; i <= COUNT; i++) bedScript('add', bed, String(i));
    for (let i = 2; i <= COUNT; i++) await ready(i);
    // The registry runs on the network that connects the machines.
    if (!noRegistry) registry = await startRegistry(folder, { network: 'lvst0', address: '10.213.0.254' });
  }, 240_000);

  afterAll(async () => {
    await registry?.stop();
    if (existsSync(bed)) bedScript('down', bed, String(COUNT));
  }, 120_000);

  it('reports missing prerequisites before starting anything', async () => {
    const { code, stderr } = await lab(['test', 'dr-one-arm', ...HOW], { env });
    expect({ code, stderr }).toEqual({ code: 3, stderr: expect.stringContaining('the engine belongs to no swarm') });

    await engine(1).swarmInit({ ListenAddr: '0.0.0.0:2377', AdvertiseAddr: '10.213.0.1' });
    const { JoinTokens } = (await engine(1).swarmInspect()) as { JoinTokens: { Worker: string } };
    for (let i = 2; i <= COUNT; i++)
      await engine(i).swarmJoin({
        ...{ ListenAddr: '0.0.0.0:2377', AdvertiseAddr: `10.213.0.${i}` },
        ...{ RemoteAddrs: ['10.213.0.1:2377'], JoinToken: JoinTokens.Worker },
      });
    const worker = { ...env, DOCKER_HOST: `unix://${socket(2)}` };
    expect(await lab(['test', 'dr-one-arm', ...HOW], { env: worker })).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('a worker of its swarm'),
    });
    // A second tag preserves the image until it has been pushed to the registry.
    const node = imageTag(NODE);
    await engine(3).getImage(node).tag({ repo: 'kept', tag: '1' });
    await engine(3).getImage(node).remove();
    const lacks = await lab(['test', 'dr-one-arm', ...HOW], { env });
    expect(lacks).toMatchObject({ code: 3, stderr: expect.stringContaining(`engine3 lacks ${node}`) });
    expect(lacks.stderr).toContain('nothing was started');
    expect(lacks.stderr).not.toContain('engine2');
    expect(await left([1, 2, 3])).toEqual(NOTHING([1, 2, 3]));
    if (registry) {
      env.LAB_REGISTRY = registry.name;
      await labOk(['images', 'push'], { env });
    } else {
      const [repo = '', tag = ''] = node.split(':');
      await engine(3).getImage('kept:1').tag({ repo, tag });
    }
    await engine(3).getImage('kept:1').remove();
  }, 180_000);

  // Neither the task image nor these engines have a DPVS build. The machine without the node image pulls it from the
  // registry.
  it('skips a lab that no machine can run and gives the reason for each machine', async () => {
    const { code, stdout, stderr } = await lab(['test', 'dpvs-workers', ...HOW, '--json'], { env });
    const [report] = JSON.parse(stdout || 'null') as Report[];
    expect(report?.error, stderr).toMatch(/^(engine[123]: driver dpvs is not available: .*\n?){3}$/);
    expect([code, report?.counts.passed]).toEqual([3, 0]);
    expect(report?.counts.skipped).toBeGreaterThan(0);
    expect((await engine(3).getImage(imageTag(NODE)).inspect()).Id).not.toBe('');
  }, 180_000);

  it('reports each lab exactly once even if a machine dies during the job', async () => {
    const report = join(folder, 'report');
    const { done } = startLab(['test', ...QUICK, ...HOW, '--report', report], { env });
    // Labs run on the engine that was assigned the task, not on the one that the CLI connects to.
    const onThree = async () => ((await containersOn(3)).labs.length > 1 ? true : undefined);
    await until('a lab on engine 3', onThree, 240_000);
    bedScript('kill', bed, '3');
    const { code, stdout, stderr } = await done;
    expect(code, stdout + stderr).toBe(0);
    expect(stdout + stderr).toMatch(/is given again: engine3: the machine went down/);
    const reports = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as Report[];
    expect(reports.map((r) => r.lab)).toEqual([...QUICK].sort());
    expect(reports.every((r) => r.counts.passed > 0 && r.counts.failed === 0)).toBe(true);
    expect(readFileSync(join(report, 'junit.xml'), 'utf8').match(/<testsuite /g)).toHaveLength(QUICK.length);
    expect(readdirSync(join(report, 'dr-one-arm'))).toContain('lan.pcap');
    expect(readdirSync(report)).toContain('report.html');
    expect(await left([1, 2])).toEqual(NOTHING([1, 2]));
  }, 480_000);

  it('resumes with --attach after the CLI is killed', async () => {
    const { child, done } = startLab(['test', 'dr-one-arm', ...HOW, '--captures', 'kept'], { env });
    await until(
      'a lab',
      async () => (await containersOn(1)).labs.length + (await containersOn(2)).labs.length || undefined,
    );
    child.kill('SIGKILL');
    const [, id = ''] = /--attach ([a-z0-9]{5})/.exec((await done).stdout) ?? [];
    const attached = await lab(['test', '--attach', id], { env });
    expect(attached, attached.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining('dr-one-arm') });
    expect(await left([1, 2])).toEqual(NOTHING([1, 2]));
    expect(await lab(['test', '--attach', id], { env })).toMatchObject({ code: 2 });
    const kept = [1, 2].map((i) =>
      join(bed, String(i), 'data', 'volumes', 'kept', '_data', id, 'dr-one-arm', 'lan.pcap'),
    );
    expect(kept.filter((path) => existsSync(path))).toHaveLength(1);
  }, 180_000);

  it('cleans up when cancelled without affecting another job', async () => {
    const { child, done } = startLab(['test', ...QUICK, ...HOW], { env });
    await until('labs', async () => ((await containersOn(1)).labs.length > 1 ? true : undefined));
    const other = lab(['test', 'nat-one-arm', ...HOW], { env });
    child.kill('SIGINT');
    expect(await done).toMatchObject({ code: 130 });
    const { code, stdout, stderr } = await other;
    expect(code, stdout + stderr).toBe(0);
    expect(await left([1, 2])).toEqual(NOTHING([1, 2]));
  }, 180_000);
});
