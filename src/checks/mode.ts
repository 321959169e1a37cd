import { appOf } from '../apps/index.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, byMode, lipsOf, nodeOf } from '../model/lookup.ts';
import { hasMtus } from '../model/mtu.ts';
import type { Service } from '../model/service.ts';
import { modes, wireOf } from '../modes/index.ts';
import type { ForwardingPath } from '../modes/mode.ts';
import { without } from './aside.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { clientOptionCheck, clientOptionOf } from './client-option.ts';
import { freePorts } from './free-ports.ts';
import { localChecks } from './local.ts';
import { pathMtuCheck } from './mtu.ts';
import { lipHeldCheck } from './neighbour.ts';
import { answersCheck, sourceCheck } from './path.ts';
import { trafficTo } from './served.ts';
import type { Traffic } from './traffic.ts';
import { mtuCheck, ttlCheck } from './tunnel.ts';
import { bypassChecks, replyCheck, returnCheck } from './way-back.ts';
import { wholeCheck } from './whole.ts';

/**
 * Builds the forwarding checks for one batch of traffic. If a service mixes modes, each mode is checked against the
 * connections to its own real servers.
 */
export function modeChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const parts = byMode(service);
  return [
    answersCheck(service, traffic),
    ...parts.flatMap((part) => {
      if (parts.length === 1) return wireChecks(lab, part, traffic);
      const names = part.reals.map((r) => r.node);
      return wireChecks(lab, part, async () => trafficTo(lab, service, await traffic(), names)).map((check) => ({
        ...check,
        promise: `${names.join(', ')}: ${check.promise}`,
      }));
    }),
    ...localChecks(lab, service, traffic),
  ];
}

/** Builds the checks that traffic follows a mode's forwarding path. */
function wireChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const wire = wireOf(service);
  const ends: Readonly<Record<ForwardingPath['source'], (t: Traffic) => readonly string[]>> = {
    client: (t) => t.sources,
    lip: (t) => t.directors.flatMap((d) => lipsOf(d, service).map((l) => l.address)),
    director: (t) => t.directors.flatMap(addressesOf),
  };
  const option = clientOptionOf(lab, service);
  return [
    sourceCheck(lab, service, traffic, {
      promise: `real servers see ${arrivalWords(service, wire)}`,
      sources: ends[wire.source],
      called: CALLED[wire.source],
      target: wire.target,
      outer: wire.outer,
    }),
    ...(option === undefined ? [] : [clientOptionCheck(lab, service, traffic, option)]),
    ...(wire.outer === 'none' ? [] : [ttlCheck(lab, service, traffic)]),
    ...(appOf(service).oneWay ? [] : wayBackChecks(lab, service, traffic, ends[wire.back])),
  ];
}

/** Builds the checks of the return path. `to` returns the addresses that real servers should reply to. */
function wayBackChecks(
  lab: Lab,
  service: Service,
  traffic: () => Promise<Traffic>,
  to: (t: Traffic) => readonly string[],
): readonly CheckSpec[] {
  const { reply, back } = wireOf(service);
  const promise = `real servers reply ${BACK[back]} through the active director`;
  return [
    ...(reply === 'others'
      ? bypassChecks(lab, service, traffic)
      : [returnCheck(lab, service, traffic, { promise, to })]),
    replyCheck(lab, service, traffic, reply),
  ];
}

/** Labels for the source address that real servers see. */
const CALLED: Readonly<Record<ForwardingPath['source'], string>> = {
  client: 'client',
  lip: 'LIP',
  director: 'addresses',
};

const BACK: Readonly<Record<ForwardingPath['back'], string>> = {
  client: 'to the client',
  lip: 'to the LIP',
  director: 'to the masquerading address',
};

/** Describes what arrives at real servers. */
function arrivalWords({ vip, lips, tunnel }: Service, { source, target, outer }: ForwardingPath): string {
  if (source === 'director') return `connections to ${vip} masqueraded behind an address of the active director`;
  const lip = lips === undefined ? 'a LIP' : `one of the service's LIPs (${lips.join(' or ')})`;
  const whose =
    source === 'lip'
      ? `connections to ${vip} coming from ${lip} on the active director`
      : "the client's source address";
  if (target === 'vip')
    return `${whose} and destination ${vip}${outer === 'none' ? ': only the MAC addresses change' : `, encapsulated by the director in ${outer.toUpperCase()}${tunnel?.checksum ? ' with a checksum' : ''}`}`;
  return source === 'lip'
    ? whose
    : `${whose} and their own address as the destination, in unencapsulated packets from the director`;
}

/** Builds the ARP and NDP checks for the addresses that a mode needs besides the VIP. */
export function modeHeldChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return byMode(service).flatMap((part) => (modes[part.mode].needsLips ? [lipHeldCheck(lab, part)] : []));
}

/** Returns the checks of a mode that need their own traffic; each runs alone. */
export function modeTrials(lab: Lab, service: Service): readonly CheckSpec[] {
  return byMode(service).flatMap((part) => {
    const { wire, needsLips } = modes[part.mode];
    const large = appOf(part).big !== undefined;
    // Locally served connections bypass the tunnel, so its MTU does not apply.
    const local = part.reals.some((r) => nodeOf(lab, r.node).kind === 'director');
    const trials = [
      ...(needsLips ? [freePorts(part)] : []),
      ...(large && !local && wire.outer !== 'none' ? [mtuCheck(lab, part)] : []),
      ...(large && hasMtus(lab) ? [pathMtuCheck(lab, part)] : []),
      // Runs last, when every sender has learned the path MTU.
      ...(large ? [wholeCheck(lab, part)] : []),
    ];
    const others = service.reals.filter((r) => !part.reals.includes(r) && r.weight > 0);
    if (others.length === 0) return trials;
    return trials.map((trial) => ({
      ...trial,
      look: (bed: Testbed) => without(bed, service, others, 'removed', () => trial.look(bed)),
    }));
  });
}
