// What a lab needs when one of its programs asks User-Mode Linux for something that it lacks. The request fails, which a script
// may ignore, so the test proves nothing. See images/node/src/features.

import { hasKernelRequirements, listKernelFeatures } from '../../cluster/provision/kernel-requirements.ts';
import { environmentError } from '../../core/errors/failure.ts';
import type { OptionalKernelFeature } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { KEEPALIVED, listStepFaults } from '../../core/model/step.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { CUSTOMIZABLE_KERNEL } from '../../nodes/kernels/index.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { getMainPath, listOwnFiles } from '../../programs/index.ts';

/** A request for a missing feature. */
export interface FeatureRequest {
  /** Undefined if the nodes share the kernel, and it does not know which one has asked. */
  readonly node: LabNode | undefined;
  /** Empty if it is unknown. */
  readonly program: string;
  /** As the guest names it. */
  readonly feature: string;
}

/** The values of `needs` that provide a feature. */
const NEEDS_BY_FEATURE: Readonly<Record<string, OptionalKernelFeature>> = {
  netfilter: 'netfilter',
  'a sysctl of netfilter': 'netfilter',
  'the module ip_vs_twos': 'twos',
  'process events': 'processes',
  'socket destruction': 'socket-kill',
  arptables: 'arptables',
};
/** IPPROTO_MPTCP for IPv4 or IPv6. HAProxy 3.1 and newer try it at every start, and need it only for an `mptcp@` address. */
const MPTCP_FEATURE = /^the module net-pf-(2|10)-proto-262$/;
/** systemd, sudo and PAM try file systems and protocols, such as efivarfs and auditing, that are no part of a network. */
const SYSTEM_FEATURE = /^the module (fs-|net-pf-(?!(2|10)-))/;

export function describeFeatureRequest({ node, program, feature }: FeatureRequest): string {
  // images/uml-modules/build/report-unsupported.h asks for this one.
  const name =
    feature === 'the module nft-unsupported' ? 'a part of nftables, such as ARP rules or conntrack zones' : feature;
  return `${program || 'a program'}${node ? ` on ${node.name}` : ''} asked for ${name}`;
}

/** Returns whether a program only probes for a feature, and works without it. */
export function isOptionalFeature(lab: Lab, request: FeatureRequest): boolean {
  const { node, feature } = request;
  const mentionsMptcp = ({ setup, files, programs = [] }: LabNode) =>
    [...[setup, ...Object.values(files)].map(readFileText), ...programs.map(({ command }) => command)].some((text) =>
      /mptcp|multipath/i.test(text),
    );
  if (MPTCP_FEATURE.test(feature)) return !lab.nodes.some(mentionsMptcp);
  // DPVS's keepalived subscribes to them whether or not it tracks a process.
  if (node && findMachineSupport(node) && feature === 'process events' && request.program === KEEPALIVED)
    return !listKernelFeatures(lab, node).includes('processes');
  if (node ? node.isBlank : lab.nodes.some(({ isBlank }) => isBlank)) return SYSTEM_FEATURE.test(feature);
  if (!node || !mayFilterIgmp(lab, request)) return false;
  // A setup script or a fault can replace the generated file.
  const hasOwnConf = getMainPath(KEEPALIVED) in listOwnFiles(node);
  return !hasOwnConf && !node.setup && !lab.scenario.flatMap(listStepFaults).some(({ configFile }) => configFile);
}

/** keepalived moves IGMP reports off a virtual MAC with netfilter, and works without. Its keywords show its other needs. */
function mayFilterIgmp(lab: Lab, { node, program, feature }: FeatureRequest): boolean {
  const hasVirtualMac = lab.vrrp.some(({ vmac, members }) =>
    members.some((member) => member.node === node?.name && (vmac ?? member.ipvlan)),
  );
  return program === KEEPALIVED && hasVirtualMac && ['netfilter', 'legacy iptables'].includes(feature);
}

/**
 * Returns the lab in which a node has a feature. All directors get it if the node is one of them or unknown: a backup runs the
 * same scripts later.
 */
export function withFeature(lab: Lab, { node, feature }: FeatureRequest): Lab {
  const need = NEEDS_BY_FEATURE[feature];
  const addFeatures = (other: LabNode): LabNode => {
    const isAffected = node && node.kind !== 'director' ? other.name === node.name : other.kind === 'director';
    if (!isAffected) return other;
    if (need) return { ...other, needs: [...other.needs, need] };
    // Its own User-Mode Linux would lack the feature too.
    const getsGuestKernel = other.kernel === 'auto' && hasKernelRequirements(lab, other);
    return getsGuestKernel ? { ...other, kernel: CUSTOMIZABLE_KERNEL } : other;
  };
  return { ...lab, nodes: lab.nodes.map(addFeatures) };
}

/** A line that images/node/lib/init.sh logs before any program starts, and the line of images/node/src/features/guest-watch.c. */
const BOOT_LINE = 'init: modules';
const REQUEST_LINE = /^missing kernel feature: (.+) \((.*)\)\s*$/;

/**
 * @param log The lines of a node's log.
 * @throws Failure if a program has asked the node's own kernel for a missing feature since it booted.
 */
export function requireKernelFeatures(lab: Lab, node: LabNode, log: readonly string[]): void {
  for (const line of log.slice(log.findLastIndex((text) => text.startsWith(BOOT_LINE)) + 1)) {
    const [, feature, program = ''] = REQUEST_LINE.exec(line) ?? [];
    if (feature === undefined) continue;
    const request = { node, program, feature };
    // Virtual time would start again with netfilter for a user's keepalived.conf. Here, its keywords have chosen the kernel.
    if (isOptionalFeature(lab, request) || mayFilterIgmp(lab, request)) continue;
    const need = NEEDS_BY_FEATURE[feature];
    const setting = need && node.kernel === 'auto' ? `needs: [${need}]` : `kernel: ${CUSTOMIZABLE_KERNEL}`;
    const nodeHint = node.isBlank
      ? `, after \`lab save ${lab.name}\`; if the cluster does not depend on it, reboot the node`
      : '';
    throw environmentError(
      'kernel-feature-missing',
      `${describeFeatureRequest(request)}, which its kernel (User-Mode Linux) lacks, so the test cannot show what the cluster does`,
      `give ${node.name} \`${setting}\` in the lab file${nodeHint}`,
    );
  }
}
