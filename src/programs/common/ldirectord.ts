// The real servers that ldirectord.cf names. Its timers and checks are not read. See ldirectord(8).

import type { ManagedServer } from '../../core/model/machine.ts';
import { parseAddress } from '../../core/net/cidr.ts';

export const LDIRECTORD_PATHS = ['/etc/ha.d/ldirectord.cf', '/etc/ldirectord.cf'];

const STATEMENT = /^[ \t]*(virtual|real)6?[ \t]*=[ \t]*(?:\[([\da-f:]+)\]|([^\s:]+))(?::(\w+))?(.*)/gim;
const ZERO_WEIGHT = /^\s+\w+\s+0\b/;

/** Lists the servers that should get requests. Leaves out host names, service names, ranges and firewall marks. */
export function listLdirectordServers(text: string): readonly ManagedServer[] {
  const servers: ManagedServer[] = [];
  let service: { vip: string | undefined; port: number } | undefined;
  for (const [, keyword, ipv6, host = '', port, rest = ''] of text.matchAll(STATEMENT)) {
    const address = parseAddress(ipv6 ?? host)?.text;
    if (keyword === 'virtual') service = { vip: address, port: Number(port) };
    else if (service?.vip && service.port && address && !ZERO_WEIGHT.test(rest))
      servers.push({ vip: service.vip, port: service.port, address });
  }
  return servers;
}
