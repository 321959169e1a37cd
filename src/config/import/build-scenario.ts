import { formatEndpoint, subnetContains } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/list.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { isVipUnmanaged } from '../keepalived/unmanaged-vip.ts';
import { buildFailoverSteps } from './build-failover-steps.ts';
import { buildLocalServerSteps } from './build-local-server-steps.ts';
import { getServiceAppProgram } from './build-services.ts';
import { buildSnatSteps } from './build-snat.ts';
import { buildTrackerSteps } from './build-tracker-steps.ts';
import type { ImportContext } from './context.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import { describeVirtualServer, type NamedVirtualServer } from './input.ts';
import { FAILING_SERVER_FILE } from './stand-ins.ts';
import {
  buildCommandStep,
  buildRequestCheck,
  createStep,
  hasPinnedServer,
  listInstanceServices,
  maxDetectionMs,
} from './steps.ts';

/** Stopping a real server takes two health check cycles, so large tables get a sample. */
const MAX_STOPPED_SERVERS = 4;

/** Builds the steps that exercise each mechanism of the configuration. */
export function buildImportedScenario(context: ImportContext): readonly ImportListItem[] {
  const { services, instances, probeTargets, routedPath } = context;
  const electionSteps = services.some((s) => hasPinnedServer(s, context)) ? instances.flatMap(buildElectionSteps) : [];
  const hasOwnAddresses = (shared: SharedVrrpInstance) =>
    shared.instance.vips.some(({ address }) => !services.some(({ config }) => config.vip.text === address.text));
  return [
    ...electionSteps,
    ...services.map(
      ({ name }): ImportListItem => ({ key: 'contract', value: name, origin: { kind: 'service', name } }),
    ),
    ...buildSnatSteps(context),
    ...instances
      .filter((shared) => hasOwnAddresses(shared) || listInstanceServices(shared, context).length === 0)
      .map(({ name }): ImportListItem => ({ key: 'contract', value: name, origin: { kind: 'instance', name } })),
    ...buildUnmanagedVipSteps(context),
    ...buildScriptFormatSteps(context),
    ...[...probeTargets, ...(routedPath ? [routedPath] : [])].map((target) =>
      createStep(`a request:${target.address.text}`, undefined, buildRequestCheck(target, context)),
    ),
    ...buildHealthSteps(context),
    ...services
      .filter((s) => !isSwitchable(s) && s.config.realServers.some((r) => r.checkers[0]))
      .flatMap((service) => buildCheckScriptSteps(service, context)),
    ...services.filter(isSwitchable).flatMap((service) => buildQuorumSteps(service, context)),
    ...buildLocalServerSteps(context),
    ...buildTrackerSteps(context),
    ...buildFailoverSteps(context),
  ];
}

/** Makes the highest-priority director master despite nopreempt, because the real servers use it as their gateway. */
function buildElectionSteps(shared: SharedVrrpInstance): readonly ImportListItem[] {
  const preferred = findHighestPriorityMember(shared);
  const backups = shared.members.filter((m) => m !== preferred);
  if (!preferred || preferred.instance.startsAsMaster || shared.instance.preempt || backups.length === 0) return [];
  const origin = { kind: 'instance', name: shared.name } as const;
  const command = 'svc stop keepalived && svc start keepalived';
  return [
    ...backups.map((m) => ({ value: { run: { on: m.director, command }, probe: false }, origin })),
    { key: 'check', value: { master: preferred.director, instance: shared.name }, origin },
  ];
}

/** Asks for the VIPs that no statement assigns. Nothing replies, so the lab fails as the real cluster would. */
function buildUnmanagedVipSteps({ input, topology }: ImportContext): readonly ImportListItem[] {
  const neighbours = [...topology.clients, { name: 'gw', assignments: topology.router }];
  const services = input.services.filter((s) =>
    input.directors.every(({ config }) => isVipUnmanaged(config, s.config)),
  );
  return [...new Map(services.map(({ config }) => [config.vip.text, config])).values()].flatMap(({ vip, location }) => {
    const from = neighbours.find((node) => node.assignments.some(({ subnet }) => subnetContains(subnet, vip)))?.name;
    const arp = { address: vip.text, from, replies: 1 };
    return from === undefined ? [] : createStep(`an ARP request:${vip.text}`, location, { arp });
  });
}

/** Tests the first line of each script that keepalived would skip silently. The step passes once the script is repaired. */
function buildScriptFormatSteps({ input }: ImportContext): readonly ImportListItem[] {
  return [...input.standIns].flatMap(([on, { unexecutable }]) =>
    [...unexecutable].map(([path, { reason, location }]) => {
      const command = `head -n 1 ${path} | grep -x '#![[:print:]]*'`;
      const title = `keepalived on ${on} can execute ${path} (the import found that ${reason})`;
      return createStep(`the test of a script:${on} ${path}`, location, { run: { on, command, title } });
    }),
  );
}

/**
 * Returns whether a service has health checks, and stopping the application of a real server makes them fail. A real
 * server that alone has none is stopped too, to show that it keeps getting requests.
 */
function isSwitchable({ config: { realServers } }: NamedVirtualServer): boolean {
  return (
    realServers.some(({ checkers }) => checkers.length > 0) &&
    realServers.every(({ checkers, port }) =>
      checkers.every((c) => c.kind !== 'ping' && c.kind !== 'misc' && (c.port ?? port) === port),
    )
  );
}

/** Fails the health check stand-in of one real server of a service, which must then leave the table and return. */
function buildCheckScriptSteps(
  { name, config }: NamedVirtualServer,
  context: ImportContext,
): readonly ImportListItem[] {
  const { input, topology, notes } = context;
  const hasStandIn = (program: string) =>
    [...input.standIns.values()].every(({ executables }) => executables.get(program)?.includes(FAILING_SERVER_FILE));
  const server = config.realServers.find(({ address, weight, checkers }) =>
    checkers.some(
      ({ kind, target }) =>
        kind === 'misc' &&
        weight > 0 &&
        target.split(/\s+/).includes(address.text) &&
        hasStandIn(getCommandProgram(target)),
    ),
  );
  const real = server && topology.servers.get(server.address.text)?.name;
  if (!server || real === undefined) {
    const reason = 'not every health check uses the service port';
    notes.warn(config.location, `the failure of a real server of ${describeVirtualServer(config)}: ${reason}`);
    return [];
  }
  const runOnDirectors = (command: string, change: string) =>
    input.directors.map((d) => buildCommandStep(d.name, command, `the health check of ${real} ${change} on ${d.name}`));
  return [
    ...runOnDirectors(`echo ${server.address.text} > ${FAILING_SERVER_FILE}`, 'fails'),
    { check: { weight: server.inhibit ? 0 : 'none', real, service: name } },
    ...runOnDirectors(`rm ${FAILING_SERVER_FILE}`, 'recovers'),
    { check: { weight: server.weight, real, service: name } },
  ].map((step) => createStep(`the test of a health check script:${name}`, server.statement.location, step));
}

function buildHealthSteps({ services, topology, notes }: ImportContext): readonly ImportListItem[] {
  const candidates = services.filter(isSwitchable).flatMap(({ name, config }) =>
    config.realServers
      .filter(({ weight }) => weight > 0)
      .map(({ address, statement, checkers }) => ({
        service: name,
        stop: topology.servers.get(address.text)?.name,
        statement,
        isChecked: checkers.length > 0,
      })),
  );
  candidates.sort((a, b) => Number(a.isChecked) - Number(b.isChecked));
  const distinct = candidates.filter(({ stop }, i) => candidates.findIndex((c) => c.stop === stop) === i);
  const sample = distinct.slice(0, MAX_STOPPED_SERVERS);
  if (sample.length < candidates.length)
    notes.warn(
      candidates.find((c) => !sample.includes(c))?.statement.location,
      `the failure of ${candidates.length - sample.length} of ${candidates.length} real servers: the sample is ${formatList(sample.map((c) => `${c.stop} of ${c.service}`))}`,
    );
  return sample.map(({ service, stop, statement }) =>
    createStep(`a health step:${stop}`, statement.location, { health: { service, stop } }),
  );
}

/** Stops real servers until the quorum is lost, which brings in the sorry server if there is one. */
function buildQuorumSteps({ name, config }: NamedVirtualServer, context: ImportContext): readonly ImportListItem[] {
  const { sorry, quorum, realServers, location } = config;
  if (!sorry && (quorum?.weight ?? 1) === 1) return [];
  const getNode = (address: string) => context.topology.servers.get(address)?.name;
  const isNeededToLoseQuorum = (index: number) =>
    realServers.slice(index).reduce((sum, r) => sum + r.weight, 0) >=
    (quorum?.weight ?? 1) - (config.hysteresis?.weight ?? 0);
  const stopped = [
    ...new Set(realServers.flatMap((r, i) => (isNeededToLoseQuorum(i) && getNode(r.address.text)) || [])),
  ];
  const sorryNode = sorry && (getNode(sorry.address.text) ?? context.input.directors.map((d) => d.name));
  if (typeof sorryNode === 'string' && stopped.includes(sorryNode)) {
    context.notes.warn(
      sorry?.location,
      `the sorry server of ${describeVirtualServer(config)}: it is also a real server`,
    );
    return [];
  }
  const within = `${Math.ceil(maxDetectionMs(config) / 1000) + 2}s`;
  const program = getServiceAppProgram(config);
  const switchServers = (action: string) =>
    stopped.map((node) => buildCommandStep(node, `svc ${action} ${program}`, `${node} ${action}s ${program}`));
  const all = [...new Set(realServers.flatMap((r) => (r.weight > 0 && getNode(r.address.text)) || []))];
  // Without a sorry server, the remaining servers stay in the table (update_quorum_state in check/ipwrapper.c).
  const responding = sorryNode ?? all.filter((node) => !stopped.includes(node));
  return [
    ...switchServers('stop'),
    { check: responding.length > 0 ? { responds: name, by: responding, within } : { unreachable: name, within } },
    ...buildMissingSorryChecks(config, within, context),
    ...switchServers('start'),
    { check: { responds: name, by: all, within } },
  ].map((step) => createStep(`the quorum test:${name}`, location, step));
}

/** Looks for the sorry server in the table of each director whose file lacks it. Requests only reach the master. */
function buildMissingSorryChecks(service: VirtualServerConfig, within: string, { input }: ImportContext) {
  if (!service.sorry) return [];
  const endpoint = formatEndpoint(service.sorry.address.text, service.sorry.port);
  const lacksSorry = (s: VirtualServerConfig) =>
    !s.sorry && describeVirtualServer(s) === describeVirtualServer(service);
  return input.directors
    .filter(({ config }) => config.services.some(lacksSorry))
    .map(({ name }) => {
      const title = `${name} has the sorry server ${endpoint} in its table too`;
      return { run: { on: name, command: `ipvsadm -Ln | grep -F '> ${endpoint} '`, title, within }, probe: false };
    });
}
