// Compares the hash tables of running directors. Where a director cannot be asked, the scheduler's own check does so with
// fewer clients, through the routers.

import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily, getDirectors, getRealServerName, listRoutedDirectors } from '../../../core/model/lookup.ts';
import { DETERMINISTIC_SCHEDULERS, getSchedulableServers } from '../../../core/model/scheduling.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { waives } from '../../../core/model/step.ts';
import { formatFirstItems, formatList, formatPercentOf } from '../../../core/text/format.ts';
import { sum } from '../../../core/util/lists.ts';
import { getDriver } from '../../../programs/drivers/index.ts';
import { createHashQueryAction, type HashChoices } from '../../actions/scheduling.ts';
import { listServersInService } from '../../analysis/tables.ts';
import { changesDirectors, changesServers } from '../../prediction/moved-connections.ts';
import type { Phase } from '../../prediction/phases.ts';
import { type Check, type Evaluation, passIf, planCheck, type Stage, withProbesPaused } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';
import { binomialUpperBound, FALSE_FAILURE_PROBABILITY } from './probability.ts';

const CLIENT_COUNT = { min: 500, max: 4000, afterRecovery: 250 };

/** Servers of equal weight compete for a few entries of a Maglev table, which go to whichever was added last. */
const MAX_CONTESTED_SHARE = 0.01;

function canQuery(lab: Lab, service: VirtualService): boolean {
  const { scheduler, protocol, vip, persistence, ops, entry, realServers } = service;
  if (!DETERMINISTIC_SCHEDULERS.includes(scheduler) || getSchedulableServers(service).length < 2) return false;
  if (getAddressFamily(vip) !== 4 || protocol === 'sctp' || persistence || ops || entry) return false;
  // The entries of the query would count towards a limit.
  if (realServers.some(({ limit }) => limit)) return false;
  return getDirectors(lab).every((node) => !getDriver(node).ports);
}

/** Returns how many clients a hash needs to be sure to reach a server. Rounding may halve its share. */
function minClientsToReach({ realServers }: VirtualService, { weight }: RealServer): number {
  const share = weight / sum(realServers.map((server) => server.weight));
  return Math.ceil(-Math.log(FALSE_FAILURE_PROBABILITY) / (share / 2));
}

/** Returns whether chance cannot explain that these servers got none of so many clients, alone or together. */
export function isStarvation(service: VirtualService, unused: readonly RealServer[], clients: number): boolean {
  const { realServers } = service;
  if (unused.some((server) => minClientsToReach(service, server) <= clients)) return true;
  const share = sum(unused.map(({ weight }) => weight)) / sum(realServers.map(({ weight }) => weight));
  const logCombinations = sum(unused.map((_, i) => Math.log((realServers.length - i) / (i + 1))));
  return logCombinations + clients * Math.log(1 - share / 2) <= Math.log(FALSE_FAILURE_PROBABILITY);
}

/** Evaluates whether the directors pick the same server for each client, and whether each of `servers` gets one. */
export function evaluateHashTables(
  service: VirtualService,
  tables: readonly HashChoices[],
  servers: readonly RealServer[],
): Evaluation {
  const silent = tables.filter(({ choices }) => choices.every((name) => name === '')).map(({ director }) => director);
  const [first] = tables;
  if (!first || silent.length > 0) {
    const actual = `${formatList(silent)} scheduled no local packets`;
    return { verdict: 'measured', actual, untested: [`the hash tables of ${service.name}: ${actual}`] };
  }
  const clients = first.choices.length;
  const disputed = first.choices.filter((name, i) => tables.some(({ choices }) => choices[i] !== name)).length;
  const dissenters = tables.filter(({ choices }) => choices.join() !== first.choices.join()).map((t) => t.director);
  const unused = servers.filter((server) => tables.some(({ choices }) => !choices.includes(getRealServerName(server))));
  const isStarved = isStarvation(service, unused, clients);
  const isEvenMaglev =
    service.scheduler === 'mh' && new Set(getSchedulableServers(service).map((r) => r.weight)).size === 1;
  const maxDisputed = isEvenMaglev ? binomialUpperBound(clients, MAX_CONTESTED_SHARE) : 0;
  const problems = [
    disputed > 0 &&
      `${formatPercentOf(disputed, clients)} of ${clients} clients get another server from ${formatList(dissenters, 'or')} than from ${first.director}`,
    unused.length > 0 &&
      `none of ${clients} clients goes to ${unused.length} of ${servers.length} servers: ${formatFirstItems(unused.map(getRealServerName), 5)}`,
  ].filter(Boolean);
  const isAcceptable = !isStarved && disputed <= maxDisputed;
  const directors = formatList(tables.map(({ director }) => director));
  return {
    verdict: isAcceptable && problems.length > 0 ? 'measured' : passIf(isAcceptable),
    actual: problems.join('; ') || `each of ${clients} clients has one server on ${directors}`,
    metrics: { clients, disputed, unusedServers: unused.length },
    ...(!isAcceptable && { about: { nodes: disputed > 0 ? dissenters : [first.director] } }),
  };
}

function defineCheck({ name }: VirtualService, expected: string): Omit<Check, 'evaluate'> {
  return { id: 'scheduler.table', subject: name, expected, requires: [{ id: 'service.responds', subject: name }] };
}

const AGREEMENT = 'every active director picks the same real server for a client';

/** Checks the tables at the start. The shares of a single director's sh follow from its weights, which a lint rule checks. */
export function planHashTableCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  const isShared = listRoutedDirectors(lab, service.name).length > 1;
  if (!canQuery(lab, service) || (!isShared && service.scheduler !== 'mh')) return [];
  const needed = getSchedulableServers(service).map((server) => minClientsToReach(service, server));
  const action = createHashQueryAction(service, Math.min(CLIENT_COUNT.max, Math.max(CLIENT_COUNT.min, ...needed)));
  const check = defineCheck(service, `${AGREEMENT}, and each server gets clients`);
  const stage = planCheck(action, check, ({ value: tables }, recording) => {
    const directors = tables.map(({ director }) => director);
    return evaluateHashTables(service, tables, listServersInService(recording, service, directors, Infinity));
  });
  return withProbesPaused([stage]);
}

/** Checks that the directors still agree after one of them, or a real server, has returned. */
export function planRecoveredHashTableCheck(phase: Phase, service: VirtualService): readonly Stage[] {
  const { lab, step, fault, heals } = phase;
  if (!heals || !canQuery(lab, service) || ['drain', 'withdraw'].includes(fault.kind)) return [];
  if (!changesDirectors(phase, service) && !changesServers(phase, service)) return [];
  if (waives(step, 'hash comparison')) return [];
  const action = createHashQueryAction(service, CLIENT_COUNT.afterRecovery);
  const warning = { id: 'hash-table-order', scheduler: service.scheduler } as const;
  const stage = planCheck(action, defineCheck(service, AGREEMENT), ({ value: tables }) => {
    const result = evaluateHashTables(service, tables, []);
    return waives(step, 'hash agreement') ? markUnprotected(result, warning, phase) : result;
  });
  return withProbesPaused([stage]);
}
