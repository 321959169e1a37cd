/**
 * Runs a user's labs on a real two-machine Kubernetes cluster that is started on this host. Pods pull their images from a
 * local registry, and do not see the user's files.
 */

import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { realClock } from '../../../src/core/util/clock.ts';
import {
  addMachine,
  addPackages,
  BASE_TAG,
  CLI_IMAGE,
  getImageTag,
  type Image,
  NODE_IMAGE,
} from '../../../src/nodes/images/images.ts';
import { UML_MODULES_IMAGE } from '../../../src/nodes/kernels/index.ts';
import { readReports } from '../../../src/report/read.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { ensureImages } from '../../../src/runtime/images/ensure-images.ts';
import { pushImage } from '../../../src/runtime/images/registry.ts';
import {
  ALL_EVIDENCE,
  type CliResult,
  ONE_AT_A_TIME,
  runLab,
  runLabOk,
  spawnLab,
  writeLab,
} from '../../support/cli.ts';
import { installFromConda } from '../../support/conda.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { LOOSE_FILES, VRRP_PASSWORD, writeOwnProject } from '../../support/own-project.ts';
import { registrySkipReason, startRegistry } from '../../support/registry.ts';

const folder = setUpLabSuite('kubernetes', (name) => /^(own-web|on-cluster)/.test(name));
const cwd = writeOwnProject(join(folder, 'on-cluster'));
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

/** Stands for both the pause container and the Docker-in-Docker sidecar. kubernetes-cluster.sh has the same tag. */
const SUPPORT_TAG = 'lvslab-test/support:1';
const SUPPORT_DOCKERFILE = `FROM ${BASE_TAG}
RUN echo 'Acquire::Check-Valid-Until "false";' > /etc/apt/apt.conf.d/90lag && apt-get update -q \\
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends docker.io docker-cli iptables \\
 && rm -rf /var/lib/apt/lists/* /var/cache/apt /usr/bin/ctr \\
 && mkdir -p /etc/docker && echo '{ "insecure-registries": ["${ADDRESS}/32"] }' > /etc/docker/daemon.json
CMD ["sleep", "infinity"]
`;
const supportArchive = join(folder, 'support.tar');

const env: Record<string, string> = {
  LAB_REGISTRY: `${ADDRESS}:5000`,
  LAB_PUSHED: join(folder, 'pushed.json'),
  XDG_STATE_HOME: join(folder, 'state'),
  PATH: `${folder}:${process.env['PATH']}`,
};
const cleanups: (() => Promise<void>)[] = [];

const SCRIPT = 'test/release/kubernetes/kubernetes-cluster.sh';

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

/** Runs the cluster until the tests end. Returns a function that kills its second machine. */
async function startCluster(): Promise<() => Promise<void>> {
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
  const killMachine = startMachine('join');
  cleanups.push(killMachine);
  await waitForKubectlOutput(/^machine1 +Ready.*\nmachine2 +Ready/m, 'get', 'nodes');
  const registry = await startRegistry(folder, { network: 'lvskube', address: ADDRESS, port: 5000 });
  cleanups.push(registry.stop);
  return killMachine;
}

/** Populates the cluster's registry through a second one on loopback that shares its storage, and saves the support image. */
async function prepareImages(): Promise<void> {
  const engine = createDockerEngine();
  const ignore = () => undefined;
  await ensureImages(engine, [NODE_IMAGE], ignore);
  const registry = await startRegistry(folder);
  cleanups.push(registry.stop);
  process.env['LAB_PUSHED'] = env['LAB_PUSHED'];
  const pushInOrder = async (...images: readonly Image[]) => {
    await ensureImages(engine, images, ignore);
    for (const image of images) await pushImage(engine, getImageTag(image), registry.name, ignore);
  };
  const saveSupportImage = async () => {
    const context = pack();
    context.entry({ name: 'Dockerfile' }, SUPPORT_DOCKERFILE);
    context.finalize();
    await engine.store.build(context as unknown as Readable, { tag: SUPPORT_TAG, labels: {}, arguments: {} }, ignore);
    await writeFile(supportArchive, await engine.store.save([SUPPORT_TAG]));
    await engine.store.remove(SUPPORT_TAG);
  };
  await Promise.all([
    // These pods cannot reach a Debian mirror to install HAProxy.
    pushInOrder(NODE_IMAGE, addPackages(NODE_IMAGE, ['haproxy']), UML_MODULES_IMAGE, addMachine(UML_MODULES_IMAGE)),
    pushInOrder(CLI_IMAGE),
    saveSupportImage(),
  ]);
  engine.close();
}

/** Gives a machine the support image. That takes much less time than compressing it for the registry. */
async function loadSupportImage(machine: string): Promise<void> {
  const socket = join(clusterDir, machine, 'run/containerd.sock');
  const ctr = (...args: string[]) => promisify(execFile)('ctr', ['-a', socket, '-n', 'k8s.io', 'images', ...args]);
  await ctr('import', supportArchive);
  await ctr('tag', `docker.io/${SUPPORT_TAG}`, 'docker.io/library/docker:28-dind');
}

const kubectl = (...args: string[]) => execFileSync(join(folder, 'kubectl'), args, { encoding: 'utf8', stdio: 'pipe' });
const listResources = () => kubectl('get', 'jobs,secrets', '-o', 'name');

/** Waits until the output of `kubectl` matches the pattern. */
async function waitForKubectlOutput(pattern: RegExp, ...args: string[]): Promise<void> {
  await vi.waitFor(() => expect(kubectl(...args)).toMatch(pattern), { timeout: 400_000, interval: 1000 });
}

/** Creates a PersistentVolumeClaim for a new folder of the host, and returns that folder. */
function createClaim(name: string): string {
  const path = join(folder, name);
  const accessModes = ['ReadWriteMany'];
  const size = { storage: '1Gi' };
  const items = [
    { kind: 'PersistentVolume', spec: { accessModes, capacity: size, hostPath: { path } } },
    { kind: 'PersistentVolumeClaim', spec: { accessModes, resources: { requests: size } } },
  ].map((item) => ({ apiVersion: 'v1', metadata: { name }, ...item }));
  mkdirSync(path);
  writeFileSync(`${path}.json`, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  kubectl('create', '-f', `${path}.json`);
  return path;
}

const ON_CLUSTER = ['--on', 'kubernetes'];

/** Runs `lab` in the user's project. The last argument must be the flag that takes the report's folder. */
async function runForVerdicts(name: string, args: readonly string[]) {
  const report = join(folder, name);
  const { code, stdout, stderr } = await runLab([...args, report], { cwd, env });
  const verdicts = (existsSync(report) ? readReports(report) : []).flatMap(({ lab, cell, run, results, error }) => [
    `${lab} (${cell}, ${run}): ${error ?? 'no error'}`,
    ...results.map(({ step, id, subject, verdict }) => `${lab} (${cell}, ${run}) ${step}: ${id} ${subject} ${verdict}`),
  ]);
  return { outcome: { code, verdicts: verdicts.sort() }, output: stdout + stderr };
}

/** Tests on this host in one run, and in two shards. Expects the same verdicts from both, and returns them. */
async function testLocally(name: string, args: readonly string[]) {
  const command = ['test', ...args, ...ONE_AT_A_TIME];
  const single = await runForVerdicts(name, [...command, '--report']);
  const shards = join(folder, `${name}-shards`);
  for (const index of ['1', '2'])
    await runLab([...command, '--shard', `${index}/2`, '--report', join(shards, index)], { cwd, env });
  const merged = await runForVerdicts(`${name}-merged`, ['report', 'merge', shards, '--out']);
  expect(merged.outcome, merged.output).toEqual(single.outcome);
  return single;
}

const getJobId = ({ stdout }: CliResult) => /--attach ([a-z0-9]{5})/.exec(stdout)?.[1] ?? '';

describe.skipIf(skipReason !== undefined)(`lab test --on kubernetes${skipReason ? ` (${skipReason})` : ''}`, () => {
  let killSecondMachine: () => Promise<void>;

  beforeAll(async () => {
    const steps = [startCluster(), prepareImages()] as const;
    // If one fails, the other must finish before the cleanup.
    await Promise.allSettled(steps);
    [killSecondMachine] = await Promise.all(steps);
    await Promise.all(['machine1', 'machine2'].map(loadSupportImage));
  }, 600_000);

  afterAll(async () => {
    for (const stop of cleanups.reverse()) await stop();
  }, 60_000);

  // The runs on this host overlap with the job, which mostly waits for the cluster.
  it('gives a lab and loose files the verdicts of one run, although a machine and the client die', async () => {
    const labs = ['web', ...LOOSE_FILES, '--bail', ...ALL_EVIDENCE];
    const client = spawnLab(['test', ...labs, ...ON_CLUSTER], { cwd, env });
    const testOnCluster = async () => {
      const columns = 'custom-columns=A:.spec.nodeName,B:.status.containerStatuses[0].ready';
      await waitForKubectlOutput(/^machine2 +true$/m, 'get', 'pods', '-o', columns);
      await killSecondMachine();
      client.child.kill('SIGKILL');
      expect(kubectl('get', 'jobs,pods', '-o', 'yaml')).not.toContain(VRRP_PASSWORD);
      return runForVerdicts('files-job', ['test', '--attach', getJobId(await client.done), '--report']);
    };
    const [job, local] = await Promise.all([testOnCluster(), testLocally('files', labs)]);

    expect(local.outcome.code, local.output).toBe(1);
    expect(job.outcome, job.output).toEqual(local.outcome);
    expect(job.output).toMatch(/an attempt at \S+ has no verdict: machine2: /);
    expect(listResources()).toBe('');
    const replay = await runLab(['report', 'replay', join(folder, 'files-job')]);
    expect(replay).toMatchObject({ code: 1, stdout: expect.not.stringContaining('differs from the saved report') });
  }, 900_000);

  it('gives the cells and runs of a lab the verdicts of one run', async () => {
    // The lab has no FRR, so neither cell needs an image of its own.
    const args = ['--all', '--matrix', 'frr=image,8.4.4', '--repeat', '2'];
    const claim = createClaim('captures');
    const [job, local] = await Promise.all([
      runForVerdicts('matrix-job', ['test', ...args, ...ON_CLUSTER, '--captures', 'captures', '--report']),
      testLocally('matrix', args),
    ]);

    expect(local.outcome.code, local.output).toBe(0);
    expect(job.outcome, job.output).toEqual(local.outcome);
    const runs = readReports(claim).map(({ lab, run }) => `${lab} ${run}`);
    expect(runs.sort()).toEqual(['own-web-1 1', 'own-web-1 2', 'own-web-2 1', 'own-web-2 2']);
  }, 600_000);

  it('tests a saved lab with blank nodes as a copy', async () => {
    const lab = 'on-cluster-typed';
    const nodes = {
      client: { kind: 'client', lan: '10.53.0.9' },
      lb: { kind: 'director', lan: '10.53.0.1', manual: true },
    };
    await runLabOk(['up', writeLab(folder, { lab, segments: { lan: '10.53.0.0/24' }, nodes } as never)]);
    await runLabOk(['exec', lab, 'lb', '--', 'systemctl', 'start', 'nginx']);
    await runLabOk(['save', lab, '--dir', join(cwd, 'saved')]);
    await runLabOk(['down', lab]);
    const args = ['test', './saved', '--seed', '7', '--repeat', '2', '--grep', 'correctly|lb is killed|rebooted'];
    const [job, local] = await Promise.all([
      runForVerdicts('typed-job', [...args, ...ON_CLUSTER, '--report']),
      runForVerdicts('typed', [...args, '--report']),
    ]);

    expect(local.outcome.code, local.output).toBe(0);
    expect(local.outcome.verdicts.join('\n')).toContain('reboot.persists rebooted director warning');
    expect(job.outcome, job.output).toEqual(local.outcome);
  }, 600_000);

  it('removes the job and its Secret when cancelled', async () => {
    const { child, done } = spawnLab(['test', 'web', ...ON_CLUSTER], { cwd, env });
    await waitForKubectlOutput(/^secret/m, 'get', 'secrets', '-o', 'name');
    child.kill('SIGINT');
    const cancelled = await done;
    expect([cancelled.code, listResources()]).toEqual([130, '']);
    const attached = await runLab(['test', '--attach', getJobId(cancelled)], { env });
    expect(attached).toMatchObject({ code: 2, stderr: expect.stringContaining('the cluster has no job') });
    // Kubernetes retains the pods of an unreachable machine.
    await waitForKubectlOutput(/^$/, 'get', 'pods', '--field-selector', 'spec.nodeName!=machine2', '-o', 'name');
  });

  it('reports that the cluster forbids privileged pods', async () => {
    kubectl('label', 'namespace', 'default', 'pod-security.kubernetes.io/enforce=baseline');
    const { code, stderr } = await runLab(['test', 'web', ...ON_CLUSTER], { cwd, env });
    expect([code, stderr]).toEqual([
      3,
      expect.stringMatching(/rejected the job, so nothing was started: .*privileged/),
    ]);
    expect(listResources()).toBe('');
  });
});
