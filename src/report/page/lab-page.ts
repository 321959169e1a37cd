import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '../../core/events.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { describeRunHistory } from '../../verify/results/history.ts';
import type { Report, RunHistory } from '../../verify/results/report-types.ts';
import { SAVED_LAB_FILE } from '../../verify/results/saved-lab.ts';
import { type ProbeSample, parseProbeSample } from '../../verify/scenario/outage.ts';
import type { CheckViewModel, LabPage, StepViewModel } from './data.ts';
import { buildDiagram } from './diagram.ts';
import { listReportFiles, parseEvidenceReference, readReportTables } from './files.ts';
import { decodeReferencedFrames } from './frames.ts';
import { parseHealthChanges } from './health-lanes.ts';
import { readPackets } from './packets.ts';
import { SAVED_LAB_SCHEMA, TIMELINE_EVENT_SCHEMA } from './schemas.ts';
import {
  buildTimeline,
  getRunTimeRange,
  type ProbeFile,
  type RecordedFaultRun,
  type TimelineEvent,
} from './timeline.ts';

/** Limits on how much of a report is embedded in the page. */
export interface PageLimits {
  /** Larger files are linked instead of embedded. */
  readonly maxFileBytes: number;
  /** Per probe. */
  readonly maxSamples: number;
}

/** Builds the page data for one lab. `prefix` is the path of its folder relative to the page. */
export function buildLabPage(folder: string, prefix: string, report: Report, limits: PageLimits): LabPage {
  const lab = parseFileIfExists(join(folder, SAVED_LAB_FILE), (text) => parseJsonWithSchema(SAVED_LAB_SCHEMA, text));
  const files = listReportFiles(folder, prefix, limits.maxFileBytes);
  const byName = new Map(files.map((f) => [f.name, f]));
  const events = readTimelineEvents(folder, report.started);
  const steps = groupByStep(report.results).map((step) => ({ ...step, runs: readFaultRuns(folder, step.checks) }));
  const packets = readPackets(
    folder,
    lab?.segments.map((s) => s.name) ?? [],
    report.results.flatMap((r) => r.frames ?? []),
    steps.flatMap((s) => s.runs.flatMap((run) => getRunTimeRange(run) ?? [])),
  );
  const health = lab
    ? parseHealthChanges(lab, (node) => parseFileIfExists(join(folder, `log-${node}.txt`), (text) => text) ?? '')
    : [];
  const observations = { announcements: packets.announcements, health };
  const toCheckPage = ({ key, result }: KeyedResult): CheckViewModel => ({
    key,
    id: result.id,
    subject: result.subject,
    verdict: result.verdict,
    expected: result.expected,
    actual: result.actual,
    evidence: [...new Set(result.evidence)].map((text) => parseEvidenceReference(text, byName)),
    durationMs: result.ms,
    metrics: result.metrics ?? {},
    frames: lab ? decodeReferencedFrames(lab, result.frames ?? [], packets.referenced) : [],
  });
  return {
    name: report.lab,
    folder: prefix,
    source: report.source,
    started: report.started,
    durationMs: report.ms,
    ...getAbortReason(report),
    counts: report.counts,
    ...(report.history?.flaky ? { flaky: describeFlakiness(report.history) } : {}),
    engine: { version: report.engine.version, kernel: report.engine.kernel },
    nodes: report.nodes,
    software: report.software,
    earlierAttempts: report.retryReasons,
    unrevertedChanges: report.cleanupFailures,
    steps: steps.map(
      ({ title, checks, runs }): StepViewModel => ({
        title,
        checks: checks.map(toCheckPage),
        timelines: runs.flatMap((run) => buildTimeline(lab, run, events, observations, limits.maxSamples) ?? []),
      }),
    ),
    ...(lab && lab.nodes.length > 0 ? { diagram: buildDiagram(lab) } : {}),
    tables: readReportTables(folder, files),
    files,
  };
}

/** Describes a flaky lab's history, including the checks whose verdict changed. */
function describeFlakiness(history: RunHistory): string {
  const checks = history.unstableChecks.map(
    (u) => `${u.check}: ${u.verdicts.map((v) => v ?? 'not evaluated').join(', ')}`,
  );
  return [describeRunHistory(history), ...checks].join('; ');
}

function getAbortReason({ interrupted, error }: Report): { abortReason?: string } {
  if (interrupted) return { abortReason: 'interrupted before the end of the scenario' };
  return error === undefined ? {} : { abortReason: error };
}

interface KeyedResult {
  readonly key: string;
  readonly result: CheckResult;
}

interface StepResults {
  readonly title: string;
  readonly checks: readonly KeyedResult[];
}

/** Groups results by step and gives each a key that is unique within the step. */
function groupByStep(results: readonly CheckResult[]): readonly StepResults[] {
  const steps: { title: string; checks: KeyedResult[]; occurrences: Map<string, number> }[] = [];
  for (const result of results) {
    if (steps.at(-1)?.title !== result.step) steps.push({ title: result.step, checks: [], occurrences: new Map() });
    const step = requireDefined(steps.at(-1), 'step');
    const name = `${result.id}:${result.subject}`;
    const occurrence = (step.occurrences.get(name) ?? 0) + 1;
    step.occurrences.set(name, occurrence);
    step.checks.push({ key: occurrence > 1 ? `${name}:${occurrence}` : name, result });
  }
  return steps;
}

/** Reads the probe files that a step's checks refer to, grouped by fault injection. */
function readFaultRuns(folder: string, checks: readonly KeyedResult[]): readonly RecordedFaultRun[] {
  const runs = new Map<string, { readonly probes: Map<string, ProbeFile>; readonly results: KeyedResult[] }>();
  for (const check of checks)
    for (const evidence of check.result.evidence) {
      const [name = '', slug, phase, client] = /^probe-(.+)-(loss|return)(?:-(\S+))?\.ndjson/.exec(evidence) ?? [];
      if (slug === undefined) continue;
      if (!runs.has(slug)) runs.set(slug, { probes: new Map(), results: [] });
      const run = requireDefined(runs.get(slug), 'run');
      run.results.push(check);
      if (!run.probes.has(name))
        run.probes.set(name, {
          name,
          phase: phase === 'loss' ? 'loss' : 'return',
          client,
          samples: readSamples(join(folder, name)),
        });
    }
  return [...runs.values()].map(({ probes, results }) => ({ probes: [...probes.values()], results }));
}

function readSamples(path: string): readonly ProbeSample[] {
  return parseFileIfExists(path, (text) => text.split('\n').flatMap((line) => parseProbeSample(line) ?? [])) ?? [];
}

/** Reads fault events from the event log. Events before `started` belong to an earlier run in the same folder. */
function readTimelineEvents(folder: string, started: string): readonly TimelineEvent[] {
  const startUs = Date.parse(started) * 1000;
  const lines = parseFileIfExists(join(folder, 'events.ndjson'), (text) => text.split('\n')) ?? [];
  return lines.flatMap((line): TimelineEvent[] => {
    const event = parseJsonWithSchema(TIMELINE_EVENT_SCHEMA, line);
    if (!event) return [];
    const timeUs = event.type === 'fault' ? event.timeUs : Date.parse(event.at) * 1000;
    const kind = event.type === 'fault' && event.healed ? 'heal' : event.type;
    return timeUs >= startUs ? [{ timeUs, kind, text: event.text }] : [];
  });
}

function parseFileIfExists<T>(path: string, parse: (text: string) => T): T | undefined {
  return existsSync(path) ? parse(readFileSync(path, 'utf8')) : undefined;
}
