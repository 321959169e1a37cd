// A blank DPVS director. See images/dpvs-machine.

import type { Lab } from '../../core/model/lab.ts';
import { DEFAULT_MTU, getAddressFamily, getInitialMac, getLinks } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import { formatGuestNic } from '../../nodes/kernels/guest.ts';
import type { KernelNetworkScope, MachineSupport } from '../drivers/driver.ts';
import type { AssignedAddress } from '../drivers/table-entry.ts';
import { addDpvsToMachine } from './build.ts';
import { DPVS_CONF, getWorkerCount, renderConfWith } from './conf.ts';
import { parseDpvsAddresses, parseDpvsRoutes } from './network.ts';
import { getBonds, getKniDevice } from './scope.ts';
import { listDpvsCommands, readStateNetwork } from './state.ts';

function listNics({ interfaces }: LabNode): readonly string[] {
  return interfaces.map((_, index) => formatGuestNic(index));
}

/** The kernel has a KNI device for each link but a tunnel, and gets no frame from the NICs. */
export function getMachineScope(node: LabNode): KernelNetworkScope {
  const links = getLinks(node)
    .filter((link) => !('remote' in link))
    .map((link) => ({ ...link, name: getKniDevice(node, link.name) }));
  const nicCommands = node.interfaces.flatMap((iface, index) => {
    const settings = `address ${getInitialMac(node, iface)} mtu ${iface.mtu ?? DEFAULT_MTU}`;
    const nic = formatGuestNic(index);
    return [`link set ${nic} ${settings} addrgenmode none promisc on arp off`, `link set ${nic} up`];
  });
  const tapCommands = links.flatMap(({ name, mac }) => [
    `tuntap add ${name} mode tap multi_queue`,
    `link set ${name} address ${mac}`,
  ]);
  const tc = listNics(node).flatMap((nic) => [
    `qdisc replace dev ${nic} clsact`,
    `filter add dev ${nic} ingress prio 1 protocol all matchall action drop`,
  ]);
  const members = getBonds(node).flatMap(({ over }) => over);
  return {
    interfaces: true,
    interfaceSetup: { ip: [...nicCommands, ...tapCommands], tc, offload: listNics(node) },
    links: links.filter(({ name }) => !members.includes(name)),
    addresses: true,
    devices: false,
    setup: true,
  };
}

/**
 * Describes the routes that a typed director needs and lacks.
 * @param listings The sections of dpvs-network.sh.
 */
export function findMissingRoutes(lab: Lab, kernelAddresses: readonly AssignedAddress[], listings: readonly string[]) {
  const [addresses = '', , ipv4 = '', ipv6 = ''] = listings;
  const listRoutes = (address: string) =>
    parseDpvsRoutes(getAddressFamily(address) === 4 ? ipv4 : ipv6).filter(
      ({ to }) => to === 'default' || isInNetwork(address, to),
    );
  const listServers = (services: Lab['services']) =>
    services.flatMap((s) => s.realServers.map(({ address }) => address));
  const checked = listServers(lab.services.filter(({ health }) => health));
  // DPVS passes a packet to the kernel if it has no route for it, and drops one that it would have to forward (src/ipv4.c).
  const isDropped = (address: string) =>
    listRoutes(address).length > 0 &&
    !listRoutes(address).some(({ to }) => to.startsWith(`${address}/`)) &&
    !includesAddress(parseDpvsAddresses(addresses), address);
  const unrouted = [...new Set(listServers(lab.services))].filter((server) => listRoutes(server).length === 0);
  return [
    ...unrouted.map((server) => `DPVS has no route to ${server}`),
    ...kernelAddresses
      .filter(({ address }) => checked.some((server) => isInNetwork(server, address)))
      .map(({ address }) => address.replace(/\/.*/, ''))
      .filter(isDropped)
      .map((address) => `DPVS drops the replies to health checks: ${address} has no route with scope kni_host`),
  ];
}

export const dpvsMachine: MachineSupport = {
  addToImage: addDpvsToMachine,
  configure: (node) => ({
    modules: [{ name: 'tun' }],
    files: {
      [DPVS_CONF]: renderConfWith(node, { hasKni: true, forwards: false }),
      '/lab/dpvs.env': `ARGUMENTS=sleep ${getWorkerCount(node)} ${listNics(node).join(' ')}\n`,
    },
  }),
  readCommand: scriptCommand('dpvs-state'),
  listCommands: listDpvsCommands,
  readNetwork: readStateNetwork,
};
