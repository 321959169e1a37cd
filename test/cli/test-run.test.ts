/** The ways in which a test run must fail although no assertion does. */
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runVitest } from '../../scripts/run-vitest.mjs';

/** Starts the part of Docker's API that lists containers, and adds one for each POST request. Returns its port. */
async function startEngine(): Promise<number> {
  const containers: object[] = [];
  const server = createServer(({ method, url = '' }, response) => {
    if (method === 'POST') containers.push({ Names: ['/left-behind'], Labels: {} });
    const list = url.startsWith('/containers') ? containers : [];
    response.end(JSON.stringify(url.startsWith('/volumes') ? { Volumes: [] } : list));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Runs a test file as the end-to-end tests run, and returns the counts that the last line of a tier shows. */
async function countTests(code: string) {
  const root = mkdtempSync(join(tmpdir(), 'lvslab-run-'));
  const config = { test: { globals: true, globalSetup: [resolve('test/support/host-state.ts')] } };
  writeFileSync(join(root, 'vitest.config.mjs'), `export default ${JSON.stringify(config)};`);
  writeFileSync(join(root, 'example.test.js'), code);
  const port = await startEngine();
  const env = { DOCKER_HOST: `tcp://127.0.0.1:${port}`, ENGINE_URL: `http://127.0.0.1:${port}` };
  const { count } = await runVitest(['--root', root], { stdio: 'ignore', env });
  return count;
}

it('passes a run that leaves nothing behind', async () =>
  expect(await countTests("it('passes', () => {});")).toEqual({ passed: 1, failed: 0, skipped: 0 }));

it('fails a run that leaves a container behind', async () => {
  const code = "it('leaks', () => fetch(process.env.ENGINE_URL, { method: 'POST' }));";
  expect(await countTests(code)).toEqual({ passed: 1, failed: 1, skipped: 0 });
});

it('fails a run in which a snapshot is missing', async () =>
  expect(await countTests("it('has no snapshot', () => expect(1).toMatchSnapshot());")).toMatchObject({ failed: 1 }));
