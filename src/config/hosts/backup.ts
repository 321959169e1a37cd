// A derived backup boots from the folder of its original, with addresses of its own.

import type { LabNode } from '../../core/model/node.ts';
import { listLinkSubnets } from '../resolve/links.ts';
import { CONNTRACKD_CONF, type Host } from './host.ts';
import { type HostInterface, isLocalInterface } from './network.ts';

/** Returns the host of `original` as `backup` would have it. What the lab cannot apply is reported only for the original. */
export function toBackupHost(host: Host, original: LabNode, backup: LabNode): Host {
  const adapt = (link: HostInterface): HostInterface | [] => {
    if (isLocalInterface(link)) return link;
    const hasAddress = (text: string) => link.addresses.some(({ address }) => address.text === text);
    const wired = original.interfaces.find(
      ({ name, addresses }) => name === link.dev || addresses.some(({ address }) => hasAddress(address)),
    );
    const own = backup.interfaces.find(({ segment }) => segment === wired?.segment);
    if (!own) return [];
    const families = link.addresses.map(({ address }) => address.family);
    return { ...link, addresses: listLinkSubnets(own).filter(({ address }) => families.includes(address.family)) };
  };
  return {
    ...host,
    interfaces: host.interfaces.flatMap(adapt),
    // That file has the original's addresses.
    bootCommands: host.bootCommands.filter(({ file }) => file.target !== CONNTRACKD_CONF),
    obstacles: [],
  };
}
