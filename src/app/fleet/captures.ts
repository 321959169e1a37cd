import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';
import { copyRestricted } from '../../core/util/permissions.ts';
import { CAPTURES_MOUNT_PATH } from '../../runtime/engine/swarm.ts';
import { buildStoreEnvironment, type EnvironmentVariables, S3Store } from './s3-store.ts';

/**
 * Where tasks save full packet captures: a volume on each machine, or an object store described by environment
 * variables.
 */
export interface CaptureStorageOptions {
  readonly volume?: string | undefined;
  readonly store?: Readonly<Record<string, string>>;
}

/**
 * Interprets `target` as an object store URL or a volume name.
 * @throws Failure if the store is misconfigured.
 */
export function resolveCaptureStorage(target: string | undefined, job: string): CaptureStorageOptions {
  const store = target === undefined ? undefined : buildStoreEnvironment(target, job);
  return store ? { store } : { volume: target };
}

/** Time allowed for saving all of a lab's captures. */
const SAVE_TIMEOUT_MS = 300_000;

/** A destination for full packet captures. */
export interface CaptureDestination {
  /** Describes where a lab's captures are saved. */
  readonly describe: (lab: string) => string;
  /**
   * Saves one file.
   * @throws Failure if it cannot be saved.
   */
  readonly save: (folder: string, name: string, lab: string, signal: AbortSignal) => Promise<void>;
}

/**
 * Returns the S3-compatible store or local folder specified by LAB_CAPTURES, if set. LAB_STORE may point to a JSON file
 * that supplies the variables instead.
 * @throws Failure if the store is misconfigured.
 */
export function getCaptureDestination(taskEnv: EnvironmentVariables, machine: string): CaptureDestination | undefined {
  const file = taskEnv['LAB_STORE'];
  const env = file ? (JSON.parse(readFileSync(file, 'utf8')) as EnvironmentVariables) : taskEnv;
  const target = env['LAB_CAPTURES'];
  if (!target) return undefined;
  const store = S3Store.fromUri(target, env);
  if (store)
    return {
      describe: (lab) => store.getUri(lab),
      save: (folder, name, lab, signal) => store.put(join(folder, name), [lab, name], signal),
    };
  const volume = env['LAB_VOLUME'];
  return {
    describe: (lab) => {
      const path = join(target, lab);
      return volume
        ? `${relative(CAPTURES_MOUNT_PATH, path)} in volume ${volume} on ${machine}`
        : `${path} on ${machine}`;
    },
    save: async (folder, name, lab) => {
      try {
        mkdirSync(join(target, lab), { recursive: true });
        copyRestricted(join(folder, name), join(target, lab, name));
      } catch (error) {
        throw new Failure('captures-folder', { reason: (error as Error).message });
      }
    },
  };
}

/** The outcome of saving a lab's captures, with a message for the user. */
export interface CaptureSaveResult {
  readonly text: string;
  readonly failed: boolean;
}

/**
 * Saves the captures found in a report folder, or returns undefined if there are none. A failure is reported but does
 * not affect the verdict.
 */
export async function saveFullCaptures(
  folder: string,
  lab: string,
  destination: CaptureDestination,
  signal: AbortSignal,
  timeoutMs = SAVE_TIMEOUT_MS,
): Promise<CaptureSaveResult | undefined> {
  const names = readdirSync(folder).filter((name) => name.endsWith('.pcap'));
  if (names.length === 0) return undefined;
  const deadline = AbortSignal.any([signal, realClock.createTimeoutSignal(timeoutMs)]);
  try {
    for (const name of names) await destination.save(folder, name, lab, deadline);
    return { text: `full captures of ${lab}: ${destination.describe(lab)}`, failed: false };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const hint = error.hint === undefined ? '' : `; ${error.hint}`;
    return { text: `could not save the full captures of ${lab}: ${error.message}${hint}`, failed: true };
  }
}
