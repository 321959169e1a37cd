import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import { evaluateSample } from '../../verify/analysis/samples.ts';
import type { RecordingEntry } from '../../verify/recording/entries.ts';
import { type ProbeSample, parseProbeSample } from '../../verify/recording/probe-sample.ts';
import { EntryLog, Recording, type TimeRange } from '../../verify/recording/recording.ts';

/** More rows would not fit on a screen. The step's checks list every outage. */
const MAX_ROWS = 8;

/** The samples of one client and service. */
interface ProbeRow {
  readonly client: string;
  /** Absent if the timeline has only one. */
  readonly service?: string;
  readonly samples: readonly ProbeSample[];
}

/** One repetition of a step with faults. */
export interface RecordedFaultRun {
  readonly probes: readonly ProbeRow[];
  readonly omittedRows?: number;
  /** When checks sent their own requests instead of the probes. */
  readonly pauses?: readonly TimeRange[];
  readonly results: ReadonlyMap<CheckResult, ResultContext>;
}

export interface ResultContext {
  /** The samples of its row up to the verdict. */
  readonly samples?: readonly ProbeSample[];
  /** The injection or heal that preceded it, if the step has several faults. */
  readonly change?: string;
}

/** Splits a recording into fault runs. `results` must be complete and in order, like the checks of its checkpoints. */
export function findFaultRuns(
  lab: Lab | undefined,
  entries: readonly RecordingEntry[],
  results: readonly CheckResult[],
): readonly RecordedFaultRun[] {
  const remaining = [...results];
  const log = new EntryLog();
  const recording = lab && new Recording(lab, log, { packetsSince: () => [] }, { startUs: 0, timeUs: Infinity });
  const stepStarts = entries.flatMap((entry, i) => (entry.kind === 'step' ? [i] : []));
  return stepStarts.flatMap((start, i) => {
    const stepEntries = entries.slice(start, stepStarts[i + 1]);
    for (const entry of stepEntries) log.append(entry);
    const verdicts = stepEntries
      .filter((entry) => entry.kind === 'checkpoint')
      .flatMap(({ checks, timeUs }) => remaining.splice(0, checks.length).map((result) => ({ result, timeUs })));
    const changes = stepEntries.filter((entry) => entry.kind === 'fault');
    if (changes.length === 0) return [];

    const allRows = groupByRow(recording, stepEntries);
    const measured = verdicts.flatMap(({ result }) => (result.metrics ? result : []));
    const rows = selectRows(allRows, measured);
    const shown = rows.slice(0, MAX_ROWS);
    const hasSeveralServices = shown.some(({ service }) => service !== shown[0]?.service);
    const hasSeveralFaults = changes.filter(({ healed }) => !healed).length > 1;
    const details = verdicts.map(({ result, timeUs }) => {
      const row = result.metrics && shown.find((row) => isSubjectOf(result, row));
      const change = hasSeveralFaults && changes.findLast((entry) => entry.timeUs <= timeUs)?.text;
      const samples = row?.samples.filter(({ end }) => end <= timeUs);
      return [result, { ...(samples && { samples }), ...(change && { change }) }] as const;
    });
    return {
      probes: shown.map(({ service, ...row }) => (hasSeveralServices ? { ...row, service } : row)),
      omittedRows: rows.length - shown.length,
      pauses: stepEntries.flatMap((e) => (e.kind === 'pause' ? { startUs: e.startUs, endUs: e.timeUs } : [])),
      results: new Map(details),
    };
  });
}

type NamedRow = Required<ProbeRow>;

/** Groups samples by client and service. As in the checks, an unexpected response counts as a failure. */
function groupByRow(recording: Recording | undefined, entries: readonly RecordingEntry[]): readonly NamedRow[] {
  const services = new Map(recording && listServices(recording.lab).map((s) => [s.name, s]));
  const rows = new Map<string, NamedRow & { samples: ProbeSample[] }>();
  for (const { node, service, sample } of entries.filter((entry) => entry.kind === 'sample')) {
    const key = `${service} ${node}`;
    const model = services.get(service);
    if (!rows.has(key)) rows.set(key, { client: node, service, samples: [] });
    rows.get(key)?.samples.push(recording && model ? evaluateSample(recording, model, sample) : sample);
  }
  return [...rows.values()];
}

/** A subject is "service" or "service, client". Earlier versions wrote no comma. */
function isSubjectOf({ subject }: CheckResult, row: NamedRow): boolean {
  const [service, client = row.client] = subject.split(/,? /);
  return service === row.service && client === row.client;
}

/** Returns the rows with a failed result, then the other measured ones, then any that lost a request. */
function selectRows(rows: readonly NamedRow[], measured: readonly CheckResult[]): readonly NamedRow[] {
  const ordered = [...measured.filter(({ verdict }) => verdict === 'failed'), ...measured];
  return [
    ...new Set([
      ...ordered.flatMap((result) => rows.filter((row) => isSubjectOf(result, row))),
      ...rows.filter(({ samples }) => samples.some(({ ok }) => !ok)),
    ]),
  ];
}

/** Reads the fault runs of a report from version 0.3 or earlier, which has probe files instead of a recording. */
export function readLegacyFaultRuns(
  results: readonly CheckResult[],
  readFile: (name: string) => string,
): readonly RecordedFaultRun[] {
  const runs = new Map<
    string,
    { probes: Map<string, ProbeSample[]>; results: Map<CheckResult, { samples: ProbeSample[] }> }
  >();
  const files = new Map<string, ProbeSample[]>();
  for (const result of results)
    for (const evidence of result.evidence) {
      const [name = '', slug, client = ''] =
        /^probe-([\w-]+)-(?:loss|return)(?:-([\w-]+))?\.ndjson/.exec(evidence) ?? [];
      if (slug === undefined) continue;
      const run = runs.get(slug) ?? { probes: new Map(), results: new Map() };
      const samples =
        files.get(name) ??
        readFile(name)
          .split('\n')
          .flatMap((line) => parseProbeSample(line) ?? []);
      if (!files.has(name)) run.probes.set(client, [...(run.probes.get(client) ?? []), ...samples]);
      files.set(name, samples);
      run.results.set(result, { samples });
      runs.set(slug, run);
    }
  return [...runs.values()].map((run) => ({
    ...run,
    probes: [...run.probes].map(([client, samples]) => ({ client, samples })),
  }));
}
