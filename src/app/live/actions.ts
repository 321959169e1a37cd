import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import type { EventSink } from '../../core/events.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getDirectors, getRealServerName } from '../../core/model/lookup.ts';
import { DEFAULT_BOOT_TIMEOUT_MS } from '../../core/model/node.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { listActiveFaults } from '../../deploy/faults/active.ts';
import { healAll } from '../../deploy/faults/heal.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { takeDown } from '../../deploy/lifecycle.ts';
import { requireSavedWork } from '../../deploy/machines/unsaved.ts';
import { inspectDeployment, requireNodeContainer, requireRunningLab } from '../../deploy/observe.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/streams.ts';
import { waitForFirstResponses } from '../../verify/actions/first-response.ts';
import { injectRequestedFault } from '../library/inject-fault.ts';
import { loadLab } from '../library/load-lab.ts';
import { startLab } from '../library/update-lab.ts';
import { requireAllowedFault } from './allowed-faults.ts';
import type { LabFiles } from './lab-files.ts';
import type { PageMessage, UiRequest } from './messages.ts';
import type { LabWatcher } from './watcher.ts';

const MAX_LOG_LINES = 300;

export interface ActionContext {
  readonly engine: Engine;
  readonly signal: AbortSignal;
  /** The labs that the UI may start. */
  readonly files: LabFiles;
  /** The watchers of the labs that are being viewed. */
  readonly watchers: ReadonlyMap<string, LabWatcher>;
  /** The labs that are not polled, because a partly started lab would appear broken. */
  readonly startingLabs: Set<string>;
  /** Sends a message to the requesting page. */
  readonly send: (message: PageMessage) => void;
}

/** One handler per request type. Each returns a status message, or throws a Failure or an observation error. */
type ActionHandlers = {
  readonly [K in Exclude<UiRequest['type'], 'watch'>]: Action<K>;
};
type Action<K extends UiRequest['type']> = (
  request: Extract<UiRequest, { type: K }>,
  context: ActionContext,
) => Promise<string>;

export const uiActions: ActionHandlers = {
  fault: async ({ lab, fault: text }, { engine, signal, watchers }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, lab), signal);
    const fault = parseFaultOrThrow(executor.lab, text);
    // Only the watcher knows the programs of blank nodes.
    requireAllowedFault(watchers.get(lab)?.lab ?? executor.lab, fault);
    const timeUs = await injectRequestedFault(executor, fault);
    watchers.get(lab)?.addMarker('fault', text, timeUs);
    return faultDefinitions[fault.kind].describe(fault)[0];
  },

  heal: async ({ lab, fault: text }, { engine, signal, watchers }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, lab), signal);
    // Healing a fault that was never injected would start any program that the page names.
    const fault = (await listActiveFaults(executor)).find((active) => active.text === text);
    if (text !== undefined && !fault) return `${text} is not active`;
    const descriptions: string[] = [];
    await healAll(executor, fault, DEFAULT_BOOT_TIMEOUT_MS, (healed) => {
      descriptions.push(healed.text);
      if (text !== undefined && healed.timeUs !== undefined) watchers.get(lab)?.addMarker('heal', text, healed.timeUs);
    });
    return descriptions.join('; ');
  },

  weight: async ({ lab, service: name, real: node, weight }, { engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, lab), signal);
    const service = executor.lab.services.find((s) => s.name === name);
    const realServer = service?.realServers.find((r) => getRealServerName(r) === node);
    if (!service || !realServer) throw new Error(`${node} is not a real server of service ${name}`);
    const running = getDirectors(executor.lab).filter((d) => executor.running.nodes.get(d.name)?.running);
    const updates = running.map((director) => {
      const admin = executor.getAdmin(director.name);
      const command = admin.setWeight(service, realServer, weight);
      const undo = admin.restoreWeight(service, realServer, realServer.weight);
      const change = createCommandChange(`weight of ${node} in ${name} on ${director.name}`, director.name, undo);
      return { director: director.name, command, change };
    });
    const changes = updates.map((s) => s.change);
    if (weight === realServer.weight) await executor.changes.undo(changes);
    else
      await executor.changes.apply(changes, (uninterruptible) =>
        Promise.all(updates.map(({ director, command }) => uninterruptible.run(director, command))),
      );
    return `set the weight of ${node} in ${name} to ${weight} on ${running.map((d) => d.name).join(' and ')}`;
  },

  up: async ({ lab: name }, context) => {
    const { engine, signal, files, send, startingLabs } = context;
    const model = loadLab(files.resolveArgument(name));
    const emit = createLogEmitter(model.name, context);
    if (model.name !== name) send({ type: 'navigate', lab: model.name });
    startingLabs.add(model.name);
    const options = { emit, signal, recreate: false, bootTimeoutMs: DEFAULT_BOOT_TIMEOUT_MS };
    const { outcome, running } = await startLab(engine, model, options).finally(() => startingLabs.delete(model.name));
    if (outcome !== 'unchanged') await waitForFirstResponses(engine, running, emit, signal);
    return outcome === 'unchanged' ? `${model.name} is already running` : `${model.name} is up`;
  },

  down: async ({ lab }, context) => {
    await requireSavedWork(context.engine, await inspectDeployment(context.engine, lab));
    await takeDown(context.engine, lab, createLogEmitter(lab, context));
    return `${lab} is down`;
  },

  logs: async ({ lab, node }, { engine, send }) => {
    const running = await requireRunningLab(engine, lab);
    const container = await requireNodeContainer(running, node);
    const stream = await engine.logs(container.id, { follow: false, tail: MAX_LOG_LINES, timestamps: false });
    const lines: string[] = [];
    forEachLine(stream, (line) => lines.push(line));
    await new Promise((resolve) => stream.once('close', resolve).once('end', resolve));
    send({ type: 'output', lab, node, text: collectLabSecrets(running.lab).redact(lines.join('\n')) });
    return `last ${lines.length} log lines of ${node}`;
  },
};

/** Returns an emitter that writes startup and shutdown events to the lab's event log. */
function createLogEmitter(lab: string, { watchers }: ActionContext): EventSink {
  return (event) => {
    const watcher = watchers.get(lab);
    if (event.type === 'node' && (event.state === 'ready' || event.state === 'failed'))
      watcher?.log('node', `${event.node} is ${event.state}${event.detail === undefined ? '' : `: ${event.detail}`}`);
    if (event.type === 'note' || event.type === 'wait') watcher?.log('info', event.text);
    if (event.type === 'lab') watcher?.log('lab', `${lab} is ${event.state}: ${event.detail}`);
  };
}
