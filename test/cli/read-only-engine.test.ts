import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LABEL } from '../../src/core/model/docker-labels.ts';
import { getContainerName } from '../../src/runtime/engine/labels.ts';
import { runLab } from '../support/warm-lab.ts';

/** The containers of a running lab: its fabric, and a node. */
const RUNNING_CONTAINERS = [undefined, 'rs1'].map((node) => ({
  Id: node ?? 'fabric',
  Names: [`/${getContainerName('mine', node)}`],
  State: 'running',
  Created: 0,
  Labels: { [LABEL.lab]: 'mine', ...(node ? { [LABEL.node]: node, [LABEL.fabric]: 'fabric' } : {}) },
}));
const GET_RESPONSES: Readonly<Record<string, unknown>> = {
  version: { Version: '26.1.5', ApiVersion: '1.45', Arch: 'amd64' },
  info: { ID: 'reading', OperatingSystem: 'Debian', NCPU: 2, MemTotal: 2 ** 32 },
  'containers/json': RUNNING_CONTAINERS,
  'images/json': [],
};
const DENIAL_MESSAGE = 'authorization denied by plugin readers: request rejected by administrative policy';

/** Returns the response to a GET request. The engine has every image except the QEMU one. */
function handleGet(path: string, filters: string): readonly [number, unknown] {
  if (path.includes('qemu')) return [404, { message: 'No such image' }];
  if (filters.includes(`${LABEL.lab}=`) && !filters.includes('mine')) return [200, []];
  return [200, GET_RESPONSES[path] ?? { Id: 'sha256:1', Size: 1, Config: {} }];
}

/** A fake engine whose authorization plugin allows only reads. */
const server = createServer((request, response) => {
  request.resume();
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://engine');
  const path = pathname.replace(/^(\/v[\d.]+)?\//, '');
  const [status, body] =
    request.method === 'GET' ? handleGet(path, searchParams.get('filters') ?? '') : [403, { message: DENIAL_MESSAGE }];
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify(body));
});
beforeAll(() => new Promise<void>((done) => server.listen(0, '127.0.0.1', done)));
afterAll(() => server.close());

describe('a read-only engine', () => {
  const runCli = (...args: string[]) =>
    runLab(args, { env: { DOCKER_HOST: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` } });

  it.each([
    ['lab up', ['up', 'dr-one-arm']],
    ['lab doctor', ['doctor']],
    ['lab doctor LAB', ['doctor', 'dr-one-arm']],
    ['lab images build', ['images', 'build', '--all']],
  ])('%s reports the denial in one sentence, with a hint', async (_label, args) => {
    const { code, stderr } = await runCli(...args);
    expect(code).toBe(3);
    expect(stderr.trim().split('\n').slice(-2)).toEqual([
      `lab: the container engine denied a request: ${DENIAL_MESSAGE}`,
      expect.stringContaining('ask its administrator for permission'),
    ]);
  });

  it('is still described by lab doctor', async () => {
    expect((await runCli('doctor')).stdout).toMatch(/^engine +Docker 26\.1\.5, API 1\.45/);
    expect(JSON.parse((await runCli('doctor', '--json')).stdout)).toMatchObject({ engine: { version: '26.1.5' } });
  });

  it('shows the lab details that are available without exec', async () => {
    expect(await runCli('ls')).toMatchObject({ code: 0, stdout: expect.stringContaining('mine') });
    expect(await runCli('inspect', 'mine')).toMatchObject({
      code: 3,
      stdout: expect.stringMatching(/^rs1 .*running/m),
      stderr: expect.stringContaining(`denied a request for the fabric of lab "mine": ${DENIAL_MESSAGE}`),
    });
  });
});
