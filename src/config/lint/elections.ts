// One model of a director's VRRP settings, which is read from its keepalived.conf or from the lab file.

import type { Lab } from '../../core/model/lab.ts';
import type { VrrpInstance, VrrpMember } from '../../core/model/vrrp.ts';
import type { DirectorConfig, TrackedItemConfig, VrrpInstanceConfig } from '../../programs/keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey } from '../../programs/keepalived/read-vrrp.ts';
import { getEffectivePriority } from '../resolve/vrrp.ts';
import { type ElectionCandidate, type LintSubject, locateKey, locateValue, type VrrpElection } from './rule.ts';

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
  const tracks = vrrp.track.map((track, i) => ({
    label: 'script' in track ? `the script "${track.script}"` : `the interface on "${track.segment}"`,
    priorityDrop: Math.abs(track.weight),
    location: locateValue(...path, 'track', i),
  }));
  return {
    node,
    priority,
    weightedTracks: tracks.filter(({ priorityDrop }) => priorityDrop > 0),
    locate: (keyword) => (keyword === 'priority' ? locateValue(...path, 'priorities', node) : locateKey(...path)),
  };
}

function readConfigCandidate(
  node: string,
  config: VrrpInstanceConfig,
  { trackers }: DirectorConfig,
): ElectionCandidate {
  // The weight of a file multiplies its content, which is not known.
  const getWeight = (item: TrackedItemConfig) => (item.kind === 'file' ? 0 : getTrackedWeight(item, trackers));
  return {
    node,
    priority: getEffectivePriority(config.priority, config.tracked.map(getWeight)),
    // A positive weight applies while healthy, so a failure lowers the priority by as much (keepalived.conf(5)).
    weightedTracks: config.tracked.filter(getWeight).map((item) => ({
      label: getTrackerKey(item),
      priorityDrop: Math.abs(getWeight(item)),
      location: item.location,
    })),
    config,
    locate: (keyword = '') => config.keywordLocations.get(keyword) ?? config.location,
  };
}
