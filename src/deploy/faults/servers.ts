// Takes a server out of service without stopping it, on kernel LVS, DPVS and the proxies that have a runtime API.

import { getProxyServerPort, type TimestampUs } from '../../cluster/faults/fault.ts';
import { isNodeResponsive } from '../../cluster/faults/server-effects.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  hasAddress,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import type { UserProxy } from '../../core/model/proxy.ts';
import type { Fault } from '../../core/model/step.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { getProxyProgram } from '../../programs/index.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { findServerMemberships } from './node.ts';

/** The states in which a proxy's server can get each fault, and the one that it then has. */
const STATES = {
  drain: { before: ['up', 'unchecked'], after: ['drained'] },
  unhealthy: { before: ['up'], after: ['down'] },
};

type ServerFaultKind = keyof typeof STATES;

/** Lists the running proxies' servers that a fault strikes and that are in one of these states. */
async function findProxyServers(
  executor: LabExecutor,
  fault: Fault,
  states: readonly string[],
  others: readonly Fault[],
) {
  const { lab } = executor;
  const node = getNode(lab, fault.node);
  const port = getProxyServerPort(fault);
  const read = async (proxy: UserProxy) => {
    const { state } = getProxyProgram(proxy.program);
    if (!state || others.some((other) => other.node === proxy.node && !isNodeResponsive(other))) return [];
    const { stdout } = await executor.tryRun(proxy.node, userShellCommand(state.command));
    return state
      .parse(stdout)
      .filter(({ address, health }) => address && states.includes(health) && hasAddress(node, address))
      .filter((server) => port === undefined || server.port === port)
      .map((server) => ({ proxy, state, server }));
  };
  return (await Promise.all((lab.proxies ?? []).map(read))).flat();
}

/**
 * Changes a node's servers in every proxy, and returns when that began.
 * @throws ObservationError if neither a proxy nor a virtual service is affected.
 */
export async function changeProxyServers(
  executor: LabExecutor,
  fault: Fault,
  kind: ServerFaultKind,
  others: readonly Fault[],
  heals = false,
): Promise<TimestampUs> {
  const { node, text } = fault;
  const port = getProxyServerPort(fault);
  const { before, after } = STATES[kind];
  const servers = await findProxyServers(executor, fault, heals ? after : before, others);
  const timeUs = await executor.nowUs();
  for (const { proxy, state, server } of servers)
    await executor.run(proxy.node, userShellCommand(state.formatChange(server, kind, heals)));
  const strikesRealServer = port === undefined && findServerMemberships(executor.lab, node).length > 0;
  if (heals || strikesRealServer) return timeUs;
  if (servers.length > 0 && (await findProxyServers(executor, fault, after, others)).length > 0) return timeUs;
  const server = port === undefined ? node : `port ${port} of ${node}`;
  throw new ObservationError(
    `${text} had no effect: no proxy that a node's \`haproxy\` key names has ${server} in service${kind === 'drain' ? '' : ' with a health check'}`,
  );
}

/** Builds nftables rules that drop the directors' own packets to a real server, but not tunnels or neighbour discovery. */
export function buildHealthCheckDropRules(lab: Lab, fault: Fault): readonly string[] {
  if (getProxyServerPort(fault) !== undefined) return [];
  const memberships = findServerMemberships(lab, fault.node);
  const lips = getDirectors(lab).flatMap((director) => director.lips.map(({ address }) => address));
  const sources = [...getDirectors(lab).flatMap(getNodeAddresses), ...listVrrpAddresses(lab)].filter(
    (address) => !lips.includes(address),
  );
  const hasTunnel = memberships.some(({ service }) => service.tunnel);
  return [...new Set(memberships.map(({ realServer }) => realServer.address))].flatMap((address) => {
    const own = new Set(sources.filter((source) => getAddressFamily(source) === getAddressFamily(address)));
    const [ip, icmp] = getAddressFamily(address) === 4 ? ['ip', 'icmp'] : ['ip6', 'icmpv6'];
    return ['meta l4proto tcp', hasTunnel ? 'udp dport 53' : 'meta l4proto udp', `${icmp} type echo-request`].map(
      (match) => `${ip} saddr { ${[...own].join(', ')} } ${ip} daddr ${address} ${match} counter drop`,
    );
  });
}
