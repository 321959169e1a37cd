import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import type { BlackBoxService } from '../../../src/core/model/service.ts';
import { parseCookieTransfers } from '../../../src/verify/actions/cookies.ts';
import type { RequestBatch } from '../../../src/verify/analysis/requests.ts';
import { evaluateProxyAffinity } from '../../../src/verify/checks/scheduling/proxy-affinity.ts';

const service = { name: 'web', affinity: { kind: 'table', timeoutMs: 1000 } } as BlackBoxService;

/** Each letter is the server of one client. `?` is a response without a name, and `-` is none. */
function createBatch(servers: string, timeUs: number): RequestBatch {
  const requests = [...servers].map((name, i) => ({
    source: `10.0.0.${i}`,
    ok: name !== '-',
    server: name.replace(/\W/, ''),
  }));
  return { requests, count: requests.length, startUs: timeUs, endUs: timeUs } as unknown as RequestBatch;
}

it.each([
  { before: 'ab', after: 'ab', verdict: 'passed' },
  { before: 'ab', after: 'aa', verdict: 'failed' },
  { before: 'ab', after: 'a-', verdict: 'failed' },
  { before: 'ab', after: 'a?', verdict: 'failed' },
  { before: 'aa', after: 'aa', verdict: 'passed', hasCaveat: true },
  { before: 'abc', after: 'aba', faulty: ['c'], verdict: 'passed' },
  { before: 'ab', after: 'ba', laterUs: 1_000_001, verdict: 'inconclusive' },
  { before: '??', after: '??', verdict: 'inconclusive' },
  { before: '--', after: '--', isRequired: false, verdict: 'measured', hasCaveat: true },
])('gives $verdict for the servers $before, then $after', (row) => {
  const { before, after, laterUs = 1_000_000, isRequired = true, hasCaveat = false } = row;
  const batches = [createBatch(before, 0), createBatch(after, laterUs)] as const;
  const { verdict, untested } = evaluateProxyAffinity({} as Lab, service, batches, isRequired, row.faulty);
  expect([verdict, untested !== undefined]).toEqual([row.verdict, hasCaveat]);
});

it("keeps the proxy's cookie among others, but not a deleted one", () => {
  const sticky: BlackBoxService = {
    ...service,
    protocol: 'tcp',
    app: 'http',
    affinity: { kind: 'cookie', cookie: { name: 'SRV' } },
  };
  const respond = (value: string) =>
    `HTTP/1.1 200 OK\r\nx-lab-server: rs1\r\nset-cookie: a=1\r\nset-cookie: SRV=${value}; path=/\r\n\r\n\n>0 200 4000 0.1 5\n`;
  const requests = parseCookieTransfers(sticky, [], `${respond('x')}\n>7 000 -1 0.1 0\n${respond('')}`);
  expect(requests.map(({ ok, cookie }) => `${ok} ${cookie}`)).toEqual([
    'true SRV=x',
    'false undefined',
    'true undefined',
  ]);
});
