/** Containers of a suite that uses testcontainers, behind a VIP: `import { TestLab } from 'lvslab/testcontainers'`. */

import { Failure } from '../failure.ts';
import type { Lab as LabModel } from '../model/lab.ts';
import { servedPorts } from '../model/lookup.ts';
import { Lab } from './lab.ts';
import { loadLab } from './load-lab.ts';
import { labOptions, type UpOptions } from './options.ts';

/** A started container, as testcontainers returns it (`StartedTestContainer`). */
export interface StartedContainer {
  getId(): string;
  getLabels(): Readonly<Record<string, string>>;
}

/** The label by which the reaper of testcontainers removes all containers of a session. */
const SESSION = 'org.testcontainers.session-id';
/** Seconds in which a container listens; its own wait strategy has passed already. */
const LISTENS_S = '5';

type Kind = 'realserver' | 'client';

interface Guest {
  readonly kind: Kind;
  readonly container: StartedContainer;
  readonly node: string | undefined;
}

/**
 * A lab in which containers of the suite are real servers and clients. They are started as always, with their own networks,
 * mapped ports and wait strategies; each gets the cards, addresses and routes of its node in addition.
 *
 *     await using lab = await new TestLab('dr-one-arm').realServer(app).client(browser).start();
 *
 * The lab belongs to their session: if the suite dies, the reaper removes it with them.
 */
export class TestLab {
  readonly #lab: string;
  readonly #options: UpOptions;
  readonly #guests: Guest[] = [];

  /** `lab` is a folder of labs/, or the path of a lab file. Real servers and clients without a container are the lab's own. */
  constructor(lab: string, options: UpOptions = {}) {
    this.#lab = lab;
    this.#options = options;
  }

  /** Puts a container behind the VIP: as this real server, or as the next one of the lab. */
  realServer(container: StartedContainer, node?: string): this {
    this.#guests.push({ kind: 'realserver', container, node });
    return this;
  }

  /** Makes a container this client, or the next one of the lab: what it sends to the VIP is balanced. */
  client(container: StartedContainer, node?: string): this {
    this.#guests.push({ kind: 'client', container, node });
    return this;
  }

  /** Starts the lab; `Lab.up` says what is thrown. A container must listen where its service sends. */
  async start(): Promise<Lab> {
    const model = loadLab(this.#lab, labOptions(this.#options));
    const places = placesOf(model, this.#guests);
    const sessions = this.#guests.flatMap(({ container }) => container.getLabels()[SESSION] ?? []);
    const lab = await Lab.up(this.#lab, {
      ...this.#options,
      containers: Object.fromEntries([...places].map(([node, container]) => [node, container.getId()])),
      labels: { ...(sessions[0] === undefined ? {} : { [SESSION]: sessions[0] }), ...this.#options.labels },
    });
    try {
      await mustListen(lab, model, [...places.keys()]);
      return lab;
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
  }
}

/** Returns the container of each node. Containers without a node of their own get the next free one of their kind. */
function placesOf(lab: LabModel, guests: readonly Guest[]): ReadonlyMap<string, StartedContainer> {
  const places = new Map(guests.flatMap(({ node, container }) => (node === undefined ? [] : [[node, container]])));
  for (const { kind, container, node } of guests) {
    if (node !== undefined) continue;
    const nodes = lab.nodes.filter((n) => n.kind === kind).map((n) => n.name);
    const free = nodes.find((n) => !places.has(n));
    if (free === undefined) throw new Failure('too-many-containers', { lab: lab.name, kind, nodes });
    places.set(free, container);
  }
  return places;
}

/** Throws if a container does not listen on a port to which a service sends. */
async function mustListen(lab: Lab, { services }: LabModel, nodes: readonly string[]): Promise<void> {
  for (const service of services)
    for (const real of service.reals.filter((r) => nodes.includes(r.node)))
      for (const port of servedPorts(service, real).map((p) => `${service.protocol}:${p}`)) {
        const { code } = await lab.exec(real.node, 'timeout', LISTENS_S, 'nodectl', 'await', port);
        if (code !== 0) throw new Failure('container-silent', { node: real.node, port, service: service.name });
      }
}
