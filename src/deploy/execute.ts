import { randomBytes } from 'node:crypto';
import { environmentError, Failure } from '../core/errors/failure.ts';
import { unreachable } from '../core/errors/result.ts';
import type { EventSink } from '../core/events.ts';
import { LABEL } from '../core/model/docker-labels.ts';
import type { KernelName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import { collectLabSecrets } from '../core/model/lab-secrets.ts';
import { getNode } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import { mapStrings } from '../core/text/escape.ts';
import { scriptCommand } from '../core/util/shell.ts';
import { getDriver } from '../nodes/drivers/index.ts';
import { getImageTag, NODE_IMAGE } from '../nodes/images/images.ts';
import { restoreSourcePaths } from '../nodes/keepalived/source-paths.ts';
import { HOST_KERNEL, kernels } from '../nodes/kernels/index.ts';
import { buildNodeFiles } from '../nodes/provision/files.ts';
import { getMissingFeatureHint } from '../nodes/provision/kernel-requirements.ts';
import type { Engine } from '../runtime/engine/engine.ts';
import { DOCTOR_HINT, EngineError } from '../runtime/engine/engine-error.ts';
import { APPLICATION_KIND, getApplicationName, getContainerName, packLab } from '../runtime/engine/labels.ts';
import {
  buildWiringInput,
  LINKS_SEPARATOR,
  verifyWiring,
  WIRING_COMMAND,
  type WiringTarget,
} from '../runtime/fabric/wiring.ts';
import { getNodeImage } from './kernels/choose-kernels.ts';
import { describeCurrentProcess, LabLock } from './lab-lock.ts';
import type { LabDeployment } from './lab-state.ts';
import type { DeploymentPlan, PlanOperation } from './reconcile.ts';
import { APPLICATION_REQUIREMENTS, findHopKernel, getFabricRequirements, getNodeRequirements } from './requirements.ts';

export interface ExecuteOptions {
  readonly emit: EventSink;
  readonly signal?: AbortSignal | undefined;
  /** How long nodes may take to boot. Slow kernels raise this to their `minBootTimeoutMs`. */
  readonly bootTimeoutMs: number;
  /** Images to use instead of those that the lab defines, by node. */
  readonly imageTags?: ReadonlyMap<string, string | undefined>;
}

/** The folder of the fabric's socket, in the fabric and in every node. */
const FABRIC_SOCKET_FOLDER = '/fabric';
/** How many log lines of a failed node are searched for the cause, and how many are shown. */
const LOG_LINES_READ = 400;
const LOG_LINES_SHOWN = 15;
/** How often to check that the containers of booting nodes are still running. */
const LIVENESS_INTERVAL_MS = 1000;
/** A failed node's log is polled until it stops changing. */
const LOG_POLL_INTERVAL_MS = 100;
const LOG_SETTLE_TIMEOUT_MS = 2000;

/** Another process created the lab's fabric first, so the container name is taken. */
export class ConcurrentCreationError extends Error {
  override readonly name = 'ConcurrentCreationError';
}

/** Executes a deployment plan. All decisions are made beforehand, in `reconcile`. */
export class PlanRunner {
  readonly #engine: Engine;
  readonly #lab: Lab;
  readonly #kernels: ReadonlyMap<string, KernelName>;
  readonly #options: ExecuteOptions;
  readonly #bootTimeoutMs: number;
  readonly #ids = new Map<string, string>();
  /** The tokens by which the fabric identifies nodes. */
  readonly #tokens = new Map<string, string>();
  /** Container IDs in creation order. A newly created fabric comes first. */
  readonly createdIds: string[] = [];
  /** Acquired as soon as a newly created fabric is running. */
  lock: LabLock | undefined;

  constructor(
    engine: Engine,
    lab: Lab,
    nodeKernels: ReadonlyMap<string, KernelName>,
    running: LabDeployment,
    options: ExecuteOptions,
  ) {
    this.#engine = engine;
    this.#lab = lab;
    this.#kernels = nodeKernels;
    this.#options = options;
    this.#bootTimeoutMs = Math.max(
      options.bootTimeoutMs,
      ...[...nodeKernels.values()].map((k) => kernels[k].minBootTimeoutMs ?? 0),
    );
    for (const [node, c] of running.nodes) {
      this.#ids.set(node, c.id);
      this.#tokens.set(node, c.labels[LABEL.token] ?? '');
    }
    if (running.fabric) this.#ids.set(running.fabric.name, running.fabric.id);
  }

  /**
   * Runs the stages in order, checking for an abort between them. If an operation fails, waits for the rest of its
   * stage and throws the first error.
   */
  async run(plan: DeploymentPlan): Promise<void> {
    for (const stage of plan) {
      this.#options.signal?.throwIfAborted();
      const results = await Promise.allSettled(stage.map((op) => this.#apply(op)));
      const failed = results.find((r) => r.status === 'rejected');
      if (failed) throw failed.reason;
    }
    this.#options.signal?.throwIfAborted();
  }

  #reportProgress(
    node: string,
    state: 'creating' | 'created' | 'starting' | 'booting' | 'ready' | 'failed',
    detail?: string,
  ): void {
    this.#options.emit({ type: 'node', lab: this.#lab.name, node, state, ...(detail === undefined ? {} : { detail }) });
  }

  #getContainerId(target: string): string {
    const id = this.#ids.get(target);
    if (id === undefined) throw new Error(`no container for ${target}`);
    return id;
  }

  async #apply(op: PlanOperation): Promise<void> {
    switch (op.op) {
      case 'remove':
        await this.#engine.remove(op.id);
        return;
      case 'create-fabric':
        this.#ids.set(
          op.target,
          await this.#create(op.target, getImageTag(NODE_IMAGE), {
            hostname: 'fabric',
            labels: {
              [LABEL.node]: '',
              [LABEL.kind]: 'fabric',
              [LABEL.kernel]: findHopKernel(this.#kernels) ?? HOST_KERNEL,
              [LABEL.createdBy]: describeCurrentProcess(),
              [LABEL.definition]: packLab(this.#lab),
            },
            needs: getFabricRequirements(this.#kernels),
            command: ['nodectl', 'fabric'],
            sharedVolume: FABRIC_SOCKET_FOLDER,
          }).catch((error: unknown) => {
            throw error instanceof EngineError && error.status === 409 ? new ConcurrentCreationError() : error;
          }),
        );
        return;
      case 'create': {
        const node = getNode(this.#lab, op.target);
        const image = this.#options.imageTags?.get(node.name) ?? getImageTag(getNodeImage(this.#lab, node, op.kernel));
        const token = randomBytes(16).toString('hex');
        this.#tokens.set(node.name, token);
        this.#reportProgress(node.name, 'creating');
        this.#ids.set(
          node.name,
          await this.#create(getContainerName(this.#lab.name, node.name), image, {
            hostname: node.name,
            labels: {
              [LABEL.node]: node.name,
              [LABEL.kind]: node.kind,
              [LABEL.kernel]: op.kernel,
              [LABEL.image]: image,
              [LABEL.token]: token,
              [LABEL.fabric]: this.#getContainerId(getContainerName(this.#lab.name)),
            },
            needs: getNodeRequirements(this.#lab, node, op.kernel),
            command: [
              ...(node.container === undefined ? scriptCommand('private-network') : scriptCommand('shared-network')),
              'nodectl',
              'init',
              token,
            ],
            network: await this.#provideUserContainer(node),
            volumesFrom: this.#getContainerId(getContainerName(this.#lab.name)),
          }),
        );
        this.#reportProgress(node.name, 'created');
        return;
      }
      case 'start':
        this.#reportProgress(op.target, 'starting');
        await this.#engine.start(this.#getContainerId(op.target)).catch(async (error: unknown) => {
          await this.#assertApplicationRuns(op.target);
          throw error;
        });
        return;
      case 'lock':
        await this.#engine.start(this.#getContainerId(op.target));
        this.lock = await LabLock.acquireAsCreator(this.#engine, this.#getContainerId(op.target));
        return;
      case 'connect':
        await this.#connectNodes(op.nodes, op);
        await Promise.all(op.nodes.map((node) => this.#assertApplicationRuns(node)));
        return;
      default:
        unreachable(op);
    }
  }

  /** Returns the ID of the user's container whose network a node shares, if any. Starts it if the node has an image. */
  async #provideUserContainer({ name, container }: LabNode): Promise<string | undefined> {
    if (!container || 'id' in container) return container?.id;
    const containerName = getApplicationName(this.#lab.name, name);
    await this.#engine.remove(containerName); // left over if the node is being recreated
    const id = await this.#create(containerName, container.image, {
      hostname: name,
      labels: {
        [LABEL.node]: name,
        [LABEL.kind]: APPLICATION_KIND,
        [LABEL.fabric]: this.#getContainerId(getContainerName(this.#lab.name)),
      },
      needs: APPLICATION_REQUIREMENTS,
      command: undefined,
    });
    await this.#engine.start(id);
    return id;
  }

  /** @throws Failure if the node has an image whose program has exited. */
  async #assertApplicationRuns(name: string): Promise<void> {
    const { container } = getNode(this.#lab, name);
    const id = getApplicationName(this.#lab.name, name);
    if (!container || 'id' in container || (await this.#engine.isRunning(id))) return;
    const output = formatLogTail(name, await this.#readLogTail(id));
    const nodes = [`${name}: the program of image ${container.image} exited`];
    throw createNodesFailure({ nodes, output });
  }

  async #create(
    name: string,
    image: string,
    spec: Omit<Parameters<Engine['create']>[0], 'name' | 'image'>,
  ): Promise<string> {
    const id = await this.#engine.create({
      ...spec,
      name,
      image,
      labels: { ...this.#lab.labels, ...spec.labels, [LABEL.lab]: this.#lab.name },
    });
    this.createdIds.push(id);
    return id;
  }

  async #connectNodes(names: readonly string[], { bridges }: { readonly bridges: boolean }): Promise<void> {
    const targets = names.map((name) => this.#getWiringTarget(name));
    for (const name of names) this.#reportProgress(name, 'booting');
    const failed: string[] = [];
    const links: string[] = [];
    let afterNodes = false;
    const onLine = (line: string) => {
      if (afterNodes) links.push(line);
      else if (line === LINKS_SEPARATOR) afterNodes = true;
      else {
        const [name = '', state = '', ...reason] = line.split(' ');
        if (state === 'ready') this.#reportProgress(name, 'ready');
        else {
          const detail = state === 'late' ? `not ready after ${this.#bootTimeoutMs / 1000} s` : reason.join(' ');
          failed.push(`${name}: ${detail}`);
          this.#reportProgress(name, 'failed', detail);
        }
      }
    };
    const input = await buildWiringInput(this.#lab, targets, { bridges, timeoutMs: this.#bootTimeoutMs });
    const result = await this.#failIfNodeExits(names, (signal) =>
      this.#engine.exec(this.#getContainerId(getContainerName(this.#lab.name)), WIRING_COMMAND, {
        signal,
        input,
        onLine,
      }),
    );
    if (result.code !== 0)
      throw environmentError(
        'link-setup-failed',
        `cannot create the lab's links: ${result.stderr.trim() || result.stdout.trim()}`,
        DOCTOR_HINT,
      );
    if (failed.length > 0) throw await this.#createStartupFailure(failed);
    const problems = verifyWiring(
      targets.map((t) => t.node),
      links.join('\n'),
    );
    if (problems.length > 0)
      throw environmentError('link-mismatch', `the links do not match the lab definition: ${problems.join('; ')}`);
  }

  /** Runs `work`, but throws as soon as a node's container exits, because the other nodes cannot detect that. */
  async #failIfNodeExits<T>(names: readonly string[], work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const finished = new AbortController();
    const signal = AbortSignal.any([finished.signal, ...(this.#options.signal ? [this.#options.signal] : [])]);
    const findExitedNode = async () => {
      const containers = await this.#engine.list(`${LABEL.lab}=${this.#lab.name}`);
      return names.find((name) => containers.some((c) => c.id === this.#getContainerId(name) && !c.running));
    };
    const watch = async (): Promise<never> => {
      await this.#engine.clock.sleep(LIVENESS_INTERVAL_MS, signal);
      const exitedNode = await this.#engine.clock.pollUntil(findExitedNode, {
        timeoutMs: this.#bootTimeoutMs,
        intervalMs: LIVENESS_INTERVAL_MS,
        signal,
      });
      if (exitedNode === undefined) return new Promise(() => undefined); // the work has its own deadline
      this.#reportProgress(exitedNode, 'failed', 'its container exited');
      throw await this.#createStartupFailure([`${exitedNode}: its container exited`]);
    };
    const watching = watch();
    watching.catch(() => undefined);
    try {
      return await Promise.race([work(signal), watching]);
    } finally {
      finished.abort();
    }
  }

  async #createStartupFailure(failed: readonly string[]): Promise<Failure> {
    const failedNode = getNode(this.#lab, failed[0]?.split(':')[0] ?? '');
    const log = restoreSourcePaths(failedNode, await this.#readLogTail(this.#getContainerId(failedNode.name)));
    const kernel = kernels[this.#kernels.get(failedNode.name) ?? HOST_KERNEL];
    const driver = failedNode.driver && getDriver(failedNode);
    const canChangeKernel = driver?.supportsGuestKernels ?? true;
    const [, program, code] = /: (\S+) exited with code (\d+)/.exec(failed[0] ?? '') ?? [];
    const mayHaveForked = code === '0' && failedNode.programs?.some(({ name }) => name === program);
    const reason = mayHaveForked
      ? `${program} must stay in the foreground; if it runs as a daemon, turn that off in its command`
      : (driver?.explainStartFailure(log) ?? (canChangeKernel ? getMissingFeatureHint(log, kernel) : undefined));
    // Other programs can push the error of the one that exited out of the last lines.
    const programLog = log.split('\n').filter((line) => program !== undefined && line.startsWith(`${program}: `));
    const output = formatLogTail(failedNode.name, programLog.join('\n') || log);
    const { redact } = collectLabSecrets(this.#lab);
    return createNodesFailure(mapStrings({ nodes: failed, output, reason }, redact));
  }

  #getWiringTarget(name: string): WiringTarget {
    const node = getNode(this.#lab, name);
    const kernel = kernels[this.#kernels.get(name) ?? HOST_KERNEL];
    return { node, token: this.#tokens.get(name) ?? '', files: buildNodeFiles(this.#lab, node, kernel) };
  }

  /** Reads a container's last log lines, which may reach the engine after the failure is reported. */
  async #readLogTail(id: string): Promise<string> {
    const read = async () => {
      const options = { follow: false, tail: LOG_LINES_READ, timestamps: false };
      let text = '';
      for await (const chunk of await this.#engine.logs(id, options)) text += String(chunk);
      return text;
    };
    let text: string | undefined;
    const isStable = async () => {
      const previous = text;
      text = await read();
      return text === previous ? true : undefined;
    };
    await this.#engine.clock.pollUntil(isStable, {
      timeoutMs: LOG_SETTLE_TIMEOUT_MS,
      intervalMs: LOG_POLL_INTERVAL_MS,
    });
    return (text ?? '').replaceAll('\r\n', '\n').trimEnd(); // a guest console uses CRLF
  }
}

function formatLogTail(node: string, log: string): string {
  return log
    .split('\n')
    .slice(-LOG_LINES_SHOWN)
    .map((line) => `    ${node}| ${line}`)
    .join('\n');
}

/** Creates the error for nodes that did not start. `reason` explains their output, if that is possible. */
function createNodesFailure({
  nodes,
  output,
  reason,
}: {
  nodes: readonly string[];
  output: string;
  reason?: string | undefined;
}): Failure {
  const hint = reason ?? "see the output above, fix the node's setup script or configuration, and try again";
  return new Failure('failed', 'nodes-not-up', `nodes failed to start: ${nodes.join('; ')}\n${output}`, hint);
}
