import type { Protocol } from '../../core/model/keywords.ts';
import { getAddressFamily } from '../../core/model/lookup.ts';
import { ROUTING_PROGRAMS } from '../../programs/index.ts';

/** The programs on a director whose ports belong to the lab rather than to a service. */
const INFRASTRUCTURE = new RegExp(
  `"(${['keepalived|zebra|mgmtd|staticd|ospf6?d|bgpd|bfdd|nodectl|guest-init', ...ROUTING_PROGRAMS.flatMap((p) => p.process ?? [])].join('|')})"`,
);

/** Parses the output of `ss -Hlntup`. `*` is an IPv6 socket that also accepts IPv4. */
export function parseListeners(output: string, vip: string) {
  const wildcard = getAddressFamily(vip) === 4 ? '0.0.0.0' : '::';
  return output.split('\n').flatMap((line) => {
    const [, protocol, address = '', port] = /^(tcp|udp) +\S+ +\d+ +\d+ +\[?(\S+?)\]?(?:%\S+)?:(\d+) /.exec(line) ?? [];
    if (!protocol || INFRASTRUCTURE.test(line)) return [];
    const servesVip = ['*', wildcard, vip].includes(address);
    return { protocol: protocol as Protocol, port: Number(port), address, servesVip };
  });
}
