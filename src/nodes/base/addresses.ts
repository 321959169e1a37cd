import * as z from 'zod';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';

/** Returns whether a list of addresses in CIDR notation includes an address. */
export function includesAddress(assigned: readonly { readonly address: string }[], address: string): boolean {
  return assigned.some((h) => h.address.startsWith(`${address}/`));
}

export const SHOW_ADDRESSES_COMMAND: readonly string[] = ['ip', '-json', 'addr', 'show'];

const IP_ADDR_SCHEMA = z.array(
  z.object({
    ifname: z.string(),
    addr_info: z.array(z.object({ local: z.string(), prefixlen: z.number(), scope: z.string() })).optional(),
  }),
);

/**
 * Extracts the global addresses from the output of `SHOW_ADDRESSES_COMMAND`.
 * @throws ObservationError if the output is malformed.
 */
export function parseIpAddrOutput(json: string): readonly { readonly interface: string; readonly address: string }[] {
  const links = parseJsonWithSchema(IP_ADDR_SCHEMA, json);
  if (!links) throw new ObservationError('cannot parse the output of `ip -json addr show`');
  return links.flatMap((l) =>
    (l.addr_info ?? [])
      .filter((a) => a.scope === 'global')
      .map((a) => ({ interface: l.ifname, address: `${a.local}/${a.prefixlen}` })),
  );
}
