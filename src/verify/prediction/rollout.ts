// The phases of a rollout. No timer predicts how two versions behave together, so an update may lose nothing, and a
// failover must keep what it keeps in both versions.

import type { RolloutService } from '../../core/model/change.ts';
import type { Lab, Rollout } from '../../core/model/lab.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { type BlackBoxService, getRealServers, type Service } from '../../core/model/service.ts';
import type { Fault, FaultStep } from '../../core/model/step.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { SeriesAllowance } from './allowances.ts';
import { listPhases, type Phase } from './phases.ts';
import { listProbeSeries } from './probe-series.ts';

const MAX_SELECTED_SERVICES = 16;
const MAX_HELD_CONNECTIONS = 16;

export function getRollout(lab: Lab): Rollout {
  return requireDefined(lab.change?.rollout, 'rollout');
}

export function getRolloutService(lab: Lab, service: Service): RolloutService {
  const found = getRollout(lab).services.find(({ name }) => name === service.name);
  return requireDefined(found, `rollout of ${service.name}`);
}

/** Lists the services that get fast probes and held connections. */
function selectServices(lab: Lab): readonly Service[] {
  const probed = [...new Set(listProbeSeries(lab).map(({ service }) => service))];
  const affected = probed.filter(({ name }) => lab.change?.affected?.includes(name)).slice(0, MAX_SELECTED_SERVICES);
  // A reload treats the connections of an HTTP port and those of any other differently.
  const kinds = uniqueBy([...affected, ...probed], (service) => getRolloutService(lab, service).mayCloseConnections);
  return [...new Set([...affected, ...kinds])];
}

/** The two versions may have different servers, so there are enough connections for a rotation to reach each. */
function countFlows(services: readonly Service[]): number {
  if (services.some(({ requestPauseMs }) => requestPauseMs)) return 1;
  const serverCounts = services.map(
    (service) => ((service as BlackBoxService).backends ?? getRealServers(service)).length,
  );
  return Math.min(MAX_HELD_CONNECTIONS, 2 * Math.max(1, ...serverCounts));
}

/** Returns the phases in which a rollout makes a change and undoes it. */
export function listChangeAndUndo(lab: Lab, fault: Fault): readonly [change: Phase, undo: Phase] {
  const services = selectServices(lab);
  const step: FaultStep = {
    kind: 'fault',
    faults: [fault],
    services: services.map(({ name }) => name),
    flows: countFlows(services),
    expectsSameServer: false,
    during: [],
    healed: [],
    repeat: 1,
  };
  const [change, undo] = listPhases(lab, step);
  return [requireDefined(change, 'phase'), requireDefined(undo, 'phase')];
}

function listUnlimitedAllowances({ lab, step }: Phase): readonly SeriesAllowance[] {
  return listProbeSeries(lab).map((series) => ({
    ...series,
    afterwards: 'all',
    continues: false,
    isSelected: step.services?.includes(series.service.name) === true,
  }));
}

export function planUpdateAllowances(phase: Phase): readonly SeriesAllowance[] {
  const limit = { ms: 0, description: 'an update must not interrupt the service' };
  return listUnlimitedAllowances(phase).map((allowance) => ({ ...allowance, limit }));
}

/** Leaves out the services that do not survive a failover anyway, until the master is back. */
export function planMixedFailoverAllowances(phase: Phase): readonly SeriesAllowance[] {
  const getSurvivor = ({ service }: SeriesAllowance) => getRolloutService(phase.lab, service).survives;
  const all = listUnlimitedAllowances(phase);
  if (phase.heals) return all.map((allowance) => ({ ...allowance, continues: getSurvivor(allowance) === 'nothing' }));
  return all
    .filter((allowance) => getSurvivor(allowance) !== 'nothing')
    .map((allowance) =>
      getSurvivor(allowance) === 'connections' ? { ...allowance, connections: 'survives' } : allowance,
    );
}
