import type { Lab } from '../../../core/model/lab.ts';
import { getLinks, getNodeAddresses, getNodeVrrpInstances, getServiceLips } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint, toNetworkCidr } from '../../../core/net/cidr.ts';
import { planDpvsNetwork } from './network.ts';
import { getDpvsPortByLinkName } from './ports.ts';
import { parseDpvsAddresses, parseDpvsRoutes, parseLips, type ServiceLips } from './tables.ts';

/**
 * Compares DPVS's addresses, LIPs and routes with the lab. Everything configured at startup must be present, no address
 * may belong to another node, and each listed service must have the expected LIPs. `listings` are the sections of dpvs-network.sh.
 */
export function findNetworkDifferences(lab: Lab, node: LabNode, listings: readonly string[]): readonly string[] {
  const [addressOutput = '', lips = '', ...routeOutputs] = listings;
  const actualAddresses = parseDpvsAddresses(addressOutput);
  const routes = parseDpvsRoutes(routeOutputs.join(''));
  const serviceLips = parseLips(lips);
  const expected = planDpvsNetwork(lab, node);
  const otherNodeAddresses = new Set(lab.nodes.filter((n) => n.name !== node.name).flatMap(getNodeAddresses));
  const vips = getNodeVrrpInstances(lab, node).flatMap(({ addresses }) => addresses);
  const isIdleBackup = !vips.some((vip) => actualAddresses.some((h) => h.address.startsWith(`${vip.address}/`)));
  // DPVS deletes the route to a subnet with any address in it, so a backup lacks that of its VRRP addresses.
  const standbySubnets = isIdleBackup ? vips.map(({ address, prefix }) => toNetworkCidr(address, prefix)) : [];
  return [
    ...expected.addresses.flatMap((a) => {
      const actual = actualAddresses.find((h) => h.port === a.port && h.address === a.address);
      // The commands of a manual director need not give it the address that the lab file has for it.
      const isOptional =
        node.manual && getLinks(node).some((l) => l.addresses.some((o) => a.address.startsWith(`${o.address}/`)));
      if (!actual) return isOptional ? [] : [`${a.port} is missing ${a.address}`];
      // DPVS adds the route to an IPv4 subnet along with the address, but lets it be deleted separately.
      const [address = '', prefix] = a.address.split('/');
      const subnet = toNetworkCidr(address, Number(prefix));
      if (
        !address.includes(':') &&
        prefix !== '32' &&
        ![...routes.map((r) => r.to), ...standbySubnets].includes(subnet)
      )
        return [`${a.port} has no route to ${subnet}`];
      return a.pool && actual.allocationFailures === undefined
        ? [`${a.address} on ${a.port} has no port pool (sapool)`]
        : [];
    }),
    ...actualAddresses
      .filter((h) => otherNodeAddresses.has(h.address.split('/')[0] ?? ''))
      .map((h) => `${h.port} has ${h.address}, which belongs to another node`),
    ...describeLipDifferences(lab, node, serviceLips),
    ...node.lips.flatMap((lip) => {
      const port = getDpvsPortByLinkName(node, lip.interface);
      const ports = actualAddresses.filter((h) => h.address.startsWith(`${lip.address}/`)).map((h) => h.port);
      if (ports.includes(port) || !serviceLips.some((s) => s.lips.includes(lip.address))) return [];
      return ports[0]
        ? `LIP ${lip.address} is on ${ports[0]} instead of ${port}`
        : `${port} is missing LIP ${lip.address}`;
    }),
    ...expected.routes
      .filter((r) => !routes.some((s) => s.to === r.to && s.via === r.via && s.dev === r.port))
      .map((r) => `no route to ${r.to}${r.via === undefined ? '' : ` via ${r.via}`} dev ${r.port}`),
  ];
}

/**
 * Describes the services whose LIPs differ from the lab. DPVS does not list the protocol, so the TCP and UDP services on
 * one address and port may match in either order. Missing and extra services are left to the table checks.
 */
function describeLipDifferences(lab: Lab, node: LabNode, actualLips: readonly ServiceLips[]): readonly string[] {
  const formatLips = (addresses: readonly string[]) => [...new Set(addresses)].sort().join(', ') || 'none';
  const unmatched = new Set(actualLips);
  const claimEntry = ({ vip, port }: VirtualService, lips?: string) => {
    const candidates = [...unmatched].filter((s) => s.address === vip && s.port === port);
    const entry = candidates.find((s) => lips === undefined || formatLips(s.lips) === lips);
    if (entry) unmatched.delete(entry);
    return entry;
  };
  const formatExpected = (service: VirtualService) =>
    formatLips(modes[service.mode].needsLips ? getServiceLips(node, service).map((lip) => lip.address) : []);
  return lab.services
    .filter((service) => !claimEntry(service, formatExpected(service)) && modes[service.mode].needsLips)
    .flatMap((service) => {
      const entry = claimEntry(service);
      const endpoint = formatEndpoint(service.vip, service.port);
      return entry ? [`the LIPs of ${endpoint} are ${formatLips(entry.lips)}, not ${formatExpected(service)}`] : [];
    });
}
