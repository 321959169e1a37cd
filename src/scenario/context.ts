import { lookBack } from '../checks/adverts.ts';
import type { Bed } from '../checks/bed.ts';
import { type CheckSpec, runCheck } from '../checks/check.ts';
import { lateKeepalived } from '../checks/lateness.ts';
import { senders } from '../checks/sender.ts';
import { type Excusable, STALL_MS } from '../checks/stalls.ts';
import { REQUEST_TIMEOUT_MS } from '../checks/traffic.ts';
import { removalWords, slowScriptWords } from '../drivers/keepalived-words.ts';
import type { CheckResult, Emit, Verdict } from '../events.ts';
import type { Promised } from '../model/check-summary.ts';
import { directors, domainOf, instancesUnder } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { lostWords } from '../nodes/frr-words.ts';
import { CannotObserve, Outpaced } from '../plan/hand.ts';
import { isAsPromised } from './ready.ts';

/** Milliseconds of packets that are held before a step, or more if adverts are rare. */
const BEFORE_MS = 10_000;

/** What a step is told of itself. */
export interface StepOptions {
  readonly title: string;
  /** A short name for its files. */
  readonly slug: string;
  /** Milliseconds for nodes that it starts again. */
  readonly bootDeadline: number;
  /** Whether it has time limits, so that failures are judged with regard to stalls. */
  readonly timed: boolean;
}

/**
 * A node that is stalled for this part of the time is starved: programs that it starts take many times as long. A node with
 * a processor of its own is never stalled.
 */
const STARVED = 0.05;

/** What a step works with: the bed, and the destination of its results. */
export class StepContext {
  readonly bed: Bed;
  readonly emit: Emit;
  readonly title: string;
  readonly slug: string;
  readonly bootDeadline: number;
  readonly results: CheckResult[];
  readonly timed: boolean;
  #began: number;

  constructor(bed: Bed, emit: Emit, step: StepOptions, results: CheckResult[]) {
    this.bed = bed;
    this.emit = emit;
    this.title = step.title;
    this.slug = step.slug;
    this.bootDeadline = step.bootDeadline;
    this.timed = step.timed;
    this.results = results;
    this.#began = bed.wire.newest;
    this.#forget();
  }

  wait(text: string): void {
    this.emit({ type: 'wait', lab: this.bed.running.name, text });
  }

  /** Tells of a fault that took effect at a time (microseconds). */
  fault(text: string, at: number): void {
    this.emit({ type: 'fault', lab: this.bed.running.name, text, timeUs: at });
  }

  /** Tells of a fault's end that took effect at a time (microseconds). */
  faultOver(text: string, at: number): void {
    this.emit({ type: 'fault', lab: this.bed.running.name, text, timeUs: at, healed: true });
  }

  add(result: CheckResult): void {
    this.results.push(result);
    this.emit({ type: 'check', lab: this.bed.running.name, result });
  }

  /**
   * Runs checks in parallel and reports their results in the order of the list. In a step with a time limit, a check
   * that failed while a watched node was stalled is inconclusive, unless it shows that the stall does not explain it.
   * `excuse` returns the stall that explains a failure, in words; by default, one of those that the check names, or any of
   * the step.
   */
  async check(
    specs: readonly CheckSpec[],
    excuse = async (spec: CheckSpec) => (this.timed ? this.stall(spec.excusable) : undefined),
  ): Promise<void> {
    const lab = this.bed.running.name;
    for (const { id, subject, within } of specs) this.emit({ type: 'checking', lab, id, subject, timeoutMs: within });
    const running = specs.map((spec) => ({ spec, result: runCheck(spec, this.bed, this.title) }));
    for (const { result } of running) result.catch(() => undefined); // each is awaited below
    for (const { spec, result } of running) {
      const known = await result;
      const stall = known.verdict === 'failed' ? await excuse(spec) : undefined;
      if (stall === undefined) this.add(known);
      else this.add((await this.#lasting(spec, known)) ?? inconclusive(known, stall));
    }
  }

  /**
   * Returns a failure that outlasts every stall of this step: the check is run once more, and fails for all of its time;
   * undefined if it is not one.
   */
  async #lasting(spec: CheckSpec, known: CheckResult): Promise<CheckResult | undefined> {
    if (!spec.lasting) return undefined;
    const later = await runCheck(spec, this.bed, this.title);
    if (later.verdict !== 'failed' || later.ms < spec.within) return undefined;
    return (await this.stall({ least: spec.within })) === undefined ? { ...later, ms: known.ms + later.ms } : undefined;
  }

  /** Starts a repetition of work that is done several times in one step. */
  again(): void {
    this.#began = this.bed.wire.newest;
    this.#forget();
  }

  /** Forgets packets of which this step asks nothing: otherwise a long scenario on a slow machine looks like a loop. */
  #forget(): void {
    const { lab, wire } = this.bed;
    wire.forget(this.#began - 1000 * Math.max(BEFORE_MS, lookBack(lab)));
  }

  /**
   * Returns the stalled node, in words, since this step, or this repetition of it, began, or since `from` (microseconds)
   * if that is later, or the director that had too little processor time; undefined if neither was long enough to matter.
   */
  async stall({ from = 0, ...asked }: Excusable = {}): Promise<string | undefined> {
    const since = Math.max(this.#began, from);
    const { least = STALL_MS, atOnce = 0 } = asked;
    return (await this.bed.stalls.since(since, asked)) ?? lateKeepalived(this.bed, since, Math.max(least, atOnce));
  }

  /**
   * Returns the stalled node, in words, if a stall since a time (microseconds) has changed for a while what a contract takes
   * as given: a time limit was over, so that directors held an election, a health check took a real server of the service
   * away, or routers lost a neighbour. What is still so is no effect of a stall that has ended, but for check scripts that
   * take too long on a starved node, again and again. Without such a change, only a stall that took half of a request's
   * time explains anything.
   */
  async upset(service: Service, since: number): Promise<string | undefined> {
    const slow = await this.#slowScript(service);
    if (slow !== undefined) return slow;
    const stall = await this.stall({ from: since });
    if (stall === undefined) return undefined;
    const change = await this.#changeOf(service, since);
    if (change === undefined && !(await this.stall({ from: since, atOnce: REQUEST_TIMEOUT_MS / 2 }))) return undefined;
    if (!(await isAsPromised(this.bed, service))) return undefined;
    return change === undefined ? stall : `${change}; ${stall}`;
  }

  /**
   * Returns which check script of a service takes too long while nodes are starved, in words. All of this step counts: what
   * the script has taken out of the table stays out until its next run.
   */
  async #slowScript(service: Service): Promise<string | undefined> {
    const { bed } = this;
    if (service.health?.probe.kind !== 'misc' && service.health?.probe.kind !== 'custom') return undefined;
    const passed = (bed.wire.newest - this.#began) / 1000;
    const stall = await this.stall({ least: Math.max(STALL_MS, STARVED * passed) });
    if (stall === undefined) return undefined;
    for (const { name } of directors(bed.lab)) {
      const words = slowScriptWords(await bed.linesSince(name, 0), service);
      if (words !== undefined) return `${name}: ${words}; ${stall}`;
    }
    return undefined;
  }

  /** Returns what has changed for a service since a time (microseconds), in words. */
  async #changeOf(service: Service, since: number): Promise<string | undefined> {
    const { lab, wire } = this.bed;
    const packets = wire.since(since);
    const rivals = instancesUnder(lab, service).map((vrrp) => senders(lab, vrrp, packets).map((s) => s.node.name));
    const masters = rivals.find((names) => names.length > 1);
    if (masters) return `${masters.join(' and ')} were master`;
    const reals = service.health ? service.reals.map((r) => r.address) : [];
    const domain = domainOf(lab, service.name);
    for (const name of [...directors(lab).map((d) => d.name), ...(domain?.routers ?? [])]) {
      const lines = await this.bed.linesSince(name, since);
      const words = removalWords(lines, reals) ?? (domain && lostWords(lines));
      if (words !== undefined) return `${name}: ${words}`;
    }
    return undefined;
  }

  /** Adds a result that is already known. */
  report(
    { id, subject, expected: promised }: Promised,
    verdict: Verdict,
    seen: string,
    more: Partial<Pick<CheckResult, 'evidence' | 'metrics' | 'ms' | 'stalled'>> = {},
  ): void {
    this.add({
      id,
      subject,
      step: this.title,
      verdict,
      expected: promised,
      actual: seen,
      evidence: more.evidence ?? [],
      ms: more.ms ?? 0,
      ...(more.metrics ? { metrics: more.metrics } : {}),
      ...(more.stalled ? { stalled: more.stalled } : {}),
    });
  }

  /**
   * Runs a part that has announced its checks. Each check gets a result: those that an impossible observation leaves
   * open are inconclusive. So every run reports the same checks. A result that was not announced, or one that is
   * missing although everything could be observed, is a bug in this program. Returns why something could not be observed.
   */
  async part(announced: readonly Promised[], work: () => Promise<void>): Promise<CannotObserve | undefined> {
    const from = this.results.length;
    let trouble: CannotObserve | undefined;
    try {
      await work();
    } catch (error) {
      if (!(error instanceof CannotObserve)) throw error;
      trouble = error;
    }
    const open = [...announced];
    for (const { id, subject } of this.results.slice(from)) {
      const at = open.findIndex((p) => p.id === id && p.subject === subject);
      if (at < 0) throw new Error(`${id} of ${subject} was not announced by "${this.title}"`);
      open.splice(at, 1);
    }
    const [first] = open;
    if (first && !trouble)
      throw new Error(`${first.id} of ${first.subject} was announced by "${this.title}" and has no result`);
    for (const promised of open)
      this.report(
        promised,
        'inconclusive',
        trouble?.message ?? '',
        trouble instanceof Outpaced ? { stalled: true } : {},
      );
    return trouble;
  }
}

function inconclusive(known: CheckResult, stall: string): CheckResult {
  return { ...known, verdict: 'inconclusive', actual: `${known.actual}; ${stall}`, stalled: true };
}
