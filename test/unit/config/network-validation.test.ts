import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import { getDeviceNameConflict } from '../../../src/nodes/kernels/device-names.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';
import { editValidLab, errorsAfterEdit, VALID_LAB_YAML } from '../../support/validation-fixtures.ts';

const NODE = '  rs: { kind: realserver, lan: [10.0.0.2, "fd00::2"], bare: none }';
/** Returns the YAML of the real server with extra keys. */
const realServerWith = (extraYaml: string) => NODE.replace(', bare: none }', `, bare: none, ${extraYaml} }`);

it('accepts the unmodified lab', () => expect(collectLabErrors(VALID_LAB_YAML)).toEqual([]));

describe('unassignable addresses', () => {
  const specialAddresses: readonly (readonly [address: string, expected: RegExp])[] = [
    ['224.0.0.18', /a multicast address/],
    ['239.255.0.1', /a multicast address/],
    ['0.0.0.0', /the unspecified address/],
    ['0.0.0.7', /the reserved block 0\.0\.0\.0\/8/],
    ['127.0.0.1', /a loopback address/],
    ['127.9.9.9', /a loopback address/],
    ['255.255.255.255', /the broadcast address/],
    ['ff02::1', /a multicast address/],
    ['::', /the unspecified address/],
    ['::1', /a loopback address/],
    ['::ffff:10.0.0.5', /IPv4-mapped IPv6 address/],
  ];
  const reserved: readonly (readonly [address: string, expected: RegExp])[] = [
    ['10.0.0.0', /the network address of segment "lan"/],
    ['10.0.0.255', /the broadcast address of segment "lan"/],
    ['fd00::', /the subnet-router anycast address of segment "lan"/],
  ];
  const usages: readonly (readonly [
    where: string,
    from: (address: string) => string,
    to: (address: string) => string,
  ])[] = [
    ['a node', () => 'lan: [10.0.0.2, "fd00::2"]', (a) => `lan: [10.0.0.2, "fd00::2", "${a}"]`],
    ['a segment without a subnet', () => 'bare: none }', (a) => `bare: "${a}/25" }`],
    ['an interface list', () => 'bare: none }', (a) => `interfaces: [{ on: lan, address: "${a}" }] }`],
    ['a device', () => 'bare: none }', (a) => `devices: { br0: { bridge: true, address: "${a}/24" } } }`],
    ['a LIP', () => 'lips: [10.0.0.200]', (a) => `lips: [10.0.0.200, "${a}"]`],
    ['a VIP', (a) => `vip: ${a.includes(':') ? '"fd00::100"' : '10.0.0.100'}`, (a) => `vip: "${a}"`],
  ];
  const rows = usages.flatMap(([where, from, to]) =>
    [...specialAddresses, ...reserved].map(([address, expected]) => ({
      where,
      address,
      from: from(address),
      to: to(address),
      what: expected,
    })),
  );
  it.each(rows)('rejects $address on $where', ({ from, to, what: expected }) => {
    expect(errorsAfterEdit(from, to)).toMatch(expected);
  });
  it.each([...specialAddresses, ...reserved])('rejects %s as a VRRP address', (address, expected) => {
    const vrrp = `vrrp: { V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: ["${address}"] } }\n`;
    expect(collectLabErrors(VALID_LAB_YAML + vrrp).join('\n')).toMatch(expected);
  });
  it.each([
    ['10.0.7.127/25', /the broadcast address of its \/25 subnet/],
    ['10.0.7.128/25', /the network address of its \/25 subnet/],
    ['fd07::/64', /the subnet-router anycast address of its \/64 subnet/],
    ['10.0.7.1/0', /a prefix length of 0/],
    ['fd07::1/0', /a prefix length of 0/],
  ])('rejects %s because of its prefix', (address, expected) =>
    expect(errorsAfterEdit('bare: none }', `bare: "${address}" }`)).toMatch(expected),
  );
  it.each(['10.0.7.0/31', '10.0.7.1/32', 'fd07::/127', 'fd07::1/128', '240.0.0.1/24'])('accepts %s', (address) =>
    expect(collectLabErrors(editValidLab('bare: none }', `bare: "${address}" }`).text)).toEqual([]),
  );
  it.each(['224.0.0.0/24', '127.0.0.0/8', '0.0.0.0/0', '"::/0"', '"ff00::/16"'])('rejects %s as a segment', (subnet) =>
    expect(errorsAfterEdit('bare: none,', `bare: ${subnet},`)).toMatch(/cannot be a subnet|overlaps/),
  );
  it('rejects a link-local VIP', () => expect(errorsAfterEdit('"fd00::100"', '"fe80::1"')).toMatch(/is link-local/));
});

describe('routes', () => {
  const routeErrors = (to: string, gateway: string) =>
    errorsAfterEdit(NODE, realServerWith(`routes: { "${to}": "${gateway}" }`));
  it.each([
    ['10.9.0.0/16', 'fd00::9', /gateway fd00::9 is IPv6, but the route is IPv4/],
    ['fd09::/64', '10.0.0.9', /gateway 10\.0\.0\.9 is IPv4, but the route is IPv6/],
    ['10.9.9.9', 'fd00::9', /is IPv6, but the route is IPv4/],
    ['10.9.0.1/16', '10.0.0.9', /host bits set; the network is 10\.9\.0\.0\/16/],
    ['fd09::1/64', 'fd00::9', /host bits set; the network is fd09::\/64/],
    ['10.9.0.1/16', 'blackhole', /host bits set/],
    ['default', '10.0.0.255', /gateway 10\.0\.0\.255 is the broadcast address/],
    ['default', '10.0.0.0', /gateway 10\.0\.0\.0 is the network address/],
    ['default', '255.255.255.255', /is the broadcast address/],
    ['default', '224.0.0.1', /is a multicast address/],
    ['default', '0.0.0.0', /is the unspecified address/],
    ['default', '127.0.0.1', /is a loopback address/],
    ['default', '::1', /is a loopback address/],
    ['::/0', 'fd00::', /is the subnet-router anycast address/],
    ['::/0', 'ff02::1', /is a multicast address/],
    ['default', '10.0.0.2', /gateway 10\.0\.0\.2 belongs to "rs" itself/],
    ['::/0', 'fd00::2', /gateway fd00::2 belongs to "rs" itself/],
    ['default', '172.16.0.1', /not on any subnet of "rs"/],
    ['10.0.0.0/24', '10.0.0.9', /"rs" is directly connected to 10\.0\.0\.0\/24 on eth1/],
    ['fd00::/64', 'blackhole', /"rs" is directly connected to fd00::\/64/],
    ['127.0.0.0/8', '10.0.0.9', /never routed/],
    ['::1', 'fd00::9', /never routed/],
  ])('rejects %s via %s', (to, gateway, expected) => expect(routeErrors(to, gateway)).toMatch(expected));
  it.each([
    ['default: 10.0.0.9, 0.0.0.0/0: blackhole', /duplicate route to 0\.0\.0\.0\/0: "default"/],
    ['10.9.9.9: 10.0.0.9, 10.9.9.9/32: 10.0.0.1', /duplicate route to 10\.9\.9\.9\/32/],
    ['"fd09::/64": "fd00::9", "FD09:0::/64": "fd00::1"', /duplicate route to FD09:0::\/64: "fd09::\/64"/],
    ['default: "fd00::9", "::/0": "fd00::1"', /duplicate route to ::\/0: "default"/],
  ])('rejects duplicates: %s', (routes, expected) =>
    expect(errorsAfterEdit(NODE, realServerWith(`routes: { ${routes} }`))).toMatch(expected),
  );
  it.each([
    ['fd00::9', { to: '::/0', via: 'fd00::9' }],
    ['fe80::1', { to: '::/0', via: 'fe80::1', dev: 'eth1' }],
  ])('accepts an IPv6 default route via %s', (gateway, route) => {
    const vrrp = 'vrrp: { G: { on: lan, id: 1, version: 3, priorities: { lb: 9 }, addresses: ["fe80::1"] } }\n';
    const text = editValidLab(NODE, realServerWith(`routes: { default: "${gateway}" }`)).text + vrrp;
    const source = parseLabSource('lab.yaml', Buffer.from(text));
    const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
    expect(lab.ok && lab.value.nodes.find((n) => n.name === 'rs')?.routes).toEqual([route]);
  });
  it('rejects the same link-local gateway in two VRRP instances on one segment', () => {
    const instanceYaml = (name: string, id: number, segment: string) =>
      `  ${name}: { on: ${segment}, id: ${id}, version: 3, priorities: { lb: 9 }, addresses: ["fe80::1"] }\n`;
    const errorsOnSegment = (segment: string) =>
      collectLabErrors(
        `${editValidLab(NODE, NODE).text}vrrp:\n${instanceYaml('A', 1, 'lan')}${instanceYaml('B', 2, segment)}`,
      );
    expect(errorsOnSegment('lan').join()).toMatch(/fe80::1%lan is already in use/);
    expect(errorsOnSegment('wan').join()).not.toMatch(/already in use/);
  });
  it('requires a subnet if a link-local gateway is ambiguous', () =>
    expect(
      errorsAfterEdit('wan: [172.16.0.1, "fd01::1"]', 'wan: [172.16.0.1, "fd01::1"], routes: { default: "fe80::1" }'),
    ).toMatch(/add fe80::\/64 to the intended segment/));
  it.each(['224.0.0.0/4: lan', '"ff00::/8": lan', '10.9.0.0/16: blackhole', '10.0.0.77: 10.0.0.9'])(
    'accepts %s',
    (route) => expect(collectLabErrors(editValidLab(NODE, realServerWith(`routes: { ${route} }`)).text)).toEqual([]),
  );
});

describe('empty lists', () => {
  it.each([
    ['bare: none }', 'bare: [] }', /expected at least one address, or none/],
    ['bare: none,', 'bare: [],', /expected at least one subnet, or none/],
    ['bare: none }', 'bare: none, devices: { b: { bridge: true, over: [] } } }', /expected at least one item/],
  ])('rejects replacing %s with %s', (from, to, expected) => expect(errorsAfterEdit(from, to)).toMatch(expected));
});

describe('device validation', () => {
  const deviceNameErrors = (name: string) =>
    errorsAfterEdit(NODE, realServerWith(`devices: { ${name}: { bridge: true } }`));
  it.each(['eth0', 'eth17', 'plug1', 'vec1', 'tap1', 'wire1', 'mgmt0'])('rejects the reserved name %s', (name) =>
    expect(deviceNameErrors(name)).toMatch(/reserved for devices that lvslab creates/),
  );
  it.each(['lo', 'tunl0', 'gre0', 'gretap0', 'erspan0', 'sit0', 'ip6tnl0', 'ip6gre0'])(
    'rejects the kernel device name %s',
    (name) => expect(deviceNameErrors(name)).toMatch(/the kernel already has a device with this name/),
  );
  it.each(['all', 'default'])('rejects the sysctl wildcard name %s', (name) =>
    expect(deviceNameErrors(name)).toMatch(/refers to all devices/),
  );
  it.each(['all', 'lo', 'tunl0', 'wire1'])('rejects a segment named %s', (name) =>
    expect(errorsAfterEdit('{ bare: none,', `{ bare: none, ${name}: none,`)).toMatch(/a segment cannot be named/),
  );
  it.each(['ip_vti0', 'bonding_masters'])('rejects an interface named %s', (name) =>
    expect(errorsAfterEdit('bare: none }', `bare: none, interface_names: { bare: ${name} } }`)).toMatch(
      /the kernel already has a device with this name/,
    ),
  );
  it('rejects a device named like a segment of its node', () =>
    expect(deviceNameErrors('bare')).toMatch(/already the name of a segment/));
  it('reserves every device name that a guest kernel uses', () => {
    const source = parseLabSource(
      'lab.yaml',
      Buffer.from(editValidLab(NODE, realServerWith('devices: { br0: { bridge: true, over: bare } }')).text),
    );
    const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
    const node = lab.ok ? lab.value.nodes.find((n) => n.name === 'rs') : undefined;
    if (!node) throw new Error('the lab is invalid');
    // The boot script creates numbered devices for each interface.
    const boot = readFileSync('images/node/lib/boot.sh', 'utf8')
      .split('\n')
      .flatMap((line) => node.interfaces.map((_, i) => line.replaceAll('$n', String(i + 1))));
    const script = [...boot, ...kernels.uml.buildInterfaces(node).ip].join('\n');
    const deviceNames = [
      ...script.matchAll(/(?:\bname|\bdev|link add|link set|\btap=|\bwire=)[ =]?([a-z]+\d+p?)\b/g),
    ].map((m) => m[1]);
    expect(new Set(deviceNames)).toEqual(
      new Set(['eth0', 'eth1', 'plug1', 'plug2', 'mgmt0', 'tap1', 'tap2', 'vec1', 'vec2', 'wire1', 'wire2']),
    );
    for (const name of deviceNames) expect(getDeviceNameConflict(name ?? '')).toBeDefined();
  });

  it.each([
    [
      'a duplicate VLAN ID on one interface',
      'a: { vlan: 5, over: bare }, b: { vlan: 5, over: bare }',
      /"a" is already VLAN 5 on eth0/,
    ],
    [
      'an interface in two bonds',
      'a: { bond: 1, over: bare }, b: { bond: 1, over: bare }',
      /the interface on segment "bare" is already part of bond "a"/,
    ],
    [
      'an interface in a bond and a bridge',
      'a: { bond: 1, over: bare }, b: { bridge: true, over: bare }',
      /is already part of bond "a"/,
    ],
    ['a VLAN on a slave', 'a: { bond: 1, over: bare }, b: { vlan: 5, over: bare }', /is already part of bond "a"/],
    ['an interface listed twice in a bond', 'a: { bond: 1, over: [bare, bare] }', /is listed twice/],
    [
      'a bridge in a bridge',
      'a: { bridge: true }, b: { bridge: true, over: a }',
      /a bridge cannot be part of another bridge/,
    ],
    [
      'a bridge port with an address',
      'a: { bridge: true, over: lan }',
      /has the address 10\.0\.0\.2, which does not work/,
    ],
    [
      'a tunnel over a device',
      'a: { gre: { local: 10.0.0.2, remote: 10.0.0.9 }, over: lan }',
      /does not accept "over"/,
    ],
    [
      'a tunnel in a bridge',
      'a: { gre: { local: 10.0.0.2, remote: 10.0.0.9 } }, b: { bridge: true, over: a }',
      /"a" is a tunnel/,
    ],
    [
      'a VLAN on a tunnel',
      'a: { ipip: { local: 10.0.0.2, remote: 10.0.0.9 } }, b: { vlan: 5, over: a }',
      /"a" is a tunnel/,
    ],
    [
      'a tunnel with an IPv6 endpoint',
      'a: { gre: { local: "fd00::2", remote: 10.0.0.9 } }',
      /need IPv4 addresses at both ends/,
    ],
    [
      'a tunnel to the unspecified address',
      'a: { gre: { local: 10.0.0.2, remote: 0.0.0.0 } }',
      /the unspecified address/,
    ],
    ['a tunnel to a multicast address', 'a: { ipip: { local: 10.0.0.2, remote: 224.0.0.9 } }', /a multicast address/],
    ['a tunnel to itself', 'a: { ipip: { local: 10.0.0.2, remote: 10.0.0.2 } }', /is the local end/],
    [
      'two tunnels with the same endpoints',
      'a: { gre: { local: 10.0.0.2, remote: 10.0.0.9 } }, b: { gre: { local: 10.0.0.2, remote: 10.0.0.9 } }',
      /tunnel "a" \(gre\) already connects the same addresses/,
    ],
  ])('%s', (_label, devices, expected) =>
    expect(errorsAfterEdit(NODE, realServerWith(`devices: { ${devices} }`))).toMatch(expected),
  );
});

describe('interfaces', () => {
  const WAN_ADDRESSES = 'wan: [172.16.0.1, "fd01::1"]';
  const interfaceNameErrors = (interfaces: string) =>
    errorsAfterEdit(WAN_ADDRESSES, `${WAN_ADDRESSES}, interface_names: { ${interfaces} }`);
  it.each(['ens192', 'enP4p65s0', 'bond0.100', 'eth7', 'wan', 'a_b-c.15-letters'.slice(0, 15)])(
    'accepts the name %s',
    (name) =>
      expect(
        collectLabErrors(editValidLab(WAN_ADDRESSES, `${WAN_ADDRESSES}, interface_names: { wan: ${name} }`).text),
      ).toEqual([]),
  );
  it.each([
    ['wan: ens192, lan: ens192', /"lb" already has an interface "ens192" on segment "lan"/],
    ['wan: eth0', /"eth0" is the default name of the interface on segment "lan"; rename that interface too/],
    ['wan: lan', /"lan" is also a segment that "lb" is on/],
    ['wan: lo', /an interface cannot be named "lo": the kernel already has a device/],
    ['wan: plug1', /an interface cannot be named "plug1": reserved/],
    ['wan: "a b"', /expected a name of at most 15 letters/],
    ['wan: abcdefghijklmnop', /expected a name of at most 15 letters/],
    ['wann: ens1', /there is no segment "wann"; did you mean "wan"\?/],
    ['bare: ens1', /"lb" has no interface on segment "bare"; add bare: ADDRESS to the node/],
  ])('rejects the names %s', (interfaces, expected) => expect(interfaceNameErrors(interfaces)).toMatch(expected));
  it('rejects a name shared with a device', () =>
    expect(
      errorsAfterEdit(
        WAN_ADDRESSES,
        `${WAN_ADDRESSES}, interface_names: { wan: br0 }, devices: { br0: { bridge: true } }`,
      ),
    ).toMatch(/"lb" already has an interface named "br0"/));
  it('rejects duplicate names in an interface list', () =>
    expect(
      errorsAfterEdit(WAN_ADDRESSES, `${WAN_ADDRESSES}, interfaces: [{ on: wan, name: a }, { on: wan, name: a }]`),
    ).toMatch(/"lb" already has an interface "a" on segment "wan"/));
  const interfaces = (n: number) => `interfaces: [${Array(n).fill('{ on: bare }').join(', ')}]`;
  const labWithLongNodeName = (n: number) =>
    editValidLab('  c: {', `  twelve-chars: { kind: host, ${interfaces(n)} }\n  c: {`).text;
  it('limits their number by the length of the node name', () => {
    expect(collectLabErrors(labWithLongNodeName(100))).toEqual([]);
    expect(collectLabErrors(labWithLongNodeName(101)).join()).toMatch(
      /lab\.yaml:4:3 node "twelve-chars" has 101 interfaces, but a name of this length allows only 100/,
    );
  });
});

describe('file destination paths', () => {
  const filePathErrors = (path: string) =>
    errorsAfterEdit(NODE, realServerWith(`files: { ${JSON.stringify(path)}: ./x }`));
  it.each([
    ['/etc', /a directory/],
    ['/', /a directory/],
    ['//', /a directory/],
    ['/usr/local/bin', /a directory/],
    ['/lab', /reserved for lvslab files/],
    ['/lab/init.sh', /reserved for lvslab files/],
    ['/lab//init.sh', /reserved for lvslab files/],
    ['/x/../lab/state', /reserved for lvslab files/],
    ['/proc/sys/kernel/core_pattern', /reserved for the kernel/],
    ['/sys/x', /reserved for the kernel/],
    ['/dev/null', /reserved for the kernel/],
    ['/dev/shm', /a directory|reserved for the kernel/],
    ['/root/x/', /ends with a slash/],
    ['/root/../x', /write it as \/x/],
    ['/root/./x', /write it as \/root\/x/],
    ['/root//x', /write it as \/root\/x/],
    ['/root/..', /a directory/],
    ['/root/a\nb', /a control character/],
    ['/root/a\u0000', /a control character/],
    ['/usr/local/bin/nodectl', /would overwrite an lvslab program/],
    [`/root/${'é'.repeat(128)}`, /each component to 255/],
    [`/${'x/'.repeat(2050)}y`, /limited to 4000 bytes/],
  ])('%j', (path, expected) => expect(filePathErrors(path)).toMatch(expected));
  it('rejects a path below another file', () =>
    expect(errorsAfterEdit(NODE, realServerWith('files: { /root/a: ./x, /root/a/b: ./x }'))).toMatch(
      /"\/root\/a" is a file, not a directory/,
    ));
  it.each([
    '/lab2/x',
    '/run/x',
    '/tmp/x',
    '/dev/shm/x',
    '/root/.hidden',
    '/etc/keepalived/conf.d/a.conf',
    '/root/it’s $(x).sh',
  ])('accepts %s', (path) =>
    expect(
      collectLabErrors(editValidLab(NODE, realServerWith(`files: { ${JSON.stringify(path)}: ./x }`)).text).join(),
    ).not.toMatch(/invalid path/),
  );
});

describe('served ports', () => {
  const portErrors = (ports: string) => errorsAfterEdit(NODE, realServerWith(`serve: [${ports}]`));
  it.each([
    ['99999/tcp', /expected a port such as/],
    ['65536/udp', /expected a port such as/],
    ['0/tcp', /expected a port such as/],
    ['443/tls, 443/tls', /443\/tls is listed twice/],
    ['8080/tcp, 8080/tcp', /8080\/tcp is listed twice/],
    ['8080/tcp, 8080/tls', /tls and tcp both need port 8080 of "rs"/],
    ['53/udp, 53/dns', /dns and udp both need port 53/],
    ['53/dns, 53/tcp', /tcp and dns both need port 53/],
    ['53/dns, 5353/dns', /"rs" can run only one name server/],
    [Array.from({ length: 65 }, (_, i) => `${1000 + i}/udp`).join(), /serves 65 UDP ports; the maximum is 64/],
    [Array.from({ length: 400 }, (_, i) => `${1000 + i}/tls`).join(), /serves 402 TCP ports; the maximum is 400/],
  ])('%s', (ports, expected) => expect(portErrors(ports)).toMatch(expected));
  it.each(['80/tcp', '80/tls', '53/tcp, 53/udp', '65535/tcp', '80/udp'])('accepts %s', (ports) =>
    expect(collectLabErrors(editValidLab(NODE, realServerWith(`serve: [${ports}]`)).text)).toEqual([]),
  );
  it('rejects two databases on one node', () => {
    const database = (name: string, port: number) =>
      `  ${name}: { vip: 10.0.0.101, port: ${port}, app: mysql, mode: nat, reals: { rs: 1 } }\n`;
    expect(collectLabErrors(VALID_LAB_YAML + database('d1', 3306) + database('d2', 3307)).join('\n')).toMatch(
      /^lab\.yaml:12:\d+ "rs" can run only one database, on one port; it already uses port 3306[\s\S]*3306 is declared here \(line 11\)$/,
    );
  });
});

describe('MTU', () => {
  it.each([
    ['lan: [10.0.0.0/24, "fd00::/64"]', 'lan: { subnet: 10.0.0.0/24, mtu: 90 }', /an integer from 576 to 9216/],
    [
      'lan: [10.0.0.0/24, "fd00::/64"]',
      'lan: { subnet: 10.0.0.0/24, mtu: big }',
      /expected an integer from 576 to 9216, not "big"/,
    ],
    ['lan: [10.0.0.0/24, "fd00::/64"]', 'lan: { mtu: 9000 }', /mtu: 9000 \}/],
    [
      'lan: [10.0.0.0/24, "fd00::/64"]',
      'lan: { subnet: [10.0.0.0/24, "fd00::/64"], mtu: 1279 }',
      /MTU 1279 is too small .* IPv6 needs at least 1280/,
    ],
    ['lan: [10.0.0.0/24, "fd00::/64"]', 'lan: { subnet: [10.0.0.0/24, 10.0.0.0/25, "fd00::/64"] }', /overlaps/],
    [
      'lan: [10.0.0.0/24, "fd00::/64"]',
      'lan: { subnet: [10.0.0.0/24, "fd00::/64"], mtus: 9000 }',
      /unknown key "mtus"/,
    ],
    ['bare: none }', 'interfaces: [{ on: lan, mtu: 9000 }] }', /segment "lan" has an MTU of 1500/],
    [
      'bare: none }',
      'interfaces: [{ on: lan, address: "fd00::7", mtu: 600 }] }',
      /MTU 600 is too small .* IPv6 needs at least 1280/,
    ],
    [
      'bare: none }',
      'bare: none, devices: { b: { bond: 1, over: bare, mtu: 1600 } } }',
      /cannot exceed 1500, the MTU of the underlying/,
    ],
  ])('rejects replacing %s with %s', (from, to, expected) =>
    expect(collectLabErrors(VALID_LAB_YAML.replace(from, to)).join('\n')).toMatch(expected),
  );

  it('is inherited from the segment by interfaces and the devices on them', () => {
    const source = parseLabSource(
      'lab.yaml',
      Buffer.from(
        VALID_LAB_YAML.replace('bare: none,', 'bare: { subnet: none, mtu: 9000 },').replace(
          'bare: none }',
          'bare: none, devices: { b: { bond: 1, over: bare }, v: { vlan: 3, over: b }, w: { vlan: 4, over: b, mtu: 1400 } } }',
        ),
      ),
    );
    const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
    const rs = lab.ok ? lab.value.nodes.find((n) => n.name === 'rs') : undefined;
    expect(rs?.interfaces.map((i) => i.mtu)).toEqual([9000, undefined]);
    expect(rs?.devices.map((d) => d.mtu)).toEqual([9000, 9000, 1400]);
  });
});

describe('reload fault validation', () => {
  const stepErrors = (inject: string, extraYaml = '') =>
    collectLabErrors(`${VALID_LAB_YAML}scenario: [{ fault: { inject: ${inject}${extraYaml} } }]\n`).join();
  it.each([
    ['reload:lb/keepalived', '', /^$/],
    ['reload:lb/nginx', '', /reload only applies to keepalived on a director, and to programs that have `reload`/],
    ['reload:lb', '', /invalid reload fault/],
    ['reload:rs/keepalived', '', /only applies to keepalived on a director/],
    ['reload:lb/keepalived', ', with: ./new.conf', /the file ".\/new.conf" is not there/],
    ['kill:lb', ', with: ./new.conf', /kill takes no file; only reload does/],
  ])('%s%s', (inject, extraYaml, expected) => expect(stepErrors(inject, extraYaml)).toMatch(expected));
});
