import type { CheckResult, EventSink, Verdict } from '../../core/events.ts';
import type { CheckExpectation } from '../../core/model/check-summary.ts';
import { findRoutingDomain, getDirectors, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { MissedObservationError, ObservationError } from '../../deploy/executor.ts';
import { findNeighbourDownMessage } from '../../nodes/frr/frr-log.ts';
import { findScriptTimeoutMessage, findServerRemovalMessage } from '../../nodes/keepalived/log.ts';
import { advertLookbackMs } from '../checks/adverts.ts';
import { type CheckSpec, runCheck } from '../checks/check.ts';
import { detectStarvedKeepalived } from '../checks/cpu-starvation.ts';
import { STALL_MS, type StallCriteria } from '../checks/stalls.ts';
import type { Testbed } from '../checks/testbed.ts';
import { REQUEST_TIMEOUT_MS } from '../checks/traffic.ts';
import { findAdvertSenders } from '../checks/vrrp-sender.ts';
import { isServiceHealthy } from './readiness.ts';

/** Minimum capture history to retain from before a step. Long advert intervals need more. */
const PACKET_HISTORY_MS = 10_000;

export interface StepOptions {
  readonly title: string;
  /** Used in evidence file names. */
  readonly slug: string;
  /** Time allowed for restarted nodes to boot. */
  readonly bootTimeoutMs: number;
  /** Whether the step has time limits, so that a stall can explain a failure. */
  readonly timed: boolean;
}

/** A node stalled for this fraction of the time is starved, and its programs run many times slower. */
const STARVED_FRACTION = 0.05;

/** Gives a step access to the testbed and collects its results. */
export class StepContext {
  readonly testbed: Testbed;
  readonly emit: EventSink;
  readonly title: string;
  readonly slug: string;
  readonly bootTimeoutMs: number;
  readonly results: CheckResult[];
  readonly timed: boolean;
  #startUs: number;

  constructor(testbed: Testbed, emit: EventSink, step: StepOptions, results: CheckResult[]) {
    this.testbed = testbed;
    this.emit = emit;
    this.title = step.title;
    this.slug = step.slug;
    this.bootTimeoutMs = step.bootTimeoutMs;
    this.timed = step.timed;
    this.results = results;
    this.#startUs = testbed.capture.latestTimeUs;
    this.#discardOldPackets();
  }

  reportWaiting(text: string): void {
    this.emit({ type: 'wait', lab: this.testbed.running.name, text });
  }

  reportFault(text: string, timeUs: number): void {
    this.emit({ type: 'fault', lab: this.testbed.running.name, text, timeUs });
  }

  reportRecovery(text: string, timeUs: number): void {
    this.emit({ type: 'fault', lab: this.testbed.running.name, text, timeUs, healed: true });
  }

  addResult(result: CheckResult): void {
    this.results.push(result);
    this.emit({ type: 'check', lab: this.testbed.running.name, result });
  }

  /**
   * Runs checks concurrently and reports their results in order. A failure that a stall could explain becomes
   * inconclusive.
   * @param findStall Describes the stall that explains a failure. By default, timed steps use the check's
   * `stallCriteria`.
   */
  async runChecks(
    specs: readonly CheckSpec[],
    findStall = async (spec: CheckSpec) => (this.timed ? this.findStall(spec.stallCriteria) : undefined),
  ): Promise<void> {
    const lab = this.testbed.running.name;
    for (const { id, subject, timeoutMs } of specs) this.emit({ type: 'checking', lab, id, subject, timeoutMs });
    const running = specs.map((spec) => ({ spec, result: runCheck(spec, this.testbed, this.title) }));
    for (const { result } of running) result.catch(() => undefined); // each is awaited below
    for (const { spec, result } of running) {
      const initial = await result;
      const stall = initial.verdict === 'failed' ? await findStall(spec) : undefined;
      if (stall === undefined) this.addResult(initial);
      else this.addResult((await this.#confirmFailure(spec, initial)) ?? markInconclusive(initial, stall));
    }
  }

  /** Reruns a failed check and returns the failure if it lasts longer than any stall in this step. */
  async #confirmFailure(spec: CheckSpec, initial: CheckResult): Promise<CheckResult | undefined> {
    if (!spec.reflectsCurrentState) return undefined;
    const repeated = await runCheck(spec, this.testbed, this.title);
    if (repeated.verdict !== 'failed' || repeated.ms < spec.timeoutMs) return undefined;
    return (await this.findStall({ minTotalMs: spec.timeoutMs })) === undefined
      ? { ...repeated, ms: initial.ms + repeated.ms }
      : undefined;
  }

  /** Starts the next repetition of a repeated step. */
  beginRepetition(): void {
    this.#startUs = this.testbed.capture.latestTimeUs;
    this.#discardOldPackets();
  }

  /** Discards packets that this step does not need. Otherwise long scenarios slow to a crawl on slow machines. */
  #discardOldPackets(): void {
    const { lab, capture } = this.testbed;
    capture.discardBefore(this.#startUs - 1000 * Math.max(PACKET_HISTORY_MS, advertLookbackMs(lab)));
  }

  /**
   * Describes a stalled node or CPU-starved director since this step or repetition began (or since `sinceUs`, if
   * later). Undefined if nothing meets the criteria.
   */
  async findStall({ sinceUs = 0, ...thresholds }: StallCriteria = {}): Promise<string | undefined> {
    const startUs = Math.max(this.#startUs, sinceUs);
    const { minTotalMs = STALL_MS, minSingleStallMs = 0 } = thresholds;
    return (
      (await this.testbed.stalls.describeWorstSince(startUs, thresholds)) ??
      detectStarvedKeepalived(this.testbed, startUs, Math.max(minTotalMs, minSingleStallMs))
    );
  }

  /**
   * Describes a stall that temporarily disrupted a service by triggering an election, a real server removal or a lost
   * routing neighbour, or by lasting half a request timeout.
   * If the service has not recovered, the stall is not the cause. The exception is a check script that keeps timing out
   * on a starved node.
   */
  async findDisruptiveStall(service: Service, startUs: number): Promise<string | undefined> {
    const slowScript = await this.#findSlowScript(service);
    if (slowScript !== undefined) return slowScript;
    const stall = await this.findStall({ sinceUs: startUs });
    if (stall === undefined) return undefined;
    const change = await this.#describeServiceChange(service, startUs);
    if (change === undefined && !(await this.findStall({ sinceUs: startUs, minSingleStallMs: REQUEST_TIMEOUT_MS / 2 })))
      return undefined;
    if (!(await isServiceHealthy(this.testbed, service))) return undefined;
    return change === undefined ? stall : `${change}; ${stall}`;
  }

  /**
   * Describes a check script that times out while nodes are starved. Considers the entire step, because a removed
   * server stays out until the script runs again.
   */
  async #findSlowScript(service: Service): Promise<string | undefined> {
    const { testbed } = this;
    if (service.health?.probe.kind !== 'misc' && service.health?.probe.kind !== 'custom') return undefined;
    const elapsedMs = (testbed.capture.latestTimeUs - this.#startUs) / 1000;
    const stall = await this.findStall({ minTotalMs: Math.max(STALL_MS, STARVED_FRACTION * elapsedMs) });
    if (stall === undefined) return undefined;
    for (const { name } of getDirectors(testbed.lab)) {
      const description = findScriptTimeoutMessage(await testbed.readLogLinesSince(name, 0), service);
      if (description !== undefined) return `${name}: ${description}; ${stall}`;
    }
    return undefined;
  }

  /** Describes any election, real server removal or lost neighbour since `startUs`. */
  async #describeServiceChange(service: Service, startUs: number): Promise<string | undefined> {
    const { lab, capture } = this.testbed;
    const packets = capture.packetsSince(startUs);
    const mastersByInstance = getServiceVrrpInstances(lab, service).map((vrrp) =>
      findAdvertSenders(lab, vrrp, packets).map((s) => s.node.name),
    );
    const masters = mastersByInstance.find((names) => names.length > 1);
    if (masters) return `${masters.join(' and ')} were master`;
    const serverAddresses = service.health ? service.realServers.map((r) => r.address) : [];
    const domain = findRoutingDomain(lab, service.name);
    for (const name of [...getDirectors(lab).map((d) => d.name), ...(domain?.routers ?? [])]) {
      const lines = await this.testbed.readLogLinesSince(name, startUs);
      const description =
        findServerRemovalMessage(lines, serverAddresses) ?? (domain && findNeighbourDownMessage(lines));
      if (description !== undefined) return `${name}: ${description}`;
    }
    return undefined;
  }

  /** Records a result that the caller has already evaluated. */
  report(
    { id, subject, expected }: CheckExpectation,
    verdict: Verdict,
    actual: string,
    details: Partial<Pick<CheckResult, 'evidence' | 'metrics' | 'ms' | 'stalled'>> = {},
  ): void {
    this.addResult({
      id,
      subject,
      step: this.title,
      verdict,
      expected,
      actual,
      evidence: details.evidence ?? [],
      ms: details.ms ?? 0,
      ...(details.metrics ? { metrics: details.metrics } : {}),
      ...(details.stalled ? { stalled: details.stalled } : {}),
    });
  }

  /**
   * Runs `work`, which must report exactly the `declared` checks, so that every run has the same list of results. If it
   * throws an ObservationError, the remaining checks are reported as inconclusive and the error is returned.
   * @throws Error if a result is undeclared or missing, which is a bug.
   */
  async runDeclared(
    declared: readonly CheckExpectation[],
    work: () => Promise<void>,
  ): Promise<ObservationError | undefined> {
    const firstIndex = this.results.length;
    let observationError: ObservationError | undefined;
    try {
      await work();
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      observationError = error;
    }
    const pending = [...declared];
    for (const { id, subject } of this.results.slice(firstIndex)) {
      const index = pending.findIndex((p) => p.id === id && p.subject === subject);
      if (index < 0) throw new Error(`step "${this.title}" reported undeclared check ${id} for ${subject}`);
      pending.splice(index, 1);
    }
    const [first] = pending;
    if (first && !observationError)
      throw new Error(`step "${this.title}" declared check ${first.id} for ${first.subject} but reported no result`);
    for (const expectation of pending)
      this.report(
        expectation,
        'inconclusive',
        observationError?.message ?? '',
        observationError instanceof MissedObservationError ? { stalled: true } : {},
      );
    return observationError;
  }
}

function markInconclusive(initial: CheckResult, stall: string): CheckResult {
  return { ...initial, verdict: 'inconclusive', actual: `${initial.actual}; ${stall}`, stalled: true };
}
