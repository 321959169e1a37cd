/** Tests `lab ui` without an engine: access control, error reporting and shutdown. */
import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import WebSocket from 'ws';
import { runLab, spawnLab } from '../support/cli.ts';

const NO_ENGINE = { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } };
const ui = spawnLab(['ui', '--no-open'], NO_ENGINE);
let port = '';
let token = '';

beforeAll(async () => {
  const address = await new Promise<string>((resolve, reject) => {
    ui.child.stdout?.once('data', (chunk: Buffer) => resolve(chunk.toString().trim()));
    ui.done.then(({ stderr }) => reject(new Error(stderr)));
  });
  [, port = '', token = ''] = /^http:\/\/127\.0\.0\.1:(\d+)\/#(\S{32})$/.exec(address) ?? [];
});
afterAll(() => ui.child.kill());

/** Sends a GET request to the UI server. */
const get = (path: string, headers: Record<string, string> = {}) =>
  new Promise<{ status: number | undefined; body: string; headers: NodeJS.Dict<string | string[]> }>((done, reject) => {
    request({ host: '127.0.0.1', port, path, headers }, (response) => {
      let body = '';
      response.on('data', (chunk: Buffer) => (body += chunk.toString()));
      response.on('end', () => done({ status: response.statusCode, body, headers: response.headers }));
    })
      .once('error', reject)
      .end();
  });

type ReceivedMessage = Record<string, unknown>;
/** All messages received on each socket. */
const received = new Map<WebSocket, ReceivedMessage[]>();

/** Opens the page's WebSocket. Returns the socket, or the HTTP status if the upgrade is rejected. */
const openSocket = (protocols: string[], headers: Record<string, string>) =>
  new Promise<WebSocket | number | undefined>((done) => {
    const page = new WebSocket(`ws://127.0.0.1:${port}/live`, protocols, { headers });
    received.set(page, []);
    page.on('message', (data) => received.get(page)?.push(JSON.parse(data.toString()) as ReceivedMessage));
    page.once('open', () => done(page));
    page.once('unexpected-response', (_, response) => done(response.statusCode));
    page.on('error', () => undefined);
  });

/** Waits for a message of the given type. */
const waitForMessage = async (page: WebSocket, type: string) => {
  const find = () => received.get(page)?.find((message) => message['type'] === type);
  await expect.poll(find, { timeout: 30_000 }).toBeDefined();
  return find();
};

describe('lab ui', () => {
  it('serves a self-contained page', async () => {
    const { status, body, headers } = await get('/');
    expect(status).toBe(200);
    expect(headers).toMatchObject({ 'cache-control': 'no-store', 'x-frame-options': 'DENY' });
    expect(body).toContain("default-src 'none'");
    expect(body).toContain("connect-src 'self'");
    expect(body).not.toContain('unsafe-inline');
    const licences = /\/\*[\s\S]*?\*\//g;
    const namespaceUrls = /http:\/\/www\.w3\.org\/[\w/]+/g;
    expect(body.replaceAll(licences, '').replaceAll(namespaceUrls, '')).not.toMatch(/https?:\/\//);
    expect(body).not.toContain(token);
  });

  it('rejects other hosts, other origins and requests without the token', async () => {
    expect((await get('/', { host: 'evil.example' })).status).toBe(403);
    expect((await get('/', { origin: 'http://evil.example' })).status).toBe(403);
    const sameOrigin = { origin: `http://127.0.0.1:${port}` };
    expect(await openSocket(['lvslab', token], { origin: 'http://evil.example' })).toBe(403);
    expect(await openSocket(['lvslab', token], { ...sameOrigin, host: `evil.example:${port}` })).toBe(403);
    expect(await openSocket(['lvslab', token], {})).toBe(403);
    expect(await openSocket(['lvslab', 'x'.repeat(32)], sameOrigin)).toBe(401);
    expect(await openSocket(['lvslab'], sameOrigin)).toBe(401);
  });

  it.each(['/live', '/live.html', '/../../etc/passwd'])('does not serve %s, even with the token', async (path) => {
    expect((await get(path)).status).toBe(404);
    expect((await get(path, { authorization: `Bearer ${token}` })).status).toBe(404);
  });

  it('reports an unreachable engine and invalid requests to the page', async () => {
    const page = await openSocket(['lvslab', token], { origin: `http://127.0.0.1:${port}` });
    if (!(page instanceof WebSocket)) throw new Error(`refused with ${page}`);
    expect(await waitForMessage(page, 'labs')).toMatchObject({
      labs: [],
      problem: expect.stringContaining('cannot connect to the container engine'),
    });
    page.send('{"type":"exec"}');
    expect(await waitForMessage(page, 'done')).toMatchObject({
      ok: false,
      text: expect.stringContaining('invalid request'),
    });
    page.close();
  });

  it('reports a port that is in use', async () => {
    const { code, stderr } = await runLab(['ui', '--no-open', '--port', port], NO_ENGINE);
    expect([code, stderr]).toEqual([3, expect.stringContaining(`cannot listen on port ${port} (EADDRINUSE)`)]);
  });

  it('exits on the first signal', async () => {
    ui.child.kill('SIGINT');
    expect((await ui.done).code).toBe(0);
  });
});
