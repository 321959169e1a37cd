// One model of a director's VRRP settings, which is read from its keepalived.conf or from the lab file.

import type { Lab } from '../../core/model/lab.ts';
import { getAdvertFamily } from '../../core/model/lookup.ts';
import type { VrrpInstance, VrrpMember } from '../../core/model/vrrp.ts';
import type { DirectorConfig, TrackedItemConfig, VrrpInstanceConfig } from '../../programs/keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey } from '../../programs/keepalived/read-vrrp.ts';
import { getEffectivePriority } from '../resolve/vrrp.ts';
import {
  type ElectionCandidate,
  type LintLocation,
  type LintSubject,
  locateKey,
  locateValue,
  type VrrpElection,
} from './rule.ts';

/** Returns one election per VRRP instance. */
export function getVrrpElections(lab: Lab, configs: LintSubject['configs']): readonly VrrpElection[] {
  return lab.vrrp.map((vrrp) => {
    const candidates = vrrp.members.map((member) => {
      const config = configs.get(member.node);
      const instance = config?.instances.find(({ name }) => name === (member.instanceName ?? vrrp.name));
      return config && instance ? readConfigCandidate(member.node, instance, config) : readLabCandidate(vrrp, member);
    });
    return { name: vrrp.name, vrrp, candidates: candidates.sort((a, b) => b.priority - a.priority) };
  });
}

function readLabCandidate(vrrp: VrrpInstance, { node, priority }: VrrpMember): ElectionCandidate {
  const path = ['vrrp', vrrp.name];
  const locations: Readonly<Record<string, LintLocation>> = {
    priority: locateValue(...path, 'priorities', node),
    advert_int: locateValue(...path, 'advert'),
    nopreempt: locateKey(...path, 'preempt'),
  };
  const tracks = vrrp.track.map((track, i) => ({
    label: 'script' in track ? `the script "${track.script}"` : `the interface on "${track.segment}"`,
    priorityDrop: Math.abs(track.weight),
    location: locateValue(...path, 'track', i),
  }));
  return {
    ...vrrp,
    node,
    priority,
    weightedTracks: tracks.filter(({ priorityDrop }) => priorityDrop > 0),
    advertSettings: getAdvertSettings(vrrp, vrrp.unicast, getAdvertFamily(vrrp)),
    locate: (keyword = '') => locations[keyword] ?? locateKey(...path),
  };
}

function readConfigCandidate(
  node: string,
  config: VrrpInstanceConfig,
  { trackers }: DirectorConfig,
): ElectionCandidate {
  const family = config.vips[0]?.address.family ?? 4;
  // keepalived automatically uses version 3 for IPv6.
  const settings = { ...config, version: family === 6 ? 3 : (config.version ?? 2) } as const;
  // The weight of a file multiplies its content, which is not known.
  const getWeight = (item: TrackedItemConfig) => (item.kind === 'file' ? 0 : getTrackedWeight(item, trackers));
  return {
    ...settings,
    node,
    priority: getEffectivePriority(config.priority, config.tracked.map(getWeight)),
    // A positive weight applies while healthy, so a failure lowers the priority by as much (keepalived.conf(5)).
    weightedTracks: config.tracked.filter(getWeight).map((item) => ({
      label: getTrackerKey(item),
      priorityDrop: Math.abs(getWeight(item)),
      location: item.location,
    })),
    advertSettings: getAdvertSettings(settings, config.peers.length > 0, family),
    config,
    locate: (keyword = '') => config.keywordLocations.get(keyword) ?? config.location,
  };
}

function getAdvertSettings(
  { id, version, password = '', group = '224.0.0.18' }: VrrpInstance | VrrpInstanceConfig,
  isUnicast: boolean,
  family: 4 | 6,
): ElectionCandidate['advertSettings'] {
  // A custom group applies only to IPv4 (vrrp_mcast_group4).
  const destination = isUnicast ? 'unicast' : `multicast to ${family === 6 ? 'ff02::12' : group}`;
  return [
    { keyword: 'virtual_router_id', label: 'virtual_router_id', value: String(id) },
    { keyword: 'version', label: 'version', value: String(version) },
    // Only version 2 adverts carry a password.
    { keyword: 'authentication', label: 'auth_pass', value: version === 2 ? password : '' },
    { keyword: 'unicast_peer', label: 'advert destination', value: destination },
  ];
}

/** Lists the advert settings in which a director differs from another, or from the lab file. Secrets have no `values`. */
export function compareAdverts(actual: ElectionCandidate, expected: ElectionCandidate) {
  return actual.advertSettings.flatMap(({ keyword, label, value }, i) => {
    const values = { actual: value, expected: expected.advertSettings[i]?.value };
    if (values.actual === values.expected) return [];
    return { label, at: actual.locate(keyword), values: keyword === 'authentication' ? undefined : values };
  });
}
