import { appOf } from '../apps/index.ts';
import { eachLine } from '../engine/line-reader.ts';
import { capturesAll } from '../fabric/capture.ts';
import { clientsOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { Hand } from '../plan/hand.ts';
import { parseSample, type Sample } from '../scenario/outage.ts';
import { commandsFor } from '../scenario/probe.ts';

/**
 * Milliseconds between two new connections while nothing happens, and while something does: what they cost, nodes included, is
 * most of what an open page costs.
 */
const SELDOM_MS = 1000;
const OFTEN_MS = 200;
/** Milliseconds after which a connection is late that is not answered yet. */
const LATE_MS = 300;

/** A client that asks a service. */
interface Asking {
  readonly hand: Hand;
  readonly client: string;
  readonly service: Service;
  /** Ends it. */
  readonly end: AbortController;
  /** Ends the program that asks often; absent while none does. */
  often?: AbortController;
}

/** What a probe tells. */
export interface ProbeHearer {
  /** Receives each connection as it ends. */
  readonly sample: (sample: Sample) => void;
  /** Is called when a connection is late. */
  readonly late: () => void;
}

/**
 * A client that asks the first service of a running lab: once a second, and often while it is hurried. The program that asks
 * once a second goes on meanwhile, with its held connection.
 */
export class LiveProbe {
  readonly #hearer: ProbeHearer;
  #asking: Asking | { readonly why: string } = { why: 'it has not started' };

  constructor(hearer: ProbeHearer) {
    this.#hearer = hearer;
  }

  /** The client that asks; undefined if none does. */
  get client(): string | undefined {
    return 'client' in this.#asking ? this.#asking.client : undefined;
  }

  /** Who asks and how often, or why nobody does. */
  get words(): string {
    if ('why' in this.#asking) return this.#asking.why;
    return `${this.#asking.client} asks ${this.#asking.often ? `every ${OFTEN_MS} ms` : 'once a second'}`;
  }

  /**
   * Lets a client ask all the time, unless a test counts packets meanwhile; call it again and again: it starts the probe anew when
   * it has ended. `off`: why it must not run, if so.
   */
  async keep(hand: Hand, off: string | undefined): Promise<void> {
    const why = off ?? (await hindrance(hand));
    if (why !== undefined) {
      this.stop(why);
      return;
    }
    if ('client' in this.#asking) return;
    const [service] = hand.lab.services;
    const client = service && runningClient(hand, service);
    if (!client) return;
    const asking: Asking = { hand, client: client.name, service, end: new AbortController() };
    this.#asking = asking;
    let heard = 0;
    const late = setTimeout(() => {
      const before = heard;
      setImmediate(() => heard === before && this.#hearer.late()); // what has arrived counts before what is late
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
      if (this.#asking === asking) this.stop('the probe has ended');
    });
  }

  /** Lets the client ask often, or no longer. */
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

  /** Ends it. `why`: in words, why nobody asks from now on. */
  stop(why: string): void {
    if ('end' in this.#asking) this.#asking.end.abort();
    this.#asking = { why };
  }

  /** Runs a program that asks, until it ends or the signal is aborted; `onNew` is called at the end of each new connection. */
  async #run({ hand, client }: Asking, command: readonly string[], signal: AbortSignal, onNew?: () => void) {
    const run = await hand.spawn(client, command).catch(() => undefined); // the client has just ended; the next look finds out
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
    await run.exit.catch(() => undefined); // the engine has gone
  }
}

/** Returns the first client of a service that runs; undefined if none does. */
function runningClient({ lab, running }: Hand, service: Service): LabNode | undefined {
  return clientsOf(lab, service).find((n) => running.nodes.get(n.name)?.running);
}

/** Returns why no client can ask the first service of a lab now; undefined if one can. */
async function hindrance(hand: Hand): Promise<string | undefined> {
  const { engine, running, lab } = hand;
  const [service] = lab.services;
  if (!service) return 'the lab has no service';
  if (appOf(service).oneWay) return `nobody answers the datagrams of ${service.name}`;
  if (!runningClient(hand, service)) return `no client of ${service.name} runs`;
  const commands = await engine.commands(running.fabric.id);
  return commands.some(capturesAll) ? 'it waits while a test captures every frame' : undefined;
}
