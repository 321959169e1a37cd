import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { CAPTURES } from '../engine/swarm.ts';
import { Failure } from '../failure.ts';
import { copyRestricted } from '../permissions.ts';
import { type Environment, Store, storeEnvironment } from './store.ts';

/** Where tasks keep whole captures: in a volume of each machine, or in a store, with the environment that leads to it. */
export interface Captures {
  readonly volume?: string | undefined;
  readonly store?: Readonly<Record<string, string>>;
}

/**
 * Returns where the tasks of a job keep whole captures, as `where` says: an address of a store, or a volume. Throws a usage
 * failure if the store cannot be used like this.
 */
export function capturesOn(where: string | undefined, job: string): Captures {
  const store = where === undefined ? undefined : storeEnvironment(where, job);
  return store ? { store } : { volume: where };
}

/** Milliseconds in which the captures of a lab are kept. */
const KEEP_MS = 300_000;

/** Where a task keeps whole captures. */
export interface Place {
  /** Returns where those of a lab are, in words. */
  readonly of: (lab: string) => string;
  /** Keeps a file of a folder there. Throws a Failure if it is refused. */
  readonly keep: (folder: string, name: string, lab: string, signal: AbortSignal) => Promise<void>;
}

/**
 * Returns the place that LAB_CAPTURES names, an S3-compatible store or a folder of this machine; undefined if it is not set.
 * LAB_STORE is a file that has the variables for a store, as JSON. Throws a usage failure if they name a store in a wrong way.
 */
export function placeIn(given: Environment, machine: string): Place | undefined {
  const file = given['LAB_STORE'];
  const env = file ? (JSON.parse(readFileSync(file, 'utf8')) as Environment) : given;
  const where = env['LAB_CAPTURES'];
  if (!where) return undefined;
  const store = Store.named(where, env);
  if (store)
    return {
      of: (lab) => store.addressOf(lab),
      keep: (folder, name, lab, signal) => store.put(join(folder, name), [lab, name], signal),
    };
  const volume = env['LAB_VOLUME'];
  return {
    of: (lab) => {
      const path = join(where, lab);
      return volume ? `${relative(CAPTURES, path)} in volume ${volume} of ${machine}` : `${path} on ${machine}`;
    },
    keep: async (folder, name, lab) => {
      try {
        mkdirSync(join(where, lab), { recursive: true });
        copyRestricted(join(folder, name), join(where, lab, name));
      } catch (error) {
        throw new Failure('captures-folder', { why: (error as Error).message });
      }
    },
  };
}

/** What became of the captures of a lab, in words. */
export interface Kept {
  readonly text: string;
  readonly refused: boolean;
}

/**
 * Keeps the whole captures in a report’s folder. A place that refuses them is told, and changes no verdict. Returns undefined if
 * there are none. `within`: milliseconds.
 */
export async function keepCaptures(
  folder: string,
  lab: string,
  place: Place,
  signal: AbortSignal,
  within = KEEP_MS,
): Promise<Kept | undefined> {
  const names = readdirSync(folder).filter((name) => name.endsWith('.pcap'));
  if (names.length === 0) return undefined;
  const until = AbortSignal.any([signal, AbortSignal.timeout(within)]);
  try {
    for (const name of names) await place.keep(folder, name, lab, until);
    return { text: `whole captures of ${lab}: ${place.of(lab)}`, refused: false };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    const hint = error.hint === undefined ? '' : `; ${error.hint}`;
    return { text: `whole captures of ${lab} are not kept: ${error.message}${hint}`, refused: true };
  }
}
