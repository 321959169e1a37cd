import * as z from 'zod';
import {
  APPS,
  DNS_TYPES,
  FTP_MODES,
  HEALTH_PROBES,
  MODES,
  PORT_BACKENDS,
  PROTOCOLS,
  PROXY_VERSIONS,
  SCHEDULERS,
  SNAT_PROTOCOLS,
  UOA_MODES,
} from '../../core/model/keywords.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { GUE_PORT, TUNNEL_KINDS } from '../../core/net/packet.ts';
import {
  addressSchema,
  booleanSchema,
  commandSchema,
  describeDurationRange,
  durationSchema,
  enumSchema,
  exactlyOneOf,
  expecting,
  integerSchema,
  isShellCommand,
  LOOPBACK_ADDRESSES,
  listSchema,
  mappingSchema,
  nodeNameSchema,
  pathSchema,
  portSchema,
  realServerKeySchema,
  recordSchema,
  stringSchema,
  subnetSchema,
  textSchema,
  timerSchema,
  unionSchema,
} from './primitives.ts';

const accessListSchema = (description: string) =>
  listSchema(
    stringSchema(
      'an address, or a subnet such as 10.0.0.0/24',
      'A client address or network',
      (v) => (parseAddress(v) ?? parseSubnet(v)) !== undefined,
    ),
    'a list of addresses and subnets',
    'address or subnet',
  )
    .describe(description)
    .optional();

/** The keys of a service that only DPVS supports. */
const dpvsServiceKeys = {
  synproxy: booleanSchema(
    'DPVS completes the TCP handshake with the client before it connects to a real server (syn_proxy; no effect on UDP)',
  ).optional(),
  proxy_protocol: enumSchema(
    "DPVS sends the client's address in a PROXY protocol header instead of TOA or UOA (fnat; v1 needs TCP)",
    PROXY_VERSIONS,
  ).optional(),
  allow: accessListSchema('DPVS ignores all clients except these addresses and subnets'),
  deny: accessListSchema('DPVS ignores these client addresses and subnets, even if they are allowed'),
  established_timeout: durationSchema(
    'DPVS ends a TCP connection that has been idle for this long (establish_timeout)',
    '1s',
    '60m',
    '1s',
  ).optional(),
  expire_quiescent: booleanSchema(
    'DPVS ends a connection once its real server has weight 0 or was removed (expire_quiescent_conn)',
  ).optional(),
  passive_health: booleanSchema(
    "DPVS sets a real server's weight to 0 for a while when a client's connection to it fails (--dest-check)",
  ).optional(),
};

/** The keys of a node that only a DPVS director supports. */
export const dpvsNodeKeys = {
  workers: integerSchema('Number of forwarding threads on a DPVS director (default 1)', 1, 16).optional(),
  ports: enumSchema(
    "How a DPVS director accesses its NICs: through packet sockets on the engine's kernel (`af_packet`, the default), or exclusively as virtio NICs of a virtual machine (`virtio`)",
    PORT_BACKENDS,
  ).optional(),
  port_names: recordSchema(
    'port names by segment: { lan: dpdk1 }',
    nodeNameSchema('A segment'),
    stringSchema('a name such as dpdk1', 'Port name', /^[A-Za-z][\w.-]{0,10}$/),
  )
    .describe(
      'DPVS port names by segment (default: NAME for an interface named NAME.kni, otherwise dpdk0, dpdk1 and so on)',
    )
    .optional(),
  kni: listSchema(
    addressSchema("A kernel address on one of the DPVS director's segments"),
    'a list of addresses',
    'address',
  )
    .describe(
      'Kernel addresses on KNI devices (such as dpdk0.kni), for programs that run alongside DPVS (dpvs only; requires `ports: virtio`, or /dev/vhost-net on the engine host)',
    )
    .optional(),
  uoa: enumSchema(
    "How DPVS passes the client's address with UDP: as an IPv4 option (`ipo`, the default), or in IP protocol 248 (`opp`), which only real servers with `app: toa` read",
    UOA_MODES,
  ).optional(),
  dpvs_conf: pathSchema(
    'Your dpvs.conf. Settings that depend on the hardware are overridden, and the verdict lists them',
  ).optional(),
};

const URL_PATH_HINT =
  'a path such as /health?deep=1 (percent-encode everything except letters, digits and -._~%:@&=+,;*()?/)';
/** A path of a URL (RFC 3986), without characters that start a comment or a quote in keepalived.conf. */
const urlPathSchema = (description: string) =>
  stringSchema(URL_PATH_HINT, description, /^\/[A-Za-z0-9\-._~%:@&=+,;*()?/]{0,1000}$/);

/** Returns whether a name is valid in a DNS query (RFC 1035, and underscores as in _sip._udp). */
function isDnsName(name: string): boolean {
  return name === '.' || (name.length <= 254 && /^([A-Za-z0-9_-]{1,63}\.)*[A-Za-z0-9_-]{1,63}\.?$/.test(name));
}

const pageSchema = z.union([
  urlPathSchema('Path to request; the response must have status 200'),
  z.strictObject({
    path: urlPathSchema('Path to request'),
    host: stringSchema(
      'a host name such as shop.example.com',
      "Virtual host to request (default: the real server's address); with ssl, also sent as the SNI name",
      /^[A-Za-z0-9][A-Za-z0-9._-]*(:[1-9]\d{0,4})?$/,
      (v) => v.length <= 253,
    ).exactOptional(),
    status: integerSchema('Expected status (default 200, unless a digest is given)', 100, 599).exactOptional(),
    digest: stringSchema(
      'an MD5 of 32 hexadecimal digits',
      'Expected MD5 of the response body',
      /^[0-9a-f]{32}$/,
    ).exactOptional(),
    // Every such text is a valid pattern, and needs no escapes in keepalived.conf.
    regex: stringSchema(
      'letters, digits, spaces and , : = / _ -, with . for any character and | between alternatives',
      'A pattern that the response must contain, such as `status: up`. keepalived searches the headers too',
      /^[\w .,:=/|-]{1,200}$/,
    ).exactOptional(),
  }),
]);

/** Maximum number of pages in one health check. */
const MAX_PAGES = 100;
const pageCountError = expecting(`one to ${MAX_PAGES} pages`);

const webCheckSchema = (checker: string) =>
  unionSchema(
    `${URL_PATH_HINT}, or { path: /, host: NAME, status: 200, digest: ... }, or a list of at most ${MAX_PAGES} of these`,
    [pageSchema, z.array(pageSchema).min(1, pageCountError).max(MAX_PAGES, pageCountError)],
  )
    .describe(`${checker}: a path to request, or \`{ path, host, status, digest, regex }\`, or a list of these`)
    .optional();

const customCheckSchema = unionSchema('a duration such as 3s, or { timeout: 3s, pages: 2 }', [
  timerSchema('Longest timeout of any check'),
  z.strictObject({
    timeout: timerSchema('Longest timeout of any check'),
    pages: integerSchema('Maximum number of pages in any check (`url` in HTTP_GET and SSL_GET)', 1, MAX_PAGES),
  }),
])
  .describe(
    'Use the checks in a custom keepalived.conf (`keepalived:`), when they differ between real servers or a server has several. Specify the longest timeout, or `{ timeout, pages }`, and set the other timers to those of the slowest check',
  )
  .optional();

const healthSchema = mappingSchema('a health check: { tcp: 3s, interval: 3s }', {
  tcp: timerSchema('TCP_CHECK: a connection must open within this time').optional(),
  http: webCheckSchema('HTTP_GET'),
  ssl: webCheckSchema('SSL_GET'),
  misc: unionSchema('a command, or { script: COMMAND, dynamic: true }', [
    commandSchema('Exits with 0 if the server is healthy'),
    z.strictObject({
      script: commandSchema('The command'),
      dynamic: booleanSchema('The exit code sets the weight: 2 to 255 means 0 to 253 (misc_dynamic)'),
    }),
  ])
    .describe(
      'MISC_CHECK: a command to run on the director, or `{ script, dynamic }`; {address} and {port} expand to those of the real server',
    )
    .optional(),
  dns: mappingSchema('a query: { name: NAME }', {
    // keepalived 2.3 misreads a dot after one character as an empty label (dns_name_handler in
    // check/check_dns.c).
    name: stringSchema('a name such as www.example.com, or . alone', 'Name to query', isDnsName).refine(
      (name) => !/^[^.]\../.test(name),
      'keepalived rejects names whose first label is a single character; expected a name such as www.example.com',
    ),
    type: enumSchema('Record type (default A)', DNS_TYPES).optional(),
  })
    .describe('DNS_CHECK: a query that the server must answer')
    .optional(),
  udp: timerSchema('UDP_CHECK: no ICMP port unreachable comes back within this time').optional(),
  ping: timerSchema('PING_CHECK: an echo reply must come back within this time').optional(),
  custom: customCheckSchema,
  timeout: timerSchema('Timeout of one attempt, where the check does not set it (default 3s)').optional(),
  interval: timerSchema('Interval between checks of a real server (delay_loop)'),
  port: portSchema("Port to check (default: the real server's)").optional(),
  retry: integerSchema('Retries before the server counts as down (default 1)', 0, 100).optional(),
  retry_delay: durationSchema('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
  warmup: durationSchema(
    'Maximum random delay before the first check after startup (warmup, default: `interval`)',
    '0s',
    '60m',
  ).optional(),
  inhibit: booleanSchema('A server that is down stays in the table with weight 0 (inhibit_on_failure)').optional(),
})
  .refine(...exactlyOneOf(HEALTH_PROBES))
  .meta({
    description: 'Health check that keepalived runs against each real server',
    examples: [
      { tcp: '1s', interval: '3s' },
      { http: { path: '/health', status: 200 }, interval: '3s', retry: 2 },
    ],
  });

const quorumSchema = mappingSchema('a quorum: { weight: 2, up: COMMAND, down: COMMAND }', {
  weight: integerSchema('Required total weight of healthy real servers', 1, MAX_WEIGHT),
  up: commandSchema('Command run on the director when the quorum is reached (quorum_up)').optional(),
  down: commandSchema('Command run on the director when the quorum is lost (quorum_down)').optional(),
}).meta({
  description: 'Quorum of live real servers, and commands to run when it is reached and lost',
  examples: [{ weight: 2, up: 'echo up >> /tmp/quorum', down: 'echo down >> /tmp/quorum' }],
});

/** keepalived startup and shutdown options, shared by services and SNAT rules. */
const alphaOmegaKeys = {
  alpha: booleanSchema('Treat a server as down until its first successful check (alpha)').optional(),
  omega: booleanSchema("Also run the quorum's `down` command when keepalived stops (omega)").optional(),
};

const snatHealthSchema = mappingSchema('a health check: { misc: COMMAND, interval: 3s }', {
  misc: stringSchema(
    'a command (SNAT has no port to connect to, so a command is its only check)',
    'MISC_CHECK: runs on the director and exits with 0 if the address is usable; {address} and {protocol} expand to those of the rule',
    isShellCommand,
  ),
  timeout: timerSchema('Timeout of one attempt (default 3s)').optional(),
  interval: timerSchema('Interval between checks (delay_loop)'),
  retry: integerSchema('Retries before the address counts as down (default 1)', 0, 100).optional(),
  retry_delay: durationSchema('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
  inhibit: booleanSchema('An address that is down stays in the table with weight 0 (inhibit_on_failure)').optional(),
}).describe('Health check that keepalived runs for each protocol of the rule: a command (dpvs)');

/** Minimum, maximum and granularity of IPVS timeouts: whole seconds, up to a month. */
const IPVS_TIMEOUT_RANGE = ['1s', '44640m', '1s'] as const;

const THRESHOLD_RANGE = [1, 2 ** 31 - 1] as const;
const limitSchema = unionSchema('a number of connections, or { upper: 1000, lower: 800 }', [
  integerSchema('Maximum number of connections', ...THRESHOLD_RANGE),
  z.strictObject({
    upper: integerSchema('Maximum number of connections (uthreshold)', ...THRESHOLD_RANGE),
    lower: integerSchema('New connections resume below this number (lthreshold)', ...THRESHOLD_RANGE),
  }),
]).meta({
  description:
    'Maximum number of connections, including closed ones that have not expired yet. New connections resume below three quarters of the limit, or below `lower` with `{ upper, lower }`',
  examples: [1000, { upper: 1000, lower: 800 }],
});

const realServerSchema = unionSchema(
  `a weight from 0 to ${MAX_WEIGHT}, or { weight: ..., port: ..., address: ..., mode: ..., limit: ... }`,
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
).meta({
  description: 'A weight, or `{ weight, port, address, mode, limit }`',
  examples: [100, { weight: 100, port: 8080 }],
});

const persistenceSchema = unionSchema(`${describeDurationRange(...IPVS_TIMEOUT_RANGE)}, or { time: 50s, mask: 24 }`, [
  durationSchema('Persistence timeout', ...IPVS_TIMEOUT_RANGE),
  z.strictObject({
    time: durationSchema('How long a client stays with its real server', ...IPVS_TIMEOUT_RANGE),
    mask: integerSchema('Prefix length; clients in the same prefix are treated as one', 1, 128),
  }),
]).meta({
  description: 'How long a client stays with the same real server: a duration, or `{ time, mask }`',
  examples: ['60s', { time: '60s', mask: 24 }],
});

const tunnelSchema = unionSchema(`one of ${TUNNEL_KINDS.join(', ')}, or { kind: gre, checksum: true }`, [
  enumSchema('Encapsulation type', TUNNEL_KINDS),
  z.strictObject({
    kind: enumSchema('Encapsulation type', TUNNEL_KINDS),
    checksum: booleanSchema('Add a checksum of the encapsulated packet').optional(),
  }),
]).describe(
  `Encapsulation for tun mode: ${TUNNEL_KINDS.join(', ')} (UDP port ${GUE_PORT}), or \`{ kind, checksum }\` (default ipip)`,
);

const requestSchema = mappingSchema('{ host: NAME, path: PATH } or { data: TEXT }', {
  host: stringSchema(
    'a host name',
    'The Host header and TLS server name (default: the VIP), or the name that the app `dns` resolves',
    (v) => /^[\w.-]{1,253}$/.test(v),
  ).optional(),
  path: stringSchema('a path that starts with / and has no spaces', 'The path and query (default /)', (v) =>
    /^\/[!-~]{0,1000}$/.test(v),
  ).optional(),
  method: stringSchema('a method in capitals, other than HEAD and CONNECT', 'The HTTP method (default GET)', (v) =>
    /^(?!HEAD$|CONNECT$)[A-Z]{1,32}$/.test(v),
  ).optional(),
  headers: recordSchema(
    'headers by name: { Cookie: beta=1 }',
    stringSchema('a header name other than Host, Content-Length and Transfer-Encoding', 'A name', (v) =>
      /^(?!(host|content-length|transfer-encoding)$)[\w-]{1,100}$/i.test(v),
    ),
    stringSchema('up to 1000 printable ASCII characters', 'Its value', (v) => /^[!-~][ -~]{0,999}$/.test(v)),
  )
    .describe('Further HTTP headers')
    .optional(),
  proxy_protocol: booleanSchema(
    'Begin each connection with a PROXY protocol header, for a listener that expects one',
  ).optional(),
  client_certificate: booleanSchema(
    "Present the lab's certificate, /lab/tls/cert.pem, if a TLS server asks for one (default true)",
  ).optional(),
  data: stringSchema('up to 1000 characters', 'The message for the app `raw`', (v) =>
    /^[^\0]{1,1000}$/.test(v),
  ).optional(),
}).meta({ description: 'What clients send', examples: [{ host: 'shop.example.com', path: '/health' }] });

function isPortRange(text: string): boolean {
  const [, first = 0, last = 0] = /^(\d+)-(\d+)$/.exec(text)?.map(Number) ?? [];
  return first > 0 && first < last && last <= 65_535;
}

const ftpSchema = mappingSchema('{ modes: [pasv, epsv], user: "NAME:PASSWORD", path: /FILE }', {
  modes: listSchema(enumSchema('A mode', FTP_MODES), 'a list of modes', 'mode')
    .describe('The kinds of data connection that must work (default: all)')
    .optional(),
  user: stringSchema('NAME:PASSWORD', 'The account with which clients log in (default: anonymous)', (v) =>
    /^[!-9;-~]{1,100}:[ -~]{0,100}$/.test(v),
  ).optional(),
  path: stringSchema(
    'a path that starts with / and has no spaces',
    'The file that clients download from servers of your own (default: they list the folder in which they start)',
    (v) => /^\/[!-~]{0,1000}$/.test(v),
  ).optional(),
  passive_ports: stringSchema(
    'a range of ports such as 10000-20000',
    "The ports that the built-in servers use for passive data connections. They also get the service's `mark`",
    isPortRange,
  ).optional(),
}).describe('Settings of the app `ftp`');

const responseSchema = mappingSchema('{ status: STATUS, contains: TEXT }', {
  status: integerSchema(
    'The HTTP status (default: any below 500). For DNS: 200 with records, 204 without, 403 for REFUSED, 404 for NXDOMAIN',
    200,
    599,
  ).optional(),
  contains: stringSchema(
    'up to 1000 characters',
    'Text that the content must include. For DNS: one of the addresses of `request.host`',
    (v) => /^[^\0]{1,1000}$/.test(v),
  ).optional(),
}).meta({
  description: 'The expected response (default: the status and content that the service has at the start)',
  examples: [{ status: 301 }],
});

/** An entry of the `services` section. */
export const serviceSchema = mappingSchema('a service: { vip: ..., port: ..., mode: ..., reals: ... }', {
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
  servers: listSchema(nodeNameSchema('A node'), 'a list of nodes', 'node')
    .describe(
      'For a service without `mode`: the nodes that must serve its requests, recognized by the `X-Lab-Server` header that `serve` adds (default: those that do at the start)',
    )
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
  reals: recordSchema(
    'real servers with their weights: { rs1: 100 }',
    realServerKeySchema('A real server'),
    realServerSchema,
  )
    .describe(
      'The real servers and their weights; required with `mode`. Use keys like `rs1:8002` for several servers on one node (nat and fnat)',
    )
    .optional(),
  lips: listSchema(addressSchema('A LIP of a director'), 'a list of LIPs', 'LIP')
    .describe(
      "Which of the directors' LIPs the service uses (fnat; default: those on links that face its real servers)",
    )
    .optional(),
  masquerade: booleanSchema(
    "For nat: whether your firewall rules replace the client address with the director's, so real servers need no route to the client (default: as the packets show when the test begins)",
  ).optional(),
  persistence: persistenceSchema.optional(),
  health: healthSchema.optional(),
  quorum: quorumSchema.optional(),
  ...alphaOmegaKeys,
  suspend: unionSchema('true, false or table', [z.boolean(), z.literal('table')])
    .describe(
      'Run health checks only while the director has the VIP (ha_suspend), so its table is stale right after a takeover. Use `table` if your notify scripts add the service to the table when the director gets the VIP, and remove it afterwards',
    )
    .optional(),
  sorry: stringSchema(
    `a node name, or ${LOOPBACK_ADDRESSES.join(' or ')} for the director itself`,
    'The node that serves requests when quorum is lost (sorry_server)',
    (v) => LOOPBACK_ADDRESSES.includes(v) || nodeNameSchema('').safeParse(v).success,
  ).optional(),
  app: enumSchema(
    "Application on the real servers: http (default), http3 (default for UDP port 443), ftp (default if the service or its real servers are on port 21), https or dns (default if the real servers serve the port as tls or dns, or the health check uses that protocol), toa (HTTP that reads the client address from TOA or UOA), websocket or download (HTTP with long-lived connections, to show how faults affect them), syslog (one-way datagrams), mysql (MariaDB), smtp (a mail sink), banner (a custom server that sends a greeting, such as sshd, started by the real servers' `setup`), raw (a custom server that replies to `request.data`), connect (a custom server that only has to accept connections). Without `mode`, the default is detected when a test begins",
    APPS,
  ).optional(),
  ftp: ftpSchema.optional(),
  ...dpvsServiceKeys,
}).meta({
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
export const snatSchema = mappingSchema('an SNAT rule: { from: SUBNET, to: ADDRESS, out: SEGMENT }', {
  from: subnetSchema('The subnet of the inside hosts'),
  to: addressSchema('The translated source address, which belongs to a director or a VRRP instance'),
  out: textSchema('a segment or a device of the director', 'Outgoing segment or device on the director'),
  in: textSchema(
    'a segment or a device of the director',
    'Incoming segment or device on the director (default: any)',
  ).optional(),
  destination: subnetSchema('Translate only packets to this subnet (default: any destination)').optional(),
  protocols: listSchema(
    enumSchema('A protocol', SNAT_PROTOCOLS),
    `a list of ${SNAT_PROTOCOLS.join(', ')}`,
    `of ${SNAT_PROTOCOLS.join(', ')}`,
  )
    .describe('Protocols to translate (default: tcp, udp and icmp)')
    .optional(),
  health: snatHealthSchema.optional(),
  quorum: quorumSchema.optional(),
  ...alphaOmegaKeys,
  inside: nodeNameSchema('The inside node that sends the test requests').optional(),
  outside: nodeNameSchema('The outside node that receives the test requests; it must serve a port').optional(),
}).meta({
  description: 'SNAT: hosts of a subnet reach the outside with an address of the director',
  examples: [{ from: '192.168.100.0/24', to: '10.0.0.1', out: 'wan' }],
});

/** The `timeouts` section. */
export const timeoutsSchema = mappingSchema('timeouts: { tcp: 900s, fin: 120s, udp: 300s }', {
  tcp: durationSchema('Timeout for established TCP connections', ...IPVS_TIMEOUT_RANGE),
  fin: durationSchema(
    'Timeout for TCP connections in the FIN_WAIT state. It does not apply to a half-closed NAT connection, which lasts 60 s',
    ...IPVS_TIMEOUT_RANGE,
  ),
  udp: durationSchema('Timeout for UDP flows', ...IPVS_TIMEOUT_RANGE),
}).describe('Connection timeouts of the directors (ipvsadm --set)');
