// The lab gives a director any link and address that DR needs. It must not where the facts show that they are missing.

import { modes, requiresSharedLink } from '../../core/modes/index.ts';
import { type Address, getHostPrefix, parseDestination, subnetContains } from '../../core/net/cidr.ts';
import { listVips, type VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { type Cluster, type ImportedDirector, listServers } from './cluster.ts';
import type { MachineFacts } from './facts.ts';

/** Adds an error for each DR service that cannot work on the machine of a director. */
export function reportBrokenDirectRouting({ directors }: Cluster, notes: ImportNotes): void {
  for (const director of directors)
    for (const service of director.config.services) {
      const [problem] = listServers(service)
        .filter(({ mode }) => requiresSharedLink(modes[mode].forwardingPath))
        .flatMap(({ address }) => explainUnreachable(director, service, address) ?? []);
      if (problem) notes.addError(service.location, problem);
    }
}

function explainUnreachable(
  { name, config, machine }: ImportedDirector,
  { vip, realServers }: VirtualServerConfig,
  server: Address,
): string | undefined {
  // ip(8) does not show the addresses and routes of DPVS.
  if (!machine || config.driver) return undefined;
  const configured = [...listVips(config), ...config.staticAddresses].flatMap(({ address, prefix }) =>
    prefix === undefined ? [] : { address, prefix },
  );
  const sources = [...machine.addresses, ...configured].filter((subnet) => subnetContains(subnet, server));
  const router = findRouter(machine, server, Math.max(-1, ...sources.map(({ prefix }) => prefix)));
  if (router)
    return `according to the facts of ${machine.name}, ${name} reaches ${server.text} through the router ${router.text}, but DR needs both on one link; give the director an address on that link, or use TUN`;
  const isChecked = realServers.some(
    ({ address, checkers }) => address.text === server.text && checkers.some(({ kind }) => kind !== 'misc'),
  );
  const own = machine.addresses.filter(({ address }) => address.family === server.family && address.text !== vip.text);
  const hasOnlyVip =
    own.length > 0 &&
    // An address without a subnet, as DHCPv6 assigns it, can be the source of any route.
    own.every(({ address, prefix }) => prefix < getHostPrefix(address.family)) &&
    sources.length > 0 &&
    sources.every(({ address }) => address.text === vip.text);
  // A real server that has the VIP ignores packets from it. Neighbor solicitations can use the link-local address instead.
  const ignored = server.family === 4 ? 'ARP requests' : isChecked && 'health checks';
  return ignored && hasOnlyVip && config.checkSources.length === 0
    ? `according to the facts of ${machine.name}, ${name} has only the VIP in the subnet of ${server.text}; in DR mode, ${ignored} from the VIP get no reply, so give the director an address of its own there`
    : undefined;
}

/** Returns the gateway of the most specific route to an address, if that route is longer than `onLinkPrefix`. */
function findRouter({ routes, onLink }: MachineFacts, address: Address, onLinkPrefix: number): Address | undefined {
  const prefixes = onLink.filter((subnet) => subnetContains(subnet, address)).map(({ prefix }) => prefix);
  const [best] = routes
    .flatMap(({ to, via }) => {
      const destination = parseDestination(to, via.family);
      return destination && subnetContains(destination, address) ? { prefix: destination.prefix, via } : [];
    })
    .sort((a, b) => b.prefix - a.prefix);
  return best && best.prefix > Math.max(onLinkPrefix, ...prefixes) ? best.via : undefined;
}
