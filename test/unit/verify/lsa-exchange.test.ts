import { expect, it } from 'vitest';
import { hasPendingLsas } from '../../../src/verify/actions/routing.ts';

const HEADER = 'Neighbor ID Pri State Up Time Dead Time Address Interface RXmtL RqstL DBsmL';

it.each([
  ['Full/-', '0     0     0', false],
  ['Full/-', '10     0     0', true],
  ['Loading/-', '0     1     0', true],
])('an OSPF neighbour in state %s with queues %s has pending LSAs: %s', (state, queues, isPending) => {
  const neighbour = `10.0.0.1 1 ${state} 4.1s 35.9s 172.10.0.1 eth0:172.10.0.2 ${queues}`;
  expect(hasPendingLsas(`\n${HEADER}\n${neighbour}\n\n`)).toBe(isPending);
});
