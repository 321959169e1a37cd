// Which phases count the connections that move between active directors.

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { isOfStandby } from '../../cluster/faults/failovers.ts';
import { targetsEntireNode } from '../../cluster/faults/fault.ts';
import { findServerProgram, listDisabledServers } from '../../cluster/faults/server-effects.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getNode,
  getPrimaryClient,
  isDirector,
  listRoutedDirectors,
} from '../../core/model/lookup.ts';
import { walkDomain } from '../../core/model/routing-graph.ts';
import { isVirtualService, type VirtualService } from '../../core/model/service.ts';
import { waives } from '../../core/model/step.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { mayBlockLipPorts, type SeriesAllowance } from './allowances.ts';
import type { Phase } from './phases.ts';

export const IDLE_CONNECTION_COUNT = 200;

/** Returns whether a phase takes an active director away from a service, or gives it back. */
export function changesDirectors({ lab, fault, withdrawals }: Phase, { name }: VirtualService): boolean {
  const directors = listRoutedDirectors(lab, name);
  if (directors.length < 2 || !directors.includes(fault.node)) return false;
  const isWithdrawn = withdrawals.some((one) => one.domain.services.includes(name) && !isOfStandby(one));
  return isWithdrawn || (fault.kind === 'kill' && targetsEntireNode(fault));
}

/** Returns whether a phase takes a real server away from several active directors, or gives it back. */
export function changesServers({ lab, fault }: Phase, service: VirtualService): boolean {
  if (listRoutedDirectors(lab, service.name).length < 2 || isDirector(lab, fault.node)) return false;
  return listDisabledServers(lab, service, fault).length > 0;
}

/** A director in a fabric may be the nearest only for another client. */
function isOnClientPath({ lab, fault }: Phase, service: VirtualService): boolean {
  const domain = findRoutingDomain(lab, service.name);
  const start = { from: getPrimaryClient(lab, service).name, vip: service.vip };
  return domain !== undefined && walkDomain(lab, domain, start).shares.has(fault.node);
}

/** So many connections could exhaust a limit, or the workers of the user's own server unless that is nginx. */
function canHoldMany(lab: Lab, service: VirtualService): boolean {
  const mayLackWorkers =
    service.hasCustomServers &&
    service.realServers.some(
      ({ node }) => findServerProgram(lab, service, node) !== 'nginx' || getNode(lab, node).container,
    );
  if (service.protocol !== 'tcp' || mayLackWorkers || service.requestPauseMs) return false;
  if (service.scheduler === 'ovf' || service.realServers.some(({ limit }) => limit)) return false;
  const app = getServiceApp(service);
  // A download is never idle.
  return (
    app.client.probeMode !== 'download' && app.countPersistentFlows(IDLE_CONNECTION_COUNT) >= IDLE_CONNECTION_COUNT
  );
}

/** Lists the services whose connections a phase counts: one for each way of forwarding and scheduling. */
export function listCountedServices(
  lab: Lab,
  phase: Phase,
  allowances: readonly SeriesAllowance[],
): readonly VirtualService[] {
  const { step, fault, heals, interrupted } = phase;
  if (waives(step, 'connection count')) return [];
  if (interrupted || step.load || faultDefinitions[fault.kind].isErratic) return [];
  const services = allowances
    .filter(({ isSelected, continues, afterwards }) => isSelected && !continues && afterwards !== 'none')
    .filter(({ service, client }) => client === getPrimaryClient(lab, service).name)
    .map(({ service }) => service)
    .filter(isVirtualService)
    .filter(
      (service) =>
        (changesDirectors(phase, service) && isOnClientPath(phase, service)) ||
        (!heals && changesServers(phase, service)),
    )
    .filter((service) => canHoldMany(lab, service) && !mayBlockLipPorts(phase, service));
  return uniqueBy(services, ({ mode, scheduler, persistence }) => [mode, scheduler, Boolean(persistence)].join());
}
