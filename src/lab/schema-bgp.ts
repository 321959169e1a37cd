import * as z from 'zod';
import { announced, bfd, on } from './schema-ospf.ts';
import { duration, mapping, whole } from './schema-words.ts';

/** The highest usable AS number (RFC 6793). */
const MOST_AS = 4_294_967_294;
/** Reserved as a placeholder for 32-bit AS numbers on 16-bit speakers (RFC 6793). */
const AS_TRANS = 23_456;

const system = (description: string) =>
  whole(description, 1, MOST_AS).refine((as) => as !== AS_TRANS, {
    error: `${AS_TRANS} is reserved (AS_TRANS, RFC 6793); private numbers are 64512 to 65534`,
  });

/** An entry of the `bgp` section. */
export const bgp = z
  .strictObject(
    {
      on,
      as: system('AS number of the directors'),
      peer: system('AS number of the routers (default: same as the directors)').optional(),
      keepalive: duration('Keepalive interval (default a third of the hold time)', '1s', '21845s', '1s').optional(),
      hold: duration('Hold time (default 180s)', '3s', '65535s', '1s').optional(),
      bfd: bfd('BFD for faster detection of failed BGP neighbours').optional(),
      addresses: announced,
    },
    mapping('a BGP domain: { on: [SEGMENT, SEGMENT], as: 64512, addresses: [SERVICE] }'),
  )
  .meta({ description: 'All directors announce the VIPs by BGP; routers spread connections over them (ECMP)' });
