import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { environmentError, Failure } from '../../core/errors/failure.ts';
import { encodePcap, PcapReader } from '../../core/net/pcap.ts';
import { realClock } from '../../core/util/clock.ts';
import { copyRestricted } from '../../core/util/safe-files.ts';
import { toExcerptName } from '../../report/page/frames.ts';
import { CAPTURES_MOUNT_PATH } from '../../runtime/engine/swarm.ts';
import type { Report } from '../../verify/results/history.ts';
import { MAX_ATTACHMENT_BYTES, packFile } from './protocol.ts';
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

/** Returns the variables that make a job's tasks save their captures in a volume, if there is one. */
export function buildVolumeEnvironment(volume: string | undefined, job: string): Readonly<Record<string, string>> {
  return volume === undefined ? {} : { LAB_CAPTURES: `${CAPTURES_MOUNT_PATH}/${job}`, LAB_VOLUME: volume };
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
    describe: (lab) =>
      volume
        ? `${relative(CAPTURES_MOUNT_PATH, join(target, lab))} in volume ${volume} on ${machine}`
        : `${join(target, lab)} on ${machine}`,
    save: async (folder, name, lab) => {
      try {
        mkdirSync(join(target, lab), { recursive: true });
        copyRestricted(join(folder, name), join(target, lab, name));
      } catch (error) {
        const { message } = error as Error;
        throw environmentError('captures-folder', `cannot use the capture folder: ${message}`, 'check LAB_CAPTURES');
      }
    },
  };
}

/**
 * Saves the captures found in a report folder, and returns a message for the user, or undefined if there are none. A failure
 * is reported but does not affect the verdict.
 */
export async function saveFullCaptures(
  folder: string,
  lab: string,
  destination: CaptureDestination,
  signal: AbortSignal,
  timeoutMs = SAVE_TIMEOUT_MS,
): Promise<{ readonly text: string; readonly failed: boolean } | undefined> {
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

/** Limit on the packed size of a task's files. Kubernetes rotates a container's log at 10 MiB by default. */
const MAX_PACKED_BYTES = 8 * 1024 * 1024;
const SENT_SEPARATELY = ['results.json', 'junit.xml', 'events.ndjson'];

/**
 * Packs the report files of all attempts, and lists those that do not fit. Captures have the lowest priority: one that
 * does not fit is reduced to the frames that checks refer to, which is enough for the HTML report but not for a replay.
 */
export function collectReportAttachments(folder: string, report: Report, maxPackedBytes = MAX_PACKED_BYTES) {
  const files = [report, ...(report.attempts ?? [])].flatMap((attempt, i) => {
    const prefix = i === 0 ? '' : `attempt-${i}/`;
    return readdirSync(join(folder, prefix), { withFileTypes: true })
      .filter((entry) => entry.isFile() && !SENT_SEPARATELY.includes(prefix + entry.name))
      .map(({ name }) => ({ attempt, name: prefix + name, isCapture: name.endsWith('.pcap') }));
  });
  const attachments: { readonly name: string; readonly gz: string }[] = [];
  const omitted: string[] = [];
  let remainingBytes = maxPackedBytes;
  const tryAttach = (name: string, bytes: Buffer) => {
    if (bytes.length > MAX_ATTACHMENT_BYTES) return false;
    const gz = packFile(bytes);
    if (gz.length > remainingBytes) return false;
    remainingBytes -= gz.length;
    attachments.push({ name, gz });
    return true;
  };
  for (const { attempt, name, isCapture } of files.sort((a, b) => Number(a.isCapture) - Number(b.isCapture))) {
    const bytes = readFileSync(join(folder, name));
    if (tryAttach(name, bytes)) continue;
    omitted.push(name);
    if (!isCapture) continue;
    const frames = attempt.results.flatMap((r) => r.frames ?? []).filter((f) => f.segment === basename(name, '.pcap'));
    tryAttach(toExcerptName(name), filterCaptureByTime(bytes, new Set(frames.map(({ timeUs }) => timeUs))));
  }
  return { attachments, omitted };
}

/** Returns a pcap containing only the frames with these timestamps. */
export function filterCaptureByTime(capture: Buffer, timesUs: ReadonlySet<number>): Buffer {
  if (capture.length === 0) return capture;
  return encodePcap(new PcapReader().push(capture).filter(({ timeUs }) => timesUs.has(timeUs)));
}
