// DPVS resets both ends of a connection that it expires, in the modes that translate addresses (tcp_conn_expire in
// ip_vs_proto_tcp.c).
import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNodeMacs } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath } from '../../../core/modes/index.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { getLabDrivers } from '../../../nodes/drivers/index.ts';
import type { Action } from '../../actions/action.ts';
import { withServersExcluded } from '../../actions/exclude-servers.ts';
import { holdConnections } from '../../actions/requests.ts';
import { citeFrames } from '../../analysis/frames.ts';
import type { RequestBatch } from '../../analysis/requests.ts';
import { isBatchSuccessful } from '../../analysis/requests.ts';
import { findServerArrivals, getSourceEndpoint, isServiceRequest } from '../../analysis/traffic.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { type Evaluation, passIf, type Stage } from '../check.ts';

/** A longer timeout is checked only in the table. */
const MAX_TESTED_TIMEOUT_MS = 15_000;
/** DPVS's timers tick every millisecond, and a tick may be under way. */
const TIMER_RESOLUTION_MS = 10;
const CLOSE_TIMEOUT_MS = 3000;

/** Follows the one connection that the client opened in a time range, on both sides of the director. */
function traceConnection(recording: Recording, service: VirtualService, range: Partial<TimeRange>) {
  const packets = recording.packets(range).filter((p) => p.kind === 'tcp');
  const syn = packets.find((p) => p.dst === service.vip && isServiceRequest(service, p));
  const [arrival] = findServerArrivals(recording.lab, service, packets);
  const directorMacs = getDirectors(recording.lab).flatMap((d) => getNodeMacs(d));
  const toClient = packets.filter((p) => p.src === service.vip && p.dst === syn?.src && p.dstPort === syn.srcPort);
  const toServer = packets.filter(
    (p) =>
      arrival &&
      p.dst === arrival.dst &&
      getSourceEndpoint(p) === getSourceEndpoint(arrival) &&
      directorMacs.includes(p.srcMac),
  );
  const response = toClient.findLast((p) => p.payload.length > 0);
  return { response, clientEnd: toClient.find((p) => p.rst || p.fin), serverEnd: toServer.find((p) => p.rst || p.fin) };
}

/** Holds a connection until both its ends are closed. With `isDrained`, the client closes it once all weights are 0. */
function createHoldAction(
  name: string,
  service: VirtualService,
  timeoutMs: number,
  isDrained = false,
): Action<RequestBatch> {
  return {
    name,
    async run(testbed) {
      const startUs = await testbed.sync();
      const waitForEnd = () =>
        testbed.waitUntil((recording) => {
          const { clientEnd, serverEnd } = traceConnection(recording, service, { startUs });
          return clientEnd !== undefined && serverEnd !== undefined;
        }, timeoutMs);
      return holdConnections(testbed, service, { count: 1 }, async (close) => {
        if (!isDrained) await waitForEnd();
        else
          await withServersExcluded(testbed, service, service.realServers, 'drained', () => {
            close();
            return waitForEnd();
          });
      });
    },
  };
}

/** @throws ObservationError if the connection was not served. */
function readResets(recording: Recording, service: VirtualService, action: Action<RequestBatch>) {
  const batch = recording.result(action).value;
  const { response, clientEnd, serverEnd } = traceConnection(recording, service, batch);
  if (!response || !isBatchSuccessful(batch)) throw new ObservationError('the connection got no response');
  const resets = [clientEnd, serverEnd].flatMap((p) => (p?.rst ? [p] : []));
  const actual = `${clientEnd?.rst ? 'a' : 'no'} reset to the client, ${serverEnd?.rst ? 'a' : 'no'} reset to the real server`;
  return { response, resets, actual, ...citeFrames([response, ...resets]), directors: batch.directors };
}

function planEstablishedTimeoutCheck(lab: Lab, service: VirtualService, timeoutMs: number): Stage {
  const limitMs = timeoutMs + Math.max(...getLabDrivers(lab).map((d) => d.maxExpiryDelayMs(timeoutMs)));
  const action = createHoldAction('leave a connection idle', service, limitMs);
  const evaluate = (recording: Recording): Evaluation => {
    const { response, resets, actual, directors, ...evidence } = readResets(recording, service, action);
    const idleMs = ((resets[0]?.timeUs ?? Number.POSITIVE_INFINITY) - response.timeUs) / 1000;
    const isEarly = idleMs < timeoutMs - TIMER_RESOLUTION_MS;
    const window = { startUs: response.timeUs, endUs: response.timeUs + 1000 * limitMs };
    return {
      verdict: passIf(resets.length === 2 && !isEarly && idleMs <= limitMs),
      actual: resets[0] ? `${actual} after ${(idleMs / 1000).toFixed(2)} s` : actual,
      timing: isEarly ? undefined : { ...window, nodes: directors, delayMs: limitMs - timeoutMs },
      ...evidence,
    };
  };
  const expected = `the director resets both ends of a connection that is idle for ${timeoutMs / 1000} to ${limitMs / 1000} s`;
  return { actions: [action], checks: [{ id: 'service.timeout', subject: service.name, expected, evaluate }] };
}

/** The client's FIN is the packet at which DPVS notices the weight. Without the option, the real server would reply. */
function planQuiescentCheck(service: VirtualService): Stage {
  const action = createHoldAction('close a connection to a drained server', service, CLOSE_TIMEOUT_MS, true);
  const evaluate = (recording: Recording): Evaluation => {
    const { resets, actual, evidence, frames } = readResets(recording, service, action);
    return { verdict: passIf(resets.length === 2), actual, evidence, frames };
  };
  const expected =
    'once its real server has weight 0, the next packet of a connection makes the director reset both ends';
  return { actions: [action], checks: [{ id: 'service.quiescent', subject: service.name, expected, evaluate }] };
}

/** Plans the checks of the options that make DPVS end established connections. */
export function planExpiryChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { protocol, establishedTimeoutMs: timeoutMs = Number.POSITIVE_INFINITY, expiresQuiescent } = service;
  const canHold = protocol === 'tcp' && getServiceApp(service).countPersistentFlows(1) > 0;
  if (!canHold || getForwardingPath(service).replySender !== 'director') return [];
  return [
    ...(timeoutMs <= MAX_TESTED_TIMEOUT_MS ? [planEstablishedTimeoutCheck(lab, service, timeoutMs)] : []),
    ...(expiresQuiescent ? [planQuiescentCheck(service)] : []),
  ];
}
