import * as z from 'zod';
import { VRRP_OWNER_PRIORITY, VRRP_PASSWORD_PATTERN } from '../../core/model/vrrp.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import {
  addressSchema,
  arraySchema,
  booleanSchema,
  commandSchema,
  describeDurationRange,
  durationSchema,
  exactlyOneOf,
  expecting,
  identifierSchema,
  integerSchema,
  mappingSchema,
  nodeNameSchema,
  recordSchema,
  stringSchema,
  timerSchema,
  unionSchema,
} from './primitives.ts';

/** The range of preempt_delay (keepalived.conf(5)). */
const DELAY_RANGE = ['0s', '1000s'] as const;

const trackSchema = mappingSchema('a tracked item: { segment: lan } or { script: COMMAND, weight: -50 }', {
  script: commandSchema('A command on the director that fails if something is wrong').optional(),
  segment: nodeNameSchema('A segment whose interface must be up').optional(),
  interval: timerSchema('Interval between runs of the script (default 1s)').optional(),
  rise: integerSchema('Consecutive successes before the script counts as healthy again (default 1)', 1, 100).optional(),
  fall: integerSchema('Consecutive failures before the script counts as failed (default 1)', 1, 100).optional(),
  weight: unionSchema('an integer from -253 to -1, or from 1 to 253', [
    integerSchema('Weight while failing', -253, -1),
    integerSchema('Weight while healthy', 1, 253),
  ])
    .describe(
      'Added to the priority while the item is failing (-253 to -1) or while it is healthy (1 to 253). Without a weight, a failure puts the instance in the FAULT state',
    )
    .optional(),
})
  .refine(...exactlyOneOf(['script', 'segment']))
  .meta({
    description: 'A tracked item: `{ segment }` or `{ script }`, with an optional `weight`',
    examples: [
      { segment: 'wan', weight: -20 },
      { script: 'pidof nginx', interval: '2s', weight: -20 },
    ],
  });

/** An entry of the `vrrp` section. */
export const vrrpSchema = mappingSchema('a VRRP instance: { on: ..., id: ..., priorities: ..., addresses: ... }', {
  on: nodeNameSchema('The segment on which the directors send adverts'),
  id: integerSchema('virtual_router_id, the same on all directors', 1, 255),
  version: integerSchema('VRRP version (default 2; IPv6 needs 3)', 2, 3).optional(),
  advert: durationSchema('Advert interval (default 1s)', '10ms', '255s', '10ms').optional(),
  password: stringSchema(
    '1 to 8 letters, digits or . , : @ % & * ? + = / _ -',
    'auth_pass of VRRPv2',
    VRRP_PASSWORD_PATTERN,
  ).optional(),
  priorities: recordSchema(
    'directors with their priorities: { lb1: 100, lb2: 80 }',
    nodeNameSchema('A director'),
    integerSchema(
      'VRRP priority. The highest becomes master; in a tie, the first master keeps the role. 255 is the address owner, which ignores weights and `preempt`',
      1,
      VRRP_OWNER_PRIORITY,
    ),
  )
    .refine(
      (priorities) => Object.keys(priorities).length > 0,
      expecting('at least one director with its priority: { lb1: 100, lb2: 80 }'),
    )
    .describe('The directors that share the addresses, each with its priority'),
  addresses: arraySchema(
    'a list of services and addresses',
    stringSchema(
      'a service name, or an address such as 172.16.0.252',
      'A service, or an address',
      (v) => /^[A-Za-z][\w-]*$/.test(v) || parseAddress(v) !== undefined || parseSubnet(v) !== undefined,
    ),
  ).describe(
    'Virtual addresses, given as service names or literal addresses. With mixed families, adverts list only the IPv4 addresses, or with `version: 3` those in the family of the first entry (virtual_ipaddress_excluded). An instance with an empty list only elects a master, over IPv4 (no_virtual_ipaddress, keepalived 2.2.8 or newer)',
  ),
  unicast: booleanSchema('Adverts are sent by unicast to the other members (unicast_peer)').optional(),
  group: addressSchema('Multicast group of the adverts (vrrp_mcast_group4)').optional(),
  preempt: unionSchema(`true, false, or ${describeDurationRange(...DELAY_RANGE)}`, [
    z.boolean(),
    durationSchema('Preempt after this time', ...DELAY_RANGE),
  ])
    .describe(
      'Whether a higher-priority director takes over from a healthy master (default true), or the delay before it does',
    )
    .optional(),
  startup: durationSchema(
    'Delay before a director joins VRRP after startup (vrrp_startup_delay); the longest value applies to all instances',
    ...DELAY_RANGE,
  ).optional(),
  refresh: durationSchema(
    'Interval at which the master repeats its gratuitous ARP (garp_master_refresh, default never)',
    '0s',
    '1440m',
    '1s',
  ).optional(),
  sync: identifierSchema('Instances that name the same group change state together (vrrp_sync_group)').optional(),
  syncdaemon: booleanSchema("Synchronize the master's connection table to the backups (lvs_sync_daemon)").optional(),
  vmac: unionSchema('true, false or xmit_base', [z.boolean(), z.literal('xmit_base')])
    .describe(
      "Use the instance's virtual MAC address on the master (use_vmac). With `xmit_base`, adverts use the base interface's MAC address (vmac_xmit_base)",
    )
    .optional(),
  ipvlan: recordSchema(
    'directors with addresses: { lb1: 10.20.0.21, lb2: 10.20.0.22 }',
    nodeNameSchema('A director'),
    addressSchema("The director's address on the device, used as the source of adverts"),
  )
    .describe(
      'Put the virtual addresses on an IPvlan device (use_ipvlan). Each director needs a separate address on it',
    )
    .optional(),
  promote: booleanSchema(
    'Keep secondary addresses on an interface when the primary address is removed (promote_secondaries)',
  ).optional(),
  track: arraySchema('a list of tracked items', trackSchema)
    .describe('Scripts and interfaces that affect the priority')
    .optional(),
}).meta({
  description: 'A VRRP instance: directors that share VIPs, one of them master',
  examples: [{ on: 'wan', id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: ['web'] }],
});
