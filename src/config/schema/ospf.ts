import * as z from 'zod';
import { parseAddress } from '../../core/net/cidr.ts';
import { durationSchema, expecting, integerSchema, nodeNameSchema, stringSchema } from './primitives.ts';

/** Returns whether a string is an OSPF area ID, in decimal or dotted-quad notation. */
function isArea(value: string): boolean {
  return /^\d+$/.test(value) ? Number(value) < 2 ** 32 : parseAddress(value)?.family === 4;
}

/** BFD between neighbours. */
export const bfdSchema = (description: string) =>
  z
    .strictObject(
      {
        interval: durationSchema('Interval between packets (default 300ms)', '10ms', '60s').optional(),
        multiplier: integerSchema('Detection multiplier: packets missed in a row (default 3)', 2, 255).optional(),
      },
      expecting('BFD: { interval: 300ms, multiplier: 3 }'),
    )
    .meta({ description });

/** The segments of an OSPF or BGP domain. */
export const domainSegmentsSchema = z
  .array(nodeNameSchema('A segment'), expecting('a list of segments'))
  .min(1, { error: 'expected at least one segment' })
  .meta({ description: 'The links between directors and routers (nodes of kind switch)' });

/** The services that an OSPF or BGP domain announces. */
export const announcedServicesSchema = z
  .array(
    stringSchema('a service name', 'A service', () => true),
    expecting('a list of services'),
  )
  .min(1, { error: 'expected at least one service' })
  .meta({
    description:
      'The services whose VIPs every director announces as /32 or /128. All must be in the same address family',
  });

export const standbySchema = (metric: string) =>
  z.array(nodeNameSchema('A director'), expecting('a list of directors')).meta({
    description: `Directors that announce the VIPs with a higher ${metric}, in order of preference. One gets traffic only when all before it have failed`,
  });

/** An entry of the `ospf` section. */
export const ospfSchema = z
  .strictObject(
    {
      on: domainSegmentsSchema,
      area: stringSchema('an area such as 0.0.0.0', 'The OSPF area (default 0.0.0.0)', isArea).optional(),
      hello: durationSchema('Hello interval (default 10s)', '1s', '65535s', '1s').optional(),
      dead: durationSchema('Dead interval (default 40s)', '2s', '65535s', '1s').optional(),
      bfd: bfdSchema('BFD for faster detection of failed OSPF neighbours').optional(),
      throttle: durationSchema(
        'Minimum time between updates of an LSA (timers throttle lsa, default 5s)',
        '0ms',
        '5s',
      ).optional(),
      standby: standbySchema('cost').optional(),
      addresses: announcedServicesSchema,
    },
    expecting('an OSPF domain: { on: [SEGMENT, SEGMENT], addresses: [SERVICE] }'),
  )
  .meta({
    description:
      'All directors announce the VIPs by OSPF (IPv6 by OSPFv3); routers spread connections over them (ECMP)',
  });
