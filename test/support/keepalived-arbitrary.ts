// Generates sound keepalived.conf files with unusual address plans.

import * as fc from 'fast-check';
import { requireSubnet } from '../../src/config/resolve/resolver.ts';
import { describeReservedAddress, formatAddress, getHostPrefix } from '../../src/core/net/cidr.ts';

const DEVICES = ['eth0', 'eth1', 'ens160', 'bond0.100', 'br-ex', 'enx0123456789ab', 'lan', 'front', 'vlan2'];
/** The real networks, which the files show only in part. */
const NETWORKS = {
  4: [
    '10.8.0.0/20',
    '10.8.16.0/24',
    '10.254.0.0/23',
    '192.168.1.0/25',
    '192.168.1.128/25',
    '198.51.100.0/24',
    '203.0.113.0/24',
  ],
  6: ['2001:db8::/64', '2001:db8:0:1::/64', '2001:db8:ffff::/64', 'fd00:1::/112'],
} as const;
const HOSTS = [1, 2, 3, 4, 5, 6, 10, 63, 64, 126, 254, 255, 256, 257, 1023, 1024, 1279, 2314];

const arbitraryAddress = fc.record({ network: fc.nat(6), host: fc.constantFrom(...HOSTS) });

const arbitraryInstance = fc.record({
  device: fc.constantFrom(...DEVICES),
  isIpv6: fc.constantFrom(false, false, false, true),
  vips: fc.array(
    fc.record({
      address: arbitraryAddress,
      hostBits: fc.constantFrom(undefined, undefined, 0, 1, 2, 3, 8, 8, 16),
      hasLabel: fc.boolean(),
    }),
    { minLength: 1, maxLength: 3 },
  ),
  unicast: fc.option(fc.tuple(arbitraryAddress, fc.constantFrom(...HOSTS)), { freq: 2 }),
});

const arbitraryService = fc.record({
  vip: fc.nat(),
  mode: fc.constantFrom('DR', 'NAT', 'TUN'),
  servers: fc.array(arbitraryAddress, { minLength: 1, maxLength: 3 }),
  sorry: fc.option(arbitraryAddress, { freq: 2 }),
});

const arbitraryPlan = fc.record({
  instances: fc.array(arbitraryInstance, { maxLength: 3 }),
  services: fc.array(arbitraryService, { maxLength: 3 }),
  fixedVip: arbitraryAddress,
});

type Plan = typeof arbitraryPlan extends fc.Arbitrary<infer T> ? T : never;

/** Each address has one owner, and each network of a VRRP address is on one device. */
function renderPlan({ instances, services, fixedVip }: Plan): string {
  const used = new Set<string>();
  const devices = new Map<string, string>();
  const claim = ({ network, host }: Plan['fixedVip'], isIpv6: boolean, device?: string): string[] => {
    const networks = NETWORKS[isIpv6 ? 6 : 4];
    const name = networks[network % networks.length] ?? '';
    const subnet = requireSubnet(name);
    const size = 2 ** (getHostPrefix(subnet.address.family) - subnet.prefix);
    const text = formatAddress(subnet.address.value + BigInt(host % (size - 1) || 1), subnet.address.family);
    if (used.has(text) || (device && (devices.get(name) ?? device) !== device)) return [];
    if (device) devices.set(name, device);
    used.add(text);
    return [text];
  };
  const vips: string[] = [];
  const blocks = instances.flatMap(({ device, isIpv6, unicast, ...instance }, i) => {
    const lines = instance.vips.flatMap(({ address, hostBits, hasLabel }) =>
      claim(address, isIpv6, device).map((text) => {
        vips.push(text);
        const stated = `/${(isIpv6 ? 128 : 32) - (hostBits ?? 0)}`;
        const subnet = requireSubnet(text + stated);
        const prefix = hostBits === undefined || describeReservedAddress(subnet, subnet.address) ? '' : stated;
        return `${text}${prefix}${hasLabel && !isIpv6 && device.length < 13 ? ` dev ${device} label ${device}:1` : ''}`;
      }),
    );
    const [source, peer] = (unicast ? [unicast[0], { ...unicast[0], host: unicast[1] }] : []).flatMap((address) =>
      claim(address, isIpv6, device),
    );
    const peers = peer ? `unicast_src_ip ${source}\nunicast_peer {\n${peer}\n}\n` : '';
    const addresses = `virtual_ipaddress {\n${lines.join('\n')}\n}\n`;
    return lines[0]
      ? `vrrp_instance V${i} {\ninterface ${device}\nvirtual_router_id ${i + 1}\npriority 100\n${peers}${addresses}}\n`
      : [];
  });
  if (!vips[0]) vips.push(...claim(fixedVip, false));
  const servers = services.flatMap(({ mode, sorry, ...service }, i) => {
    const vip = vips[service.vip % vips.length] ?? '';
    const [isIpv6, port] = [vip.includes(':'), 80 + i];
    const check = 'TCP_CHECK {\nconnect_timeout 1\n}\n';
    const reals = service.servers
      .flatMap((a) => claim(a, isIpv6))
      .map((a) => `real_server ${a} ${port} {\n${check}}\n`);
    const spare = (sorry ? claim(sorry, isIpv6) : []).map((address) => `sorry_server ${address} ${port}\n`);
    const settings = `delay_loop 1\nlb_algo rr\nlb_kind ${mode}\nprotocol TCP\n`;
    return reals[0] ? `virtual_server ${vip} ${port} {\n${settings}${spare.join('')}${reals.join('')}}\n` : [];
  });
  return [...blocks, ...servers].join('');
}

export const arbitraryKeepalivedConf = arbitraryPlan.map(renderPlan).filter((text) => text !== '');
