import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getServicesWithSameMark } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import type { ServiceTable } from '../../../nodes/drivers/table-entry.ts';
import { findCandidateEntries, formatTableEntryKey, getTableEntryKey } from '../../../nodes/drivers/table-entry.ts';
import { createBatchAction } from '../../actions/requests.ts';
import { createEntryCountersAction } from '../../actions/scheduling.ts';
import { explainFailedRequests, tallyResponses } from '../../analysis/requests.ts';
import { describeServiceEndpoints } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { evaluateAffinity } from './persistence.ts';

const CONNECTION_COUNT = 4;

/** Plans the checks for a table entry that is not obvious, because it is custom or covers several ports. */
export function planTableEntryChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const directors = getDirectors(lab);
  const isCustom = directors.some((d) => d.manual || d.setup !== undefined || d.keepalived !== undefined);
  const isCountable = !service.ops && directors.every((d) => getDriver(d).supportsMultiPortEntries);
  const needsCheck = isCountable && (isCustom || service.entry !== undefined);
  return [...(needsCheck ? [planEntryCheck(lab, service)] : []), ...planPortAffinityChecks(lab, service)];
}

function countEntryConnections(tables: readonly ServiceTable[], key: string): number {
  return tables
    .flatMap((table) => table.services.filter((entry) => formatTableEntryKey(entry) === key))
    .flatMap((entry) => entry.realServers)
    .reduce((sum, r) => sum + r.activeConnections + r.inactiveConnections, 0);
}

/**
 * Uses connection counters to check which table entry matches a service's traffic. Without this, an unset firewall mark
 * or a shadowed entry would only show up as an unresponsive service.
 */
function planEntryCheck(lab: Lab, service: VirtualService): Stage {
  const action = createEntryCountersAction(service, CONNECTION_COUNT);
  const evaluate = (recording: Recording): Evaluation => {
    const { batch, before, after } = recording.result(action).value;
    const candidates = new Set(
      after.flatMap((t) => findCandidateEntries(t, service).map((f) => formatTableEntryKey(f.entry))),
    );
    const added = [...new Set(after.flatMap((table) => table.services.map(formatTableEntryKey)))]
      .map((key) => [key, countEntryConnections(after, key) - countEntryConnections(before, key)] as const)
      .filter(([, n]) => n > 0);
    const matched = findMatchedEntry(candidates, new Map(added));
    const summary = `of ${CONNECTION_COUNT} connections, ${added.map(([key, n]) => `${n} matched ${key}`).join(', ') || 'none matched an entry'} on ${batch.directors.join(', ')}`;
    if (matched) return { verdict: 'passed', actual: summary + describeEntryScope(service, matched), value: matched };
    const actual = summary + diagnoseUnmatched(lab, service, candidates);
    return { verdict: 'failed', actual, ...explainFailedRequests(lab, [batch]) };
  };
  const expected = `connections to ${describeServiceEndpoints(service)} match table entry ${formatTableEntryKey(getTableEntryKey(service))}${service.entry ? '' : ', a wildcard-port entry for the VIP, or a firewall mark entry'}`;
  const check = { id: 'table.match', subject: service.name, expected, waitMs: 2000, evaluate };
  return { actions: [action], checks: [check] };
}

/**
 * Returns the candidate entry that matched most of the connections. A majority is enough, because a client that gets no
 * response gives up early.
 */
export function findMatchedEntry(
  candidates: ReadonlySet<string>,
  connectionCounts: ReadonlyMap<string, number>,
): string | undefined {
  return [...connectionCounts].find(([entry, n]) => candidates.has(entry) && n > CONNECTION_COUNT / 2)?.[0];
}

/** Notes when an entry matches more traffic than the lab file declares. */
function describeEntryScope({ vip, port, entry }: VirtualService, matchedEntry: string): string {
  if (entry !== undefined) return '';
  if (matchedEntry.startsWith('fwm')) return `; the entry matches all packets with this mark`;
  return matchedEntry.endsWith(':0')
    ? `; the entry matches every port of ${vip}, but the lab only tests port ${port} (set port: 0 to cover all ports)`
    : '';
}

/** Explains why none of a service's entries matched its connections. */
function diagnoseUnmatched(lab: Lab, { entry }: VirtualService, candidates: ReadonlySet<string>): string {
  if (candidates.size === 0) return '; the tables have no entry for the service';
  const usesMark = [...candidates].some((c) => c.startsWith('fwm'));
  if (!usesMark) return '';
  const scriptedDirectors = getDirectors(lab).filter((d) => d.setup !== undefined);
  const hint = scriptedDirectors.map((d) => `the setup script of ${d.name} must set it`).join(', ');
  return `; its packets do not have ${entry?.kind === 'mark' ? `mark ${entry.mark}` : 'the mark'}${hint === '' ? '' : `: ${hint}`}`;
}

/** Returns the check that a client's connections to all ports of an entry go to one real server. */
function planPortAffinityChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const targets = getEntryTargets(lab, service);
  if (!service.persistence || targets.length < 2 || !targets.every((t) => getServiceApp(t.service).identifiesServer))
    return [];
  const actions = targets.map(({ service: target, port }) =>
    createBatchAction(`connect to ${target.name} on port ${port}`, target, { port, count: CONNECTION_COUNT }),
  );
  const evaluate = (recording: Recording) => {
    const batches = actions.map((action) => recording.result(action).value);
    const tallies = batches.map(tallyResponses);
    const actual = targets.map(({ port }, i) => `port ${port}: ${tallies[i]}`).join('; ');
    return evaluateAffinity(lab, service, batches, actual);
  };
  const expected = `connections from one client to ${targets.map((t) => describeServiceEndpoints({ ...t.service, port: t.port })).join(', ')} go to the same real server`;
  return [{ actions, checks: [{ id: 'service.affinity', subject: service.name, expected, evaluate }] }];
}

/** Returns the ports that share a table entry, each with the service used to send requests to it. */
function getEntryTargets(
  lab: Lab,
  service: VirtualService,
): readonly { readonly service: VirtualService; readonly port: number }[] {
  const { entry, ...plain } = service;
  if (entry?.kind === 'ports') return entry.requestPorts.map((port) => ({ service: plain, port }));
  return getServicesWithSameMark(lab.services, service).map((s) => ({ service: s, port: s.port }));
}
