import { ObservationError } from '../../core/errors/observation-error.ts';
import type { CheckResult, Diagnosis } from '../../core/events.ts';
import type { LintRuleId } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy } from '../../core/util/lists.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import { EntryLog, Recording } from '../recording/recording.ts';
import type { SavedRun } from '../recording/saved-run.ts';
import { isObservation, type SearchResult, type Suspect, type Symptom } from './causes.ts';
import { explainCloudLimits } from './cloud.ts';
import { describeEvents, describeResponses, describeTableScripts, REQUEST_CHECKS } from './clues.ts';
import { describeFailedCheck, explainFailedCheck } from './explain-check.ts';
import { Incident, SEARCH_ACTION_NAME, SNAPSHOT_ACTION_NAME } from './incident.ts';
import { getFileName, listNodeTexts } from './line-changes.ts';
import type { OfflineSnapshot } from './node-settings.ts';
import { createCitationTest, describeLineChange } from './rank-lines.ts';
import { traceFailedRequest } from './trace-request.ts';

/** The lint rules that predict a failure with certainty, each with a test for that failure. */
const PREDICTING_RULES: Readonly<Partial<Record<LintRuleId, (incident: Incident) => boolean>>> = {
  'no-break-space': ({ failure }) => /^(configuration|table|service)\./.test(failure.id),
  'mapped-port': ({ failure }) => /^(configuration\.clean|table\.servers)/.test(failure.id),
  'real-server-port': ({ failure }) => /^(table|service)\./.test(failure.id),
  'health-port-zero': ({ failure }) => /^(health\.result|table\.servers)/.test(failure.id),
  'inhibit-persistent': ({ failure }) => failure.actual.includes('still sends connections to'),
  'uoa-unread': ({ failure }) => REQUEST_CHECKS.test(failure.id),
  'hash-drained': ({ failure, fault }) => REQUEST_CHECKS.test(failure.id) && fault?.kind === 'drain',
  'dpvs-persistent-drain': ({ failure, fault }) => REQUEST_CHECKS.test(failure.id) && fault?.kind === 'drain',
  'notify-stops-tracked': ({ failure, fault, directors }) =>
    (failure.id === 'vrrp.standby' && failure.about !== undefined) ||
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

/** A failed check of a finished run, and the start of its step. */
interface StepIncident {
  readonly start: RecordingEntry<'step'>;
  readonly incident: Incident;
}

/**
 * Yields the failed checks of a run. `results` must be in the order in which they were reported. The recording of an incident
 * grows when the next one is requested, so use each before that.
 */
export function* listIncidents(
  { lab, entries, capture }: SavedRun,
  results: readonly CheckResult[],
): Generator<StepIncident> {
  const log = new EntryLog();
  const pending = [...results];
  let start: RecordingEntry<'step'> | undefined;
  for (const [index, entry] of entries.entries()) {
    log.append(entry);
    if (entry.kind === 'step') start = entry;
    if (entry.kind !== 'checkpoint' || !start) continue;
    for (const failure of pending.splice(0, entry.checks.length).filter(({ verdict }) => verdict === 'failed')) {
      const recording = new Recording(lab, log, capture, entry);
      yield { start, incident: new Incident(recording, failure, findSnapshots(entries, index)) };
    }
  }
}

/**
 * Names the causes of a run's failures: one for the first step that failed, and one for each later step that failed
 * because of a different node and setting. Warnings about a configuration follow, and an unknown cause comes last.
 * `results` must be in the order in which they were reported.
 */
export function diagnoseRun(run: SavedRun, results: readonly CheckResult[]): readonly Diagnosis[] {
  // Each part of a scenario has its own search.
  const actions = run.entries.filter((entry) => entry.kind === 'action');
  const searches = actions.filter(({ name }) => name === SEARCH_ACTION_NAME);
  const findSearch = (step: number) =>
    searches.map(({ value }) => value as SearchResult | undefined).find((found) => found?.step === step);
  const symptomsByStep = new Map<RecordingEntry<'step'>, readonly Symptom[]>();
  const warnings = new Map<string, Diagnosis>();
  for (const { start, incident } of listIncidents(run, results)) {
    const { id, actual } = incident.failure;
    if (id === 'configuration.clean') warnings.set(actual, diagnoseWarnings(incident));
    symptomsByStep.set(start, [...(symptomsByStep.get(start) ?? []), ...listStepSymptoms(incident)]);
  }
  const diagnoses = [...symptomsByStep]
    .flatMap(([{ step }, symptoms]) => toDiagnosis(symptoms, findSearch(step)) ?? [])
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
  if (incident.failure.id === 'configuration.clean') return [];
  // This check names its causes itself.
  if (incident.failure.id === 'reboot.persists') return [];
  const symptoms = listSymptoms(incident);
  const events = [
    ...describeResponses(incident),
    ...describeTableScripts(incident, symptoms),
    ...describeEvents(incident),
  ];
  return symptoms.map((symptom) => ({ ...symptom, events }));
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
  const [first] = incident.failure.about?.messages ?? [];
  const summary = `On ${formatList(nodes)}, loading the configuration gave the warning "${first ?? actual}".`;
  const scripts = nodes.flatMap((node) => incident.readWarnings(node)).map((warning) => warning.unexecutableScript);
  const namesScript = scripts.some((path) => path && first?.includes(`${getFileName(path)}'`));
  const cause = namesScript ? 'script-mode' : 'configuration';
  return { cause, nodes, summary, evidence: [actual], fix: '' };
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

/** Quotes the lines that the programs of these nodes have rejected. `output` has their messages. */
export function diagnoseStartFailure(lab: Lab, nodes: readonly string[], output: string): Diagnosis | undefined {
  const isCited = createCitationTest([output]);
  const files = lab.nodes.filter(({ name }) => nodes.includes(name)).flatMap((node) => listNodeTexts(lab, node));
  const suspects = files.flatMap((file) => {
    const at = file.lines.find((line) => isCited(file, line));
    return at ? describeLineChange({ origin: 'default', file, at, removed: [at], added: [] }) : [];
  });
  if (suspects.length === 0) return undefined;
  const observation = `${formatList(nodes)} did not start, and the program's output names that line`;
  return toDiagnosis([{ nodes, observation, suspects }]);
}

/** Combines what the experiments have found with what the symptoms show. */
function selectSuspects(traced: readonly Suspect[], found: SearchResult | undefined): readonly Suspect[] {
  const [observed] = traced;
  const { suspects = [], confirmation } = found ?? {};
  if (!observed) return suspects;
  const alike = traced.filter(({ text }) => text === observed.text);
  // A rule that predicts the failure outranks a change that is no fix.
  if (suspects.length === 0 || (observed.cause === 'lint' && !confirmation)) return alike;
  if (observed.cause === 'router-id' && suspects.some(({ text }) => /router.id/.test(text))) return alike;
  const isShared = (others: readonly Suspect[]) => (one: Suspect) => others.some(({ node }) => node === one.node);
  if (suspects[0]?.cause === 'line') {
    // A difference from the model only repeats the line, and an experiment overrules another setting.
    const isEffect =
      isObservation(observed) || (!confirmation && !observed.setting) || observed.cause === 'health-check-port';
    return [...suspects, ...(isEffect && observed.cause !== 'table' ? alike.filter(isShared(suspects)) : [])];
  }
  // The rule says why the node is in the state that the experiment has corrected.
  if (observed.cause === 'lint') return [...alike, ...suspects];
  // The trace describes a wrong route in terms of the failed request.
  const worded = suspects.map((s) =>
    s.cause === 'route' && observed.destination && s.node === observed.node ? { ...s, text: observed.text } : s,
  );
  // A peer with the same error would fail in the same way.
  return [...worded, ...traced.filter(({ text, chain }) => !chain && worded.some((s) => s.text === text))];
}

/** Reports what the search has found, or the first symptom that a setting explains, or else only what was observed. */
export function toDiagnosis(symptoms: readonly Symptom[], found?: SearchResult): Diagnosis | undefined {
  const symptom = symptoms.find(({ suspects }) => suspects.length > 0) ?? symptoms[0];
  if (!symptom) return undefined;
  const { observation, events = [] } = symptom;
  const traced = symptoms.flatMap((one) => one.suspects);
  const suspects = selectSuspects(traced, found);
  if (!suspects[0]) {
    const evidence = [...symptoms.slice(1, 3).map((one) => one.observation), ...events];
    return { cause: 'unknown', nodes: symptom.nodes, summary: symptom.summary ?? observation, evidence, fix: '' };
  }
  const { cause } = suspects.find((s) => s.cause !== 'line') ?? suspects[0];
  const listNodes = (own: readonly Suspect[], others: readonly string[] = []) =>
    [...new Set([...own.map(({ node }) => node), ...others])].sort();
  const sentences = [...groupBy(suspects, ({ text }) => text)].map(
    ([text, own]) => `On ${formatList(listNodes(own))}, ${text}.`,
  );
  const evidence = new Set(
    [...suspects.map((suspect) => suspect.evidence), ...(found?.evidence ?? [])].flatMap((text) => text ?? []),
  );
  const unquoted = events.filter((event) => ![...evidence].some((text) => event.includes(text)));
  return {
    cause,
    nodes: listNodes(suspects, found?.peers),
    summary: sentences.join(' '),
    evidence: [observation, ...evidence, ...unquoted].map((sentence) => `${sentence}.`),
    fix: found?.fix ?? '',
    ...(found?.confirmation && { confirmation: found.confirmation }),
  };
}
