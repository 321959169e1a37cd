import { modes } from '../../core/modes/index.ts';
import { type Address, formatAddress, subnetContains } from '../../core/net/cidr.ts';
import type { DirectorConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { type FirewallMark, markAnyAddress } from '../keepalived/marks.ts';
import { describeVirtualServer } from './cluster.ts';
import { guessSubnet } from './segments.ts';

/** 192.0.2.0 and 2001:db8::, which are reserved for documentation (RFC 5737, RFC 3849). */
const DOCUMENTATION_NETWORKS = { 4: 0xc000_0200n, 6: 0x2001_0db8n << 96n } as const;
const FIRST_FREE_HOST = 100n;

/**
 * Assumes a firewall rule for each `fwmark` service. It marks the port of the real servers, on a VRRP address if there
 * is one. `readConfigs` reads the directors' configurations with the given rules.
 */
export function assumeFirewallMarks(
  readConfigs: (marks: readonly FirewallMark[]) => readonly DirectorConfig[],
): readonly FirewallMark[] {
  const unknown = [...new Set(readConfigs([]).flatMap(({ marks }) => marks))];
  if (unknown.length === 0) return [];
  const configs = readConfigs(unknown.map((mark) => markAnyAddress(mark, undefined)));
  const services = configs.flatMap((config) => config.services);
  const taken = new Set(services.map(describeVirtualServer));
  return unknown.flatMap((mark) => {
    const service = services.find((s) => s.mark === mark);
    if (!service) return [];
    const vip = listCandidateVips(service, configs).find(
      (vip) => !taken.has(describeVirtualServer({ ...service, vip })),
    );
    if (!vip) return [];
    taken.add(describeVirtualServer({ ...service, vip }));
    return { mark, vip, port: service.port, protocol: service.protocol };
  });
}

/** Lists the possible VIPs, likeliest first. They share the real servers' subnet only if those reply directly. */
function listCandidateVips(service: VirtualServerConfig, configs: readonly DirectorConfig[]): readonly Address[] {
  const [server] = service.realServers;
  if (!server) return [];
  const { family } = server.address;
  const subnet = guessSubnet(server.address, []);
  const isBesideServers = modes[server.mode].forwardingPath.replySender === 'real-server';
  const floating = configs.flatMap(({ instances }) => instances.flatMap(({ vips }) => vips.map((vip) => vip.address)));
  const rank = (vip: Address) => Number(subnetContains(subnet, vip) !== isBesideServers);
  if (floating.length > 0) return floating.filter((vip) => vip.family === family).sort((a, b) => rank(a) - rank(b));
  const network = isBesideServers ? subnet.address.value : DOCUMENTATION_NETWORKS[family];
  const servers = configs.flatMap(({ services }) => services.flatMap(({ realServers }) => realServers));
  return Array.from({ length: 100 }, (_, i) => network + FIRST_FREE_HOST + BigInt(i))
    .filter((value) => !servers.some(({ address }) => address.value === value))
    .map((value) => ({ value, family, text: formatAddress(value, family) }));
}
