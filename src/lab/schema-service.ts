import * as z from 'zod';
import { APPS, DNS_TYPES, HEALTH_PROBES, MODES, PROTOCOLS, SCHEDULERS, SNAT_PROTOCOLS } from '../model/words.ts';
import { GUE_PORT, TUNNELS } from '../net/packet.ts';
import {
  address,
  command,
  duration,
  isCommand,
  mapping,
  network,
  nodeName,
  oneOf,
  port,
  realServer,
  SELF,
  text,
  whole,
  within,
  yes,
} from './schema-words.ts';

/** Minimum, maximum and granularity of IPVS timeouts: whole seconds, up to a month. */
const PERSISTS = ['1s', '44640m', '1s'] as const;

const URL_PATH =
  'a path such as /health?deep=1 (percent-encode everything except letters, digits and -._~%:@&=+,;*()?/)';
/** A path of a URL (RFC 3986), without characters that start a comment or a quote in keepalived.conf. */
const urlPath = (description: string) =>
  text(URL_PATH, description, () => true, /^\/[A-Za-z0-9\-._~%:@&=+,;*()?/]{0,1000}$/);

/** Returns whether a name is valid in a DNS query (RFC 1035, and underscores as in _sip._udp). */
function isDnsName(name: string): boolean {
  return name === '.' || (name.length <= 254 && /^([A-Za-z0-9_-]{1,63}\.)*[A-Za-z0-9_-]{1,63}\.?$/.test(name));
}

const page = z.union([
  urlPath('Path to request; the response must have status 200'),
  z.strictObject({
    path: urlPath('Path to request'),
    host: text(
      'a host name such as shop.example.com',
      "Virtual host to request (default: the real server's address); with ssl, also sent as the SNI name",
      (v) => v.length <= 253,
      /^[A-Za-z0-9][A-Za-z0-9._-]*(:[1-9]\d{0,4})?$/,
    ).optional(),
    status: whole('Expected status (default 200, unless a digest is given)', 100, 599).optional(),
    digest: text(
      'an MD5 of 32 hexadecimal digits',
      'Expected MD5 of the response body',
      () => true,
      /^[0-9a-f]{32}$/,
    ).optional(),
  }),
]);

/** Maximum number of pages in one health check. */
const MOST_PAGES = 100;
const pageCount = `expected one to ${MOST_PAGES} pages`;

const web = (what: string) =>
  z
    .union([page, z.array(page).min(1, { error: pageCount }).max(MOST_PAGES, { error: pageCount })], {
      error: `expected ${URL_PATH}, or { path: /, host: NAME, status: 200, digest: ... }, or a list of at most ${MOST_PAGES} of these`,
    })
    .meta({ description: `${what}: a path to request, or \`{ path, host, status, digest }\`, or a list of these` })
    .optional();

const own = z
  .union(
    [
      duration('Longest timeout of any check', '10ms', '60m'),
      z.strictObject({
        timeout: duration('Longest timeout of any check', '10ms', '60m'),
        pages: whole('Maximum number of pages in any check (`url` in HTTP_GET and SSL_GET)', 1, MOST_PAGES),
      }),
    ],
    { error: 'expected a duration such as 3s, or { timeout: 3s, pages: 2 }' },
  )
  .meta({
    description:
      'Use the checks in a custom keepalived.conf (`keepalived:`), when they differ between real servers or a server has several. Specify the longest timeout, or `{ timeout, pages }`, and set the other timers to those of the slowest check',
  })
  .optional();

const health = z
  .strictObject(
    {
      tcp: duration('TCP_CHECK: a connection must open within this time', '10ms', '60m').optional(),
      http: web('HTTP_GET'),
      ssl: web('SSL_GET'),
      misc: z
        .union(
          [
            command('Exits with 0 if the server is healthy'),
            z.strictObject({
              script: command('The command'),
              dynamic: yes('The exit code sets the weight: 2 to 255 means 0 to 253 (misc_dynamic)'),
            }),
          ],
          { error: 'expected a command, or { script: COMMAND, dynamic: true }' },
        )
        .meta({
          description:
            'MISC_CHECK: a command to run on the director, or `{ script, dynamic }`; {address} and {port} expand to those of the real server',
        })
        .optional(),
      dns: z
        .strictObject(
          {
            // keepalived 2.3 misreads a dot after one character as an empty label (dns_name_handler in
            // check/check_dns.c).
            name: text('a name such as www.example.com, or . alone', 'Name to query', isDnsName).refine(
              (name) => !/^[^.]\../.test(name),
              {
                error:
                  'keepalived rejects names whose first label is a single character; expected a name such as www.example.com',
              },
            ),
            type: oneOf('Record type (default A)', DNS_TYPES).optional(),
          },
          mapping('a query: { name: NAME }'),
        )
        .meta({ description: 'DNS_CHECK: a query that the server must answer' })
        .optional(),
      udp: duration('UDP_CHECK: no ICMP port unreachable comes back within this time', '10ms', '60m').optional(),
      ping: duration('PING_CHECK: an echo reply must come back within this time', '10ms', '60m').optional(),
      custom: own,
      timeout: duration(
        'Timeout of one attempt, where the check does not set it (default 3s)',
        '10ms',
        '60m',
      ).optional(),
      interval: duration('Interval between checks of a real server (delay_loop)', '10ms', '60m'),
      port: whole('Port to check (default: the real server’s)', 1, 65535).optional(),
      retry: whole('Retries before the server counts as down (default 1)', 0, 100).optional(),
      retry_delay: duration('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
      warmup: duration(
        'The first check after a start waits at random, at most this long (warmup, default: `interval`)',
        '0s',
        '60m',
      ).optional(),
      inhibit: yes('A server that is down stays in the table with weight 0 (inhibit_on_failure)').optional(),
    },
    mapping('a health check: { tcp: 3s, interval: 3s }'),
  )
  .refine((h) => HEALTH_PROBES.filter((k) => h[k] !== undefined).length === 1, {
    error: `expected exactly one of ${HEALTH_PROBES.join(', ')}`,
  })
  .meta({
    description: 'Health check that keepalived runs against each real server',
    examples: [
      { tcp: '1s', interval: '3s' },
      { http: { path: '/health', status: 200 }, interval: '3s', retry: 2 },
    ],
  });

const quorum = z
  .strictObject(
    {
      weight: whole('Required total weight of healthy real servers', 1, 65535),
      up: command('Command run on the director when the quorum is reached (quorum_up)').optional(),
      down: command('Command run on the director when the quorum is lost (quorum_down)').optional(),
    },
    mapping('a quorum: { weight: 2, up: COMMAND, down: COMMAND }'),
  )
  .meta({
    description: 'Quorum of live real servers, and commands to run when it is reached and lost',
    examples: [{ weight: 2, up: 'echo up >> /tmp/quorum', down: 'echo down >> /tmp/quorum' }],
  });

/** keepalived startup and shutdown options, shared by services and SNAT rules. */
const ends = {
  alpha: yes('Treat a server as down until its first successful check (alpha)').optional(),
  omega: yes("Also run the quorum's `down` command when keepalived stops (omega)").optional(),
};

const THRESHOLD = [1, 2 ** 31 - 1] as const;
const limit = z
  .union(
    [
      whole('Maximum number of connections', ...THRESHOLD),
      z.strictObject({
        upper: whole('Maximum number of connections (uthreshold)', ...THRESHOLD),
        lower: whole('New connections resume below this number (lthreshold)', ...THRESHOLD),
      }),
    ],
    { error: 'expected a number of connections, or { upper: 1000, lower: 800 }' },
  )
  .meta({
    description:
      'Maximum number of connections, including closed ones that have not expired yet. New connections resume below three quarters of the limit, or below `lower` with `{ upper, lower }`',
    examples: [1000, { upper: 1000, lower: 800 }],
  });

const real = z
  .union(
    [
      whole('Weight', 0, 65535),
      z.strictObject({
        weight: whole('Weight', 0, 65535),
        port: port('Port, if different from the service port (nat and fnat)').optional(),
        address: address('Address to use, if the node has several').optional(),
        mode: oneOf(
          "Forwarding mode, if different from the service's (nat, dr and tun can be mixed)",
          MODES,
        ).optional(),
        limit: limit.optional(),
      }),
    ],
    { error: 'expected a weight from 0 to 65535, or { weight: ..., port: ..., address: ..., mode: ..., limit: ... }' },
  )
  .meta({
    description: 'A weight, or `{ weight, port, address, mode, limit }`',
    examples: [100, { weight: 100, port: 8080 }],
  });

const persistence = z
  .union(
    [
      duration('Persistence timeout', ...PERSISTS),
      z.strictObject({
        time: duration('How long a client stays with its real server', ...PERSISTS),
        mask: whole('Prefix length; clients in the same prefix are treated as one', 1, 128),
      }),
    ],
    { error: `expected ${within(...PERSISTS)}, or { time: 50s, mask: 24 }` },
  )
  .meta({
    description: 'How long a client stays with the same real server: a duration, or `{ time, mask }`',
    examples: ['60s', { time: '60s', mask: 24 }],
  });

const tunnel = z
  .union(
    [
      oneOf('Encapsulation type', TUNNELS),
      z.strictObject({
        kind: oneOf('Encapsulation type', TUNNELS),
        checksum: yes('Add a checksum of the encapsulated packet').optional(),
      }),
    ],
    { error: `expected one of ${TUNNELS.join(', ')}, or { kind: gre, checksum: true }` },
  )
  .meta({
    description: `Encapsulation for tun mode: ${TUNNELS.join(', ')} (UDP port ${GUE_PORT}), or \`{ kind, checksum }\` (default ipip)`,
  });

/** An entry of the `services` section. */
export const service = z
  .strictObject(
    {
      vip: address('The virtual IP address (VIP) that clients connect to'),
      port: whole(
        'Service port, and the default port of the real servers; 0 matches every port of the VIP that no other service uses, and requires persistence',
        0,
        65535,
      ),
      mark: whole(
        'Firewall mark that identifies the service instead of VIP and port. Services with the same mark share one table entry. On directors without a setup script, packets are marked automatically',
        1,
        4294967295,
      ).optional(),
      protocol: oneOf('Transport (default tcp)', PROTOCOLS).optional(),
      mode: oneOf('Forwarding mode', MODES),
      tunnel: tunnel.optional(),
      scheduler: oneOf('Scheduler of the service (default rr)', SCHEDULERS).optional(),
      hash: oneOf('For sh and mh: what is hashed in addition to the client’s address (sh-port, mh-port)', [
        'port',
      ]).optional(),
      fallback: yes(
        'For sh and mh: use another real server if the selected one is overloaded or has weight 0 (sh-fallback, mh-fallback). Otherwise its clients get no response',
      ).optional(),
      ops: yes(
        'One-packet scheduling (ops): schedule each datagram separately, even from the same client port',
      ).optional(),
      reals: z
        .record(realServer('A real server'), real, mapping('real servers with their weights: { rs1: 100 }'))
        .meta({
          description:
            'The real servers and their weights. Use keys like `rs1:8002` for several servers on one node (nat and fnat)',
        }),
      lips: z
        .array(address('A LIP of a director'), mapping('a list of LIPs'))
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
      persistence: persistence.optional(),
      health: health.optional(),
      quorum: quorum.optional(),
      ...ends,
      suspend: z
        .union([z.boolean(), z.literal('table')], { error: 'expected true, false or table' })
        .meta({
          description:
            'Run health checks only while the director has the VIP (ha_suspend), so its table is stale right after a takeover. With `table`, the service is in the table only while it has the VIP, because your notify scripts load and clear it',
        })
        .optional(),
      sorry: text(
        `a node name, or ${SELF.join(' or ')} for the director itself`,
        'The node that serves requests when quorum is lost (sorry_server)',
        (v) => SELF.includes(v) || nodeName('').safeParse(v).success,
      ).optional(),
      app: oneOf(
        "Application on the real servers: http (default), https or dns (default if the real servers serve the port as tls or dns, or the health check uses that protocol), toa (HTTP that reads the client address from TOA or UOA), websocket or download (HTTP with long-lived connections, to show how faults affect them), syslog (one-way datagrams), mysql (MariaDB), banner (a custom server that sends a greeting, such as sshd or an FTP server, started by the real servers' `setup`)",
        APPS,
      ).optional(),
    },
    mapping('a service: { vip: ..., port: ..., mode: ..., reals: ... }'),
  )
  .meta({
    description: 'A virtual service: its VIP, mode, scheduler and real servers',
    examples: [
      { vip: '10.0.0.100', port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 }, health: { tcp: '1s', interval: '3s' } },
    ],
  });

const snatHealth = z
  .strictObject(
    {
      misc: text(
        'a command (SNAT has no port to connect to, so a command is its only check)',
        'MISC_CHECK: runs on the director and exits with 0 if the address is usable; {address} and {protocol} expand to those of the rule',
        isCommand,
      ),
      timeout: duration('Timeout of one attempt (default 3s)', '10ms', '60m').optional(),
      interval: duration('Interval between checks (delay_loop)', '10ms', '60m'),
      retry: whole('Retries before the address counts as down (default 1)', 0, 100).optional(),
      retry_delay: duration('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
      inhibit: yes('An address that is down stays in the table with weight 0 (inhibit_on_failure)').optional(),
    },
    mapping('a health check: { misc: COMMAND, interval: 3s }'),
  )
  .meta({ description: 'Health check that keepalived runs for each protocol of the rule: a command (dpvs)' });

/** An entry of the `snat` section. */
export const snat = z
  .strictObject(
    {
      from: network('The subnet of the inside hosts'),
      to: address('The translated source address, which belongs to a director or a VRRP instance'),
      out: text('a segment or a device of the director', 'Outgoing segment or device on the director', (v) => v !== ''),
      in: text(
        'a segment or a device of the director',
        'Incoming segment or device on the director (default: any)',
        (v) => v !== '',
      ).optional(),
      destination: network('Translate only packets to this subnet (default: any destination)').optional(),
      protocols: z
        .array(oneOf('A protocol', SNAT_PROTOCOLS), mapping(`a list of ${SNAT_PROTOCOLS.join(', ')}`))
        .min(1, { error: `expected at least one of ${SNAT_PROTOCOLS.join(', ')}` })
        .meta({ description: 'Protocols to translate (default: tcp, udp and icmp)' })
        .optional(),
      health: snatHealth.optional(),
      quorum: quorum.optional(),
      ...ends,
      inside: nodeName('The inside node that the contract connects from').optional(),
      outside: nodeName('The outside node that the contract connects to; it serves a port').optional(),
    },
    mapping('an SNAT rule: { from: SUBNET, to: ADDRESS, out: SEGMENT }'),
  )
  .meta({
    description: 'SNAT: hosts of a subnet reach the outside with an address of the director',
    examples: [{ from: '192.168.100.0/24', to: '10.0.0.1', out: 'wan' }],
  });

/** The `timeouts` section. */
export const timeouts = z
  .strictObject(
    {
      tcp: duration('Timeout for established TCP connections', ...PERSISTS),
      fin: duration('Timeout for TCP connections after a FIN', ...PERSISTS),
      udp: duration('Timeout for UDP flows', ...PERSISTS),
    },
    mapping('timeouts: { tcp: 900s, fin: 120s, udp: 300s }'),
  )
  .meta({ description: 'Connection timeouts of the directors (ipvsadm --set)' });
