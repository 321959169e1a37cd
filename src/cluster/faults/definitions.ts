import { addBudgets, type Budget, createBudget, findLongestBudget, withReason } from '../../core/model/budget.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getAnyService,
  getLinkSegment,
  getLinks,
  getNode,
  getPreferredMasters,
  getServiceVrrpInstances,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { listNeighbours } from '../../core/model/routing-graph.ts';
import { getRoutingDaemon, isBgp, isStatic, type RoutingDomain } from '../../core/model/routing-protocols.ts';
import type { Service, VirtualService } from '../../core/model/service.ts';
import { type Fault, KEEPALIVED, KERNEL_PROGRAM } from '../../core/model/step.ts';
import { getMasterDownBudget, getSkewBudget, getSyncGroup, type VrrpInstance } from '../../core/model/vrrp.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import type { DataPlane } from '../../programs/drivers/driver.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { runsFrr } from '../../programs/frr/domain.ts';
import { findProgramByProcess, findTableManager } from '../../programs/index.ts';
import { hasKernelRequirements } from '../provision/kernel-requirements.ts';
import {
  type AdvertEffect,
  canChangeProxyServers,
  describeFaultTarget,
  type FaultDefinition,
  type FaultParameter,
  getDeletedVip,
  type RoutingEffect,
  targetsEntireNode,
} from './fault.ts';

/**
 * Returns the director's data plane if the fault targets that program. Without it, the director drops out of VRRP and
 * OSPF.
 */
export function getTargetedDataPlane(lab: Lab, fault: Fault): DataPlane | undefined {
  const dataPlane = getNodeDataPlane(lab, fault);
  return fault.program !== undefined && dataPlane?.program === fault.program ? dataPlane : undefined;
}

export function getNodeDataPlane(lab: Pick<Lab, 'nodes'>, fault: Fault): DataPlane | undefined {
  const node = getNode(lab, fault.node);
  return node.driver ? getDriver(node).dataPlane?.(node) : undefined;
}

/**
 * Returns the effect of a blocked link on an instance's adverts. Backups only take over if adverts stop for every
 * instance in the sync group.
 */
function getBlockedLinkAdvertEffect(fault: Fault, vrrp: VrrpInstance, lab: Lab): AdvertEffect {
  return getSyncGroup(lab.vrrp, vrrp).every((v) => blocksAdverts(fault, v, lab)) ? 'stop' : 'continue';
}

/** Returns the segment through which a node reaches that of an instance. It is another one if a switch bridges the two. */
function getMemberSegment(lab: Lab, vrrp: VrrpInstance, nodeName: string): string {
  const node = getNode(lab, nodeName);
  const isAttached = node.interfaces.some(({ segment }) => segment === vrrp.segment);
  const member = vrrp.members.find((one) => one.node === nodeName);
  const link = getLinks(node).find(({ name }) => name === member?.device);
  return isAttached || !link ? vrrp.segment : getLinkSegment(node, link) || vrrp.segment;
}

function blocksAdverts({ node, segments }: Fault, vrrp: VrrpInstance, lab: Lab): boolean {
  const advertSegments = vrrp.advertSegments ?? [getMemberSegment(lab, vrrp, node)];
  return advertSegments.every((segment) => segments.includes(segment));
}

/** Returns the effect of a failed link on a node in a routing domain. */
function getLinkRoutingEffect(fault: Fault, domain: RoutingDomain): RoutingEffect {
  return listNeighbours(domain, fault.node).some(({ segment }) => fault.segments.includes(segment))
    ? 'silent'
    : 'unchanged';
}

/**
 * Returns the effect of carrier loss on an instance's adverts. Instances that track the link stop too, along with their
 * sync groups. If none does, the link is merely blocked.
 */
function getCarrierLossAdvertEffect(fault: Fault, vrrp: VrrpInstance, lab: Lab): AdvertEffect {
  const tracksOwnLink = (v: VrrpInstance) => !v.members.some((m) => m.node === fault.node && m.ignoresOwnLink);
  const losesOwnLink = (v: VrrpInstance) =>
    fault.segments.includes(getMemberSegment(lab, v, fault.node)) || blocksAdverts(fault, v, lab);
  const isAffected = (v: VrrpInstance) =>
    (tracksOwnLink(v) && losesOwnLink(v)) ||
    v.track.some((t) => 'segment' in t && t.weight === 0 && fault.segments.includes(t.segment));
  return getSyncGroup(lab.vrrp, vrrp).some(isAffected) ? 'stop' : getBlockedLinkAdvertEffect(fault, vrrp, lab);
}

/**
 * Returns the effect on adverts when a director's program exits or hangs. `direct` applies to keepalived and the
 * kernel. `dataPlane` applies if keepalived monitors the data plane; otherwise it simply cannot send.
 */
function getProgramAdvertEffect(lab: Lab, fault: Fault, effect: Record<'direct' | 'dataPlane', AdvertEffect>) {
  const { program } = fault;
  if (program === undefined || program === KEEPALIVED || program === KERNEL_PROGRAM) return effect.direct;
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (!dataPlane) return 'continue';
  return dataPlane.detection ? effect.dataPlane : 'stop';
}

/**
 * Returns what routing neighbours observe when a director or one of its programs exits or hangs. A failed node goes
 * silent. A routing daemon has `daemonEffect`, and keeps announcing its routes without zebra. Without its
 * data plane, the director withdraws its routes or goes silent.
 */
function getProgramRoutingEffect(lab: Lab, fault: Fault, domain: RoutingDomain, daemonEffect: RoutingEffect) {
  if (isStatic(domain)) return targetsEntireNode(fault) || fault.program === 'bfdd' ? 'silent' : 'unchanged';
  // A graceful shutdown stops the routing daemon too, but possibly after the data plane that it sends through.
  if (fault.kind === 'stop' && fault.program === undefined && !getNodeDataPlane(lab, fault)) return 'notified';
  if (targetsEntireNode(fault)) return 'silent';
  const dataPlane = getTargetedDataPlane(lab, fault);
  if (dataPlane) return dataPlane.detection ? 'notified' : 'silent';
  const isFrr = runsFrr(lab, getNode(lab, fault.node));
  const daemon = isFrr ? getRoutingDaemon(domain) : domain.program;
  if (fault.program !== daemon) return 'unchanged';
  // Only FRR has a separate daemon for BFD. BIRD runs it in a thread, which stops with the process.
  if (daemonEffect === 'silent-bfd-up' && !isFrr) return 'silent';
  // When bgpd exits, the kernel closes its connections.
  return isBgp(domain) && daemonEffect === 'silent' ? 'notified' : daemonEffect;
}

/**
 * Returns the instances that drop their addresses and elect a master again: the one with the VIP, and its sync group
 * (set_vrrp_backup in keepalived's core/keepalived_netlink.c).
 */
export function findReelectingInstances(lab: Lab, fault: Fault): readonly VrrpInstance[] {
  const vrrp = findVrrpInstanceByAddress(lab, getDeletedVip(fault));
  if (!vrrp || !getDriver(getNode(lab, fault.node)).restoresDeletedVips) return [];
  return getSyncGroup(lab.vrrp, vrrp);
}

/**
 * Returns how long a service may be down after a VIP is deleted. The master resigns and then waits for its skew time,
 * as the backups do, so any of them may win.
 */
function getReelectionBudget(fault: Fault, service: Service, lab: Lab): Budget | undefined {
  const instances = findReelectingInstances(lab, fault);
  if (!getServiceVrrpInstances(lab, service).some((vrrp) => instances.includes(vrrp))) return undefined;
  return getNewElectionBudget(instances, getSkewBudget);
}

/** How long the links stay down. Without that, a program could see them up again before it has reacted to their loss. */
export const NETWORK_RESTART_MS = 100;

/**
 * Returns how long a service may be down after a director's links were restarted. A master cannot resign over a link that
 * is down, and returns as a backup, so every member waits for its master down interval.
 */
function getNetworkRestartBudget({ node }: Fault, service: Service, lab: Lab): Budget | undefined {
  const instances = getServiceVrrpInstances(lab, service).filter((vrrp) => getVrrpMemberNames(vrrp).includes(node));
  const led = instances.filter((vrrp) => getPreferredMasters(vrrp).some((m) => m.node === node));
  const lossless = instances[0] && { ms: 0, description: 'a backup carries no traffic' };
  const election = getNewElectionBudget(led, getMasterDownBudget);
  return election ? addBudgets(createBudget('links down', NETWORK_RESTART_MS), election) : lossless;
}

/** Returns the longest time that any member of these instances waits before it takes over. */
function getNewElectionBudget(instances: readonly VrrpInstance[], getWait: typeof getSkewBudget): Budget | undefined {
  const longest = findLongestBudget(instances.flatMap((v) => v.members.map((m) => getWait(v, m.priority))));
  return longest && withReason('new election', longest);
}

/** Returns all of a node's segments if the fault targets the whole node. */
function listSegmentsOfEntireNode(fault: Fault, node: LabNode): readonly string[] {
  return targetsEntireNode(fault) ? node.interfaces.map(({ segment }) => segment) : [];
}

/** The predictions for a fault that causes no failover, and whose effect no configured timer bounds. */
const DEFAULTS = {
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  getSilentSegments: () => [],
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
} satisfies Partial<FaultDefinition>;

function define(definition: Omit<FaultDefinition, keyof typeof DEFAULTS> & Partial<FaultDefinition>): FaultDefinition {
  return { ...DEFAULTS, ...definition };
}

/** Returns the `describe` of a fault on links, from clauses about "lb1 on lan" and the amount. */
function describeLinks(describe: (links: string, amount: string) => readonly [injected: string, healed: string]) {
  return ({ node, segments, amount = '' }: Fault) => describe(`${node} on ${segments.join(' and ')}`, amount);
}

function describeServer(describe: (server: string) => readonly [injected: string, healed: string]) {
  return ({ node, amount }: Fault) => describe(amount === undefined ? node : `port ${amount} of ${node}`);
}

/**
 * Defines a fault that shapes a node's outgoing traffic. `effectTemplate` completes "traffic from NODE on SEGMENT ...",
 * with `%` for the amount.
 */
function defineShapingFault(
  effectTemplate: string,
  definition: Required<Pick<FaultDefinition, 'summary' | 'amount' | 'netem'>> & Partial<FaultDefinition>,
): FaultDefinition {
  const describe = describeLinks((links, amount) => [
    `traffic from ${links} ${effectTemplate.replace('%', amount)}`,
    `traffic from ${links} is no longer shaped`,
  ]);
  return define({ ...definition, targetKind: 'links', describe });
}

const BITS_PER_UNIT: Readonly<Record<string, number>> = { bit: 1, kbit: 1e3, mbit: 1e6, gbit: 1e9 };

/** Each parser returns NaN for invalid text. */
const PARSERS = {
  duration: (text: string) => parseDuration(text) ?? Number.NaN,
  size: (text: string) => Number(/^\d+$/.exec(text)?.[0]),
  percentage: (text: string) => Number(/^(\d+(?:\.\d+)?)%$/.exec(text)?.[1]),
  rate: (text: string) => {
    const [, value, unit = ''] = /^(\d+)([kmg]?bit)$/.exec(text) ?? [];
    return Number(value) * Number(BITS_PER_UNIT[unit]);
  },
};

/** Defines a numeric fault parameter with an inclusive range. */
function defineRange(
  quantity: keyof typeof PARSERS,
  range: Record<'defaultValue' | 'min' | 'max', string>,
): FaultParameter {
  const { defaultValue, min, max } = range;
  const parse = PARSERS[quantity];
  return {
    expects: `a ${quantity} such as ${defaultValue} (${min} to ${max})`,
    defaultValue,
    isValid: (text) => parse(text) >= parse(min) && parse(text) <= parse(max),
  };
}

/** What `stall` and `bounce` have in common. short-faults.ts has their effects. */
const SHORT_FAULT: Partial<FaultDefinition> = {
  isOneShot: true,
  amount: defineRange('duration', { defaultValue: '1s', min: '1ms', max: '10s' }),
  validate({ kind, node }, lab) {
    const { kind: nodeKind, container } = getNode(lab, node);
    return nodeKind === 'client' || container ? `${kind} does not apply to a client or a custom container` : undefined;
  },
  maySkipGarpOnRecovery: () => true,
};

const TCP_PORT: FaultParameter = {
  placeholder: 'PORT',
  expects: 'a TCP port',
  isValid: (text) => PARSERS.size(text) >= 1 && PARSERS.size(text) <= 65_535,
};

const validateProxyServerPort: NonNullable<FaultDefinition['validate']> = ({ kind, node, amount }, lab) => {
  const hasProxyServers = canChangeProxyServers(lab) && getNode(lab, node).kind !== 'director';
  if (amount === undefined || hasProxyServers) return undefined;
  return `a port selects a server of HAProxy that is not on a director; use ${kind}:${node}`;
};

const validateTcpServer: NonNullable<FaultDefinition['validate']> = ({ kind, node }, { services }) =>
  services.some((s) => s.protocol === 'tcp' && s.realServers.some((r) => r.node === node))
    ? undefined
    : `${kind} only affects TCP, and "${node}" is not a real server of a TCP service`;

/** What `kill` and `stop` have in common: the node or the program exits, and is restarted. */
const EXIT = {
  targetKind: 'node or program',
  getServerEffect: (f) => (targetsEntireNode(f) ? 'silent' : 'refusing'),
  getSilentSegments: listSegmentsOfEntireNode,
  isHarmlessOnBackup: true,
  staysMaster: () => false,
  getNodeEffect: (f) => (targetsEntireNode(f) ? 'exited' : 'running'),
} satisfies Partial<FaultDefinition>;

/** The definition of every kind of fault. Each also needs an injector in `deploy/faults/injectors.ts`. */
export const faultDefinitions = {
  kill: define({
    ...EXIT,
    summary: 'power off the node, or send SIGKILL to the program',
    describe: (f) => [`${describeFaultTarget(f)} is killed`, `${describeFaultTarget(f)} is restarted`],
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'resign' }),
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent'),
  }),
  stop: define({
    ...EXIT,
    summary: 'shut down the node gracefully, or send SIGTERM to the program',
    describe: (f) => [`${describeFaultTarget(f)} is stopped`, `${describeFaultTarget(f)} is restarted`],
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'resign', dataPlane: 'resign' }),
    // On SIGTERM, ospfd and ospf6d flush their LSAs, and bgpd closes its sessions.
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'notified'),
  }),
  hang: define({
    targetKind: 'program',
    summary: 'suspend the program (SIGSTOP); NODE/kernel targets the guest kernel',
    describe: (f) => [`${describeFaultTarget(f)} hangs`, `${describeFaultTarget(f)} resumes`],
    // keepalived blocks on a hung data plane, so it goes silent instead of resigning.
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'stop' }),
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent-bfd-up'),
    getServerEffect: (f) => (targetsEntireNode(f) ? 'silent' : 'unresponsive'),
    getSilentSegments: listSegmentsOfEntireNode,
    isHarmlessOnBackup: true,
    // Client traffic can fill a hung kernel's receive queue, so that it never sees an advert from the other master.
    maySkipGarpOnRecovery: (f) => f.program === KERNEL_PROGRAM,
    getNodeEffect: (f) => (f.program === KERNEL_PROGRAM ? 'stalled' : 'running'),
  }),
  disable: define({
    targetKind: 'program',
    summary: 'kill the program, and keep scripts from starting it again',
    validate: ({ program = '' }) =>
      [KERNEL_PROGRAM, KEEPALIVED].includes(program) ? `disable does not apply to ${program}; use kill` : undefined,
    describe: (f) => [
      `${describeFaultTarget(f)} is killed and cannot restart`,
      `${describeFaultTarget(f)} is restarted`,
    ],
    getServerEffect: () => 'refusing',
    isHarmlessOnBackup: true,
    staysMaster: () => false,
  }),
  crash: define({
    targetKind: 'program',
    isOneShot: true,
    summary: 'send SIGKILL to a service of a blank node, and leave its restart to systemd',
    validate: ({ node }, lab) =>
      getNode(lab, node).isBlank
        ? undefined
        : `nothing restarts a program on "${node}", which is not a blank node; use kill`,
    describe: (f) => [`${describeFaultTarget(f)} crashes`, `${describeFaultTarget(f)} runs again`],
  }),
  'remove-dependency': define({
    targetKind: 'director',
    amount: {
      placeholder: 'PATH|ADDRESS',
      expects: 'an absolute path or an address',
      isValid: (t) => t.startsWith('/') || !!parseAddress(t),
    },
    summary: 'take a file, or the route to an address, away from the scripts of the director',
    describe: ({ node, amount }) => [`${node} loses ${amount}`, `${node} has ${amount} again`],
    isHarmlessOnBackup: true,
  }),
  write: define({
    targetKind: 'director',
    amount: { placeholder: 'PATH[:TEXT]', expects: 'an absolute path', isValid: (text) => text.startsWith('/') },
    summary: 'write a file that a script or track_file of the director reads',
    describe: ({ node, amount = '' }) => {
      const [path] = amount.split(':');
      return [`${path} is written on ${node}`, `${path} is restored on ${node}`];
    },
    isHarmlessOnBackup: true,
  }),
  pause: define({
    targetKind: 'node',
    summary: 'freeze the node and its kernel, as when a virtual machine is paused',
    describe: ({ node }) => [`${node} is paused`, `${node} is resumed`],
    getAdvertEffect: () => 'stop',
    getRoutingEffect: () => 'silent',
    getServerEffect: () => 'silent',
    getSilentSegments: listSegmentsOfEntireNode,
    isHarmlessOnBackup: true,
    // Client traffic can fill a frozen node's receive queue, so the other master's adverts may be dropped.
    maySkipGarpOnRecovery: () => true,
    getNodeEffect: () => 'stalled',
  }),
  stall: define({
    ...SHORT_FAULT,
    targetKind: 'node',
    summary: 'freeze the node for a moment, as when a virtual machine is migrated',
    describe: ({ node, amount }) => [`${node} stalls for ${amount}`, `${node} has stalled for ${amount}`],
  }),
  'cpu-limit': define({
    isErratic: true,
    targetKind: 'node',
    // The smallest CPU quota is 1 ms in each period of 100 ms.
    amount: defineRange('percentage', { defaultValue: '5%', min: '1%', max: '100%' }),
    summary: 'limit the node to a percentage of one CPU',
    describe: ({ node, amount }) => [`${node} is limited to ${amount} of a CPU`, `the CPU limit on ${node} is removed`],
    isHarmlessOnBackup: true,
    getNodeEffect: () => 'stalled',
  }),
  cut: define({
    targetKind: 'links',
    summary: 'take the link down in both directions',
    describe: describeLinks((links) => [`the link of ${links} is cut`, `the link of ${links} is restored`]),
    getAdvertEffect: getCarrierLossAdvertEffect,
    dropsPeerCarrier: true,
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    getSilentSegments: ({ segments }) => segments,
    isHarmlessOnBackup: true,
    maySkipGarpOnRecovery: (f, lab) => !noticesCut(lab, getNode(lab, f.node)),
    staysMaster: (f, lab) => !noticesCut(lab, getNode(lab, f.node)),
  }),
  bounce: define({
    ...SHORT_FAULT,
    targetKind: 'links',
    summary: 'take the link down for a moment, once',
    describe: describeLinks((links, amount) => [
      `the link of ${links} is down for ${amount}`,
      `the link of ${links} was down for ${amount}`,
    ]),
  }),
  'drop-egress': define({
    targetKind: 'links',
    summary: 'drop all traffic from the node; incoming traffic is unaffected',
    describe: describeLinks((links) => [`traffic from ${links} is dropped`, `traffic from ${links} is restored`]),
    getAdvertEffect: getBlockedLinkAdvertEffect,
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    getSilentSegments: ({ segments }) => segments,
    isHarmlessOnBackup: true,
    maySkipGarpOnRecovery: () => true,
  }),
  'drop-ingress': define({
    targetKind: 'links',
    summary: 'drop all traffic to the node; outgoing traffic is unaffected',
    describe: describeLinks((links) => [`traffic to ${links} is dropped`, `traffic to ${links} is restored`]),
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    maySkipGarpOnRecovery: () => true,
  }),
  flap: define({
    isErratic: true,
    targetKind: 'links',
    amount: defineRange('duration', { defaultValue: '500ms', min: '1ms', max: '1440m' }),
    summary: 'toggle the link down and up at the given interval',
    describe: describeLinks((links, amount) => [
      `the link of ${links} flaps every ${amount}`,
      `the link of ${links} stops flapping`,
    ]),
    maySkipGarpOnRecovery: () => true,
  }),
  partition: define({
    targetKind: 'pair',
    validate({ node, other = '' }, lab) {
      const segments = getNode(lab, node).interfaces.map((i) => i.segment);
      const mayBeBridged = lab.nodes.some((n) => n.devices.some((d) => d.kind === 'bridge'));
      if (mayBeBridged || getNode(lab, other).interfaces.some((i) => segments.includes(i.segment))) return undefined;
      return `"${node}" and "${other}" share no segment, and partition does not block routed traffic`;
    },
    summary: 'block traffic between two nodes; all other nodes can still reach both',
    describe: (f) => [`${f.node} and ${f.other} are partitioned`, `${f.node} and ${f.other} are reconnected`],
    getAdvertEffect: (f, vrrp) => {
      const pair = vrrp.members.filter((m) => [f.node, f.other].includes(m.node));
      // Two partitioned backups both still receive the master's adverts.
      return pair.length === 2 && getPreferredMasters(vrrp).some((m) => pair.includes(m)) ? 'split' : 'continue';
    },
    maySkipGarpOnRecovery: () => true,
  }),
  isolate: define({
    targetKind: 'director',
    validate: (_, { nodes }) =>
      nodes.some(({ kind }) => kind === 'realserver') ? undefined : 'isolate needs a node with `kind: realserver`',
    summary: 'drop all traffic from the director to the real servers; its links stay up',
    describe: ({ node }) => [`${node} is cut off from its servers`, `${node} reaches its servers again`],
    isHarmlessOnBackup: true,
  }),
  loss: define({
    isErratic: true,
    targetKind: 'links',
    amount: defineRange('percentage', { defaultValue: '10%', min: '0.0001%', max: '100%' }),
    summary: 'drop a percentage of the frames to and from the node',
    describe: describeLinks((links, amount) => [
      `${links} has ${amount} packet loss`,
      `${links} no longer has packet loss`,
    ]),
  }),
  mtu: define({
    targetKind: 'links',
    amount: defineRange('size', { defaultValue: '1400', min: '576', max: '9000' }),
    summary: 'drop packets of more bytes than this to and from the node, without an ICMP error',
    describe: describeLinks((links, amount) => [
      `${links} loses packets over ${amount} bytes`,
      `${links} no longer loses large packets`,
    ]),
  }),
  duplicate: defineShapingFault('has % of its frames duplicated', {
    summary: 'duplicate a percentage of the frames from the node',
    amount: defineRange('percentage', { defaultValue: '10%', min: '0.0001%', max: '100%' }),
    netem: (percentage) => `duplicate ${percentage}`,
  }),
  delay: defineShapingFault('is delayed by %', {
    // A request takes two round trips, and each can pass the node twice.
    getAddedLatencyMs: ({ amount = '' }) => 4 * PARSERS.duration(amount),
    summary: 'delay traffic from the node',
    // Older versions of tc pass the delay as 32-bit ticks, which overflow at 274 s.
    amount: defineRange('duration', { defaultValue: '50ms', min: '1ms', max: '4m' }),
    netem: (time) => `delay ${parseDuration(time)}ms`,
  }),
  rate: defineShapingFault('is limited to %', {
    isErratic: true,
    summary: "limit the node's outgoing bandwidth",
    // netem counts bytes per second, and treats 0 as unlimited.
    amount: defineRange('rate', { defaultValue: '1mbit', min: '8bit', max: '1000gbit' }),
    netem: (rate) => `rate ${rate}`,
  }),
  'arp-spoof': define({
    isErratic: true,
    targetKind: 'node',
    amount: {
      placeholder: 'ADDRESS',
      expects: 'the IPv4 address to claim',
      isValid: (t) => parseAddress(t)?.family === 4,
    },
    summary: "claim another node's address with gratuitous ARP",
    describe: ({ node, amount }) => [`${node} claims ${amount}`, `${node} no longer claims ${amount}`],
  }),
  'change-mac': define({
    targetKind: 'links',
    validate({ node }, lab) {
      const { kind, devices } = getNode(lab, node);
      if (kind === 'director' || kind === 'client')
        return `change-mac applies to servers and routers; "${node}" is a ${kind}`;
      return devices.some((device) => 'over' in device)
        ? `change-mac applies to plain interfaces; "${node}" has a bond, VLAN or bridge`
        : undefined;
    },
    summary: 'move a server or router to another MAC address and announce it, as a failover without a virtual MAC does',
    describe: describeLinks((links) => [`${links} moves to another MAC address`, `${links} has its MAC address again`]),
  }),
  drain: define({
    targetKind: 'server or routing director',
    appliesToBackends: true,
    amount: { ...TCP_PORT, isOptional: true },
    validate: validateProxyServerPort,
    summary:
      'give a server of LVS or HAProxy no new connections on any director, keeping open ones (PORT selects one of HAProxy); or route the traffic away from a director, with its `drain` command if it has one',
    describe: describeServer((server) => [`${server} is drained`, `${server} is returned to service`]),
    getRoutingEffect: () => 'notified',
    getServerEffect: () => 'draining',
  }),
  unhealthy: define({
    targetKind: 'server',
    appliesToBackends: true,
    amount: { ...TCP_PORT, isOptional: true },
    validate(fault, lab) {
      const { node, amount } = fault;
      if (amount !== undefined) return validateProxyServerPort(fault, lab);
      const services = lab.services.filter((s) => s.realServers.some((r) => r.node === node));
      if (getNode(lab, node).kind === 'director')
        return `"${node}" is a director, and would lose its own traffic with its health checks`;
      if (services.some(({ masquerades }) => masquerades))
        return `the health checks of "${node}" look like its masqueraded requests; use drain:${node}`;
      if (services.length === 0 || services.some(noticesSilence)) return undefined;
      return `"${node}" has no health check that needs a reply; use drain:${node}`;
    },
    summary:
      'make a server of LVS or HAProxy fail its health checks while it keeps serving (PORT selects one of HAProxy)',
    describe: describeServer((server) => [
      `${server} fails its health checks`,
      `${server} passes its health checks again`,
    ]),
    getServerEffect: () => 'silent',
  }),
  withdraw: define({
    targetKind: 'routing director',
    summary: "withdraw the director's VIPs from OSPF or BGP while it keeps running",
    describe: ({ node }) => [`${node} withdraws its VIPs`, `${node} announces its VIPs again`],
    getRoutingEffect: () => 'notified',
  }),
  reload: define({
    targetKind: 'program',
    validate({ node, program }, lab) {
      const { kind, programs = [], tableManager, routing } = getNode(lab, node);
      if (routing && findProgramByProcess(program ?? '')?.name === routing.program) return undefined;
      const canReload =
        program === KEEPALIVED ? kind === 'director' : programs.some((p) => p.name === program && p.configPaths);
      if (canReload || program === tableManager?.program) return undefined;
      return 'reload only applies to keepalived on a director, and to programs that have `reload`';
    },
    isOneShot: true,
    summary:
      'reload keepalived or a program; in a scenario, `with: FILE` gives keepalived or a proxy another configuration',
    describe({ node, program: process = '', configFile }) {
      const known = findProgramByProcess(process);
      const program = known?.role === 'router' ? known.title : process;
      if (!configFile) return [`${program} on ${node} is reloaded`, `${program} on ${node} is reloaded again`];
      const reloaded = `${program} on ${node} is reloaded with`;
      return [`${reloaded} ${configFile.path}`, `${reloaded} its original configuration`];
    },
    losslessReason: 'a reload must not interrupt the service',
    isHarmlessOnBackup: true,
  }),
  'restart-network': define({
    targetKind: 'node',
    isOneShot: true,
    summary: "take the node's interfaces down, and bring them up with only the addresses and routes of the lab file",
    describe: ({ node }) => [`the network of ${node} is restarted`, `the network of ${node} is left as it is`],
    getRepairBudget: getNetworkRestartBudget,
    validate(fault, lab) {
      const refusal = `cannot restart the network of "${fault.node}"`;
      if (getNode(lab, fault.node).container)
        return `${refusal} because it is a custom container, with routes that the lab does not know`;
      const program = getNodeDataPlane(lab, fault)?.program;
      return program && `${refusal} because ${program} drives its interfaces; use stop:${fault.node}/${program}`;
    },
  }),
  'delete-vip': define({
    targetKind: 'director',
    amount: { placeholder: 'VIP', expects: 'the VIP to delete', isValid: (text) => parseAddress(text) !== undefined },
    summary: 'delete a VIP from the director, as `ip address del` does',
    describe: ({ node, amount }) => [`${amount} is deleted from ${node}`, `${amount} is restored`],
    getRoutingEffect: (fault, domain, lab) =>
      getDriver(getNode(lab, fault.node)).announces === 'addresses' &&
      domain.services.every((name) => getAnyService(lab, name).vip === getDeletedVip(fault))
        ? 'notified'
        : 'unchanged',
    getRepairBudget: getReelectionBudget,
  }),
  // keepalived does not notice, so the director keeps its VIPs and routes.
  flush: define({
    targetKind: 'director',
    summary: "delete all services from the director's table, as `ipvsadm -C` does",
    describe: ({ node }) => [`the table of ${node} is flushed`, `the table of ${node} is restored`],
    healsByRestart: (fault, lab) => getNodeDataPlane(lab, fault) !== undefined,
    isHarmlessOnBackup: true,
  }),
  slow: define({
    getAddedLatencyMs: ({ amount = '' }) => PARSERS.duration(amount),
    targetKind: 'server',
    amount: defineRange('duration', { defaultValue: '200ms', min: '1ms', max: '1440m' }),
    summary: "delay the real server's responses by up to this long, by repeatedly suspending its programs",
    describe: ({ node, amount }) => [`${node} responds up to ${amount} late`, `${node} responds normally again`],
  }),
  reset: define({
    targetKind: 'server',
    validate: validateTcpServer,
    summary: 'make the real server refuse new connections and reset open ones',
    describe: ({ node }) => [`${node} resets connections`, `${node} accepts connections again`],
    getServerEffect: () => 'refusing',
  }),
  close: define({
    targetKind: 'node',
    amount: TCP_PORT,
    summary: 'make one TCP port refuse connections, while the other ports of its program stay open',
    describe: ({ node, amount }) => [`port ${amount} of ${node} is closed`, `port ${amount} of ${node} is open again`],
    getServerEffect: () => 'refusing',
  }),
  'drop-payload': define({
    targetKind: 'server',
    validate: validateTcpServer,
    summary: 'let connections to the real server open, but drop their data',
    describe: ({ node }) => [`${node} accepts connections but receives no data`, `${node} receives data again`],
    getServerEffect: () => 'unresponsive',
  }),
} as const;

declare module '../../core/model/step.ts' {
  interface FaultKinds extends Record<keyof typeof faultDefinitions, true> {}
}

export const FAULT_KINDS = Object.keys(faultDefinitions) as readonly (keyof typeof faultDefinitions)[];

/** Returns the segments on which no frame may leave the node of a fault. */
export function listSilentSegments(lab: Pick<Lab, 'nodes'>, fault: Fault): readonly string[] {
  return faultDefinitions[fault.kind].getSilentSegments(fault, getNode(lab, fault.node));
}

export function reloadsRoutingDaemon({ kind, program = '' }: Fault): boolean {
  return kind === 'reload' && findProgramByProcess(program)?.role === 'router';
}

export function reloadsProxy(fault: Fault): boolean {
  const { kind, program } = fault;
  return kind === 'reload' && program !== KEEPALIVED && !findTableManager(program) && !reloadsRoutingDaemon(fault);
}

/** UDP_CHECK treats silence as success (udp_check_thread in keepalived's check/check_udp.c). */
export function noticesSilence({ health }: VirtualService): boolean {
  return health !== undefined && health.probe.kind !== 'udp';
}

/** Only a guest kernel or a data plane can hide the loss of a link's carrier. */
function noticesCut(lab: Lab, node: LabNode): boolean {
  const hasDataPlane = node.driver && getDriver(node).dataPlane;
  const sharesKernel = ['auto', 'host'].includes(node.replacedKernel ?? node.kernel);
  return node.carrier || (sharesKernel && !hasDataPlane && !hasKernelRequirements(lab, node));
}
