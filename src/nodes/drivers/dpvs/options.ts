import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { AccessLists } from '../driver.ts';
import { splitEndpoint } from '../ipvsadm.ts';

/** How each of DPVS's tools spells an option of a service. */
interface ServiceOption {
  /** For `ipvsadm -A`. */
  readonly args: readonly string[];
  /** In a `virtual_server` block. Absent if keepalived has no such keyword. */
  readonly keepalived?: string;
  /** In the output of `ipvsadm -ln`. */
  readonly listed: string;
}

/** Returns the options of a service, in the order in which ipvsadm lists them (print_service_entry in ipvsadm.c). */
export function listServiceOptions(service: VirtualService): readonly ServiceOption[] {
  const { ops, synproxy, establishedTimeoutMs, proxyProtocol, expiresQuiescent, passiveHealth } = service;
  const seconds = String((establishedTimeoutMs ?? 0) / 1000);
  const options: readonly (ServiceOption | false | undefined)[] = [
    ops && { args: ['-o'], keepalived: 'ops', listed: 'ops' },
    synproxy && { args: ['-j', 'enable'], keepalived: 'syn_proxy', listed: 'synproxy' },
    establishedTimeoutMs !== undefined && {
      args: ['--conn-timeout', seconds],
      keepalived: `establish_timeout ${seconds}`,
      listed: `conn-timeout ${seconds}`,
    },
    proxyProtocol && {
      args: ['--proxy-protocol', proxyProtocol],
      keepalived: `proxy_protocol ${proxyProtocol}`,
      listed: `pp${proxyProtocol}`,
    },
    expiresQuiescent && {
      args: ['--expire-quiescent'],
      keepalived: 'expire_quiescent_conn',
      listed: 'expire-quiescent',
    },
    passiveHealth && { args: ['--dest-check', 'default'], listed: 'dest-check internal:default' },
  ];
  return options.flatMap((option) => option || []);
}

export const ACCESS_LISTS = ['deny', 'allow'] as const;
type AccessList = (typeof ACCESS_LISTS)[number];

/** Returns the name of the ipset and of keepalived's address group for a list. A service's name could be too long. */
export function getAccessListName({ services }: Lab, { name }: VirtualService, list: AccessList): string {
  return `${list}${services.findIndex((s) => s.name === name) + 1}`;
}

function listNetworks(service: VirtualService, list: AccessList): readonly string[] {
  return (service[list] ?? []).filter((entry) => entry.includes('/'));
}

/** Returns the entries of a list as DPVS takes them: single addresses, and one ipset with all the networks. */
export function listAccessEntries(lab: Lab, service: VirtualService, list: AccessList): readonly string[] {
  const networks = listNetworks(service, list);
  return [
    ...(service[list] ?? []).filter((entry) => !networks.includes(entry)),
    ...(networks.length > 0 ? [`ipset:${getAccessListName(lab, service, list)}`] : []),
  ];
}

export function buildIpsetCommands(lab: Lab, service: VirtualService): readonly (readonly string[])[] {
  return ACCESS_LISTS.flatMap((list) => {
    const name = getAccessListName(lab, service, list);
    const additions = listNetworks(service, list).map((network) => ['dpip', 'ipset', 'add', name, network]);
    const creation = ['dpip', `-${getAddressFamily(service.vip)}`, 'ipset', 'create', name, 'hash:net'];
    return additions.length > 0 ? [creation, ...additions] : [];
  });
}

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
