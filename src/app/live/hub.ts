import { setMaxListeners } from 'node:events';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { realClock } from '../../core/util/clock.ts';
import { describeDeploymentState, listDeployments } from '../../deploy/observe.ts';
import { PAGE_FILE } from '../../report/page/write.ts';
import type { ContainerEvent, Engine } from '../../runtime/engine/engine.ts';
import { type ActionContext, uiActions } from './actions.ts';
import { LiveCapture } from './capture.ts';
import { DOWNLOAD_PATH_PREFIX } from './guard.ts';
import type { LabFiles } from './lab-files.ts';
import { createTarball, LabTest } from './lab-test.ts';
import type { LogEntry, PageMessage } from './messages.ts';
import { parseUiRequest, type UiRequest } from './messages.ts';
import { WakeableTimer } from './poll.ts';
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

/** A connected browser page. */
export interface Viewer {
  readonly send: (message: PageMessage) => void;
}

export interface UiHubOptions {
  readonly engine: Engine;
  readonly signal: AbortSignal;
  readonly probe: boolean;
  readonly files: LabFiles;
  readonly load: (argument: string) => Lab;
}

/** State shared by all connected pages: one watcher per viewed lab, and the running tests. */
export class UiHub {
  readonly #options: UiHubOptions;
  /** Each open page, and the lab that it watches. */
  readonly #viewers = new Map<Viewer, string | undefined>();
  readonly #watchers = new Map<string, LabWatcher>();
  readonly #captures = new Map<Viewer, LiveCapture>();
  readonly #shells = new Map<Viewer, ShellSessions>();
  readonly #tests = new Map<string, LabTest>();
  readonly #startingLabs = new Set<string>();
  readonly #pendingRequests = new Set<Promise<unknown>>();
  #labs: Extract<PageMessage, { type: 'labs' }> | undefined;
  readonly #abortController = new AbortController();
  readonly #polling: Promise<void>;
  readonly #pollTimer = new WakeableTimer();
  #isSubscribed = false;

  constructor(options: UiHubOptions) {
    this.#options = options;
    setMaxListeners(0, this.#abortController.signal);
    this.#polling = this.#pollLabs();
  }

  /** Registers a page and sends it the list of labs, followed by updates. */
  join(viewer: Viewer): void {
    this.#viewers.set(viewer, undefined);
    this.#shells.set(viewer, new ShellSessions(this.#options.engine, viewer.send));
    if (this.#labs) viewer.send(this.#labs);
    this.#pollTimer.wake();
  }

  leave(viewer: Viewer): void {
    const lab = this.#viewers.get(viewer);
    this.#viewers.delete(viewer);
    void this.#unwatch(lab);
    void Promise.allSettled([this.#captures.get(viewer)?.stop()]);
    this.#captures.delete(viewer);
    void this.#shells.get(viewer)?.close();
    this.#shells.delete(viewer);
  }

  /** Opens a connected page's latest capture, or a lab's latest test report, by URL path. */
  openDownload(path: string): Readable | undefined {
    const [kind, name = '', file = ''] = path.slice(DOWNLOAD_PATH_PREFIX.length).split('/');
    if (kind === 'capture') {
      const capture = [...this.#captures.values()].find((c) => c.id === name);
      return capture && Readable.from([capture.pcap]);
    }
    const folder = kind === 'report' ? this.#tests.get(name)?.reportFolder : undefined;
    if (folder === undefined) return undefined;
    return file === PAGE_FILE ? createReadStream(join(folder, PAGE_FILE)) : createTarball(folder, name);
  }

  /** Handles a request from a page and sends the result. */
  async handleMessage(viewer: Viewer, text: string): Promise<void> {
    const parsed = parseUiRequest(text);
    if (!parsed.ok) return viewer.send({ type: 'done', id: -1, ok: false, text: `invalid request: ${parsed.error}` });
    const { value: request } = parsed;
    if ('shell' in request) return this.#shells.get(viewer)?.handleRequest(request);
    const handling = this.#respond(viewer, request);
    this.#pendingRequests.add(handling);
    await handling;
    this.#pendingRequests.delete(handling);
  }

  async #respond(viewer: Viewer, request: UiRequest): Promise<void> {
    const { id, lab, type } = request;
    if (!UNLOGGED_REQUESTS.includes(type)) this.#watchers.get(lab)?.markBusy();
    const result = await this.#dispatch(viewer, request).then(
      (text) => ({ ok: true, text, note: text }),
      ({ message: text }: Error) => ({ ok: false, text, note: `${type}: ${text}` }),
    );
    viewer.send({ type: 'done', id, ok: result.ok, text: result.text });
    if (UNLOGGED_REQUESTS.includes(type)) return;
    this.#watchers.get(lab)?.log('info', result.note);
    this.#watchers.get(lab)?.pollNow();
    this.#pollTimer.wake();
  }

  async #dispatch(viewer: Viewer, request: UiRequest): Promise<string> {
    switch (request.type) {
      case 'watch':
        return this.#watch(viewer, request.lab);
      case 'test':
        return this.#runTest(request.lab);
      case 'capture':
        return this.#startCapture(viewer, request);
      case 'stop-capture':
        await this.#captures.get(viewer)?.stop();
        return 'capture stopped';
      case 'stop-test':
        this.#tests.get(request.lab)?.stop();
        return 'stopping the test';
      default: {
        const action = uiActions[request.type] as (request: UiRequest, context: ActionContext) => Promise<string>;
        return action(request, this.#createActionContext(viewer));
      }
    }
  }

  #createActionContext(viewer: Viewer): ActionContext {
    const { engine, signal, files, load } = this.#options;
    return {
      engine,
      signal,
      files,
      load,
      send: viewer.send,
      log: (lab: string, kind: LogEntry['kind'], text: string, timeUs?: number) =>
        this.#watchers.get(lab)?.log(kind, text, timeUs),
      withWatchPaused: (lab, work) => {
        this.#startingLabs.add(lab);
        return work().finally(() => this.#startingLabs.delete(lab));
      },
      addMarker: (lab, kind, text, timeUs) => this.#watchers.get(lab)?.addMarker(kind, text, timeUs),
    };
  }

  #watch(viewer: Viewer, lab: string): string {
    const previousLab = this.#viewers.get(viewer);
    this.#viewers.set(viewer, lab);
    if (previousLab !== lab) void this.#unwatch(previousLab);
    const watcher = this.#watchers.get(lab) ?? this.#createWatcher(lab);
    for (const message of watcher.getInitialMessages()) viewer.send(message);
    const test = this.#tests.get(lab);
    if (test) viewer.send({ type: 'test', lab, test: test.view });
    return '';
  }

  #createWatcher(lab: string): LabWatcher {
    const { engine, probe } = this.#options;
    const watcher = new LabWatcher(engine, lab, {
      probe,
      send: (message) => this.#broadcast(lab, message),
      isPaused: () => this.#startingLabs.has(lab),
    });
    this.#watchers.set(lab, watcher);
    watcher.testing = this.#tests.get(lab)?.view.isRunning ?? false;
    return watcher;
  }

  /** Stops a lab's watcher unless it has a viewer again within `LINGER_MS`. */
  async #unwatch(lab: string | undefined): Promise<void> {
    if (lab === undefined) return;
    const hasViewer = () => ([...this.#viewers.values()].includes(lab) ? true : undefined);
    const { signal } = this.#abortController;
    const keepWatching = await realClock
      .pollUntil(hasViewer, { timeoutMs: LINGER_MS, intervalMs: 250, signal })
      .catch(() => true); // `close` stops the watcher itself
    const watcher = this.#watchers.get(lab);
    if (keepWatching || !watcher) return;
    this.#watchers.delete(lab);
    await watcher.stop();
  }

  async #runTest(lab: string): Promise<string> {
    if (this.#tests.get(lab)?.view.isRunning) throw new Error(`a test of ${lab} is already running`);
    const test = new LabTest((view) => {
      this.#broadcast(lab, { type: 'test', lab, test: view });
      const watcher = this.#watchers.get(lab);
      if (watcher && !view.isRunning) watcher.testing = false;
    });
    this.#tests.get(lab)?.removeReport();
    this.#tests.set(lab, test);
    const watcher = this.#watchers.get(lab);
    if (watcher) watcher.testing = true;
    return `test of ${lab}: ${await test.run(this.#options.engine, lab)}`;
  }

  /** Starts a capture for a page, replacing its previous one. */
  async #startCapture(viewer: Viewer, request: Extract<UiRequest, { type: 'capture' }>): Promise<string> {
    const { lab, segment } = request;
    await this.#captures.get(viewer)?.stop();
    const capture = await LiveCapture.open(this.#options.engine, lab, request, ({ id, ...batch }) =>
      viewer.send({ type: 'packets', lab, ...batch, file: `${DOWNLOAD_PATH_PREFIX}capture/${id}` }),
    );
    if (this.#viewers.has(viewer)) this.#captures.set(viewer, capture);
    else await capture.stop();
    return `capturing on ${segment}`;
  }

  #broadcast(lab: string, message: PageMessage): void {
    for (const [viewer, watched] of this.#viewers) if (watched === lab) viewer.send(message);
  }

  /** Polls the list of labs while any page is connected. */
  async #pollLabs(): Promise<void> {
    const { engine, files } = this.#options;
    const { signal } = this.#abortController;
    while (!signal.aborted) {
      if (this.#viewers.size > 0) {
        void this.#subscribeToEngine();
        const { available } = files;
        const message = await listDeployments(engine).then(
          (all): PageMessage => ({
            type: 'labs',
            labs: all.map((r) => ({ name: r.name, state: describeDeploymentState(r) })),
            available,
          }),
          (error: Error): PageMessage => ({
            type: 'labs',
            labs: this.#labs?.labs ?? [],
            available,
            problem: error.message,
          }),
        );
        if (message.type === 'labs' && JSON.stringify(message) !== JSON.stringify(this.#labs)) {
          this.#labs = message;
          for (const viewer of this.#viewers.keys()) viewer.send(message);
        }
        await delay(MIN_POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined); // aborted by close()
      }
      await this.#pollTimer.wait(this.#isSubscribed ? SUBSCRIBED_POLL_INTERVAL_MS : POLL_INTERVAL_MS, signal);
    }
  }

  /** Triggers a poll whenever a lab container starts, exits or is removed. */
  async #subscribeToEngine(): Promise<void> {
    if (this.#isSubscribed) return;
    this.#isSubscribed = true;
    const onEvent = ({ kind }: ContainerEvent) => {
      if (kind !== 'command') this.#pollTimer.wake();
    };
    const startMs = performance.now();
    await this.#options.engine.watchEvents(LABEL.lab, onEvent, this.#abortController.signal).catch(() => undefined); // the next poll resubscribes
    this.#isSubscribed = false;
    if (performance.now() - startMs > POLL_INTERVAL_MS) this.#pollTimer.wake(); // lost the connection to the engine
  }

  /** Stops tests (undoing their changes), waits for pending requests, then stops all captures, shells and watchers. */
  async close(): Promise<void> {
    this.#abortController.abort();
    for (const test of this.#tests.values()) test.stop();
    await Promise.allSettled([...this.#pendingRequests, this.#polling]);
    await Promise.allSettled([...this.#captures.values()].map((capture) => capture.stop()));
    await Promise.allSettled([...this.#shells.values()].map((shells) => shells.close()));
    await Promise.all([...this.#watchers.values()].map((watcher) => watcher.stop()));
    for (const test of this.#tests.values()) test.removeReport();
  }
}
