import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeAddresses, getServiceLips, splitServiceByMode } from '../../core/model/lookup.ts';
import { hasCustomMtu } from '../../core/model/mtu.ts';
import type { Service } from '../../core/model/service.ts';
import { getForwardingPath, modes } from '../../core/modes/index.ts';
import type { ForwardingPath } from '../../core/modes/mode.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { buildClientOptionCheck, getClientOption } from './client-option.ts';
import { filterTrafficByServers } from './connection-attribution.ts';
import { withServersExcluded } from './exclude-servers.ts';
import { buildLipPortsCheck } from './free-ports.ts';
import { buildLargeTransferCheck } from './large-transfer.ts';
import { buildLocalNodeChecks } from './local-node.ts';
import { buildPathMtuCheck } from './mtu.ts';
import { buildLipOwnerCheck } from './neighbour.ts';
import { buildResponseCheck, buildSourceAddressCheck } from './request-path.ts';
import { buildClientReplyCheck, buildDirectReturnChecks, buildReturnCheck } from './return-path.ts';
import type { Testbed } from './testbed.ts';
import type { Traffic } from './traffic.ts';
import { buildTunnelMtuCheck, buildTunnelTtlCheck } from './tunnel.ts';

/**
 * Builds the forwarding checks for one batch of traffic. If a service mixes modes, each mode is checked against the
 * connections to its own real servers.
 */
export function buildModeChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const parts = splitServiceByMode(service);
  return [
    buildResponseCheck(service, traffic),
    ...parts.flatMap((part) => {
      if (parts.length === 1) return buildForwardingChecks(lab, part, traffic);
      const names = part.realServers.map((r) => r.node);
      return buildForwardingChecks(lab, part, async () =>
        filterTrafficByServers(lab, service, await traffic(), names),
      ).map((check) => ({
        ...check,
        expected: `${names.join(', ')}: ${check.expected}`,
      }));
    }),
    ...buildLocalNodeChecks(lab, service, traffic),
  ];
}

/** Builds the checks that traffic follows a mode's forwarding path. */
function buildForwardingChecks(lab: Lab, service: Service, traffic: () => Promise<Traffic>): readonly CheckSpec[] {
  const path = getForwardingPath(service);
  const addressGetters: Readonly<Record<ForwardingPath['source'], (t: Traffic) => readonly string[]>> = {
    client: (t) => t.sources,
    lip: (t) => t.directors.flatMap((d) => getServiceLips(d, service).map((l) => l.address)),
    director: (t) => t.directors.flatMap(getNodeAddresses),
  };
  const option = getClientOption(lab, service);
  return [
    buildSourceAddressCheck(lab, service, traffic, {
      expected: `real servers see ${describeArrival(service, path)}`,
      sources: addressGetters[path.source],
      sourceLabel: SOURCE_LABELS[path.source],
      target: path.target,
      outer: path.outer,
    }),
    ...(option === undefined ? [] : [buildClientOptionCheck(lab, service, traffic, option)]),
    ...(path.outer === 'none' ? [] : [buildTunnelTtlCheck(lab, service, traffic)]),
    ...(getServiceApp(service).oneWay
      ? []
      : buildReturnPathChecks(lab, service, traffic, addressGetters[path.replyTo])),
  ];
}

/** Builds the checks of the return path. `to` returns the addresses that real servers should reply to. */
function buildReturnPathChecks(
  lab: Lab,
  service: Service,
  traffic: () => Promise<Traffic>,
  to: (t: Traffic) => readonly string[],
): readonly CheckSpec[] {
  const { replySender, replyTo } = getForwardingPath(service);
  const expected = `real servers reply ${REPLY_DESTINATIONS[replyTo]} through the active director`;
  return [
    ...(replySender === 'real-server'
      ? buildDirectReturnChecks(lab, service, traffic)
      : [buildReturnCheck(lab, service, traffic, { expected, to })]),
    buildClientReplyCheck(lab, service, traffic, replySender),
  ];
}

/** Labels for the source address that real servers see. */
const SOURCE_LABELS: Readonly<Record<ForwardingPath['source'], string>> = {
  client: 'client',
  lip: 'LIP',
  director: 'addresses',
};

const REPLY_DESTINATIONS: Readonly<Record<ForwardingPath['replyTo'], string>> = {
  client: 'to the client',
  lip: 'to the LIP',
  director: 'to the masquerading address',
};

/** Describes what arrives at real servers. */
function describeArrival({ vip, lips, tunnel }: Service, { source, target, outer }: ForwardingPath): string {
  if (source === 'director') return `connections to ${vip} masqueraded behind an address of the active director`;
  const lip = lips === undefined ? 'a LIP' : `one of the service's LIPs (${lips.join(' or ')})`;
  const origin =
    source === 'lip'
      ? `connections to ${vip} coming from ${lip} on the active director`
      : "the client's source address";
  if (target === 'vip')
    return `${origin} and destination ${vip}${outer === 'none' ? ': only the MAC addresses change' : `, encapsulated by the director in ${outer.toUpperCase()}${tunnel?.checksum ? ' with a checksum' : ''}`}`;
  return source === 'lip'
    ? origin
    : `${origin} and their own address as the destination, in unencapsulated packets from the director`;
}

/** Builds the ARP and NDP checks for the addresses that a mode needs besides the VIP. */
export function buildModeNeighbourChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return splitServiceByMode(service).flatMap((part) =>
    modes[part.mode].needsLips ? [buildLipOwnerCheck(lab, part)] : [],
  );
}

/** Returns the checks of a mode that need their own traffic; each runs alone. */
export function buildIsolatedModeChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  return splitServiceByMode(service).flatMap((part) => {
    const { forwardingPath, needsLips } = modes[part.mode];
    const supportsLargePayloads = getServiceApp(part).largeResponseBytes !== undefined;
    // Locally served connections bypass the tunnel, so its MTU does not apply.
    const hasLocalServer = part.realServers.some((r) => getNode(lab, r.node).kind === 'director');
    const checks = [
      ...(needsLips ? [buildLipPortsCheck(part)] : []),
      ...(supportsLargePayloads && !hasLocalServer && forwardingPath.outer !== 'none'
        ? [buildTunnelMtuCheck(lab, part)]
        : []),
      ...(supportsLargePayloads && hasCustomMtu(lab) ? [buildPathMtuCheck(lab, part)] : []),
      // Runs last, when every sender has learned the path MTU.
      ...(supportsLargePayloads ? [buildLargeTransferCheck(lab, part)] : []),
    ];
    const others = service.realServers.filter((r) => !part.realServers.includes(r) && r.weight > 0);
    if (others.length === 0) return checks;
    return checks.map((check) => ({
      ...check,
      observe: (testbed: Testbed) =>
        withServersExcluded(testbed, service, others, 'removed', () => check.observe(testbed)),
    }));
  });
}
