import { appOf } from '../apps/index.ts';
import { eachLine } from '../engine/line-reader.ts';
import { capturesAll } from '../fabric/capture.ts';
import { clientsOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { LabExecutor } from '../plan/hand.ts';
import { type ProbeSample, parseSample } from '../scenario/outage.ts';
import { commandsFor } from '../scenario/probe.ts';

/**
 * Intervals between probe connections. Probing is the main cost of an open page, so it slows down while the lab is
 * idle.
 */
const SELDOM_MS = 1000;
const OFTEN_MS = 200;
/** A connection with no response after this long is late. */
const LATE_MS = 300;

interface RunningProbe {
  readonly hand: LabExecutor;
  readonly client: string;
  readonly service: Service;
  readonly end: AbortController;
  /** Stops the fast probe process. Absent while it is not running. */
  often?: AbortController;
}

export interface ProbeCallbacks {
  /** Called when each connection completes. */
  readonly sample: (sample: ProbeSample) => void;
  readonly late: () => void;
}

/**
 * Probes the first service of a running lab once a second. Fast mode adds a second process, so that the first keeps its
 * long-lived connection.
 */
export class LiveProbe {
  readonly #hearer: ProbeCallbacks;
  #asking: RunningProbe | { readonly why: string } = { why: 'probing has not started' };

  constructor(hearer: ProbeCallbacks) {
    this.#hearer = hearer;
  }

  /** The probing client, if the probe is running. */
  get client(): string | undefined {
    return 'client' in this.#asking ? this.#asking.client : undefined;
  }

  /** Describes the running probe, or why it is not running. */
  get words(): string {
    if ('why' in this.#asking) return this.#asking.why;
    return `${this.#asking.client} sends a request ${this.#asking.often ? `every ${OFTEN_MS} ms` : 'once a second'}`;
  }

  /**
   * Starts or restarts the probe as needed; call it on every poll. Stops the probe if `disabledReason` is set or a test
   * is counting packets.
   */
  async keep(hand: LabExecutor, off: string | undefined): Promise<void> {
    const why = off ?? (await hindrance(hand));
    if (why !== undefined) {
      this.stop(why);
      return;
    }
    if ('client' in this.#asking) return;
    const [service] = hand.lab.services;
    const client = service && runningClient(hand, service);
    if (!client) return;
    const asking: RunningProbe = { hand, client: client.name, service, end: new AbortController() };
    this.#asking = asking;
    let heard = 0;
    const late = setTimeout(() => {
      const before = heard;
      setImmediate(() => heard === before && this.#hearer.late()); // process buffered samples first
    }, SELDOM_MS + LATE_MS).unref();
    const hear = () => {
      heard++;
      late.refresh();
    };
    const programs = commandsFor(service, 1, SELDOM_MS).map((command) =>
      this.#run(asking, command, asking.end.signal, hear),
    );
    void Promise.race(programs).then(() => {
      clearTimeout(late);
      if (this.#asking === asking) this.stop('the probe has exited');
    });
  }

  hurry(often: boolean): void {
    const asking = this.#asking;
    if ('why' in asking || often === (asking.often !== undefined)) return;
    asking.often?.abort();
    delete asking.often;
    const [command] = commandsFor(asking.service, 0, OFTEN_MS);
    if (!often || !command) return;
    const own = new AbortController();
    asking.often = own;
    void this.#run(asking, command, AbortSignal.any([own.signal, asking.end.signal])).then(() => {
      if (asking.often === own) delete asking.often;
    });
  }

  /** Stops the probe. `reason` becomes its status. */
  stop(why: string): void {
    if ('end' in this.#asking) this.#asking.end.abort();
    this.#asking = { why };
  }

  /** Runs a probe process until it exits or `signal` is aborted. Calls `onNew` after each new connection. */
  async #run({ hand, client }: RunningProbe, command: readonly string[], signal: AbortSignal, onNew?: () => void) {
    const run = await hand.spawn(client, command).catch(() => undefined); // the client has just exited; the next poll will notice
    if (!run) return;
    const end = () => run.stdin.end();
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    eachLine(run.stdout, (line) => {
      const sample = parseSample(line);
      if (!sample) return;
      if (sample.kind === 'new') onNew?.();
      this.#hearer.sample(sample);
    });
    run.stderr.resume();
    await run.exit.catch(() => undefined); // lost the connection to the engine
  }
}

function runningClient({ lab, running }: LabExecutor, service: Service): LabNode | undefined {
  return clientsOf(lab, service).find((n) => running.nodes.get(n.name)?.running);
}

/** Returns why the lab's first service cannot be probed now, or undefined if it can. */
async function hindrance(hand: LabExecutor): Promise<string | undefined> {
  const { engine, running, lab } = hand;
  const [service] = lab.services;
  if (!service) return 'the lab has no service';
  if (appOf(service).oneWay) return `${service.name} does not respond to datagrams by design`;
  if (!runningClient(hand, service)) return `no client of ${service.name} is running`;
  const commands = await engine.commands(running.fabric.id);
  return commands.some(capturesAll) ? 'probing is paused while a test captures all traffic' : undefined;
}
