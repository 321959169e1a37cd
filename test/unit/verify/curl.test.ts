import { expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import { buildRequestCommand, formatCurlCommand, parseCurlBatch } from '../../../src/verify/actions/requests.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';

const web = getService(oneServerLab(''), 'web');
const BODY = '{"server":"rs","client":"10.0.0.9:10000","asked":"10.0.0.100:80"}\n';
const parse = (line: string, service = web) =>
  parseCurlBatch(service, { stdout: `10000 10001\n${BODY}\x1e\x1e`, stderr: `0 200 1 0.002 66 10.0.0.9 \n${line}\n` });

it('pairs each transfer with its port and body', () =>
  expect(parse('0 503 1 0.001 0 10.0.0.9 ')).toMatchObject([
    { status: 200, port: 10_000, source: '10.0.0.9', ms: 2, bytes: 66, server: 'rs', peerEndpoint: '10.0.0.9:10000' },
    { status: 503, port: 10_001, server: '' },
  ]));

it.each([
  ['18 200 1 0.001 5 10.0.0.9 end of response', 'curl: (18) end of response'],
  ['7 000 0 0.001 0  Could not connect', 'curl: (7) Could not connect'],
  ['0 200 2 0.001 66 10.0.0.9 ', 'curl opened 2 connections'],
  ['0 200 0 0.001 66 10.0.0.9 ', 'curl opened 0 connections'],
])('fails the transfer "%s"', (line, error) =>
  expect(parse(line)[1]).toMatchObject({ status: 0, port: 10_001, error }),
);

it.each([
  [404, {}, true],
  [503, {}, false],
  [503, { response: { status: 503 } }, true],
  [200, { response: { status: 301 } }, false],
  [200, { response: { contains: 'text' } }, false],
])('accepts status %i from a custom server with %j: %s', (status, fields, ok) => {
  const stdout = '10000\n{"server":"","digest":7,"hasText":false}\n';
  const output = { stdout, stderr: `0 ${status} 1 0.001 0 10.0.0.9 \n` };
  expect(parseCurlBatch({ ...web, hasCustomServers: true, ...fields }, output)).toMatchObject([
    { ok, status, digest: 7 },
  ]);
});

it('sends the Host and path of a request to the VIP', () =>
  expect(
    formatCurlCommand(
      { ...web, hasCustomServers: true, request: { host: 'shop.test', path: '/up' } },
      { count: 1, timeoutMs: 500 },
    ),
  ).toContain('--connect-to ::10.0.0.100:80 --url http://shop.test:80/up'));

it('formats a request for the shell', () =>
  expect(
    formatCurlCommand({ ...web, vip: 'fd00::1', app: 'https' }, { count: 1, timeoutMs: 500, sources: ['fd00::9'] }),
  ).toBe(
    "curl -sS --fail-with-body --interface fd00::9 --max-time 0.5 --insecure --http1.1 --header Connection:close --url 'https://[fd00::1]:80/json'",
  ));

it('names another port in the Host header of a request without curl', () =>
  expect(buildRequestCommand(web, { port: 8080 })).toContain('10.0.0.100:8080'));

it('sends the method, headers, PROXY header and certificate of a request with both clients', () => {
  const request = { method: 'PUT', headers: { 'user-agent': "it's" }, sendsProxyHeader: true };
  const service = { ...web, app: 'https', hasCustomServers: true, request } as const;
  expect(buildRequestCommand(service, {}).join(' ')).toContain("-X PUT -A user-agent: it's -A Accept: */* -y -C");
  expect(formatCurlCommand(service, { count: 1, timeoutMs: 1000 })).toContain(
    String.raw`--key /lab/tls/key.pem --haproxy-protocol --request PUT --header 'user-agent: it'\''s'`,
  );
  expect(buildRequestCommand({ ...service, request: { hasCertificate: false } }, {})).not.toContain('-C');
});
