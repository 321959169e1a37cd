import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Route } from '../../../core/model/node.ts';
import { splitEndpoint } from '../ipvsadm.ts';

/** An address assigned to a DPVS port. */
export interface PortAddress {
  readonly port: string;
  /** In CIDR notation, such as `192.168.100.200/32`. */
  readonly address: string;
  /** Number of connections that failed to allocate a source port. Present only on LIPs and SNAT addresses. */
  readonly allocationFailures?: number;
}

/** Parses `dpip -s addr show`, skipping link-local addresses. */
export function parseDpvsAddresses(output: string): readonly PortAddress[] {
  const addresses: (PortAddress & { readonly scope: string | undefined })[] = [];
  for (const line of output.split('\n')) {
    const [, address, scope, port] = /^inet6? (\S+) scope (\S+) (\S+)/.exec(line) ?? [];
    const missed = /\bsa_miss (\d+)/.exec(line)?.[1];
    if (address !== undefined && port !== undefined) {
      addresses.push({ port, address, scope });
    } else if (missed !== undefined) {
      const last = addresses.pop();
      if (last) addresses.push({ ...last, allocationFailures: Number(missed) });
    }
  }
  return addresses.filter(({ scope }) => scope !== 'link').map(({ scope, ...address }) => address);
}

/** A route of DPVS: `dev` is a port; `via` is absent on a route to a directly connected network. */
export type PortRoute = Route & { readonly dev: string };

/** Parses `dpip route show` and `dpip -6 route show`, skipping local and link-local routes. */
export function parseDpvsRoutes(output: string): readonly PortRoute[] {
  return output.split('\n').flatMap((line): PortRoute[] => {
    const [family = '', to = '', ...rest] = line.trim().split(/\s+/);
    if (!/^inet6?$/.test(family)) return [];
    const valueAfter = (keyword: string) => rest[rest.indexOf(keyword) + 1];
    const dev = valueAfter('dev');
    if (!rest.includes('dev') || dev === undefined || valueAfter('scope') === 'host' || to.startsWith('fe80:'))
      return [];
    const via = rest.includes('via') ? valueAfter('via') : undefined;
    const isDirect = via === undefined || via === '0.0.0.0' || via === '::';
    return [{ to: to === '0.0.0.0/0' || to === '::/0' ? 'default' : to, dev, ...(isDirect ? {} : { via }) }];
  });
}

/** The LIPs of a service. DPVS does not report the protocol. */
export interface ServiceLips {
  readonly address: string;
  readonly port: number;
  readonly lips: readonly string[];
}

/** Parses `ipvsadm -G`, which prints a line with each service's LIP count followed by one line per LIP. */
export function parseLips(output: string): readonly ServiceLips[] {
  const services: (ServiceLips & { readonly lips: string[] })[] = [];
  for (const line of output.split('\n').slice(1)) {
    const [first = '', total] = line.trim().split(/\s+/);
    if (/^\S/.test(line) && total !== undefined) services.push({ ...splitEndpoint(first), lips: [] });
    else if (first !== '') services.at(-1)?.lips.push(first);
  }
  return services;
}

/**
 * Returns the number of connections that failed to allocate a source port.
 * @throws ObservationError if no address has such a counter.
 */
export function sumPortAllocationFailures(addresses: readonly PortAddress[]): number {
  const counters = addresses.flatMap((a) => a.allocationFailures ?? []);
  if (counters.length === 0) throw new ObservationError('DPVS reports no port counters for any LIP');
  return counters.reduce((sum, n) => sum + n, 0);
}
