import { setMaxListeners } from 'node:events';
import { LABEL } from '../../core/model/docker-labels.ts';
import { describeDeploymentState, listDeployments } from '../../deploy/observe.ts';
import type { ContainerEvent } from '../../runtime/engine/engine.ts';
import { type ActionContext, uiActions } from './actions.ts';
import { createSubscriber, Loop } from './loop.ts';
import { type PageMessage, parseUiRequest, type UiRequest } from './messages.ts';
import { LabWatcher } from './watcher.ts';

/**
 * Polling intervals for the list of labs: with engine events, without them, and the minimum during a burst of changes.
 */
const SUBSCRIBED_POLL_INTERVAL_MS = 10_000;
const POLL_INTERVAL_MS = 2000;
const MIN_POLL_INTERVAL_MS = 250;
/** How long to keep watching a lab after its last viewer leaves, so that the event log survives a page reload. */
const LINGER_MS = 20_000;

/** Requests whose result goes only to the sender, not to the shared event log. */
const UNLOGGED_REQUESTS: readonly UiRequest['type'][] = ['watch', 'logs'];

/** The connection to a browser page. */
interface Viewer {
  readonly send: (message: PageMessage) => void;
}

export interface UiHubOptions extends Pick<ActionContext, 'engine' | 'signal' | 'files'> {
  /** Whether to probe the labs that are being viewed. */
  readonly probe: boolean;
}

/** State shared by all connected pages: one watcher per viewed lab. */
export class UiHub {
  readonly #options: UiHubOptions;
  /** The connected pages, each with the lab that it shows. */
  readonly #viewers = new Map<Viewer, string | undefined>();
  readonly #watchers = new Map<string, LabWatcher>();
  /** The timers that stop the watchers of labs that a viewer has left. */
  readonly #lingerTimers = new Map<string, NodeJS.Timeout>();
  readonly #startingLabs = new Set<string>();
  readonly #pendingRequests = new Set<Promise<unknown>>();
  #labs: Extract<PageMessage, { type: 'labs' }> | undefined;
  readonly #abortController = new AbortController();
  readonly #pollLoop = new Loop(() => this.#pollLabs(), this.#abortController.signal, MIN_POLL_INTERVAL_MS);
  readonly #subscribe: () => boolean;

  constructor(options: UiHubOptions) {
    this.#options = options;
    setMaxListeners(0, this.#abortController.signal);
    const onEvent = (event?: ContainerEvent) => {
      if (event?.kind !== 'command') this.#pollLoop.wake();
    };
    this.#subscribe = createSubscriber(options.engine, LABEL.lab, onEvent, this.#abortController.signal);
  }

  /** Registers a page and sends it the list of labs, followed by updates. */
  join(viewer: Viewer): void {
    this.#viewers.set(viewer, undefined);
    if (this.#labs) viewer.send(this.#labs);
    this.#pollLoop.wake();
  }

  leave(viewer: Viewer): void {
    this.#unwatch(this.#viewers.get(viewer));
    this.#viewers.delete(viewer);
  }

  /** Handles a request from a page and sends the result. */
  async handleMessage(viewer: Viewer, text: string): Promise<void> {
    const parsed = parseUiRequest(text);
    if (!parsed.ok) return viewer.send({ type: 'done', id: -1, ok: false, text: `invalid request: ${parsed.error}` });
    if (!this.#viewers.has(viewer)) return;
    const handling = this.#respond(viewer, parsed.value);
    this.#pendingRequests.add(handling);
    await handling;
    this.#pendingRequests.delete(handling);
  }

  async #respond(viewer: Viewer, request: UiRequest): Promise<void> {
    const { id, lab, type } = request;
    if (!UNLOGGED_REQUESTS.includes(type)) this.#watchers.get(lab)?.markBusy();
    const result = await this.#dispatch(viewer, request).then(
      (text) => ({ ok: true, text }),
      ({ message: text }: Error) => ({ ok: false, text }),
    );
    viewer.send({ type: 'done', id, ...result });
    if (UNLOGGED_REQUESTS.includes(type)) return;
    this.#watchers.get(lab)?.log('info', result.ok ? result.text : `${type}: ${result.text}`);
    this.#watchers.get(lab)?.pollNow();
    this.#pollLoop.wake();
  }

  async #dispatch(viewer: Viewer, request: UiRequest): Promise<string> {
    if (request.type === 'watch') {
      this.#unwatch(this.#viewers.get(viewer));
      this.#viewers.set(viewer, request.lab);
      for (const message of this.#watch(request.lab)) viewer.send(message);
      return '';
    }
    const action = uiActions[request.type] as (request: UiRequest, context: ActionContext) => Promise<string>;
    const shared = { watchers: this.#watchers, startingLabs: this.#startingLabs };
    return action(request, { ...this.#options, ...shared, send: viewer.send });
  }

  /** Starts a lab's watcher if needed. Returns the messages that bring a new viewer up to date. */
  #watch(lab: string): readonly PageMessage[] {
    const watcher =
      this.#watchers.get(lab) ??
      new LabWatcher(this.#options.engine, lab, {
        send: (message) => this.#broadcast(lab, message),
        isPaused: () => this.#startingLabs.has(lab),
        probe: this.#options.probe,
      });
    this.#watchers.set(lab, watcher);
    return watcher.getInitialMessages();
  }

  /** Stops a lab's watcher after `LINGER_MS`, unless the lab has a viewer then. */
  #unwatch(lab: string | undefined): void {
    if (lab === undefined) return;
    const stop = () => {
      this.#lingerTimers.delete(lab);
      if ([...this.#viewers.values()].includes(lab)) return;
      void this.#watchers.get(lab)?.stop();
      this.#watchers.delete(lab);
    };
    clearTimeout(this.#lingerTimers.get(lab));
    this.#lingerTimers.set(lab, setTimeout(stop, LINGER_MS).unref());
  }

  #broadcast(lab: string, message: PageMessage): void {
    for (const [viewer, shown] of this.#viewers) if (shown === lab) viewer.send(message);
  }

  /** Sends the list of labs if it has changed. Returns the time until the next poll. */
  async #pollLabs(): Promise<number> {
    if (this.#viewers.size === 0) return SUBSCRIBED_POLL_INTERVAL_MS;
    const isSubscribed = this.#subscribe();
    const list = await listDeployments(this.#options.engine).then(
      (all) => ({ labs: all.map((r) => ({ name: r.name, state: describeDeploymentState(r) })) }),
      (error: Error) => ({ labs: this.#labs?.labs ?? [], problem: error.message }),
    );
    const message = { type: 'labs', ...list, available: this.#options.files.available } as const;
    if (JSON.stringify(message) !== JSON.stringify(this.#labs)) {
      this.#labs = message;
      for (const viewer of this.#viewers.keys()) viewer.send(message);
    }
    return isSubscribed ? SUBSCRIBED_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
  }

  /** Waits for pending requests, then stops all watchers. */
  async close(): Promise<void> {
    this.#abortController.abort();
    await Promise.allSettled([...this.#pendingRequests, this.#pollLoop.done]);
    await Promise.all([...this.#watchers.values()].map((watcher) => watcher.stop()));
  }
}
