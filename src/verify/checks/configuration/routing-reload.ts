import { reloadsRoutingDaemon } from '../../../cluster/faults/definitions.ts';
import type { Action } from '../../actions/action.ts';
import { createInjectAction } from '../../actions/faults.ts';
import { createRewritesAction } from '../../actions/programs.ts';
import { findWithdrawal } from '../../analysis/transitions.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';

/**
 * Checks that no router loses a route when a routing daemon is reloaded, even if no request happens to be lost.
 * @returns The actions that precede the reload, and the checks that follow it.
 */
export function planRoutingReload(phase: Phase): {
  readonly actions: readonly Action[];
  readonly checks: readonly Check[];
} {
  if (!reloadsRoutingDaemon(phase.fault) || phase.heals) return { actions: [], checks: [] };
  const { node, program = '' } = phase.fault;
  const readRewrites = createRewritesAction({ node, program });
  const evaluate = (recording: Recording): Evaluation => {
    const { startUs, value } = recording.result(createInjectAction(phase.fault));
    const withdrawal = findWithdrawal(recording, startUs);
    const rewrites = recording.result(readRewrites).value;
    if (withdrawal) return { verdict: 'failed', actual: [withdrawal.text, ...rewrites].join('; ') };
    const actual = 'no route is withdrawn';
    if (value.problem === undefined) return { verdict: 'passed', actual };
    const warning = { id: 'routing-reload-error', error: value.problem, rewrites } as const;
    return markUnprotected({ verdict: 'failed', actual }, warning, phase);
  };
  const check = { id: 'fault.routes', subject: node, expected: 'the reload withdraws no route', evaluate } as const;
  return { actions: [readRewrites], checks: [check] };
}
