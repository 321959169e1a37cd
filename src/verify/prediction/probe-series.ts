import { listExpectedClients } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import { MAX_HELD_CONNECTIONS } from '../../core/model/scheduling.ts';
import type { Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Step } from '../../core/model/step.ts';
import { isSelected } from '../../core/model/step.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxConnectionLingerMs } from '../../nodes/drivers/timeouts.ts';
import { minRequestIntervalMs } from '../analysis/requests.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { PROBE_INTERVAL_MS } from '../recording/probe-sample.ts';

/** Time between requests to a service while no transition is pending. */
const BACKGROUND_INTERVAL_MS = 100;

/** Returns why the probes leave a service out, if they do. A step insists on one with a low connection limit by naming it, or by limiting its damage. */
export function explainUnprobedService(lab: Lab, service: Service, step?: Step): string | undefined {
  if (getServiceApp(service).oneWay && service.hasCustomServers)
    return 'custom servers do not report which datagrams they receive';
  const isNamed = step && 'services' in step && step.services?.includes(service.name);
  const isLimited =
    step?.kind === 'fault' && isSelected(step, service) && (step.outage ?? step.flow ?? step.failback) !== undefined;
  if (!isVirtualService(service) || isNamed || isLimited) return undefined;
  // Closed connections count towards a limit until they expire.
  const lingering = maxConnectionLingerMs(lab, service) / BACKGROUND_INTERVAL_MS;
  const hasLowLimit = service.realServers.some(
    ({ limit }) => limit && limit.upper <= Math.max(2 * lingering, MAX_HELD_CONNECTIONS),
  );
  return hasLowLimit ? 'the probe could exhaust its connection limit' : undefined;
}

const seriesByLab = new WeakMap<Lab, readonly ProbeSeries[]>();

/** Returns every pair of a service and a client that must reach it. */
export function listAllSeries(lab: Lab): readonly ProbeSeries[] {
  const series =
    seriesByLab.get(lab) ??
    listServices(lab).flatMap((service) =>
      listExpectedClients(lab, service).map(({ name }) => ({ service, client: name })),
    );
  seriesByLab.set(lab, series);
  return series;
}

/** Returns the series that the probes cover during a step. */
export function listProbeSeries(lab: Lab, step?: Step): readonly ProbeSeries[] {
  return listAllSeries(lab).filter(({ service }) => !explainUnprobedService(lab, service, step));
}

export function isSameSeries(a: ProbeSeries, b: ProbeSeries): boolean {
  return a.client === b.client && a.service.name === b.service.name;
}

/**
 * Returns the time between a series' requests. Of the `urgent` ones, each client probes the first at full rate, and
 * shares that rate among the others. So it does among all the rest, which keeps the load low with many services.
 */
export function getProbeIntervalMs(
  all: readonly ProbeSeries[],
  urgent: readonly ProbeSeries[],
  series: ProbeSeries,
): number {
  const own = urgent.filter(({ client }) => client === series.client);
  const index = own.findIndex((other) => isSameSeries(other, series));
  const minMs = Math.max(
    getServiceApp(series.service).probeIntervalMs ?? PROBE_INTERVAL_MS,
    minRequestIntervalMs(series.service),
  );
  if (index >= 0) return Math.max(minMs, index === 0 ? 0 : PROBE_INTERVAL_MS * (own.length - 1));
  return Math.max(
    minMs,
    BACKGROUND_INTERVAL_MS,
    PROBE_INTERVAL_MS * all.filter(({ client }) => client === series.client).length,
  );
}
