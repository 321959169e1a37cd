// A derived backup boots from the folder of its original, with addresses of its own.

import type { LabNode } from '../../core/model/node.ts';
import {
  type Address,
  formatAddress,
  parseAddress,
  replaceAddresses,
  type Subnet,
  subnetContains,
} from '../../core/net/cidr.ts';
import { listLinkSubnets } from '../resolve/links.ts';
import type { HostFile } from './folder.ts';
import { CONNTRACKD_CONF, type Host } from './host.ts';
import { type HostInterface, type HostRoute, isLocalInterface } from './network.ts';

type Interface = LabNode['interfaces'][number];

/** Finds the interface of a backup that stands for one of its original. A link with only two ends is on another segment. */
function findCounterpart(backup: LabNode, wired: Interface | undefined): Interface | undefined {
  const { interfaces } = backup;
  return (
    interfaces.find(({ segment }) => segment === wired?.segment) ?? interfaces.find(({ name }) => name === wired?.name)
  );
}

/** Returns a function that gives a text the addresses of `backup`. On a link of its own, those of the other end change too. */
export function createAddressTranslator(original: LabNode, backup: LabNode): (text: string) => string {
  const pairs = original.interfaces.flatMap((wired) => {
    const own = findCounterpart(backup, wired);
    const targets = own ? listLinkSubnets(own) : [];
    return listLinkSubnets(wired).flatMap((from, i) => {
      const to = targets[i]?.address;
      return to?.family === from.address.family ? { from, to, isSameLink: own?.segment === wired.segment } : [];
    });
  });
  const translate = (address: Address): string | undefined => {
    const pair = pairs.find(({ from, isSameLink }) =>
      isSameLink ? from.address.text === address.text : subnetContains(from, address),
    );
    return pair && formatAddress(pair.to.value + address.value - pair.from.address.value, address.family);
  };
  return (text) => replaceAddresses(text, translate);
}

/**
 * Returns the host of `original` as `backup` would have it. What the lab cannot apply is reported only for the original.
 * @param translator Given for a host that announces its VIPs. It adapts the text of a command, a script or a gateway.
 */
export function toBackupHost(
  host: Host,
  original: LabNode,
  backup: LabNode,
  translator?: (text: string) => string,
): Host {
  const translate = (text: string) => translator?.(text) ?? text;
  const translateFile = (file: HostFile): HostFile => {
    const text = translate(file.text);
    return text === file.text ? file : { ...file, text, bytes: Buffer.from(text) };
  };
  const translateRoute = (route: HostRoute) => ({
    ...route,
    via: parseAddress(translate(route.via.text)) ?? route.via,
  });
  const translateLink = ({ peer, routes, hooks, ...link }: HostInterface): HostInterface => ({
    ...link,
    peer: peer && parseAddress(translate(peer.text)),
    routes: routes.map(translateRoute),
    ...(hooks && { hooks: { ...hooks, before: hooks.before.map(translate), after: hooks.after.map(translate) } }),
  });
  const adapt = (link: HostInterface): HostInterface | [] => {
    if (isLocalInterface(link)) return link;
    const hasAddress = (text: string) => link.addresses.some(({ address }) => address.text === text);
    const wired = original.interfaces.find(
      ({ name, addresses }) => name === link.dev || addresses.some(({ address }) => hasAddress(address)),
    );
    const own = findCounterpart(backup, wired);
    if (!own) return [];
    // A routed VIP is in no subnet of the lab, and stays.
    const isWired = ({ address }: Subnet) => wired?.addresses.some((one) => one.address === address.text);
    const isVip = (subnet: Subnet) => translator !== undefined && !isWired(subnet);
    const families = link.addresses.filter((subnet) => !isVip(subnet)).map(({ address }) => address.family);
    const addresses = listLinkSubnets(own).filter(({ address }) => families.includes(address.family));
    return { ...link, addresses: [...addresses, ...link.addresses.filter(isVip)] };
  };
  return {
    ...host,
    interfaces: host.interfaces.flatMap(adapt).map(translateLink),
    bootCommands: host.bootCommands
      // That file has the original's addresses.
      .filter(({ file }) => file.target !== CONNTRACKD_CONF)
      .map(({ file, steps }) => ({ file, steps: steps.map((step) => ({ ...step, script: translate(step.script) })) })),
    scriptedRoutes: host.scriptedRoutes.map(translateRoute),
    copied: host.copied.map(translateFile),
    obstacles: [],
  };
}
