import { lookBack } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, runCheck } from '../checks/check.ts';
import { lateKeepalived } from '../checks/lateness.ts';
import { senders } from '../checks/sender.ts';
import { STALL_MS, type StallCriteria } from '../checks/stalls.ts';
import { REQUEST_TIMEOUT_MS } from '../checks/traffic.ts';
import { removalWords, slowScriptWords } from '../drivers/keepalived-words.ts';
import type { CheckResult, EventSink, Verdict } from '../events.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import { directors, domainOf, instancesUnder } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { lostWords } from '../nodes/frr-words.ts';
import { MissedObservationError, ObservationError } from '../plan/hand.ts';
import { isAsPromised } from './ready.ts';

/** Minimum capture history to retain from before a step. Long advert intervals need more. */
const BEFORE_MS = 10_000;

export interface StepOptions {
  readonly title: string;
  /** Used in evidence file names. */
  readonly slug: string;
  /** Time allowed for restarted nodes to boot. */
  readonly bootDeadline: number;
  /** Whether the step has time limits, so that a stall can explain a failure. */
  readonly timed: boolean;
}

/** A node stalled for this fraction of the time is starved, and its programs run many times slower. */
const STARVED = 0.05;

/** Gives a step access to the testbed and collects its results. */
export class StepContext {
  readonly bed: Testbed;
  readonly emit: EventSink;
  readonly title: string;
  readonly slug: string;
  readonly bootDeadline: number;
  readonly results: CheckResult[];
  readonly timed: boolean;
  #began: number;

  constructor(bed: Testbed, emit: EventSink, step: StepOptions, results: CheckResult[]) {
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

  fault(text: string, at: number): void {
    this.emit({ type: 'fault', lab: this.bed.running.name, text, timeUs: at });
  }

  faultOver(text: string, at: number): void {
    this.emit({ type: 'fault', lab: this.bed.running.name, text, timeUs: at, healed: true });
  }

  add(result: CheckResult): void {
    this.results.push(result);
    this.emit({ type: 'check', lab: this.bed.running.name, result });
  }

  /**
   * Runs checks concurrently and reports their results in order. A failure that a stall could explain becomes
   * inconclusive.
   * @param findStall Describes the stall that explains a failure. By default, timed steps use the check's
   * `stallCriteria`.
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

  /** Reruns a failed check and returns the failure if it lasts longer than any stall in this step. */
  async #lasting(spec: CheckSpec, known: CheckResult): Promise<CheckResult | undefined> {
    if (!spec.lasting) return undefined;
    const later = await runCheck(spec, this.bed, this.title);
    if (later.verdict !== 'failed' || later.ms < spec.within) return undefined;
    return (await this.stall({ least: spec.within })) === undefined ? { ...later, ms: known.ms + later.ms } : undefined;
  }

  /** Starts the next repetition of a repeated step. */
  again(): void {
    this.#began = this.bed.wire.newest;
    this.#forget();
  }

  /** Discards packets that this step does not need. Otherwise long scenarios slow to a crawl on slow machines. */
  #forget(): void {
    const { lab, wire } = this.bed;
    wire.forget(this.#began - 1000 * Math.max(BEFORE_MS, lookBack(lab)));
  }

  /**
   * Describes a stalled node or CPU-starved director since this step or repetition began (or since `sinceUs`, if
   * later). Undefined if nothing meets the criteria.
   */
  async stall({ from = 0, ...asked }: StallCriteria = {}): Promise<string | undefined> {
    const since = Math.max(this.#began, from);
    const { least = STALL_MS, atOnce = 0 } = asked;
    return (await this.bed.stalls.since(since, asked)) ?? lateKeepalived(this.bed, since, Math.max(least, atOnce));
  }

  /**
   * Describes a stall that temporarily disrupted a service by triggering an election, a real server removal or a lost
   * routing neighbour, or by lasting half a request timeout.
   * If the service has not recovered, the stall is not the cause. The exception is a check script that keeps timing out
   * on a starved node.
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
   * Describes a check script that times out while nodes are starved. Considers the entire step, because a removed
   * server stays out until the script runs again.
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

  /** Describes any election, real server removal or lost neighbour since `startUs`. */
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

  /** Records a result that the caller has already evaluated. */
  report(
    { id, subject, expected: promised }: CheckExpectation,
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
   * Runs `work`, which must report exactly the `declared` checks, so that every run has the same list of results. If it
   * throws an ObservationError, the remaining checks are reported as inconclusive and the error is returned.
   * @throws Error if a result is undeclared or missing, which is a bug.
   */
  async part(announced: readonly CheckExpectation[], work: () => Promise<void>): Promise<ObservationError | undefined> {
    const from = this.results.length;
    let trouble: ObservationError | undefined;
    try {
      await work();
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      trouble = error;
    }
    const open = [...announced];
    for (const { id, subject } of this.results.slice(from)) {
      const at = open.findIndex((p) => p.id === id && p.subject === subject);
      if (at < 0) throw new Error(`step "${this.title}" reported undeclared check ${id} for ${subject}`);
      open.splice(at, 1);
    }
    const [first] = open;
    if (first && !trouble)
      throw new Error(`step "${this.title}" declared check ${first.id} for ${first.subject} but reported no result`);
    for (const promised of open)
      this.report(
        promised,
        'inconclusive',
        trouble?.message ?? '',
        trouble instanceof MissedObservationError ? { stalled: true } : {},
      );
    return trouble;
  }
}

function inconclusive(known: CheckResult, stall: string): CheckResult {
  return { ...known, verdict: 'inconclusive', actual: `${known.actual}; ${stall}`, stalled: true };
}
