import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '../../core/events.ts';
import { listCaveats } from '../../core/model/caveats.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../verify/recording/entries.ts';
import { parseRecording, readReportData } from '../../verify/recording/saved-run.ts';
import { describeRunError, describeRunHistory, getRunVerdict } from '../../verify/results/history.ts';
import type { Report, RunHistory } from '../../verify/results/report-types.ts';
import { SAVED_LAB_FILE } from '../../verify/results/saved-lab.ts';
import type { CheckViewModel, LabPage, StepViewModel } from './data.ts';
import { buildDiagram } from './diagram.ts';
import { findFaultRuns, readLegacyFaultRuns } from './fault-runs.ts';
import { getRecordedTables, listReportFiles, parseEvidenceReference, readLegacyTables } from './files.ts';
import { decodeReferencedFrames } from './frames.ts';
import { parseHealthChanges } from './health-lanes.ts';
import { readPackets } from './packets.ts';
import { SAVED_LAB_SCHEMA, TIMELINE_EVENT_SCHEMA } from './schemas.ts';
import { buildTimeline, getRunTimeRange, type KeyedResult, type TimelineEvent } from './timeline.ts';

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
  const readText = (name: string) => readTextIfIntact(folder, name);
  const entries = parseRecording(readText(RECORDING_FILE));
  const events = listTimelineEvents(entries, readLoggedEvents(folder, report.started));
  const faultRuns =
    entries.length > 0 ? findFaultRuns(lab, entries, report.results) : readLegacyFaultRuns(report.results, readText);
  const abortReason = describeRunError(report);
  const packets = readPackets(
    folder,
    lab?.segments.map((s) => s.name) ?? [],
    report.results.flatMap((r) => r.frames ?? []),
    faultRuns.flatMap((run) => getRunTimeRange(run) ?? []),
  );
  const health = lab ? parseHealthChanges(lab, (node) => readText(`log-${node}.txt`)) : [];
  const observations = { announcements: packets.announcements, health };
  const toCheckPage = ({ key, result }: KeyedResult): CheckViewModel => ({
    key,
    id: result.id,
    subject: result.subject,
    verdict: result.verdict,
    expected: result.expected,
    actual: result.actual,
    evidence: [...new Set(result.evidence)].map((text) => parseEvidenceReference(text, byName)),
    value: result.value,
    reproduce: result.reproduce,
    metrics: result.metrics ?? {},
    ...(result.series && { series: result.series }),
    frames: lab ? decodeReferencedFrames(lab, result.frames ?? [], packets.referenced) : [],
  });
  return {
    name: report.lab,
    folder: prefix,
    source: report.source,
    started: report.started,
    durationMs: report.ms,
    ...(abortReason === undefined ? {} : { abortReason }),
    verdict: getRunVerdict(report),
    diagnoses: report.diagnoses,
    ...(report.caveats && { caveats: listCaveats(report.caveats) }),
    counts: report.counts,
    ...(report.history?.flaky ? { flaky: describeFlakiness(report.history) } : {}),
    engine: { version: report.engine.version, kernel: report.engine.kernel },
    ...(report.virtualTime && { virtualTime: report.virtualTime }),
    nodes: report.nodes,
    software: report.software,
    earlierAttempts: report.retryReasons,
    unrevertedChanges: report.cleanupFailures,
    steps: groupByStep(report.results).map(
      ({ title, checks }): StepViewModel => ({
        title,
        checks: checks.map(toCheckPage),
        timelines: faultRuns
          .filter((run) => checks.some(({ result }) => run.results.has(result)))
          .flatMap((run) => buildTimeline(lab, { ...run, checks }, events, observations, limits.maxSamples) ?? []),
      }),
    ),
    ...(lab && lab.nodes.length > 0 ? { diagram: buildDiagram(lab) } : {}),
    tables: entries.length > 0 ? getRecordedTables(entries) : readLegacyTables(folder, files),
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

/** Takes faults from the recording if there is one. Waits are only in the event log. */
function listTimelineEvents(
  entries: readonly RecordingEntry[],
  logged: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  if (entries.length === 0) return logged;
  const faults = entries
    .filter((entry) => entry.kind === 'fault')
    .map(({ timeUs, text, healed }): TimelineEvent => ({ timeUs, text, kind: healed ? 'heal' : 'fault' }));
  return [...faults, ...logged.filter(({ kind }) => kind === 'wait')].sort((a, b) => a.timeUs - b.timeUs);
}

/** Reads faults and waits from the event log. Events before `started` belong to an earlier run in the same folder. */
function readLoggedEvents(folder: string, started: string): readonly TimelineEvent[] {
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

/** A missing or damaged file must not prevent the page from showing the results. */
function readTextIfIntact(folder: string, name: string): string {
  try {
    return readReportData(folder, name)?.toString() ?? '';
  } catch {
    return '';
  }
}
