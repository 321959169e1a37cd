// Rules about a keepalived.conf that differs from the lab file, or that keepalived reads otherwise than it appears.

import { getSilentServerBudget } from '../../../cluster/faults/server-effects.ts';
import { getForwardingMode, getPreferredMasters, getVrrpMember } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatLabDuration, formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import { listGroups } from '../../../core/util/lists.ts';
import {
  type ConfigStatement,
  findLastStatement,
  findStatements,
  flattenTree,
  hasNoBreakSpace,
  listChildren,
  mentionsKeyword,
  readStringArg,
} from '../../../programs/common/statements.ts';
import type { VirtualServerConfig } from '../../../programs/keepalived/config-model.ts';
import { matchesLabService } from '../../../programs/keepalived/custom-configs.ts';
import { compareAdverts, readLabCandidate } from '../elections.ts';
import type { LintFinding, LintLocation, LintRules, VrrpElection } from '../rule.ts';

const HASH_FLAGS = ['sh-port', 'sh-fallback', 'mh-port', 'mh-fallback'];

export const keepalivedConfRules = {
  'config-mismatch': {
    title: 'keepalived.conf does not match the lab file',
    reason:
      '`contract` steps fail if the two differ. If two directors have different tables, clients reach different real servers after a failover. If they have different addresses, some become unreachable (and keepalived before 2.3.3 rejects adverts whose addresses differ from its own).',
    fix: "Keep the lab file and every director's keepalived.conf consistent.",
    *checkLab({ lab, configs, elections }) {
      for (const compare of [compareInstance, compareAddresses, compareKeywords])
        for (const election of elections) yield* compare(election);
      // All instances share one startup delay. With a longer one, a contract would find no master.
      for (const [node, { instances }] of configs) {
        const [{ startupDelayMs = 0, location } = {}] = instances;
        if (!location || !lab.vrrp[0] || startupDelayMs <= lab.vrrp[0].startupDelayMs) continue;
        const delay = `${node} waits ${formatMs(startupDelayMs)} after startup (vrrp_startup_delay or vrrp_delay_after_boot)`;
        yield { at: location, message: `${delay}; set startup: ${formatLabDuration(startupDelayMs)}` };
      }
      for (const [node, { services }] of configs)
        for (const service of lab.services) {
          const config = services.find((s) => matchesLabService(s, service));
          const text = config && !config.importBlocker && [...compareService(config, service)].join('; ');
          if (text) yield { at: config.location, message: `${service.name} on ${node}: ${text}` };
        }
    },
  },
  'multiple-keywords': {
    title: 'two keywords on one line of keepalived.conf',
    reason:
      'Each line holds one keyword and its values, and a brace starts a new line. keepalived treats a second keyword as extra values and silently ignores it: `TCP_CHECK { connect_timeout 1 connect_port 80 }` does not set a port.',
    fix: 'Put each keyword on a separate line.',
    checkLab: ({ rejectedKeywords }) => rejectedKeywords.filter(({ reason }) => reason === 'multiple'),
  },
  'unknown-keyword': {
    title: 'a keyword that is not valid in its block',
    reason:
      'keepalived accepts each keyword only in certain blocks, and skips an unknown block entirely. Its configuration test then fails, and the director does not start. An unknown scheduler or forwarding method falls back to the default, and both are case-sensitive: `rr` must be lower case and `DR` upper case (check_parser.c).',
    fix: 'Use the keyword as documented for this block in keepalived.conf(5).',
    checkLab: ({ rejectedKeywords }) => rejectedKeywords.filter(({ reason }) => reason === 'unknown'),
  },
  'ignored-setting': {
    title: 'a setting that keepalived ignores where it is',
    reason:
      'keepalived 2.3.3 ignores the flags of sh and mh above `lvs_sched`, `retry 0` in a virtual_server or real_server, `persistence_granularity` in a virtual_server that uses a group, the reply lengths of a UDP_CHECK without a reply pattern, and `init_fail` with a negative weight.',
    fix: 'Move the flags below the scheduler and `retry 0` into the checker. To use a granularity, write one virtual_server for each address. Give `require_reply` the pattern `XX`, which matches any byte. Use `init_fail` with a positive weight.',
    isUpstreamOnly: true,
    *checkConfig({ tree }) {
      for (const service of findStatements(tree, 'virtual_server')) yield* findIgnoredSettings(service);
      const message = 'init_fail is ignored with a negative weight: the priority drops only after the first run';
      for (const { block = [] } of findStatements(tree, 'vrrp_script'))
        for (const { location } of findStatements(block, 'init_fail'))
          if (Number(readStringArg(block, 'weight')) < 0) yield { at: location, message };
    },
  },
  'implied-setting': {
    title: 'an omitted setting with a surprising default',
    reason:
      'In keepalived 2.3.3, `state MASTER` without `priority` makes the director the address owner, which ignores weights and nopreempt. `persistence_granularity` without `persistence_timeout` turns persistence on. A real server without `lvs_method` uses NAT, and fails `keepalived --config-test`.',
    fix: 'Set `priority`, `persistence_timeout` or `lvs_method` explicitly. To end persistence, remove the granularity too.',
    isUpstreamOnly: true,
    *checkConfig({ tree }) {
      const hasMethod = ({ block = [] }: ConfigStatement) => mentionsKeyword(block, 'lvs_method', 'lb_kind');
      for (const { tokens, block = [] } of findStatements(tree, 'vrrp_instance')) {
        const state = findLastStatement(block, 'state');
        const message = `without a priority, state MASTER gives ${tokens[1]} priority 255, not 100`;
        if (state?.tokens[1] === 'MASTER' && !mentionsKeyword(block, 'priority')) yield { at: state.location, message };
      }
      for (const service of findStatements(tree, 'virtual_server')) {
        const { block = [] } = service;
        for (const { location } of findStatements(block, 'persistence_granularity'))
          if (!mentionsKeyword(block, 'persistence_timeout'))
            yield { at: location, message: 'persistence_granularity alone makes the service persistent for 360 s' };
        const lacksMethod = !hasMethod(service) && !findStatements(block, 'real_server').every(hasMethod);
        const message = 'without lvs_method, keepalived uses NAT and its --config-test fails';
        if (lacksMethod) yield { at: service.location, message };
      }
    },
  },
  'no-break-space': {
    title: 'no-break spaces in keepalived.conf',
    reason:
      'Text that is copied from a web page is often indented with no-break spaces (U+00A0). keepalived splits lines only at ASCII white space, so it sees an unknown keyword and ignores the line. With such a `protocol TCP`, keepalived 2.3.3 creates a UDP service.',
    fix: "Replace them with ordinary spaces: `sed -i 's/\\xc2\\xa0/ /g' keepalived.conf`.",
    *checkLab({ configs }) {
      const statements = [...configs.values()].flatMap(({ tree }) => flattenTree(tree).filter(hasNoBreakSpace));
      for (const own of listGroups(statements, ({ location }) => location.file)) {
        const lines = [...new Set(own.map(({ location }) => location.line))];
        const subject = lines.length === 1 ? 'this line has' : `lines ${formatLineRanges(lines)} have`;
        const message = `${subject} no-break spaces (U+00A0), as after a copy from a web page: keepalived ignores the settings there`;
        yield { at: own[0].location, message };
      }
    },
  },
} satisfies LintRules;

/** Compares the highest-priority director with the lab file. Other rules cover differences between directors. */
function* compareInstance({ name, vrrp, candidates: [best] }: VrrpElection): Iterable<LintFinding> {
  if (!best) return;
  const report = (at: LintLocation, text: string) => ({ at, message: `${name} on ${best.node}: ${text}` });
  const expected = readLabCandidate(vrrp, getVrrpMember(vrrp, best.node));
  for (const { label, at, values } of compareAdverts(best, expected)) {
    const text = values ? `is ${values.actual}, but ${values.expected} in` : 'does not match';
    yield report(at, `the ${label} ${text} the lab file`);
  }
  const masters = getPreferredMasters(vrrp).map((m) => m.node);
  const preference = `it has the highest priority, but the lab file gives that to ${masters.join(' and ')}`;
  if (!masters.includes(best.node)) yield report(best.locate('priority'), preference);
  const intervals = `${formatMs(best.advertIntervalMs)}, but ${formatMs(vrrp.advertIntervalMs)} in the lab file`;
  if (best.advertIntervalMs !== vrrp.advertIntervalMs)
    yield report(best.locate('advert_int'), `the advert interval is ${intervals}`);
  // keepalived ignores nopreempt on a director that starts as master.
  const preempts = best.preempt || best.config?.startsAsMaster === true;
  const preemption = preempts ? 'enabled, but the lab file disables it' : 'disabled, but the lab file enables it';
  if (preempts !== vrrp.preempt) yield report(best.locate('nopreempt'), `preemption is ${preemption}`);
}

/** Finds virtual addresses that appear only in keepalived.conf or only in the lab file. */
function* compareAddresses({ name, vrrp, candidates }: VrrpElection): Iterable<LintFinding> {
  const expected = vrrp.addresses.map((a) => a.address);
  for (const { node, config, locate } of candidates) {
    const actual = config?.vips.map((v) => v.address.text) ?? expected;
    const [missing, extra] = [listOthers(expected, actual), listOthers(actual, expected)];
    const texts = [
      missing && `it does not manage ${missing}`,
      extra && `it manages ${extra}, which the lab file does not list for this instance`,
    ];
    const message = `${name} on ${node}: ${texts.filter(Boolean).join('; ')}`;
    if (missing || extra) yield { at: locate('virtual_ipaddress'), message };
  }
}

/** Lists the items that are not known, as in "a and b". Empty if all are. */
function listOthers(items: Iterable<string>, known: Iterable<string>): string {
  const knownSet = new Set(known);
  return [...new Set(items)].filter((item) => !knownSet.has(item)).join(' and ');
}

/** Lists the keywords whose setting the lab file has and the configuration lacks, as in "a and b". */
function listMissing(settings: readonly (readonly [keyword: string, expected: unknown, actual: unknown])[]): string {
  return settings.flatMap(([keyword, expected, actual]) => (expected && !actual ? keyword : [])).join(' and ');
}

function* compareKeywords({ name, vrrp, candidates }: VrrpElection): Iterable<LintFinding> {
  for (const { node, config } of candidates) {
    if (!config) continue;
    const missing = listMissing([
      ['use_vmac', vrrp.vmac, config.vmac],
      ['lvs_sync_daemon', vrrp.syncDaemon, config.syncDaemon],
      ['a vrrp_sync_group', vrrp.sync, config.sync],
      ['preempt_delay', vrrp.preemptDelayMs > 0, config.preemptDelayMs > 0],
      ['track_script', vrrp.track.some((t) => 'script' in t), config.tracked.some((t) => t.kind === 'script')],
      ['track_interface', vrrp.track.some((t) => 'segment' in t), config.tracked.some((t) => t.kind === 'interface')],
      ['promote_secondaries', vrrp.promoteSecondaries, config.promote],
      ['garp_master_refresh', vrrp.garpRefreshMs > 0, config.garpRefreshMs > 0],
    ]);
    if (missing) yield { at: config.location, message: `${name} on ${node}: it is missing ${missing}` };
  }
}

/** Describes how a virtual_server differs from the service in the lab file. */
function* compareService(config: VirtualServerConfig, service: VirtualService): Iterable<string> {
  const { scheduler } = service;
  // Real server ports matter only if the director rewrites ports.
  const byPort = service.entry === undefined && modes[service.mode].mapsPorts;
  const toKey = (address: string, port: number) => (byPort ? formatEndpoint(address, port) : address);
  const actual = new Map(config.realServers.map((r) => [toKey(r.address.text, r.port), r]));
  const expected = new Map(service.realServers.map((r) => [toKey(r.address, r.port), r]));
  const [missing, extra] = [listOthers(expected.keys(), actual.keys()), listOthers(actual.keys(), expected.keys())];
  if (missing) yield `it is missing real server ${missing}`;
  if (extra) yield `it has real server ${extra}, which the lab file does not list`;
  for (const [key, server] of expected) {
    const expectedMode = getForwardingMode(service, server);
    const { mode = expectedMode, weight } = actual.get(key) ?? server;
    if (mode !== expectedMode) yield `it forwards to ${key} in ${mode} mode, not ${expectedMode}`;
    if (weight !== server.weight) yield `${key} has weight ${weight}, not ${server.weight}`;
  }
  yield* compareHealth(config, service);
  const flags = { hashesPort: `${scheduler}-port`, fallsBack: `${scheduler}-fallback`, ops: 'ops' };
  for (const flag of ['hashesPort', 'fallsBack', 'ops'] as const)
    if (config[flag] !== Boolean(service[flag])) yield `it ${config[flag] ? 'has' : 'is missing'} ${flags[flag]}`;
  if (config.scheduler !== scheduler) yield `its scheduler is ${config.scheduler}, not ${scheduler}`;
  const timeouts = [config, service].map(({ persistence }) => (persistence ? formatMs(persistence.timeoutMs) : 'none'));
  if (timeouts[0] !== timeouts[1]) yield `its persistence is ${timeouts[0]}, not ${timeouts[1]}`;
  if (config.persistenceEngine) yield `it has persistence_engine ${config.persistenceEngine.name}`;
}

/** Describes checks that start or detect a failure later than the lab file declares, and missing health options. */
function* compareHealth(
  config: VirtualServerConfig,
  { health, quorum, alpha, omega, sorry }: VirtualService,
): Iterable<string> {
  if (!health) return;
  const { realServers } = config;
  const allowedMs = getSilentServerBudget(health).ms;
  const detectionsMs = realServers.map((r) => Math.min(...r.checkers.map((c) => getSilentServerBudget(c).ms)));
  const slowestMs = Math.max(...detectionsMs);
  if (slowestMs > allowedMs) {
    const detection = Number.isFinite(slowestMs) ? `takes up to ${formatMs(slowestMs)} to detect` : 'never detects';
    yield `it ${detection} an unresponsive real server, but the lab file allows ${formatMs(allowedMs)}`;
  }
  const warmupMs = Math.max(...realServers.flatMap((r) => r.checkers.map((c) => c.warmupMs ?? c.intervalMs)));
  if (warmupMs > Math.max(health.intervalMs, health.warmupMs ?? 0))
    yield `its first checks are delayed by up to ${formatMs(warmupMs)} (warmup); set warmup: ${formatLabDuration(warmupMs)} under health`;
  const missing = listMissing([
    ['alpha', alpha, config.alpha],
    ['omega', omega, config.omega],
    ['quorum_up', quorum?.up, config.quorum?.up],
    ['quorum_down', quorum?.down, config.quorum?.down],
    ['inhibit_on_failure', health.inhibit, realServers.every((r) => r.inhibit)],
    [`sorry_server ${sorry?.address}`, sorry, config.sorry?.address.text === sorry?.address],
  ]);
  if (missing) yield `it is missing ${missing}`;
  const weight = config.quorum?.weight ?? 1;
  if (quorum && quorum.weight !== weight) yield `its quorum is ${weight}, not ${quorum.weight}`;
}

function* findIgnoredSettings({ tokens, block = [] }: ConfigStatement): Iterable<LintFinding> {
  const schedulerIndex = block.findIndex(({ tokens: [keyword] }) => keyword === 'lvs_sched' || keyword === 'lb_algo');
  for (const flag of findStatements(block.slice(0, Math.max(0, schedulerIndex)), ...HASH_FLAGS))
    yield { at: flag.location, message: `${flag.tokens[0]} is ignored because it comes before the scheduler` };
  const granularities = tokens[1] === 'group' ? findStatements(block, 'persistence_granularity') : [];
  for (const { location: at } of granularities)
    yield { at, message: 'persistence_granularity is ignored with a group: clients persist by single address' };
  const serverStatements = listChildren(block, 'real_server');
  for (const retry of findStatements([...block, ...serverStatements], 'retry'))
    if (retry.tokens[1] === '0') yield { at: retry.location, message: 'retry 0 is ignored outside a checker' };
  for (const { block: checker = [] } of findStatements(serverStatements, 'UDP_CHECK'))
    for (const limit of findStatements(checker, 'min_reply_length', 'max_reply_length'))
      if (readStringArg(checker, 'require_reply') === undefined)
        yield { at: limit.location, message: `${limit.tokens[0]} is ignored unless require_reply has a pattern` };
}

/** Formats ascending line numbers, as in "3 and 12 to 14". */
function formatLineRanges(lines: readonly number[]): string {
  const ends = lines.filter((line) => !lines.includes(line + 1));
  const starts = lines.filter((line) => !lines.includes(line - 1));
  return formatList(starts.map((start, i) => (start === ends[i] ? `${start}` : `${start} to ${ends[i]}`)));
}
