import { isDeepStrictEqual } from 'node:util';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { listUndeclaredVips } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getServiceClients, listServices } from '../../core/model/lookup.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { discoverServices } from '../../verify/actions/discover-services.ts';
import type { ProbeSeries } from '../../verify/analysis/samples.ts';
import { Probes } from '../../verify/collect/probes.ts';
import type { Recorder } from '../../verify/collect/recorder.ts';
import { listAllSeries, listRepresentatives } from '../../verify/prediction/probe-series.ts';
import type { ProbeSample } from '../../verify/recording/entries.ts';

/** Intervals between connections. Probing is the main cost of an open page, so it slows down while the lab is idle. */
const IDLE_INTERVAL_MS = 1000;
const FAST_INTERVAL_MS = 200;
/** A connection with no response after this long is late. */
const LATE_THRESHOLD_MS = 300;
/** The least time between two readings of blank nodes that serve nothing yet. A reading slows down what the user types. */
const BLANK_NODE_READ_INTERVAL_MS = 10_000;

export interface ProbeCallbacks {
  /** Called when a connection is late or lost. */
  readonly onActivity: () => void;
  /** Called when more is known about the services, so that `update` can use it. */
  readonly onDiscovery: () => void;
}

/** Decides what a recorder probes for the live view, and how often: the first service, from one client. */
export class LiveProbe {
  /** The lab with its observed services. Undefined if the lab file says enough, and before the first observation. */
  discoveredLab: Lab | undefined;
  readonly #recorder: Recorder;
  readonly #probes: Probes;
  readonly #callbacks: ProbeCallbacks;
  /** What is probed, or why nothing is. */
  #target: ProbeSeries | string = 'probing has not started';
  #intervalMs = IDLE_INTERVAL_MS;
  #isResponding = true;
  #isDiscovering = false;
  #nextDiscoveryMs = 0;
  #lateTimer: NodeJS.Timeout | undefined;

  constructor(recorder: Recorder, callbacks: ProbeCallbacks) {
    this.#recorder = recorder;
    this.#callbacks = callbacks;
    this.#probes = new Probes(recorder);
  }

  /** Describes the running probe, or why it is not running. */
  get status(): string {
    if (typeof this.#target === 'string') return this.#target;
    const rate = this.#intervalMs === IDLE_INTERVAL_MS ? 'once a second' : `every ${this.#intervalMs} ms`;
    return `${this.#target.client} sends a request ${rate}`;
  }

  /**
   * Starts, moves or restarts the probe as needed, or stops it if there is a `disabledReason`.
   * Replaces a broken held connection once the service responds. Calls must not overlap.
   */
  async update(running: RunningLab, disabledReason?: string): Promise<void> {
    const target = disabledReason ?? this.#findTarget(running);
    if (target !== this.#target) this.#stop();
    this.#target = target;
    if (typeof target === 'string') return;
    try {
      this.#probes.setMinInterval(this.#intervalMs);
      await this.#probes.setRates({ series: [target] });
      if (this.#isResponding) await this.#probes.hold(target, getServiceApp(target.service).countPersistentFlows(1), 0);
    } catch (error) {
      if (!(error instanceof ObservationError)) throw error;
      this.#stop();
      this.#target = 'the probe has exited';
    }
  }

  setFastMode(isFast: boolean): void {
    const intervalMs = isFast ? FAST_INTERVAL_MS : IDLE_INTERVAL_MS;
    if (intervalMs !== this.#intervalMs) this.#probes.setMinInterval(intervalMs);
    this.#intervalMs = intervalMs;
  }

  /** Call this for each recorded sample. */
  handleSample({ kind, ok }: ProbeSample): void {
    if (!ok) this.#callbacks.onActivity();
    if (kind !== 'new' || typeof this.#target === 'string') return;
    this.#isResponding = ok;
    clearTimeout(this.#lateTimer);
    // If this process was delayed, the next sample may be waiting to be read.
    const onTimeout = () => setImmediate(() => timer === this.#lateTimer && this.#callbacks.onActivity());
    const timer: NodeJS.Timeout = setTimeout(onTimeout, IDLE_INTERVAL_MS + LATE_THRESHOLD_MS).unref();
    this.#lateTimer = timer;
  }

  /** Does not wait, because the client may be frozen. */
  #stop(): void {
    if (typeof this.#target === 'string') return;
    clearTimeout(this.#lateTimer);
    void this.#probes.release();
    void this.#recorder.stopCollector('probe', this.#target.client);
  }

  #findTarget({ lab: declared, nodes }: RunningLab): ProbeSeries | string {
    const needsDiscovery =
      hasUnreadNodes(declared) ||
      listUndeclaredVips(declared).length > 0 ||
      listServices(declared)[0]?.hasCustomServers;
    if (needsDiscovery) {
      void this.#discover(declared);
      if (!this.discoveredLab) return 'detecting the services';
    }
    const { lab } = this.#recorder;
    const [service] = listRepresentatives(lab);
    if (!service) return 'the lab has no service';
    if (getServiceApp(service).oneWay) return `${service.name} does not respond to datagrams by design`;
    const clients = getServiceClients(lab, service).flatMap(({ name }) => (nodes.get(name)?.running ? name : []));
    const series = listAllSeries(lab).find((s) => s.service.name === service.name && clients.includes(s.client));
    return series ?? `no client of ${service.name} is running`;
  }

  /** Observes the services, unless the protocol of the first is known. That takes seconds if a service is down. */
  async #discover(declared: Lab): Promise<void> {
    const [known] = this.discoveredLab ? listRepresentatives(this.discoveredLab) : [];
    const isDue = !this.#isDiscovering && performance.now() >= this.#nextDiscoveryMs;
    if (!isDue || (known && !('needsDetection' in known))) return;
    this.#isDiscovering = true;
    const lab = await discoverServices(this.#recorder, declared).catch(() => undefined); // a later update tries again
    this.#isDiscovering = false;
    this.#nextDiscoveryMs = performance.now() + (hasUnreadNodes(declared) ? BLANK_NODE_READ_INTERVAL_MS : 0);
    if (!lab || isDeepStrictEqual(lab, this.discoveredLab)) return;
    this.discoveredLab = lab;
    this.#callbacks.onDiscovery();
  }
}
