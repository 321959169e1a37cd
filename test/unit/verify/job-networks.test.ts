import { expect, it } from 'vitest';
import { describeFailedRequest, listCommandedNetworks } from '../../../src/verify/daemons/jobs.ts';

it('lists the networks that a process announces or withdraws', () => {
  const commands = [
    'withdraw route 192.0.2.53 next-hop self',
    'announce route 192.0.2.53/32 next-hop self',
    'neighbor 10.8.0.1 announce ipv6 unicast 2001:db8:53::/48 next-hop self',
    'announce route VIP next-hop self',
    'the route 192.0.2.1 is fine',
  ].map((line) => ({ argv: ['echo', line], exitCode: 0, listsProcesses: false }));
  expect(listCommandedNetworks({ commands })).toEqual(['192.0.2.53/32', '2001:db8:53::/48']);
});

it.each([
  [{ address: '127.0.0.1', port: 80 }, 'fails in the lab when it sends a request to 127.0.0.1:80'],
  [{ address: '198.51.100.7', port: 443 }, 'fails in the lab, which has no Internet'],
  [{ address: '127.0.0.1', port: undefined, udpPort: 53 }, 'fails in the lab, which has no Internet'],
])('describes a failed request to %j', (contact, expected) =>
  expect(describeFailedRequest({ contacts: [contact] })).toBe(expected),
);
