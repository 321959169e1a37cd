import { firstAnswers } from '../checks/answer.ts';
import { driverOf } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import type { Event, EventSink } from '../events.ts';
import { faultIn } from '../faults/every.ts';
import { healAll } from '../faults/heal.ts';
import { faults } from '../faults/index.ts';
import { parseFault } from '../faults/parse.ts';
import { startLab } from '../faults/start.ts';
import { injectToStay } from '../faults/stay.ts';
import type { Lab } from '../model/lab.ts';
import { collectLabSecrets } from '../model/lab-secrets.ts';
import { directors, realName } from '../model/lookup.ts';
import { byCommand } from '../plan/changes.ts';
import { LabExecutor } from '../plan/hand.ts';
import { takeDown } from '../plan/lifecycle.ts';
import { mustHaveNode, mustRun } from '../plan/observe.ts';
import type { UiRequest } from './asked.ts';
import type { LogEntry, PageMessage } from './data.ts';
import type { LabFiles } from './lab-files.ts';

const START_MS = 60_000;
const LOG_LINES = 300;

export interface ActionContext {
  readonly engine: Engine;
  readonly signal: AbortSignal;
  /** The labs that the UI may start and edit. */
  readonly files: LabFiles;
  /**
   * Loads and validates a lab by name or path.
   * @throws Failure listing its errors.
   */
  readonly load: (argument: string) => Lab;
  /** Adds an entry to a lab's event log. Times use the engine's clock. */
  readonly note: (lab: string, kind: LogEntry['kind'], text: string, at?: number) => void;
  readonly mark: (lab: string, kind: 'fault' | 'heal', text: string, at: number) => void;
  /** Pauses polling during `work`, because a partly started lab would appear broken. */
  readonly unwatched: <T>(lab: string, work: () => Promise<T>) => Promise<T>;
  /** Sends a message to the requesting page. */
  readonly tell: (message: PageMessage) => void;
}

/** One handler per request type. Each returns a status message, or throws a Failure or an observation error. */
type ActionHandlers = {
  readonly [K in Exclude<UiRequest['type'], 'watch' | 'test' | 'stop-test' | 'capture' | 'stop-capture'>]: Action<K>;
};
type Action<K extends UiRequest['type']> = (
  asked: Extract<UiRequest, { type: K }>,
  means: ActionContext,
) => Promise<string>;

export const actions: ActionHandlers = {
  fault: async ({ lab, fault: text }, { engine, signal, mark }) => {
    const hand = new LabExecutor(engine, await mustRun(engine, lab), signal);
    const wanted = faultIn(hand.lab, text);
    const at = await injectToStay(hand, wanted);
    mark(lab, 'fault', text, at);
    return faults[wanted.kind].words(wanted)[0];
  },

  heal: async ({ lab, fault: text }, { engine, signal, mark }) => {
    const hand = new LabExecutor(engine, await mustRun(engine, lab), signal);
    const parsed = text === undefined ? undefined : parseFault(text, hand.lab);
    const done: string[] = [];
    // Other changes, such as a weight, cannot be healed individually, so they heal everything.
    await healAll(hand, parsed?.ok ? parsed.value : undefined, START_MS, (healed) => {
      done.push(healed.text);
      if (text !== undefined && healed.at !== undefined) mark(lab, 'heal', `${text} healed`, healed.at);
    });
    return done.join('; ');
  },

  weight: async ({ lab, service: name, real: node, weight }, { engine, signal }) => {
    const hand = new LabExecutor(engine, await mustRun(engine, lab), signal);
    const service = hand.lab.services.find((s) => s.name === name);
    const real = service?.reals.find((r) => realName(r) === node);
    if (!service || !real) throw new Error(`${node} is not a real server of service ${name}`);
    const running = directors(hand.lab).filter((d) => hand.running.nodes.get(d.name)?.running);
    const set = running.map((director) => {
      const control = driverOf(director).control((command) => hand.run(director.name, command), director);
      const what = `weight of ${node} in ${name} on ${director.name}`;
      return {
        director: director.name,
        command: control.setWeight(service, real, weight),
        change: byCommand(what, director.name, control.restoreWeight(service, real, real.weight)),
      };
    });
    const changes = set.map((s) => s.change);
    if (weight === real.weight) await hand.changes.undo(changes);
    else
      await hand.changes.make(changes, (steady) =>
        Promise.all(set.map(({ director, command }) => steady.run(director, command))),
      );
    return `set the weight of ${node} in ${name} to ${weight} on ${running.map((d) => d.name).join(' and ')}`;
  },

  up: async ({ lab: name }, means) => {
    const { engine, signal, files, load, tell, unwatched } = means;
    const wanted = load(files.argumentOf(name));
    const emit = telling(wanted.name, means);
    if (wanted.name !== name) tell({ type: 'go', lab: wanted.name });
    const { outcome, running } = await unwatched(wanted.name, () =>
      startLab(engine, wanted, { emit, signal, recreate: false, bootDeadline: START_MS }),
    );
    if (outcome !== 'unchanged') await firstAnswers(engine, running, emit, signal);
    return outcome === 'unchanged' ? `${wanted.name} is already running` : `${wanted.name} is up`;
  },

  down: async ({ lab }, means) => {
    await takeDown(means.engine, lab, telling(lab, means));
    return `${lab} is down`;
  },

  logs: async ({ lab, node }, { engine, tell }) => {
    const running = await mustRun(engine, lab);
    const container = await mustHaveNode(running, node);
    const stream = await engine.logs(container.id, { follow: false, tail: LOG_LINES, timestamps: false });
    const lines: string[] = [];
    eachLine(stream, (line) => lines.push(line));
    await new Promise((ended) => stream.once('close', ended).once('end', ended));
    tell({ type: 'output', lab, node, text: collectLabSecrets(running.lab).redact(lines.join('\n')) });
    return `last ${lines.length} log lines of ${node}`;
  },

  edit: async ({ lab }, { files, tell }) => {
    tell({ type: 'file', lab, file: files.read(lab) });
    return '';
  },

  check: async ({ lab, id, text }, { files, tell }) => {
    tell({ type: 'remarks', lab, text: id, remarks: files.check(lab, text) });
    return '';
  },

  save: async ({ id, lab, text, version, start }, means) => {
    const file = means.files.save(lab, text, version);
    means.tell({ type: 'file', lab, file });
    return start ? actions.up({ type: 'up', id, lab }, means) : `saved ${file.path}`;
  },
};

/** Returns an emitter that writes startup and shutdown events to the lab's event log. */
function telling(lab: string, { note }: ActionContext): EventSink {
  return (event: Event) => {
    if (event.type === 'node' && (event.state === 'ready' || event.state === 'failed'))
      note(lab, 'node', `${event.node} is ${event.state}${event.detail === undefined ? '' : `: ${event.detail}`}`);
    if (event.type === 'note' || event.type === 'wait') note(lab, 'told', event.text);
    if (event.type === 'lab') note(lab, 'lab', `${lab} is ${event.state}: ${event.detail}`);
  };
}
