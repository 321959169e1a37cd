// If the files name no VIP, the lab guesses one. Its router then shows what the directors really announce.

import { MAX_LEARNED_NETWORKS, withLearnedNetworks } from '../../config/read.ts';
import { isGuessedVip } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDomainVips, getRoutingDomains } from '../../core/model/lookup.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { createLearnedRoutesAction } from '../actions/routing.ts';
import { selectUnservedNetworks } from '../checks/redundancy/routes.ts';
import { loadRecording } from '../recording/saved-run.ts';
import type { Report } from '../results/history.ts';
import type { PlannedRun } from './plan-run.ts';
import { grepLab } from './select-steps.ts';

/** Lists the networks that the routers have learned in place of a VIP that the lab has guessed. */
function listAlternatives(lab: Lab, folder: string): readonly string[] {
  const domains = getRoutingDomains(lab);
  const vips = domains.flatMap((domain) => getDomainVips(lab, domain));
  if (vips.length === 0 || !vips.every((vip) => isGuessedVip(lab, vip))) return [];
  const names = domains.map((domain) => createLearnedRoutesAction(domain).name);
  const entries = attempt(() => loadRecording(folder).entries) ?? [];
  const learned = entries.flatMap((entry) =>
    entry.kind === 'action' && names.includes(entry.name) ? ((entry.value ?? []) as readonly string[]) : [],
  );
  if (vips.some((vip) => learned.some((network) => isInNetwork(vip, network)))) return [];
  return selectUnservedNetworks(lab, [...new Set(learned)]).slice(0, MAX_LEARNED_NETWORKS);
}

/** Returns the lab for a second attempt, if the first has shown that the directors announce other networks than the lab guessed. */
export function planSecondAttempt(run: PlannedRun, { counts, interrupted }: Report) {
  const { lab, alreadyRunning, keep, copy, grep } = run;
  // What a proxy or a daemon was seen to serve holds only for the addresses that it had.
  const hasObservations = lab.proxyObservations !== undefined || lab.daemonObservations !== undefined;
  const isFixed = alreadyRunning || keep || copy !== undefined || lab.change !== undefined || hasObservations;
  if (isFixed || interrupted || counts.inconclusive === 0 || !lab.hasDerivedScenario) return undefined;
  const networks = listAlternatives(lab, run.report);
  const reread = networks.length > 0 ? attempt(() => withLearnedNetworks(lab, networks)) : undefined;
  const selected = reread && grep ? grepLab(reread, grep) : reread;
  return selected && { lab: selected, networks };
}
