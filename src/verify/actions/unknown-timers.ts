// Waits for services whose timers lvslab cannot read. Nothing says when their programs have finished reacting to a change.

import { findSubnetLink, getDirectors, listServices } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import { type ProbeSeries, readSeries } from '../analysis/samples.ts';
import { listServersInService } from '../analysis/tables.ts';
import type { Testbed } from '../collect/testbed.ts';
import { listFaultNodes } from '../prediction/phases.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import type { Recording } from '../recording/recording.ts';
import { readVipOwners } from './node-state.ts';

/** How long all requests must succeed before a service counts as up. A node that returns may take a while to claim a VIP. */
export const MIN_UPTIME_MS = { afterFault: 10_000, afterStart: 30_000 };
const POLL_INTERVAL_MS = 1000;

/** Returns for how long every request of a series has succeeded, counting from `startUs`. */
function measureUptimeMs(recording: Recording, series: ProbeSeries, startUs: number): number {
  const { requests } = readSeries(recording, series, { startUs, endUs: Infinity });
  const successes = requests.slice(requests.findLastIndex(({ ok }) => !ok) + 1);
  return ((successes.at(-1)?.at ?? 0) - (successes[0]?.at ?? 0)) / 1000;
}

/** Returns whether the active directors use every real server that no fault affects. */
function usesAllServers(recording: Recording, service: Service, faults: readonly Fault[]): boolean {
  if (!isVirtualService(service)) return true;
  const affected = faults.flatMap(listFaultNodes);
  const directors = getActiveDirectors(recording, service).map(({ name }) => name);
  const used = listServersInService(recording, service, directors, Infinity);
  return getSchedulableServers(service).every((server) => used.includes(server) || affected.includes(server.node));
}

/** A director that was cut off has taken the VIPs too. Requests can succeed for long before the cluster resolves that. */
async function haveSingleOwners(testbed: Testbed, services: readonly Service[]): Promise<boolean> {
  // Every director has a VIP to which routers have a host route.
  const isOnLink = (vip: string) => getDirectors(testbed.lab).some((director) => findSubnetLink(director, vip));
  const owners = await readVipOwners(testbed, services.map(({ vip }) => vip).filter(isOnLink));
  return Object.values(owners).every((nodes) => nodes.length <= 1);
}

/**
 * Waits until the services with unknown timers have settled, and have then been up for `minUptimeMs`. Returns silently when their
 * time is over; the checks report the problem.
 * @param series Those of the running probes that must recover.
 */
export async function waitForUnknownTimers(
  testbed: Testbed,
  minUptimeMs: number,
  series: readonly ProbeSeries[] = listProbeSeries(testbed.lab),
): Promise<void> {
  const watched = series.filter(({ service }) => service.unknownTimers);
  if (watched.length === 0) return;
  const services = listServices(testbed.lab).filter(({ name }) => watched.some(({ service }) => service.name === name));
  const faults = testbed.recording.faultsAt();
  let settledUs = await testbed.sync();
  const hasRecovered = async () => {
    await testbed.refresh();
    const { recording } = testbed;
    const isSettled =
      services.every((service) => usesAllServers(recording, service, faults)) &&
      (faults.length > 0 || (await haveSingleOwners(testbed, services)));
    if (!isSettled) settledUs = recording.nowUs;
    return watched.every((one) => measureUptimeMs(recording, one, settledUs) >= minUptimeMs);
  };
  const recoveryMs = Math.max(...services.map(({ unknownTimers }) => unknownTimers?.recoveryMs ?? 0));
  await testbed.poll(hasRecovered, recoveryMs + minUptimeMs, POLL_INTERVAL_MS);
}
