import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Diagnostic } from '../../../src/core/errors/diagnostic.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Result } from '../../../src/core/errors/result.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { NodeConfig } from '../../../src/nodes/base/node-config.ts';
import { DPVS_CONF, renderDpvsConf } from '../../../src/programs/dpvs/conf.ts';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { buildDpvsSetupCommands } from '../../../src/programs/dpvs/services.ts';
import { getDriver } from '../../../src/programs/drivers/index.ts';
import { KEEPALIVED_CONF } from '../../../src/programs/keepalived/conf.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

function unwrapLab(result: Result<Lab, readonly Diagnostic[]>): Lab {
  if (!result.ok) throw new Error(result.error.map(formatDiagnostic).join('\n'));
  return result.value;
}

/** Loads a catalogue lab as `--driver dpvs` would. */
const loadDpvsLab = (name: string) => unwrapLab(readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs' }));

/** Builds a lab with one director, lb, attached to lan and wan. */
function buildTestLab(extra: string, lb = 'lan: [192.168.100.1, "2407::fe"], wan: [10.0.0.1, "2001::2"]'): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(labYaml(extra, lb)));
  return unwrapLab(source.ok ? resolveLab(source.value, NO_FILES) : source);
}

function labYaml(extra: string, lb = 'lan: [192.168.100.1, "2407::fe"], wan: [10.0.0.1, "2001::2"]'): string {
  return `lab: x
driver: dpvs
segments: { lan: [192.168.100.0/24, "2407::/64"], wan: [10.0.0.0/16, "2001::/64"] }
nodes:
  c: { kind: client, wan: [10.0.0.48, "2001::48"] }
  lb: { kind: director, ${lb} }
  rs1: { kind: realserver, lan: [192.168.100.2, "2407::1"] }
  rs4: { kind: realserver, lan: 192.168.100.4 }
  rs6: { kind: realserver, lan: "2407::6" }
${extra}
`;
}

/** Returns the lines of dpvs.commands. */
const setupLines = (lab: Lab, node = 'lb') =>
  buildDpvsSetupCommands(lab, getNode(lab, node)).map((argv) => argv.join(' '));
const directorSetup = (lab: Lab, node = 'lb'): NodeConfig => dpvs.configureDirector(lab, getNode(lab, node));
const directorFile = (lab: Lab, node: string, path: string) => String(directorSetup(lab, node).files[path]);

describe('dpvs.conf', () => {
  it('defines a port per interface and assigns all ports to one worker', () =>
    expect(directorFile(loadDpvsLab('fnat-two-arm'), 'lb', DPVS_CONF)).toBe(`global_defs {
    log_level INFO
    log_async_mode off
    kni off
    lldp off
}
netif_defs {
    <init> pktpool_size 16383
    <init> pktpool_cache 256
    <init> device dpdk0 {
        rx {
            queue_number 1
            descriptor_number 256
            rss all
        }
        tx {
            queue_number 1
            descriptor_number 256
        }
        promisc_mode
    }
    <init> device dpdk1 {
        rx {
            queue_number 1
            descriptor_number 256
            rss all
        }
        tx {
            queue_number 1
            descriptor_number 256
        }
        promisc_mode
    }
}
worker_defs {
    <init> worker cpu0 {
        type master
        cpu_id 0
    }
    <init> worker cpu1 {
        type slave
        cpu_id 1
        port dpdk0 {
            rx_queue_ids 0
            tx_queue_ids 0
        }
        port dpdk1 {
            rx_queue_ids 0
            tx_queue_ids 0
        }
    }
}
timer_defs {
    schedule_interval 1
}
neigh_defs {
    <init> unres_queue_length 128
    timeout 60
}
ipv4_defs {
    forwarding off
    default_ttl 64
}
ipv6_defs {
    disable off
    forwarding off
}
ctrl_defs {
    lcore_msg {
        sync_msg_timeout_us 2000000
    }
}
ipvs_defs {
    conn {
        <init> conn_pool_size 65536
        <init> conn_pool_cache 256
    }
    udp {
        uoa_mode ipo
    }
    tcp {
        synproxy {
            close_client_window
        }
    }
}
sa_pool {
    <init> pool_hash_size 1
    flow_enable off
}
`));

  it('has one port in a one-arm lab', () => {
    const lab = loadDpvsLab('dr-one-arm');
    const conf = renderDpvsConf(lab, getNode(lab, 'lb'));
    expect(conf.match(/dpdk\d/g)).toEqual(['dpdk0', 'dpdk0']);
  });

  it("applies the lab's timeouts to all corresponding connection states", () => {
    const lab = buildTestLab(`services: { web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs4: 1 } } }
timeouts: { tcp: 9s, fin: 2s, udp: 3s }`);
    expect(renderDpvsConf(lab, getNode(lab, 'lb'))).toContain(`    udp {
        uoa_mode ipo
        timeout {
            oneway 3
            normal 3
        }
    }
    tcp {
        timeout {
            established 9
            fin_wait 2
            time_wait 2
            close_wait 2
            last_ack 2
        }
`);
  });
});

/** The same director with a LIP of each family. */
const LIP4 = 'lan: [192.168.100.1, "2407::fe"], wan: [10.0.0.1, "2001::2"], lips: [192.168.100.200]';
const LIP6 = LIP4.replace('192.168.100.200', '"2407::201"');
const NETWORK = [
  'dpip addr add 192.168.100.1/24 dev dpdk0',
  'dpip addr add 2407::fe/64 dev dpdk0',
  'dpip addr add 10.0.0.1/16 dev dpdk1',
  'dpip addr add 2001::2/64 dev dpdk1',
];

describe('director setup commands', () => {
  it.each<[string, string[]]>([
    [
      'fnat-two-arm',
      [
        'dpip addr add 10.0.0.1/16 dev dpdk0',
        'dpip addr add 192.168.100.1/24 dev dpdk1',
        'dpip addr add 10.0.0.100/32 dev dpdk0',
        'ipvsadm -A -t 10.0.0.100:80 -s rr',
        'ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.2:80 -b -w 1',
        'ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.3:80 -b -w 1',
        'ipvsadm --add-laddr -z 192.168.100.200 -t 10.0.0.100:80 -F dpdk1',
      ],
    ],
    [
      'fnat-ipv6',
      [
        'dpip addr add 2001::2/64 dev dpdk0',
        'dpip addr add 2407::fe/64 dev dpdk1',
        'dpip addr add 2001::201/128 dev dpdk0',
        'dpip -6 route add default via 2001::1 dev dpdk0',
        'ipvsadm -A -t [2001::201]:80 -s rr',
        'ipvsadm -a -t [2001::201]:80 -r [2407::1]:80 -b -w 1',
        'ipvsadm -a -t [2001::201]:80 -r [2407::2]:80 -b -w 1',
        'ipvsadm --add-laddr -z 2407::201 -t [2001::201]:80 -F dpdk1',
      ],
    ],
    [
      'dr-one-arm',
      [
        'dpip addr add 192.168.100.1/24 dev dpdk0',
        'dpip addr add 192.168.100.254/32 dev dpdk0',
        'ipvsadm -A -t 192.168.100.254:80 -s rr',
        'ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.2:80 -g -w 1',
        'ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.3:80 -g -w 1',
      ],
    ],
    [
      'tun-one-arm',
      [
        'dpip addr add 10.140.16.48/20 dev dpdk0',
        'dpip addr add 10.140.31.48/32 dev dpdk0',
        'dpip route add default via 10.140.31.254 src 10.140.16.48 dev dpdk0',
        'ipvsadm -A -t 10.140.31.48:80 -s rr',
        'ipvsadm -a -t 10.140.31.48:80 -r 10.140.18.33:80 -i -w 1',
        'ipvsadm -a -t 10.140.31.48:80 -r 10.40.84.170:80 -i -w 1',
      ],
    ],
    [
      'nat-one-arm',
      [
        'dpip addr add 192.168.0.66/24 dev dpdk0',
        'dpip addr add 10.140.31.48/20 dev dpdk0',
        'dpip addr add 192.168.0.89/32 dev dpdk0',
        'ipvsadm -A -t 192.168.0.89:80 -s rr',
        'ipvsadm -a -t 192.168.0.89:80 -r 10.140.18.33:80 -m -w 1',
        'ipvsadm -a -t 192.168.0.89:80 -r 10.140.18.34:80 -m -w 1',
      ],
    ],
    [
      // Both rules cover the same network, so there is one service per protocol.
      'snat',
      [
        'dpip addr add 123.1.2.3/24 dev dpdk0 sapool',
        'dpip addr add 192.168.100.1/24 dev dpdk1',
        'dpip route add default via 123.1.2.1 dev dpdk0',
        ...['tcp', 'udp', 'icmp'].flatMap((protocol) => [
          `ipvsadm -A -s rr -H proto=${protocol},src-range=192.168.100.1-192.168.100.254,oif=dpdk0`,
          `ipvsadm -a -H proto=${protocol},src-range=192.168.100.1-192.168.100.254,oif=dpdk0 -r 123.1.2.3:0 -w 100 -J`,
        ]),
      ],
    ],
  ])('match the source document of %s', (name, commands) => {
    const lab = loadDpvsLab(name);
    expect(setupLines(lab)).toEqual(commands);
    expect(directorFile(lab, 'lb', '/lab/dpvs.commands')).toBe(commands.map((c) => `${c}\n`).join(''));
  });

  it('add only routes when the kernel owns the addresses and keepalived owns the VIPs and services', () => {
    const lab = loadDpvsLab('fnat-keepalived-two-arm');
    for (const lb of ['lb1', 'lb2'])
      expect(setupLines(lab, lb)).toEqual([
        'dpip route add 10.0.96.0/24 dev dpdk0',
        'dpip route add 192.168.228.0/23 dev dpdk1',
      ]);
  });

  it('configure persistence per client or per network', () => {
    const service = (name: string, port: number, vip: string, persistence: string, mode = 'dr') =>
      `  ${name}: { vip: "${vip}", port: ${port}, mode: ${mode}, persistence: ${persistence}, reals: { rs1: 1 } }`;
    const lab = buildTestLab(
      [
        'services:',
        service('alone', 80, '10.0.0.100', '5s'),
        service('whole', 81, '10.0.0.100', '{ time: 5s, mask: 32 }'),
        service('net', 82, '10.0.0.100', '{ time: 3s, mask: 20 }'),
        service('net6', 83, '2001::100', '{ time: 5s, mask: 64 }'),
      ].join('\n'),
    );
    expect(setupLines(lab).filter((c) => c.startsWith('ipvsadm -A'))).toEqual([
      'ipvsadm -A -t 10.0.0.100:80 -s rr -p 5',
      'ipvsadm -A -t 10.0.0.100:81 -s rr -p 5',
      'ipvsadm -A -t 10.0.0.100:82 -s rr -p 3 -M 255.255.240.0',
      'ipvsadm -A -t [2001::100]:83 -s rr -p 5 -M 64',
    ]);
  });

  it('configure UDP, schedulers, weights and real server ports, and add a shared VIP once', () => {
    const lab = buildTestLab(
      `services:
  dns: { vip: 10.0.0.100, port: 53, protocol: udp, mode: fnat, scheduler: conhash, reals: { rs1: 3, rs4: { weight: 0, port: 5353 } } }
  web: { vip: 10.0.0.100, port: 80, mode: nat, scheduler: wlc, reals: { rs4: 2 } }`,
      LIP4,
    );
    expect(setupLines(lab)).toEqual([
      ...NETWORK,
      'dpip addr add 10.0.0.100/32 dev dpdk1',
      'ipvsadm -A -u 10.0.0.100:53 -s conhash',
      'ipvsadm -a -u 10.0.0.100:53 -r 192.168.100.2:53 -b -w 3',
      'ipvsadm -a -u 10.0.0.100:53 -r 192.168.100.4:5353 -b -w 0',
      'ipvsadm --add-laddr -z 192.168.100.200 -u 10.0.0.100:53 -F dpdk0',
      'ipvsadm -A -t 10.0.0.100:80 -s wlc',
      'ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.4:80 -m -w 2',
    ]);
  });

  it('use an IPv4 LIP for an IPv6 VIP with IPv4 real servers (NAT64), as documented', () => {
    const lab = buildTestLab('services: { web: { vip: "2001::201", port: 80, mode: fnat, reals: { rs4: 1 } } }', LIP4);
    expect(setupLines(lab).filter((c) => c.includes('2001::201'))).toEqual([
      'dpip addr add 2001::201/128 dev dpdk1',
      'ipvsadm -A -t [2001::201]:80 -s rr',
      'ipvsadm -a -t [2001::201]:80 -r 192.168.100.4:80 -b -w 1',
      'ipvsadm --add-laddr -z 192.168.100.200 -t [2001::201]:80 -F dpdk0',
    ]);
  });

  it('use -6 for IPv6 routes', () => {
    const route = (routes: string) =>
      setupLines(buildTestLab('services: {}', `wan: [10.0.0.1, "2001::2"], routes: { ${routes} }`)).filter((c) =>
        c.includes(' route '),
      );
    expect(route('"::/0": "2001::1"')).toEqual(['dpip -6 route add default via 2001::1 dev dpdk0']);
    expect(route('default: 10.0.0.7, 10.9.0.0/16: 10.0.0.8, "2002::/64": "2001::9"')).toEqual([
      'dpip route add default via 10.0.0.7 dev dpdk0',
      'dpip route add 10.9.0.0/16 via 10.0.0.8 dev dpdk0',
      'dpip -6 route add 2002::/64 via 2001::9 dev dpdk0',
    ]);
  });

  it('edit a single real server by address and port', () => {
    const lab = loadDpvsLab('fnat-two-arm');
    const [service] = lab.services;
    const [realServer] = service?.realServers ?? [];
    const admin = dpvs.createAdmin(async () => '', getNode(lab, 'lb'));
    if (!service || !realServer) throw new Error('the lab has no service');
    expect(admin.setWeight(service, realServer, 0).join(' ')).toBe(
      'ipvsadm -e -t 10.0.0.100:80 -r 192.168.100.2:80 -b -w 0',
    );
    const change = { exclusion: 'removed', restored: [{ ...realServer, weight: 5 }], excluded: [realServer] } as const;
    expect(admin.changeServers(service, change).slice(-2)).toEqual([
      '-a -t 10.0.0.100:80 -r 192.168.100.2:80 -b -w 5',
      '-d -t 10.0.0.100:80 -r 192.168.100.2:80',
    ]);
  });
});

describe('comparing DPVS state with the lab', () => {
  const lab = loadDpvsLab('fnat-two-arm');
  const LAN_ROUTE = 'inet 192.168.100.0/24 dev dpdk1\n';
  const OUTPUTS = [
    `inet 10.0.0.1/16 scope global dpdk0
inet 10.0.0.100/32 scope global dpdk0
inet 192.168.100.1/24 scope global dpdk1
inet 192.168.100.200/32 scope global dpdk1
`,
    `VIP:VPORT            TOTAL    SNAT_IP              CONFLICTS  CONNS     
10.0.0.100:80        1        
                              192.168.100.200      0          4         
`,
    `inet 10.0.0.0/16 dev dpdk0\n${LAN_ROUTE}`,
    '',
  ];
  const differences = (change: (text: string) => string = (text) => text) =>
    dpvs
      .createAdmin(async ([, marker = '']) => change(OUTPUTS.join(`${marker}\n`)), getNode(lab, 'lb'))
      .findDifferences(lab);

  it('reports nothing when they match', async () => expect(await differences()).toEqual([]));
  it('reports a missing address', async () =>
    expect(await differences((text) => text.replace(/inet 10\.0\.0\.100.*\n/, ''))).toEqual([
      'dpdk0 is missing 10.0.0.100/32',
    ]));
  it('reports a LIP on the wrong port', async () =>
    expect(await differences((text) => text.replace('32 scope global dpdk1', '32 scope global dpdk0'))).toEqual([
      'LIP 192.168.100.200 is on dpdk0 instead of dpdk1',
    ]));
  it('reports a missing route to a connected subnet', async () =>
    expect(await differences((text) => text.replace(LAN_ROUTE, ''))).toEqual([
      'dpdk1 has no route to 192.168.100.0/24',
    ]));
  it('reports a LIP that is in use but on no port', async () =>
    expect(await differences((text) => text.replace(/inet 192\.168\.100\.200.*\n/, ''))).toEqual([
      'dpdk1 is missing LIP 192.168.100.200',
    ]));
  it('reports a wrong LIP', async () =>
    expect(await differences((text) => text.replace('200      0 ', '201      0 '))).toEqual([
      'the LIPs of 10.0.0.100:80 are 192.168.100.201, not 192.168.100.200',
    ]));
  it('reports a missing LIP', async () =>
    expect(await differences((text) => text.replace(/1 +\n +192.*/, '0'))).toEqual([
      'the LIPs of 10.0.0.100:80 are none, not 192.168.100.200',
    ]));
  it('reports a missing LIP that a UDP service on the same port still has', async () => {
    const services = lab.services.flatMap((service) => [service, { ...service, protocol: 'udp' as const }]);
    const run = async ([, marker = '']: readonly string[]) =>
      OUTPUTS.join(`${marker}\n`).replace('10.0.0.100:80', '$& 0\n$&');
    expect(await dpvs.createAdmin(run, getNode(lab, 'lb')).findDifferences({ ...lab, services })).toEqual([
      'the LIPs of 10.0.0.100:80 are none, not 192.168.100.200',
    ]);
  });
  it('reports an SNAT address without a port pool', async () => {
    const snat = loadDpvsLab('snat');
    const ports = ' sa_used 0 sa_free 64511 sa_miss 0';
    const snatDifferences = (extra: string) => {
      const output = `inet 123.1.2.3/24 scope global dpdk0
     valid_lft forever preferred_lft forever${extra}
inet 192.168.100.1/24 scope global dpdk1
     valid_lft forever preferred_lft forever
`;
      const route =
        'inet 0.0.0.0/0 via 123.1.2.1 src 0.0.0.0 dev dpdk0 mtu 1500 tos 0 scope global metric 0 proto auto\n';
      const run = async ([, marker = '']: readonly string[]) =>
        [output, '', `${route}${LAN_ROUTE}inet 123.1.2.0/24 dev dpdk0\n`, ''].join(`${marker}\n`);
      return dpvs.createAdmin(run, getNode(snat, 'lb')).findDifferences(snat);
    };
    expect(await snatDifferences(ports)).toEqual([]);
    expect(await snatDifferences('')).toEqual(['123.1.2.3/24 on dpdk0 has no port pool (sapool)']);
  });
  it('ignores the LIPs of a missing service, which the table check reports', async () =>
    expect(await differences((text) => text.replace(/10\.0\.0\.100:80[\s\S]*?4 +\n/, ''))).toEqual([]));
});

describe('keepalived.conf for the DPVS fork of keepalived', () => {
  it('matches the tutorial, with LIP and service groups and both interface names', () =>
    expect(directorFile(loadDpvsLab('fnat-keepalived'), 'lb2', KEEPALIVED_CONF)).toBe(`global_defs {
    router_id lb2
    script_user root
    enable_script_security
}
local_address_group laddr_g1 {
    192.168.100.201 dpdk0
}
vrrp_script dpvs_is_alive {
    script "/usr/local/lib/lab/dpvs-alive.sh 1"
    interval 1
    timeout 2
}
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    dpdk_interface dpdk0
    virtual_router_id 123
    priority 80
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass lvslab
    }
    track_script {
        dpvs_is_alive
    }
    virtual_ipaddress {
        192.168.100.254
    }
}
virtual_server_group 192.168.100.254-80 {
    192.168.100.254 80
}
virtual_server group 192.168.100.254-80 {
    delay_loop 3
    lb_algo rr
    lb_kind FNAT
    laddr_group_name laddr_g1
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
`));

  it('puts LIPs on the inner port and VRRP on the outer port in a two-arm lab', () => {
    const conf = directorFile(loadDpvsLab('fnat-keepalived-two-arm'), 'lb1', KEEPALIVED_CONF);
    expect(conf).toContain('local_address_group laddr_g1 {\n    192.168.229.201 dpdk1\n}\n');
    expect(conf).toContain('script "/usr/local/lib/lab/dpvs-alive.sh 1"');
    expect(conf).toContain(
      '    state MASTER\n    interface eth0\n    dpdk_interface dpdk0\n    virtual_router_id 201\n',
    );
    expect(conf).toContain('    virtual_ipaddress {\n        10.0.96.201\n        10.0.96.202\n    }\n');
    const groups = ['10.0.96.201-80', '10.0.96.201-443', '10.0.96.202-80', '10.0.96.202-443'];
    expect([
      ...conf.matchAll(/^virtual_server_group (\S+) \{\n {4}(\S+ \d+)\n\}\nvirtual_server group (\S+) \{$/gm),
    ]).toEqual(groups.map((g) => expect.objectContaining({ 1: g, 2: g.replace('-', ' '), 3: g })));
  });

  it('configures persistence and gives UDP services a distinct name', () => {
    const lab = buildTestLab(
      'services: { web: { vip: 10.0.0.100, port: 53, protocol: udp, mode: fnat, reals: { rs4: 1 }, health: { udp: 1s, interval: 1s }, persistence: { time: 5s, mask: 24 } } }',
      LIP4,
    );
    const conf = directorFile(lab, 'lb', KEEPALIVED_CONF);
    expect(conf).toContain(
      'virtual_server group 10.0.0.100-53-udp {\n    delay_loop 1\n    lb_algo rr\n    lb_kind FNAT\n    laddr_group_name laddr_g1\n    protocol UDP\n',
    );
    expect(conf).toContain('    persistence_timeout 5\n    persistence_granularity 255.255.255.0\n');
  });

  it('contains only services managed by keepalived, leaving the rest and static VIPs to commands', () => {
    const lab = buildTestLab(
      `services:
  plain: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs4: 1 } }
  checked: { vip: 10.0.0.101, port: 80, mode: fnat, reals: { rs4: 1 }, health: { tcp: 1s, interval: 1s } }`,
      LIP4,
    );
    const conf = directorFile(lab, 'lb', KEEPALIVED_CONF);
    expect(conf.match(/virtual_server group \S+/g)).toEqual(['virtual_server group 10.0.0.101-80']);
    expect(setupLines(lab).filter((c) => c.includes('10.0.0.10'))).toEqual([
      'dpip addr add 10.0.0.100/32 dev dpdk1',
      'dpip addr add 10.0.0.101/32 dev dpdk1',
      'ipvsadm -A -t 10.0.0.100:80 -s rr',
      'ipvsadm -a -t 10.0.0.100:80 -r 192.168.100.4:80 -b -w 1',
      'ipvsadm --add-laddr -z 192.168.100.200 -t 10.0.0.100:80 -F dpdk0',
    ]);
  });
});

describe('director devices', () => {
  const lab = loadDpvsLab('vlan');
  it('defines bonds in dpvs.conf and assigns them to workers instead of their slaves', () => {
    const conf = directorFile(lab, 'lb', DPVS_CONF);
    expect(conf).toContain(
      '    <init> bonding bond1 {\n        mode 4\n        slave dpdk2\n        slave dpdk3\n        primary dpdk2\n        options dedicated_queues=off\n        kni_name bond1.kni\n    }\n',
    );
    expect(conf.match(/port \S+/g)).toEqual(['port dpdk0', 'port dpdk1', 'port bond1']);
    const bond = getNode(lab, 'lb').devices.find((d) => d.name === 'bond1');
    expect(directorSetup(lab).ip[2]).toBe(`link set dev eth2 address ${bond?.mac} promisc on arp off`);
    expect(directorSetup(lab).programs['dpvs-setup']?.command.slice(1)).toEqual([
      '0.2',
      '1',
      'dpdk0',
      'dpdk1',
      'bond1',
    ]);
  });
  it('creates VLANs before adding their addresses', () =>
    expect(setupLines(lab).slice(0, 5)).toEqual([
      'dpip vlan add dpdk0.100 link dpdk0 proto 802.1q id 100',
      'dpip vlan add dpdk0.101 link dpdk0 proto 802.1q id 101',
      'dpip vlan add dpdk1.102 link dpdk1 proto 802.1q id 102',
      'dpip vlan add bond1.103 link bond1 proto 802.1q id 103',
      'dpip addr add 10.100.0.1/24 dev dpdk0.100',
    ]));
  it('creates tunnels with dpip', () =>
    expect(setupLines(loadDpvsLab('snat-gre')).slice(0, 2)).toEqual([
      'dpip tunnel add mode gre gre1 local 1.1.1.1 remote 2.2.2.2',
      'dpip tunnel add mode ipip ipip1 local 1.1.1.1 remote 2.2.2.3',
    ]));
});

describe('director programs', () => {
  it('runs DPVS on the lab interfaces with sleeping idle threads, and a port setup script', () => {
    const { programs, ip } = directorSetup(loadDpvsLab('fnat-two-arm'));
    expect(programs).toEqual({
      dpvs: {
        command: ['/usr/local/lib/lab/dpvs-start.sh', 'sleep', '1', 'eth0', 'eth1'],
        ready: ['/run/dpvs.ready'],
        after: [],
      },
      'dpvs-setup': {
        command: ['/usr/local/lib/lab/dpvs-setup.sh', '0.2', '1', 'dpdk0', 'dpdk1'],
        ready: [],
        after: [],
      },
    });
    expect(ip).toEqual(
      [0, 1].map((n) => expect.stringMatching(`^link set dev eth${n} address \\S+ promisc on arp off$`)),
    );
  });

  it('starts keepalived after DPVS and lets the kernel respond to ARP for its addresses', () => {
    const lab = loadDpvsLab('fnat-keepalived');
    const { programs, ip } = directorSetup(lab, 'lb1');
    expect(programs['dpvs']?.command).toEqual(['/usr/local/lib/lab/dpvs-start.sh', 'sleep', '1', 'eth0']);
    expect(programs['keepalived']).toMatchObject({
      after: ['dpvs'],
      ready: ['/run/keepalived.pid', '/run/vrrp.pid', '/run/checkers.pid'],
    });
    expect(ip).toEqual([expect.stringMatching(/^link set dev eth0 address \S+ promisc on arp on$/)]);
    expect(dpvs.getKernelScope(lab, getNode(lab, 'lb1'))).toMatchObject({ addresses: true });
    const standaloneLab = loadDpvsLab('fnat-two-arm');
    expect(dpvs.getKernelScope(standaloneLab, getNode(standaloneLab, 'lb'))).toMatchObject({ addresses: false });
  });

  it("waits for keepalived's checkers only if there is a service to check", () => {
    const lab = buildTestLab(
      `services: { plain: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs4: 1 } } }
vrrp: { V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [192.168.100.250] } }`,
      LIP4,
    );
    expect(directorSetup(lab).programs['keepalived']?.ready).toEqual(['/run/keepalived.pid', '/run/vrrp.pid']);
  });
});

describe('features unsupported by DPVS', () => {
  const mixedFamilyErrors = (vip: string, mode: string, rs: string, lb?: string) =>
    collectLabErrors(
      labYaml(`services: { web: { vip: "${vip}", port: 80, mode: ${mode}, reals: { ${rs}: 1 } } }`, lb),
    ).join('\n');
  it('rejects address family translation outside Full-NAT', () => {
    expect(mixedFamilyErrors('2001::201', 'fnat', 'rs4', LIP4)).toBe('');
    expect(mixedFamilyErrors('2001::201', 'fnat', 'rs4', LIP6)).toMatch(/has no LIP, but service "web" uses fnat/);
    expect(mixedFamilyErrors('2001::201', 'nat', 'rs4')).toMatch(/IPv6 to IPv4 in Full-NAT only, not in nat/);
  });
  it('rejects translation from IPv4 to IPv6', () =>
    expect(mixedFamilyErrors('10.0.0.100', 'fnat', 'rs6', LIP6)).toMatch(
      /from IPv6 to IPv4 \(NAT64\), not from IPv4 to IPv6/,
    ));
  it.each([
    [
      "SNAT to the director's own address beside keepalived",
      'services: { web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs4: 1 }, health: { tcp: 1s, interval: 1s } } }\nsnat: { out: { from: 192.168.100.0/24, to: 10.0.0.1, out: wan, inside: rs4, outside: c } }',
      'lan: 192.168.100.1, wan: 10.0.0.1, lips: [192.168.100.200]',
      /has 10\.0\.0\.1 too and would reset DPVS's connections/,
    ],
    [
      'more LIPs than fit in memory',
      'services: {}',
      `lan: 192.168.100.1, lips: [${Array.from({ length: 41 }, (_, i) => `192.168.100.${150 + i}`).join(', ')}]`,
      /memory for at most 40 LIPs, but 41 are configured/,
    ],
    [
      'a guest kernel',
      'services: {}',
      'lan: 192.168.100.1, kernel: uml',
      /DPVS uses packet sockets on the host kernel/,
    ],
    [
      'a bridge',
      'services: {}',
      'devices: { b: { bridge: true, over: [lan] } }, lan: none',
      /DPVS does not support bridges/,
    ],
    [
      'a sync daemon',
      'services: {}\nvrrp: { V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [192.168.100.250], syncdaemon: true } }',
      undefined,
      /DPVS has no sync daemon/,
    ],
  ])('rejects %s', (_, extra, lb, expected) =>
    expect(collectLabErrors(labYaml(extra, lb)).join('\n')).toMatch(expected),
  );
  it('rejects unsupported schedulers and hash options', () => {
    const errorsWith = (settings: string) =>
      collectLabErrors(
        labYaml(`services: { web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs4: 1 }, ${settings} } }`),
      ).join('\n');
    expect(errorsWith('scheduler: mh')).toBe('');
    expect(errorsWith('scheduler: mh, hash: port, fallback: true')).toBe('');
    expect(errorsWith('scheduler: sh, hash: port, fallback: true')).toMatch(/only mh/);
    expect(errorsWith('scheduler: sh')).toMatch(
      /driver dpvs does not support scheduler sh; it supports rr, wrr, wlc, conhash, mh, fo/,
    );
  });
});

describe('--driver', () => {
  it('applies to directors that have no driver in the lab file', () => {
    const lab = loadDpvsLab('fnat-keepalived');
    expect(lab.nodes.filter((n) => n.kind === 'director').map(getDriver)).toEqual([dpvs, dpvs]);
  });
});

it.each(['nginx', 'haproxy'])('refuses a lab in which %s on the director serves the VIP', (proxy) =>
  expect(() => loadDpvsLab(`${proxy}-keepalived`)).toThrow(`${proxy} on "lb1" would receive no requests`),
);
