import { basename, join } from 'node:path';
import * as z from 'zod';
import { InputError } from '../../core/errors/input-error.ts';
import type { CheckResult } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import { DEVICE_KINDS, MODES, NODE_KINDS, PROTOCOLS, SCHEDULERS } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { ResultRow } from '../../core/model/result-table.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { listCaveats } from '../../core/model/user-files.ts';
import { sum } from '../../core/util/lists.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { listRegularFiles } from '../../core/util/safe-files.ts';
import { attempt, statEntry } from '../../core/util/safe-read.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { withObservedRoutes } from '../../verify/analysis/routes.ts';
import { RECORDING_FILE } from '../../verify/recording/entries.ts';
import { parseRecording, readReportData } from '../../verify/recording/saved-run.ts';
import { SAVED_LAB_FILE } from '../../verify/results/evidence.ts';
import { describeRunError, describeRunHistory, getRunVerdict, type Report } from '../../verify/results/history.ts';
import { getResultTable } from '../../verify/results/table.ts';
import { readReportText } from '../read.ts';
import { describeSoftware } from '../terminal/cluster.ts';
import type { CheckViewModel, EvidenceViewModel, FileViewModel, LabPage, RowViewModel } from './data.ts';
import { buildDiagram } from './diagram.ts';
import { readCaptures } from './frames.ts';
import { findSourceLines } from './source-lines.ts';
import { buildTrace, type KeyedResult } from './trace.ts';
import { createPageTranslator, translateLabPage } from './user-terms.ts';

const text = z.string();
const texts = z.array(text);
const number = z.number();
const objects = (shape: z.ZodRawShape) => z.array(z.looseObject(shape));
const addresses = objects({ address: text, prefix: number });

/** The parts of lab.json needed to draw the lab and classify its packets. */
export const SAVED_LAB_SCHEMA = z.looseObject({
  name: text,
  source: text,
  segments: objects({ name: text, subnets: texts }),
  nodes: objects({
    name: text,
    kind: z.enum(NODE_KINDS),
    interfaces: objects({ name: text, addresses, mac: text, segment: text }),
    devices: objects({ name: text, addresses, mac: text, kind: z.enum(DEVICE_KINDS) }),
    routes: objects({ to: text }),
    lips: objects({ address: text, interface: text }),
  }),
  services: objects({
    name: text,
    vip: text,
    port: number,
    protocol: z.enum(PROTOCOLS),
    mode: z.enum(MODES),
    scheduler: z.enum(SCHEDULERS),
    realServers: objects({ node: text, address: text, port: number, mode: z.enum(MODES).optional() }),
  }),
  snat: objects({ name: text, protocols: texts, from: text, to: text, inside: text, outside: text, director: text }),
  vrrp: objects({
    name: text,
    segment: text,
    id: number,
    advertIntervalMs: number,
    members: objects({ node: text, priority: number }).min(1),
    addresses,
    services: texts,
  }),
}) as unknown as z.ZodType<Lab>;

/** File types that can be embedded in the page. */
const TEXT_EXTENSIONS = /\.(txt|json|diff|log)$/;

/** File types that the page links. A report may come from anyone, and a browser runs the scripts in HTML, SVG and XML. */
const LINKED_EXTENSIONS = /\.(txt|json|ndjson|diff|log|pcap|gz)$/;

/** Files that the page already presents in another form, or that are only meant for tools. */
const NEVER_EMBEDDED = new Set(['results.json', 'lab.json']);

/**
 * Lists the files in a report folder and embeds small text files. `prefix` is the folder's path relative to the page.
 */
function listReportFiles(folder: string, prefix: string, maxEmbeddedBytes: number): readonly FileViewModel[] {
  const names = listRegularFiles(folder).map((path) => basename(path));
  return names.sort().flatMap((name) => {
    if (!LINKED_EXTENSIONS.test(name)) return [];
    const bytes = statEntry(join(folder, name))?.size ?? 0;
    const file = { name, href: toRelativeHref(prefix, name), bytes };
    const shouldEmbed =
      bytes > 0 && bytes <= maxEmbeddedBytes && TEXT_EXTENSIONS.test(name) && !NEVER_EMBEDDED.has(name);
    return shouldEmbed ? { ...file, text: readReportText(folder, name) ?? '' } : file;
  });
}

/** Builds a link relative to the page, encoded so that a file name cannot be interpreted as another URL. */
export function toRelativeHref(prefix: string, name: string): string {
  return `./${[...prefix.split('/').filter((part) => part !== ''), name].map(encodeURIComponent).join('/')}`;
}

/** Parses an evidence reference of the form `FILE` or `FILE (detail)`. */
function parseEvidenceReference(reference: string, files: readonly FileViewModel[]): EvidenceViewModel {
  const [, name = reference, detail = ''] = /^(\S+)(?: \((.*)\))?$/s.exec(reference) ?? [];
  const file = files.find((f) => f.name === name) ?? files.find((f) => f.name === `${name}.gz`);
  return { name: file?.name ?? name, detail, ...(file ? { href: file.href } : {}) };
}

/** Limits on how much of a report is embedded in the page. */
export interface PageLimits {
  /** Larger files are linked instead of embedded. */
  readonly maxFileBytes: number;
  /** The number of probe requests. The limits for log lines, frames and traced requests are fractions of it. */
  readonly maxSamples: number;
}

/** A missing or damaged recording must not prevent the page from showing the results. */
function readRecordingText(folder: string): string {
  try {
    return readReportData(folder, RECORDING_FILE)?.toString() ?? '';
  } catch (error) {
    if (error instanceof InputError) throw error;
    return '';
  }
}

/**
 * Builds the page data for one lab.
 * @param prefix The path of its folder in the report.
 * @param linkPrefix The path of that folder from the page, if the page is elsewhere.
 */
export function buildLabPage(
  folder: string,
  prefix: string,
  report: Report,
  limits: PageLimits,
  linkPrefix = prefix,
): LabPage {
  const lab = parseJsonWithSchema(SAVED_LAB_SCHEMA, readReportText(folder, SAVED_LAB_FILE) ?? '');
  const sourceMap = lab?.sourceMap;
  const files = listReportFiles(folder, linkPrefix, limits.maxFileBytes);
  const entries = parseRecording(readRecordingText(folder));
  const faults = entries.filter((entry) => entry.kind === 'fault');
  const abortReason = describeRunError(report);
  const frames = report.results.flatMap((r) => r.frames ?? []);
  const captures = lab && readCaptures(folder, lab, frames);
  const packets = captures?.signalling ?? [];
  const table = getResultTable(report);
  const translate = createPageTranslator(table);
  const diagram = lab?.nodes[0] && buildDiagram(withObservedRoutes(lab, entries), translate);
  const run = diagram && buildTrace({ lab, entries, packets }, diagram, report.results, limits.maxSamples);
  // The schema has not validated all parts of the lab that this reads.
  const balancer = lab && attempt(() => describeSoftware(lab, report));
  const { rows, notes, messages, stepNames } = table;
  const names = new Map(Object.entries(stepNames));
  const steps = groupByStep(report.results);
  const toCheckPage = ({ key, result }: KeyedResult): CheckViewModel => ({
    key,
    id: result.id,
    summary: CHECKS[result.id].summary,
    subject: result.subject,
    service: result.service,
    verdict: result.verdict,
    expected: result.expected,
    actual: result.actual,
    value: result.value,
    reproduce: result.reproduce,
    metrics: result.metrics ?? {},
    evidence: [...new Set(result.evidence)].map((reference) => parseEvidenceReference(reference, files)),
    frames: captures?.decode(result.frames ?? []) ?? [],
    timeMs: run?.locateCheck(result),
  });
  const page: LabPage = {
    name: translate(report.lab),
    folder: prefix,
    source: report.source,
    ...(balancer && { balancer }),
    started: report.started,
    durationMs: report.ms,
    ...(abortReason === undefined ? {} : { abortReason }),
    verdict: getRunVerdict(report),
    diagnoses: report.diagnoses,
    ...(report.caveats && { caveats: listCaveats(report.caveats) }),
    ...(sourceMap?.files[0] && { sources: { files: sourceMap.files, differences: sourceMap.differences } }),
    counts: report.counts,
    ...(report.history?.flaky && { flaky: describeFlakiness(report.history) }),
    engine: { version: report.engine.version, kernel: report.engine.kernel },
    ...(report.virtualTime && { virtualTime: report.virtualTime }),
    nodes: report.nodes.map((node) => describeNode(node, lab)),
    software: report.software,
    earlierAttempts: report.retryReasons,
    unrevertedChanges: report.cleanupFailures,
    table: { rows: rows.map((row) => linkRow(row, steps)), notes, messages },
    steps: steps.map(({ title, checks }) => ({
      title: names.get(title) ?? title,
      checks: checks.map(toCheckPage),
      sourceLines: findSourceLines(sourceMap, report, title, faults),
      ...(run?.locateStep(checks) ?? { outages: [] }),
    })),
    ...(diagram && { diagram }),
    ...(run && { trace: run.trace }),
    files,
  };
  return translateLabPage(page, table);
}

/** Finds the steps of a row. Those with its outcome come first, and of these the one that has lost most requests. */
function linkRow({ steps: titles, ...row }: ResultRow, steps: ReturnType<typeof groupByStep>): RowViewModel {
  const own = steps.flatMap(({ title, checks }, index) => {
    if (!titles.includes(title)) return [];
    const hasOutcome = checks.some(({ result }) => result.verdict === row.outcome);
    return { index, hasOutcome, lost: sum(checks.map(({ result }) => result.metrics?.['lost'] ?? 0)) };
  });
  own.sort((a, b) => Number(b.hasOutcome) - Number(a.hasOutcome) || b.lost - a.lost);
  return { ...row, stepIndexes: own.map(({ index }) => index) };
}

/** The program that each kind of node runs without being told to. The image has all of them. */
const DEFAULT_PROGRAMS: Readonly<Record<string, string>> = {
  director: 'keepalived',
  switch: 'frr',
  realserver: 'nginx',
};

/** Leaves out the software that a node does not run. Without IPVS services, a director's own programs balance the load. */
function describeNode({ driver, software = [], ...node }: Report['nodes'][number], lab: Lab | undefined) {
  const definition = lab?.nodes.find(({ name }) => name === node.name);
  const programs = definition?.programs?.map(({ name }) => name) ?? [];
  const usesDriver = !lab || lab.services.length + lab.snat.length > 0 || programs.length === 0;
  // A data plane such as DPVS brings its own keepalived, so that of the image does not run.
  const hasDataPlane = definition?.driver && attempt(() => getDriver(definition).dataPlane) !== undefined;
  const running = [DEFAULT_PROGRAMS[node.kind], ...programs].filter((name) => !hasDataPlane || name !== KEEPALIVED);
  return {
    ...node,
    ...(driver !== undefined && { driver: usesDriver ? driver : programs.join(', ') }),
    software: software.filter((line) => running.includes(line.split(' ')[0])),
  };
}

/** Describes a flaky lab's history, including the checks whose verdict changed. */
function describeFlakiness(history: NonNullable<Report['history']>): string {
  const checks = history.unstableChecks.map(
    (u) => `${u.check}: ${u.verdicts.map((v) => v ?? 'not evaluated').join(', ')}`,
  );
  return [describeRunHistory(history), ...checks].join('; ');
}

/** Groups results by step and gives each a key that is unique within the step. */
function groupByStep(results: readonly CheckResult[]) {
  const steps: { title: string; checks: KeyedResult[] }[] = [];
  for (const result of results) {
    if (steps.at(-1)?.title !== result.step) steps.push({ title: result.step, checks: [] });
    const checks = steps.at(-1)?.checks ?? [];
    const { id, subject } = result;
    const repeats = checks.filter((check) => check.result.id === id && check.result.subject === subject).length;
    checks.push({ key: repeats > 0 ? `${id}:${subject}:${repeats + 1}` : `${id}:${subject}`, result });
  }
  return steps;
}
