import { describe, expect, it } from 'vitest';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { RequestBatch } from '../../../src/verify/analysis/requests.ts';
import { explainFailedRequests, parseRequests } from '../../../src/verify/analysis/requests.ts';
import { traceService, wasServerReached } from '../../../src/verify/analysis/traffic.ts';
import {
  buildReachabilityCheck,
  buildResponseCheck,
  planClientsCheck,
} from '../../../src/verify/checks/availability/reachability.ts';
import { createHealthyState } from '../../../src/verify/prediction/state.ts';
import { evaluateFirstCheck, expectVerdicts, withNode } from '../../support/check-cases.ts';
import { buildRecording, tcpPacket } from '../../support/recording.ts';
import { buildPool, buildRequestLine, buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

const { lab, service: web } = buildPool('scheduler: rr', 'a: 1, b: 1', 'nat');
const withServers = (...servers: object[]): VirtualService => ({
  ...web,
  realServers: web.realServers.map((r, i) => ({ ...r, ...servers[i] })),
});

describe('two real servers on one node', () => {
  const shared = withServers({ name: 'a:80' }, { name: 'a:81', node: 'a', address: '10.0.0.2', port: 81 });

  it.each([
    ['a', '10.0.0.2:80', 'a:80'],
    ['a', '[fd00::2]:81', 'a:81'],
    ['a', '10.0.0.2:82', 'a'],
    ['b', '10.0.0.3:80', 'b'],
  ])('name a response from %s at %s as %s', (server, asked, name) => {
    const line = buildRequestLine({ answer: JSON.stringify({ server, asked }) });
    expect(parseRequests(`noise\n${JSON.stringify(line)}`, shared)).toMatchObject([
      { server: name, peerEndpoint: '', optionClient: '' },
    ]);
  });

  it('are reached separately', () => {
    const packets = [tcpPacket(1, { ...getHopMacs(lab, 'lb', 'a'), dst: '10.0.0.2', dstPort: 81 })];
    const trace = traceService(buildRecording(lab), shared, packets);
    expect(shared.realServers.map((r) => wasServerReached(trace, r))).toEqual([false, true]);
  });
});

it.each([
  [404, false, false],
  [404, true, true],
  [500, true, false],
  [0, true, false],
])('status %i, with custom servers %s, is a success: %s', (status, isCustom, ok) => {
  const service: VirtualService = { ...web, ...(isCustom && { hasCustomServers: true }) };
  expect(parseRequests(JSON.stringify(buildRequestLine({ status })), service)).toMatchObject([{ ok, status }]);
});

it('explains failed requests to a service without real servers', () => {
  const blackBoxServices = [{ name: 'proxy', vip: '10.0.0.200', port: 80, protocol: 'tcp', app: 'http' } as const];
  const batch = { ...buildServedBatch('--'), service: 'proxy' };
  expect(explainFailedRequests({ ...lab, blackBoxServices }, [batch])).toMatchObject({
    reproduce: 'curl',
    timing: { delayMs: 4000 },
  });
});

it('service.responds needs every batch to be complete', () => {
  const run = (batches: RequestBatch[], service = web, base = lab) => {
    const variant = { ...base, services: [service] };
    const send = { name: 'send', run: async () => batches };
    return evaluateFirstCheck(
      variant,
      { actions: [send], checks: [buildResponseCheck(service, send, createHealthyState(variant), 20)] },
      [batches],
    );
  };
  const served = buildServedBatch('ab');
  expectVerdicts({
    passed: { 'anonymous servers': run([buildServedBatch('ab', { server: '' })], { ...web, app: 'banner' }) },
    failed: {
      'no batches': run([]),
      'one is empty': run([served, buildServedBatch('')]),
      'one is short': run([served, { ...served, count: 3 }]),
      'unknown server': run([buildServedBatch('ac')]),
      'lost datagrams': run([buildServedBatch('a--', { ms: 0 })], { ...web, app: 'syslog' }),
      'timeout behind a router': run([buildServedBatch('-', { ms: 1999 })], web, withNode(lab, 'c', { kind: 'host' })),
    },
  });
});

it.each([
  ['c', 'connections reach a and b; sorry server c gets none while the service has quorum'],
  ['b', 'connections reach a and b'],
])('service.servers with the sorry server %s', (node, expected) => {
  const service = { ...web, sorry: { node, address: '10.0.0.4', port: 80 } };
  expect(buildReachabilityCheck(service, () => expect.unreachable(), createHealthyState(lab)).expected).toBe(expected);
});

it.each<[string, VirtualService]>([
  ['a short wrr cycle', { ...web, scheduler: 'wrr' }],
  ['a long wrr cycle', { ...withServers({ weight: 999 }), scheduler: 'wrr' }],
  ['a connection limit', withServers({ limit: { upper: 1 } })],
])('with %s, requests must reach every server', (_, service) =>
  expect(buildReachabilityCheck(service, () => expect.unreachable(), createHealthyState(lab)).expected).toBe(
    'connections reach a and b',
  ),
);

it('service.clients is planned only for further clients', () =>
  expect([['client'], ['client', 'c']].map((clients) => planClientsCheck(web, clients).length)).toEqual([0, 1]));
