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
import { realClock } from '../../../src/core/util/clock.ts';
import { BASE_TAG, CLI_IMAGE, getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { ensureImages } from '../../../src/runtime/images/ensure-images.ts';
import { pushImage } from '../../../src/runtime/images/registry.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { REAL_TIME, runLab, spawnLab } from '../../support/cli.ts';
import { installFromConda } from '../../support/conda.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';
import { registrySkipReason, startRegistry } from '../../support/registry.ts';

const JOB_LAB = /(dr-one-arm|nat-one-arm|dpvs-workers)-job-/;
const folder = setUpLabSuite('kubernetes', (name) => JOB_LAB.test(name));
const clusterDir = join(folder, 'cluster');
const ADDRESS = '10.214.0.1';
const kubernetes = await installFromConda('kubernetes-server', 'kube-apiserver', [
  'kubernetes-node',
  'kubernetes-client',
  'etcd',
  'cni-plugins',
]);
const binDir = 'path' in kubernetes ? dirname(kubernetes.path) : '';
const skipReason = 'missing' in kubernetes ? kubernetes.missing : registrySkipReason;

/** Additional images that the cluster needs: the pause container and the Docker-in-Docker sidecar. */
const SUPPORT_IMAGES = {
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
const cleanups: (() => Promise<void>)[] = [];

const SCRIPT = 'test/e2e/kubernetes/kubernetes-cluster.sh';

/** Starts the first machine or joins the second. Returns a function that kills it, like a power failure. */
function startMachine(action: 'run' | 'join'): () => Promise<void> {
  const child: ChildProcess = spawn('sh', [SCRIPT, action, clusterDir, binDir, join(binDir, '../lib/cni')], {
    stdio: 'ignore',
  });
  const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
  return async () => {
    child.kill('SIGKILL');
    await closed;
  };
}

/** Runs the cluster until the tests end. */
async function startCluster(): Promise<void> {
  mkdirSync(clusterDir);
  const stop = startMachine('run');
  cleanups.push(async () => {
    await stop();
    execFileSync('sh', [SCRIPT, 'down', clusterDir]);
  });
  // The cluster runs in its own network namespace.
  const kubectl = `#!/bin/sh\nKUBECONFIG=${clusterDir}/kubeconfig exec nsenter --net=/run/netns/lvskube ${binDir}/kubectl "$@"\n`;
  writeFileSync(join(folder, 'kubectl'), kubectl);
  chmodSync(join(folder, 'kubectl'), 0o755);
  const hasKubeconfig = () => (existsSync(join(clusterDir, 'kubeconfig')) ? true : undefined);
  if (!(await realClock.pollUntil(hasKubeconfig, { timeoutMs: 120_000, intervalMs: 200 })))
    throw new Error(
      `the cluster did not start: ${readFileSync(join(clusterDir, 'machine1/apiserver.log'), 'utf8').slice(-2000)}`,
    );
}

/** Populates the cluster's registry through a second registry on loopback that shares its storage. */
async function populateRegistry(): Promise<void> {
  const engine = createDockerEngine();
  await ensureImages(engine, [NODE_IMAGE, CLI_IMAGE], () => undefined);
  const registry = await startRegistry(folder);
  const clusterRegistry = await startRegistry(folder, { network: 'lvskube', address: ADDRESS, port: 5000 });
  cleanups.push(registry.stop, clusterRegistry.stop);
  process.env['LAB_PUSHED'] = env['LAB_PUSHED'];
  for (const tag of [BASE_TAG, getImageTag(NODE_IMAGE), getImageTag(CLI_IMAGE)])
    await pushImage(engine, tag, registry.name, () => undefined);
  for (const [tag, dockerfile] of Object.entries(SUPPORT_IMAGES)) {
    const context = pack();
    context.entry({ name: 'Dockerfile' }, dockerfile);
    context.finalize();
    const remoteTag = `${registry.name}/${tag}`;
    await engine.store.build(
      context as unknown as Readable,
      { tag: remoteTag, labels: {}, arguments: {} },
      () => undefined,
    );
    await engine.store.push(remoteTag);
    await engine.store.remove(remoteTag);
  }
  engine.close();
}

const listJobContainers = async () => (await listLabContainerNames()).filter((name) => JOB_LAB.test(name));
/** Waits until a job has created a lab on the Kubernetes node's engine. */
async function waitForJobLab(): Promise<void> {
  const hasLab = async () => ((await listJobContainers()).length > 0 ? true : undefined);
  expect(await realClock.pollUntil(hasLab, { timeoutMs: 120_000, intervalMs: 200 }), 'a lab on the node').toBe(true);
}
const kubectl = (...args: string[]) => execFileSync(join(folder, 'kubectl'), args, { encoding: 'utf8', stdio: 'pipe' });
const listResources = () => kubectl('get', 'pods,jobs,secrets', '-o', 'name');

/** Waits until the output of `kubectl` matches the pattern. */
async function waitForKubectlOutput(pattern: RegExp, ...args: string[]): Promise<void> {
  const matches = async () => (pattern.test(kubectl(...args)) ? true : undefined);
  expect(
    await realClock.pollUntil(matches, { timeoutMs: 120_000, intervalMs: 200 }),
    `${args.join(' ')}: ${pattern}`,
  ).toBe(true);
}

describe.skipIf(skipReason !== undefined)(`lab test --on kubernetes${skipReason ? ` (${skipReason})` : ''}`, () => {
  beforeAll(async () => {
    await startCluster();
    await populateRegistry();
  }, 300_000);

  afterAll(async () => {
    for (const stop of cleanups.reverse()) await stop();
  }, 60_000);

  it('reports a verdict for every lab, using one engine per pod', async () => {
    const report = join(folder, 'report');
    const args = [
      'test',
      'dr-one-arm',
      'dpvs-workers',
      '--on',
      'kubernetes',
      ...REAL_TIME,
      '--retries',
      '2',
      '--report',
      report,
    ];
    const { code, stdout, stderr } = await runLab(args, { env });
    const reports = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as Report[];
    expect(
      reports.map((r) => [r.lab, r.counts.failed, r.counts.passed > 0]),
      stdout + stderr,
    ).toEqual([
      ['dpvs-workers', 0, false],
      ['dr-one-arm', 0, true],
    ]);
    expect(reports[0]?.error).toMatch(/^machine1: driver dpvs is not available: /);
    expect([code, listResources()]).toEqual([3, '']);
  }, 300_000);

  it('resumes with --attach after the CLI is killed, using the engine of the node', async () => {
    const args = ['--on', 'kubernetes', '--engine', 'socket', ...REAL_TIME, '--retries', '2'];
    const { child, done } = spawnLab(['test', 'dr-one-arm', ...args], { env });
    await waitForJobLab();
    child.kill('SIGKILL');
    const [, id = ''] = /--attach ([a-z0-9]{5})/.exec((await done).stdout) ?? [];
    const attached = await runLab(['test', '--on', 'kubernetes', '--attach', id], { env });
    expect(attached, attached.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining('dr-one-arm') });
    expect(listResources()).toBe('');
    const secondAttach = await runLab(['test', '--on', 'kubernetes', '--attach', id], { env });
    expect(secondAttach).toMatchObject({ code: 2, stderr: expect.stringContaining(`has no job ${id}`) });
  }, 300_000);

  it('cleans up when cancelled', async () => {
    const { child, done } = spawnLab(['test', 'dr-one-arm', '--on', 'kubernetes', '--engine', 'socket', ...REAL_TIME], {
      env,
    });
    await waitForJobLab();
    child.kill('SIGINT');
    expect(await done).toMatchObject({ code: 130 });
    expect([listResources(), await listJobContainers()]).toEqual(['', []]);
  }, 300_000);

  it('reschedules a lab when its machine dies', async () => {
    const killMachine = startMachine('join');
    cleanups.push(killMachine);
    await waitForKubectlOutput(/^machine2 +Ready/m, 'get', 'nodes');
    const { done } = spawnLab(
      ['test', 'dr-one-arm', 'nat-one-arm', '--on', 'kubernetes', ...REAL_TIME, '--retries', '2'],
      { env },
    );
    await waitForKubectlOutput(
      /^machine2 +true$/m,
      'get',
      'pods',
      '-o',
      'custom-columns=A:.spec.nodeName,B:.status.containerStatuses[0].ready',
    );
    await killMachine();
    const { code, stdout, stderr } = await done;
    expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/retrying (dr|nat)-one-arm: machine2: /)]);
    expect(stdout).toMatch(/2 of 2 labs passed/);
    // Kubernetes retains the pods of an unreachable machine.
    kubectl('delete', 'node', 'machine2');
    kubectl('delete', 'pods', '--all', '--force', '--grace-period=0');
    expect(listResources()).toBe('');
  }, 400_000);

  it('reports that the cluster forbids privileged pods', async () => {
    kubectl('label', 'namespace', 'default', 'pod-security.kubernetes.io/enforce=baseline');
    const { code, stderr } = await runLab(['test', 'dr-one-arm', '--on', 'kubernetes'], { env });
    expect([code, stderr]).toEqual([
      3,
      expect.stringMatching(/rejected the job, so nothing was started: .*privileged/),
    ]);
    expect(listResources()).toBe('');
  });
});
