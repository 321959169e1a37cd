import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getInterfaceMtu, getPrimaryClient, getSegmentMtu } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { createTransferAction } from '../../actions/large-transfer.ts';
import { formatTally } from '../../analysis/requests.ts';
import { citeHops, getDirectorAddresses, isServiceRequest, isTooBig } from '../../analysis/traffic.ts';
import { type Check, passIf, type Stage } from '../check.ts';
import { MTU_TOLERANCE_BYTES, planMtuCheck } from './mtu.ts';
import { defineTrafficCheck, type GetTraffic } from './request-path.ts';

/** Checks the TTLs of tunnelled packets. Whether the director decrements the inner TTL depends on its driver. */
export function buildTunnelTtlCheck(lab: Lab, service: VirtualService, traffic: GetTraffic): Check {
  const decrementsTtl = getDirectors(lab).every((d) => getDriver(d).tunnelDecrementsTtl);
  const expected = `the director ${decrementsTtl ? 'decrements' : 'preserves'} the inner packet's TTL; the outer packet has its own TTL`;
  return defineTrafficCheck(`${service.mode}.ttl`, service, expected, traffic, (batch) => {
    const { arrivals, local } = batch;
    const original = batch.hops
      .filter(({ frame }) => isServiceRequest(service, frame) && frame.dst === service.vip && !frame.outer)
      .find(({ to }) => batch.directors.some(({ name }) => name === to));
    if (!original) return { verdict: 'failed', actual: 'no request reached the director' };
    if (arrivals.length === 0 && local.length > 0)
      return { verdict: 'measured', actual: 'the director served every connection itself' };
    const { ttl } = original.frame;
    const wrong = arrivals.filter(({ frame }) => !frame.outer || frame.ttl !== ttl - (decrementsTtl ? 1 : 0));
    const ttls = arrivals.map(
      ({ frame: p }) => `inner TTL ${ttl} to ${p.ttl}, ${p.outer ? `outer TTL ${p.outer.ttl}` : 'no outer header'}`,
    );
    return {
      verdict: passIf(arrivals.length > 0 && wrong.length === 0),
      actual: formatTally(ttls, 'no request reached a real server'),
      ...citeHops([original, ...arrivals], wrong),
    };
  });
}

/**
 * Allows for two retransmissions of an oversized packet, with backoff. The initial timeout is 3 s for SCTP (RFC 9260
 * §16) and 1 s for TCP.
 */
const LARGE_REQUEST_TIMEOUT_MS = 9000;

/**
 * Checks path MTU discovery through a tunnel. The extra header can push full-size packets over the MTU, which the
 * director must report to the client.
 */
export function planTunnelMtuCheck(lab: Lab, service: VirtualService, payloadBytes: number): Stage {
  const id = `${service.mode}.mtu`;
  const expected = `a ${payloadBytes}-byte POST and response arrive intact; the director reports the path MTU to the client, and no packet exceeds its link's MTU`;
  const action = createTransferAction(id, service, { count: 1, timeoutMs: LARGE_REQUEST_TIMEOUT_MS });
  const directorAddresses = getDirectorAddresses(lab);
  const client = getPrimaryClient(lab, service);
  return planMtuCheck({ id, subject: service.name, expected }, action, (hops) => {
    const packets = hops.map(({ frame }) => frame);
    const requests = packets.filter((p) => 'srcPort' in p).filter((p) => p.dst === service.vip);
    const tunnelled = requests.flatMap((p) => (p.outer ? [{ ...p, outerBytes: p.outer.length }] : []));
    if (tunnelled.length === 0) return [{ ok: false, description: 'no packet was encapsulated' }];
    // The smallest MTU on the path to the real servers, including any that a router reported.
    const toDirectors = packets.filter(isTooBig).filter((p) => directorAddresses.has(p.dst));
    const pathMtu = Math.min(...tunnelled.map((p) => getSegmentMtu(lab, p.segment)), ...toDirectors.map((p) => p.mtu));
    const innerMtu = pathMtu - Math.max(...tunnelled.map((p) => p.outerBytes - p.length));
    const toClient = packets.filter(isTooBig).filter((p) => requests.some((request) => request.src === p.dst));
    const reports = [...new Set(toClient.map((p) => `${p.mtu} bytes by ${p.src}`))].join(', ');
    // The client may have a small MTU, or have cached the path MTU from another service on the same VIP.
    const fits = requests.every((p) => p.length <= innerMtu);
    const hasSmallMtu = client.interfaces.every((i) => getInterfaceMtu(client, i) <= innerMtu);
    // A router only reports a smaller MTU after an oversized packet, so ignore those packets here.
    const largest = Math.max(0, ...tunnelled.map((p) => p.outerBytes).filter((bytes) => bytes <= pathMtu));
    return [
      reports
        ? { ok: true, description: `path MTU reported: ${reports}` }
        : { ok: fits, description: `no path MTU reported to the client${fits ? ' (its packets already fit)' : ''}` },
      {
        ok: hasSmallMtu || largest > pathMtu - MTU_TOLERANCE_BYTES,
        description: `the largest outer packet within the MTU was ${largest} bytes`,
      },
    ];
  });
}
