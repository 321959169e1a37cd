// Finds the statements of the user's files that a run has exercised.

import type { CheckResult } from '../../core/events.ts';
import type { Coverage, CoverageCriterion } from '../../core/model/coverage.ts';
import { parseRealServerKey } from '../../core/model/lookup.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { Recording } from '../recording/recording.ts';
import type { RequestBatch } from './requests.ts';
import { listServersInService } from './tables.ts';

/** The checks that judge every response to the requests of their stage. */
const RESPONSE_CHECK = /^(service\.(responds|servers)|expect\.responds|\w+\.spread)$/;

/** The faults after which a server does not respond. */
const SERVER_FAILURES: readonly string[] = ['stop', 'kill', 'disable', 'hang', 'cut', 'close'];

function findBatches(value: unknown): readonly RequestBatch[] {
  if (typeof value !== 'object' || value === null) return [];
  return 'requests' in value && 'directors' in value
    ? [value as RequestBatch]
    : Object.values(value).flatMap(findBatches);
}

/** Lists the passed checks of the steps without a problem, each with the circumstances in which it passed. */
function listPasses(recording: Recording, results: readonly CheckResult[]) {
  const checkpoints = recording.entries('checkpoint').flatMap((entry) => entry.checks.map(() => entry));
  const problems = results.filter((r) => ['failed', 'blocked'].includes(r.verdict) || r.confounder);
  const spoiled = new Set(problems.map(({ step }) => step));
  return results.flatMap(({ id, subject, step: title, verdict }, i) => {
    const checkpoint = checkpoints[i];
    if (!checkpoint || verdict !== 'passed' || spoiled.has(title)) return [];
    const { startUs, timeUs } = checkpoint;
    const step = recording.stepAt(startUs);
    const faults = (step ? listStepFaults(step) : []).flatMap((fault) => {
      const change = recording.entries('fault').findLast((f) => f.spec === fault.text && f.timeUs <= timeUs);
      return change?.healed === false ? fault : [];
    });
    const actions = RESPONSE_CHECK.test(id) ? recording.entries('action') : [];
    const batches = findBatches(actions.filter((action) => action.startUs >= startUs && action.timeUs <= timeUs));
    const phaseUs = recording.entries('phase').findLast((phase) => phase.timeUs <= startUs)?.timeUs ?? startUs;
    return { id, subject, title, timeUs, phaseUs, faults, batches };
  });
}

type Pass = ReturnType<typeof listPasses>[number];

function hasFailed({ faults }: Pass, server: string): boolean {
  return faults.some(({ node, kind }) => node === server && SERVER_FAILURES.includes(kind));
}

/** Of several next hops, a spread check shows that each has served, but not with which server. */
function hasResponse({ id, batches }: Pass, director: string, services: readonly string[], server?: string): boolean {
  return batches.some(
    ({ service, directors, requests }) =>
      services.includes(service) &&
      directors.includes(director) &&
      (directors.length === 1 || (id.endsWith('.spread') && !server)) &&
      requests.some((request) => request.ok && (!server || parseRealServerKey(request.server).node === server)),
  );
}

/** Returns whether a pass meets a criterion on a node, and what to say if none does. */
function interpret(
  recording: Recording,
  node: string,
  criterion: CoverageCriterion,
): readonly [isMet: (pass: Pass) => boolean, gap: string] {
  const findLogs = (...texts: readonly string[]) =>
    recording.entries('log').filter((line) => line.node === node && texts.some((text) => line.text.includes(text)));
  const occursIn = ({ phaseUs, timeUs }: Pass, lines: readonly { readonly timeUs: number }[]) =>
    lines.some((line) => line.timeUs >= phaseUs && line.timeUs <= timeUs);
  if ('instance' in criterion) {
    const states = findLogs(`(${criterion.instance}) Entering `);
    const isMasterAt = (timeUs: number) =>
      states.findLast((line) => line.timeUs <= timeUs)?.text.includes('Entering MASTER') === true;
    const name = recording.lab.vrrp.find((vrrp) =>
      vrrp.members.some((m) => m.node === node && (m.instanceName ?? vrrp.name) === criterion.instance),
    )?.name;
    const isSettled = ({ id, subject }: Pass) => id === 'vrrp.standby' && subject === name;
    if (criterion.kind === 'master') return [(pass) => isSettled(pass) && isMasterAt(pass.timeUs), 'never the master'];
    const lines = findLogs(...criterion.causes);
    const hasCause = (pass: Pass) =>
      pass.faults.some(({ text }) => occursIn(pass, lines) || criterion.causes.some((cause) => text.startsWith(cause)));
    return [
      (pass) => isSettled(pass) && hasCause(pass) && isMasterAt(pass.phaseUs) && !isMasterAt(pass.timeUs),
      'it never caused a failover',
    ];
  }
  if (criterion.kind === 'response') {
    const { services, server } = criterion;
    return [(pass) => hasResponse(pass, node, services, server), 'no response is known to have passed through it'];
  }
  const { server } = criterion;
  const lines = criterion.kind === 'log' ? findLogs(criterion.text) : [];
  const isInService = ({ subject }: Pass, timeUs: number) =>
    recording.lab.services.some(
      (s) => s.name === subject && listServersInService(recording, s, [node], timeUs).some((r) => r.node === server),
    );
  const hasReacted = (pass: Pass) => {
    if (criterion.kind === 'log') return occursIn(pass, lines);
    if (criterion.kind === 'bypass') return hasResponse(pass, node, criterion.services);
    const isRemoval = pass.id === 'health.removed' && criterion.services.includes(pass.subject);
    return isRemoval && isInService(pass, pass.phaseUs) && !isInService(pass, pass.timeUs);
  };
  return [(pass) => hasFailed(pass, server) && hasReacted(pass), `it was not seen to handle a failure of ${server}`];
}

/**
 * Returns the coverage of a lab that is derived from the user's files, and undefined for any other.
 * @param results One for each check of the recording's checkpoints, in their order.
 */
export function computeCoverage(recording: Recording, results: readonly CheckResult[]): Coverage | undefined {
  const { sourceMap } = recording.lab;
  if (!sourceMap?.items[0]) return undefined;
  const passes = listPasses(recording, results);
  const items = sourceMap.items.map(({ criterion, ...item }) => {
    if (typeof criterion === 'string') return { ...item, isExercised: false, detail: criterion };
    const [isMet, gap] = interpret(recording, item.node, criterion);
    const pass = passes.find(isMet);
    return { ...item, isExercised: pass !== undefined, detail: pass?.title ?? gap };
  });
  // A statement with several uses, such as a rule behind two listeners, needs all of them.
  const statements = groupBy(items, ({ node, file, line, kind }) => `${node} ${kind} ${file}:${line}`).values();
  return {
    items: [...statements].map((uses) => uses.find(({ isExercised }) => !isExercised) ?? uses[0]),
    differences: sourceMap.differences,
  };
}
