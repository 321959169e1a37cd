import { dirname, isAbsolute, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { findLabFile } from '../../../config/read.ts';
import { Failure, INTERRUPTED } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { createSharedController } from '../../../core/util/abort.ts';
import { realClock } from '../../../core/util/clock.ts';
import { attempt, listFolder, recordAccesses, statPath } from '../../../core/util/safe-read.ts';
import { takeDown } from '../../../deploy/lifecycle.ts';
import { requireSavedWork } from '../../../deploy/machines/unsaved.ts';
import { inspectDeployment } from '../../../deploy/observe.ts';
import { waitForFirstResponses } from '../../../verify/actions/first-response.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { startOrUpdateLab, withRunningOverrides } from '../../library/update-lab.ts';
import type { TestTarget } from '../select.ts';
import type { CommandSession } from '../session.ts';
import type { TestCommandOptions } from './test-options.ts';

/** Polling also works with editors that replace files, and on network file systems. */
const POLL_INTERVAL_MS = 200;

/**
 * `lab test --watch`: applies a lab's files and tests it, and starts over whenever one of them is saved. Runs until it is
 * interrupted, then removes the lab if it started it.
 * @param test Tests the running lab and prints the results.
 */
export async function watchLab(
  session: CommandSession,
  target: TestTarget,
  { timeout, keep }: TestCommandOptions,
  test: (session: CommandSession) => Promise<unknown>,
): Promise<never> {
  const { engine, emit, note, signal } = session;
  const { argument } = target;
  const labFile = resolve(findLabFile(argument));
  /** The name of each lab that this command created, by the ID of its fabric. */
  const created = new Map<string, string>();
  const report = (error: unknown) => {
    if (!(error instanceof Failure) || signal.aborted) throw error;
    if (error.kind !== 'interrupted') note([error.message, error.hint ?? []].flat().join('\n'));
    return undefined;
  };
  const load = (overrides: LabOptions) => loadLab(argument, { ...overrides, ...target });
  const loadWithPaths = async () => {
    const { value, accesses } = recordAccesses(() => loadLab(argument, target, { printWarnings: true }));
    const lab = await withRunningOverrides(engine, value, load);
    const localBuilds = Object.values(lab.builds ?? {}).filter(isAbsolute);
    return { lab, paths: [...accesses.map(({ path }) => path), ...localBuilds] };
  };
  const applyAndTest = async (lab: Lab, saved: AbortSignal) => {
    // An edit is not interrupted by the next one, because its nodes would have to be recreated.
    const up = await startOrUpdateLab(engine, lab, { emit, signal, recreate: false, bootTimeoutMs: timeout });
    if (up.outcome === 'created') created.set(up.running.fabric.id, lab.name);
    try {
      if (up.hasElection) await waitForFirstResponses(engine, up.running, () => undefined, saved);
      await test({ ...session, signal: saved });
    } catch (error) {
      throw saved.aborted && !(error instanceof Failure) ? INTERRUPTED : error;
    }
  };
  const stopped = new AbortController();
  let paths = [labFile];
  try {
    for (;;) {
      const timesBeforeLoad = readChangeTimes(paths);
      const loaded = await loadWithPaths().catch(report);
      // An invalid lab does not say which files it needs.
      const names = loaded?.paths ?? [
        '.',
        ...listFolder(dirname(labFile), undefined).map(({ name }) => name),
        ...paths,
      ];
      paths = [...new Set([labFile, ...names.map((name) => resolve(dirname(labFile), name))])];
      const times = new Map([...readChangeTimes(paths)].map(([path, ms]) => [path, timesBeforeLoad.get(path) ?? ms]));
      const saved = watchFiles(times, AbortSignal.any([signal, stopped.signal]));
      if (loaded) await applyAndTest(loaded.lab, saved.signal).catch(report);
      if (!saved.signal.aborted) note(`watching ${labFile} and its files; press Ctrl-C to stop`);
      await saved.done;
      signal.throwIfAborted();
    }
  } finally {
    stopped.abort();
    for (const [fabric, name] of keep ? [] : created) {
      await requireSavedWork(engine, await inspectDeployment(engine, name));
      await takeDown(engine, name, emit, fabric);
    }
  }
}

/** A missing file has the time 0, and so has one that cannot be read, which loading the lab reports. */
function readChangeTimes(paths: readonly string[]): ReadonlyMap<string, number> {
  return new Map(paths.map((path) => [path, attempt(() => statPath(path))?.ctimeMs ?? 0]));
}

/** The returned signal aborts, and `done` resolves, when a file's time differs or `stop` aborts. */
function watchFiles(times: ReadonlyMap<string, number>, stop: AbortSignal) {
  const controller = createSharedController();
  const abort = () => controller.abort(INTERRUPTED);
  const hasChanged = () => !isDeepStrictEqual(readChangeTimes([...times.keys()]), times) || undefined;
  const done = realClock
    .pollUntil(hasChanged, { timeoutMs: Infinity, intervalMs: POLL_INTERVAL_MS, signal: stop })
    .then(abort, abort);
  return { signal: controller.signal, done };
}
