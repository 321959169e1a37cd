import { expect, it } from 'vitest';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';

/** What `monitor` prints (images/node/src/monitor/ipvs.c). */
const IPVS_OUTPUT = `TCP 10.0.0.100:80 wrr persistent 50
-> 10.0.0.2:80 Masq 100 3 215 10 n/a 9 4
-> 10.0.0.3:80 Tunnel 1 0 0 0 gue:6080:-c 0 0
FWM 7 IPv6 rr
-> [2001:db8::2]:0 Route 1 0 0 0 n/a 0 0

`;

it('parses rates, tunnels, persistence and firewall marks from an IPVS table', () =>
  expect(ipvs.tableMonitor.parse(IPVS_OUTPUT)).toMatchObject({
    services: [
      {
        protocol: 'tcp',
        address: '10.0.0.100',
        port: 80,
        scheduler: 'wrr',
        persistence: 50,
        realServers: [
          {
            address: '10.0.0.2',
            forward: 'Masq',
            weight: 100,
            activeConnections: 3,
            upper: 9,
            lower: 4,
            rate: { connections: 10 },
          },
          { address: '10.0.0.3', forward: 'Tunnel (gue:6080:-c)', weight: 1 },
        ],
      },
      {
        protocol: 'fwm',
        address: '7',
        family: 6,
        realServers: [{ address: '2001:db8::2', port: 0, forward: 'Route' }],
      },
    ],
  }));

it('reads the rates of a DPVS table only on request', () => {
  const { buildCommand, parse } = dpvs.tableMonitor;
  expect([buildCommand(), buildCommand(true)].map((command) => command.join().includes('--rate'))).toEqual([
    false,
    true,
  ]);
  const listings = ['FullNat 1 0 2', '0 0 0 2', '7 12 8 668 784'].map(
    (columns) => `TCP  10.0.0.100:80 rr\n  -> 192.168.100.2:80 ${columns}\n`,
  );
  const readRate = (count: number) =>
    parse(listings.slice(0, count).join('--lvslab--\n')).services[0]?.realServers[0]?.rate?.connections;
  expect([readRate(2), readRate(3)]).toEqual([undefined, 7]);
});
