import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { listEcmpRoutesVia } from '../../../cluster/provision/static-routes.ts';
import {
  getDirectors,
  getNode,
  getPrimaryClient,
  isDirector,
  listRoutedDirectors,
} from '../../../core/model/lookup.ts';
import { DETERMINISTIC_SCHEDULERS } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { waives } from '../../../core/model/step.ts';
import type { Warning } from '../../../core/model/warnings.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList, formatPercentOf } from '../../../core/text/format.ts';
import { getDriver, getEffectiveTimeouts } from '../../../programs/drivers/index.ts';
import {
  type ConnectionState,
  createOpenAction,
  createPeerSyncAction,
  createWakeAction,
  type PeerState,
} from '../../actions/moved-connections.ts';
import { readChange } from '../../actions/settle.ts';
import { formatTally } from '../../analysis/requests.ts';
import { measureHeldConnections, readStepSamples } from '../../analysis/samples.ts';
import { canChangeDirector, getStatedFlow } from '../../prediction/allowances.ts';
import { minFailureDetectionMs } from '../../prediction/budget.ts';
import { IDLE_CONNECTION_COUNT } from '../../prediction/moved-connections.ts';
import type { Phase } from '../../prediction/phases.ts';
import { RECORDING_FILE } from '../../recording/entries.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { findDrainGap, markUnprotected } from '../unprotected.ts';

interface Connection {
  readonly before: ConnectionState;
  readonly after: ConnectionState;
}

/** What lets a director take over the connections of another. */
type Takeover = 'sync' | 'hash' | undefined;

interface Observation {
  readonly phase: Phase;
  readonly service: VirtualService;
  readonly connections: readonly Connection[];
  readonly takeover: Takeover;
}

function findTakeover({ lab }: Phase, service: VirtualService, peers: readonly PeerState[]): Takeover {
  if (!canChangeDirector(lab, service)) return undefined;
  if (lab.syncSegment || peers.some(({ syncDaemons }) => syncDaemons.length > 0)) return 'sync';
  const hashes = DETERMINISTIC_SCHEDULERS.includes(service.scheduler);
  return hashes && peers.some(({ hasSloppyTcp }) => hasSloppyTcp) ? 'hash' : undefined;
}

function hasMoved({ before, after }: Connection): boolean {
  return after.director !== undefined && after.director !== before.director;
}

/** Returns whether a connection was on the node that has left, or is on the director that has returned. */
function isAffected({ fault, heals }: Phase, { before, after }: Connection): boolean {
  return heals ? after.director === fault.node : [before.director, before.server].includes(fault.node);
}

/** Returns whether even routers that move no other connection could not have kept this one. */
function mustBreak({ phase, takeover }: Observation, connection: Connection): boolean {
  const { lab, fault } = phase;
  if (!isDirector(lab, fault.node)) {
    // Some applications do not name their server.
    const mayBeOnServer = (connection.before.server ?? fault.node) === fault.node;
    return mayBeOnServer && fault.kind !== 'drain';
  }
  // A static route without BFD keeps a dead director.
  const staysRouted = phase.withdrawals.length === 0 && !hasMoved(connection);
  return isAffected(phase, connection) && (!takeover || staysRouted);
}

function countConnections(observed: Observation) {
  const { phase, connections } = observed;
  const moved = connections.filter(hasMoved);
  const broken = connections.filter(({ after }) => after.failure);
  return {
    connections: connections.length,
    moved: moved.length,
    minMoved: moved.filter((one) => isAffected(phase, one)).length,
    broken: broken.length,
    minBroken: broken.filter((one) => mustBreak(observed, one)).length,
  };
}

function measureConnections(observed: Observation): Evaluation {
  const { phase, service, connections, takeover } = observed;
  const { lab, fault, heals } = phase;
  const metrics = countConnections(observed);
  const format = (count: number) => formatPercentOf(count, connections.length);
  const moved = `${format(metrics.moved)} of ${connections.length} connections moved (least ${format(metrics.minMoved)})`;
  const broken = `${format(metrics.broken)} broke (least ${format(metrics.minBroken)})`;
  const value = `${heals ? 'on return, ' : ''}${moved}, ${broken}`;
  const before = connections.flatMap((one) => one.before.director ?? []).sort();
  const after = connections.flatMap((one) => one.after.director ?? []).sort();
  const failures = connections.flatMap((one) => one.after.failure ?? []);
  const unused = listRoutedDirectors(lab, service.name).filter((name) => !heals && !before.includes(name));
  const untested = [
    takeover === 'sync' &&
      'connections younger than about 3 s: they break if they move before the sync daemon has sent them',
    unused.length > 0 &&
      `idle connections to ${service.name} through ${formatList(unused)}: the routers sent none there`,
  ].flatMap((text) => text || []);
  return {
    verdict: 'measured',
    value,
    actual: `${value}; before: ${formatTally(before)}; after: ${formatTally(after)}; failures: ${formatTally(failures, 'none')}`,
    metrics,
    change: faultDefinitions[fault.kind].describe(fault)[heals ? 1 : 0],
    evidence: [RECORDING_FILE],
    ...(untested.length > 0 && { untested }),
  };
}

function addReason(result: Evaluation, verdict: Evaluation['verdict'], reason: string): Evaluation {
  return { ...result, verdict, actual: `${result.actual}; ${reason}` };
}

/** Unless the step says otherwise, sync daemons promise to keep connections on every director that was running when they opened. */
function isSyncPromised({ phase: { lab, step, fault, heals }, takeover }: Observation): boolean {
  if (takeover !== 'sync' || step.flow || step.faults.length > 1 || !isDirector(lab, fault.node)) return false;
  return !heals || fault.kind === 'drain';
}

function getTakeoverGap({ phase, service: { scheduler, fallsBack }, takeover }: Observation): Warning {
  if (takeover === 'sync') return { id: 'unsynced-idle-connections' };
  if (phase.active.length > 1 && fallsBack) return { id: 'fallback-moves-connections', scheduler };
  return { id: 'hash-moves-connections', scheduler };
}

/** Returns whether the change had connections to act on. A resilient group is meant to give a returning director none. */
function isExercised({ phase, connections }: Observation): boolean {
  const { lab, fault, heals } = phase;
  const isResilient = listEcmpRoutesVia(lab, getNode(lab, fault.node)).some(({ route }) => route.resilient);
  return (heals && isResilient) || connections.some((one) => isAffected(phase, one));
}

/** `doubt` says why the connections prove nothing, if they do not. */
function evaluateSurvival(observed: Observation, result: Evaluation, doubt: string | undefined): Evaluation {
  const { phase, takeover } = observed;
  const { broken, minBroken, moved } = countConnections(observed);
  const isStated = getStatedFlow(phase) === 'survives';
  const isRequired = isStated || isSyncPromised(observed);
  if (doubt) return addReason(result, isRequired ? 'inconclusive' : 'measured', doubt);
  if (isRequired && broken > (isStated ? 0 : minBroken)) return { ...result, verdict: 'failed' };
  if (isRequired && isExercised(observed)) return { ...result, verdict: 'passed' };
  if (isRequired && isDirector(phase.lab, phase.fault.node))
    return addReason(result, 'inconclusive', `none went through ${phase.fault.node}`);
  const isAvoidable = takeover !== undefined && moved > 0 && broken > minBroken;
  if (!isAvoidable || !waives(phase.step, 'moved connections')) return result;
  return markUnprotected({ ...result, verdict: 'failed' }, getTakeoverGap(observed), phase);
}

function hasBrokenHeldConnection(recording: Recording, { phase, service }: Observation): boolean {
  const series = { service, client: getPrimaryClient(phase.lab, service).name };
  const samples = readStepSamples(recording, series);
  const held = measureHeldConnections(samples, readChange(recording, phase).startUs);
  return held !== undefined && held.metrics.flowsBroken > 0;
}

/** Judges `flow: breaks` if none of the connections that the probe holds has broken. */
function evaluateBreak(observed: Observation, result: Evaluation, doubt: string | undefined): Evaluation {
  if (doubt) return addReason(result, 'inconclusive', doubt);
  if (countConnections(observed).broken > 0) return { ...result, verdict: 'passed' };
  if (isExercised(observed)) return { ...result, verdict: 'failed' };
  return addReason(result, 'inconclusive', `none went through ${observed.phase.fault.node}`);
}

function findDoubt({ phase: { lab }, service, connections }: Observation, idleMs: number): string | undefined {
  if (connections.length < IDLE_CONNECTION_COUNT)
    return `only ${connections.length} of ${IDLE_CONNECTION_COUNT} connections could be opened and followed`;
  const closed = connections.filter(({ after }) => !after.failure && !after.director);
  if (service.hasCustomServers && 2 * closed.length > connections.length)
    return 'the servers closed them while they were idle';
  const timeoutsMs = getDirectors(lab).map((node) => 1000 * getEffectiveTimeouts(lab, getDriver(node)).tcp);
  const timeoutMs = service.establishedTimeoutMs ?? Math.min(...timeoutsMs);
  const mayHaveExpired = idleMs >= timeoutMs && connections.some(({ after }) => after.failure);
  return mayHaveExpired ? `they were idle for longer than the directors' timeout of ${formatMs(timeoutMs)}` : undefined;
}

/** Counts the connections that a phase has moved to another director or broken, beside the least that the design allows. */
export function buildMovedConnectionsCheck(phase: Phase, service: VirtualService): Check {
  const { lab, step, fault, heals } = phase;
  const mustEmpty = fault.kind === 'drain' && !heals && isDirector(lab, fault.node);
  const flow = getStatedFlow(phase);
  const evaluate = (recording: Recording): Evaluation => {
    const opened = recording.result(createOpenAction(phase, service));
    const woken = recording.result(createWakeAction(phase, service));
    const connections = opened.value.flatMap((before) => {
      const after = woken.value.find(({ port }) => port === before.port);
      return after && before.director ? { before, after } : [];
    });
    const peers = isDirector(lab, fault.node) ? recording.result(createPeerSyncAction(phase)).value : [];
    const observed = { phase, service, connections, takeover: findTakeover(phase, service, peers) };
    const measured = measureConnections(observed);
    if (mustEmpty && connections.some(({ after }) => after.director === fault.node)) {
      const failure = addReason(measured, 'failed', `${fault.node} is drained, but still gets traffic`);
      const gap = findDrainGap(phase);
      return gap ? markUnprotected(failure, gap, phase) : failure;
    }
    const doubt = findDoubt(observed, (woken.startUs - opened.startUs) / 1000);
    if (flow === 'breaks' && !hasBrokenHeldConnection(recording, observed))
      return evaluateBreak(observed, measured, doubt);
    const result = evaluateSurvival(observed, measured, doubt);
    if (result.verdict !== 'failed') return result;
    // A stall breaks a connection only if it is long enough for a router to declare a director dead.
    const period = { startUs: opened.startUs, endUs: woken.endUs, nodes: lab.nodes.map(({ name }) => name) };
    const timing = { ...period, delayMs: minFailureDetectionMs(lab, service), needsSingleStall: true };
    return { ...result, timing };
  };
  const expected = [
    `${IDLE_CONNECTION_COUNT} idle connections ${flow === 'survives' ? 'all survive' : 'may move or break'}`,
    ...(flow === 'breaks' ? ['an idle or active connection breaks'] : []),
    ...(!step.flow && isDirector(lab, fault.node) ? ['sync daemons keep those that move'] : []),
    ...(mustEmpty ? [`none stays on ${fault.node}`] : []),
  ].join('; ');
  return { id: 'fault.connections', subject: service.name, expected, evaluate };
}
