import { describe, expect, it } from 'vitest';
import type { VirtualService } from '../../../src/core/model/service.ts';
import { wasServerReached } from '../../../src/verify/analysis/connection-attribution.ts';
import type { RequestBatch } from '../../../src/verify/analysis/requests.ts';
import { explainFailedRequests, parseRequests } from '../../../src/verify/analysis/requests.ts';
import {
  buildReachabilityCheck,
  buildResponseCheck,
  planClientsCheck,
} from '../../../src/verify/checks/availability/reachability.ts';
import { evaluateFirstCheck, expectVerdicts, withNode } from '../../support/check-cases.ts';
import { tcpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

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
    const line = {
      status: 200,
      port: 1,
      source: '',
      ms: 1,
      bytes: 1,
      unsent: 0,
      answer: JSON.stringify({ server, asked }),
    };
    expect(parseRequests(`noise\n${JSON.stringify(line)}`, shared)).toMatchObject([
      { server: name, peerEndpoint: '', optionClient: '' },
    ]);
  });

  it('are reached separately', () => {
    const packets = [tcpPacket(1, { ...getHopMacs(lab, 'lb', 'a'), dst: '10.0.0.2', dstPort: 81 })];
    expect(shared.realServers.map((r) => wasServerReached(lab, shared, { packets, directors: [] }, r))).toEqual([
      false,
      true,
    ]);
  });
});

it.each([
  [404, 200],
  [0, 0],
])('status %i from a custom server counts as %i', (status, expected) => {
  const line = JSON.stringify({ status, port: 1, source: '', ms: 1, bytes: 1, unsent: 0, answer: '' });
  expect(parseRequests(line, { ...web, hasCustomServers: true })[0]?.status).toBe(expected);
});

it('explains failed requests to a VRRP address that has no service', () => {
  const batch = { ...buildServedBatch('--'), service: '10.0.0.200' };
  expect(explainFailedRequests(lab, [batch])).toMatchObject({ reproduce: 'curl', timing: { delayMs: 4000 } });
});

it('service.responds needs every batch to be complete', () => {
  const run = (batches: RequestBatch[], service = web, base = lab) => {
    const variant = { ...base, services: [service] };
    const send = { name: 'send', run: async () => batches };
    return evaluateFirstCheck(variant, { actions: [send], checks: [buildResponseCheck(service, send)] }, [batches]);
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
  expect(buildReachabilityCheck(lab, service, () => expect.unreachable()).expected).toBe(expected);
});

it.each<[string, VirtualService, boolean]>([
  ['a short wrr cycle', { ...web, scheduler: 'wrr' }, true],
  ['a long wrr cycle', { ...withServers({ weight: 999 }), scheduler: 'wrr' }, false],
  ['a connection limit', withServers({ limit: { upper: 1 } }), false],
])('with %s, requests after a failover must reach every server (%#)', (_, service, expected) =>
  expect(planRequestsCheck(lab, service, 'id').checks?.[0]?.expected.includes('each real server')).toBe(expected),
);

it('service.clients is planned only for further clients that get responses', () => {
  const two = withNode(lab, 'c', { kind: 'client' });
  expect(
    [planClientsCheck(lab, web), planClientsCheck(two, { ...web, app: 'syslog' }), planClientsCheck(two, web)].map(
      (s) => s.length,
    ),
  ).toEqual([0, 0, 1]);
});
