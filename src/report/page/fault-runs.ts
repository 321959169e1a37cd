import type { CheckResult } from '../../core/events.ts';
import type { RecordingEntry } from '../../verify/recording/entries.ts';
import { type ProbeSample, parseProbeSample } from '../../verify/recording/probe-sample.ts';

/** One repetition of a step with a fault. */
export interface RecordedFaultRun {
  /** The probe samples of each timeline row, by its label. */
  readonly probes: ReadonlyMap<string, readonly ProbeSample[]>;
  /** Its results, each with the samples of its subject up to the verdict. */
  readonly results: ReadonlyMap<CheckResult, readonly ProbeSample[]>;
}

/** Splits a recording into fault runs. `results` must be complete and in order, like the checks of its checkpoints. */
export function findFaultRuns(
  entries: readonly RecordingEntry[],
  results: readonly CheckResult[],
): readonly RecordedFaultRun[] {
  const remaining = [...results];
  const stepStarts = entries.flatMap((entry, i) => (entry.kind === 'step' ? [i] : []));
  return stepStarts.flatMap((start, i) => {
    const stepEntries = entries.slice(start, stepStarts[i + 1]);
    const verdicts = stepEntries
      .filter((entry) => entry.kind === 'checkpoint')
      .flatMap(({ checks, timeUs }) => remaining.splice(0, checks.length).map((result) => ({ result, timeUs })));
    if (!stepEntries.some((entry) => entry.kind === 'fault')) return [];

    const samples = stepEntries.filter((entry) => entry.kind === 'sample');
    const samplesByResult = verdicts.map(({ result, timeUs }) => {
      const subjectSamples = result.metrics ? selectSubject(samples, result.subject) : [];
      return [result, subjectSamples.map(({ sample }) => sample).filter(({ end }) => end <= timeUs)] as const;
    });
    // Every service is probed. Show those that the step measures, and any that lost a request.
    const services = new Set([
      ...verdicts.flatMap(({ result }) => (result.metrics ? result.subject.split(' ') : [])),
      ...samples.filter(({ sample }) => !sample.ok).map(({ service }) => service),
    ]);
    return {
      probes: groupByRow(samples.filter(({ service }) => services.has(service))),
      results: new Map(samplesByResult),
    };
  });
}

type SampleEntries = readonly RecordingEntry<'sample'>[];

/** A subject names a service, and also a client if the step has several. */
function selectSubject(samples: SampleEntries, subject: string): SampleEntries {
  const names = subject.split(' ');
  const ofService = samples.filter(({ service }) => names.includes(service));
  const ofClient = ofService.filter(({ node }) => names.includes(node));
  return ofClient.length > 0 ? ofClient : ofService;
}

function groupByRow(samples: SampleEntries): RecordedFaultRun['probes'] {
  const hasSeveralServices = new Set(samples.map(({ service }) => service)).size > 1;
  const rows = new Map<string, ProbeSample[]>();
  for (const { node, service, sample } of samples) {
    const label = hasSeveralServices ? `${node} → ${service}` : node;
    if (!rows.has(label)) rows.set(label, []);
    rows.get(label)?.push(sample);
  }
  return rows;
}

/** Reads the fault runs of a report from version 0.3 or earlier, which has probe files instead of a recording. */
export function readLegacyFaultRuns(
  results: readonly CheckResult[],
  readFile: (name: string) => string,
): readonly RecordedFaultRun[] {
  const runs = new Map<string, { probes: Map<string, ProbeSample[]>; results: Map<CheckResult, ProbeSample[]> }>();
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
      run.results.set(result, samples);
      runs.set(slug, run);
    }
  return [...runs.values()];
}
