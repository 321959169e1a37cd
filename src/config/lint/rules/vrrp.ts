import {
  findNodeByAddress,
  getAdvertFamily,
  getNode,
  getNodeVrrpInstances,
  getVrrpMember,
} from '../../../core/model/lookup.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance } from '../../../core/model/vrrp.ts';
import { parseAddress } from '../../../core/net/cidr.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { isDerivedConfig } from '../../../programs/common/line-markers.ts';
import {
  findLastStatement,
  findStatements,
  isKeywordEnabled,
  readStringArg,
} from '../../../programs/common/statements.ts';
import type { VrrpInstanceConfig } from '../../../programs/keepalived/config-model.ts';
import { type LintRules, locateKey } from '../rule.ts';

export const vrrpRules = {
  'equal-priorities': {
    title: 'directors with equal priorities',
    reason:
      'A backup preempts a running master only if its priority is higher. With equal priorities, the first master keeps the role; the higher address breaks the tie only between two masters (RFC 5798 §6.4.3). Backups with equal priorities take over simultaneously, and both announce the addresses.',
    fix: 'Give each director a different priority, unless it does not matter which one is master.',
    *checkInstance({ name, candidates: all }, { lab }) {
      // The lab has chosen the priority of a derived backup, and has none below 1 to choose.
      const candidates = all.filter(({ node }) => !isDerivedConfig(readFileText(getNode(lab, node).keepalived)));
      for (const [i, { node, priority, config, locate }] of candidates.entries()) {
        const previous = candidates[i - 1];
        const isHighest = candidates[0]?.priority === priority;
        const effect = isHighest ? 'whichever becomes master first keeps the role' : 'both take over at the same time';
        const weights = config && config.priority !== priority ? ", with their trackers' weights" : '';
        const message = `${previous?.node} and ${node} have priority ${priority} in ${name}${weights}: ${effect}`;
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
  'adverts-rejected': {
    title: "directors that reject each other's adverts",
    reason:
      "keepalived accepts adverts only from a director with the same virtual_router_id, version and (in version 2) auth_pass (vrrp_check_packet in keepalived's vrrp.c). Otherwise each director assumes it is alone, becomes master and claims the addresses.",
    fix: 'Use the same settings on every director of an instance.',
    *checkInstance({ name, vrrp, candidates: [best, ...backups] }) {
      const expected = listAdvertSettings(best?.config ?? vrrp, vrrp);
      for (const { node, config, locate } of backups) {
        const setting = listAdvertSettings(config ?? vrrp, vrrp).find(({ value }, i) => value !== expected[i]?.value);
        if (!setting) continue;
        const message = `${node} has a different ${setting.keyword} in ${name} than ${best?.node}: they reject each other's adverts, and both become master`;
        yield { at: locate(setting.keyword), message };
      }
    },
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

/** Lists what must match for directors to accept each other's adverts. */
function listAdvertSettings({ id, version, password = '' }: VrrpInstance | VrrpInstanceConfig, vrrp: VrrpInstance) {
  // keepalived automatically uses version 3 for IPv6, and only adverts of version 2 carry a password.
  const usedVersion = getAdvertFamily(vrrp) === 6 ? 3 : (version ?? 2);
  return [
    { keyword: 'virtual_router_id', value: id },
    { keyword: 'version', value: usedVersion },
    { keyword: 'authentication', value: usedVersion === 2 ? password : '' },
  ];
}
