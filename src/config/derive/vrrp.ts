import { toFact } from '../../core/model/facts.ts';
import type { InventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findEgressLink,
  findNodeByAddress,
  getAddressFamily,
  getLinkSegment,
  getNode,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { FileFinding } from '../../core/model/user-files.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance, type VrrpMember } from '../../core/model/vrrp.ts';
import { isInNetwork, isLinkLocal, toNetworkCidr } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import { type ConfiguredAddress, formatStatement } from '../../programs/common/statements.ts';
import type { TrackedItemConfig, TrackerConfig, VrrpInstanceConfig } from '../../programs/keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey, isTrackedInReverse } from '../../programs/keepalived/read-vrrp.ts';
import {
  findHighestPriorityMember,
  getInstanceDevice,
  type ImportedDirector,
  listTakeoverPrograms,
  type SharedVrrpInstance,
} from '../import/cluster.ts';
import { findInstanceObstacle } from '../import/obstacles.ts';
import { getLongestDelays, getScriptDelays, type TrackerDelays } from '../resolve/vrrp.ts';
import type { RawEntry } from '../schema/lab.ts';
import { type Definition, type DeriveContext, findDeviceSegment, isGuessedLink } from './context.ts';

/** RFC 3768 §5.2.2. */
const DEFAULT_MULTICAST_GROUP = '224.0.0.18';

/** The longest interval that a lab file has. No test lasts that long. */
const MAX_REFRESH_MS = 24 * 3_600_000;

/** Derives the VRRP instances. Those that a lab cannot model have an obstacle. */
export function deriveInstances(context: DeriveContext): readonly Definition<'vrrp'>[] {
  return context.cluster.sharedInstances.map((shared) => {
    const { name, instance } = shared;
    for (const description of describeDerivedBackup(shared, context))
      context.notes.invent(instance.location, { kind: 'setting', description });
    const obstacle =
      findInstanceObstacle(shared) ?? describeAbsentPeers(shared, context) ?? describeAbsentLink(shared, context);
    return {
      section: 'vrrp',
      name,
      subject: `instance ${name}`,
      location: instance.location,
      obstacle,
      value: buildInstance(shared, context),
    };
  });
}

function describeAbsentLink(
  { name, instance, members }: SharedVrrpInstance,
  context: DeriveContext,
): string | undefined {
  const [director, device] = [members[0]?.director, getInstanceDevice(instance)];
  const segment = findDeviceSegment(context, director, device) ?? context.file.vrrp?.[name]?.on;
  return segment === undefined ? `${director} has no interface ${device} in the lab` : undefined;
}

/** An instance whose unicast peers are all missing sends no adverts, because nothing replies to its ARP requests. */
function describeAbsentPeers({ instance, members }: SharedVrrpInstance, context: DeriveContext): string | undefined {
  const peers = instance.peers.map(({ address }) => address.text);
  if (members[1] || !peers[0] || peers.some((peer) => findNodeByAddress(context, peer))) return undefined;
  return `no director has the address of its peer ${formatList(peers)}; give that machine's files too`;
}

/** Finds the instances that one director of a cluster has alone. No fault is needed to show that they cannot fail over. */
export function findLoneInstances(context: DeriveContext): readonly FileFinding[] {
  const { cluster, accepted } = context;
  const { sharedInstances } = cluster;
  const hasPeers = (director: string | undefined) =>
    sharedInstances.some(({ members }) => members[1] && members.some((m) => m.director === director));
  return sharedInstances.flatMap((shared): FileFinding | [] => {
    const { name, instance, members } = shared;
    const [member, other] = members;
    const subject = `instance ${name}`;
    if (describeAbsentPeers(shared, context)) return [];
    if (other || !instance.vips[0] || !hasPeers(member?.director) || accepted.includes(subject)) return [];
    const actual = `only ${member?.director} has it, so ${instance.vips[0].address.text} cannot fail over; if that is intended, add \`untested: ["${subject}"]\` to the lab file`;
    const facts = [toFact('lone-instance', member?.director, instance.vips[0].address.text)];
    return { id: 'files.match', subject, verdict: 'failed', actual, facts };
  });
}

/** Notes the instances without VIPs that run a script on only some directors. The lab cannot see what it takes over. */
export function noteMissingTakeoverScripts({ cluster, notes }: DeriveContext): void {
  for (const {
    name,
    members,
    instance: { vips },
  } of cluster.sharedInstances) {
    const idle = members.filter((member) => listTakeoverPrograms(member).length === 0);
    if (vips.length > 0 || idle.length === members.length) continue;
    for (const { director, instance } of idle) {
      const text = `it has no virtual addresses, and unlike its peer, ${director} runs no script when it becomes master; the lab cannot tell whether clients need that`;
      notes.omit(instance.location, text, `instance ${name}`);
    }
  }
}

/** Notes the addresses of the directors' instances that a declared list of addresses leaves out. */
export function noteUndeclaredAddresses({ vrrp }: Lab, { cluster, notes }: DeriveContext): void {
  const tested = listVrrpAddresses({ vrrp });
  for (const { name, instance } of cluster.sharedInstances.filter((shared) => vrrp.some((v) => v.name === shared.name)))
    for (const { address, location } of instance.vips.filter((vip) => !tested.includes(vip.address.text)))
      notes.omit(location, `vrrp.${name}.addresses of the lab file lacks it`, `address ${address.text}`);
}

/** Notes the addresses that only a backup has. keepalived compares only those in adverts, so nothing else shows them. */
export function noteLoneExcludedAddresses({ cluster, notes }: DeriveContext): void {
  for (const { instance, members } of cluster.sharedInstances) {
    const common = instance.vips.map(({ address }) => address.text);
    for (const member of members)
      for (const { address, location } of member.instance.excludedVips) {
        if (common.includes(address.text) || isLinkLocal(address)) continue;
        const subject = `address ${address.text}`;
        const text = `${member.director} has ${address.text} while it is master, but not every director does`;
        const correction = `make the files agree, or add \`untested: ["${subject}"]\` to the lab file`;
        notes.omit(location, text, subject, correction);
      }
  }
}

/** Notes the VRRP addresses on which no proxy listens. One may be a gateway, but a whole family is more likely forgotten. */
export function noteUnservedAddresses(lab: Lab, { cluster, proxies, notes }: DeriveContext): void {
  const served = listServices(lab).map(({ vip }) => vip);
  if (proxies.length === 0 || served.length === 0) return;
  for (const { address, location } of cluster.vips) {
    if (served.includes(address.text) || address.text.startsWith('fe80:')) continue;
    const text = `requests to ${address.text}: the lab found no service there`;
    const hasFamily = served.some((vip) => getAddressFamily(vip) === address.family);
    if (hasFamily) notes.warn(location, text);
    else notes.omit(location, `${text}, or on any other IPv${address.family} address`, `address ${address.text}`);
  }
}

/** Finds the scripts that are tracked both ways. The default scenario cannot tell which of their results is the healthy one. */
export function findTwoWayScripts({ cluster, file }: DeriveContext): readonly FileFinding[] {
  const items = (file.scenario ? [] : cluster.directors).flatMap(({ config: { instances, trackers } }) => {
    const tracked = instances.flatMap((instance) => instance.tracked);
    const plainKeys = tracked.filter((item) => !isTrackedInReverse(item, trackers)).map(getTrackerKey);
    return tracked.filter((item) => isTrackedInReverse(item, trackers) && plainKeys.includes(getTrackerKey(item)));
  });
  return items.map(({ name, location }) => ({
    id: 'files.tested',
    subject: `script ${name}`,
    verdict: 'inconclusive',
    actual: `${formatConfigLocation(location)}: the default test does not support a script both with and without \`reverse\`; write a \`scenario\``,
    isFatal: true,
  }));
}

function buildInstance(shared: SharedVrrpInstance, context: DeriveContext): RawEntry<'vrrp'> {
  const { instance, members } = shared;
  const { vips, vmac } = instance;
  const device = getInstanceDevice(instance);
  const on = findDeviceSegment(context, members[0]?.director, device);
  // With mixed families, the first address determines the advert family only if the version is explicit.
  const isVersion3 = instance.version === 3 || vips[0]?.address.family === 6;
  // keepalived ignores nopreempt with state MASTER or priority 255, and preempt_delay with state MASTER.
  const preferred = findHighestPriorityMember(shared);
  const alwaysPreempts = preferred?.instance.startsAsMaster || preferred?.priority === VRRP_OWNER_PRIORITY;
  const { preempt, preemptDelayMs } = preferred?.instance ?? instance;
  const ipvlan = members.flatMap((m) =>
    m.instance.ipvlan === undefined ? [] : [[m.director, m.instance.ipvlan] as const],
  );
  const tracks = instance.tracked.flatMap((item) => buildTrack(item, shared, context) ?? []);
  const addresses = vips.map(({ address, prefix }) => [address.text, prefix] as const);
  return {
    on: on ?? context.file.vrrp?.[shared.name]?.on ?? '',
    id: instance.id,
    version: isVersion3 ? 3 : undefined,
    advert: instance.advertIntervalMs,
    password: isVersion3 ? undefined : instance.password,
    priorities: Object.fromEntries(members.map((m) => [m.director, m.priority])),
    addresses: [...new Map(addresses)].map(([text, prefix]) => (prefix === undefined ? text : `${text}/${prefix}`)),
    unicast: instance.peers.length > 0 || undefined,
    group: instance.peers[0] || instance.group === DEFAULT_MULTICAST_GROUP ? undefined : instance.group,
    preempt: alwaysPreempts ? undefined : preempt && (preemptDelayMs || undefined),
    startup: Math.max(...members.map((m) => m.instance.startupDelayMs)) || undefined,
    refresh: Math.min(instance.garpRefreshMs, MAX_REFRESH_MS) || undefined,
    sync: instance.sync
      ?.replaceAll(/[^A-Za-z0-9_-]/g, '_')
      .replace(/^(?![A-Za-z])/, 'G')
      .slice(0, 28),
    syncdaemon: instance.syncDaemon || undefined,
    vmac: vmac && (vmac === 'all' || 'xmit_base'),
    promote: (instance.promote && !vmac && !ipvlan[0]) || undefined,
    ipvlan: ipvlan[0] && Object.fromEntries(ipvlan),
    track: uniqueBy(tracks, (track) => track.segment ?? track),
  };
}

/** keepalived takes the first word of such a command for a program. It finds none, and disables the script with its weight. */
const SHELL_SYNTAX = /^\s*(\[\[|[({!])/;

type RawTrack = NonNullable<RawEntry<'vrrp'>['track']>[number];

function buildTrack(
  item: TrackedItemConfig,
  { members }: SharedVrrpInstance,
  context: DeriveContext,
): RawTrack | undefined {
  const trackers = members[0]?.config.trackers ?? new Map();
  // Weights do not affect an address owner.
  const weight =
    (!members.some((m) => m.priority === VRRP_OWNER_PRIORITY) && getTrackedWeight(item, trackers)) || undefined;
  if (item.kind === 'interface') {
    const segment = findDeviceSegment(context, members[0]?.director, item.name);
    const isShared = members.every((m) => getNode(context, m.director).interfaces.some((i) => i.segment === segment));
    return isShared ? { segment, weight } : undefined;
  }
  const script = trackers.get(getTrackerKey(item));
  if (script?.kind !== 'script' || SHELL_SYNTAX.test(script.target)) return undefined;
  return {
    script: script.target,
    interval: script.intervalMs || 1000,
    rise: script.rise || 1,
    fall: script.fall || 1,
    weight,
  };
}

/** Returns an instance with what each member's file says: its name there, the links of its adverts, and its trackers. */
export function withMemberSettings(vrrp: VrrpInstance, context: DeriveContext): VrrpInstance {
  const configured = context.cluster.sharedInstances.find(({ name }) => name === vrrp.name)?.members ?? [];
  const findConfig = ({ node }: VrrpMember) => configured.find(({ director }) => director === node)?.instance;
  const members = vrrp.members.map((member) => {
    const { name = vrrp.name, advertIntervalMs = 0, ignoresOwnLink } = findConfig(member) ?? {};
    return {
      ...member,
      ...(name !== vrrp.name && { instanceName: name }),
      ...(advertIntervalMs > vrrp.advertIntervalMs && { advertIntervalMs }),
      ...(ignoresOwnLink && { ignoresOwnLink }),
    };
  });
  const segments = vrrp.members.flatMap((member) => listAdvertSegments(vrrp, member, findConfig(member), context));
  const delays = configured.flatMap((member) => listTrackerDelays(member, vrrp));
  const customMac = configured[0]?.instance.customMac;
  const known = listVrrpAddresses({ vrrp: [vrrp] });
  const untestedAddresses = configured
    .flatMap(({ instance }) => instance.vips.map(({ address }) => address.text))
    .filter((address) => !known.includes(address));
  return {
    ...vrrp,
    members,
    ...(customMac && { customMac }),
    ...(untestedAddresses.length > 0 && { untestedAddresses }),
    ...(segments.some((segment) => segment !== vrrp.segment) && { advertSegments: [...new Set(segments)] }),
    ...getLongestDelays(delays),
  };
}

/** Returns an instance with the IDs of those that its directors run and the lab lacks. */
export function withUntestedIds(vrrp: VrrpInstance, lab: Lab, { cluster }: DeriveContext): VrrpInstance {
  // An instance that only the lab file has may stand for any of the others, whose ID is then wrong.
  if (!cluster.sharedInstances.some(({ name }) => name === vrrp.name)) return vrrp;
  const untestedIds = cluster.sharedInstances
    .filter(({ name }) => !lab.vrrp.some((tested) => tested.name === name))
    .map(({ instance }) => instance.id);
  return untestedIds.length > 0 ? { ...vrrp, untestedIds } : vrrp;
}

/** Returns an instance with the pauses that its members make between the announcements of their addresses. */
export function withAnnouncementPauses(vrrp: VrrpInstance, { cluster }: DeriveContext): VrrpInstance {
  const { members = [] } = cluster.sharedInstances.find(({ name }) => name === vrrp.name) ?? {};
  const announcementPauses = members
    .flatMap(({ instance }) => instance.announcementPauses)
    .map(({ statement, ...pause }) => ({
      ...pause,
      statement: formatStatement(statement),
      line: formatConfigLocation(statement.location),
    }));
  return announcementPauses.length > 0 ? { ...vrrp, announcementPauses } : vrrp;
}

/** Returns a director with the MAC addresses that its instances choose themselves. */
export function withVirtualMacs(node: LabNode, { config }: ImportedDirector): LabNode {
  const customMacs = config.instances.flatMap(({ customMac }) => customMac ?? []);
  return customMacs.length > 0 ? { ...node, customMacs } : node;
}

/** Unicast adverts follow the route to the peer, unless the instance names an interface (findings/keepalived-unicast-ignores-route.sh). */
function listAdvertSegments(
  { segment }: VrrpInstance,
  member: VrrpMember,
  config: VrrpInstanceConfig | undefined,
  context: DeriveContext,
): readonly string[] {
  if (!config || config.keywordLocations.has('interface')) return [segment];
  const node = getNode(context, member.node);
  const peers = config.peers.filter(({ address }) => !isLinkLocal(address));
  const links = peers.flatMap(({ address }) => findEgressLink(node, address.text) ?? []);
  if (links.length === 0) return [segment];
  return links.map((link) => (link.name !== member.device && getLinkSegment(node, link)) || segment);
}

/**
 * A BFD session comes up with three packets, and sends one a second until then (RFC 5880 §6.2, §6.8.3). After a one-way
 * outage, an Init state can expire just as the peer receives it (§6.8.4), and the handshake then begins again after two packets.
 * The session goes down after three missed ones, which is the usual multiplier and that of the lab's peers.
 */
function maxBfdDelayMs({ minRxMs }: { readonly minRxMs: number }): number {
  const [abortedPackets, handshakePackets] = [2, 3];
  return (abortedPackets + handshakePackets) * Math.max(1000, minRxMs);
}

/** Lists how long each tracker of a member can take to change state. Its scripts cannot be slower than those of the model. */
function listTrackerDelays(
  { instance, config }: SharedVrrpInstance['members'][number],
  vrrp: VrrpInstance,
): readonly TrackerDelays[] {
  const scripts = vrrp.track.filter((item) => 'script' in item);
  const isAsExpected = ({ intervalMs, fall }: TrackerConfig) =>
    scripts.length === 0 || scripts.some((script) => script.intervalMs === intervalMs && script.fall === fall);
  const trackers = instance.tracked.flatMap((item) => config.trackers.get(getTrackerKey(item)) ?? []);
  const bfdNames = instance.trackedBfd.map(({ tokens }) => tokens[0]);
  const sessions = config.bfdSessions.filter(({ name }) => bfdNames.includes(name));
  const fixedDelaysMs = [
    ...sessions.map(maxBfdDelayMs),
    ...instance.tracked.filter(({ kind, weight }) => kind === 'interface' && weight).map(() => 0),
    ...trackers.filter(({ kind }) => kind !== 'script').map(({ delayMs }) => delayMs),
  ];
  return [
    ...fixedDelaysMs.map((trackerDelayMs) => ({ trackerDelayMs })),
    ...trackers.filter((tracker) => tracker.kind === 'script' && isAsExpected(tracker)).map(getScriptDelays),
  ];
}

/** A derived backup takes over for every weight, so the lab cannot show that the real backup would not. */
function describeDerivedBackup({ instance, members }: SharedVrrpInstance, { cluster }: DeriveContext): string[] {
  const backup = members.find((m) => cluster.directors.some(({ name, derived }) => derived && name === m.director));
  const trackers = cluster.directors[0]?.config.trackers ?? new Map();
  if (!backup || !instance.tracked.some((item) => item.kind !== 'file' && getTrackedWeight(item, trackers))) return [];
  return [
    `${backup.director} has priority ${backup.priority}; if your backup's is lower, a tracker's weight may be too small to move the VIP`,
    ...(instance.startsAsMaster && !instance.preempt
      ? [`${backup.director} preempts; if your backup has nopreempt too, no tracker's weight can move the VIP`]
      : []),
  ];
}

/** Finds the VIPs that clients resolve on another link than the one on which keepalived announces them, because of a guess. */
export function findMisplacedVips(lab: Lab, context: DeriveContext): readonly InventedPart[] {
  return context.cluster.sharedInstances.flatMap(({ instance, members: [member] }) =>
    instance.vips.flatMap((vip): InventedPart | [] => {
      const { address, dev = getInstanceDevice(instance), location } = vip;
      const segment = lab.segments.find(({ subnets }) => subnets.some((subnet) => isInNetwork(address.text, subnet)));
      const own = findDeviceSegment(context, member?.director, dev);
      const isElsewhere = dev === 'lo' || (own !== undefined && own !== segment?.name);
      if (!segment || !member || !isElsewhere) return [];
      if (member.config.driver || !isGuessedLink(context.source, member.director, segment.name)) return [];
      return {
        kind: 'address',
        node: member.director,
        address: address.text,
        description: `lvslab's guess that ${address.text} (${formatConfigLocation(location)}) is reached by another link than ${dev}`,
        remedy: `run \`lab import\` and correct the links of ${member.director}`,
        ...(dev === 'lo' && describeLocalNetwork(lab, vip, member.director)),
        mayFail: 'cluster',
      };
    }),
  );
}

/**
 * An IPv4 address on lo makes its whole network local, unless a link has a longer route, and the lab has guessed that link's
 * prefix. See docs/known-behaviour/network-behaviour.md.
 */
function describeLocalNetwork({ services }: Lab, { address, prefix, location }: ConfiguredAddress, director: string) {
  if (address.family !== 4 || prefix === undefined) return undefined;
  const network = toNetworkCidr(address.text, prefix);
  const servers = services.flatMap(({ realServers }) => realServers).filter(({ node }) => node !== director);
  if (!servers.some((server) => isInNetwork(server.address, network))) return undefined;
  return {
    description: `${address.text}/${prefix} on lo (${formatConfigLocation(location)}), with which the master takes every address of ${network} for its own`,
    remedy: `write ${address.text}/32, or name the link on which clients resolve the VIP`,
  };
}

/** Finds the instances that the lab cannot test, although it needs their addresses as VIPs or as gateways. */
export function findNeededInstances(lab: Lab, { cluster, accepted }: DeriveContext): readonly InventedPart[] {
  const gateways = lab.nodes.flatMap(({ routes }) => routes.map(({ via }) => via));
  const needed = [...gateways, ...listServices(lab).map(({ vip }) => vip)];
  const known = listVrrpAddresses(lab);
  return cluster.sharedInstances.flatMap(({ name, instance }): InventedPart | [] => {
    const isModelled = lab.vrrp.some((vrrp) => vrrp.name === name);
    if (isModelled) return [];
    const vip = instance.vips.find(({ address }) => needed.includes(address.text) && !known.includes(address.text));
    if (!vip || accepted.includes(`instance ${name}`)) return [];
    const description = `instance ${name}, which has ${vip.address.text} and does not fit the lab's network`;
    return { kind: 'setting', description, mayFail: 'cluster' };
  });
}
