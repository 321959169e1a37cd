/** Tests `lab test --on kubernetes` against a fake API server that rejects requests or is unreachable. */
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { KubernetesClient } from '../../src/app/fleet/cluster.ts';
import { parseJob } from '../../src/app/fleet/job.ts';
import type { IndexedJob } from '../../src/app/fleet/kubernetes-manifests.ts';
import { createTaskMessageWriter } from '../../src/app/fleet/protocol.ts';
import { CLI_IMAGE, getImageTag } from '../../src/nodes/images/images.ts';
import { createPlaceholderReport } from '../../src/report/merge.ts';
import { runLab } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-api-'));
const socket = join(folder, 'api');
const env = {
  LAB_REGISTRY: 'registry.example.org',
  LAB_PUSHED: join(folder, 'pushed.json'),
  XDG_STATE_HOME: folder,
  DOCKER_HOST: 'unix:///none', // submitting a job needs no local engine
  PATH: `${folder}:${process.env['PATH']}`,
};

type ApiResponse = readonly [status: number, body: unknown];
/** The fake API's current handler. Receives "METHOD path" and the request body. */
let respond: (requestLine: string, body: string) => ApiResponse;

const server = createServer(async (request, response) => {
  let body = '';
  for await (const chunk of request) body += String(chunk);
  const [status, responseBody] =
    request.url === '/version' ? [200, {}] : respond(`${request.method} ${request.url}`, body);
  response.writeHead(status).end(typeof responseBody === 'string' ? responseBody : JSON.stringify(responseBody));
});

beforeAll(async () => {
  // A fake `kubectl proxy` that links to the test server's socket and runs until killed.
  const kubectl = `#!/bin/sh
[ "$1" = proxy ] || exit 0
ln -s '${socket}' "\${2#--unix-socket=}"
echo 'Starting to serve on a socket'
exec sleep 600
`;
  writeFileSync(join(folder, 'kubectl'), kubectl);
  chmodSync(join(folder, 'kubectl'), 0o755);
  writeFileSync(env.LAB_PUSHED, JSON.stringify({ [`${getImageTag(CLI_IMAGE)}-amd64`]: `sha256:${'1'.repeat(64)}` }));
  await new Promise<void>((resolve) => server.listen(socket, resolve));
});
afterAll(() => {
  server.close();
  rmSync(folder, { recursive: true, force: true });
});
beforeEach(() => {
  respond = () => [404, { message: 'not found' }];
});

/** Returns a handler for a cluster on which the job's task finishes immediately. */
function fakeCluster(): typeof respond {
  let job: IndexedJob | undefined;
  const pod = () => ({
    metadata: {
      name: 'pod',
      labels: { 'batch.kubernetes.io/job-name': job?.metadata.name, 'batch.kubernetes.io/job-completion-index': '0' },
    },
    spec: { nodeName: 'machine1' },
    status: { phase: 'Succeeded', containerStatuses: [{ name: 'task', state: { terminated: {} } }] },
  });
  const podLog = () => {
    const { id, tasks } = parseJob(
      job?.spec.template.spec.containers[0].env.find((e) => e.name === 'LAB_JOB')?.value ?? '',
    );
    const lines: string[] = [];
    const send = createTaskMessageWriter({ job: id, task: 0, attemptId: 'a' }, (line) => lines.push(line));
    send({ type: 'begin', machine: 'machine1', names: tasks.map((t) => t.name) });
    send({ type: 'end', report: createPlaceholderReport('dr-one-arm', 'tested') });
    return `${lines.join('\n')}\n`;
  };
  return (requestLine, body) => {
    if (requestLine.startsWith('POST') && !requestLine.includes('dryRun') && requestLine.endsWith('/jobs'))
      job = JSON.parse(body) as IndexedJob;
    if (requestLine.startsWith('POST')) return [201, { metadata: { uid: 'an-id' } }];
    if (requestLine.startsWith('DELETE')) job = undefined;
    if (!job) return [200, { items: [] }];
    if (requestLine.includes('/log?')) return [200, podLog()];
    return [200, { items: requestLine.includes('/jobs?') ? [job] : [pod()] }];
  };
}

describe('lab test --on kubernetes', () => {
  const args = ['test', 'dr-one-arm', '--on', 'kubernetes'];

  it('keeps the verdicts and warns if the job cannot be deleted', async () => {
    const cluster = fakeCluster();
    respond = (requestLine, body) =>
      requestLine.startsWith('DELETE') ? [500, { message: 'etcd is full' }] : cluster(requestLine, body);
    const report = join(folder, 'report');
    const { stdout } = await runLab([...args, '--report', report], { env });
    expect(stdout).toMatch(/cannot remove job \w{5} \(reattach with --attach \w{5}\): etcd is full/);
    expect([stdout, existsSync(join(report, 'results.json'))]).toEqual([
      expect.stringMatching(/dr-one-arm.*tested/),
      true,
    ]);
  });

  it('saves the report of a run without --report for lab report open', async () => {
    respond = fakeCluster();
    await runLab(args, { env });
    const { code, stdout } = await runLab(['report', 'open'], { env });
    expect([code, stdout]).toEqual([0, expect.stringContaining(`file://${folder}/lvslab/reports/run-`)]);
    expect(existsSync(new URL(stdout.trim()))).toBe(true);
  });

  it.each([
    [403, 'the cluster denied the request: jobs are not yours', 'kubectl auth can-i'],
    [502, '`kubectl` cannot reach the cluster: jobs are not yours', 'kubectl config get-contexts'],
  ])('explains why attaching to a job failed: status %i', async (status, expectedMessage, hint) => {
    respond = () => [status, { message: 'jobs are not yours' }];
    const { code, stderr } = await runLab(['test', '--on', 'kubernetes', '--attach', 'abcde'], { env });
    expect([code, stderr]).toEqual([3, expect.stringContaining(`lab: ${expectedMessage}`)]);
    expect(stderr).toContain(hint);
  });
});

it('a cluster node is schedulable if it is ready and has no blocking taint', async () => {
  const machine = (name: string, ready: string, spec: object) => ({
    metadata: { name },
    spec,
    status: { conditions: [{ type: 'Ready', status: ready }] },
  });
  const requests: string[] = [];
  respond = (path) => {
    requests.push(path);
    const taints = (effect: string) => ({ taints: [{ effect }] });
    const items = [
      machine('plain', 'True', {}),
      machine('busy', 'True', taints('PreferNoSchedule')),
      machine('control-plane', 'True', taints('NoSchedule')),
      machine('silent', 'Unknown', {}),
      machine('cordoned', 'True', { unschedulable: true }),
    ];
    return [200, { items }];
  };
  vi.stubEnv('PATH', env.PATH);
  const cluster = await KubernetesClient.open();
  vi.unstubAllEnvs();
  try {
    expect(await cluster.listSchedulableNodes({ 'kubernetes.io/arch': 'amd64' })).toEqual(['plain', 'busy']);
    expect(requests.map(decodeURIComponent)).toEqual(['GET /api/v1/nodes?labelSelector=kubernetes.io/arch=amd64']);
  } finally {
    cluster.close();
  }
});
