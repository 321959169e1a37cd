// A blank DPVS director. See images/dpvs-machine.

import { DEFAULT_MTU, getInitialMac, getLinks } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { formatGuestNic } from '../../nodes/kernels/guest.ts';
import type { KernelNetworkScope, MachineSupport } from '../drivers/driver.ts';
import { addDpvsToMachine } from './build.ts';
import { DPVS_CONF, getWorkerCount, renderConfWith } from './conf.ts';
import { getBonds, getKniDevice } from './scope.ts';
import { listStateCommands, readStateNetwork } from './state.ts';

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
    `filter add dev ${nic} ingress protocol all matchall action drop`,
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
  listCommands: listStateCommands,
  readNetwork: readStateNetwork,
};
