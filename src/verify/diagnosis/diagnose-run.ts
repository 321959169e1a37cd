import { ObservationError } from '../../core/errors/observation-error.ts';
import type { CheckResult, Diagnosis } from '../../core/events.ts';
import type { LintRuleId } from '../../core/model/keywords.ts';
import { formatList } from '../../core/text/format.ts';
import { parseUnexecutableScript } from '../../programs/keepalived/log.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import { EntryLog, Recording } from '../recording/recording.ts';
import type { SavedRun } from '../recording/saved-run.ts';
import { type ConfirmedCause, type Suspect, type Symptom, USUAL_FIXES } from './causes.ts';
import { explainCloudLimits } from './cloud.ts';
import { describeFailedCheck, explainFailedCheck } from './explain-check.ts';
import { CONFIRM_ACTION_NAME, Incident, SNAPSHOT_ACTION_NAME } from './incident.ts';
import type { OfflineSnapshot } from './node-settings.ts';
import { traceFailedRequest } from './trace-request.ts';

/** The checks that fail when a request gets no response. */
const REQUEST_CHECKS =
  /^service\.(?!integrity|affinity|idle)|\.(responds|outage|impact|clients|requests|replies|retransmissions|spread)$|^snat\./;

/** The lint rules that predict a failure with certainty, each with a test for that failure. */
const PREDICTING_RULES: Readonly<Partial<Record<LintRuleId, (incident: Incident) => boolean>>> = {
  'no-break-space': ({ failure }) => /^(configuration|table|service)\./.test(failure.id),
  'mapped-port': ({ failure }) => /^(configuration\.clean|table\.servers)/.test(failure.id),
  'real-server-port': ({ failure }) => /^(table|service)\./.test(failure.id),
  'uoa-unread': ({ failure }) => REQUEST_CHECKS.test(failure.id),
  'hash-drained': ({ failure, fault }) => REQUEST_CHECKS.test(failure.id) && fault?.kind === 'drain',
  'dpvs-persistent-drain': ({ failure, fault }) => REQUEST_CHECKS.test(failure.id) && fault?.kind === 'drain',
  'notify-stops-tracked': ({ failure, fault, directors }) =>
    /FAULT state/.test(failure.actual) ||
    (/\.(master|outage|impact)$/.test(failure.id) &&
      ['stop', 'disable'].includes(fault?.kind ?? '') &&
      directors.includes(fault?.node ?? '')),
  'haproxy-peers-loopback': ({ failure }) => failure.id.endsWith('.sticky'),
  'nat64-path-mtu': ({ failure }) => /\.(mtu|integrity)$/.test(failure.id),
  'proxy-flow-survives': ({ failure }) => Boolean(failure.metrics?.['flowsBroken']),
};

function findWarnings(incident: Incident): readonly Suspect[] {
  return incident.suspects.filter(({ rule }) => rule && PREDICTING_RULES[rule]?.(incident));
}

/**
 * Names the causes of a run's failures: one for the first step that failed, and one for each later step that failed
 * because of a different node and setting. Warnings about a configuration follow, and an unknown cause comes last.
 * `results` must be in the order in which they were reported.
 */
export function diagnoseRun(
  { lab, entries, capture }: SavedRun,
  results: readonly CheckResult[],
): readonly Diagnosis[] {
  const log = new EntryLog();
  const pending = [...results];
  const steps: { index: number; symptoms: Symptom[] }[] = [];
  const experiment = entries.findLast((entry) => entry.kind === 'action' && entry.name === CONFIRM_ACTION_NAME);
  const confirmed = (experiment?.kind === 'action' ? experiment.value : undefined) as ConfirmedCause | undefined;
  const warnings = new Map<string, Diagnosis>();
  for (const [index, entry] of entries.entries()) {
    log.append(entry);
    if (entry.kind === 'step') steps.push({ index: entry.step, symptoms: [] });
    if (entry.kind !== 'checkpoint') continue;
    for (const failure of pending.splice(0, entry.checks.length).filter(({ verdict }) => verdict === 'failed')) {
      const incident = new Incident(new Recording(lab, log, capture, entry), failure, findSnapshots(entries, index));
      if (failure.id === 'configuration.clean') warnings.set(failure.actual, diagnoseWarnings(incident));
      steps.at(-1)?.symptoms.push(...listStepSymptoms(incident));
    }
  }
  const diagnoses = steps
    .flatMap(({ index, symptoms }) => toDiagnosis(symptoms, confirmed?.step === index ? confirmed : undefined) ?? [])
    .sort((a, b) => Number(!a.confirmation) - Number(!b.confirmation));
  const distinct = diagnoses.filter((diagnosis, i) => diagnoses.slice(0, i).every((other) => addsTo(other, diagnosis)));
  return [...distinct, ...warnings.values()].sort(
    (a, b) => Number(a.cause === 'unknown') - Number(b.cause === 'unknown'),
  );
}

/**
 * Returns what a failed check contributes to the diagnosis of its step. A warning about a configuration may be harmless, so
 * it contributes nothing that could hide the cause of another failure.
 */
export function listStepSymptoms(incident: Incident): readonly Symptom[] {
  return incident.failure.id === 'configuration.clean' ? [] : listSymptoms(incident);
}

/** Returns whether a diagnosis is worth reporting after an earlier one. */
function addsTo(earlier: Diagnosis, { cause, nodes }: Diagnosis): boolean {
  return cause !== 'unknown' && (earlier.cause === 'unknown' || !earlier.nodes.some((node) => nodes.includes(node)));
}

function diagnoseWarnings(incident: Incident): Diagnosis {
  const { nodes } = describeFailedCheck(incident);
  const { actual } = incident.failure;
  const warned = toDiagnosis([{ ...describeFailedCheck(incident), suspects: findWarnings(incident) }]);
  if (warned?.cause === 'lint') return warned;
  // `actual` has the form "NODE: WARNING; NODE: WARNING".
  const [, first] = actual.split(new RegExp(`(?:^|; )(?:${nodes.join('|')}): `));
  const summary = `On ${formatList(nodes)}, loading the configuration gave the warning "${first ?? actual}".`;
  const cause = parseUnexecutableScript(first ?? actual) === undefined ? 'configuration' : 'script-mode';
  return { cause, nodes, summary, evidence: [actual], fix: USUAL_FIXES[cause] };
}

/** Returns what went wrong in a failed check, the most specific observation first. */
export function listSymptoms(incident: Incident): readonly Symptom[] {
  const { id } = incident.failure;
  try {
    const symptom = explainFailedCheck(incident);
    const dependsOnNetwork = REQUEST_CHECKS.test(id) || /^(vrrp|vip)\./.test(id);
    const certain = [...findWarnings(incident), ...(dependsOnNetwork ? explainCloudLimits(incident) : [])];
    if (certain[0]) return [{ ...symptom, suspects: certain }, symptom];
    // Most faults lose a few requests, which says nothing about why established connections broke.
    const isAboutConnections = /\.(outage|impact)$/.test(id) && symptom.suspects.length > 0;
    const isExplained = isAboutConnections || symptom.suspects[0]?.cause === 'reply-source';
    const trace = REQUEST_CHECKS.test(id) && !isExplained ? traceFailedRequest(incident) : undefined;
    return trace ? [trace, symptom] : [symptom];
  } catch (error) {
    if (error instanceof ObservationError) return [describeFailedCheck(incident)];
    throw error;
  }
}

/** Returns the snapshots that belong to a checkpoint: those taken right after it, or else earlier in its step. */
function findSnapshots(entries: readonly RecordingEntry[], checkpointIndex: number): readonly OfflineSnapshot[] {
  const end = entries.findIndex(({ kind }, i) => i > checkpointIndex && (kind === 'checkpoint' || kind === 'step'));
  const latest = entries
    .slice(0, end < 0 ? undefined : end)
    .findLast((entry) => entry.kind === 'step' || (entry.kind === 'action' && entry.name === SNAPSHOT_ACTION_NAME));
  return latest?.kind === 'action' ? ((latest.value ?? []) as readonly OfflineSnapshot[]) : [];
}

/** Reports the confirmed cause, or the first symptom that a setting explains, or else only what was observed. */
export function toDiagnosis(symptoms: readonly Symptom[], confirmed?: ConfirmedCause): Diagnosis | undefined {
  const symptom = symptoms.find(({ suspects }) => suspects.length > 0) ?? symptoms[0];
  if (!symptom) return undefined;
  const traced = symptoms.flatMap(({ suspects }) => suspects);
  const [likely] = symptom.suspects;
  // The trace describes a wrong route in terms of the failed request.
  const isLikely = ({ node, cause, text }: Suspect) =>
    text === likely?.text || (cause === 'route' && likely?.destination !== undefined && node === likely.node);
  const suspects =
    confirmed?.suspects.map((s) => (likely && isLikely(s) ? { ...s, text: likely.text } : s)) ?? [likely ?? []].flat();
  const [culprit] = suspects;
  if (!culprit) {
    const evidence = symptoms.slice(1, 3).map(({ observation }) => observation);
    return { cause: 'unknown', nodes: symptom.nodes, summary: symptom.observation, evidence, fix: USUAL_FIXES.unknown };
  }
  const { cause, fix = USUAL_FIXES[cause] } = culprit;
  // A peer with the same mistake would fail in the same way.
  const findNodes = (text: string) =>
    [...new Set([...traced, ...suspects].flatMap((s) => (s.text === text ? s.node : [])))].sort();
  const texts = [...new Set(suspects.map(({ text }) => text))];
  const evidence = new Set(suspects.flatMap((suspect) => suspect.evidence ?? []));
  return {
    cause,
    nodes: [...new Set(texts.flatMap(findNodes))].sort(),
    summary: texts.map((text) => `On ${formatList(findNodes(text))}, ${text}.`).join(' '),
    evidence: [symptom.observation, ...evidence].map((sentence) => `${sentence}.`),
    fix,
    ...(confirmed && { confirmation: confirmed.confirmation }),
  };
}
