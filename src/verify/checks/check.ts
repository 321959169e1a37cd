import type { CheckResult } from '../../core/events.ts';
import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { CheckId } from '../../core/model/checks.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { Action } from '../actions/action.ts';
import type { TimingFailure } from '../analysis/stalls.ts';
import type { Traffic } from '../analysis/traffic.ts';
import type { ActionResult, Recording } from '../recording/recording.ts';

declare const hasWarningId: unique symbol;

/** Only `markUnprotected` makes this verdict, so that every warning has a row in `WARNINGS`. */
export type WarningVerdict = 'warning' & { readonly [hasWarningId]: true };

/** What the recording shows about one check. */
export interface Evaluation
  extends Partial<
    Pick<
      CheckResult,
      | 'about'
      | 'change'
      | 'fault'
      | 'facts'
      | 'warning'
      | 'gap'
      | 'hint'
      | 'value'
      | 'reproduce'
      | 'evidence'
      | 'metrics'
      | 'series'
      | 'frames'
      | 'stalled'
      | 'untested'
    >
  > {
  /** The verdict if the recording ended here. `passed` needs positive evidence that covers the whole time window. */
  readonly verdict: 'passed' | 'failed' | 'inconclusive' | WarningVerdict | 'measured';
  readonly actual: string;
  /** Set if recording for longer cannot turn the verdict into a pass. */
  readonly final?: boolean;
  /** Set if the failure is that something was late or timed out. Only such a failure can be caused by a stall. */
  readonly timing?: TimingFailure | undefined;
  /** Set if the failure only repeats what these checks would show. If one of them failed, the check is blocked. */
  readonly explainedBy?: readonly Prerequisite[];
}

/**
 * Refers to the latest result of another check in the run. Its dependents are blocked if it failed, even if a stall
 * explains that, or if it was blocked itself.
 */
export interface Prerequisite extends Pick<CheckExpectation, 'id' | 'subject'> {
  /** Set if an inconclusive result blocks them too. */
  readonly mustPass?: true;
}

export interface Check extends CheckExpectation {
  readonly requires?: readonly Prerequisite[];
  /**
   * How long the runner keeps recording, after the actions of the stage, while the check does not pass. Defaults to 0.
   * This is not a limit: `evaluate` evaluates time limits by recorded timestamps.
   */
  readonly waitMs?: number;
  /**
   * A pure function of the lab and the recording.
   * @throws ObservationError if evidence is missing, which makes the check inconclusive.
   */
  readonly evaluate: (recording: Recording) => Evaluation;
  /** Set if it combines the same check of many alike services. They are evaluated in its place. See `combineAlikeChecks`. */
  readonly members?: readonly Check[];
}

/**
 * A part of a step. The runner performs the actions in order, then records until all checks are decided at the same
 * moment.
 */
export interface Stage {
  /** Completes "waiting for ..." in the progress display. */
  readonly waitingFor?: string;
  /** If one of these failed, the actions do not run and the checks are blocked. */
  readonly requires?: readonly Prerequisite[];
  /** Set if the checks count packets, connections or turns of a scheduler, which the probes would disturb. */
  readonly pausesProbes?: boolean;
  /** Set if a step that is repeated needs the stage only once. */
  readonly isFirstRunOnly?: boolean;
  /** Set for the last stage before a fault. The earlier ones may have found services that do not work. */
  readonly precedesFault?: boolean;
  /** Set if the actions do not depend on each other, so that many can run at once. */
  readonly isConcurrent?: boolean;
  readonly actions?: readonly Action[];
  readonly checks?: readonly Check[];
}

export function passIf(condition: boolean): 'passed' | 'failed' {
  return condition ? 'passed' : 'failed';
}

/** Plans a stage that performs one action, and checks its latest result. */
export function planCheck<T>(
  action: Action<T>,
  check: Omit<Check, 'evaluate'>,
  evaluate: (result: ActionResult<T>, recording: Recording) => Evaluation,
): Stage {
  return { actions: [action], checks: [{ ...check, evaluate: (r) => evaluate(r.result(action), r) }] };
}

export type GetTraffic = (recording: Recording) => Traffic;

/** Defines a check of completed batches of requests. */
export function defineTrafficCheck(
  id: CheckId,
  service: VirtualService,
  expected: string,
  traffic: GetTraffic,
  evaluate: (traffic: Traffic) => Evaluation,
): Check {
  const evaluateServed = (sent: Traffic): Evaluation =>
    sent.servers.some((server) => service.realServers.some((r) => r.node === server.node))
      ? evaluate(sent)
      : { verdict: 'measured', actual: 'none of the real servers is in service' };
  return { id, subject: service.name, expected, evaluate: (recording) => evaluateServed(traffic(recording)) };
}

/** Adds prerequisites to stages or checks. */
export function withPrerequisites<T extends Stage | Check>(
  required: readonly Prerequisite[],
  items: readonly T[],
): T[] {
  return items.map((item) => ({ ...item, requires: [...required, ...(item.requires ?? [])] }));
}

/** Pauses the probes during these stages. */
export function withProbesPaused(stages: readonly Stage[]): readonly Stage[] {
  return stages.map((stage) => ({ ...stage, pausesProbes: true }));
}

/** Returns one stage with the actions and checks of several, which must have no prerequisites of their own. */
export function mergeStages(stages: readonly Stage[]): Stage {
  return {
    actions: [...new Set(stages.flatMap(({ actions = [] }) => actions))],
    checks: stages.flatMap(({ checks = [] }) => checks),
  };
}

/** What a later check needs to know about an earlier one. */
export type PriorResult = Pick<
  CheckResult,
  'id' | 'subject' | 'verdict' | 'actual' | 'stalled' | 'confounder' | 'unpassedServices'
>;

/** An evaluation after prerequisites have been applied. */
export interface Outcome extends Omit<Evaluation, 'verdict' | 'explainedBy'>, PriorResult, CheckExpectation {}
