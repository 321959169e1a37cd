import type { FailureCategory } from '../../core/errors/failure-kinds.ts';
import type { CheckResult, Counts, Diagnosis, Verdict, VirtualTime } from '../../core/events.ts';
import type { Caveats } from '../../core/model/caveats.ts';

/** The machine-readable result of a test run (results.json). */
export interface Report {
  readonly lab: string;
  readonly file: string;
  readonly source: string;
  readonly started: string;
  readonly ms: number;
  /** Absent if the lab ran in real time. */
  readonly virtualTime?: VirtualTime;
  /** Whether the run was interrupted before the scenario finished. */
  readonly interrupted: boolean;
  /** Why the run ended early, if it was not interrupted. */
  readonly error?: string;
  /** Set with `error`: whether the lab failed to start or the host could not run it. */
  readonly errorKind?: FailureCategory;
  /** Why `lab test --all` left this lab out. Unlike an error, this does not affect the exit code. */
  readonly skipReason?: string;
  readonly engine: {
    readonly version: string;
    readonly apiVersion: string;
    readonly kernel: string;
    readonly address: string;
  };
  readonly nodes: readonly {
    readonly name: string;
    readonly kind: string;
    readonly kernel: string;
    readonly kernelVersion: string;
    /** A director's load balancer; absent if the director did not respond. */
    readonly driver?: string;
    /** The programs in its image as `NAME VERSION`, with any upgrades. */
    readonly software?: readonly string[];
  }[];
  readonly software: readonly string[];
  readonly counts: Counts;
  readonly results: readonly CheckResult[];
  /** The causes of a failed run, the most likely one first. */
  readonly diagnoses: readonly Diagnosis[];
  readonly caveats?: Caveats;
  /** One message per earlier attempt that was retried because a stall made it inconclusive. */
  readonly retryReasons: readonly string[];
  /** The reports of those attempts, if any. Their evidence is in the subfolders `attempt-1`, `attempt-2` and so on. */
  readonly attempts?: readonly Report[];
  /** The label of the matrix cell (`lab test --matrix`). */
  readonly cell?: string;
  /** The 1-based run number (`lab test --repeat`). */
  readonly run?: number;
  /** The outcomes of this and earlier runs, if the lab is tested repeatedly. */
  readonly history?: RunHistory;
  /** Changes that could not be undone in a lab that keeps running, with reasons. `lab heal` undoes them. */
  readonly cleanupFailures: readonly string[];
}

/**
 * The outcome of one run: its worst check verdict, `error` if it ended early, `untested` if it verified nothing, or
 * `skipped` if it has a `skipReason`.
 */
export type RunVerdict = 'passed' | 'failed' | 'inconclusive' | 'error' | 'untested' | 'skipped';

/** The verdicts of one check across runs. */
export interface CheckHistory {
  /** Its ID and subject, and the step that reports it. */
  readonly check: string;
  readonly step: string;
  /** One for each run; null in a run that ended before the check. */
  readonly verdicts: readonly (Verdict | null)[];
}

/** The outcomes of a lab that was tested several times. */
export interface RunHistory {
  /** In chronological order. */
  readonly runs: readonly RunVerdict[];
  /** Whether the lab passed in one run and failed in another. */
  readonly flaky: boolean;
  readonly unstableChecks: readonly CheckHistory[];
}
