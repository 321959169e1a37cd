import type { Fault } from '../../../core/model/fault.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  getAddressFamily,
  getLinks,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getNodeVrrpInstances,
  getVirtualMacs,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { macToLinkLocal } from '../../../core/net/cidr.ts';
import { parseDuration } from '../../../core/net/duration.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import type { FaultInjector } from '../injector.ts';
import { addBridgeRules, getFabricPorts, getFaultTableName, removeBridgeRules, setLinkState } from '../links.ts';

export const cutInjector: FaultInjector = {
  inject: (executor, f) => setLinkState(executor, f.node, f.segments, 'cut'),
  heal: (executor, f) => setLinkState(executor, f.node, f.segments, 'restored'),
};

export const muteInjector: FaultInjector = {
  inject: (executor, f) =>
    addBridgeRules(
      executor,
      f,
      getFabricPorts(executor, f.node, f.segments).map((p) => `iifname "${p}" counter drop`),
    ),
  heal: removeBridgeRules,
};

export const deafInjector: FaultInjector = {
  inject: (executor, f) =>
    addBridgeRules(
      executor,
      f,
      getFabricPorts(executor, f.node, f.segments).map((p) => `oifname "${p}" counter drop`),
    ),
  heal: removeBridgeRules,
};

/** Returns the path of the file that exists while the link is flapping. */
function getMarkerPath(fault: Fault): string {
  return `/lab/${getFaultTableName(fault)}`;
}

export const flapInjector: FaultInjector = {
  async inject(executor, fault) {
    const intervalSeconds = String((parseDuration(fault.amount ?? '') ?? 0) / 1000);
    const ports = getFabricPorts(executor, fault.node, fault.segments);
    return (
      await executor.runTimedInFabric(scriptCommand('flap', 'on', getMarkerPath(fault), intervalSeconds, ...ports))
    ).startedAtUs;
  },
  async heal(executor, fault) {
    await executor.runInFabric(
      scriptCommand('flap', 'off', getMarkerPath(fault), ...getFabricPorts(executor, fault.node, fault.segments)),
    );
    return executor.nowUs();
  },
};

/**
 * Builds nftables matches for the frames that a node sends. Virtual MACs are shared between directors, so those frames
 * are also matched by source IP address.
 */
function buildSenderMatches(lab: Lab, node: LabNode): readonly string[] {
  const addresses = [...getNodeAddresses(node), ...getLinks(node).map((l) => macToLinkLocal(l.mac))];
  const virtualMacList = [...new Set(getNodeVrrpInstances(lab, node).flatMap(getVirtualMacs))].join(', ');
  const matchVirtualMac = (protocol: string, family: 4 | 6) =>
    `ether saddr { ${virtualMacList} } ${protocol} saddr { ${addresses.filter((a) => getAddressFamily(a) === family).join(', ')} }`;
  const families = ([4, 6] as const).filter((f) => addresses.some((a) => getAddressFamily(a) === f));
  return [
    `ether saddr { ${getNodeMacs(node).join(', ')} }`,
    ...(virtualMacList === '' ? [] : families.map((f) => matchVirtualMac(f === 4 ? 'ip' : 'ip6', f))),
  ];
}

export const partitionInjector: FaultInjector = {
  inject(executor, fault) {
    const segments = executor.lab.segments.map((s) => s.name);
    // Match on the source address, because frames that pass through a netem hop do not arrive on the sender's port.
    const buildDropRules = (from: string, to: string) =>
      getFabricPorts(executor, to, segments).flatMap((port) =>
        buildSenderMatches(executor.lab, getNode(executor.lab, from)).map(
          (match) => `${match} oifname "${port}" counter drop`,
        ),
      );
    const one = fault.node;
    const other = fault.other ?? '';
    return addBridgeRules(executor, fault, [...buildDropRules(one, other), ...buildDropRules(other, one)]);
  },
  heal: removeBridgeRules,
};

/** Builds the nftables statement that drops a percentage of frames, such as `2.5%`. */
export function buildRandomDrop(percentage: string): string {
  const outcomes = 1_000_000_000;
  const threshold = Math.round((Number.parseFloat(percentage) / 100) * outcomes);
  // nft rejects a comparison with a number that numgen cannot generate.
  return threshold < outcomes ? `numgen random mod ${outcomes} < ${threshold} counter drop` : 'counter drop';
}

export const lossInjector: FaultInjector = {
  inject(executor, fault) {
    const randomDrop = buildRandomDrop(fault.amount ?? '');
    const ports = getFabricPorts(executor, fault.node, fault.segments);
    return addBridgeRules(
      executor,
      fault,
      ports.flatMap((p) => [`iifname "${p}" ${randomDrop}`, `oifname "${p}" ${randomDrop}`]),
    );
  },
  heal: removeBridgeRules,
};
