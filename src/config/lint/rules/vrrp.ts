// Rules about VRRP elections, the addresses that they move, and BFD.

import { getPossibleSuccessors, predictFailovers } from '../../../cluster/faults/failovers.ts';
import { listDeclaredPorts } from '../../../core/model/derived-services.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findEgressLink,
  findNodeByAddress,
  getAddressFamily,
  getForwardingMode,
  getNode,
  getNodeVrrpInstances,
  getVrrpMember,
  hasAddress,
  isIpvsSysctlEnabled,
  isPointToPoint,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { DETERMINISTIC_SCHEDULERS } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { isSelected } from '../../../core/model/step.ts';
import { masterDownIntervalMs, VRRP_OWNER_PRIORITY } from '../../../core/model/vrrp.ts';
import { modes } from '../../../core/modes/index.ts';
import { parseAddress } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import {
  findLastStatement,
  findStatements,
  isKeywordEnabled,
  readStringArg,
} from '../../../programs/common/statements.ts';
import { isVipUnmanaged } from '../../../programs/keepalived/config-model.ts';
import { getStepPath } from '../../source.ts';
import { compareAdverts } from '../elections.ts';
import { type ElectionCandidate, forwardsInKernel, type LintRules, locateKey, locateValue } from '../rule.ts';

export const vrrpRules = {
  'equal-priorities': {
    title: 'directors with equal priorities',
    reason:
      'A backup preempts a running master only if its priority is higher. With equal priorities, the first master keeps the role; the higher address breaks the tie only between two masters (RFC 5798 §6.4.3). Backups with equal priorities take over simultaneously, and both announce the addresses.',
    fix: 'Give each director a different priority, unless it does not matter which one is master.',
    *checkInstance({ name, candidates }) {
      for (const [i, { node, priority, locate }] of candidates.entries()) {
        const previous = candidates[i - 1];
        const isHighest = candidates[0]?.priority === priority;
        const effect = isHighest ? 'whichever becomes master first keeps the role' : 'both take over at the same time';
        const message = `${previous?.node} and ${node} have priority ${priority} in ${name}: ${effect}`;
        if (previous?.priority === priority) yield { at: locate('priority'), message };
      }
    },
  },
  'track-weight': {
    title: 'a track weight too small to cause a failover',
    reason:
      "When a tracked item fails, the master's priority drops by its weight. A backup takes over only if the result is below its own priority (keepalived.conf(5), vrrp_script and track_interface).",
    fix: 'Make the weight larger than the difference between the priorities, or remove it so that the instance enters the FAULT state.',
    *checkInstance({ name, candidates: [best, next] }) {
      if (!best || !next) return;
      for (const { label, priorityDrop, location } of best.weightedTracks) {
        const message = `a failure of ${label} lowers ${best.node}'s priority in ${name} by ${priorityDrop}, from ${best.priority} to ${best.priority - priorityDrop}, which is not below ${next.node}'s ${next.priority}: there is no failover`;
        if (best.priority - priorityDrop >= next.priority) yield { at: location, message };
      }
    },
  },
  'tracked-peer-link': {
    title: 'a direct link between two directors that both depend on',
    reason:
      'When two directors are connected back to back, both lose carrier if either loses power or the link breaks. An instance that runs on that link, or tracks it without a weight, enters the FAULT state on both (keepalived.conf(5), track_interface), so neither has the addresses.',
    fix: "Put a switch between the directors, or run the instance on the clients' segment. Track the link with a weight, or not at all.",
    *checkInstance({ vrrp: { name, segment, members, track } }, { lab }) {
      const names = members.map((m) => m.node);
      const describe = (link: string) =>
        `only ${names.join(' and ')} are on ${link}: if one goes down, the other loses carrier and ${name} has no master`;
      if (isPointToPoint(lab, segment, names))
        yield { at: locateValue('vrrp', name, 'on'), message: describe(segment) };
      for (const [i, item] of track.entries())
        if ('segment' in item && item.weight === 0 && isPointToPoint(lab, item.segment, names))
          yield { at: locateValue('vrrp', name, 'track', i), message: describe(item.segment) };
    },
  },
  'nopreempt-weight': {
    title: 'a track weight combined with nopreempt',
    reason:
      "With nopreempt (`preempt: false`), a backup never takes over from a running master, however low the master's priority falls. A weight therefore has no effect (keepalived.conf(5), nopreempt).",
    fix: 'Remove the weight so that the master enters the FAULT state and steps down, or enable preemption.',
    *checkInstance({ name, candidates: [best, ...others] }) {
      if (!best || others.length === 0 || others.some((o) => o.preempt)) return;
      const backups = others.map((o) => o.node).join(' and ');
      for (const { label, location: at } of best.weightedTracks)
        yield { at, message: `${backups} cannot preempt in ${name}: ${best.node} stays master when ${label} fails` };
    },
  },
  'nopreempt-master': {
    title: 'nopreempt with state MASTER',
    reason:
      'keepalived logs a message and ignores nopreempt if the instance starts with state MASTER. The director takes the addresses back as soon as it recovers (keepalived.conf(5), nopreempt).',
    fix: 'Use state BACKUP on every director; the priority determines the initial master.',
    *checkInstance({ name, candidates }) {
      for (const { node, config, preempt, locate } of candidates) {
        const message = `${node} starts ${name} with state MASTER, so nopreempt has no effect: it preempts when it returns`;
        if (config?.startsAsMaster && !preempt) yield { at: locate('nopreempt'), message };
      }
    },
  },
  'preempt-delay': {
    title: 'a track weight combined with preempt_delay',
    reason:
      "preempt_delay (`preempt: 30s`) delays every preemption, even when the master's priority has dropped because a tracked item failed.",
    fix: 'Remove the weight so that the master enters the FAULT state and steps down. Alternatively, delay failback with `startup` for a restarted director and `rise` for a track script.',
    *checkInstance({ vrrp: { name, members, preemptDelayMs, track } }) {
      if (preemptDelayMs <= 0 || members.length < 2) return;
      const message = `when this tracked item fails, the next director of ${name} still waits ${formatMs(preemptDelayMs)} before it takes over`;
      for (const [i, { weight }] of track.entries())
        if (weight !== 0) yield { at: locateValue('vrrp', name, 'track', i), message };
    },
  },
  'advert-interval-mismatch': {
    title: 'mismatched advert intervals',
    reason:
      "In VRRP version 2, a director discards adverts whose interval differs from its own (RFC 3768 §7.1), so both become master. In version 3, a backup adopts the master's interval (RFC 5798 §6.4.2), so the failover time depends on which director is master. Until it receives an advert, it uses its own interval, so a much faster backup can take the VIP whenever it starts or reloads.",
    fix: 'Use the same advert_int on every director of an instance.',
    *checkInstance({ name, candidates: [best, ...backups] }) {
      for (const backup of backups) {
        if (!best || backup.advertIntervalMs === best.advertIntervalMs) continue;
        const message = `${backup.node} sends ${name} adverts every ${formatMs(backup.advertIntervalMs)}, but ${best.node} every ${formatMs(best.advertIntervalMs)}: ${describeEffect(backup, best.advertIntervalMs)}`;
        yield { at: backup.locate('advert_int'), message };
      }
    },
  },
  'adverts-rejected': {
    title: "directors that reject each other's adverts",
    reason:
      "keepalived accepts adverts only from a director with the same virtual_router_id, version and (in version 2) auth_pass, and only if all directors use unicast or all use the same multicast group (vrrp_check_packet in keepalived's vrrp.c). Otherwise each director assumes it is alone, becomes master and claims the addresses.",
    fix: "Use the same settings on every director of an instance, and list the other directors' addresses in unicast_peer.",
    checkInstance: ({ name, candidates: [best, ...backups] }, { lab }) =>
      backups.flatMap((backup) => (best && findAdvertMismatch(lab, name, best, backup)) ?? []),
  },
  'vip-dropped': {
    title: 'a VIP whose packets keepalived drops',
    reason:
      'With `vrrp_strict` or `no_accept`, the master installs nftables or iptables rules that drop packets to the virtual addresses. It does not respond to pings or clients, and forwards nothing (keepalived.conf(5), accept).',
    fix: 'Remove vrrp_strict, or add accept to the instance.',
    isKernelOnly: true,
    *checkConfig({ node, instances }) {
      // The address owner always accepts packets for its addresses (RFC 5798 §5.2.4).
      for (const { name, noAcceptLocation: at, priority } of instances)
        if (at && priority !== VRRP_OWNER_PRIORITY)
          yield { at, message: `${node.name} drops packets to the addresses of ${name} while it is master` };
    },
  },
  'vip-unmanaged': {
    title: 'a service on an address that no VRRP instance manages',
    reason:
      'A virtual_server only fills the IPVS table. Unless the director also has its address, nothing replies to ARP for it, and it does not move in a failover (keepalived.conf(5), virtual_ipaddress).',
    fix: 'Add the address to the virtual_ipaddress block of an instance, or move the service to one of its addresses.',
    *checkConfig({ node, ...config }) {
      for (const { vip, location: at } of config.services.filter((service) => isVipUnmanaged(config, service)))
        if (!hasAddress(node, vip.text))
          yield { at, message: `no instance of ${node.name} manages ${vip.text}, the address of this service` };
    },
  },
  'vip-as-source': {
    title: 'an IPv6 VIP that the master uses as its source address',
    reason:
      'A node uses its most recently added IPv6 address as the source for that subnet, unless the address is deprecated. keepalived automatically deprecates only /128 VIPs (keepalived.conf(5), preferred_lft), so the master sends health checks from the VIP. In dr and tun modes the real servers also have that address and reply to themselves, so the master removes them all.',
    fix: 'Omit the prefix length from the VIP, or add `preferred_lft 0` after it.',
    isKernelOnly: true,
    *checkConfig({ node, instances }, { lab }) {
      // Health checks do not leave through a vmac or IPvlan device.
      for (const { vips, device } of instances.filter(({ vmac, ipvlan }) => !vmac && !ipvlan))
        for (const { address, dev = device, location, usableAsSource } of vips) {
          if (address.family !== 6 || !usableAsSource) continue;
          const server = lab.services
            .filter((s) => s.vip === address.text && s.health)
            .flatMap((s) => s.realServers.filter((r) => modes[getForwardingMode(s, r)].forwardingPath.target === 'vip'))
            .filter((r) => r.node !== node.name && getAddressFamily(r.address) === 6)
            .find((r) => findEgressLink(node, r.address)?.name === dev)?.node;
          const message = `as master, ${node.name} checks ${server} from ${address.text}, which ${server} also has: the replies never reach the director`;
          if (server) yield { at: location, message };
        }
    },
  },
  unsynced: {
    title: 'connections that are not synchronized between directors',
    reason:
      'A director knows only the connections it scheduled. Unless the sync daemon replicates them (ipvsadm(8), --start-daemon), the new master resets established connections after a failover, and persistent clients may reach a different real server. Without the daemon, connections survive only with a hashing scheduler and `net.ipv4.vs.sloppy_tcp: 1` (ipvs-sysctl.rst).',
    fix: 'Set `syncdaemon: true` on the VRRP instance (supported by IPVS but not DPVS), or expect connections to break.',
    *checkLab({ lab }) {
      if (lab.vrrp.some((v) => v.syncDaemon)) return;
      for (const step of lab.scenario) {
        if (step.kind !== 'fault') continue;
        const service = lab.services.find((s) => isSelected(step, s));
        const survives = step.flow === 'survives';
        if (!service || !(survives || (step.expectsSameServer && service.persistence))) continue;
        const successors = predictFailovers(lab, step.faults[0])
          .filter((m) => m.vrrp.addresses.some((a) => a.address === service.vip))
          .flatMap(getPossibleSuccessors)
          .filter((d) => !canAdoptConnections(d, service));
        const expectation = survives ? 'established connections survive' : 'clients keep their real servers after';
        const message = `${expectation} ${step.faults[0].text} only if connection state is replicated to ${successors.map((d) => d.name).join(' and ')}, but ${successors.some(forwardsInKernel) ? 'no sync daemon runs' : 'DPVS cannot do that'}`;
        if (successors[0]) yield { at: [...getStepPath(step), 'fault', survives ? 'flow' : 'sticky'], message };
      }
    },
  },
  'owner-startup-delay': {
    title: 'a startup delay that the address owner skips',
    reason:
      'In keepalived 2.3.3, an instance with priority 255 that tracks a script becomes master as soon as the script succeeds, without waiting for vrrp_startup_delay (`startup`). Version 2.4.3 waits.',
    fix: 'Use a priority of 254 or less, or upgrade keepalived.',
    isUpstreamOnly: true,
    *checkNode(node, { lab, configs }) {
      const describe = (name: string) =>
        `${node.name} has priority 255 in ${name} and tracks a script, so keepalived 2.3.3 skips the startup delay`;
      for (const { name, priority, startupDelayMs, tracked, location } of configs.get(node.name)?.instances ?? [])
        if (priority === VRRP_OWNER_PRIORITY && startupDelayMs > 0 && tracked.some(({ kind }) => kind === 'script'))
          yield { at: location, message: describe(name) };
      for (const vrrp of configs.has(node.name) ? [] : getNodeVrrpInstances(lab, node)) {
        const isOwner = getVrrpMember(vrrp, node.name).priority === VRRP_OWNER_PRIORITY;
        if (isOwner && vrrp.startupDelayMs > 0 && vrrp.track.some((t) => 'script' in t))
          yield { at: locateKey('vrrp', vrrp.name, 'priorities', node.name), message: describe(vrrp.name) };
      }
    },
  },
  'proxy-flow-survives': {
    title: 'connections to a proxy that are expected to survive a failover',
    reason:
      'A connection to HAProxy, nginx or any other program ends in a socket on that director. The new master has no such socket and resets it. The sync daemon does not help, because it copies only the entries of IPVS (ipvsadm(8), --start-daemon).',
    fix: 'Expect `flow: breaks`, and make the clients reconnect.',
    *checkLab({ lab }) {
      for (const step of lab.scenario) {
        if (step.kind !== 'fault' || step.flow !== 'survives') continue;
        const [fault] = step.faults;
        const movedVips = predictFailovers(lab, fault).flatMap(({ vrrp }) => vrrp.addresses.map((a) => a.address));
        const service = lab.blackBoxServices
          ?.filter((s) => isSelected(step, s) && movedVips.includes(s.vip) && s.protocol === 'tcp')
          .find((s) => listDeclaredPorts(lab, s.vip).some((own) => own.port === s.port && own.protocol === 'tcp'));
        const message = `the connections of ${service?.name} end in a program on ${fault.node}, so they cannot survive ${fault.text}: clients must reconnect`;
        if (service) yield { at: [...getStepPath(step), 'fault', 'flow'], message };
      }
    },
  },
  'bfd-multihop': {
    title: 'multihop BFD that accepts no hops',
    reason:
      'keepalived discards a BFD packet whose TTL has dropped by more than `max_hops`, which defaults to 0 (keepalived.conf(5)). In version 2.3.3, `multihop` does not change that, so a session across a router never comes up.',
    fix: 'Set `max_hops` to the number of routers between the two ends.',
    isUpstreamOnly: true,
    *checkConfig({ tree }) {
      for (const { tokens, block = [] } of findStatements(tree, 'bfd_instance')) {
        if (!isKeywordEnabled(block, 'multihop') || (readStringArg(block, 'max_hops') ?? '0') !== '0') continue;
        const message = `without max_hops, ${tokens[1]} discards every packet that has passed a router, and stays down`;
        for (const { location } of findStatements(block, 'multihop')) yield { at: location, message };
      }
    },
  },
  'bfd-hop-limit': {
    title: 'IPv6 BFD with a hop limit that routers reject',
    reason:
      'Single-hop BFD requires a hop limit of 255 (RFC 5881 §5). Over IPv6, keepalived 2.3.3 sends 64 by default, and the session stays down with FRR and BIRD.',
    fix: 'Add `hoplimit 255` to the bfd_instance. If the neighbour is keepalived too, change both ends or neither.',
    isUpstreamOnly: true,
    *checkConfig({ tree }, { lab }) {
      for (const { tokens, block = [] } of findStatements(tree, 'bfd_instance')) {
        const neighbour = findLastStatement(block, 'neighbor_ip', 'neighbour_ip');
        const address = parseAddress(neighbour?.tokens[1] ?? '');
        const hopLimit = readStringArg(block, 'hoplimit', 'ttl') ?? '64';
        if (!neighbour || address?.family !== 6 || isKeywordEnabled(block, 'multihop') || hopLimit === '255') continue;
        const message = `${tokens[1]} sends hop limit ${hopLimit}, but FRR and BIRD accept only 255`;
        // The keepalived of another director accepts the hop limit that it sends itself.
        if (findNodeByAddress(lab, address.text)?.kind !== 'director') yield { at: neighbour.location, message };
      }
    },
  },
} satisfies LintRules;

function describeEffect(backup: ElectionCandidate, masterIntervalMs: number): string {
  if (backup.version === 2) return "they discard each other's adverts, and both become master";
  return masterDownIntervalMs(backup, backup.priority) < masterIntervalMs
    ? `${backup.node} can time out between two adverts and take the VIP when it starts or reloads`
    : 'the failover time depends on which one is master';
}

/** Finds the first reason why one of two directors does not accept or receive the other's adverts. */
function findAdvertMismatch(lab: Lab, name: string, best: ElectionCandidate, backup: ElectionCandidate) {
  const effect = "they reject each other's adverts, and both become master";
  const directions = [
    [best, backup],
    [backup, best],
  ] as const;
  for (const [from, to] of directions) {
    // A password is among the advert settings.
    const method = from.config?.authentication;
    const isOneSided = (method === 'auth_hmac' || method === 'AH') && method !== to.config?.authentication;
    const message = `${from.node} uses ${method} in ${name}, but ${to.node} does not: ${effect}`;
    if (isOneSided) return { at: from.locate(), message };
  }
  for (const { label, at, values } of compareAdverts(backup, best)) {
    const detail = values ? ` (${values.actual}, not ${values.expected})` : '';
    return { at, message: `${backup.node} has a different ${label} in ${name} than ${best.node}${detail}: ${effect}` };
  }
  for (const [from, to] of directions) {
    const receiver = getNode(lab, to.node);
    // Generated configurations always list the correct peers, and a setup script may add more addresses.
    const peers = from.config?.peers.map(({ address }) => address.text) ?? [];
    if (!peers[0] || receiver.setup || receiver.manual || peers.some((peer) => hasAddress(receiver, peer))) continue;
    const message = `${from.node} sends ${name} adverts to ${peers.join(' and ')}, not to an address of ${to.node}: ${to.node} receives none and also becomes master`;
    return { at: from.locate('unicast_peer'), message };
  }
  return undefined;
}

/** Returns whether a director can forward connections it has no entry for. Assumed true with a custom configuration. */
function canAdoptConnections(director: LabNode, service: VirtualService): boolean {
  if (director.setup !== undefined || director.keepalived !== undefined || director.manual) return true;
  // IPVS schedules any unknown datagram, but by default only SYN packets for TCP.
  const schedulesMidFlow = service.protocol === 'udp' || isIpvsSysctlEnabled(director, 'sloppy_tcp');
  return schedulesMidFlow && (DETERMINISTIC_SCHEDULERS.includes(service.scheduler) || service.realServers.length === 1);
}
