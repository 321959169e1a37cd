import { describe, expect, it } from 'vitest';
import { ObservationError } from '../../../src/core/errors/observation-error.ts';
import {
  parseDpvsAddresses,
  parseDpvsRoutes,
  parseLips,
  sumPortAllocationFailures,
} from '../../../src/programs/dpvs/network.ts';
import {
  mergeTableDetails,
  parseConnections,
  parseCounterColumns,
  parseIpvsadmTable,
  parseRealServerRows,
  parseThresholdColumns,
} from '../../../src/programs/drivers/ipvsadm.ts';

// These outputs were recorded from DPVS 1.10.2, and tests substitute values as needed. Two lines were not recorded: the
// IPv6 connection uses the endpoints from the table, and the IPv6 default route comes from `DPVS fullnat mode
// management`.

const HEADER = `IP Virtual Server version 1.10.2 (size=0)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
`;
const TABLE = `${HEADER}TCP  10.0.0.100:80 rr
  -> 192.168.100.2:80             FullNat 1      0          2         
  -> 192.168.100.3:80             FullNat 1      0          2         
`;
const SNAT = `${HEADER}MATCH icmp,from=192.168.100.1-192.168.100.254:0-0,to=0.0.0.0-255.255.255.255:0-0,iif=dpdk0,oif=dpdk1 wlc
  -> 123.1.2.3:0                  SNAT    4      0          2         
MATCH tcp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1 rr
MATCH udp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1 wrr
  -> 123.1.2.3:0                  SNAT    4      0          2         
`;
const STATS = `IP Virtual Server version 1.10.2 (size=0)
Prot LocalAddress:Port               Conns   InPkts  OutPkts  InBytes OutBytes
  -> RemoteAddress:Port
TCP  10.0.0.100:80                       4       24       16     1336     1568
  -> 192.168.100.2:80                    2       12        8      668      784
  -> 192.168.100.3:80                    2       12        8      668      784
`;
const THRESHOLDS = `IP Virtual Server version 1.10.2 (size=0)
Prot LocalAddress:Port            Uthreshold Lthreshold ActiveConn InActConn 
  -> RemoteAddress:Port
TCP  10.0.0.100:80 rr
  -> 192.168.100.2:80             0          0          0          2         
  -> 192.168.100.3:80             0          0          0          2         
`;

const parseServiceRows = (output: string) => parseIpvsadmTable(output).services;

describe('DPVS ipvsadm -ln', () => {
  it('parses services and their real servers', () => {
    const realServer = { port: 80, forward: 'FullNat', weight: 1, activeConnections: 0, inactiveConnections: 2 };
    expect(parseServiceRows(TABLE)).toEqual([
      {
        protocol: 'tcp',
        address: '10.0.0.100',
        port: 80,
        scheduler: 'rr',
        flags: [],
        realServers: [
          { address: '192.168.100.2', ...realServer },
          { address: '192.168.100.3', ...realServer },
        ],
      },
    ]);
  });

  it('parses IPv4, IPv6 and NAT64 services', () =>
    expect(
      parseServiceRows(`${HEADER}TCP  10.0.96.202:443 rr
  -> 192.168.229.1:443            FullNat 100    0          0         
TCP  [2001::201]:80 rr
  -> 192.168.229.1:80             FullNat 100    0          0         
  -> 192.168.229.2:80             FullNat 100    0          0         
`),
    ).toMatchObject([
      { address: '10.0.96.202', port: 443, realServers: [{}] },
      { address: '2001::201', port: 80, realServers: [{ address: '192.168.229.1', weight: 100 }, {}] },
    ]));

  it('parses SNAT match services, including one without servers', () =>
    expect(parseServiceRows(SNAT)).toEqual([
      expect.objectContaining({
        protocol: 'match',
        address: 'icmp,from=192.168.100.1-192.168.100.254:0-0,to=0.0.0.0-255.255.255.255:0-0,iif=dpdk0,oif=dpdk1',
        port: 0,
        scheduler: 'wlc',
        flags: [],
        realServers: [
          { address: '123.1.2.3', port: 0, forward: 'SNAT', weight: 4, activeConnections: 0, inactiveConnections: 2 },
        ],
      }),
      expect.objectContaining({
        address: 'tcp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1',
        scheduler: 'rr',
        realServers: [],
      }),
      expect.objectContaining({
        address: 'udp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1',
        scheduler: 'wrr',
        realServers: [expect.objectContaining({ forward: 'SNAT', weight: 4 })],
      }),
    ]));

  it('parses persistence and the conhash key', () => {
    const [first] = parseServiceRows(TABLE.replace('80 rr', '80 rr persistent 5'));
    expect(first).toMatchObject({ scheduler: 'rr', persistence: 5, flags: [] });
    expect(first).not.toHaveProperty('mask');
    const [hashed] = parseServiceRows(TABLE.replace('80 rr', '80 conhash sip'));
    expect(hashed).toMatchObject({ scheduler: 'conhash', flags: ['sip'] });
    expect(hashed).not.toHaveProperty('persistence');
  });

  it('parses UDP services', () =>
    expect(parseServiceRows(TABLE.replace('TCP  10.0.0.100:80', 'UDP  10.0.0.100:53'))).toMatchObject([
      { protocol: 'udp', port: 53, realServers: [{}, {}] },
    ]));

  it.each([
    ['address', TABLE.replace('10.0.0.100:80', 'nowhere'), /"nowhere" where ADDRESS:PORT/],
    ['weight', TABLE.replace('FullNat 1 ', 'FullNat x '), /"x" where an integer/],
    ['connection count', TABLE.replace(/FullNat 1 .*/, 'FullNat 1'), /"" where an integer/],
    ['timeout', TABLE.replace('80 rr', '80 rr persistent soon'), /"soon" where an integer/],
  ])('throws on an invalid %s', (_what, output, expected) => {
    expect(() => parseIpvsadmTable(output)).toThrow(ObservationError);
    expect(() => parseIpvsadmTable(output)).toThrow(expected);
  });

  it('returns no services for empty or header-only output', () => {
    expect(parseServiceRows(HEADER)).toEqual([]);
    expect(parseServiceRows('')).toEqual([]);
  });
});

describe('ipvsadm statistics and thresholds', () => {
  const counters = { connections: 2, inPackets: 12, outPackets: 8, inBytes: 668, outBytes: 784 };
  const stats = parseRealServerRows(STATS, (tokens) => ({ stats: parseCounterColumns(tokens) }));
  const limits = parseRealServerRows(THRESHOLDS, parseThresholdColumns);

  it('parses real server counters and skips the service totals', () =>
    expect(stats).toEqual([[{ stats: counters }, { stats: counters }]]));
  it('parses the limits of each real server', () =>
    expect(limits).toEqual([
      [
        { upper: 0, lower: 0 },
        { upper: 0, lower: 0 },
      ],
    ]));
  it('merges them into the table', () =>
    expect(mergeTableDetails(parseIpvsadmTable(TABLE), [stats, limits]).services).toMatchObject([
      {
        address: '10.0.0.100',
        realServers: [
          { address: '192.168.100.2', weight: 1, stats: counters, upper: 0, lower: 0 },
          { address: '192.168.100.3', weight: 1, stats: counters, upper: 0, lower: 0 },
        ],
      },
    ]));
  it('merges them into SNAT services, including one without servers', () => {
    const list = parseRealServerRows(
      `Prot LocalAddress:Port               Conns   InPkts  OutPkts  InBytes OutBytes
  -> RemoteAddress:Port
MATCH icmp,from=192.168.100.1-192.168.100.254:0-0,to=0.0.0.0-255.255.255.255:0-0,iif=dpdk0,oif=dpdk1        2        4        4      336      336
  -> 123.1.2.3:0                         2        4        4      336      336
MATCH tcp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1        0        0        0        0        0
MATCH udp,from=192.168.100.0-192.168.100.254:0-0,oif=dpdk1        2        2        2      118       62
  -> 123.1.2.3:0                         2        2        2      118       62
`,
      (tokens) => ({ stats: parseCounterColumns(tokens) }),
    );
    const joined = mergeTableDetails(parseIpvsadmTable(SNAT), [list]).services;
    expect(joined.map((s) => s.realServers.map((r) => r.stats?.inBytes))).toEqual([[336], [], [118]]);
  });
  it('omits them if the table changed between commands', () => {
    const [service] = mergeTableDetails(parseIpvsadmTable(TABLE.replace(/ {2}-> 192\.168\.100\.3.*\n/, '')), [
      stats,
      limits,
    ]).services;
    expect(service?.realServers).toHaveLength(1);
    expect(service?.realServers[0]).not.toHaveProperty('stats');
    expect(service?.realServers[0]).not.toHaveProperty('upper');
  });
  it('throws on a non-numeric value', () =>
    expect(() => parseRealServerRows(STATS.replace('668', '668K'), parseCounterColumns)).toThrow(ObservationError));
});

describe('DPVS ipvsadm -lnc', () => {
  it('parses the client and VIP of connections for every core and protocol', () =>
    expect(
      parseConnections(`[1]tcp 7s     TIME_WAIT   10.0.0.48:38094    10.0.0.100:80      192.168.100.200:1026 192.168.100.3:80
[12]udp 300s   NORMAL      [2001::48]:40001   [2001::201]:53     [2407::201]:1025   [2407::1]:53
[1]icmp 300s   ICMP_NORMAL 203.0.113.80:8     123.1.2.3:777      203.0.113.80:8     10.1.1.2:777
`),
    ).toEqual([
      { client: '10.0.0.48', clientPort: 38_094, address: '10.0.0.100', port: 80 },
      { client: '2001::48', clientPort: 40_001, address: '2001::201', port: 53 },
      { client: '203.0.113.80', clientPort: 8, address: '123.1.2.3', port: 777 },
    ]));
  it('ignores headers and empty lines', () =>
    expect(parseConnections('\nIPVS connection entries\npro expire state source virtual destination\n')).toEqual([]));
  it('throws on an invalid endpoint', () =>
    expect(() => parseConnections('[1]tcp 7s TIME_WAIT here there')).toThrow(ObservationError));
});

describe('ipvsadm -G', () => {
  it('parses the LIPs of each service, including one without any', () =>
    expect(
      parseLips(`VIP:VPORT            TOTAL    SNAT_IP              CONFLICTS  CONNS     
10.1.1.1:80          0        
[2001::201]:8080     1        
                              192.168.229.201      0          1         
10.1.1.1:80          2        
                              192.168.229.210      0          0         
                              192.168.229.211      0          0         
`),
    ).toEqual([
      { address: '10.1.1.1', port: 80, lips: [] },
      { address: '2001::201', port: 8080, lips: ['192.168.229.201'] },
      { address: '10.1.1.1', port: 80, lips: ['192.168.229.210', '192.168.229.211'] },
    ]));
  it('returns no services for empty or header-only output', () => {
    expect(parseLips('VIP:VPORT            TOTAL    SNAT_IP              CONFLICTS  CONNS     \n')).toEqual([]);
    expect(parseLips('')).toEqual([]);
  });
});

describe('dpip -s addr show', () => {
  const output = `inet 10.0.0.100/32 scope global dpdk1
     valid_lft forever preferred_lft forever
inet6 fe80::a037:6eff:fe29:ab1a/64 scope link dpdk0
     valid_lft forever preferred_lft forever
inet6 2001::201/128 scope global dpdk1
     valid_lft forever preferred_lft forever
inet 10.1.1.1/30 scope global gre1
     valid_lft forever preferred_lft forever
inet 192.168.100.200/32 scope global dpdk0
     valid_lft forever preferred_lft forever sa_used 4 sa_free 1032172 sa_miss 0
`;
  it('parses addresses and their ports, except link-local addresses', () =>
    expect(parseDpvsAddresses(output)).toEqual([
      { port: 'dpdk1', address: '10.0.0.100/32' },
      { port: 'dpdk1', address: '2001::201/128' },
      { port: 'gre1', address: '10.1.1.1/30' },
      { port: 'dpdk0', address: '192.168.100.200/32', allocationFailures: 0 },
    ]));
  it('sums port allocation failures over all LIPs', () => {
    const second =
      '192.168.100.201/32 scope global dpdk0\n     valid_lft forever preferred_lft forever sa_used 1 sa_free 0 sa_miss';
    expect(sumPortAllocationFailures(parseDpvsAddresses(output))).toBe(0);
    expect(
      sumPortAllocationFailures(parseDpvsAddresses(`${output.replace('sa_miss 0', 'sa_miss 3')}inet ${second} 4\n`)),
    ).toBe(7);
  });
  it('throws instead of returning 0 when no address has a counter', () => {
    expect(() => sumPortAllocationFailures(parseDpvsAddresses(output.replace(/ sa_used.*/, '')))).toThrow(
      ObservationError,
    );
    expect(() => sumPortAllocationFailures(parseDpvsAddresses(''))).toThrow(/no port counters for any LIP/);
  });
  it("does not attribute one address's counter to another", () => {
    const linkLocal = 'inet6 fe80::1/64 scope link dpdk0\n     valid_lft forever preferred_lft forever sa_miss 9\n';
    const [address] = parseDpvsAddresses(`inet 10.0.0.100/32 scope global dpdk1\n     valid_lft forever\n${linkLocal}`);
    expect(address).toEqual({ port: 'dpdk1', address: '10.0.0.100/32' });
  });
  it('ignores unrecognized lines', () =>
    expect(parseDpvsAddresses('dpip: not exist\ninet\ninet 10.0.0.1/32\n')).toEqual([]));
});

describe('dpip route show', () => {
  it('parses network, gateway, tunnel and default routes', () =>
    expect(
      parseDpvsRoutes(`inet 10.1.1.1/32 via 0.0.0.0 src 0.0.0.0 dev gre1 mtu 1476 tos 0 scope host metric 0 proto auto 
inet 123.1.2.3/32 via 0.0.0.0 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope host metric 0 proto auto 
inet 10.1.1.0/30 via 0.0.0.0 src 10.1.1.1 dev gre1 mtu 1476 tos 0 scope link metric 0 proto auto 
inet 123.1.2.0/24 via 0.0.0.0 src 123.1.2.3 dev dpdk0 mtu 1500 tos 0 scope link metric 0 proto auto 
inet 2.2.2.0/24 via 1.1.1.254 src 1.1.1.1 dev dpdk1 mtu 1500 tos 0 scope global metric 0 proto auto 
inet 0.0.0.0/0 via 123.1.2.1 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope global metric 0 proto auto 
`),
    ).toEqual([
      { to: '10.1.1.0/30', dev: 'gre1' },
      { to: '123.1.2.0/24', dev: 'dpdk0' },
      { to: '2.2.2.0/24', dev: 'dpdk1', via: '1.1.1.254' },
      { to: 'default', dev: 'dpdk0', via: '123.1.2.1' },
    ]));
  it('parses IPv6 routes, except local and link-local ones', () =>
    expect(
      parseDpvsRoutes(`inet6 2001::202/128 dev dpdk1 mtu 1500 scope host
inet6 fe80::2807:92ff:fe96:fdff/128 dev dpdk1 mtu 1500 scope host
inet6 2001::/64 dev dpdk1 mtu 1500 scope link
inet6 fe80::/64 src fe80::f889:82ff:fe93:9521 dev dpdk0 mtu 1500 scope link
inet6 default via 2001::1 dev dpdk1 mtu 1500 scope global
`),
    ).toEqual([
      { to: '2001::/64', dev: 'dpdk1' },
      { to: 'default', dev: 'dpdk1', via: '2001::1' },
    ]));
  it('ignores unrecognized lines', () =>
    expect(
      parseDpvsRoutes(
        '[sockopt_msg_recv] errcode set in socket msg#47 header: not exist(-4)\ninet 1.1.1.0/24 via 2.2.2.2 dev\n',
      ),
    ).toEqual([]));
});
