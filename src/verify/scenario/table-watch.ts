import { createUnchangedServiceFilter } from '../../config/keepalived/unchanged-services.ts';
import type { CheckExpectation } from '../../core/model/check-summary.ts';
import { getNode } from '../../core/model/lookup.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { KEEPALIVED_CONF } from '../../nodes/keepalived/conf.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import type { Testbed } from '../checks/testbed.ts';
import { type FaultCase, type FaultRun, tableRecoveryTimeoutMs } from './fault-run.ts';

/** Separates two tables. */
const MARKER = '--lvslab--';

/** Matches the watcher's progress line, which gives the longest gap between polls in milliseconds. */
const POLL_REPORT_PATTERN = /^looked (\d+)$/;

const FIRST_SNAPSHOT_TIMEOUT_MS = 5000;
/**
 * How long a table must be stable before it is evaluated, since the director may not have read its configuration yet.
 */
const SETTLED_MS = 1000;
/** A longer gap between polls could hide a change. */
const MAX_POLL_GAP_MS = 1000;

/** A table at one point in time: the saved lines of each service. */
export interface TableSnapshot {
  readonly timeUs: number;
  readonly services: ReadonlyMap<string, string>;
}

/** Reads tables in the format of `ipvsadm --save`: a line for each service (-A) and each real server (-a). */
export function parseTableSnapshots(lines: readonly string[]): readonly TableSnapshot[] {
  const tables: TableSnapshot[] = [];
  let services: Map<string, string> | undefined;
  let timeUs = 0;
  for (const line of lines) {
    if (line === MARKER) {
      if (services) tables.push({ timeUs, services });
      services = undefined;
    } else if (!services) {
      services = new Map();
      timeUs = Number(line);
    } else {
      const [, name] = /^-[Aa] (-\S+ \S+)/.exec(line) ?? [];
      if (name !== undefined) services.set(name, [...(services.get(name)?.split('\n') ?? []), line].sort().join('\n'));
    }
  }
  return tables;
}

/** How a service changed across snapshots, and how long it spent in an unexpected intermediate state. */
export interface ServiceHistory {
  readonly service: string;
  readonly outcome: 'same' | 'changed' | 'new' | 'gone';
  readonly flappedMs: number;
}

/**
 * Returns whether a service is partly added or removed, which keepalived does line by line. A service that exists both
 * before and after may have no intermediate state, because clients are using it.
 */
function isPartiallyApplied(
  current: string | undefined,
  before: string | undefined,
  after: string | undefined,
): boolean {
  if (current === undefined || (before !== undefined && after !== undefined)) return false;
  const completeLines = (before ?? after ?? '').split('\n');
  return current.split('\n').every((line) => completeLines.includes(line));
}

/**
 * Returns the history of every service. A service flaps when it is in neither its initial nor its final state, unless
 * it is being added or removed. The last snapshot lasts until `endUs`.
 */
export function buildServiceHistories(tables: readonly TableSnapshot[], endUs: number): readonly ServiceHistory[] {
  const first = tables[0];
  const last = tables.at(-1);
  if (!first || !last) return [];
  const serviceNames = [...new Set(tables.flatMap((t) => [...t.services.keys()]))].sort();
  return serviceNames.map((service) => {
    const before = first.services.get(service);
    const after = last.services.get(service);
    let outcome: ServiceHistory['outcome'] = 'changed';
    if (before === after) outcome = 'same';
    else if (before === undefined) outcome = 'new';
    else if (after === undefined) outcome = 'gone';
    const flapDurationsMs = tables.map((t, i) => {
      const current = t.services.get(service);
      return current === before || current === after || isPartiallyApplied(current, before, after)
        ? 0
        : ((tables[i + 1]?.timeUs ?? endUs) - t.timeUs) / 1000;
    });
    return { service, outcome, flappedMs: flapDurationsMs.reduce((sum, ms) => sum + ms, 0) };
  });
}

/** Watches the table of a director, from `start` to `stop`. */
export class TableWatch {
  /** The text of keepalived.conf at the start. */
  readonly conf: string;
  readonly #stream: ExecStream;
  readonly #lines: string[] = [];
  /** Timestamps from `performance.now()`. */
  #lastChangeMs = performance.now();
  #lastPollMs = performance.now();
  #maxGapMs = 0;

  private constructor(stream: ExecStream, conf: string) {
    this.#stream = stream;
    this.conf = conf;
    forEachLine(stream.stdout, (line) => {
      const [, gap] = POLL_REPORT_PATTERN.exec(line) ?? [];
      this.#lastPollMs = performance.now();
      if (gap !== undefined) {
        this.#maxGapMs = Math.max(this.#maxGapMs, Number(gap));
        return;
      }
      this.#lines.push(line);
      this.#lastChangeMs = this.#lastPollMs;
    });
    stream.stderr.resume();
  }

  /** Starts watching and waits for the first snapshot. Returns silently on timeout; the check reports the problem. */
  static async start(testbed: Testbed, director: string): Promise<TableWatch> {
    const conf = await readKeepalivedConf(testbed, director);
    const save = scriptCommand('watch-table', MARKER, ...testbed.getAdmin(director).saveCommand);
    const watch = new TableWatch(await testbed.spawn(director, save), conf);
    const poll = () => (watch.#lines.includes(MARKER) ? true : undefined);
    await pollUntil(poll, { timeoutMs: FIRST_SNAPSHOT_TIMEOUT_MS, intervalMs: 5, signal: testbed.signal });
    return watch;
  }

  /** The watcher's output so far. */
  get lines(): readonly string[] {
    return [...this.#lines];
  }

  /** Whether the table has been unchanged for `SETTLED_MS`. */
  get isSettled(): boolean {
    return this.#lastPollMs - this.#lastChangeMs > SETTLED_MS;
  }

  /** The longest gap between two polls. */
  get maxGapMs(): number {
    return Math.max(this.#maxGapMs, performance.now() - this.#lastPollMs);
  }

  stop(): void {
    this.#stream.stdin.end();
  }
}

function readKeepalivedConf(testbed: Testbed, director: string): Promise<string> {
  return testbed.run(director, ['cat', KEEPALIVED_CONF]);
}

/** Returns whether the fault must leave the director's services undisturbed. */
export function shouldWatchTable({ step }: FaultCase): boolean {
  return faultDefinitions[step.fault.kind].losslessReason !== undefined;
}

export function declareTableStabilityCheck({ step }: FaultCase, phase: 'fault' | 'heal'): CheckExpectation {
  const { node } = step.fault;
  return {
    id: `${phase}.table`,
    subject: node,
    expected: `no service flaps in the table of ${node}: each is always in its old or new state, or being added or removed; services with unchanged configuration stay the same`,
  };
}

/** Stops the watch and reports whether the director's table stayed stable. */
export async function evaluateTableStability(run: FaultRun, phase: 'fault' | 'heal', watch: TableWatch): Promise<void> {
  const { context, slug, step, service } = run;
  const { testbed } = context;
  const { node } = step.fault;
  const hasUnchangedConfig = createUnchangedServiceFilter(
    getNode(testbed.lab, node),
    watch.conf,
    await readKeepalivedConf(testbed, node),
  );
  const findUnexpectedChanges = (histories: readonly ServiceHistory[]) =>
    histories.filter((c) => c.outcome !== 'same' && hasUnchangedConfig(c.service));
  // A server that was briefly removed may not be back yet.
  const pollRestored = () =>
    watch.isSettled && findUnexpectedChanges(buildServiceHistories(parseTableSnapshots(watch.lines), 0)).length === 0
      ? true
      : undefined;
  await pollUntil(pollRestored, { timeoutMs: tableRecoveryTimeoutMs(service), intervalMs: 20, signal: testbed.signal });
  const endUs = await testbed.nowUs();
  const { lines, maxGapMs } = watch;
  watch.stop();
  const tables = parseTableSnapshots(lines);
  const histories = buildServiceHistories(tables, endUs);
  const file = testbed.evidence.write(`table-${slug}-${phase}.txt`, lines.map((line) => `${line}\n`).join(''));
  const summary = (['same', 'changed', 'new', 'gone'] as const).flatMap((outcome) => {
    const names = histories.filter((c) => c.outcome === outcome).map((c) => c.service);
    return names.length === 0 ? [] : [`${outcome}: ${names.join(', ')}`];
  });
  const problems = [
    ...histories.filter((c) => c.flappedMs > 0).map((c) => `${c.service} flapped for ${formatMs(c.flappedMs)}`),
    ...findUnexpectedChanges(histories).map((c) => `${c.service} changed although its configuration did not`),
  ];
  // A stall only explains this if it had an effect, such as a health check removing a real server.
  let stall: string | undefined;
  if (problems.length > 0) stall = await context.findDisruptiveStall(service, tables[0]?.timeUs ?? 0);
  else if (maxGapMs > MAX_POLL_GAP_MS)
    stall = `${node} was stalled: its table was not polled for ${formatMs(maxGapMs)}`;
  const verdict = problems.length === 0 && histories.length > 0 ? 'passed' : 'failed';
  context.report(
    declareTableStabilityCheck(run, phase),
    stall === undefined ? verdict : 'inconclusive',
    [
      ...(histories.length === 0 ? ['the table is empty'] : summary),
      ...problems,
      ...(stall === undefined ? [] : [stall]),
    ].join('; '),
    { evidence: [file], ...(stall === undefined ? {} : { stalled: true }) },
  );
}
