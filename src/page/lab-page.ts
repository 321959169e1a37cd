import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '../events.ts';
import { found } from '../model/lookup.ts';
import { historyWords } from '../report/history.ts';
import { LAB_FILE } from '../report/kept-lab.ts';
import type { Report, RunHistory } from '../report/report-types.ts';
import { readSaid } from '../said.ts';
import { type ProbeSample, parseSample } from '../scenario/outage.ts';
import type { CheckPage, LabPage, StepPage } from './data.ts';
import { evidenceOf, filesOf, tablesOf } from './files.ts';
import { framesOf } from './frames.ts';
import { healthChanges } from './health-lanes.ts';
import { readPackets } from './packets.ts';
import { pictureOf } from './picture.ts';
import { HAPPENING, LAB } from './shapes.ts';
import { type ProbeFile, type RecordedFaultRun, stretchOf, type TimelineEvent, timelineOf } from './timeline.ts';

/** Limits on how much of a report is embedded in the page. */
export interface PageLimits {
  /** Larger files are linked instead of embedded. */
  readonly fileBytes: number;
  /** Per probe. */
  readonly samples: number;
}

/** Builds the page data for one lab. `prefix` is the path of its folder relative to the page. */
export function labPage(folder: string, prefix: string, report: Report, limits: PageLimits): LabPage {
  const lab = readText(join(folder, LAB_FILE), (text) => readSaid(LAB, text));
  const files = filesOf(folder, prefix, limits.fileBytes);
  const byName = new Map(files.map((f) => [f.name, f]));
  const happenings = happeningsOf(folder, report.started);
  const steps = stepsOf(report.results).map((step) => ({ ...step, runs: runsOf(folder, step.checks) }));
  const packets = readPackets(
    folder,
    lab?.segments.map((s) => s.name) ?? [],
    report.results.flatMap((r) => r.frames ?? []),
    steps.flatMap((s) => s.runs.flatMap((run) => stretchOf(run) ?? [])),
  );
  const health = lab
    ? healthChanges(lab, (node) => readText(join(folder, `log-${node}.txt`), (text) => text) ?? '')
    : [];
  const seen = { announced: packets.announced, health };
  const page = ({ key, result }: KeyedResult): CheckPage => ({
    key,
    id: result.id,
    subject: result.subject,
    verdict: result.verdict,
    promised: result.expected,
    seen: result.actual,
    evidence: [...new Set(result.evidence)].map((text) => evidenceOf(text, byName)),
    ms: result.ms,
    figures: result.metrics ?? {},
    frames: lab ? framesOf(lab, result.frames ?? [], packets.named) : [],
  });
  return {
    name: report.lab,
    folder: prefix,
    source: report.source,
    started: report.started,
    ms: report.ms,
    ...ending(report),
    counts: report.counts,
    ...(report.history?.flaky ? { flaky: flakyWords(report.history) } : {}),
    engine: { version: report.engine.version, kernel: report.engine.kernel },
    nodes: report.nodes,
    software: report.software,
    earlier: report.retryReasons,
    left: report.cleanupFailures,
    steps: steps.map(
      ({ title, checks, runs }): StepPage => ({
        title,
        checks: checks.map(page),
        timelines: runs.flatMap((run) => timelineOf(lab, run, happenings, seen, limits.samples) ?? []),
      }),
    ),
    ...(lab && lab.nodes.length > 0 ? { picture: pictureOf(lab) } : {}),
    tables: tablesOf(folder, files),
    files,
  };
}

/** Describes a flaky lab's history, including the checks whose verdict changed. */
function flakyWords(history: RunHistory): string {
  const checks = history.unstableChecks.map(
    (u) => `${u.check}: ${u.verdicts.map((v) => v ?? 'not evaluated').join(', ')}`,
  );
  return [historyWords(history), ...checks].join('; ');
}

function ending({ interrupted, error }: Report): { ended?: string } {
  if (interrupted) return { ended: 'interrupted before the end of the scenario' };
  return error === undefined ? {} : { ended: error };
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
function stepsOf(results: readonly CheckResult[]): readonly StepResults[] {
  const steps: { title: string; checks: KeyedResult[]; times: Map<string, number> }[] = [];
  for (const result of results) {
    if (steps.at(-1)?.title !== result.step) steps.push({ title: result.step, checks: [], times: new Map() });
    const step = found(steps.at(-1), 'step');
    const name = `${result.id}:${result.subject}`;
    const times = (step.times.get(name) ?? 0) + 1;
    step.times.set(name, times);
    step.checks.push({ key: times > 1 ? `${name}:${times}` : name, result });
  }
  return steps;
}

/** Reads the probe files that a step's checks refer to, grouped by fault injection. */
function runsOf(folder: string, checks: readonly KeyedResult[]): readonly RecordedFaultRun[] {
  const runs = new Map<string, { readonly probes: Map<string, ProbeFile>; readonly results: KeyedResult[] }>();
  for (const check of checks)
    for (const evidence of check.result.evidence) {
      const [name = '', slug, half, client] = /^probe-(.+)-(loss|return)(?:-(\S+))?\.ndjson/.exec(evidence) ?? [];
      if (slug === undefined) continue;
      if (!runs.has(slug)) runs.set(slug, { probes: new Map(), results: [] });
      const run = found(runs.get(slug), 'run');
      run.results.push(check);
      if (!run.probes.has(name))
        run.probes.set(name, {
          name,
          half: half === 'loss' ? 'loss' : 'return',
          client,
          samples: samplesIn(join(folder, name)),
        });
    }
  return [...runs.values()].map(({ probes, results }) => ({ probes: [...probes.values()], results }));
}

function samplesIn(path: string): readonly ProbeSample[] {
  return readText(path, (text) => text.split('\n').flatMap((line) => parseSample(line) ?? [])) ?? [];
}

/** Reads fault events from the event log. Events before `started` belong to an earlier run in the same folder. */
function happeningsOf(folder: string, started: string): readonly TimelineEvent[] {
  const begin = Date.parse(started) * 1000;
  const lines = readText(join(folder, 'events.ndjson'), (text) => text.split('\n')) ?? [];
  return lines.flatMap((line): TimelineEvent[] => {
    const event = readSaid(HAPPENING, line);
    if (!event) return [];
    const at = event.type === 'fault' ? event.timeUs : Date.parse(event.at) * 1000;
    const kind = event.type === 'wait' ? 'wait' : event.healed ? 'heal' : 'fault';
    return at >= begin ? [{ at, kind, text: event.text }] : [];
  });
}

function readText<T>(path: string, read: (text: string) => T): T | undefined {
  return existsSync(path) ? read(readFileSync(path, 'utf8')) : undefined;
}
