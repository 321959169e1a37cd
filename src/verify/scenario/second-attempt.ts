// A run can show that the lab was planned on a wrong assumption. The test then starts again, with what the run has shown.

import { withServerPools } from '../../cluster/server-pools.ts';
import { MAX_LEARNED_NETWORKS, withLearnedNetworks, withRunningRules } from '../../config/read.ts';
import { isGuessedVip } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDomainVips, getRoutingDomains } from '../../core/model/lookup.ts';
import type { RunningRule } from '../../core/model/node.ts';
import { listAlikeServices } from '../../core/model/service-classes.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { createLearnedRoutesAction } from '../actions/routing.ts';
import { RUNNING_RULES_ACTION_NAME } from '../actions/running-rules.ts';
import { selectUnservedNetworks } from '../checks/redundancy/routes.ts';
import { loadRecording } from '../recording/saved-run.ts';
import type { Report } from '../results/history.ts';
import type { PlannedRun } from './plan-run.ts';
import { grepLab } from './select-steps.ts';

interface SecondAttempt {
  readonly lab: Lab;
  readonly reason: string;
}

/** Lists the items of the lists that these actions have returned in a saved run. */
function listActionItems<T>(folder: string, names: readonly string[]): readonly T[] {
  const entries = attempt(() => loadRecording(folder).entries) ?? [];
  return entries.flatMap((entry) =>
    entry.kind === 'action' && names.includes(entry.name) ? ((entry.value ?? []) as readonly T[]) : [],
  );
}

/** Lists the networks that the routers have learned in place of a VIP that the lab has guessed. */
function listAlternatives(lab: Lab, folder: string): readonly string[] {
  const domains = getRoutingDomains(lab);
  const vips = domains.flatMap((domain) => getDomainVips(lab, domain));
  if (vips.length === 0 || !vips.every((vip) => isGuessedVip(lab, vip))) return [];
  const names = domains.map((domain) => createLearnedRoutesAction(domain).name);
  const learned = listActionItems<string>(folder, names);
  if (vips.some((vip) => learned.some((network) => isInNetwork(vip, network)))) return [];
  return selectUnservedNetworks(lab, [...new Set(learned)]).slice(0, MAX_LEARNED_NETWORKS);
}

/** If the files name no VIP, the lab guesses one. Its router then shows what the directors really announce. */
function planWithLearnedNetworks({ lab, report }: PlannedRun): SecondAttempt | undefined {
  // What a proxy or a daemon was seen to serve holds only for the addresses that it had.
  if (lab.proxyObservations !== undefined || lab.daemonObservations !== undefined) return undefined;
  const networks = listAlternatives(lab, report);
  if (networks.length === 0) return undefined;
  const reason = `the directors announce ${formatList(networks)}, not the address that the lab has guessed`;
  return { lab: withLearnedNetworks(lab, networks), reason };
}

/** Services that look alike in the files get classes of their own if the running nodes treat them differently. */
function planWithRunningRules(
  { lab, report, grep }: PlannedRun,
  { results, counts }: Report,
): SecondAttempt | undefined {
  // A failure must not be discarded, and a selection of steps would lack those of the new classes.
  const isDefaultTest = !grep && lab.scenario.some(({ kind }) => kind === 'alike-services');
  if (counts.failed > 0 || !isDefaultTest) return undefined;
  const hasDifferences = results.some(({ id, verdict }) => id === 'service.alike' && verdict === 'inconclusive');
  if (!hasDifferences) return undefined;
  const earlierRules = lab.origin?.overrides.runningRules ?? [];
  const divided = withRunningRules(lab, [
    ...earlierRules,
    ...listActionItems<RunningRule>(report, [RUNNING_RULES_ACTION_NAME]),
  ]);
  // Each attempt has more classes than the one before, so they come to an end.
  if (listAlikeServices(divided).length >= listAlikeServices(lab).length) return undefined;
  const reason = 'the nodes have rules or routes for only some services of a class, so these get their own tests';
  return { lab: withServerPools(divided), reason };
}

/** Returns the lab for a second attempt, if the first has shown that it needs one. */
export function planSecondAttempt(run: PlannedRun, report: Report): SecondAttempt | undefined {
  const { lab, alreadyRunning, keep, copy, grep } = run;
  const isFixed = alreadyRunning || keep || copy !== undefined || lab.change !== undefined;
  if (isFixed || report.interrupted || report.counts.inconclusive === 0 || !lab.hasDerivedScenario) return undefined;
  const second = attempt(() => planWithLearnedNetworks(run) ?? planWithRunningRules(run, report));
  if (!second || !grep) return second;
  const selected = grepLab(second.lab, grep);
  return selected && { ...second, lab: selected };
}
