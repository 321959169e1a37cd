import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { toEngineError } from '../../../src/runtime/engine/engine-error.ts';

const CONTAINER_ID = 'abcdef0123456789';
const rs1 = { lab: 'mine', node: 'rs1' };
const fabric = { lab: 'mine', node: undefined };

describe('engine error messages', () => {
  it.each([
    [
      404,
      `(HTTP code 404) no such container - No such container: ${CONTAINER_ID}`,
      rs1,
      'node "rs1" of lab "mine" no longer exists: its container was removed',
    ],
    [
      404,
      `(HTTP code 404) no such exec instance - No such exec instance: ${CONTAINER_ID}`,
      rs1,
      'node "rs1" of lab "mine" no longer exists: its container was removed',
    ],
    [
      404,
      `(HTTP code 404) no such container - no container with name or ID "${CONTAINER_ID}" found: no such container`,
      rs1,
      'node "rs1" of lab "mine" no longer exists: its container was removed',
    ],
    [
      404,
      `(HTTP code 404) no such container - No such container: ${CONTAINER_ID}`,
      fabric,
      'the fabric of lab "mine" no longer exists: its container was removed, so all links are down',
    ],
    [
      409,
      `(HTTP code 409) container stopped/paused - container ${CONTAINER_ID} is not running`,
      rs1,
      'node "rs1" of lab "mine" is not running: its container has exited',
    ],
    [
      409,
      '(HTTP code 409) container stopped/paused - ',
      rs1,
      'node "rs1" of lab "mine" is not running: its container has exited',
    ],
    [
      409,
      `(HTTP code 409) conflict - can only create exec sessions on running containers: container state improper`,
      rs1,
      'node "rs1" of lab "mine" is not running: its container has exited',
    ],
    [
      409,
      `(HTTP code 409) container stopped/paused - Container ${CONTAINER_ID} is paused, unpause the container before exec`,
      rs1,
      'node "rs1" of lab "mine" is paused',
    ],
    [
      409,
      `(HTTP code 409) conflict - removal of container ${CONTAINER_ID} is already in progress`,
      rs1,
      'node "rs1" of lab "mine" is being removed',
    ],
    [
      500,
      '(HTTP code 500) server error - no space left on device',
      rs1,
      "the engine's disk is full: no space left on device",
    ],
    [
      500,
      '(HTTP code 500) server error - ',
      rs1,
      'the container engine returned status 500 for node "rs1" of lab "mine": server error',
    ],
    [
      403,
      '(HTTP code 403) unexpected - authorization denied by plugin readers: request rejected by administrative policy',
      undefined,
      'the container engine denied a request: authorization denied by plugin readers: request rejected by administrative policy',
    ],
    [
      403,
      '(HTTP code 403) unexpected - <html><body><h1>403 Forbidden</h1>\nRequest forbidden by administrative rules.\n</body></html>\n',
      rs1,
      'the container engine denied a request for node "rs1" of lab "mine": 403 Forbidden Request forbidden by administrative rules.',
    ],
    [500, '', undefined, 'the container engine returned status 500: no reason given'],
    [
      404,
      '(HTTP code 404) no such image - No such image: x',
      undefined,
      'the container engine returned status 404: No such image: x',
    ],
  ] as const)('%i %s', (status, text, owner, expected) => {
    const error = toEngineError(status, text, owner);
    expect(error.message).toBe(expected);
    expect(error.status).toBe(status);
    if (owner) expect(`${error.message} ${error.hint}`).not.toContain(CONTAINER_ID);
  });
});

/** Uses a fake engine that lists one node and rejects every other request. */
describe('failed engine calls', () => {
  let errorResponse: readonly [number, string] = [404, ''];
  let engine: Engine;
  const server = createServer((request, response) => {
    const isListRequest = request.url?.includes('/containers/json');
    response.writeHead(isListRequest ? 200 : errorResponse[0], { 'content-type': 'application/json' });
    const node = {
      Id: CONTAINER_ID,
      Names: ['/lvslab.mine.rs1'],
      State: 'running',
      Created: 0,
      Labels: { [LABEL.lab]: 'mine', [LABEL.node]: 'rs1' },
    };
    response.end(isListRequest ? JSON.stringify([node]) : errorResponse[1]);
  });
  beforeAll(async () => {
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
    const originalHost = process.env['DOCKER_HOST'];
    process.env['DOCKER_HOST'] = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
    engine = createDockerEngine();
    if (originalHost === undefined) delete process.env['DOCKER_HOST'];
    else process.env['DOCKER_HOST'] = originalHost;
    await engine.list(LABEL.lab);
  });
  afterAll(() => {
    engine.close();
    server.close();
  });

  const calls: readonly (readonly [string, (engine: Engine) => Promise<unknown>])[] = [
    ['start', (e) => e.start(CONTAINER_ID)],
    ['pause', (e) => e.pause(CONTAINER_ID)],
    ['unpause', (e) => e.unpause(CONTAINER_ID)],
    ['runs', (e) => e.isRunning(CONTAINER_ID)],
    ['memory', (e) => e.getMemoryBytes(CONTAINER_ID)],
    ['limitCpu', (e) => e.limitCpu(CONTAINER_ID, 0.1)],
    ['exec', (e) => e.exec(CONTAINER_ID, ['true'])],
    ['execStream', (e) => e.execStream(CONTAINER_ID, ['true'])],
    ['logs', (e) => e.logs(CONTAINER_ID, { follow: false, timestamps: false })],
    ['logs with follow', (e) => e.logs(CONTAINER_ID, { follow: true, timestamps: false })],
  ];
  it.each(calls)('%s names the node, not its container', async (_label, call) => {
    for (const [status, text, expected] of [
      [
        404,
        JSON.stringify({ message: `No such container: ${CONTAINER_ID}` }),
        /^node "rs1" of lab "mine" no longer exists/,
      ],
      [
        409,
        JSON.stringify({ message: `Container ${CONTAINER_ID} is not running` }),
        /^node "rs1" of lab "mine" is not running/,
      ],
      [500, '', /status 500 for node "rs1" of lab "mine": \S/],
    ] as const) {
      errorResponse = [status, text];
      const error = (await call(engine).catch((e: unknown) => e)) as Error;
      expect(error.message).toMatch(expected);
      expect(error.message).not.toContain(CONTAINER_ID);
    }
  });
});
