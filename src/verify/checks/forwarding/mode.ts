import type { Lab } from '../../../core/model/lab.ts';
import { getNode, hasCustomMtu, splitServiceByMode } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath, modes } from '../../../core/modes/index.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { createLipPortsAction, withoutServers } from '../../actions/scheduling.ts';
import { explainFailedRequests, getRespondingServers } from '../../analysis/requests.ts';
import { filterTrafficByServers, REQUESTS_PER_BATCH } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, type Stage } from '../check.ts';
import { buildClientOptionCheck, getClientOption } from './client-option.ts';
import { planPathMtuCheck } from './mtu.ts';
import { buildLocalNodeChecks, buildSourceAddressCheck, type GetTraffic } from './request-path.ts';
import { buildReturnPathChecks } from './return-path.ts';
import { buildTunnelTtlCheck, planTunnelMtuCheck } from './tunnel.ts';

/**
 * Builds the checks that traffic follows a mode's forwarding path. If a service mixes modes, each mode is checked against
 * the connections to its own real servers.
 */
export function buildModeChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const checks = splitServiceByMode(service).flatMap((part, _, parts) => {
    if (parts.length === 1) return buildForwardingChecks(lab, part, traffic);
    const names = part.realServers.map((r) => r.node);
    const partTraffic: GetTraffic = (recording) => filterTrafficByServers(traffic(recording), names);
    const partChecks = buildForwardingChecks(lab, part, partTraffic);
    return partChecks.map((check) => ({ ...check, expected: `${names.join(', ')}: ${check.expected}` }));
  });
  return [...checks, ...buildLocalNodeChecks(lab, service, traffic)];
}

function buildForwardingChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const option = getClientOption(lab, service);
  return [
    buildSourceAddressCheck(lab, service, traffic),
    ...(option === undefined ? [] : [buildClientOptionCheck(service, traffic, option)]),
    ...(getForwardingPath(service).outer === 'none' ? [] : [buildTunnelTtlCheck(lab, service, traffic)]),
    ...(getServiceApp(service).oneWay ? [] : buildReturnPathChecks(lab, service, traffic)),
  ];
}

/** Plans the checks of a mode that need their own traffic. Real servers of other modes are removed meanwhile. */
export function planIsolatedModeChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  return splitServiceByMode(service).flatMap((part) => {
    const others = service.realServers.filter((r) => !part.realServers.includes(r) && r.weight > 0);
    const stages = [...(modes[part.mode].needsLips ? [planLipPortsCheck(part)] : []), ...planPayloadChecks(lab, part)];
    return stages.map(({ actions = [], ...stage }) => ({
      ...stage,
      actions: actions.map((action) => withoutServers(action, service, others)),
    }));
  });
}

function planPayloadChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const payloadBytes = getServiceApp(service).largeResponseBytes;
  if (payloadBytes === undefined) return [];
  // Locally served connections bypass the tunnel, so its MTU does not apply.
  const hasLocalServer = service.realServers.some((r) => getNode(lab, r.node).kind === 'director');
  const usesTunnel = !hasLocalServer && modes[service.mode].forwardingPath.outer !== 'none';
  return [
    ...(usesTunnel ? [planTunnelMtuCheck(lab, service, payloadBytes)] : []),
    ...(hasCustomMtu(lab) ? [planPathMtuCheck(lab, service, payloadBytes)] : []),
  ];
}

/** Checks that a LIP has enough ports. The connections are concurrent, since Linux reuses the port of a closing one. */
function planLipPortsCheck(service: VirtualService): Stage {
  const action = createLipPortsAction(service, REQUESTS_PER_BATCH);
  const responds = { id: 'service.responds', subject: service.name };
  const evaluate = (recording: Recording): Evaluation => {
    const { batch, dropped } = recording.result(action).value;
    const succeeded = getRespondingServers(batch.requests).length;
    return {
      verdict: passIf(dropped === 0 && succeeded === batch.count),
      actual: `${batch.directors.join(', ')}: ${dropped} connections found no free port, ${succeeded} of ${batch.count} succeeded`,
      ...(dropped === 0 ? explainFailedRequests(recording.lab, [batch]) : {}),
      ...(dropped === 0 && succeeded < batch.count ? { explainedBy: [responds] } : {}),
    };
  };
  const expected = `${REQUESTS_PER_BATCH} concurrent connections to ${formatEndpoint(service.vip, service.port)} each get a free LIP port`;
  return { actions: [action], checks: [{ id: `${service.mode}.ports`, subject: service.name, expected, evaluate }] };
}
