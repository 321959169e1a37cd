import type { LabNode } from '../../core/model/node.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { TrackerConfig, VrrpInstanceConfig } from '../keepalived/config-model.ts';
import { readCustomConfigs } from '../keepalived/custom-configs.ts';
import { getTrackerKey } from '../keepalived/read-trackers.ts';

type TrackerTimers = Pick<TrackerConfig, 'intervalMs' | 'rise' | 'fall'> & Partial<Pick<TrackerConfig, 'timeoutMs'>>;

/** A BFD session comes up with three packets, and sends one a second until then (RFC 5880 §6.2, §6.8.3). */
const BFD_STARTUP_MS = 3000;

/** The wait for the next run, then `rise` or `fall` runs that may each time out (vrrp_script in keepalived.conf(5)). */
function maxScriptDelayMs({ intervalMs, timeoutMs = intervalMs, rise, fall }: TrackerTimers): number {
  return intervalMs + Math.max(rise, fall) * Math.max(intervalMs, timeoutMs);
}

/**
 * Adds what only custom keepalived.conf files say about instances: their names and their trackers. If the lab file
 * declares scripts, such a file cannot make them slower.
 */
export function addCustomSettings(
  instances: readonly VrrpInstance[],
  nodes: readonly LabNode[],
): readonly VrrpInstance[] {
  const { directors } = readCustomConfigs({ nodes: instances.length > 0 ? nodes : [], scenario: [] }, '');
  const findCustom = ({ id, addresses }: VrrpInstance, node: string) => {
    const all = directors.get(node)?.instances ?? [];
    const hasAddress = ({ vips }: VrrpInstanceConfig) =>
      vips.some((v) => addresses.some((a) => a.address === v.address.text));
    return all.find(hasAddress) ?? all.find((instance) => instance.id === id);
  };
  const listDelaysMs = (vrrp: VrrpInstance) => {
    const scripts = vrrp.track.filter((t) => 'script' in t);
    const isAsDeclared = ({ intervalMs, fall }: TrackerConfig) =>
      scripts.length === 0 || scripts.some((s) => s.intervalMs === intervalMs && s.fall === fall);
    const custom = vrrp.members.flatMap(({ node }) =>
      (findCustom(vrrp, node)?.tracked ?? []).flatMap(
        (item) => directors.get(node)?.trackers.get(getTrackerKey(item)) ?? [],
      ),
    );
    const configs = vrrp.members.flatMap(({ node }) => findCustom(vrrp, node) ?? []);
    return [
      ...configs.flatMap(({ keywordLocations }) => (keywordLocations.has('track_bfd') ? BFD_STARTUP_MS : [])),
      ...configs.flatMap(({ tracked }) => (tracked.some((t) => t.kind === 'interface' && t.weight) ? 0 : [])),
      ...scripts.map(maxScriptDelayMs),
      ...vrrp.track.flatMap((t) => ('segment' in t && t.weight !== 0 ? 0 : [])),
      ...custom.filter((t) => t.kind !== 'script').map((t) => t.delayMs),
      ...custom.filter((t) => t.kind === 'script' && isAsDeclared(t)).map(maxScriptDelayMs),
    ];
  };
  return instances.map((vrrp) => {
    const group = instances.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
    const delaysMs = group.flatMap(listDelaysMs);
    const members = vrrp.members.map((member) => {
      const instanceName = findCustom(vrrp, member.node)?.name ?? vrrp.name;
      return instanceName === vrrp.name ? member : { ...member, instanceName };
    });
    return { ...vrrp, members, ...(delaysMs.length > 0 && { trackerDelayMs: Math.max(...delaysMs) }) };
  });
}
