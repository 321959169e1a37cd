// Asks keepalived, and follows its adverts, if a VIP is on no director or on the wrong one.

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { ignoresCut, listDeadPeerLinks } from '../../cluster/faults/failovers.ts';
import { findFloatingAddress } from '../../core/model/cloud.ts';
import {
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getNode,
  getNodeAddresses,
  getVrrpMember,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { LogEvent } from '../../programs/common/log.ts';
import { findAddressClaims, findLoggedState } from '../analysis/directors.ts';
import type { Hop } from '../analysis/hops.ts';
import { MAX_TRANSIT_US, toHops } from '../analysis/hops.ts';
import { findOpenFailures, listCurrentEvents, parseLogLine } from '../analysis/logs.ts';
import { readMasterTransitions } from '../analysis/transitions.ts';
import { findAdvertSenders } from '../analysis/vrrp-sender.ts';
import type { Suspect } from './causes.ts';
import { askFilters } from './filters.ts';
import type { Incident } from './incident.ts';
import { findLinkLine, listAddresses } from './node-settings.ts';
import { askWithdrawal } from './sessions.ts';

function quoteLog(
  node: string,
  entries: readonly Pick<LogEvent, 'message' | 'subject' | 'name'>[],
): readonly Suspect[] {
  return entries.map(({ message, subject, name = '' }) => ({
    cause: 'vrrp-log',
    node,
    text: `keepalived reports "${message}"`,
    keywords: subject ? [`vrrp_${subject}`, name] : [],
  }));
}

/** Why has a request gone to a director that is not the one to serve it? */
export function askWrongDirector(
  incident: Incident,
  { frame: { dst, timeUs, segment }, from, to }: Hop,
): readonly Suspect[] {
  const { lab, recording, directors, target } = incident;
  if (target && findRoutingDomain(lab, target.name)) return incident.isDown(to) ? askWithdrawal(incident) : [];
  const vrrp = findVrrpInstanceByAddress(lab, dst);
  const [master] = vrrp
    ? findAdvertSenders(lab, vrrp, recording.packets({ endUs: timeUs - MAX_TRANSIT_US }, 'control'))
    : [];
  const owner = vrrp ? master?.node.name : directors.find((node) => node !== to && incident.hasAddress(node, dst));
  if (owner === undefined || owner === to) return incident.isDown(to) ? askElection(incident) : [];
  const route = incident.findRoute(from, dst) ?? '';
  const gateway = getNodeAddresses(getNode(lab, to)).find((address) => route.includes(` via ${address} `));
  if (gateway !== undefined) {
    const text = `the route to ${dst} leads to ${gateway}, ${to}'s own address, which does not move to ${owner}`;
    const assignment = { name: 'gateway', value: gateway };
    return [{ cause: 'route', node: from, destination: dst, text, keywords: [gateway], assignment }];
  }
  const gatewayInstance = lab.vrrp.find(({ addresses }) =>
    addresses.some(({ address }) => route.includes(` via ${address} `)),
  );
  const isGrouped = gatewayInstance?.sync !== undefined && gatewayInstance.sync === vrrp?.sync;
  if (vrrp && gatewayInstance && gatewayInstance !== vrrp && !isGrouped && incident.isFaulty(to)) {
    const text = `${gatewayInstance.name} has not failed over with ${vrrp.name}, so its clients still send to ${to}`;
    const hint = 'put the instances in a vrrp_sync_group (`sync` in a lab file)';
    return [{ cause: 'vrrp-sync', node: to, text, keywords: ['vrrp_instance', gatewayInstance.name], hint }];
  }
  // A routed address is on every director at once, and no neighbour resolves it.
  if (!vrrp && route.includes(' via ') && incident.hasAddress(to, dst)) return [];
  const claims = findAddressClaims(recording.packets({ startUs: incident.faultChangeUs }, 'control'), [dst]);
  const method = getAddressFamily(dst) === 4 ? 'gratuitous ARP' : 'neighbour advertisement';
  if (!vrrp && !toHops(recording, claims).some((claim) => claim.from === owner)) {
    const text = `${dst} was added without a ${method}, so its neighbours still send to ${to}`;
    return [{ cause: 'neighbour', node: owner, text }];
  }
  const cloudText = `${vrrp?.name} is master, but the cloud segment ${segment} still delivers ${dst} to ${to}`;
  const staleText = `the next hop for ${dst} is still ${to}, although ${owner} is master`;
  // After a partition, the master that keeps its role announces nothing.
  const hint = 'make the master repeat its announcement, as with a short `garp_master_refresh`';
  const stale: Suspect = findFloatingAddress(lab, dst)
    ? { cause: 'cloud', node: owner, text: cloudText }
    : { cause: 'neighbour', node: from, text: staleText, ...(incident.healedFault?.kind === 'partition' && { hint }) };
  return [
    ...incident.findSuspects([from], 'neighbour'),
    ...incident.findSuspects([to], 'duplicate-address'),
    ...askElection(incident),
    ...(stale.cause === 'neighbour' ? askDeviceWithoutArp(incident, owner, dst) : []),
    stale,
  ];
}

/** Is the VIP on a device such as tunl0, lo or dummy0? keepalived announces an address only on the device that has it. */
function askDeviceWithoutArp(incident: Incident, node: string, vip: string): readonly Suspect[] {
  const { lab, snapshots } = incident;
  const snapshot = snapshots.get(node);
  if (!snapshot || !findVrrpInstanceByAddress(lab, vip)) return [];
  const devices = listAddresses(snapshot).flatMap(({ address, device }) => (address === vip ? device : []));
  const [device] = devices;
  if (!device || !devices.every((name) => /\b(NOARP|LOOPBACK)\b/.test(findLinkLine(snapshot, name)))) return [];
  const method = getAddressFamily(vip) === 4 ? 'gratuitous ARP' : 'neighbour advertisement';
  const text = `${vip} is on ${device}, where keepalived cannot send a ${method}, so the neighbours still send to the old master`;
  const hint = `remove \`dev ${device}\`, so that the VIP is on the interface of its instance`;
  return [{ cause: 'neighbour', node, text, hint, keywords: [vip, `dev ${device}`] }];
}

/** Has the old master answered the new one's gratuitous ARP? Both send from the virtual MAC address, so the switch follows the last. */
export function askVirtualMac({ recording, instances, healedFault, faultChangeUs }: Incident): readonly Suspect[] {
  if (!healedFault) return [];
  const packets = recording.packets({ startUs: faultChangeUs }, 'control');
  const wasAnswered = ({ addresses }: VrrpInstance) =>
    packets.some(
      (p) =>
        p.kind === 'arp' &&
        p.op === 'reply' &&
        p.srcMac === p.dstMac &&
        addresses.some(({ address }) => address === p.sender),
    );
  return instances
    .filter((vrrp) => vrrp.vmac === 'xmit_base' && wasAnswered(vrrp))
    .map(({ name }) => ({
      cause: 'announcement',
      node: healedFault.node,
      text: `the old master of ${name} replied to the gratuitous ARP from the virtual MAC address, so the switch kept sending to it; with vmac_xmit_base, no advert corrects that`,
      keywords: ['vmac_xmit_base'],
      hint: 'set a short `garp_master_delay`, or `nopreempt`',
    }));
}

/** Does keepalived run the instance at all? */
function askIgnoredInstance(incident: Incident, vrrp: VrrpInstance, node: string): readonly Suspect[] {
  const findNameInFile = ({ name, members }: VrrpInstance) => {
    const member = members.find((one) => one.node === node);
    return member && (member.instanceName ?? name);
  };
  const name = findNameInFile(vrrp);
  const first = incident.lab.vrrp.find((other) => findNameInFile(other) === name);
  if (first?.name === vrrp.name) return [];
  if (!incident.readWarnings(node).some(({ duplicateInstance }) => duplicateInstance === name)) return [];
  const vips = vrrp.addresses.map(({ address }) => address);
  const text = `keepalived never adds ${formatList(vips)}, because an earlier vrrp_instance is named ${name} too`;
  return [{ cause: 'vrrp-log', node, text, keywords: vips.slice(0, 1) }];
}

function listLoggedMasters({ recording }: Incident, vrrp: VrrpInstance): readonly string[] {
  return getVrrpMemberNames(vrrp).filter((node) => findLoggedState(recording, vrrp, node) === 'MASTER');
}

/** Returns whether several directors are master of one instance, although no fault separates them. */
export function hasSeveralMasters(incident: Incident): boolean {
  return !incident.fault && incident.instances.some((vrrp) => listLoggedMasters(incident, vrrp).length > 1);
}

/** Why does an instance have no master, two masters or the wrong one? */
export function askElection(incident: Incident): readonly Suspect[] {
  return incident.instances.flatMap((vrrp) => {
    const members = getVrrpMemberNames(vrrp);
    const settings = incident.findSuspects(members, 'vrrp-advert');
    // Directors that differ from the lab file in the same way still agree with each other.
    const isShared = ({ text }: Suspect) => settings.filter((one) => one.text === text).length === members.length;
    // These settings decide which director is master, so they do not explain a VIP that none has.
    const hasHolder = vrrp.addresses.some(({ address }) => members.some((node) => incident.hasAddress(node, address)));
    const isRanking = ({ setting }: Suspect) => ['priority', 'nopreempt'].includes(setting?.keyword ?? '');
    // Neither does a tracker that the files lack.
    const isAbsent = ({ setting }: Suspect) => setting !== undefined && !setting.value;
    return [
      ...members.flatMap((node) => askIgnoredInstance(incident, vrrp, node)),
      ...askTrackers(incident, vrrp),
      ...incident.findSuspects(members, 'program', 'link'),
      ...settings.filter((suspect) => !isShared(suspect)),
      ...followAdverts(incident, vrrp),
      ...incident.findSuspects(members, 'vrrp-address'),
      ...incident.findSuspects(members, 'vrrp-tracking').filter((suspect) => hasHolder || !isAbsent(suspect)),
      ...incident.findSuspects(members, 'vrrp-priority').filter((suspect) => hasHolder || !isRanking(suspect)),
      ...members.filter((node) => !incident.isFaulty(node)).flatMap((node) => quoteObstacles(incident, node)),
    ];
  });
}

/** Has the backup left the election too, because the fault has taken the carrier from its end of a cable? */
export function askDirectCable({ lab, recording, fault, instances }: Incident): readonly Suspect[] {
  if (!fault) return [];
  return instances.flatMap((vrrp) =>
    vrrp.members.flatMap(({ node, device }): Suspect | [] => {
      const segments = listDeadPeerLinks(lab, fault, node);
      const link = getNode(lab, node).interfaces.find(({ segment }) => segments.includes(segment));
      if (!link || findLoggedState(recording, vrrp, node) !== 'FAULT') return [];
      const isAdvertLink = link.name === device;
      return {
        cause: 'vrrp-tracking',
        node,
        text: `${vrrp.name} goes to the FAULT state too, because ${link.name} is a direct cable to ${fault.node} and has lost its carrier`,
        keywords: isAdvertLink ? ['interface', link.name] : [link.name],
        hint: isAdvertLink ? 'send the adverts over a link that ends at a switch' : 'do not track that link',
      };
    }),
  );
}

/** Quotes what keeps a director from taking part in an election. */
function quoteObstacles(incident: Incident, node: string): readonly Suspect[] {
  const events = listCurrentEvents(KEEPALIVED, incident.readLog(node));
  const lastRejection = events.filter(({ kind }) => kind === 'rejected').slice(-1);
  return quoteLog(node, [
    ...lastRejection,
    ...findOpenFailures(events, 'script'),
    ...findOpenFailures(events, 'instance'),
  ]);
}

function followAdverts(incident: Incident, vrrp: VrrpInstance): readonly Suspect[] {
  const { lab, recording, healedFault, faultChangeUs } = incident;
  const members = getVrrpMemberNames(vrrp);
  const adverts = recording
    .packets({}, 'control')
    .filter((p) => p.kind === 'vrrp')
    .filter(({ id, segment }) => id === vrrp.id && segment === vrrp.segment);
  const isCloud = lab.segments.some(({ name, cloud }) => cloud && name === vrrp.segment);
  const senders = uniqueBy(toHops(recording, adverts), ({ from }) => from).flatMap(
    ({ frame, from: node }): readonly Suspect[] => {
      if (!members.includes(node)) {
        const text = `another VRRP instance uses virtual_router_id ${vrrp.id}, which ${vrrp.name} has too`;
        return [{ cause: 'vrrp-advert', node, text }];
      }
      const text = `${vrrp.name} sends its adverts by multicast, which the cloud segment ${vrrp.segment} does not deliver`;
      return isCloud && /^(01|33):/.test(frame.dstMac)
        ? [{ cause: 'cloud', node, text, hint: 'use unicast_peer' }]
        : [];
    },
  );
  const masters = listLoggedMasters(incident, vrrp);
  const packet = { kind: 'vrrp', dst: adverts.at(-1)?.dst ?? '224.0.0.18' } as const;
  const filters =
    masters.length > 1 ? masters.flatMap((node) => askFilters(incident, { node, task: 'accept', packet })) : [];
  const transitions = healedFault && !vrrp.preempt ? readMasterTransitions(recording, vrrp, faultChangeUs) : [];
  const early = transitions.filter(({ isUp, director }) => isUp && director === healedFault?.node);
  const text = `keepalived became master of ${vrrp.name} despite nopreempt, because no advert reached it in time after its return`;
  return [
    ...senders,
    ...filters,
    ...early.map(({ director }): Suspect => ({ cause: 'vrrp-log', node: director, text })),
  ];
}

/** What keeps a backup from taking over? A program that it has stopped does so only if its keepalived reports a failure. */
function askBackup(incident: Incident, node: string): readonly Suspect[] {
  const obstacles = quoteObstacles(incident, node);
  const programs = incident.findSuspects([node], 'program');
  const relevant = programs.filter(({ text }) => obstacles.length > 0 || text.startsWith(`${KEEPALIVED} `));
  return [...relevant, ...obstacles];
}

/** Why is the director that a fault has broken still the only master? */
export function askTrackers(incident: Incident, vrrp: VrrpInstance): readonly Suspect[] {
  const { lab, recording } = incident;
  const packets = recording.packets({ startUs: recording.nowUs - 2000 * vrrp.advertIntervalMs });
  const [master, rival] = findAdvertSenders(lab, vrrp, packets);
  const node = master?.node.name ?? '';
  const fault = incident.findFault(node);
  const backup = vrrp.members.find((member) => member.node !== node);
  if (!master || rival || !fault || !backup || !incident.isDown(node)) return [];
  const { priority } = master.newest;
  const suspect = {
    cause: 'vrrp-tracking',
    node,
    evidence: `${node} still sends adverts for ${vrrp.name} with priority ${priority}`,
  } as const;
  const warnings = incident.readWarnings(node).filter((one) => one.concernsTracker ?? one.unexecutableScript);
  const reported = [...quoteLog(node, warnings)];
  if (!incident.isFaulty(backup.node)) reported.push(...askBackup(incident, backup.node));
  reported.push(...incident.findSuspects([node], 'vrrp-tracking'));
  if (priority >= getVrrpMember(vrrp, node).priority) {
    const isTooEarly = incident.fault && recording.nowUs - incident.faultChangeUs < 1000 * (vrrp.trackerDelayMs ?? 0);
    if (isTooEarly) return reported;
    const unaffected = lab.vrrp.find((one) => ignoresCut(one, fault));
    if (unaffected) {
      const text = `dont_track_primary makes ${unaffected.name} stay master when it loses its link`;
      const hint = 'remove it from each instance whose link the clients or the servers need';
      return [...reported, { cause: 'vrrp-tracking', node, text, keywords: ['dont_track_primary'], hint }];
    }
    const text = `no track_script, track_interface or vrrp_sync_group of ${vrrp.name} reacts when ${faultDefinitions[fault.kind].describe(fault)[0]}`;
    const keywords = vrrp.trackerDelayMs ? ['vrrp_script'] : ['vrrp_instance', vrrp.name];
    const hint = `name a vrrp_script that checks ${fault.program} in the track_script block of ${vrrp.name}`;
    const lacksTracker = fault.program !== undefined && !vrrp.trackerDelayMs && reported.length === 0;
    return [...reported, { ...suspect, text, keywords, ...(lacksTracker && { hint }) }];
  }
  const hint = 'without a weight, a failed tracker always moves the VIP';
  if (priority < backup.priority) {
    const text = `${vrrp.name} does not preempt, although the track weight has lowered the priority of ${node} to ${priority}`;
    return [...reported, { ...suspect, node: backup.node, text, keywords: ['preempt'], hint }];
  }
  const text = `the track weight lowers the priority to ${priority}, which is not below the ${backup.priority} of ${backup.node}`;
  return [...reported, { ...suspect, text, keywords: ['weight '], hint }];
}

/** Has a tracker taken longer than its timers to notice a hung program? */
export function askHungScript({ recording, fault, faultChangeUs }: Incident, vrrp: VrrpInstance): readonly Suspect[] {
  if (!fault) return [];
  const lines = recording.logs(fault.node, faultChangeUs);
  const line = lines.find(({ text }) => parseLogLine(KEEPALIVED, text)?.kind === 'hung');
  const delayMs = ((line?.timeUs ?? 0) - faultChangeUs) / 1000;
  if (!line || delayMs <= (vrrp.trackerDelayMs ?? Infinity)) return [];
  const name = parseLogLine(KEEPALIVED, line.text)?.name ?? '';
  const text = `the tracked script ${name} noticed the hung ${fault.program} only after ${formatMs(delayMs)}`;
  return [{ cause: 'vrrp-tracking', node: fault.node, text, keywords: ['vrrp_script', name] }];
}
