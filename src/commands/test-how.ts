import { Failure } from '../failure.ts';
import { isPath } from '../lab/read.ts';
import { type LabOptions, loadLab } from '../library/load-lab.ts';
import type { Lab } from '../model/lab.ts';
import type { DriverChoice } from '../model/words.ts';
import { upCommand } from '../plan/broken.ts';
import { takeTurn } from '../plan/hold.ts';
import { grepLab } from '../scenario/grep.ts';
import { hasFailed, type Repeats, type Stop } from '../scenario/repeat.ts';
import type { Axis } from './matrix.ts';
import type { ENGINES, Place } from './on.places.ts';
import type { Selection, Wanted } from './select.ts';
import type { Session } from './session.ts';

export interface TestOptions extends Omit<LabOptions, 'driver'>, Selection {
  readonly driver?: DriverChoice;
  readonly json?: boolean;
  /** Whether a terminal shows checks that passed in full. */
  readonly verbose?: boolean;
  readonly report?: string;
  readonly keep?: boolean;
  /** Whether a lab's test ends after the first step with a failed check. */
  readonly bail?: boolean;
  readonly timeout: number;
  readonly all?: boolean;
  /** How many times a lab is re-run if a check was inconclusive because a node was stalled. */
  readonly retries?: number;
  /** How many labs run at once; if absent, as many as CPUs and memory allow. */
  readonly jobs?: number;
  /** The file to which a summary in Markdown is appended. */
  readonly summary?: string;
  /** What differs between the combinations with which each lab is tested. */
  readonly matrix?: readonly Axis[];
  /** Where labs are tested; on this engine if absent. */
  readonly on?: Place;
  /** With Kubernetes: whose engine a task uses. */
  readonly engine?: (typeof ENGINES)[number];
  /** Whether the objects of --on kubernetes are printed only. */
  readonly dryRun?: boolean;
  /** The job of --on swarm or --on kubernetes to be taken up. */
  readonly attach?: string;
  /** Where tasks on other machines keep whole captures: a volume, or the address of a store. */
  readonly captures?: string;
  /** How often each lab is tested. */
  readonly repeat?: number;
  /** Whether the first run of a lab that fails is its last. */
  readonly untilFailure?: boolean;
  /** Whether nothing else starts after a lab that failed. */
  readonly failFast?: boolean;
}

/** Returns how often each lab is tested. */
export function repeatsOf({ repeat, untilFailure, retries }: TestOptions): Repeats {
  return {
    times: repeat ?? (untilFailure ? Number.POSITIVE_INFINITY : 1),
    untilFailure: untilFailure ?? false,
    again: retries ?? 0,
  };
}

/** Returns what ends a test early: with --fail-fast, nothing starts any more after a run that failed. */
export function stopOf({ failFast }: TestOptions): Stop {
  let failed = false;
  return {
    ended: (tested) => {
      failed ||= hasFailed(tested);
    },
    enough: () => failed && (failFast ?? false),
  };
}

/** Returns the lab to be tested, with the steps that are to run. */
export async function chosen(
  session: Session,
  wanted: Wanted,
  { grep }: TestOptions,
): Promise<{ lab: Lab; runs: boolean }> {
  const found = await findLab(session, wanted.argument, { ...wanted, advises: true });
  const lab = grep ? grepLab(found.lab, grep) : found.lab;
  if (!lab) throw new Failure('nothing-matches', { pattern: grep?.source ?? '', labs: 1 });
  return { ...found, lab };
}

/** What is chosen when a lab starts, with its flag. */
const STARTING = [
  ['kernel', '--kernel'],
  ['driver', '--driver'],
  ['dpvsPorts', '--dpvs-ports'],
  ['dpvs', '--dpvs'],
  ['keepalived', '--keepalived'],
  ['qemu', '--qemu'],
  ['frr', '--frr'],
] as const satisfies readonly (readonly [keyof LabOptions, string])[];

/** Returns the lab that an argument names: one that runs under that name, else the file's, with advice if asked for. */
export async function findLab(
  { engine, emit, signal }: Session,
  argument: string,
  options: LabOptions & { readonly timeout: number; readonly advises?: boolean },
): Promise<{ lab: Lab; runs: boolean }> {
  const name = options.name ?? (isPath(argument) ? loadLab(argument, options).name : argument);
  const { running, unfinished, hold } = await takeTurn(engine, name, { emit, signal, within: options.timeout });
  hold?.release();
  if (!running.lab || !running.fabric?.running) return { lab: loadLab(argument, options, options), runs: false };
  const ended = running.lab.nodes
    .filter((n) => !running.nodes.get(n.name)?.running || unfinished.includes(n.name))
    .map((n) => n.name);
  if (unfinished === 'all') return { lab: loadLab(argument, options, options), runs: false };
  if (ended.length > 0) throw new Failure('nodes-not-running', { lab: name, nodes: ended, up: upCommand(running) });
  const late = STARTING.filter(([key]) => options[key] !== undefined).map(([, flag]) => flag);
  if (late.length > 0)
    emit({
      type: 'note',
      text: `${name} runs already, and ${late.join(' and ')} counts when a lab starts: \`lab down ${name}\` first, or start a copy with --name`,
    });
  return { lab: running.lab, runs: true };
}
