// Valid keepalived.conf statements that do not do what they appear to.
import { findLastStatement, findStatements, readStringArg } from '../../keepalived/statements.ts';
import type { ConfigStatement } from '../../keepalived/syntax-tree.ts';
import type { LintFinding, LintRule } from '../rule.ts';
import { getUpstreamConfigs, reportAt } from '../upstream-keepalived.ts';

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
    ...earlyFlags.map((flag) => reportAt(flag, `${flag.tokens[0]} is ignored because it comes before the scheduler`)),
    ...granularities.map((granularity) =>
      reportAt(granularity, 'persistence_granularity is ignored with a group: clients persist by single address'),
    ),
    ...zeroRetries.map((retry) => reportAt(retry, 'retry 0 is ignored outside a checker')),
    ...replyLengths.map((limit) => reportAt(limit, `${limit.tokens[0]} is ignored unless require_reply has a pattern`)),
  ];
}

function findIgnoredInitialState({ block = [] }: ConfigStatement): readonly LintFinding[] {
  const isNegative = Number(readStringArg(block, 'weight')) < 0;
  return (isNegative ? findStatements(block, 'init_fail') : []).map((statement) =>
    reportAt(statement, 'init_fail is ignored with a negative weight: the priority drops only after the first run'),
  );
}

export const ignoredSettingRule: LintRule = {
  id: 'ignored-setting',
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
  const granularities = findLastStatement(block, 'persistence_timeout')
    ? []
    : findStatements(block, 'persistence_granularity');
  const hasMethod = (s: ConfigStatement) => findLastStatement(s.block ?? [], 'lvs_method', 'lb_kind') !== undefined;
  const lacksMethod = !hasMethod(service) && !findStatements(block, 'real_server').every(hasMethod);
  return [
    ...granularities.map((granularity) =>
      reportAt(granularity, 'persistence_granularity alone makes the service persistent for 360 s'),
    ),
    ...(lacksMethod ? [reportAt(service, 'without lvs_method, keepalived uses NAT and its --config-test fails')] : []),
  ];
}

function findImpliedPriority({ tokens, block = [] }: ConfigStatement): readonly LintFinding[] {
  const state = findLastStatement(block, 'state');
  if (state?.tokens[1] !== 'MASTER' || findLastStatement(block, 'priority')) return [];
  return [reportAt(state, `without a priority, state MASTER gives ${tokens[1]} priority 255, not 100`)];
}

export const impliedSettingRule: LintRule = {
  id: 'implied-setting',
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

export const scriptDefinedLateRule: LintRule = {
  id: 'script-defined-late',
  title: 'a script that is defined below the instance that tracks it',
  reason:
    'keepalived 2.3.3 looks a script up when it reads track_script (alloc_track_script in vrrp_track.c). If the vrrp_script comes later, it logs one line and runs the instance without it.',
  fix: 'Move the vrrp_script above the instances and sync groups that track it.',
  find: (subject) =>
    getUpstreamConfigs(subject).flatMap(({ tree }) =>
      tree.flatMap(({ block = [] }, index) => {
        const defines = (statements: readonly ConfigStatement[], name: string | undefined) =>
          statements.some((statement) => readStringArg([statement], 'vrrp_script') === name);
        return findStatements(block, 'track_script')
          .flatMap((tracked) => tracked.block ?? [])
          .filter(({ tokens: [name] }) => !defines(tree.slice(0, index), name) && defines(tree.slice(index), name))
          .map((item) => reportAt(item, `script "${item.tokens[0]}" is defined further down, so it is not tracked`));
      }),
    ),
};
