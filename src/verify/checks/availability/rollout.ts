import { getRequestLabel, isServed, type RolloutService, type Version } from '../../../core/model/change.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { parseRealServerKey, requireDefined } from '../../../core/model/lookup.ts';
import { isVirtualService } from '../../../core/model/service.ts';
import { describeUnapplied } from '../../../core/model/settings.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList, pluralize } from '../../../core/text/format.ts';
import { sum } from '../../../core/util/lists.ts';
import type { Action } from '../../actions/action.ts';
import {
  createCompareAction,
  endTrafficAction,
  getRollout,
  listRolloutSeries,
  readOwnersAction,
} from '../../actions/rollout.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import { hasRecovered, listHeldConnections, measureOutage, readSeries } from '../../analysis/samples.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf } from '../check.ts';
import { getLossTiming } from '../verdict.ts';

/** Measures what each client and service has lost since an action began. */
function measureCosts(recording: Recording, change: Action) {
  const { startUs } = recording.result(change);
  const endUs = recording.result(endTrafficAction).value;
  return listRolloutSeries(recording.lab).map((series) => {
    const rules: RolloutService = requireDefined(
      getRollout(recording.lab).services.find(({ name }) => name === series.service.name),
      'service',
    );
    const { samples, requests } = readSeries(recording, series, { startUs: recording.stageStartUs, endUs });
    const held = listHeldConnections(samples).filter(({ ok, end }) => ok || end >= startUs);
    const isOrderly = (why = '') => rules.mayCloseConnections && ['closed', 'reset'].includes(why);
    const outage = measureOutage(requests, startUs);
    const streams = samples.filter(({ kind, ok, at }) => kind === 'stream' && !ok && at >= startUs);
    const broken = new Set(
      [...held.filter(({ ok, why }) => !ok && !isOrderly(why)), ...streams].map(({ port }) => port),
    );
    const findServer = (port: number | undefined) =>
      samples.find((s) => s.kind !== 'new' && s.port === port && s.server)?.server ?? '';
    return {
      ...series,
      ...rules,
      outage,
      isDown: outage.lost.length > 0 && !hasRecovered(requests, startUs),
      /** The server of each broken connection, or an empty string. */
      broken: [...broken].map((port) => parseRealServerKey(findServer(port)).node),
    };
  });
}

type Cost = ReturnType<typeof measureCosts>[number];

function evaluateCosts(recording: Recording, change: Action, isTooHigh: (cost: Cost) => boolean): Evaluation {
  const costs = measureCosts(recording, change);
  if (!costs[0])
    return Object.values(getRollout(recording.lab).snapshots.old.responses).some(isServed)
      ? { verdict: 'inconclusive', actual: 'no traffic was sent, because no service works in both versions' }
      : { verdict: 'measured', actual: 'the old version has no traffic to lose' };
  const lost = sum(costs.map(({ outage }) => outage.lost.length));
  const attempts = sum(costs.map(({ outage }) => outage.attempts.length));
  const flowsBroken = sum(costs.map(({ broken }) => broken.length));
  const outageMs = Math.max(...costs.map(({ outage }) => (outage.endUs - outage.startUs) / 1000));
  const failed = costs.filter(isTooHigh);
  const [first] = failed;
  const unrecovered = costs.filter(({ isDown }) => isDown).length;
  const duration = unrecovered > 0 ? 'no recovery' : `outage ${formatMs(outageMs)}`;
  const text = [
    lost > 0 && duration,
    `${lost} of ${pluralize(attempts, 'request')} lost`,
    flowsBroken > 0 && `${pluralize(flowsBroken, 'open connection')} broken`,
  ].filter(Boolean);
  const labels = [...new Set(failed.map(({ service }) => getRequestLabel(service)))];
  const reason = first?.outage.lost[0]?.why;
  return {
    verdict: passIf(!first),
    actual: `${text.join(', ')}${first ? ` (${formatFirstItems(labels, 3)}${reason ? `: ${reason}` : ''})` : ''}`,
    value: text.join(', '),
    metrics: { lost, attempts, flowsBroken, unrecovered },
    timing: first && getLossTiming(recording, first.service, first.client, first.outage.lost),
  };
}

/** A rollback removes the real servers that the change has added, and with them their connections. */
export function buildLossCheck(subject: string, change: Action, version: Version): Check {
  const isAdded = ({ service }: Cost, server: string) =>
    version === 'old' &&
    server !== '' &&
    isVirtualService(service) &&
    !service.realServers.some(({ node }) => node === server);
  const isTooHigh = (cost: Cost) =>
    cost.outage.lost.length > 0 || !cost.broken.every((server) => isAdded(cost, server));
  const expected = 'no request is lost, and no connection breaks';
  return {
    id: 'rollout.traffic',
    subject,
    expected,
    evaluate: (recording) => evaluateCosts(recording, change, isTooHigh),
  };
}

export function buildMixedFailoverCheck(node: string, kill: Action): Check {
  const isTooHigh = ({ survives, isDown, broken }: Cost) =>
    (survives !== 'nothing' && isDown) || (survives === 'connections' && broken.length > 0);
  return {
    id: 'rollout.failover',
    subject: node,
    expected: 'what survives a failover in both versions survives one between them',
    evaluate: (recording) => evaluateCosts(recording, kill, isTooHigh),
  };
}

/** Two masters may lose no request of one client, but take the VIP from each other with every announcement. */
export function buildOwnerCheck(lab: Lab, subject: string): Check {
  const evaluate = (recording: Recording): Evaluation => {
    const snapshots = Object.values(getRollout(lab).snapshots);
    const problems = Object.entries(recording.result(readOwnersAction).value).flatMap(([vip, owners]) => {
      const counts = snapshots.map((snapshot) => snapshot.owners[vip]?.length ?? 0);
      if (owners.length > Math.max(1, ...counts)) return `${formatList(owners)} both have ${vip}`;
      return owners[0] || counts.includes(0) ? [] : `no director has ${vip}`;
    });
    return { verdict: passIf(!problems[0]), actual: formatFirstItems(problems, 3) || 'each VIP has its master' };
  };
  return { id: 'rollout.master', subject, expected: 'the two versions agree on the master of each VIP', evaluate };
}

export function buildReloadCheck(node: string, install: Action<readonly string[]>): Check {
  const evaluate = (recording: Recording): Evaluation => {
    const refusals = recording.result(install).value;
    return { verdict: passIf(!refusals[0]), actual: refusals.join('; ') || 'applied' };
  };
  return { id: 'rollout.applied', subject: node, expected: 'its programs read the files', evaluate };
}

export function buildFreshStartCheck(version: Version): Check {
  const evaluate = (recording: Recording): Evaluation => {
    const { differences, remedy } = recording.result(createCompareAction(version)).value;
    if (!differences[0]) return { verdict: 'passed', actual: 'the same settings and responses' };
    const texts = differences.map(
      (one) => `${describeUnapplied(one)}${one.nodes[0] ? ` on ${formatList(one.nodes)}` : ''}`,
    );
    const problem = `after the reload, ${formatFirstItems(texts, 2)}`;
    if (version === 'old') return { verdict: 'measured', actual: `a rollback needs more than a reload: ${problem}` };
    if (!remedy) return { verdict: 'inconclusive', actual: `${problem}; a reboot does not give a fresh start either` };
    const need =
      remedy === 'restart'
        ? 'a restart is needed'
        : 'a restart is needed, and the saved state or leftover entries must be deleted first';
    return { verdict: 'failed', actual: `${need}: ${problem}` };
  };
  const expected = `the programs behave as after a fresh start of the ${version} version`;
  return { id: 'rollout.applied', subject: `${version} version`, expected, evaluate };
}
