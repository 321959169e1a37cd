import * as z from 'zod';
import { OWNER, PASSWORD } from '../model/vrrp.ts';
import { parseAddress, parseSubnet } from '../net/cidr.ts';
import { address, command, duration, freeName, mapping, nodeName, text, whole, within, yes } from './schema-words.ts';

/** The range of preempt_delay (keepalived.conf(5)). */
const DELAY = ['0s', '1000s'] as const;

const track = z
  .strictObject(
    {
      script: command('A command on the director that fails if something is wrong').optional(),
      segment: nodeName('A segment whose interface must be up').optional(),
      interval: duration('Interval between runs of the script (default 1s)', '10ms', '60m').optional(),
      rise: whole('Successes of the script in a row until it counts as good again (default 1)', 1, 100).optional(),
      fall: whole('Failures of the script in a row until it counts as bad (default 1)', 1, 100).optional(),
      weight: z
        .union([whole('A weight while it fails', -253, -1), whole('A weight while it is well', 1, 253)], {
          error: 'expected a whole number from -253 to -1, or from 1 to 253',
        })
        .meta({
          description:
            'Added to the priority: a negative one while it fails, a positive one while it is well; without a weight the instance goes to FAULT when it fails: a whole number from -253 to -1, or from 1 to 253',
        })
        .optional(),
    },
    mapping('what is tracked: { segment: lan } or { script: COMMAND, weight: -50 }'),
  )
  .refine((t) => (t.script === undefined) !== (t.segment === undefined), {
    error: 'expected exactly one of script, segment',
  })
  .meta({
    description: 'What a director’s priority depends on: `{ segment }` or `{ script }`, with its `weight`',
    examples: [
      { segment: 'wan', weight: -20 },
      { script: 'pidof nginx', interval: '2s', weight: -20 },
    ],
  });

/** An entry of the `vrrp` section. */
export const vrrp = z
  .strictObject(
    {
      on: nodeName('The segment on which the directors send adverts'),
      id: whole('virtual_router_id, the same on all directors', 1, 255),
      version: whole('VRRP version (default 2; IPv6 needs 3)', 2, 3).optional(),
      advert: duration('Advert interval (default 1s)', '10ms', '255s', '10ms').optional(),
      password: text(
        '1 to 8 letters, digits or . , : @ % & * ? + = / _ -',
        'auth_pass of VRRPv2',
        () => true,
        PASSWORD,
      ).optional(),
      priorities: z
        .record(
          nodeName('A director'),
          whole(
            'Its priority; the highest is master, and of equal ones the first that became it; 255 is the addresses’ owner, which no weight and no `preempt` holds back',
            1,
            OWNER,
          ),
          mapping('directors with their priorities: { lb1: 100, lb2: 80 }'),
        )
        .refine((all) => Object.keys(all).length > 0, {
          error: 'expected at least one director with its priority: { lb1: 100, lb2: 80 }',
        })
        .meta({ description: 'The directors that share the addresses, each with its priority' }),
      addresses: z
        .array(
          text(
            'a service’s name, or an address such as 172.16.0.252',
            'A service, or an address',
            (v) => /^[A-Za-z][\w-]*$/.test(v) || parseAddress(v) !== undefined || parseSubnet(v) !== undefined,
          ),
          mapping('a list of services and addresses'),
        )
        .min(1, { error: 'expected at least one service or address' })
        .meta({
          description:
            'What this instance moves: services, by their VIPs, and plain addresses; of both families, adverts name those of IPv4 only, or with `version: 3` those of the first one’s (virtual_ipaddress_excluded)',
        }),
      unicast: yes('Adverts are sent by unicast to the other members (unicast_peer)').optional(),
      group: address('Multicast group of the adverts (vrrp_mcast_group4)').optional(),
      preempt: z
        .union([z.boolean(), duration('Preempt after this time', ...DELAY)], {
          error: `expected true, false, or ${within(...DELAY)}`,
        })
        .meta({
          description:
            'Whether a director with a higher priority takes over from a working master (default true), or after which time',
        })
        .optional(),
      startup: duration(
        'How long a director waits after its start before it takes part (vrrp_startup_delay); the longest time of all instances counts for each',
        ...DELAY,
      ).optional(),
      refresh: duration(
        'Interval at which the master announces its addresses again (garp_master_refresh, default never)',
        '0s',
        '1440m',
        '1s',
      ).optional(),
      sync: freeName('Instances that name the same group change state together (vrrp_sync_group)').optional(),
      syncdaemon: yes('The master sends its connections to the others (lvs_sync_daemon)').optional(),
      vmac: z
        .union([z.boolean(), z.literal('xmit_base')], { error: 'expected true, false or xmit_base' })
        .meta({
          description:
            'The master holds the addresses under the instance’s virtual MAC address (use_vmac); `xmit_base`: adverts leave under the card’s own one (vmac_xmit_base)',
        })
        .optional(),
      ipvlan: z
        .record(
          nodeName('A director'),
          address('Its own address on the device, from which its adverts come'),
          mapping('directors with addresses: { lb1: 10.20.0.21, lb2: 10.20.0.22 }'),
        )
        .meta({
          description:
            'The master holds the addresses on an IPvlan device of the card (use_ipvlan), on which each director has an address of its own',
        })
        .optional(),
      promote: yes('When an address leaves a card, others of its subnet stay there (promote_secondaries)').optional(),
      track: z
        .array(track, mapping('a list of what is tracked'))
        .meta({ description: 'What the priority depends on' })
        .optional(),
    },
    mapping('a VRRP instance: { on: ..., id: ..., priorities: ..., addresses: ... }'),
  )
  .meta({
    description: 'A VRRP instance: directors that share VIPs, one of them master',
    examples: [{ on: 'wan', id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: ['web'] }],
  });
