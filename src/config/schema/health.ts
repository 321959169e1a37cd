import * as z from 'zod';
import { DNS_TYPES, HEALTH_PROBES } from '../../core/model/keywords.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import {
  booleanSchema,
  commandSchema,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  isShellCommand,
  stringSchema,
} from './primitives.ts';

const URL_PATH_HINT =
  'a path such as /health?deep=1 (percent-encode everything except letters, digits and -._~%:@&=+,;*()?/)';
/** A path of a URL (RFC 3986), without characters that start a comment or a quote in keepalived.conf. */
const urlPathSchema = (description: string) =>
  stringSchema(URL_PATH_HINT, description, () => true, /^\/[A-Za-z0-9\-._~%:@&=+,;*()?/]{0,1000}$/);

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
      (v) => v.length <= 253,
      /^[A-Za-z0-9][A-Za-z0-9._-]*(:[1-9]\d{0,4})?$/,
    ).optional(),
    status: integerSchema('Expected status (default 200, unless a digest is given)', 100, 599).optional(),
    digest: stringSchema(
      'an MD5 of 32 hexadecimal digits',
      'Expected MD5 of the response body',
      () => true,
      /^[0-9a-f]{32}$/,
    ).optional(),
  }),
]);

/** Maximum number of pages in one health check. */
const MAX_PAGES = 100;
const pageCountError = `expected one to ${MAX_PAGES} pages`;

const webCheckSchema = (checker: string) =>
  z
    .union(
      [pageSchema, z.array(pageSchema).min(1, { error: pageCountError }).max(MAX_PAGES, { error: pageCountError })],
      {
        error: `expected ${URL_PATH_HINT}, or { path: /, host: NAME, status: 200, digest: ... }, or a list of at most ${MAX_PAGES} of these`,
      },
    )
    .meta({ description: `${checker}: a path to request, or \`{ path, host, status, digest }\`, or a list of these` })
    .optional();

const customCheckSchema = z
  .union(
    [
      durationSchema('Longest timeout of any check', '10ms', '60m'),
      z.strictObject({
        timeout: durationSchema('Longest timeout of any check', '10ms', '60m'),
        pages: integerSchema('Maximum number of pages in any check (`url` in HTTP_GET and SSL_GET)', 1, MAX_PAGES),
      }),
    ],
    { error: 'expected a duration such as 3s, or { timeout: 3s, pages: 2 }' },
  )
  .meta({
    description:
      'Use the checks in a custom keepalived.conf (`keepalived:`), when they differ between real servers or a server has several. Specify the longest timeout, or `{ timeout, pages }`, and set the other timers to those of the slowest check',
  })
  .optional();

export const healthSchema = z
  .strictObject(
    {
      tcp: durationSchema('TCP_CHECK: a connection must open within this time', '10ms', '60m').optional(),
      http: webCheckSchema('HTTP_GET'),
      ssl: webCheckSchema('SSL_GET'),
      misc: z
        .union(
          [
            commandSchema('Exits with 0 if the server is healthy'),
            z.strictObject({
              script: commandSchema('The command'),
              dynamic: booleanSchema('The exit code sets the weight: 2 to 255 means 0 to 253 (misc_dynamic)'),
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
            name: stringSchema('a name such as www.example.com, or . alone', 'Name to query', isDnsName).refine(
              (name) => !/^[^.]\../.test(name),
              {
                error:
                  'keepalived rejects names whose first label is a single character; expected a name such as www.example.com',
              },
            ),
            type: enumSchema('Record type (default A)', DNS_TYPES).optional(),
          },
          expecting('a query: { name: NAME }'),
        )
        .meta({ description: 'DNS_CHECK: a query that the server must answer' })
        .optional(),
      udp: durationSchema('UDP_CHECK: no ICMP port unreachable comes back within this time', '10ms', '60m').optional(),
      ping: durationSchema('PING_CHECK: an echo reply must come back within this time', '10ms', '60m').optional(),
      custom: customCheckSchema,
      timeout: durationSchema(
        'Timeout of one attempt, where the check does not set it (default 3s)',
        '10ms',
        '60m',
      ).optional(),
      interval: durationSchema('Interval between checks of a real server (delay_loop)', '10ms', '60m'),
      port: integerSchema("Port to check (default: the real server's)", 1, 65535).optional(),
      retry: integerSchema('Retries before the server counts as down (default 1)', 0, 100).optional(),
      retry_delay: durationSchema('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
      warmup: durationSchema(
        'Maximum random delay before the first check after startup (warmup, default: `interval`)',
        '0s',
        '60m',
      ).optional(),
      inhibit: booleanSchema('A server that is down stays in the table with weight 0 (inhibit_on_failure)').optional(),
    },
    expecting('a health check: { tcp: 3s, interval: 3s }'),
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

export const quorumSchema = z
  .strictObject(
    {
      weight: integerSchema('Required total weight of healthy real servers', 1, MAX_WEIGHT),
      up: commandSchema('Command run on the director when the quorum is reached (quorum_up)').optional(),
      down: commandSchema('Command run on the director when the quorum is lost (quorum_down)').optional(),
    },
    expecting('a quorum: { weight: 2, up: COMMAND, down: COMMAND }'),
  )
  .meta({
    description: 'Quorum of live real servers, and commands to run when it is reached and lost',
    examples: [{ weight: 2, up: 'echo up >> /tmp/quorum', down: 'echo down >> /tmp/quorum' }],
  });

/** keepalived startup and shutdown options, shared by services and SNAT rules. */
export const alphaOmegaKeys = {
  alpha: booleanSchema('Treat a server as down until its first successful check (alpha)').optional(),
  omega: booleanSchema("Also run the quorum's `down` command when keepalived stops (omega)").optional(),
};

export const snatHealthSchema = z
  .strictObject(
    {
      misc: stringSchema(
        'a command (SNAT has no port to connect to, so a command is its only check)',
        'MISC_CHECK: runs on the director and exits with 0 if the address is usable; {address} and {protocol} expand to those of the rule',
        isShellCommand,
      ),
      timeout: durationSchema('Timeout of one attempt (default 3s)', '10ms', '60m').optional(),
      interval: durationSchema('Interval between checks (delay_loop)', '10ms', '60m'),
      retry: integerSchema('Retries before the address counts as down (default 1)', 0, 100).optional(),
      retry_delay: durationSchema('Delay before a retry (delay_before_retry, default 1s)', '0s', '60m').optional(),
      inhibit: booleanSchema(
        'An address that is down stays in the table with weight 0 (inhibit_on_failure)',
      ).optional(),
    },
    expecting('a health check: { misc: COMMAND, interval: 3s }'),
  )
  .meta({ description: 'Health check that keepalived runs for each protocol of the rule: a command (dpvs)' });
