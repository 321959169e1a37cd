import { isDeepStrictEqual } from 'node:util';
import { listUndeclaredVips } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getServiceClients, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import { isFullCaptureCommand } from '../../runtime/fabric/capture.ts';
import { discoverServices } from '../../verify/actions/discover-services.ts';
import { buildProbeCommand, formatRateCommand } from '../../verify/collect/probes.ts';
import { type ProbeSample, parseProbeSample } from '../../verify/recording/entries.ts';

/**
 * Intervals between probe connections. Probing is the main cost of an open page, so it slows down while the lab is
 * idle.
 */
const IDLE_INTERVAL_MS = 1000;
const FAST_INTERVAL_MS = 200;
/** A connection with no response after this long is late. */
const LATE_THRESHOLD_MS = 300;

interface RunningProbe {
  readonly executor: LabExecutor;
  readonly client: string;
  readonly service: Service;
  readonly controller: AbortController;
  isFast: boolean;
  /** Sends a command to the probe, once it has started. */
  write?: (line: string) => void;
}

export interface ProbeCallbacks {
  /** Called when each connection completes. */
  readonly onSample: (sample: ProbeSample, client: string, service: string) => void;
  readonly onLate: () => void;
  /** Called when more is known about the services, so that `ensureRunning` can use it. */
  readonly onDiscovery: () => void;
}

/** Probes the first service of a running lab once a second, and holds one connection open. */
export class LiveProbe {
  readonly #callbacks: ProbeCallbacks;
  #discovered: Lab | undefined;
  #isDiscovering = false;
  #state: RunningProbe | { readonly reason: string } = { reason: 'probing has not started' };

  constructor(callbacks: ProbeCallbacks) {
    this.#callbacks = callbacks;
  }

  /** Describes the running probe, or why it is not running. */
  get status(): string {
    if ('reason' in this.#state) return this.#state.reason;
    return `${this.#state.client} sends a request ${this.#state.isFast ? `every ${FAST_INTERVAL_MS} ms` : 'once a second'}`;
  }

  /**
   * Starts or restarts the probe as needed; call it on every poll. Stops the probe if `disabledReason` is set or a test
   * is counting packets.
   */
  async ensureRunning(executor: LabExecutor, disabledReason: string | undefined): Promise<void> {
    const reason = disabledReason ?? (await findTestConflict(executor));
    const target = reason === undefined ? this.#findTarget(executor) : { reason };
    if ('reason' in target) {
      this.stop(target.reason);
      return;
    }
    const { service, client } = target;
    if ('client' in this.#state && isDeepStrictEqual(this.#state.service, service)) return;
    this.stop('the service has changed');
    const probe: RunningProbe = {
      executor,
      client: client.name,
      service,
      controller: new AbortController(),
      isFast: false,
    };
    this.#state = probe;
    let sampleCount = 0;
    const lateTimer = setTimeout(() => {
      const previousCount = sampleCount;
      setImmediate(() => sampleCount === previousCount && this.#callbacks.onLate()); // process buffered samples first
    }, IDLE_INTERVAL_MS + LATE_THRESHOLD_MS).unref();
    const onConnection = () => {
      sampleCount++;
      lateTimer.refresh();
    };
    const app = getServiceApp(service);
    const session = app.buildPersistentCommand?.(service, 'held', 0);
    const onStart = (write: (line: string) => void) => {
      probe.write = write;
      write(
        `${formatRateCommand(0, service, probe.isFast ? FAST_INTERVAL_MS : IDLE_INTERVAL_MS)}hold 0 ${app.countPersistentFlows(1)} 0\n`,
      );
    };
    const programs = [
      this.#run(probe, buildProbeCommand([service]), onConnection, onStart),
      ...(session ? [this.#run(probe, session, onConnection)] : []),
    ];
    void Promise.race(programs).then(() => {
      clearTimeout(lateTimer);
      if (this.#state === probe) this.stop('the probe has exited');
    });
  }

  setFastMode(enabled: boolean): void {
    const probe = this.#state;
    if ('reason' in probe || enabled === probe.isFast) return;
    probe.isFast = enabled;
    probe.write?.(formatRateCommand(0, probe.service, enabled ? FAST_INTERVAL_MS : IDLE_INTERVAL_MS));
  }

  /** Returns the lab's first service and a client of it, or why there is nothing to probe. */
  #findTarget(executor: LabExecutor): { readonly service: Service; readonly client: LabNode } | { reason: string } {
    const lab = this.#discover(executor);
    if (!lab) return { reason: 'detecting the services' };
    const [service] = listServices(lab);
    if (!service) return { reason: 'the lab has no service' };
    if (getServiceApp(service).oneWay) return { reason: `${service.name} does not respond to datagrams by design` };
    const client = getServiceClients(lab, service).find((n) => executor.running.nodes.get(n.name)?.running);
    return client ? { service, client } : { reason: `no client of ${service.name} is running` };
  }

  /**
   * Returns the lab with its observed services, or undefined before the first observation. That takes seconds if a service
   * is down, so it runs in the background. It is repeated until the first service's protocol is known.
   */
  #discover(executor: LabExecutor): Lab | undefined {
    const { lab } = executor;
    if (!listUndeclaredVips(lab)[0] && !listServices(lab)[0]?.hasCustomServers) return lab;
    const [known] = this.#discovered ? listServices(this.#discovered) : [];
    if (this.#isDiscovering || (known && !('needsDetection' in known))) return this.#discovered;
    this.#isDiscovering = true;
    void discoverServices(executor)
      .catch(() => this.#discovered) // the lab is going down, or the next poll tries again
      .then((discovered) => {
        const isNews = !isDeepStrictEqual(discovered, this.#discovered);
        this.#discovered = discovered;
        this.#isDiscovering = false;
        if (isNews) this.#callbacks.onDiscovery();
      });
    return this.#discovered;
  }

  /** Stops the probe. `reason` becomes its status. */
  stop(reason: string): void {
    if ('controller' in this.#state) this.#state.controller.abort();
    this.#state = { reason };
  }

  /** Runs a process of a probe until it exits or the probe stops. Calls `onNew` after each new connection. */
  async #run(
    { executor, client, service, controller: { signal } }: RunningProbe,
    command: readonly string[],
    onNew: () => void,
    onStart?: (write: (line: string) => void) => void,
  ) {
    const run = await executor.spawn(client, command, { readsInput: true }).catch(() => undefined); // the client has just exited; the next poll will notice
    if (!run) return;
    run.stdin.on('error', () => undefined); // its exit ends the probe
    onStart?.((line) => run.stdin.write(line));
    const end = () => run.stdin.end();
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    forEachLine(run.stdout, (line) => {
      const sample = parseProbeSample(line);
      if (!sample) return;
      if (sample.kind === 'new') onNew();
      this.#callbacks.onSample(sample, client, service.name);
    });
    run.stderr.resume();
    await run.exit.catch(() => undefined); // lost the connection to the engine
  }
}

async function findTestConflict({ engine, running }: LabExecutor): Promise<string | undefined> {
  const commands = await engine.listCommands(running.fabric.id);
  return commands.some(isFullCaptureCommand) ? 'probing is paused while a test captures all traffic' : undefined;
}

/** The consecutive failures that start a gap, and the consecutive successes that end it. */
const FAILURE_THRESHOLD = 2;
const RECOVERY_THRESHOLD = 3;

/**
 * Detects service gaps in a client's probe samples. A gap lasts from the start of the first failed connection to the
 * start of the next successful one.
 */
export class GapDetector {
  readonly #client: string;
  #lost = 0;
  #successes = 0;
  #startedAtUs: number | undefined;
  #recoveredAtUs = 0;
  #reported = false;

  constructor(client: string) {
    this.#client = client;
  }

  /** Processes a new-connection sample. Returns a log message if a gap started or ended. */
  addSample({
    at,
    ok,
  }: Pick<ProbeSample, 'at' | 'ok'>): { readonly timeUs: number; readonly text: string } | undefined {
    if (!ok) {
      this.#successes = 0;
      this.#startedAtUs ??= at;
      if (++this.#lost < FAILURE_THRESHOLD || this.#reported) return undefined;
      this.#reported = true;
      return { timeUs: this.#startedAtUs, text: `${this.#client} is getting no response` };
    }
    if (this.#startedAtUs === undefined || at < this.#startedAtUs) return undefined;
    if (this.#successes++ === 0) this.#recoveredAtUs = at;
    if (this.#successes < RECOVERY_THRESHOLD) return undefined;
    const lost = this.#lost;
    const gapUs = this.#recoveredAtUs - this.#startedAtUs;
    const reported = this.#reported;
    this.#lost = 0;
    this.#startedAtUs = undefined;
    this.#reported = false;
    this.#successes = 0;
    if (!reported) return undefined;
    return {
      timeUs: this.#recoveredAtUs,
      text: `${this.#client} is getting responses again: ${lost} lost in ${formatMs(gapUs / 1000)}`,
    };
  }
}
