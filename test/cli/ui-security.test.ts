import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { openSecretUrl } from '../../src/app/cli/browser.ts';
import { checkRequestAccess } from '../../src/app/live/guard.ts';
import { spawnLab } from '../support/cli.ts';

it('lab ui survives resets, malformed requests and malformed frames', async () => {
  const { child, done } = spawnLab(['ui', '--no-open'], { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } });
  onTestFinished(() => void child.kill('SIGKILL'));
  const url = new URL(String(await once(child.stdout ?? child, 'data')));
  const token = url.hash.slice(1);
  const upgrade = `GET /live HTTP/1.1\r\nHost: ${url.host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n`;
  const authorized = `${upgrade}Origin: ${url.origin}\r\nSec-WebSocket-Protocol: lvslab, ${token}\r\n`;
  const handshake = `${authorized}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n\r\n`;
  const requests = [
    `${upgrade}\r\n`,
    `${authorized}\r\n`,
    `${handshake}\xff\xff\xff\xff`,
    `${handshake}\x81\x84\0\0\0\0null`,
    `GET /%/.. HTTP/1.1\r\nHost: ${url.host}\r\n\r\n`,
    `GET / HTTP/1.1\r\nHost: ${url.host}\r\n\r\n`,
    'CONNECT a:1 HTTP/1.1\r\n\r\n',
    '\0\xff\r\n\r\n',
  ];
  for (const request of requests)
    for (const waitsForResponse of [false, true]) {
      const socket = connect(Number(url.port), url.hostname).on('error', () => undefined);
      socket.once('data', () => socket.resetAndDestroy());
      socket.write(request, 'latin1', () => waitsForResponse || socket.resetAndDestroy());
      await new Promise((resolve) => socket.once('close', resolve));
    }
  expect((await fetch(url)).status).toBe(200);

  const lingering = connect({ port: Number(url.port), host: url.hostname, allowHalfOpen: true });
  onTestFinished(() => void lingering.destroy());
  lingering.write(`${upgrade}\r\n`);
  await once(lingering, 'data');
  child.kill('SIGINT');
  expect((await done).code).toBe(0);
});

it('the browser receives the token through a private file', async () => {
  expect.assertions(3);
  await openSecretUrl('http://127.0.0.1:1/#the-token', async (argument) => {
    expect(argument).not.toContain('the-token');
    expect(statSync(fileURLToPath(argument)).mode & 0o777).toBe(0o600);
    expect(readFileSync(fileURLToPath(argument), 'utf8')).toContain('url=http://127.0.0.1:1/#the-token');
  });
});

it.each([
  ['/', 'document', undefined],
  ['/', 'iframe', 403],
  ['/live', 'document', 403],
])('a cross-site request for %s as %s is refused with %s', (path, destination, status) => {
  const headers = { host: '127.0.0.1:1', 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': destination };
  expect(checkRequestAccess({ method: 'GET', path, headers, isWebSocket: false }, 1, 'token')?.status).toBe(status);
});
