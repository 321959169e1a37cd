import { getServiceClients } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import { isFullCaptureCommand } from '../../runtime/fabric/capture.ts';
import { buildProbeCommands } from '../../verify/actions/probe.ts';
import { type ProbeSample, parseProbeSample } from '../../verify/recording/probe-sample.ts';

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
  readonly service: VirtualService;
  readonly controller: AbortController;
  /** Stops the fast probe process. Absent while it is not running. */
  fastController?: AbortController;
}

export interface ProbeCallbacks {
  /** Called when each connection completes. */
  readonly onSample: (sample: ProbeSample) => void;
  readonly onLate: () => void;
}

/**
 * Probes the first service of a running lab once a second. Fast mode adds a second process, so that the first keeps its
 * long-lived connection.
 */
export class LiveProbe {
  readonly #callbacks: ProbeCallbacks;
  #state: RunningProbe | { readonly reason: string } = { reason: 'probing has not started' };

  constructor(callbacks: ProbeCallbacks) {
    this.#callbacks = callbacks;
  }

  /** The probing client, if the probe is running. */
  get client(): string | undefined {
    return 'client' in this.#state ? this.#state.client : undefined;
  }

  /** Describes the running probe, or why it is not running. */
  get status(): string {
    if ('reason' in this.#state) return this.#state.reason;
    return `${this.#state.client} sends a request ${this.#state.fastController ? `every ${FAST_INTERVAL_MS} ms` : 'once a second'}`;
  }

  /**
   * Starts or restarts the probe as needed; call it on every poll. Stops the probe if `disabledReason` is set or a test
   * is counting packets.
   */
  async ensureRunning(executor: LabExecutor, disabledReason: string | undefined): Promise<void> {
    const reason = disabledReason ?? (await findProbeBlocker(executor));
    if (reason !== undefined) {
      this.stop(reason);
      return;
    }
    if ('client' in this.#state) return;
    const [service] = executor.lab.services;
    const client = service && findRunningClient(executor, service);
    if (!client) return;
    const probe: RunningProbe = { executor, client: client.name, service, controller: new AbortController() };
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
    const programs = buildProbeCommands(service, 1, IDLE_INTERVAL_MS).map((command) =>
      this.#run(probe, command, probe.controller.signal, onConnection),
    );
    void Promise.race(programs).then(() => {
      clearTimeout(lateTimer);
      if (this.#state === probe) this.stop('the probe has exited');
    });
  }

  setFastMode(enabled: boolean): void {
    const probe = this.#state;
    if ('reason' in probe || enabled === (probe.fastController !== undefined)) return;
    probe.fastController?.abort();
    delete probe.fastController;
    const [command] = buildProbeCommands(probe.service, 0, FAST_INTERVAL_MS);
    if (!enabled || !command) return;
    const controller = new AbortController();
    probe.fastController = controller;
    void this.#run(probe, command, AbortSignal.any([controller.signal, probe.controller.signal])).then(() => {
      if (probe.fastController === controller) delete probe.fastController;
    });
  }

  /** Stops the probe. `reason` becomes its status. */
  stop(reason: string): void {
    if ('controller' in this.#state) this.#state.controller.abort();
    this.#state = { reason };
  }

  /** Runs a probe process until it exits or `signal` is aborted. Calls `onNew` after each new connection. */
  async #run({ executor, client }: RunningProbe, command: readonly string[], signal: AbortSignal, onNew?: () => void) {
    const run = await executor.spawn(client, command).catch(() => undefined); // the client has just exited; the next poll will notice
    if (!run) return;
    const end = () => run.stdin.end();
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    forEachLine(run.stdout, (line) => {
      const sample = parseProbeSample(line);
      if (!sample) return;
      if (sample.kind === 'new') onNew?.();
      this.#callbacks.onSample(sample);
    });
    run.stderr.resume();
    await run.exit.catch(() => undefined); // lost the connection to the engine
  }
}

function findRunningClient({ lab, running }: LabExecutor, service: VirtualService): LabNode | undefined {
  return getServiceClients(lab, service).find((n) => running.nodes.get(n.name)?.running);
}

/** Returns why the lab's first service cannot be probed now, or undefined if it can. */
async function findProbeBlocker(executor: LabExecutor): Promise<string | undefined> {
  const { engine, running, lab } = executor;
  const [service] = lab.services;
  if (!service) return 'the lab has no service';
  if (getServiceApp(service).oneWay) return `${service.name} does not respond to datagrams by design`;
  if (!findRunningClient(executor, service)) return `no client of ${service.name} is running`;
  const commands = await engine.listCommands(running.fabric.id);
  return commands.some(isFullCaptureCommand) ? 'probing is paused while a test captures all traffic' : undefined;
}
