import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getDirectors,
  getHealthCheckPort,
  getLinks,
  getNode,
  getPreferredMasters,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { isSelected } from '../../core/model/step.ts';
import type { Packet } from '../../core/net/packet.ts';
import { isAdvertForInstance } from '../analysis/vrrp-sender.ts';
import type { Testbed } from '../collect/testbed.ts';
import { listPhases } from '../prediction/phases.ts';
import { predictServerRemovals } from '../prediction/transitions.ts';
import type { Action } from './action.ts';

/** The periodic packets whose absence or failure reveals a fault. */
export interface DetectionTimer {
  /** For example `advert interval`. */
  readonly name: string;
  readonly intervalMs: number;
  readonly isTick: (packet: Packet) => boolean;
}

/** The sweep stays this far from a tick, in intervals, so that the fault never races with it. */
const MARGIN = 0.02;

/** Returns the advert or health check interval on which the outage of a step's first fault depends. */
export function findDetectionTimer(lab: Lab, step: FaultStep): DetectionTimer | undefined {
  const phase = requireDefined(listPhases(lab, step)[0], 'phase');
  const [failover] = [...phase.failovers].sort((a, b) => b.vrrp.advertIntervalMs - a.vrrp.advertIntervalMs);
  if (failover) {
    const { vrrp } = failover;
    return { name: 'advert interval', intervalMs: vrrp.advertIntervalMs, isTick: (p) => isAdvertForInstance(vrrp, p) };
  }
  const removal = predictServerRemovals(phase).find(({ service }) => isSelected(step, service));
  const health = removal?.service.health;
  if (!removal || !health) return undefined;
  const { service, server } = removal;
  const port = getHealthCheckPort(health, server);
  // Each checker has its own rhythm, and the capture cannot tell those of one port apart.
  const checkers = lab.services.flatMap(({ health: other, realServers }) =>
    realServers.filter((r) => other && r.address === server.address && getHealthCheckPort(other, r) === port),
  );
  if (checkers.length > 1 || !['tcp', 'ssl', 'http', 'smtp'].includes(health.probe.kind)) return undefined;
  const vrrp = findVrrpInstanceByAddress(lab, service.vip);
  const director = getNode(lab, (vrrp && getPreferredMasters(vrrp)[0]?.node) ?? getDirectors(lab)[0]?.name ?? '');
  // Requests of clients come from their own addresses, or from LIPs.
  const sources = getLinks(director).flatMap((link) => link.addresses.map(({ address }) => address));
  const isTick = (p: Packet) =>
    p.kind === 'tcp' && p.syn && sources.includes(p.src) && p.dst === server.address && p.dstPort === port;
  return { name: 'health check interval', intervalMs: health.intervalMs, isTick };
}

/** Waits for this repetition's moment of the timer: from just after a tick in the first, to just before one in the last. */
export function createSweepAction(step: FaultStep, { intervalMs, isTick }: DetectionTimer): Action {
  const run = async (testbed: Testbed) => {
    const repetition = testbed.recording.entries('step').length - 1;
    const offsetMs = intervalMs * (MARGIN + ((1 - 2 * MARGIN) * repetition) / Math.max(1, step.repeat - 1));
    const startUs = await testbed.sync();
    const findTick = () => testbed.recording.packets({ startUs }).find(isTick);
    await testbed.poll(async () => testbed.sync().then(() => findTick() !== undefined), 2 * intervalMs, intervalMs / 2);
    const tick = findTick();
    if (!tick) throw new ObservationError('the fault cannot be timed, because no advert or health check was captured');
    const elapsedMs = ((await testbed.sync()) - tick.timeUs) / 1000;
    await testbed.clock.sleep((((offsetMs - elapsedMs) % intervalMs) + intervalMs) % intervalMs, testbed.signal);
  };
  return { name: 'wait for the moment of the fault', run };
}
