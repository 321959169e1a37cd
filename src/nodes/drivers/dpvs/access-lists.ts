import type { VirtualService } from '../../../core/model/service.ts';
import type { AccessLists } from '../driver.ts';
import { splitEndpoint } from '../ipvsadm.ts';

function parseIpsets(output: string): ReadonlyMap<string, readonly string[]> {
  return new Map(
    [...output.matchAll(/^Name: (\S+)[\s\S]*?^Members:\n((?:.+\n?)*)/gm)].map(([, name = '', members = '']) => [
      `ipset:${name}`,
      members.match(/\S(.*\S)?/g) ?? [],
    ]),
  );
}

/** Reads a service's lists from the output of `ipvsadm -B`, `ipvsadm -W` and `dpip ipset list`. */
export function parseAccessLists(
  service: VirtualService,
  [deny = '', allow = '', sets = '']: readonly string[],
): AccessLists {
  const ipsets = parseIpsets(sets);
  const parseList = (output: string) =>
    [...output.matchAll(/^(TCP|UDP|SCTP) +(\S+) +(\S+)/gm)].flatMap(([, protocol = '', endpoint = '', entry = '']) => {
      const { address, port } = splitEndpoint(endpoint);
      if (protocol.toLowerCase() !== service.protocol || address !== service.vip || port !== service.port) return [];
      // An empty allow list admits everyone, unlike one with an empty set, which therefore keeps its name.
      const members = ipsets.get(entry) ?? [];
      return members.length > 0 ? members : [entry];
    });
  return { deny: parseList(deny), allow: parseList(allow) };
}
