import * as z from 'zod';
import { APPS, MODES, PROTOCOLS, SCHEDULERS, SNAT_PROTOCOLS } from '../../core/model/keywords.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import { GUE_PORT, TUNNEL_KINDS } from '../../core/net/packet.ts';
import { dpvsServiceKeys } from './dpvs.ts';
import { alphaOmegaKeys, healthSchema, quorumSchema, snatHealthSchema } from './health.ts';
import {
  addressSchema,
  booleanSchema,
  describeDurationRange,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  LOOPBACK_ADDRESSES,
  nodeNameSchema,
  portSchema,
  realServerKeySchema,
  stringSchema,
  subnetSchema,
} from './primitives.ts';

/** Minimum, maximum and granularity of IPVS timeouts: whole seconds, up to a month. */
const IPVS_TIMEOUT_RANGE = ['1s', '44640m', '1s'] as const;

const THRESHOLD_RANGE = [1, 2 ** 31 - 1] as const;
const limitSchema = z
  .union(
    [
      integerSchema('Maximum number of connections', ...THRESHOLD_RANGE),
      z.strictObject({
        upper: integerSchema('Maximum number of connections (uthreshold)', ...THRESHOLD_RANGE),
        lower: integerSchema('New connections resume below this number (lthreshold)', ...THRESHOLD_RANGE),
      }),
    ],
    { error: 'expected a number of connections, or { upper: 1000, lower: 800 }' },
  )
  .meta({
    description:
      'Maximum number of connections, including closed ones that have not expired yet. New connections resume below three quarters of the limit, or below `lower` with `{ upper, lower }`',
    examples: [1000, { upper: 1000, lower: 800 }],
  });

const realServerSchema = z
  .union(
    [
      integerSchema('Weight', 0, MAX_WEIGHT),
      z.strictObject({
        weight: integerSchema('Weight', 0, MAX_WEIGHT),
        port: portSchema('Port, if different from the service port (nat and fnat)').optional(),
        address: addressSchema('Address to use, if the node has several').optional(),
        mode: enumSchema(
          "Forwarding mode, if different from the service's (nat, dr and tun can be mixed)",
          MODES,
        ).optional(),
        limit: limitSchema.optional(),
      }),
    ],
    {
      error: `expected a weight from 0 to ${MAX_WEIGHT}, or { weight: ..., port: ..., address: ..., mode: ..., limit: ... }`,
    },
  )
  .meta({
    description: 'A weight, or `{ weight, port, address, mode, limit }`',
    examples: [100, { weight: 100, port: 8080 }],
  });

const persistenceSchema = z
  .union(
    [
      durationSchema('Persistence timeout', ...IPVS_TIMEOUT_RANGE),
      z.strictObject({
        time: durationSchema('How long a client stays with its real server', ...IPVS_TIMEOUT_RANGE),
        mask: integerSchema('Prefix length; clients in the same prefix are treated as one', 1, 128),
      }),
    ],
    { error: `expected ${describeDurationRange(...IPVS_TIMEOUT_RANGE)}, or { time: 50s, mask: 24 }` },
  )
  .meta({
    description: 'How long a client stays with the same real server: a duration, or `{ time, mask }`',
    examples: ['60s', { time: '60s', mask: 24 }],
  });

const tunnelSchema = z
  .union(
    [
      enumSchema('Encapsulation type', TUNNEL_KINDS),
      z.strictObject({
        kind: enumSchema('Encapsulation type', TUNNEL_KINDS),
        checksum: booleanSchema('Add a checksum of the encapsulated packet').optional(),
      }),
    ],
    { error: `expected one of ${TUNNEL_KINDS.join(', ')}, or { kind: gre, checksum: true }` },
  )
  .meta({
    description: `Encapsulation for tun mode: ${TUNNEL_KINDS.join(', ')} (UDP port ${GUE_PORT}), or \`{ kind, checksum }\` (default ipip)`,
  });

const requestSchema = z
  .strictObject(
    {
      host: stringSchema(
        'a host name',
        'The Host header and TLS server name (default: the VIP), or the name that the app `dns` resolves',
        (v) => /^[\w.-]{1,253}$/.test(v),
      ).optional(),
      path: stringSchema('a path that starts with / and has no spaces', 'The path and query (default /)', (v) =>
        /^\/[!-~]{0,1000}$/.test(v),
      ).optional(),
      data: stringSchema('up to 1000 characters', 'The message for the app `raw`', (v) =>
        /^[^\0]{1,1000}$/.test(v),
      ).optional(),
    },
    expecting('{ host: NAME, path: PATH } or { data: TEXT }'),
  )
  .meta({ description: 'What clients send', examples: [{ host: 'shop.example.com', path: '/health' }] });

const responseSchema = z
  .strictObject(
    {
      status: integerSchema(
        'The HTTP status (default: any below 500). For DNS: 200 with records, 204 without, 403 for REFUSED, 404 for NXDOMAIN',
        200,
        599,
      ).optional(),
      contains: stringSchema('up to 1000 characters', 'Text that the content must include', (v) =>
        /^[^\0]{1,1000}$/.test(v),
      ).optional(),
    },
    expecting('{ status: STATUS, contains: TEXT }'),
  )
  .meta({
    description: 'The expected response (default: the status and content that the service has at the start)',
    examples: [{ status: 301 }],
  });

/** An entry of the `services` section. */
export const serviceSchema = z
  .strictObject(
    {
      vip: addressSchema('The virtual IP address (VIP) that clients connect to'),
      port: integerSchema(
        'Service port, and the default port of the real servers; 0 matches every port of the VIP that no other service uses, and requires persistence',
        0,
        65535,
      ),
      mark: integerSchema(
        'Firewall mark that identifies the service instead of VIP and port. Services with the same mark share one table entry. On directors without a setup script, packets are marked automatically',
        1,
        4294967295,
      ).optional(),
      protocol: enumSchema('Transport (default tcp)', PROTOCOLS).optional(),
      request: requestSchema.optional(),
      response: responseSchema.optional(),
      servers: z
        .array(nodeNameSchema('A node'), expecting('a list of nodes'))
        .min(1, { error: 'expected at least one node' })
        .meta({
          description:
            'For a service without `mode`: the nodes that must serve its requests, recognized by the `X-Server` header that `serve` adds (default: those that do at the start)',
        })
        .optional(),
      mode: enumSchema(
        'Forwarding mode. Without it, the service is a black box that a proxy, NAT rules or a daemon on the directors serves',
        MODES,
      ).optional(),
      tunnel: tunnelSchema.optional(),
      scheduler: enumSchema('Scheduler of the service (default rr)', SCHEDULERS).optional(),
      hash: enumSchema("For sh and mh: what is hashed in addition to the client's address (sh-port, mh-port)", [
        'port',
      ]).optional(),
      fallback: booleanSchema(
        'For sh and mh: use another real server if the selected one is overloaded or has weight 0 (sh-fallback, mh-fallback). Otherwise its clients get no response',
      ).optional(),
      ops: booleanSchema(
        'One-packet scheduling (ops): schedule each datagram separately, even from the same client port',
      ).optional(),
      reals: z
        .record(
          realServerKeySchema('A real server'),
          realServerSchema,
          expecting('real servers with their weights: { rs1: 100 }'),
        )
        .meta({
          description:
            'The real servers and their weights; required with `mode`. Use keys like `rs1:8002` for several servers on one node (nat and fnat)',
        })
        .optional(),
      lips: z
        .array(addressSchema('A LIP of a director'), expecting('a list of LIPs'))
        .min(1, { error: 'expected at least one LIP' })
        .meta({
          description:
            "Which of the directors' LIPs the service uses (fnat; default: those on links that face its real servers)",
        })
        .optional(),
      masquerade: z
        .boolean({ error: 'expected true or false' })
        .meta({
          description:
            "For nat: declares that your firewall rules replace the client address with the director's, so real servers need no route to the client (default: true if a director's setup script runs iptables with MASQUERADE or SNAT for the VIP)",
        })
        .optional(),
      persistence: persistenceSchema.optional(),
      health: healthSchema.optional(),
      quorum: quorumSchema.optional(),
      ...alphaOmegaKeys,
      suspend: z
        .union([z.boolean(), z.literal('table')], { error: 'expected true, false or table' })
        .meta({
          description:
            'Run health checks only while the director has the VIP (ha_suspend), so its table is stale right after a takeover. Use `table` if your notify scripts add the service to the table when the director gets the VIP, and remove it afterwards',
        })
        .optional(),
      sorry: stringSchema(
        `a node name, or ${LOOPBACK_ADDRESSES.join(' or ')} for the director itself`,
        'The node that serves requests when quorum is lost (sorry_server)',
        (v) => LOOPBACK_ADDRESSES.includes(v) || nodeNameSchema('').safeParse(v).success,
      ).optional(),
      app: enumSchema(
        "Application on the real servers: http (default), https or dns (default if the real servers serve the port as tls or dns, or the health check uses that protocol), toa (HTTP that reads the client address from TOA or UOA), websocket or download (HTTP with long-lived connections, to show how faults affect them), syslog (one-way datagrams), mysql (MariaDB), smtp (a mail sink), banner (a custom server that sends a greeting, such as sshd or an FTP server, started by the real servers' `setup`), raw (a custom server that replies to `request.data`), connect (a custom server that only has to accept connections). Without `mode`, the default is detected when a test begins",
        APPS,
      ).optional(),
      ...dpvsServiceKeys,
    },
    expecting('a service: { vip: ..., port: ..., mode: ..., reals: ... }'),
  )
  .meta({
    description:
      'A service: its VIP, port and expected response, and the mode, scheduler and real servers if LVS balances it',
    examples: [
      {
        vip: '10.0.0.100',
        port: 80,
        mode: 'dr',
        reals: { rs1: 1, rs2: 1 },
        health: { tcp: '1s', interval: '3s' },
      },
    ],
  });

/** An entry of the `snat` section. */
export const snatSchema = z
  .strictObject(
    {
      from: subnetSchema('The subnet of the inside hosts'),
      to: addressSchema('The translated source address, which belongs to a director or a VRRP instance'),
      out: stringSchema(
        'a segment or a device of the director',
        'Outgoing segment or device on the director',
        (v) => v !== '',
      ),
      in: stringSchema(
        'a segment or a device of the director',
        'Incoming segment or device on the director (default: any)',
        (v) => v !== '',
      ).optional(),
      destination: subnetSchema('Translate only packets to this subnet (default: any destination)').optional(),
      protocols: z
        .array(enumSchema('A protocol', SNAT_PROTOCOLS), expecting(`a list of ${SNAT_PROTOCOLS.join(', ')}`))
        .min(1, { error: `expected at least one of ${SNAT_PROTOCOLS.join(', ')}` })
        .meta({ description: 'Protocols to translate (default: tcp, udp and icmp)' })
        .optional(),
      health: snatHealthSchema.optional(),
      quorum: quorumSchema.optional(),
      ...alphaOmegaKeys,
      inside: nodeNameSchema('The inside node that sends the test requests').optional(),
      outside: nodeNameSchema('The outside node that receives the test requests; it must serve a port').optional(),
    },
    expecting('an SNAT rule: { from: SUBNET, to: ADDRESS, out: SEGMENT }'),
  )
  .meta({
    description: 'SNAT: hosts of a subnet reach the outside with an address of the director',
    examples: [{ from: '192.168.100.0/24', to: '10.0.0.1', out: 'wan' }],
  });

/** The `timeouts` section. */
export const timeoutsSchema = z
  .strictObject(
    {
      tcp: durationSchema('Timeout for established TCP connections', ...IPVS_TIMEOUT_RANGE),
      fin: durationSchema('Timeout for TCP connections after a FIN', ...IPVS_TIMEOUT_RANGE),
      udp: durationSchema('Timeout for UDP flows', ...IPVS_TIMEOUT_RANGE),
    },
    expecting('timeouts: { tcp: 900s, fin: 120s, udp: 300s }'),
  )
  .meta({ description: 'Connection timeouts of the directors (ipvsadm --set)' });
