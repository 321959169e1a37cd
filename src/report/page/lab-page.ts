import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { listCaveats } from '../../core/model/user-files.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { RECORDING_FILE } from '../../verify/recording/entries.ts';
import { parseRecording, readReportData } from '../../verify/recording/saved-run.ts';
import { SAVED_LAB_FILE } from '../../verify/results/evidence.ts';
import {
  describeRunError,
  describeRunHistory,
  getRunVerdict,
  type Report,
  type RunHistory,
} from '../../verify/results/history.ts';
import type { CheckViewModel, EvidenceViewModel, FileViewModel, LabPage, StepViewModel } from './data.ts';
import { buildDiagram } from './diagram.ts';
import { decodeReferencedFrames, readPackets } from './frames.ts';
import { SAVED_LAB_SCHEMA } from './schemas.ts';
import { buildTrace, type KeyedResult } from './trace.ts';

/** File types that can be embedded in the page. */
const TEXT_EXTENSIONS = /\.(txt|json|diff|xml|log)$/;

/** Files that the page already presents in another form, or that are only meant for tools. */
const NEVER_EMBEDDED = new Set(['results.json', 'lab.json', 'junit.xml', 'report.html']);

/**
 * Lists the files in a report folder and embeds small text files. `prefix` is the folder's path relative to the page.
 */
function listReportFiles(folder: string, prefix: string, maxEmbeddedBytes: number): readonly FileViewModel[] {
  if (!existsSync(folder)) return []; // the evidence was not saved
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'report.html')
    .map(({ name }) => name)
    .sort()
    .map((name) => {
      const path = join(folder, name);
      const bytes = statSync(path).size;
      const shouldEmbed =
        bytes > 0 && bytes <= maxEmbeddedBytes && TEXT_EXTENSIONS.test(name) && !NEVER_EMBEDDED.has(name);
      return {
        name,
        href: toRelativeHref(prefix, name),
        bytes,
        ...(shouldEmbed ? { text: readFileSync(path, 'utf8') } : {}),
      };
    });
}

/** Builds a link relative to the page, encoded so that a file name cannot be interpreted as another URL. */
export function toRelativeHref(prefix: string, name: string): string {
  return `./${[...prefix.split('/').filter((part) => part !== ''), name].map(encodeURIComponent).join('/')}`;
}

/** Parses an evidence reference of the form `FILE` or `FILE (detail)`. */
function parseEvidenceReference(text: string, files: ReadonlyMap<string, FileViewModel>): EvidenceViewModel {
  const [, name = text, detail = ''] = /^(\S+)(?: \((.*)\))?$/s.exec(text) ?? [];
  const file = files.get(name) ?? files.get(`${name}.gz`);
  return { name: file?.name ?? name, detail, ...(file ? { href: file.href } : {}) };
}

/** Limits on how much of a report is embedded in the page. */
export interface PageLimits {
  /** Larger files are linked instead of embedded. */
  readonly maxFileBytes: number;
  /** The number of probe requests. The limits for log lines, frames and traced requests are fractions of it. */
  readonly maxSamples: number;
}

/** Builds the page data for one lab. `prefix` is the path of its folder relative to the page. */
export function buildLabPage(folder: string, prefix: string, report: Report, limits: PageLimits): LabPage {
  const labFile = join(folder, SAVED_LAB_FILE);
  const lab = existsSync(labFile) ? parseJsonWithSchema(SAVED_LAB_SCHEMA, readFileSync(labFile, 'utf8')) : undefined;
  const files = listReportFiles(folder, prefix, limits.maxFileBytes);
  const byName = new Map(files.map((f) => [f.name, f]));
  const entries = parseRecording(readTextIfIntact(folder, RECORDING_FILE));
  const abortReason = describeRunError(report);
  const frames = report.results.flatMap((r) => r.frames ?? []);
  const packets = readPackets(folder, lab?.segments.map((s) => s.name) ?? [], frames);
  const diagram = lab && lab.nodes.length > 0 ? buildDiagram(lab) : undefined;
  const run =
    lab &&
    diagram &&
    buildTrace({ lab, entries, packets: packets.signalling }, diagram, report.results, limits.maxSamples);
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
    nodes: report.nodes.map((node) => describeNode(node, lab)),
    software: report.software,
    earlierAttempts: report.retryReasons,
    unrevertedChanges: report.cleanupFailures,
    steps: groupByStep(report.results).map(
      ({ title, checks }): StepViewModel => ({
        title,
        checks: checks.map(toCheckPage),
        outages: [],
        ...run?.locateStep(checks),
      }),
    ),
    ...(diagram && { diagram }),
    ...(run && { trace: run.trace }),
    files,
  };
}

/** The program that each kind of node runs without being told to. The image has all of them. */
const DEFAULT_PROGRAMS: Readonly<Record<string, string>> = {
  director: 'keepalived',
  switch: 'frr',
  realserver: 'nginx',
};

/** Leaves out the software that a node does not run. Without IPVS services, a director's own programs balance the load. */
function describeNode({ driver, software = [], ...node }: Report['nodes'][number], lab: Lab | undefined) {
  const programs = lab?.nodes.find(({ name }) => name === node.name)?.programs?.map(({ name }) => name) ?? [];
  const usesDriver = !lab || lab.services.length + lab.snat.length > 0 || programs.length === 0;
  return {
    ...node,
    ...(driver !== undefined && { driver: usesDriver ? driver : programs.join(', ') }),
    software: software.filter((line) => [DEFAULT_PROGRAMS[node.kind], ...programs].includes(line.split(' ')[0])),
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

/** A missing or damaged file must not prevent the page from showing the results. */
function readTextIfIntact(folder: string, name: string): string {
  try {
    return readReportData(folder, name)?.toString() ?? '';
  } catch {
    return '';
  }
}
