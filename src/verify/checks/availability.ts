import type { VirtualService } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatTally } from '../analysis/tally.ts';
import { RECORDING_FILE, type RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Check, Evaluation } from './check.ts';
import {
  findProbePause,
  getLossTiming,
  hasRecovered,
  maxRecoveryConfirmationMs,
  OVERTIME_MS,
  type Probe,
  readProbe,
} from './recovery.ts';

/** What a step expects of one service. */
export interface WatchedService {
  readonly service: VirtualService;
  readonly probe: Probe;
  /** The index of the first step after the last one in which the service was allowed to go down. */
  readonly sinceStep: number;
  /** Whether a step since then required a response. If not, losses count from the first response. */
  readonly isEstablished: boolean;
  /** If set, the step's fault may disturb the service, which must then recover within this time of the step's end. */
  readonly recoveryMs: number | undefined;
}

/**
 * Checks that the probes lost no request that the step does not account for.
 * @param isLast Whether the probe stops after this step, so that every path must be seen to work first.
 */
export function buildAvailabilityCheck(subject: string, watched: readonly WatchedService[], isLast: boolean): Check {
  const evaluate = (recording: Recording): Evaluation => {
    const probes = [...new Set(watched.map(({ probe }) => probe))];
    const ended = probes.find(({ name, client }) => !recording.isCollecting(name, client));
    if (ended) return { verdict: 'inconclusive', actual: `the probe on ${ended.client} ended`, final: true };
    const { stepStartUs } = recording;
    const previous = recording
      .entries('checkpoint')
      .findLast((c) => c.startUs < stepStartUs && c.timeUs <= stepStartUs);
    const fault = readFaultAftermath(recording, probes);
    const results = probes.flatMap((probe) => {
      const startUs = findUncheckedUs(recording, previous, probe);
      const requests = readProbe(recording, probe).requests.filter((s) => s.at >= startUs);
      const pause = findProbePause(recording, probe, requests);
      const entries = [...listRequests(recording, probe, startUs), ...fault.unchecked].filter(
        ({ sample }) => sample.at <= (requests.at(-1)?.at ?? 0),
      );
      const evaluations = watched
        .filter((w) => w.probe === probe)
        .map((w) => evaluateService(recording, w, entries, fault, isLast));
      return pause ? [pause, ...evaluations] : evaluations;
    });
    const sum = (metric: string) => results.reduce((total, { metrics }) => total + (metrics?.[metric] ?? 0), 0);
    const metrics = { lost: sum('lost'), attempts: sum('attempts') };
    const describe = (verdict: Evaluation['verdict']) =>
      results.flatMap((r) => (r.verdict === verdict ? r.actual : []));
    const failed =
      results.find((r) => r.verdict === 'failed' && !r.timing) ?? results.find((r) => r.verdict === 'failed');
    if (failed) return { ...failed, actual: describe('failed').join('; '), metrics, evidence: [RECORDING_FILE] };
    const value = metrics.attempts > 0 ? `0 of ${metrics.attempts} requests lost` : 'no response yet';
    const actual = [...(metrics.attempts > 0 ? [value] : []), ...describe('measured')].join('; ');
    const verdict = metrics.attempts > 0 ? 'passed' : 'measured';
    return results.find((r) => r.verdict === 'inconclusive') ?? { verdict, actual, value, metrics };
  };
  return {
    id: 'service.available',
    subject,
    expected: 'no requests are lost, except while a fault is tested or in a step with probe: false',
    waitMs: Math.max(...watched.map((w) => (w.recoveryMs ?? 0) + maxRecoveryConfirmationMs(w.probe.intervalMs))),
    evaluate,
  };
}

type ProbeId = Pick<Probe, 'name' | 'client'>;

function isRequestOf({ name, client }: ProbeId, { probe, node, sample }: RecordingEntry<'sample'>): boolean {
  return probe === name && node === client && sample.kind === 'new';
}

function listRequests(recording: Recording, probe: ProbeId, sinceUs: number): readonly RecordingEntry<'sample'>[] {
  return recording.samples(sinceUs).filter((entry) => isRequestOf(probe, entry));
}

/**
 * Returns the time within a checkpoint's stage from which its checks did not see a probe's requests. Requests are checked
 * in order, up to the first whose result has not arrived.
 */
function findUncheckedUs(recording: Recording, checkpoint: RecordingEntry<'checkpoint'> | undefined, probe: ProbeId) {
  if (!checkpoint) return 0;
  const firstUs = recording
    .samplesAfter(checkpoint)
    .filter((entry) => isRequestOf(probe, entry))
    .reduce((minUs, { sample }) => Math.min(minUs, sample.at), checkpoint.timeUs);
  return Math.max(checkpoint.startUs, firstUs);
}

/**
 * Returns when this step's fault began, when the latest recovery was confirmed, and the requests that the fault's own
 * probes sent since. `isComplete` is false while one of them that precedes this stage is still open.
 */
function readFaultAftermath(recording: Recording, background: readonly Probe[]) {
  const isOutageCheck = (key: string) => /^(\w+\.outage|cut\.restored) /.test(key);
  const recovery = recording.entries('checkpoint').findLast(({ checks }) => checks.some(isOutageCheck));
  const faultUs = recording.entries('fault').find(({ timeUs }) => timeUs >= recording.stepStartUs)?.timeUs ?? Infinity;
  const others = recording.samples(faultUs).filter((e) => !background.some(({ name }) => name === e.probe));
  const probes = [...new Map(others.map((e) => [`${e.probe} ${e.node}`, { name: e.probe, client: e.node }])).values()];
  const sinceUs = (probe: ProbeId) => Math.max(faultUs, findUncheckedUs(recording, recovery, probe));
  return {
    faultUs,
    recoveredUs: Math.min(recovery?.timeUs ?? 0, ...probes.map(sinceUs)),
    unchecked: probes.flatMap((probe) => listRequests(recording, probe, sinceUs(probe))),
    isComplete: probes
      .filter(({ name, client }) => recording.isCollecting(name, client))
      .every((probe) => (readProbe(recording, probe).requests.at(-1)?.at ?? 0) >= recording.stageStartUs),
  };
}

function evaluateService(
  recording: Recording,
  { service, probe, sinceStep, isEstablished, recoveryMs }: WatchedService,
  entries: readonly RecordingEntry<'sample'>[],
  { faultUs, recoveredUs, isComplete }: ReturnType<typeof readFaultAftermath>,
  isLast: boolean,
): Evaluation {
  const { name } = service;
  const { stageStartUs, stepStartUs } = recording;
  const sinceUs = recording.entries('step').find(({ step }) => step >= sinceStep)?.timeUs ?? 0;
  const respondingUs = isEstablished
    ? sinceUs
    : recording.entries('sample').find((e) => e.service === name && e.sample.ok && e.sample.at >= sinceUs)?.sample.at;
  const requests = entries
    .filter((e) => e.service === name)
    .map(({ sample }) => sample)
    .sort((a, b) => a.at - b.at);
  const latest = requests.filter((s) => s.at >= stageStartUs);
  const pending = { verdict: 'inconclusive', actual: `${name} was not observed for long enough` } as const;
  if (latest.length === 0) return pending;
  if (respondingUs === undefined) return { verdict: 'measured', actual: `${name} has not responded yet` };
  const attempts = requests.filter((s) => s.at >= respondingUs);
  const excusedUntilUs = recoveryMs === undefined ? recoveredUs : stageStartUs + 1000 * recoveryMs;
  const lost = attempts.filter((s) => !s.ok && (s.end < faultUs || s.at >= excusedUntilUs));
  const metrics = { lost: lost.length, attempts: lost.length + attempts.filter((s) => s.ok).length };
  if (lost[0]) {
    const value = `${lost.length} of ${metrics.attempts} requests lost`;
    const offset = formatMs(Math.max(0, lost[0].at - stepStartUs) / 1000);
    const actual = `${name}: ${value} (${formatTally(lost.map((s) => s.why ?? 'error'))}), starting ${offset} into the step`;
    const timing = getLossTiming(recording, service, probe.client, lost);
    return { verdict: 'failed', actual, value, metrics, timing, final: true };
  }
  // One round of the real servers attributes most losses to the step that caused them. The next step sees the rest.
  const hasRound = latest.length >= service.realServers.length && attempts.every((s) => s.ok);
  const isProven =
    (hasRound && (!isLast || recording.nowUs > stageStartUs + 1000 * OVERTIME_MS)) ||
    hasRecovered(recording, service, attempts, Math.min(stageStartUs, Math.max(faultUs, excusedUntilUs)), 1);
  return isProven && isComplete ? { verdict: 'passed', actual: '', metrics } : pending;
}
