import { createReadStream, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { pack } from 'tar-stream';
import { Failure, INTERRUPTED } from '../../core/errors/failure.ts';
import type { Event } from '../../core/events.ts';
import { DEFAULT_BOOT_TIMEOUT_MS } from '../../core/model/node.ts';
import { getCopyMode } from '../../core/util/safe-files.ts';
import { requireRunningLab } from '../../deploy/observe.ts';
import { toCheckViewModel } from '../../report/page/lab-page.ts';
import { writeHtml } from '../../report/page/write.ts';
import { formatCounts } from '../../report/terminal/format.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { findUntestedFailure } from '../../verify/results/history.ts';
import { testLab } from '../../verify/scenario/test-lab.ts';
import { reloadRunningLab } from '../library/update-lab.ts';
import type { TestView } from './messages.ts';

/** A scenario test started from the UI. Calls `onUpdate` whenever a check starts or finishes. */
export class LabTest {
  view: TestView = { isRunning: true, step: 'starting', checks: [] };
  readonly #abortController = new AbortController();
  readonly #onUpdate: (view: TestView) => void;
  #folder: string | undefined;

  constructor(onUpdate: (view: TestView) => void) {
    this.#onUpdate = onUpdate;
  }

  /** Undefined until the report is complete. */
  get reportFolder(): string | undefined {
    return this.view.hasReport ? this.#folder : undefined;
  }

  removeReport(): void {
    if (this.#folder !== undefined) rmSync(this.#folder, { recursive: true, force: true });
  }

  /** Tests a running lab and returns a summary. The lab keeps running, and the test's changes are always undone. */
  async run(engine: Engine, name: string): Promise<string> {
    let outcome: string;
    let hasReport = false;
    try {
      const running = await requireRunningLab(engine, name);
      const notes: string[] = [];
      const lab = reloadRunningLab(running.lab, (event) => event.type === 'note' && notes.push(event.text));
      const folder = mkdtempSync(join(tmpdir(), 'lvslab-ui-'));
      this.#folder = folder;
      const settings = { alreadyRunning: true, keep: true, bail: false, bootTimeoutMs: DEFAULT_BOOT_TIMEOUT_MS };
      const run = { ...settings, lab, argument: name, report: folder };
      const { signal } = this.#abortController;
      const { report, failure } = await testLab(engine, run, (event) => this.#handleEvent(event), signal);
      this.view = { ...this.view, diagnoses: report.diagnoses };
      const counts = findUntestedFailure(report)?.message ?? formatCounts(report.counts);
      const reason = signal.aborted ? ' by request' : `: ${(failure as Error | undefined)?.message}`;
      if (failure !== undefined) notes.push(`ended early${reason}`);
      outcome = [counts, ...notes].join('; ');
      writeHtml(folder);
      hasReport = true;
    } catch (error) {
      outcome = error instanceof Failure && error.hint ? `${error.message}; ${error.hint}` : (error as Error).message;
    }
    this.#update({ isRunning: false, step: '', outcome, hasReport });
    return outcome;
  }

  /** Aborts the test and undoes its changes. */
  stop(): void {
    this.#abortController.abort(INTERRUPTED);
  }

  #handleEvent(event: Event): void {
    if (event.type === 'step') this.#update({ step: event.title });
    if (event.type === 'checking') this.#update({ step: `${event.id} ${event.subject}` });
    if (event.type === 'wait') this.#update({ step: event.text });
    const { checks } = this.view;
    if (event.type === 'check')
      this.#update({ checks: [...checks, toCheckViewModel(String(checks.length), event.result)] });
  }

  #update(changes: Partial<TestView>): void {
    this.view = { ...this.view, ...changes };
    this.#onUpdate(this.view);
  }
}

/** Streams a folder's files (not its subfolders) as a .tar.gz with the top-level folder `name`. */
export function createTarball(folder: string, name: string): Readable {
  const tar = pack();
  const addFiles = async () => {
    for (const file of readdirSync(folder, { withFileTypes: true }).filter((e) => e.isFile())) {
      const path = join(folder, file.name);
      const { size, mtime, mode } = statSync(path);
      const header = { name: `${name}/${file.name}`, size, mtime, mode: getCopyMode(mode) };
      await pipeline(createReadStream(path), tar.entry(header));
    }
    tar.finalize();
  };
  addFiles().catch((error: Error) => tar.destroy(error));
  const gzip = createGzip();
  pipeline(tar, gzip).catch((error: Error) => gzip.destroy(error));
  return gzip;
}
