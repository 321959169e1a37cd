import type { Testbed } from '../checks/bed.ts';
import { KEEPALIVED_CONF } from '../drivers/keepalived-conf.ts';
import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { eventually } from '../eventually.ts';
import { faults } from '../faults/index.ts';
import { sparedBy } from '../import/spared.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import { nodeOf } from '../model/lookup.ts';
import { formatMs } from '../net/duration.ts';
import { script } from '../shell.ts';
import { type FaultCase, type FaultRun, reunionWithin } from './fault-run.ts';

/** Separates two tables. */
const MARKER = '--lvslab--';

/** Matches the watcher's progress line, which gives the longest gap between polls in milliseconds. */
const LOOKED = /^looked (\d+)$/;

const FIRST_MS = 5000;
/**
 * How long a table must be stable before it is evaluated, since the director may not have read its configuration yet.
 */
const SETTLED_MS = 1000;
/** A longer gap between polls could hide a change. */
const SPARSE_MS = 1000;

/** A table at one point in time: the saved lines of each service. */
export interface TableSnapshot {
  readonly at: number;
  readonly services: ReadonlyMap<string, string>;
}

/** Reads tables in the format of `ipvsadm --save`: a line for each service (-A) and each real server (-a). */
export function readSaved(lines: readonly string[]): readonly TableSnapshot[] {
  const tables: TableSnapshot[] = [];
  let services: Map<string, string> | undefined;
  let at = 0;
  for (const line of lines) {
    if (line === MARKER) {
      if (services) tables.push({ at, services });
      services = undefined;
    } else if (!services) {
      services = new Map();
      at = Number(line);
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
  readonly end: 'same' | 'changed' | 'new' | 'gone';
  readonly flapped: number;
}

/**
 * Returns whether a service is partly added or removed, which keepalived does line by line. A service that exists both
 * before and after may have no intermediate state, because clients are using it.
 */
function isHalf(own: string | undefined, before: string | undefined, after: string | undefined): boolean {
  if (own === undefined || (before !== undefined && after !== undefined)) return false;
  const whole = (before ?? after ?? '').split('\n');
  return own.split('\n').every((line) => whole.includes(line));
}

/**
 * Returns the history of every service. A service flaps when it is in neither its initial nor its final state, unless
 * it is being added or removed. The last snapshot lasts until `endUs`.
 */
export function courses(tables: readonly TableSnapshot[], until: number): readonly ServiceHistory[] {
  const [first, last] = [tables[0], tables.at(-1)];
  if (!first || !last) return [];
  const all = [...new Set(tables.flatMap((t) => [...t.services.keys()]))].sort();
  return all.map((service) => {
    const [before, after] = [first.services.get(service), last.services.get(service)];
    let end: ServiceHistory['end'] = 'changed';
    if (before === after) end = 'same';
    else if (before === undefined) end = 'new';
    else if (after === undefined) end = 'gone';
    const otherwise = tables.map((t, i) => {
      const own = t.services.get(service);
      return own === before || own === after || isHalf(own, before, after)
        ? 0
        : ((tables[i + 1]?.at ?? until) - t.at) / 1000;
    });
    return { service, end, flapped: otherwise.reduce((sum, ms) => sum + ms, 0) };
  });
}

/** Watches the table of a director, from `start` to `stop`. */
export class TableWatch {
  /** The text of keepalived.conf at the start. */
  readonly conf: string;
  readonly #run: ExecStream;
  readonly #lines: string[] = [];
  /** Timestamps from `performance.now()`. */
  #changed = performance.now();
  #looked = performance.now();
  #gap = 0;

  private constructor(run: ExecStream, conf: string) {
    this.#run = run;
    this.conf = conf;
    eachLine(run.stdout, (line) => {
      const [, gap] = LOOKED.exec(line) ?? [];
      this.#looked = performance.now();
      if (gap !== undefined) {
        this.#gap = Math.max(this.#gap, Number(gap));
        return;
      }
      this.#lines.push(line);
      this.#changed = this.#looked;
    });
    run.stderr.resume();
  }

  /** Starts watching and waits for the first snapshot. Returns silently on timeout; the check reports the problem. */
  static async start(bed: Testbed, director: string): Promise<TableWatch> {
    const conf = await confOf(bed, director);
    const save = script('watch-table', MARKER, ...bed.control(director).save);
    const watch = new TableWatch(await bed.spawn(director, save), conf);
    const first = () => (watch.#lines.includes(MARKER) ? true : undefined);
    await eventually(first, { within: FIRST_MS, every: 5, signal: bed.signal });
    return watch;
  }

  /** The watcher's output so far. */
  get lines(): readonly string[] {
    return [...this.#lines];
  }

  /** Whether the table has been unchanged for `SETTLED_MS`. */
  get isSettled(): boolean {
    return this.#looked - this.#changed > SETTLED_MS;
  }

  /** The longest gap between two polls. */
  get gap(): number {
    return Math.max(this.#gap, performance.now() - this.#looked);
  }

  stop(): void {
    this.#run.stdin.end();
  }
}

function confOf(bed: Testbed, director: string): Promise<string> {
  return bed.run(director, ['cat', KEEPALIVED_CONF]);
}

/** Returns whether the fault must leave the director's services undisturbed. */
export function watchesTable({ step }: FaultCase): boolean {
  return faults[step.fault.kind].spares !== undefined;
}

export function keptPromise({ step }: FaultCase, half: 'fault' | 'heal'): CheckExpectation {
  const { node } = step.fault;
  return {
    id: `${half}.table`,
    subject: node,
    expected: `no service flaps in the table of ${node}: each is always in its old or new state, or being added or removed; services with unchanged configuration stay the same`,
  };
}

/** Stops the watch and reports whether the director's table stayed stable. */
export async function judgeKept(run: FaultRun, half: 'fault' | 'heal', watch: TableWatch): Promise<void> {
  const { context, slug, step, service } = run;
  const { bed } = context;
  const { node } = step.fault;
  const isSpared = sparedBy(nodeOf(bed.lab, node), watch.conf, await confOf(bed, node));
  const lostIn = (all: readonly ServiceHistory[]) => all.filter((c) => c.end !== 'same' && isSpared(c.service));
  // A server that was briefly removed may not be back yet.
  const isWhole = () => (watch.isSettled && lostIn(courses(readSaved(watch.lines), 0)).length === 0 ? true : undefined);
  await eventually(isWhole, { within: reunionWithin(service), every: 20, signal: bed.signal });
  const until = await bed.now();
  const { lines, gap } = watch;
  watch.stop();
  const tables = readSaved(lines);
  const all = courses(tables, until);
  const file = bed.evidence.write(`table-${slug}-${half}.txt`, lines.map((line) => `${line}\n`).join(''));
  const words = (['same', 'changed', 'new', 'gone'] as const).flatMap((end) => {
    const own = all.filter((c) => c.end === end).map((c) => c.service);
    return own.length === 0 ? [] : [`${end}: ${own.join(', ')}`];
  });
  const wrong = [
    ...all.filter((c) => c.flapped > 0).map((c) => `${c.service} flapped for ${formatMs(c.flapped)}`),
    ...lostIn(all).map((c) => `${c.service} changed although its configuration did not`),
  ];
  // A stall only explains this if it had an effect, such as a health check removing a real server.
  let stall: string | undefined;
  if (wrong.length > 0) stall = await context.upset(service, tables[0]?.at ?? 0);
  else if (gap > SPARSE_MS) stall = `${node} was stalled: its table was not polled for ${formatMs(gap)}`;
  const verdict = wrong.length === 0 && all.length > 0 ? 'passed' : 'failed';
  context.report(
    keptPromise(run, half),
    stall === undefined ? verdict : 'inconclusive',
    [...(all.length === 0 ? ['the table is empty'] : words), ...wrong, ...(stall === undefined ? [] : [stall])].join(
      '; ',
    ),
    { evidence: [file], ...(stall === undefined ? {} : { stalled: true }) },
  );
}
