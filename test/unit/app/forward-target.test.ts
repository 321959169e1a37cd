import { expect, it } from 'vitest';
import { listForwardTargets, parseForwardTarget } from '../../../src/app/library/forward-target.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { fnatLab, proxyPairLab } from '../../support/lab-fixtures.ts';

it.each([
  ['web', { localPort: 0, address: '192.168.100.254', port: 80, scheme: 'http', client: 'client' }],
  ['8080:web', { localPort: 8080, name: 'web' }],
  ['192.168.100.2:81', { localPort: 0, address: '192.168.100.2', port: 81 }],
  ['8080:[2001:db8::1]:80', { localPort: 8080, address: '2001:db8::1', port: 80 }],
])('parses %s', (spec, expected) => expect(parseForwardTarget(fnatLab(), spec)).toMatchObject(expected));

it.each([
  ['wbe', 'has no service "wbe"'],
  ['8080:', 'has no service ""'],
  ['70000:web', 'ports end at 65535'],
  ['192.168.100.2:70000', 'ports end at 65535'],
])('rejects %s', (spec, message) => expect(() => parseForwardTarget(fnatLab(), spec)).toThrow(message));

it('rejects a UDP service', () => {
  const lab = loadLab('udp-flow');
  expect(() => parseForwardTarget(lab, lab.services[0]?.name ?? '')).toThrow('only TCP can be forwarded');
});

it('offers the ports of a proxy pair, each with its scheme', () => {
  const lab = proxyPairLab();
  expect(listForwardTargets(lab).map((name) => parseForwardTarget(lab, `8080:${name}`))).toMatchObject([
    { localPort: 8080, scheme: 'http', address: '10.20.0.10', port: 80 },
    { localPort: 8080, scheme: 'https', address: '10.20.0.10', port: 443 },
  ]);
});
