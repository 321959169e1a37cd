import { formatEndpoint } from '../../core/net/cidr.ts';
import type { ImportContext } from './context.ts';
import { listOwnServers, type SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import type { LocalServer } from './local-servers.ts';
import { getStandInPath } from './stand-in-paths.ts';
import { NOTIFICATION_LOG } from './stand-ins.ts';
import {
  buildCommandStep,
  buildRequestCheck,
  createStep,
  hasFixedMaster,
  maxDetectionMs,
  RESTART_KEEPALIVED,
  rankMembers,
} from './steps.ts';

/** Requests each service that the directors serve themselves, and stops their servers in turn. */
export function buildLocalServerSteps(context: ImportContext): readonly ImportListItem[] {
  const configs = context.input.directors.map(({ config }) => config);
  return context.probeTargets.flatMap((target) => {
    const { shared, address } = target;
    const findServer = (director: string | undefined) =>
      context.input.directors
        .flatMap(({ name, config }) => (name === director ? listOwnServers(config, configs) : []))
        .find(({ service }) => service.vip.text === address.text);
    const [first, second] = rankMembers(shared).map(({ director }) => director);
    const local = findServer(first);
    if (!local || first === undefined || second === undefined || shared.members.length > 2) return [];
    const request = buildRequestCheck(target, { ...context, probePort: local.service.port });
    const buildRound = (failing: string, other: string) => {
      const server = findServer(failing);
      return server ? buildFailureSteps(server, { shared, failing, other, request }, context) : [];
    };
    // Without a fixed master, either director may have the VIP. One of the two rounds then takes it away.
    const failback = hasFixedMaster(shared)
      ? [{ check: { master: first, instance: shared.name } }]
      : buildRound(second, first);
    return [request, ...buildRound(first, second), ...failback, request].map((step) =>
      createStep(`the test of a local server:${address.text}`, local.server.statement.location, step),
    );
  });
}

interface Round {
  readonly shared: SharedVrrpInstance;
  readonly failing: string;
  readonly other: string;
  /** The step that requests the service. */
  readonly request: object;
}

/** The user's notify_down script must move the VIP. Its stand-in only has to run. */
function buildFailureSteps(
  { service, server, program }: LocalServer,
  { shared, failing, other, request }: Round,
  { input }: ImportContext,
): readonly object[] {
  const within = `${Math.ceil((maxDetectionMs(service) + 5 * shared.instance.advertIntervalMs) / 1000)}s`;
  const hasStandIn = input.standIns
    .get(failing)
    ?.executables.get(getStandInPath(program) ?? '')
    ?.includes(NOTIFICATION_LOG);
  const run = { on: failing, command: `grep -F ${program} ${NOTIFICATION_LOG}`, title: `${program} has run`, within };
  const name = `the server at ${formatEndpoint(server.address.text, server.port)}`;
  const recover = `svc start nginx && ${RESTART_KEEPALIVED}`;
  return [
    buildCommandStep(failing, `rm -f ${NOTIFICATION_LOG} && svc stop nginx`, `${name} fails on ${failing}`),
    ...(hasStandIn ? [{ run }] : [{ check: { master: other, instance: shared.name, within } }, request]),
    buildCommandStep(failing, recover, `${name} recovers, and keepalived restarts on ${failing}`),
  ];
}
