import { setMaxListeners } from 'node:events';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { LABEL } from '../../core/model/docker-labels.ts';
import { describeDeploymentState, listDeployments } from '../../deploy/observe.ts';
import { PAGE_FILE } from '../../report/page/write.ts';
import type { ContainerEvent } from '../../runtime/engine/engine.ts';
import { type ActionContext, uiActions } from './actions.ts';
import { type LiveCapture, startLiveCapture } from './capture.ts';
import { DOWNLOAD_PATH_PREFIX } from './guard.ts';
import { createTarball, LabTest } from './lab-test.ts';
import { createSubscriber, Loop } from './loop.ts';
import { type PageMessage, parseUiRequest, type UiRequest } from './messages.ts';
import { ShellSessions } from './shells.ts';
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
const UNLOGGED_REQUESTS: readonly UiRequest['type'][] = ['watch', 'logs', 'capture', 'stop-capture', 'edit', 'check'];

/** The connection to a browser page. */
interface Viewer {
  readonly send: (message: PageMessage) => void;
}

/** What a page has open. */
interface ViewerState {
  readonly shells: ShellSessions;
  lab?: string;
  capture?: LiveCapture;
}

export interface UiHubOptions extends Pick<ActionContext, 'engine' | 'signal' | 'files'> {
  /** Whether to probe the labs that are being viewed. */
  readonly probe: boolean;
}

/** State shared by all connected pages: one watcher per viewed lab, and the running tests. */
export class UiHub {
  readonly #options: UiHubOptions;
  readonly #viewers = new Map<Viewer, ViewerState>();
  readonly #watchers = new Map<string, LabWatcher>();
  /** The timers that stop the watchers of labs that a viewer has left. */
  readonly #lingerTimers = new Map<string, NodeJS.Timeout>();
  readonly #tests = new Map<string, LabTest>();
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
    this.#viewers.set(viewer, { shells: new ShellSessions(this.#options.engine, viewer.send) });
    if (this.#labs) viewer.send(this.#labs);
    this.#pollLoop.wake();
  }

  leave(viewer: Viewer): void {
    const state = this.#viewers.get(viewer);
    this.#viewers.delete(viewer);
    this.#unwatch(state?.lab);
    if (state) void closeTools(state);
  }

  /** Opens a connected page's latest capture, or a lab's latest test report, by URL path. */
  openDownload(path: string): Readable | undefined {
    const capture = [...this.#viewers.values()].find(({ capture }) => capture?.file === path)?.capture;
    if (capture) return Readable.from([Buffer.concat(capture.chunks)]);
    const [kind, name = '', file = ''] = path.slice(DOWNLOAD_PATH_PREFIX.length).split('/');
    const folder = kind === 'report' ? this.#tests.get(name)?.reportFolder : undefined;
    if (folder === undefined) return undefined;
    return file === PAGE_FILE ? createReadStream(join(folder, PAGE_FILE)) : createTarball(folder, name);
  }

  /** Handles a request from a page and sends the result. */
  async handleMessage(viewer: Viewer, text: string): Promise<void> {
    const parsed = parseUiRequest(text);
    if (!parsed.ok) return viewer.send({ type: 'done', id: -1, ok: false, text: `invalid request: ${parsed.error}` });
    const { value: request } = parsed;
    const state = this.#viewers.get(viewer);
    if (!state) return;
    if ('shell' in request) return state.shells.handleRequest(request);
    const handling = this.#respond(viewer, state, request);
    this.#pendingRequests.add(handling);
    await handling;
    this.#pendingRequests.delete(handling);
  }

  async #respond(viewer: Viewer, state: ViewerState, request: UiRequest): Promise<void> {
    const { id, lab, type } = request;
    if (!UNLOGGED_REQUESTS.includes(type)) this.#watchers.get(lab)?.markBusy();
    const result = await this.#dispatch(viewer, state, request).then(
      (text) => ({ ok: true, text }),
      ({ message: text }: Error) => ({ ok: false, text }),
    );
    viewer.send({ type: 'done', id, ...result });
    if (UNLOGGED_REQUESTS.includes(type)) return;
    this.#watchers.get(lab)?.log('info', result.ok ? result.text : `${type}: ${result.text}`);
    this.#watchers.get(lab)?.pollNow();
    this.#pollLoop.wake();
  }

  async #dispatch(viewer: Viewer, state: ViewerState, request: UiRequest): Promise<string> {
    switch (request.type) {
      case 'watch':
        this.#unwatch(state.lab);
        state.lab = request.lab;
        for (const message of this.#watch(request.lab)) viewer.send(message);
        return '';
      case 'test':
        return this.#runTest(request.lab);
      case 'stop-test':
        this.#tests.get(request.lab)?.stop();
        return 'stopping the test';
      case 'capture':
        await state.capture?.stop();
        state.capture = await startLiveCapture(this.#options.engine, request, viewer.send);
        if (!this.#viewers.has(viewer)) await state.capture.stop();
        return `capturing on ${request.segment}`;
      case 'stop-capture':
        await state.capture?.stop();
        return 'capture stopped';
      default: {
        const action = uiActions[request.type] as (request: UiRequest, context: ActionContext) => Promise<string>;
        const shared = { watchers: this.#watchers, startingLabs: this.#startingLabs };
        return action(request, { ...this.#options, ...shared, send: viewer.send });
      }
    }
  }

  /** Starts a lab's watcher if needed. Returns the messages that bring a new viewer up to date. */
  #watch(lab: string): readonly PageMessage[] {
    const watcher =
      this.#watchers.get(lab) ??
      new LabWatcher(this.#options.engine, lab, {
        send: (message) => this.#broadcast(lab, message),
        isPaused: () => this.#startingLabs.has(lab),
        explainDisabledProbe: () => {
          if (!this.#options.probe) return 'probing is disabled (--no-probe)';
          return this.#tests.get(lab)?.view.isRunning ? 'probing is paused during the test' : undefined;
        },
      });
    this.#watchers.set(lab, watcher);
    const test = this.#tests.get(lab)?.view;
    return [...watcher.getInitialMessages(), ...(test ? [{ type: 'test', lab, test } as const] : [])];
  }

  /** Stops a lab's watcher after `LINGER_MS`, unless the lab has a viewer then. */
  #unwatch(lab: string | undefined): void {
    if (lab === undefined) return;
    const stop = () => {
      this.#lingerTimers.delete(lab);
      if ([...this.#viewers.values()].some((state) => state.lab === lab)) return;
      void this.#watchers.get(lab)?.stop();
      this.#watchers.delete(lab);
    };
    clearTimeout(this.#lingerTimers.get(lab));
    this.#lingerTimers.set(lab, setTimeout(stop, LINGER_MS).unref());
  }

  async #runTest(lab: string): Promise<string> {
    if (this.#tests.get(lab)?.view.isRunning) throw new Error(`a test of ${lab} is already running`);
    const test = new LabTest((view) => this.#broadcast(lab, { type: 'test', lab, test: view }));
    this.#tests.get(lab)?.removeReport();
    this.#tests.set(lab, test);
    this.#watchers.get(lab)?.pollNow(); // pauses the probe, whose packets the test would count
    return `test of ${lab}: ${await test.run(this.#options.engine, lab)}`;
  }

  #broadcast(lab: string, message: PageMessage): void {
    for (const [viewer, state] of this.#viewers) if (state.lab === lab) viewer.send(message);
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

  /** Stops tests (undoing their changes), waits for pending requests, then stops all captures, shells and watchers. */
  async close(): Promise<void> {
    this.#abortController.abort();
    for (const test of this.#tests.values()) test.stop();
    await Promise.allSettled([...this.#pendingRequests, this.#pollLoop.done]);
    await Promise.all([...this.#viewers.values()].map(closeTools));
    await Promise.all([...this.#watchers.values()].map((watcher) => watcher.stop()));
    for (const test of this.#tests.values()) test.removeReport();
  }
}

async function closeTools({ capture, shells }: ViewerState): Promise<void> {
  await Promise.allSettled([capture?.stop(), shells.close()]);
}
