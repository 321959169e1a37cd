import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import {
  mergeTableDetails,
  parseConnections,
  parseCounterColumns,
  parseIpvsadmTable,
  parseRealServerRows,
  parseThresholdColumns,
  parseTimeouts,
} from '../../../src/programs/drivers/ipvsadm.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { configureFullNat } from '../../../src/programs/ipvs/translation.ts';
import { getKeepalivedPidFiles, KEEPALIVED_CONF, renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';

const lab = fnatLab();

describe('ipvsadm output', () => {
  const table = `IP Virtual Server version 1.2.1 (size=256)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  192.168.100.254:80 rr
  -> 192.168.100.2:80             Masq    100    1          4
  -> 192.168.100.3:80             Masq    0      0          0
TCP  [2001::201]:80 wrr persistent 10
  -> [2407::1]:80                 Tunnel  1      0          0
`;
  it('parses the service table', () => {
    expect(parseIpvsadmTable(table).services).toMatchObject([
      {
        protocol: 'tcp',
        address: '192.168.100.254',
        port: 80,
        scheduler: 'rr',
        realServers: [
          { address: '192.168.100.2', forward: 'Masq', weight: 100, activeConnections: 1, inactiveConnections: 4 },
          { weight: 0 },
        ],
      },
      {
        address: '2001::201',
        scheduler: 'wrr',
        persistence: 10,
        realServers: [{ address: '2407::1', forward: 'Tunnel' }],
      },
    ]);
  });
  it('parses flags, firewall marks and netmasks', () => {
    const { services } =
      parseIpvsadmTable(`UDP  1.1.1.1:53 sh (sh-fallback,sh-port) persistent 3 mask 255.255.255.0 pe sip ops
  -> 2.2.2.2:53                   Route   1      0          0
FWM  2 IPv6 rr persistent 3 mask 64
  -> [2::2]:0                     Route   1      0          0
`);
    expect(services).toMatchObject([
      {
        scheduler: 'sh',
        persistence: 3,
        mask: 24,
        flags: ['(sh-fallback,sh-port)', 'pe', 'sip', 'ops'],
        realServers: [{}],
      },
      {
        protocol: 'fwm',
        address: '2',
        port: 0,
        family: 6,
        scheduler: 'rr',
        mask: 64,
        flags: [],
        realServers: [{ port: 0 }],
      },
    ]);
  });
  it('merges statistics and thresholds into the table', () => {
    const stats = parseRealServerRows(
      'TCP  192.168.100.254:80   9 8 7 6 5\n  -> 192.168.100.2:80   5 4 3 2 1\n  -> 192.168.100.3:80 0 0 0 0 0\nTCP  [2001::201]:80 0 0 0 0 0\n  -> [2407::1]:80 1 2 3 4 5\n',
      (tokens) => ({ stats: parseCounterColumns(tokens) }),
    );
    const limits = parseRealServerRows(
      'TCP  192.168.100.254:80 rr\n  -> 192.168.100.2:80   10 5 0 0\n  -> 192.168.100.3:80 0 0 0 0\n',
      parseThresholdColumns,
    );
    const [first, second] = mergeTableDetails(parseIpvsadmTable(table), [stats, limits]).services;
    const counters = { connections: 5, inPackets: 4, outPackets: 3, inBytes: 2, outBytes: 1 };
    expect(first?.realServers[0]).toMatchObject({ stats: counters, upper: 10, lower: 5 });
    expect(second?.realServers[0]).not.toHaveProperty('upper');
    expect(mergeTableDetails(parseIpvsadmTable(table), [[]]).services[0]?.realServers[0]).not.toHaveProperty('stats');
  });
  it('parses connections and persistence templates', () => {
    const list = `IPVS connection entries
pro expire state       source             virtual            destination
TCP 14:57  ESTABLISHED 10.0.0.48:40000    192.168.100.254:80 192.168.100.2:80
IP  00:48  ERR!        10.0.0.0:0         192.168.100.254:80 192.168.100.2:80
UDP 04:59  UDP         [2001::48]:40001   [2001::201]:80     [2407::1]:80
`;
    const vip = { address: '192.168.100.254', port: 80 };
    expect(parseConnections(list)).toEqual([
      { client: '10.0.0.48', clientPort: 40_000, ...vip },
      { client: '10.0.0.0', clientPort: 0, ...vip },
      { client: '2001::48', clientPort: 40_001, address: '2001::201', port: 80 },
    ]);
    expect(parseConnections('')).toEqual([]);
    expect(() => parseConnections('TCP 14:57 ESTABLISHED here there')).toThrow(/ADDRESS:PORT/);
  });
  it('parses connection timeouts', () => {
    expect(parseTimeouts('Timeout (tcp tcpfin udp): 900 1 300\n')).toEqual({ tcp: 900, fin: 1, udp: 300 });
    expect(parseTimeouts('')).toBeUndefined();
  });
});

describe('IPVS director', () => {
  it("waits for keepalived's child processes only if its configuration is generated", () => {
    const lb1 = getNode(lab, 'lb1');
    const file = { path: './start.sh', base64: '', mode: 0o755 };
    expect(getKeepalivedPidFiles(lab, lb1, IPVS_DIALECT)).toEqual([
      '/run/keepalived.pid',
      '/run/vrrp.pid',
      '/run/checkers.pid',
    ]);
    for (const custom of [{ setup: file }, { keepalived: file }, { files: { [KEEPALIVED_CONF]: file } }])
      expect(getKeepalivedPidFiles(lab, { ...lb1, ...custom }, IPVS_DIALECT)).toEqual(['/run/keepalived.pid']);
  });
  it('sets the source address of IPv6 unicast adverts', () => {
    const customLab = labFromYaml(`lab: x
segments: { lan: "fd00::/64" }
nodes:
  client: { kind: client, lan: "fd00::9" }
  lb1: { kind: director, lan: "fd00::1" }
  lb2: { kind: director, lan: "fd00::2" }
  rs: { kind: realserver, lan: "fd00::3" }
services:
  web: { vip: "fd00::100", port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 1, version: 3, unicast: true, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
`);
    expect(renderKeepalivedConf(customLab, getNode(customLab, 'lb2'), IPVS_DIALECT)).toContain(
      '    unicast_src_ip fd00::2\n    unicast_peer {\n        fd00::1\n    }\n',
    );
  });
  it('puts each VRRP address on the interface of its subnet', () => {
    const customLab = labFromYaml(`lab: x
segments: { wan: 10.1.0.0/24, lan: 10.2.0.0/24 }
nodes:
  client: { kind: client, wan: 10.1.0.9 }
  lb: { kind: director, wan: 10.1.0.1, lan: 10.2.0.1 }
  rs: { kind: realserver, lan: 10.2.0.2, routes: { default: 10.2.0.100 } }
services:
  web: { vip: 10.1.0.100, port: 80, mode: nat, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 1, priorities: { lb: 100 }, addresses: [web, 10.2.0.100] }
`);
    expect(renderKeepalivedConf(customLab, getNode(customLab, 'lb'), IPVS_DIALECT)).toContain(
      '        10.1.0.100 dev eth0\n        10.2.0.100 dev eth1\n',
    );
  });
  it('excludes IPv6 addresses from the adverts of an IPv4 instance', () => {
    const customLab = labFromYaml(`lab: x
segments: { lan: [10.1.0.0/24, "fd01::/64"] }
nodes:
  client: { kind: client, lan: [10.1.0.9, "fd01::9"] }
  lb: { kind: director, lan: [10.1.0.1, "fd01::1"] }
  rs: { kind: realserver, lan: [10.1.0.2, "fd01::2"] }
services:
  six: { vip: "fd01::100", port: 80, mode: dr, reals: { rs: 1 } }
  web: { vip: 10.1.0.100, port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 1, priorities: { lb: 100 }, addresses: [six, web] }
`);
    const text = renderKeepalivedConf(customLab, getNode(customLab, 'lb'), IPVS_DIALECT);
    expect(text).toContain('virtual_ipaddress {\n        10.1.0.100 dev eth0\n    }');
    expect(text).toContain('virtual_ipaddress_excluded {\n        fd01::100 dev eth0');
    expect(text).not.toContain('version 3');
  });
  it('generates the reference keepalived.conf', () => {
    expect(renderKeepalivedConf(lab, getNode(lab, 'lb2'), IPVS_DIALECT)).toBe(`global_defs {
    router_id lb2
}
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 123
    priority 80
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass lvslab
    }
    virtual_ipaddress {
        192.168.100.254 dev eth0
    }
}
virtual_server 192.168.100.254 80 {
    delay_loop 3
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 192.168.100.2 80 {
        weight 100
        inhibit_on_failure
        TCP_CHECK {
            connect_timeout 3
            connect_port 80
            retry 2
            delay_before_retry 1
        }
    }
    real_server 192.168.100.3 80 {
        weight 100
        inhibit_on_failure
        TCP_CHECK {
            connect_timeout 3
            connect_port 80
            retry 2
            delay_before_retry 1
        }
    }
}
`);
  });

  it("checks the real server's port by default", () => {
    const healthLab = readLab('labs/health-checks/lab.yaml');
    if (!healthLab.ok) throw new Error('the lab file is invalid');
    const conf = renderKeepalivedConf(healthLab.value, getNode(healthLab.value, 'lb'), IPVS_DIALECT);
    const ports = [...conf.matchAll(/connect_port (\d+)/g)].map((m) => m[1]);
    // status, digest, tls, names, datagrams, quorate: two real servers each
    expect(ports).toEqual(['80', '80', '443', '53', '80', '80'].flatMap((port) => [port, port]));
  });

  it('translates forwarded traffic to a LIP, but not its own connections', () => {
    const [service] = lab.services;
    const { tc } = configureFullNat(service as never, getNode(lab, 'lb1'));
    expect(tc).toContain('filter add dev eth0 egress prio 1 protocol ip flower src_ip 192.168.100.11 action ok');
    expect(tc.filter((l) => l.includes('nat src addr 192.168.100.200'))).toHaveLength(2);
  });

  it('uses consecutive LIPs as a range, and otherwise selects a LIP by client port', () => {
    const [service] = lab.services;
    const node = (lips: string[]) => ({
      ...getNode(lab, 'lb1'),
      lips: lips.map((a) => ({ address: a, interface: 'eth0' })),
    });
    const natFilters = (lips: string[]) =>
      configureFullNat(service as never, node(lips)).tc.filter(
        (l) => l.includes('dst_ip 192.168.100.2 ') && l.includes('nat src'),
      );
    expect(natFilters(['192.168.100.200', '192.168.100.202', '192.168.100.201'])).toEqual([
      expect.stringContaining('addr 192.168.100.200-192.168.100.202'),
    ]);
    expect(natFilters(['192.168.100.200', '192.168.100.210'])).toEqual([
      expect.stringMatching(/src_port 0\/2 .*addr 192\.168\.100\.200 /),
      expect.stringMatching(/src_port 2\/2 .*addr 192\.168\.100\.210 /),
    ]);
  });
});
