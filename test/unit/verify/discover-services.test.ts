import { expect, it } from 'vitest';
import { parseListeners } from '../../../src/verify/analysis/sockets.ts';

const [VIP, VIP6] = ['10.0.0.100', 'fd00::100'];
const line = (protocol: string, local: string, program = 'haproxy') =>
  `${protocol}   ${protocol === 'tcp' ? 'LISTEN' : 'UNCONN'} 0      4096   ${local}   0.0.0.0:*    users:(("${program}",pid=9,fd=7))`;

it.each([
  ['0.0.0.0:80', VIP, true],
  ['0.0.0.0:80', VIP6, false],
  ['*:80', VIP, true],
  ['*:80', VIP6, true],
  ['[::]:80', VIP, false],
  ['[::]:80', VIP6, true],
  ['10.0.0.100:80', VIP, true],
  ['10.0.0.100%eth0:80', VIP, true],
  ['[fd00::100]:80', VIP6, true],
  ['[fd00::100]%eth0:80', VIP6, true],
  ['127.0.0.1:80', VIP, false],
])('a socket on %s serves %s: %s', (local, vip, servesVip) =>
  expect(parseListeners(line('tcp', local), vip)).toMatchObject([{ protocol: 'tcp', port: 80, servesVip }]),
);

it('lists neither routing daemons nor other output', () =>
  expect(
    parseListeners(
      [line('tcp', '*:179', 'bgpd'), 'Cannot open netlink socket', line('udp', '*:53', 'named'), ''].join('\n'),
      VIP,
    ),
  ).toMatchObject([{ protocol: 'udp', port: 53, servesVip: true }]));
