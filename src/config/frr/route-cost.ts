import { announcesVip, type RoutingDaemon } from '../../core/model/frr.ts';
import { getAddressFamily } from '../../core/model/lookup.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import type { FrrConfig } from './read-frr-conf.ts';
import { matchLast, readNumber, type Statement } from './statements.ts';

/**
 * Returns a number that is lower for the director whose route to a VIP is preferred: by local preference, AS path length
 * and MED (RFC 4271 §9.1), or by OSPF metric. Undefined if no statement announces the VIP.
 */
export function getRouteCost(config: FrrConfig, daemon: RoutingDaemon, vip: string, routeMapOut?: string) {
  const announcement = config.announcements.find((a) => a.daemon === daemon && announcesVip(a, vip));
  if (!announcement) return undefined;
  const actions = [announcement.routeMap, routeMapOut].flatMap((name) =>
    findRouteMapEntry(config.statements, name, vip),
  );
  const prepends = matchLast(actions, /^set as-path prepend (.+)/)[0]?.split(' ').length ?? 0;
  const localPreference = readNumber(actions, /^set local-preference (\d+)/, 100);
  return (
    ((100 - localPreference) * 256 + prepends) * 2 ** 32 + readNumber(actions, /^set metric (\d+)/, announcement.metric)
  );
}

/** Returns the first permitting entry whose prefix list has the VIP. Other conditions are assumed to hold. */
function findRouteMapEntry(all: readonly Statement[], name: string | undefined, vip: string): readonly Statement[] {
  const entries = all
    .filter(({ text }) => text.startsWith(`route-map ${name} permit `))
    .sort((a, b) => Number(a.text.split(' ')[3]) - Number(b.text.split(' ')[3]))
    .map(({ text }) => all.filter(({ block }) => block === text));
  const matches = (entry: readonly Statement[]) => {
    const [list] = matchLast(entry, /^match ip(?:v6)? address prefix-list (\S+)/);
    return list === undefined || permitsHostRoute(all, list, vip);
  };
  return entries.find(matches) ?? [];
}

function permitsHostRoute(all: readonly Statement[], list: string, vip: string): boolean {
  const hostBits = getAddressFamily(vip) === 4 ? '32' : '128';
  const rules = all.flatMap(({ text }) => {
    const [, name, seq = 0, action, prefix = '', lengths] =
      /^ip(?:v6)? prefix-list (\S+)(?: seq (\d+))? (permit|deny) (\S+)(.*)/.exec(text) ?? [];
    const maxLength = / le (\d+)/.exec(lengths ?? '')?.[1] ?? (lengths ? hostBits : prefix.split('/')[1]);
    const matches = name === list && (prefix === 'any' || (maxLength === hostBits && isInNetwork(vip, prefix)));
    return matches ? { seq: Number(seq), action } : [];
  });
  return rules.sort((a, b) => a.seq - b.seq)[0]?.action === 'permit';
}
