// Rules about a keepalived.conf that differs from the lab file, or that keepalived reads otherwise than it appears.

import { getForwardingMode, getPreferredMasters } from '../../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { getSilentServerBudget } from '../../../nodes/faults/server-effects.ts';
import type { ConfigStatement, RealServerConfig, VirtualServerConfig } from '../../keepalived/config-model.ts';
import { matchesLabService } from '../../keepalived/custom-configs.ts';
import type { KeywordRejection } from '../../keepalived/notes.ts';
import {
  findLastStatement,
  findStatements,
  flattenTree,
  formatLabDuration,
  hasNoBreakSpace,
  mentionsKeyword,
  readStringArg,
} from '../../keepalived/statements.ts';
import { buildCandidateFromLab, getVrrpElections, type VrrpElection } from '../elections.ts';
import { getUpstreamConfigs, type LintFinding, type LintRule, type LintSubject, reportAt } from '../rule.ts';

const configMismatchRule: LintRule = {
  title: 'keepalived.conf does not match the lab file',
  reason:
    'A director with a custom keepalived.conf runs the services and instances defined there, but `contract` steps verify them against the lab file and fail on any difference. If two directors have different tables, clients reach different real servers after a failover. If they have different addresses, some become unreachable (and keepalived before 2.3.3 rejects adverts whose addresses differ from its own).',
  fix: "Keep the lab file and every director's keepalived.conf consistent.",
  find: (subject) => {
    const elections = getVrrpElections(subject);
    return [
      ...elections.flatMap(compareInstance),
      ...elections.flatMap(compareAddresses),
      ...elections.flatMap(({ name, candidates }) =>
        candidates
          .filter((c) => c.missingKeywords.length > 0)
          .map(({ node, missingKeywords, locations }) => ({
            location: locations.instance,
            message: `${name} on ${node}: it is missing ${missingKeywords.join(' and ')}`,
          })),
      ),
      ...compareStartupDelay(subject),
      ...compareServices(subject),
    ];
  },
};

/**
 * Compares the highest-priority director's settings with the lab file. Other rules cover differences between directors.
 */
function compareInstance({ name, vrrp, candidates: [best] }: VrrpElection): readonly LintFinding[] {
  const member = vrrp.members.find((m) => m.node === best?.node);
  if (!best || !member) return [];
  const expected = buildCandidateFromLab(vrrp, member);
  const expectedMasters = getPreferredMasters(vrrp).map((m) => m.node);
  const mismatches = best.advertSettings.flatMap(({ label, value, secret, location }, i) => {
    const expectedValue = expected.advertSettings[i]?.value;
    if (value === expectedValue) return [];
    return [
      {
        location,
        text: secret
          ? `the ${label} does not match the lab file`
          : `the ${label} is ${value}, but ${expectedValue} in the lab file`,
      },
    ];
  });
  // keepalived ignores nopreempt on a director that starts as master.
  const preempts = best.preempt || best.startsAsMaster;
  return [
    ...mismatches,
    ...(expectedMasters.includes(best.node)
      ? []
      : [
          {
            location: best.locations.priority,
            text: `it has the highest priority, but the lab file gives that to ${expectedMasters.join(' and ')}`,
          },
        ]),
    ...(best.advertIntervalMs === expected.advertIntervalMs
      ? []
      : [
          {
            location: best.locations.advert,
            text: `the advert interval is ${formatMs(best.advertIntervalMs)}, but ${formatMs(expected.advertIntervalMs)} in the lab file`,
          },
        ]),
    ...(preempts === expected.preempt
      ? []
      : [
          {
            location: best.locations.preempt,
            text: preempts
              ? 'preemption is enabled, but the lab file disables it'
              : 'preemption is disabled, but the lab file enables it',
          },
        ]),
  ].map(({ location, text }) => ({ location, message: `${name} on ${best.node}: ${text}` }));
}

/** Finds virtual addresses that appear only in keepalived.conf or only in the lab file. */
function compareAddresses({ name, vrrp, candidates }: VrrpElection): readonly LintFinding[] {
  const expected = vrrp.addresses.map((a) => a.address);
  return candidates.flatMap(({ node, addresses, locations }) => {
    const extra = [...new Set(addresses)].filter((a) => !expected.includes(a));
    const missing = expected.filter((a) => !addresses.includes(a));
    const text = [
      ...(missing.length > 0 ? [`it does not manage ${missing.join(' and ')}`] : []),
      ...(extra.length > 0
        ? [`it manages ${extra.join(' and ')}, which the lab file does not list for this instance`]
        : []),
    ].join('; ');
    return text === '' ? [] : [{ location: locations.addresses, message: `${name} on ${node}: ${text}` }];
  });
}

/** Finds directors with a longer startup delay than the lab file declares. A contract would then find no master. */
function compareStartupDelay({ lab, configs }: LintSubject): readonly LintFinding[] {
  // All instances share the same startup delay.
  const [vrrp] = lab.vrrp;
  return [...configs].flatMap(([node, { instances }]) => {
    const [configured] = instances;
    if (!vrrp || !configured || configured.startupDelayMs <= vrrp.startupDelayMs) return [];
    const description = `${node} waits ${formatMs(configured.startupDelayMs)} after startup (vrrp_startup_delay or vrrp_delay_after_boot)`;
    return [
      reportAt(configured.location, `${description}; set startup: ${formatLabDuration(configured.startupDelayMs)}`),
    ];
  });
}

function compareServices({ lab, configs }: LintSubject): readonly LintFinding[] {
  return [...configs].flatMap(([node, { services }]) =>
    lab.services.flatMap((service) => {
      const configured = services.find((s) => matchesLabService(s, service));
      const differences =
        configured && !configured.importBlocker ? describeServiceDifferences(configured, service) : [];
      return configured && differences.length > 0
        ? [reportAt(configured.location, `${service.name} on ${node}: ${differences.join('; ')}`)]
        : [];
    }),
  );
}

/** Describes how a virtual_server differs from the service in the lab file. */
function describeServiceDifferences(configured: VirtualServerConfig, service: VirtualService): readonly string[] {
  const { scheduler, persistence } = service;
  // Real server ports matter only if the director rewrites ports.
  const byPort = service.entry === undefined && modes[service.mode].mapsPorts;
  const toKey = (address: string, port: number) => (byPort ? formatEndpoint(address, port) : address);
  const actual = new Map(configured.realServers.map((r) => [toKey(r.address.text, r.port), r]));
  const expected = new Map(service.realServers.map((r) => [toKey(r.address, r.port), r]));
  const extra = [...actual.keys()].filter((key) => !expected.has(key));
  const missing = [...expected.keys()].filter((key) => !actual.has(key));
  const persistenceTimeouts = [configured.persistence, persistence].map((p) => (p ? formatMs(p.timeoutMs) : 'none'));
  return [
    ...(missing.length > 0 ? [`it is missing real server ${missing.join(' and ')}`] : []),
    ...(extra.length > 0 ? [`it has real server ${extra.join(' and ')}, which the lab file does not list`] : []),
    ...[...expected].flatMap(([key, realServer]) => compareRealServer(key, actual.get(key), realServer, service)),
    ...compareDetectionTime(configured, service),
    ...compareWarmup(configured, service),
    ...compareHealthOptions(configured, service),
    ...compareFlags(configured, service),
    ...(configured.scheduler === scheduler ? [] : [`its scheduler is ${configured.scheduler}, not ${scheduler}`]),
    ...(persistenceTimeouts[0] === persistenceTimeouts[1]
      ? []
      : [`its persistence is ${persistenceTimeouts[0]}, not ${persistenceTimeouts[1]}`]),
    ...(configured.persistenceEngine ? [`it has persistence_engine ${configured.persistenceEngine.name}`] : []),
  ];
}

/** Finds health and quorum options in the lab file that the configuration does not match. */
function compareHealthOptions(
  configured: VirtualServerConfig,
  { health, quorum, alpha, omega, sorry }: VirtualService,
): readonly string[] {
  if (!health) return [];
  const weight = configured.quorum?.weight ?? 1;
  const settings: readonly (readonly [string, unknown, unknown])[] = [
    ['alpha', alpha, configured.alpha],
    ['omega', omega, configured.omega],
    ['quorum_up', quorum?.up, configured.quorum?.up],
    ['quorum_down', quorum?.down, configured.quorum?.down],
    ['inhibit_on_failure', health.inhibit, configured.realServers.every((r) => r.inhibit)],
    [`sorry_server ${sorry?.address}`, sorry, configured.sorry?.address.text === sorry?.address],
  ];
  const missing = settings.flatMap(([keyword, expected, actual]) => (expected && !actual ? [keyword] : []));
  return [
    ...(missing.length > 0 ? [`it is missing ${missing.join(' and ')}`] : []),
    ...(quorum && quorum.weight !== weight ? [`its quorum is ${weight}, not ${quorum.weight}`] : []),
  ];
}

/** Returns how the flags of a service differ. */
function compareFlags(configured: VirtualServerConfig, service: VirtualService): readonly string[] {
  const settings = [
    [`${service.scheduler}-port`, service.hashesPort, configured.hashesPort],
    [`${service.scheduler}-fallback`, service.fallsBack === true, configured.fallsBack],
    ['ops', service.ops === true, configured.ops],
  ] as const;
  return settings.flatMap(([keyword, expected, actual]) =>
    expected === actual ? [] : [`it ${actual ? 'has' : 'is missing'} ${keyword}`],
  );
}

/** Reports a configuration whose first checks start later than the lab file declares. */
function compareWarmup(
  { realServers, intervalMs }: VirtualServerConfig,
  { health }: VirtualService,
): readonly string[] {
  if (!health) return [];
  const warmupMs = Math.max(
    0,
    ...realServers.flatMap((r) => r.checkers.map((c) => c.warmupMs ?? c.intervalMs ?? intervalMs)),
  );
  if (warmupMs <= Math.max(health.intervalMs, health.warmupMs ?? 0)) return [];
  return [
    `its first checks are delayed by up to ${formatMs(warmupMs)} (warmup); set warmup: ${formatLabDuration(warmupMs)} under health`,
  ];
}

/** Reports a configuration that detects a failed real server later than the lab file declares, or never. */
function compareDetectionTime(
  { realServers, intervalMs }: VirtualServerConfig,
  { health }: VirtualService,
): readonly string[] {
  if (!health) return [];
  const expectedMs = getSilentServerBudget(health).ms;
  const detectionTimesMs = realServers.map(({ checkers }) =>
    Math.min(...checkers.map((c) => getSilentServerBudget({ ...c, intervalMs: c.intervalMs ?? intervalMs }).ms)),
  );
  const slowestMs = Math.max(0, ...detectionTimesMs);
  if (slowestMs <= expectedMs) return [];
  const detection =
    slowestMs === Number.POSITIVE_INFINITY ? 'never detects' : `takes up to ${formatMs(slowestMs)} to detect`;
  return [`it ${detection} an unresponsive real server, but the lab file allows ${formatMs(expectedMs)}`];
}

function compareRealServer(
  name: string,
  configured: RealServerConfig | undefined,
  realServer: RealServer,
  service: VirtualService,
): readonly string[] {
  if (!configured) return [];
  const mode = getForwardingMode(service, realServer);
  return [
    ...(configured.mode === mode ? [] : [`it forwards to ${name} in ${configured.mode} mode, not ${mode}`]),
    ...(configured.weight === realServer.weight
      ? []
      : [`${name} has weight ${configured.weight}, not ${realServer.weight}`]),
  ];
}

/** Creates a `find` function for the keywords that keepalived rejects for a given reason. */
function createKeywordFinder(reason: KeywordRejection): LintRule['find'] {
  return (subject) =>
    subject.rejectedKeywords.filter((r) => r.reason === reason).map(({ location, text }) => reportAt(location, text));
}

const multipleKeywordsRule: LintRule = {
  title: 'two keywords on one line of keepalived.conf',
  reason:
    'Each line holds one keyword and its values, and a brace starts a new line. keepalived treats a second keyword as extra values and silently ignores it: `TCP_CHECK { connect_timeout 1 connect_port 80 }` does not set a port. *Evidence:* keepalived 2.3.3 lists the check with the port of the real server.',
  fix: 'Put each keyword on a separate line.',
  find: createKeywordFinder('multiple'),
};

const unknownKeywordRule: LintRule = {
  title: 'a keyword that is not valid in its block',
  reason:
    'keepalived accepts each keyword only in certain blocks, and skips an unknown block entirely. Its configuration test then fails, and the director does not start. An unknown scheduler or forwarding method falls back to the default, and both are case-sensitive: `rr` must be lower case and `DR` upper case (check_parser.c).',
  fix: 'Use the keyword as documented for this block in keepalived.conf(5).',
  find: createKeywordFinder('unknown'),
};

const HASH_FLAGS = ['sh-port', 'sh-fallback', 'mh-port', 'mh-fallback'];

function findIgnoredSettings({ tokens, block = [] }: ConfigStatement): readonly LintFinding[] {
  const schedulerIndex = block.findIndex(({ tokens: [keyword] }) => keyword === 'lvs_sched' || keyword === 'lb_algo');
  const earlyFlags = findStatements(block.slice(0, Math.max(0, schedulerIndex)), ...HASH_FLAGS);
  const granularities = tokens[1] === 'group' ? findStatements(block, 'persistence_granularity') : [];
  const zeroRetries = [block, ...findStatements(block, 'real_server').map((server) => server.block ?? [])]
    .flatMap((statements) => findStatements(statements, 'retry'))
    .filter((retry) => retry.tokens[1] === '0');
  const replyLengths = findStatements(block, 'real_server')
    .flatMap((server) => findStatements(server.block ?? [], 'UDP_CHECK'))
    .filter((checker) => readStringArg(checker.block ?? [], 'require_reply') === undefined)
    .flatMap((checker) => findStatements(checker.block ?? [], 'min_reply_length', 'max_reply_length'));
  return [
    ...earlyFlags.map((flag) =>
      reportAt(flag.location, `${flag.tokens[0]} is ignored because it comes before the scheduler`),
    ),
    ...granularities.map((granularity) =>
      reportAt(
        granularity.location,
        'persistence_granularity is ignored with a group: clients persist by single address',
      ),
    ),
    ...zeroRetries.map((retry) => reportAt(retry.location, 'retry 0 is ignored outside a checker')),
    ...replyLengths.map((limit) =>
      reportAt(limit.location, `${limit.tokens[0]} is ignored unless require_reply has a pattern`),
    ),
  ];
}

function findIgnoredInitialState({ block = [] }: ConfigStatement): readonly LintFinding[] {
  const isNegative = Number(readStringArg(block, 'weight')) < 0;
  return (isNegative ? findStatements(block, 'init_fail') : []).map((statement) =>
    reportAt(
      statement.location,
      'init_fail is ignored with a negative weight: the priority drops only after the first run',
    ),
  );
}

const ignoredSettingRule: LintRule = {
  title: 'a setting that keepalived ignores where it is',
  reason:
    'keepalived 2.3.3 ignores the flags of sh and mh above `lvs_sched`, `retry 0` in a virtual_server or real_server, `persistence_granularity` in a virtual_server that uses a group, the reply lengths of a UDP_CHECK without a reply pattern, and `init_fail` with a negative weight. keepalived.conf(5) mentions none of these restrictions.',
  fix: 'Move the flags below the scheduler and `retry 0` into the checker. To use a granularity, write one virtual_server for each address. Give `require_reply` the pattern `XX`, which matches any byte. Use `init_fail` with a positive weight.',
  find: (subject) =>
    getUpstreamConfigs(subject).flatMap(({ tree }) => [
      ...findStatements(tree, 'virtual_server').flatMap(findIgnoredSettings),
      ...findStatements(tree, 'vrrp_script').flatMap(findIgnoredInitialState),
    ]),
};

function findImpliedServiceSettings(service: ConfigStatement): readonly LintFinding[] {
  const { block = [] } = service;
  const granularities = mentionsKeyword(block, 'persistence_timeout')
    ? []
    : findStatements(block, 'persistence_granularity');
  const hasMethod = (s: ConfigStatement) => mentionsKeyword(s.block ?? [], 'lvs_method', 'lb_kind');
  const lacksMethod = !hasMethod(service) && !findStatements(block, 'real_server').every(hasMethod);
  return [
    ...granularities.map((granularity) =>
      reportAt(granularity.location, 'persistence_granularity alone makes the service persistent for 360 s'),
    ),
    ...(lacksMethod
      ? [reportAt(service.location, 'without lvs_method, keepalived uses NAT and its --config-test fails')]
      : []),
  ];
}

function findImpliedPriority({ tokens, block = [] }: ConfigStatement): readonly LintFinding[] {
  const state = findLastStatement(block, 'state');
  if (state?.tokens[1] !== 'MASTER' || mentionsKeyword(block, 'priority')) return [];
  return [reportAt(state.location, `without a priority, state MASTER gives ${tokens[1]} priority 255, not 100`)];
}

const impliedSettingRule: LintRule = {
  title: 'an omitted setting with a surprising default',
  reason:
    'In keepalived 2.3.3, `state MASTER` without `priority` makes the director the address owner, which ignores weights and nopreempt. `persistence_granularity` without `persistence_timeout` turns persistence on. A real server without `lvs_method` uses NAT, and fails `keepalived --config-test`.',
  fix: 'Set `priority`, `persistence_timeout` or `lvs_method` explicitly. To end persistence, remove the granularity too.',
  find: (subject) =>
    getUpstreamConfigs(subject).flatMap(({ tree }) => [
      ...findStatements(tree, 'vrrp_instance').flatMap(findImpliedPriority),
      ...findStatements(tree, 'virtual_server').flatMap(findImpliedServiceSettings),
    ]),
};

const noBreakSpaceRule: LintRule = {
  title: 'no-break spaces in keepalived.conf',
  reason:
    'Text that is copied from a web page is often indented with no-break spaces (U+00A0). keepalived splits lines only at ASCII white space, so it sees an unknown keyword and ignores the line. *Evidence:* with such a `protocol TCP`, keepalived 2.3.3 creates a UDP service.',
  fix: "Replace them with ordinary spaces: `sed -i 's/\\xc2\\xa0/ /g' keepalived.conf`.",
  find: ({ configs }) => {
    const locations = [...configs.values()]
      .flatMap(({ tree }) => flattenTree(tree).filter(hasNoBreakSpace))
      .map(({ location }) => location);
    return [...new Set(locations.map(({ file }) => file))].map((file) => {
      const lines = [...new Set(locations.flatMap((location) => (location.file === file ? location.line : [])))];
      const subject = lines.length === 1 ? 'this line has' : `lines ${formatLineRanges(lines)} have`;
      const message = `${subject} no-break spaces (U+00A0), as after a copy from a web page: keepalived ignores the settings there`;
      return reportAt({ file, line: lines[0] ?? 1 }, message);
    });
  },
};

/** Formats ascending line numbers, as in "3 and 12 to 14". */
function formatLineRanges(lines: readonly number[]): string {
  const ends = lines.filter((line) => !lines.includes(line + 1));
  const starts = lines.filter((line) => !lines.includes(line - 1));
  return formatList(starts.map((start, i) => (start === ends[i] ? `${start}` : `${start} to ${ends[i]}`)));
}

export const keepalivedConfRules = {
  'config-mismatch': configMismatchRule,
  'multiple-keywords': multipleKeywordsRule,
  'unknown-keyword': unknownKeywordRule,
  'ignored-setting': ignoredSettingRule,
  'implied-setting': impliedSettingRule,
  'no-break-space': noBreakSpaceRule,
};
