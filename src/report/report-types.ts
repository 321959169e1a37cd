import type { CheckResult, Counts, Verdict } from '../events.ts';
import type { Ending } from '../failure-kinds.ts';

/** A test run, for programs: results.json. */
export interface Report {
  readonly lab: string;
  readonly file: string;
  readonly source: string;
  readonly started: string;
  readonly ms: number;
  /** Whether the run was ended before its scenario was complete. */
  readonly interrupted: boolean;
  /** Why the run ended early, if it was not interrupted. */
  readonly error?: string;
  /** With `error`: whether the lab failed (its nodes did not come up), or the machine could not run it. */
  readonly errorKind?: Ending;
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
    /** On a director: its load balancer, in words; absent if the director did not answer. */
    readonly driver?: string;
  }[];
  readonly software: readonly string[];
  readonly counts: Counts;
  readonly results: readonly CheckResult[];
  /** What earlier runs could not judge because nodes were stalled, one text per run (`lab test --again`). */
  readonly retryReasons: readonly string[];
  /** The combination of a matrix with which the lab was tested, in words (`lab test --matrix`). */
  readonly cell?: string;
  /** The number of the run, from 1, if the lab is tested several times (`lab test --repeat`). */
  readonly run?: number;
  /** What became of the lab in this run and those before it, if it is tested several times. */
  readonly history?: History;
  /** Changes in a lab that stays which the run could not undo, each with the reason: `lab heal` undoes them. */
  readonly cleanupFailures: readonly string[];
}

/** How one run of a lab ended: the worst of its checks, or `error` if it ended early. */
export type RunVerdict = 'passed' | 'failed' | 'inconclusive' | 'error';

/** A check whose verdict was not the same in every run. */
export interface Unsteady {
  /** Its ID and subject, and the step that reports it. */
  readonly check: string;
  readonly step: string;
  /** One for each run; null in a run that ended before the check. */
  readonly verdicts: readonly (Verdict | null)[];
}

/** What became of a lab that was tested several times. */
export interface History {
  /** How each run ended, the first one first. */
  readonly runs: readonly RunVerdict[];
  /** Whether the lab passed in one run and failed in another. */
  readonly flaky: boolean;
  readonly unstableChecks: readonly Unsteady[];
}
