/** Puts Testcontainers containers behind a VIP: `import { TestLab } from 'lvslab/testcontainers'`. */

import { usageError } from '../../core/errors/failure.ts';
import type { Lab as LabModel } from '../../core/model/lab.ts';
import { getRealServerPorts } from '../../core/model/lookup.ts';
import { Lab } from './lab.ts';
import { loadLab } from './load-lab.ts';
import type { UpOptions } from './options.ts';

/** A started container, as testcontainers returns it (`StartedTestContainer`). */
export interface StartedContainer {
  getId(): string;
  getLabels(): Readonly<Record<string, string>>;
}

/** The Testcontainers reaper uses this label to remove a session's containers. */
const SESSION_LABEL = 'org.testcontainers.session-id';
/** Short, because the container's own wait strategy has already passed. */
const LISTEN_TIMEOUT_SECONDS = '5';

interface Attachment {
  readonly kind: 'realserver' | 'client';
  readonly container: StartedContainer;
  readonly node: string | undefined;
}

/**
 * A lab that uses your test suite's containers as real servers and clients. Start them as usual, with their own
 * networks, mapped ports and wait strategies; each also gets the interfaces, addresses and routes of its node.
 *
 * await using lab = await new TestLab('dr-one-arm').realServer(app).client(browser).start();
 *
 * The lab joins their Testcontainers session, so the reaper removes it if the suite crashes.
 */
export class TestLab {
  readonly #lab: string;
  readonly #options: UpOptions;
  readonly #attachments: Attachment[] = [];

  /** `lab` is the name of a folder in labs/ or the path to a lab file. Nodes that are not replaced run as usual. */
  constructor(lab: string, options: UpOptions = {}) {
    this.#lab = lab;
    this.#options = options;
  }

  /** Uses a container as the real server `node`, or as the next unassigned one. */
  realServer(container: StartedContainer, node?: string): this {
    this.#attachments.push({ kind: 'realserver', container, node });
    return this;
  }

  /** Uses a container as the client `node`, or as the next unassigned one. */
  client(container: StartedContainer, node?: string): this {
    this.#attachments.push({ kind: 'client', container, node });
    return this;
  }

  /** Starts the lab. Real server containers must listen on their services' target ports. See `Lab.up` for errors. */
  async start(): Promise<Lab> {
    const model = loadLab(this.#lab, this.#options);
    const containersByNode = assignContainers(model, this.#attachments);
    const sessions = this.#attachments.flatMap(({ container }) => container.getLabels()[SESSION_LABEL] ?? []);
    const lab = await Lab.up(this.#lab, {
      ...this.#options,
      containers: Object.fromEntries([...containersByNode].map(([node, container]) => [node, container.getId()])),
      labels: { ...(sessions[0] === undefined ? {} : { [SESSION_LABEL]: sessions[0] }), ...this.#options.labels },
    });
    try {
      await assertListening(lab, model, [...containersByNode.keys()]);
      return lab;
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
  }
}

/** Maps nodes to containers. A container with no explicit node gets the next free node of its kind. */
function assignContainers(lab: LabModel, attachments: readonly Attachment[]): ReadonlyMap<string, StartedContainer> {
  const containersByNode = new Map(
    attachments.flatMap(({ node, container }) => (node === undefined ? [] : [[node, container]])),
  );
  for (const { kind, container, node } of attachments) {
    if (node !== undefined) continue;
    const nodes = lab.nodes.filter((n) => n.kind === kind).map((n) => n.name);
    const free = nodes.find((n) => !containersByNode.has(n));
    if (free === undefined)
      throw usageError(
        'too-many-containers',
        `lab "${lab.name}" has no ${kind === 'client' ? 'client' : 'real server'} left for another container`,
        `it has ${nodes.join(', ') || 'none'}; use \`lab init\` to create a lab with as many as you need`,
      );
    containersByNode.set(free, container);
  }
  return containersByNode;
}

/** @throws Failure if a container is not listening on a port that a service forwards to. */
async function assertListening(lab: Lab, { services }: LabModel, nodes: readonly string[]): Promise<void> {
  for (const service of services)
    for (const realServer of service.realServers.filter((r) => nodes.includes(r.node)))
      for (const port of getRealServerPorts(service, realServer).map((p) => `${service.protocol}:${p}`)) {
        const { code } = await lab.exec(realServer.node, 'timeout', LISTEN_TIMEOUT_SECONDS, 'nodectl', 'await', port);
        if (code !== 0)
          throw usageError(
            'container-not-listening',
            `the container for ${realServer.node} is not listening on port ${port}, which service ${service.name} forwards to`,
            "make it listen on that port on 0.0.0.0, or change the real server's port in the lab file",
          );
      }
}
