/** Tests uploading full captures to an S3-compatible store: URLs, error handling and a real server. */

import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { AwsClient } from 'aws4fetch';
import { afterAll, describe, expect, it } from 'vitest';
import { getCaptureDestination, saveFullCaptures } from '../../../src/app/fleet/captures.ts';
import { buildStoreEnvironment, S3Store } from '../../../src/app/fleet/s3-store.ts';
import { INTERRUPTED } from '../../../src/core/errors/failure.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { installFromConda } from '../../support/conda.ts';
import { findFreePort } from '../../support/port.ts';

const CREDENTIALS = { AWS_ACCESS_KEY_ID: 'somebody', AWS_SECRET_ACCESS_KEY: 'a-secret/of+theirs' };
const SECRETS = /somebody|a-secret/;

const folder = mkdtempSync(join(tmpdir(), 'lvslab-store-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A report folder with two captures, one of them empty. */
const report = join(folder, 'report');
mkdirSync(report);
const capture = Buffer.alloc(3_000_000, 'packets ');
writeFileSync(join(report, 'lan.pcap'), capture);
writeFileSync(join(report, 'wan.pcap'), '');
writeFileSync(join(report, 'results.json'), '{}');

/** Saves the captures to the destination that the environment specifies. */
async function saveWithEnv(
  env: Readonly<Record<string, string>>,
  timeoutMs?: number,
  signal = new AbortController().signal,
) {
  const destination = getCaptureDestination(env, 'node7');
  if (!destination) throw new Error('no capture destination');
  return saveFullCaptures(report, 'mine', destination, signal, timeoutMs);
}

describe('store URL', () => {
  const captureUrl = (location: string, env: Readonly<Record<string, string>> = {}) =>
    S3Store.fromUri(location, { ...CREDENTIALS, ...env })?.getHttpUrl('lan.pcap');

  it('uses virtual-hosted style for AWS and path style for other stores', () => {
    expect(captureUrl('s3://captures/a/b/')).toBe('https://captures.s3.us-east-1.amazonaws.com/a/b/lan.pcap');
    expect(captureUrl('s3://our.captures', { AWS_REGION: 'eu-west-3' })).toBe(
      'https://s3.eu-west-3.amazonaws.com/our.captures/lan.pcap',
    );
    const bothEndpoints = { AWS_ENDPOINT_URL: 'http://all:1', AWS_ENDPOINT_URL_S3: 'https://store:9000/base/' };
    expect(captureUrl('s3://captures/a b?', bothEndpoints)).toBe('https://store:9000/base/captures/a%20b%3F/lan.pcap');
    expect(captureUrl('s3://captures', { AWS_ENDPOINT_URL: 'http://all:1' })).toBe('http://all:1/captures/lan.pcap');
  });

  it('is distinguished from folders and volumes', () => {
    for (const location of ['kept', '/mnt/captures', './s3'])
      expect(buildStoreEnvironment(location, 'abc23', {})).toBeUndefined();
  });

  it("is passed to tasks with only the job folder and the caller's store variables", () => {
    const env = { ...CREDENTIALS, AWS_REGION: 'x', AWS_SESSION_TOKEN: '', AWS_PROFILE: 'y', HOME: '/' };
    expect(buildStoreEnvironment('s3://captures/nightly/', 'abc23', env)).toEqual({
      ...CREDENTIALS,
      AWS_REGION: 'x',
      LAB_CAPTURES: 's3://captures/nightly/abc23',
    });
  });

  it.each([
    ['s3://', CREDENTIALS, /invalid object store URL for captures/],
    ['s3:/captures', CREDENTIALS, /invalid object store URL/],
    ['s3://Captures', CREDENTIALS, /invalid object store URL/],
    ['s3://somebody:a-secret@captures', CREDENTIALS, /invalid object store URL/],
    ['s3://captures/../x', CREDENTIALS, /invalid object store URL/],
    ['gs://captures', CREDENTIALS, /invalid object store URL/],
    ['s3://captures', {}, /requires AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, which are missing/],
    [
      's3://captures',
      { ...CREDENTIALS, AWS_SECRET_ACCESS_KEY: 'a-secret\n' },
      /requires AWS_SECRET_ACCESS_KEY, which is missing or invalid/,
    ],
    ['s3://captures', { ...CREDENTIALS, AWS_ENDPOINT_URL: 'store:9000' }, /requires AWS_ENDPOINT_URL,/],
    [
      's3://captures',
      { ...CREDENTIALS, AWS_ENDPOINT_URL_S3: 'http://somebody:a-secret@x' },
      /requires AWS_ENDPOINT_URL_S3,/,
    ],
  ])('is rejected without leaking credentials: %s %j', (location, env, expectedMessage) => {
    let thrown: unknown;
    try {
      buildStoreEnvironment(location, 'abc23', env);
    } catch (error) {
      thrown = error;
    }
    expect(thrown).toMatchObject({ kind: 'usage', message: expect.stringMatching(expectedMessage) });
    expect(inspect(thrown)).not.toMatch(SECRETS);
  });
});

describe('failed uploads', () => {
  /** Saves the captures to a fake store with the given request handler. */
  async function saveToFakeStore(handler: RequestListener, timeoutMs?: number, signal?: AbortSignal) {
    const server = createServer(handler);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const AWS_ENDPOINT_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      return await saveWithEnv({ ...CREDENTIALS, AWS_ENDPOINT_URL, LAB_CAPTURES: 's3://captures' }, timeoutMs, signal);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  }

  it('report only the error code, since the response may echo credentials', async () => {
    const result = await saveToFakeStore((request, response) => {
      request.resume().on('end', () => {
        response
          .writeHead(403)
          .end(`<Error><Code>AccessDenied</Code><Key>${request.headers.authorization}</Key></Error>`);
      });
    });
    expect(result).toEqual({
      failed: true,
      text: 'could not save the full captures of mine: the object store rejected s3://captures/mine/lan.pcap: AccessDenied; grant write access to the owner of AWS_ACCESS_KEY_ID',
    });
  });

  it('time out, even after a garbage collection', async () => {
    setFlagsFromString('--expose-gc');
    const collectGarbage: () => void = runInNewContext('gc');
    expect(await saveToFakeStore((request) => request.resume().on('end', collectGarbage), 500)).toMatchObject({
      failed: true,
      text: expect.stringMatching(/the object store at http:\S+ did not respond: .*timeout; check AWS_ENDPOINT_URL/),
    });
  });

  it('do not delay an interrupted task', async () => {
    const interrupt = new AbortController();
    const result = await saveToFakeStore(() => interrupt.abort(INTERRUPTED), undefined, interrupt.signal);
    expect(result?.text).toBe('could not save the full captures of mine: interrupted');
  });

  it('are retried in full when the store is busy', async () => {
    const sizes: number[] = [];
    const result = await saveToFakeStore((request, response) => {
      let size = 0;
      request.on('data', (chunk: Buffer) => (size += chunk.length));
      request.on('end', () => response.writeHead(sizes.push(size) === 1 ? 503 : 200).end());
    });
    expect([result?.failed, sizes]).toEqual([false, [capture.length, capture.length, 0]]);
  });
});

it('copies captures intact to a folder, or reports why it could not', async () => {
  const LAB_CAPTURES = join(folder, 'kept');
  expect(await saveWithEnv({ LAB_CAPTURES })).toEqual({
    text: `full captures of mine: ${LAB_CAPTURES}/mine on node7`,
    failed: false,
  });
  expect(readFileSync(join(LAB_CAPTURES, 'mine', 'lan.pcap')).equals(capture)).toBe(true);
  const volume = getCaptureDestination({ LAB_CAPTURES: '/captures/abc23', LAB_VOLUME: 'kept' }, 'node7');
  expect(volume?.describe('mine')).toBe('abc23/mine in volume kept on node7');
  expect(await saveWithEnv({ LAB_CAPTURES: join(report, 'lan.pcap') })).toEqual({
    text: expect.stringMatching(
      /could not save the full captures of mine: cannot use the capture folder: .*; check LAB_CAPTURES/,
    ),
    failed: true,
  });
});

it('uploads captures intact to MinIO and gives a hint for each error', async ({ skip }) => {
  const minio = await installFromConda('minio-server', 'minio');
  if ('missing' in minio) return skip(minio.missing);
  const port = await findFreePort();
  const consolePort = await findFreePort();
  const args = ['server', '--quiet', '--address', `127.0.0.1:${port}`, '--console-address', `127.0.0.1:${consolePort}`];
  const child = spawn(minio.path, [...args, join(folder, 'store')], {
    env: {
      HOME: folder,
      MINIO_ROOT_USER: CREDENTIALS.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: CREDENTIALS.AWS_SECRET_ACCESS_KEY,
      MINIO_UPDATE: 'off',
    },
    stdio: 'ignore',
  });
  const exited = new Promise((resolve) => child.once('close', resolve));
  try {
    const AWS_ENDPOINT_URL = `http://127.0.0.1:${port}`;
    const ready = () =>
      fetch(`${AWS_ENDPOINT_URL}/minio/health/ready`).then(
        (r) => r.ok || undefined,
        () => undefined,
      );
    expect(await realClock.pollUntil(ready, { timeoutMs: 30_000, intervalMs: 50 })).toBe(true);
    const client = new AwsClient({
      accessKeyId: CREDENTIALS.AWS_ACCESS_KEY_ID,
      secretAccessKey: CREDENTIALS.AWS_SECRET_ACCESS_KEY,
      service: 's3',
    });
    expect((await client.fetch(`${AWS_ENDPOINT_URL}/captures`, { method: 'PUT' })).status).toBe(200);

    const env = { ...CREDENTIALS, AWS_ENDPOINT_URL, LAB_CAPTURES: 's3://captures/a b/c+d=100%(é)' };
    expect(await saveWithEnv(env)).toEqual({ text: `full captures of mine: ${env.LAB_CAPTURES}/mine`, failed: false });
    const isUploaded = async (name: string) => {
      const path = ['a b', 'c+d=100%(é)', 'mine', name].map(encodeURIComponent).join('/');
      const response = await client.fetch(`${AWS_ENDPOINT_URL}/captures/${path}`);
      return response.ok && Buffer.from(await response.arrayBuffer()).equals(readFileSync(join(report, name)));
    };
    expect([await isUploaded('lan.pcap'), await isUploaded('wan.pcap'), await isUploaded('results.json')]).toEqual([
      true,
      true,
      false,
    ]);

    const errors = await Promise.all(
      [
        { LAB_CAPTURES: 's3://none' },
        { AWS_SECRET_ACCESS_KEY: 'a-secret-no-more' },
        { AWS_ACCESS_KEY_ID: 'nobody' },
      ].map(async (overrides) => (await saveWithEnv({ ...env, ...overrides }))?.text),
    );
    expect(errors).toEqual([
      expect.stringContaining('NoSuchBucket; create the bucket, or specify another one'),
      expect.stringContaining('SignatureDoesNotMatch; check AWS_ACCESS_KEY_ID'),
      expect.stringContaining('InvalidAccessKeyId; check AWS_ACCESS_KEY_ID'),
    ]);
    expect(errors.join()).not.toMatch(SECRETS);
    child.kill();
    await exited;
    expect((await saveWithEnv(env))?.text).toMatch(/did not respond: .*ECONNREFUSED/);
  } finally {
    child.kill();
    await exited;
  }
});
