import * as z from 'zod';
import { announcedServicesSchema, bfdSchema, domainSegmentsSchema, standbySchema } from './ospf.ts';
import { durationSchema, expecting, integerSchema, stringSchema } from './primitives.ts';

/** The highest usable AS number (RFC 6793). */
const MAX_AS_NUMBER = 4_294_967_294;
/** Reserved as a placeholder for 32-bit AS numbers on 16-bit speakers (RFC 6793). */
const AS_TRANS = 23_456;

const asNumberSchema = (description: string) =>
  integerSchema(description, 1, MAX_AS_NUMBER).refine((as) => as !== AS_TRANS, {
    error: `${AS_TRANS} is reserved (AS_TRANS, RFC 6793); private numbers are 64512 to 65534`,
  });

/** An entry of the `bgp` section. */
export const bgpSchema = z
  .strictObject(
    {
      on: domainSegmentsSchema,
      as: asNumberSchema('AS number of the directors'),
      peer: asNumberSchema('AS number of the routers (default: same as the directors)').optional(),
      keepalive: durationSchema(
        'Keepalive interval (default a third of the hold time)',
        '1s',
        '21845s',
        '1s',
      ).optional(),
      hold: durationSchema('Hold time (default 180s)', '3s', '65535s', '1s').optional(),
      bfd: bfdSchema('BFD for faster detection of failed BGP neighbours').optional(),
      standby: standbySchema('MED').optional(),
      graceful_restart: durationSchema(
        'Restart time of graceful restart (RFC 4724): how long routers keep the routes of a director whose session has ended',
        '1s',
        '4095s',
        '1s',
      ).optional(),
      program: stringSchema(
        'a name in programs',
        "The entry of each director's `programs` that speaks BGP in place of FRR",
        (v) => v !== '',
      ).optional(),
      addresses: announcedServicesSchema,
    },
    expecting('a BGP domain: { on: [SEGMENT, SEGMENT], as: 64512, addresses: [SERVICE] }'),
  )
  .meta({ description: 'All directors announce the VIPs by BGP; routers spread connections over them (ECMP)' });
