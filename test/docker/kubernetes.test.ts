/**
 * Runs labs on a real Kubernetes cluster started on this host, first with one machine and then with two. Pods pull
 * their images from a local registry.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dockerEngine } from '../../src/engine/docker.ts';
import { BASE_TAG, imageTag, LAB, NODE } from '../../src/engine/images.ts';
import { ensureImages } from '../../src/engine/ready-images.ts';
import { pushImage } from '../../src/engine/registry.ts';
import { eventually } from '../../src/eventually.ts';
import type { Report } from '../../src/report/report-types.ts';
import { fromConda } from '../conda.ts';
import { lab, startLab } from '../lab.ts';
import { noRegistry, startRegistry } from './registry.ts';
import { containersOf, leavesNothing } from './state.ts';

const folder = leavesNothing('kubernetes', (name) => name.includes('-job-'));
const bed = join(folder, 'bed');
const ADDRESS = '10.214.0.1';
const kubernetes = await fromConda('kubernetes-server', 'kube-apiserver', [
  ...['kubernetes-node', 'kubernetes-client', 'etcd', 'cni-plugins'],
]);
const programs = 'path' in kubernetes ? dirname(kubernetes.path) : '';
const missing = 'missing' in kubernetes ? kubernetes.missing : noRegistry;

/** Additional images that the cluster needs: the pause container and the Docker-in-Docker sidecar. */
const OTHERS = {
  'lvslab-test/pause:1': `FROM ${BASE_TAG}\nCMD ["sleep", "infinity"]\n`,
  'library/docker:28-dind': `FROM ${BASE_TAG}
RUN echo 'Acquire::Check-Valid-Until "false";' > /etc/apt/apt.conf.d/90lag && apt-get update -q \\
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends docker.io docker-cli iptables
RUN mkdir -p /etc/docker && echo '{ "insecure-registries": ["${ADDRESS}/32"] }' > /etc/docker/daemon.json
`,
};

const env: Record<string, string> = {
  LAB_REGISTRY: `${ADDRESS}:5000`,
  LAB_PUSHED: join(folder, 'pushed.json'),
  PATH: `${folder}:${process.env['PATH']}`,
};
const stops: (() => Promise<void>)[] = [];

const SCRIPT = 'test/docker/kubernetes-cluster.sh';

/** Starts the first machine or joins the second. Returns a function that kills it, like a power failure. */
function startMachine(which: 'run' | 'join'): () => Promise<void> {
  const child: ChildProcess = spawn('sh', [SCRIPT, which, bed, programs, join(programs, '../lib/cni')], {
    stdio: 'ignore',
  });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  return async () => {
    child.kill('SIGKILL');
    await ended;
  };
}

/** Runs the cluster until the tests end. */
async function startCluster(): Promise<void> {
  mkdirSync(bed);
  const stop = startMachine('run');
  stops.push(async () => {
    await stop();
    execFileSync('sh', [SCRIPT, 'down', bed]);
  });
  // The cluster runs in its own network namespace.
  const kubectl = `#!/bin/sh\nKUBECONFIG=${bed}/kubeconfig exec nsenter --net=/run/netns/lvskube ${programs}/kubectl "$@"\n`;
  writeFileSync(join(folder, 'kubectl'), kubectl);
  chmodSync(join(folder, 'kubectl'), 0o755);
  const there = () => (existsSync(join(bed, 'kubeconfig')) ? true : undefined);
  if (!(await eventually(there, { within: 120_000, every: 200 })))
    throw new Error(
      `the cluster did not start: ${readFileSync(join(bed, 'machine1/apiserver.log'), 'utf8').slice(-2000)}`,
    );
}

/** Populates the cluster's registry through a second registry on loopback that shares its storage. */
async function fillRegistry(): Promise<void> {
  const engine = dockerEngine();
  await ensureImages(engine, [NODE, LAB], () => undefined);
  const registry = await startRegistry(folder);
  const inside = await startRegistry(folder, { network: 'lvskube', address: ADDRESS, port: 5000 });
  stops.push(registry.stop, inside.stop);
  process.env['LAB_PUSHED'] = env['LAB_PUSHED'];
  for (const tag of [BASE_TAG, imageTag(NODE), imageTag(LAB)])
    await pushImage(engine, tag, registry.name, () => undefined);
  for (const [tag, dockerfile] of Object.entries(OTHERS)) {
    const context = pack();
    context.entry({ name: 'Dockerfile' }, dockerfile);
    context.finalize();
    const there = `${registry.name}/${tag}`;
    await engine.store.build(
      context as unknown as Readable,
      { tag: there, labels: {}, arguments: {} },
      () => undefined,
    );
    await engine.store.push(there);
    await engine.store.remove(there);
  }
  engine.close();
}

const labs = async () => (await containersOf()).filter((name) => name.includes('-job-'));
/** Waits until a job has created a lab on the Kubernetes node's engine. */
async function aLab(): Promise<void> {
  const there = async () => ((await labs()).length > 0 ? true : undefined);
  expect(await eventually(there, { within: 120_000, every: 200 }), 'a lab on the node').toBe(true);
}
const kubectl = (...words: string[]) =>
  execFileSync(join(folder, 'kubectl'), words, { encoding: 'utf8', stdio: 'pipe' });
const pods = () => kubectl('get', 'pods,jobs,secrets', '-o', 'name');

/** Waits until the output of `kubectl` matches the pattern. */
async function shows(pattern: RegExp, ...words: string[]): Promise<void> {
  const there = async () => (pattern.test(kubectl(...words)) ? true : undefined);
  expect(await eventually(there, { within: 120_000, every: 200 }), `${words.join(' ')}: ${pattern}`).toBe(true);
}

describe.skipIf(missing !== undefined)(`lab test --on kubernetes${missing ? ` (${missing})` : ''}`, () => {
  beforeAll(async () => {
    await startCluster();
    await fillRegistry();
  }, 300_000);

  afterAll(async () => {
    for (const stop of stops.reverse()) await stop();
  }, 60_000);

  it('reports a verdict for every lab, using one engine per pod', async () => {
    const report = join(folder, 'report');
    const words = ['test', 'dr-one-arm', 'dpvs-workers', '--on', 'kubernetes', '--retries', '2', '--report', report];
    const { code, stdout, stderr } = await lab(words, { env });
    const reports = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as Report[];
    expect(
      reports.map((r) => [r.lab, r.counts.failed, r.counts.passed > 0]),
      stdout + stderr,
    ).toEqual([
      ['dpvs-workers', 0, false],
      ['dr-one-arm', 0, true],
    ]);
    expect(reports[0]?.error).toMatch(/^machine1: driver dpvs is not available: /);
    expect([code, pods()]).toEqual([3, '']);
  }, 300_000);

  it('resumes with --attach after the CLI is killed, using the engine of the node', async () => {
    const words = ['--on', 'kubernetes', '--engine', 'socket', '--retries', '2'];
    const { child, done } = startLab(['test', 'dr-one-arm', ...words], { env });
    await aLab();
    child.kill('SIGKILL');
    const [, id = ''] = /--attach ([a-z0-9]{5})/.exec((await done).stdout) ?? [];
    const attached = await lab(['test', '--on', 'kubernetes', '--attach', id], { env });
    expect(attached, attached.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining('dr-one-arm') });
    expect(pods()).toBe('');
    const gone = await lab(['test', '--on', 'kubernetes', '--attach', id], { env });
    expect(gone).toMatchObject({ code: 2, stderr: expect.stringContaining(`has no job ${id}`) });
  }, 300_000);

  it('cleans up when cancelled', async () => {
    const { child, done } = startLab(['test', 'dr-one-arm', '--on', 'kubernetes', '--engine', 'socket'], { env });
    await aLab();
    child.kill('SIGINT');
    expect(await done).toMatchObject({ code: 130 });
    expect([pods(), await labs()]).toEqual(['', []]);
  }, 300_000);

  it('reschedules a lab when its machine dies', async () => {
    const dies = startMachine('join');
    stops.push(dies);
    await shows(/^machine2 +Ready/m, 'get', 'nodes');
    const { done } = startLab(['test', 'dr-one-arm', 'nat-one-arm', '--on', 'kubernetes', '--retries', '2'], { env });
    await shows(
      /^machine2 +true$/m,
      'get',
      'pods',
      '-o',
      'custom-columns=A:.spec.nodeName,B:.status.containerStatuses[0].ready',
    );
    await dies();
    const { code, stdout, stderr } = await done;
    expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/(dr|nat)-one-arm is tried again: machine2: /)]);
    expect(stdout).toMatch(/2 of 2 labs passed/);
    // Kubernetes retains the pods of an unreachable machine.
    kubectl('delete', 'node', 'machine2');
    kubectl('delete', 'pods', '--all', '--force', '--grace-period=0');
    expect(pods()).toBe('');
  }, 400_000);

  it('reports that the cluster forbids privileged pods', async () => {
    kubectl('label', 'namespace', 'default', 'pod-security.kubernetes.io/enforce=baseline');
    const { code, stderr } = await lab(['test', 'dr-one-arm', '--on', 'kubernetes'], { env });
    expect([code, stderr]).toEqual([
      3,
      expect.stringMatching(/refuses the job, and nothing was started: .*privileged/),
    ]);
    expect(pods()).toBe('');
  });
});
