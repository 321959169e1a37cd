import type { Budget } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, getPrimaryClient, getService } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { predictFailovers, predictWithdrawals } from '../../nodes/faults/failovers.ts';
import { createCutFault } from '../../nodes/faults/targets.ts';
import type { Action } from '../actions/action.ts';
import { createBondWaitAction, findLacpBonds } from '../actions/bonds.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { dependsOnClientAddress } from '../analysis/client-addresses.ts';
import {
  addBudgets,
  getLongerBudget,
  getPreemptionBudget,
  getRouteRecoveryBudget,
  SCHEDULING_MARGIN_MS,
} from '../prediction/budget.ts';
import { getOutageBudget, getServiceRecoveryBudget } from '../prediction/service-budget.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import { buildOutageCheck, buildUnreachableCheck } from './availability/outage.ts';
import { planRequestsCheck } from './availability/reachability.ts';
import { type Evaluation, type Stage, withPrerequisites } from './check.ts';
import { describeLostServer } from './fault-outage.ts';
import { planFailoverTransferCheck } from './forwarding/large-transfer.ts';

/** A bond stops using a dead link after three missed LACP messages, sent once a second. */
const BOND_FAILOVER: Budget = { ms: 3000, description: 'LACP timeout 3 × 1.00 s' };
/** Time allowed for a restored link to get carrier, negotiate with its peer and carry traffic. */
const LINK_RECOVERY: Budget = { ms: 6000, description: 'carrier and link negotiation' };

/**
 * Cuts links and checks that the service stays up or goes down, then restores them and checks that it recovers.
 * `survey` tests the other services in between.
 */
export function planCutChecks(
  lab: Lab,
  { node, links, expectsResponse, service: subject }: Step & { kind: 'cut' },
  survey: readonly Stage[] = [],
): readonly Stage[] {
  const service = getService(lab, subject);
  const cuts = links.map((link) => createCutFault(node, link));
  const failovers = cuts.flatMap((cut) => predictFailovers(lab, cut));
  const withdrawals = cuts.flatMap((cut) => predictWithdrawals(lab, cut));
  const observe = (
    changes: readonly Action<TimeRange>[],
    budgets: readonly Budget[],
    timers: readonly Budget[] = [],
  ) => {
    const settleMs = Math.max(...[...budgets, ...timers].map((budget) => budget.ms));
    const getWindow = (recording: Recording) => {
      const startUs = Math.min(...changes.map((change) => recording.result(change).value.startUs));
      const endUs = Math.max(...changes.map((change) => recording.result(change).value.endUs));
      return { startUs, settledUs: endUs + 1000 * settleMs, changeMs: (endUs - startUs) / 1000 };
    };
    const client = getPrimaryClient(lab, service).name;
    return { subject, service, client, budget: budgets.reduce(getLongerBudget), settleMs, getWindow };
  };

  const injections = cuts.map(createInjectAction);
  const whileCut = observe(injections, [
    BOND_FAILOVER,
    ...cuts.flatMap((cut) => getOutageBudget(lab, service, cut, failovers) ?? []),
  ]);
  const expected = `all connections fail, even after ${formatMs(whileCut.settleMs)}`;
  const cutCheck = expectsResponse
    ? buildOutageCheck({ ...whileCut, id: 'cut.responds' })
    : buildUnreachableCheck({ ...whileCut, id: 'cut.unreachable', expected });

  const requests = [
    ...(dependsOnClientAddress(lab, service) ? [planRequestsCheck(lab, service, 'failover.requests')] : []),
    ...planFailoverTransferCheck(lab, service, failovers),
  ];

  const heals = cuts.map(createHealAction);
  const recoveries = cuts.map((cut) =>
    addBudgets(expectsResponse ? undefined : getServiceRecoveryBudget(lab, service, cut), LINK_RECOVERY),
  );
  const failbacks = [...failovers.map(getPreemptionBudget), ...withdrawals.map(getRouteRecoveryBudget)];
  // A later step may cut the other link of a bond, so this one must be in use again.
  const bondWait = createBondWaitAction(getNode(lab, node), links, LINK_RECOVERY.ms + SCHEDULING_MARGIN_MS);
  const afterHeal = observe(heals, recoveries, failbacks);
  // LACP reports when a link is in use again. Without other timers, the rest of the budget would show nothing new.
  const endsWithLacp =
    expectsResponse && !failbacks[0] && links.every((link) => findLacpBonds(getNode(lab, node), [link])[0]);
  const getWindow = (recording: Recording) => ({
    ...afterHeal.getWindow(recording),
    deadPath: describeLostServer(recording, service, whileCut.getWindow(recording).startUs),
    ...(endsWithLacp && { settledUs: recording.result(bondWait).endUs }),
  });
  const restored = buildOutageCheck({ ...afterHeal, getWindow, id: 'cut.restored' });
  const evaluate = (recording: Recording): Evaluation => {
    const [bond] = recording.result(bondWait).value;
    return bond
      ? { verdict: 'failed', final: true, actual: `${bond} still has inactive members` }
      : restored.evaluate(recording);
  };
  return [
    { waitingFor: 'traffic to take another path', actions: injections, checks: [cutCheck] },
    ...(expectsResponse ? withPrerequisites([cutCheck], [...requests, ...survey]) : []),
    { waitingFor: 'the links to recover', actions: [...heals, bondWait], checks: [{ ...restored, evaluate }] },
  ];
}
