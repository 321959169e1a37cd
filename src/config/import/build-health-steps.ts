import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/list.ts';
import { serversByProtocol } from '../../nodes/apps/index.ts';
import type { RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { getServiceAppProgram } from './build-services.ts';
import type { ImportContext } from './context.ts';
import { type ImportListItem, toYamlMap } from './document.ts';
import { checksApplication, getCheckerProtocol } from './health.ts';
import { describeVirtualServer, type NamedVirtualServer } from './input.ts';
import { FAILING_SERVER_FILE } from './stand-ins.ts';
import { buildCommandStep, createStep, maxDetectionMs, type StepGroups } from './steps.ts';

/** Stopping a real server takes two health check cycles, so large tables get a sample. */
const MAX_STOPPED_SERVERS = 4;

/** The steps that make a real server fail its health check, and pass it again. */
interface ServerSwitch {
  readonly fail: readonly object[];
  readonly recover: readonly object[];
}

/** Builds the steps in which real servers fail: one at a time, and then enough to lose the quorum. */
export function buildHealthSteps(context: ImportContext): StepGroups {
  const checked = context.services.filter(({ config }) => config.realServers.some((r) => r.checkers.length > 0));
  return {
    faults: buildTimedSteps(checked.filter(checksOnlyApplication), context),
    commands: [
      ...checked.filter((s) => !checksOnlyApplication(s)).flatMap((service) => buildRemovalSteps(service, context)),
      ...checked.flatMap((service) => buildQuorumSteps(service, context)),
    ],
  };
}

function checksOnlyApplication({ config }: NamedVirtualServer): boolean {
  return config.realServers.every((server) => server.checkers.every((c) => checksApplication(c, config, server)));
}

/** Returns a real server's node, unless it is a director whose trackers may restart a program or stop keepalived. */
function findStoppableNode({ address }: RealServerConfig, { input, topology }: ImportContext): string | undefined {
  const node = topology.servers.get(address.text)?.name;
  return input.directors.some(({ name, config }) => name === node && config.trackers.size > 0) ? undefined : node;
}

/** Builds `health` steps. A real server that alone has no check comes first, to show that it keeps getting requests. */
function buildTimedSteps(services: readonly NamedVirtualServer[], context: ImportContext): readonly ImportListItem[] {
  const candidates = services
    .flatMap(({ name, config }) => config.realServers.map((server) => ({ service: name, config, server })))
    .filter(({ server }) => server.weight > 0)
    .map((candidate) => ({ ...candidate, stop: findStoppableNode(candidate.server, context) }))
    .sort((a, b) => Math.sign(a.server.checkers.length) - Math.sign(b.server.checkers.length));
  const sample = candidates
    .filter(({ stop }, i) => stop !== undefined && candidates.findIndex((c) => c.stop === stop) === i)
    .slice(0, MAX_STOPPED_SERVERS);
  if (sample.length < candidates.length)
    context.notes.warn(
      candidates.find((c) => !sample.includes(c))?.server.statement.location,
      `the failure of ${candidates.length - sample.length} of ${candidates.length} real servers: the sample is ${formatList(sample.map((c) => `${c.stop} of ${c.service}`)) || 'empty'}`,
    );
  const others = context.services.filter((s) => !services.includes(s));
  return sample.map(({ service, config, stop, server }) => {
    const program = getServiceAppProgram(config);
    const outages = others.flatMap((other) => predictUnnoticedOutage(other, stop, program, context));
    const fault = { inject: `stop:${stop}/${program}`, outage: toYamlMap(outages) };
    const step = fault.outage ? { fault } : { health: { service, stop } };
    const guesses = outages.map(([name]) => `${name} fails with ${service} on ${stop}, and no health check notices`);
    return { ...createStep(`a health step:${stop}`, server.statement.location, step), guesses };
  });
}

/** One program serves all ports of a real server in the lab. Returns the `outage` of a service that does not check it. */
function predictUnnoticedOutage(
  { name, config }: NamedVirtualServer,
  node: string | undefined,
  program: string | undefined,
  { topology }: ImportContext,
): readonly (readonly [string, string])[] {
  const servers = config.realServers.filter(({ weight }) => weight > 0);
  const stopped = servers.filter(({ address }) => topology.servers.get(address.text)?.name === node);
  const isUnnoticed = stopped.some((server) => findCheckedProgram(config, server) !== program);
  if (getServiceAppProgram(config) !== program || !isUnnoticed) return [];
  return [[name, stopped.length < servers.length ? 'partial' : 'until-healed']];
}

/** Returns the application if a health check uses it, or else the program on another checked port. */
function findCheckedProgram(service: VirtualServerConfig, server: RealServerConfig): string | undefined {
  if (server.checkers.some((c) => checksApplication(c, service, server))) return getServiceAppProgram(service);
  const checker = server.checkers.find(({ kind }) => kind !== 'misc' && kind !== 'ping');
  return checker && serversByProtocol[getCheckerProtocol(checker)].program;
}

/** Fails the health check of one real server, which must then leave the table and return. */
function buildRemovalSteps({ name, config }: NamedVirtualServer, context: ImportContext): readonly ImportListItem[] {
  const [candidate] = config.realServers
    .filter(({ weight, checkers }) => weight > 0 && checkers.length > 0)
    .flatMap((server) => {
      const serverSwitch = findServerSwitch(config, server, context);
      return serverSwitch ? { server, ...serverSwitch } : [];
    });
  const subject = `the failure of a real server of ${describeVirtualServer(config)}`;
  if (!candidate) {
    context.notes.warn(config.location, `${subject}: the lab cannot make its health checks fail`);
    return [];
  }
  const { server, fail, recover } = candidate;
  if (!server.checkers.some((checker) => checker.kind === 'misc' || checksApplication(checker, config, server)))
    context.notes.warn(
      config.location,
      `${subject} on its own port alone: no health check uses that port and protocol`,
    );
  const real = context.topology.servers.get(server.address.text)?.name;
  return [
    ...fail,
    { check: { weight: server.inhibit ? 0 : 'none', real, service: name } },
    ...recover,
    { check: { weight: server.weight, real, service: name, within: formatDetectionTimeout(config) } },
  ].map((step) => createStep(`the test of a health check:${name}`, server.statement.location, step));
}

function formatDetectionTimeout(service: VirtualServerConfig): string {
  return `${Math.ceil(maxDetectionMs(service) / 1000) + 2}s`;
}

/** Prefers to stop the application. Otherwise stops the program on another checked port, or fails a script's stand-in. */
function findServerSwitch(
  service: VirtualServerConfig,
  server: RealServerConfig,
  context: ImportContext,
): ServerSwitch | undefined {
  const node = findStoppableNode(server, context);
  const program = server.checkers.length === 0 ? getServiceAppProgram(service) : findCheckedProgram(service, server);
  if (node === undefined || program === undefined) return findScriptSwitch(server, context);
  const run = (action: string) => [buildCommandStep(node, `svc ${action} ${program}`, `${node} ${action}s ${program}`)];
  return { fail: run('stop'), recover: run('start') };
}

function findScriptSwitch(
  { address, checkers }: RealServerConfig,
  { input, topology }: ImportContext,
): ServerSwitch | undefined {
  const hasStandIn = (program: string) =>
    [...input.standIns.values()].every(({ executables }) => executables.get(program)?.includes(FAILING_SERVER_FILE));
  const namesServer = (command: string) =>
    [/[\s=@]/, /[^\d.]/].some((separator) => command.split(separator).includes(address.text));
  if (
    !checkers.some(
      ({ kind, target }) => kind === 'misc' && namesServer(target) && hasStandIn(getCommandProgram(target)),
    )
  )
    return undefined;
  const node = topology.servers.get(address.text)?.name;
  const run = (command: string, change: string) =>
    input.directors.map(({ name }) =>
      buildCommandStep(name, command, `the health check of ${node} ${change} on ${name}`),
    );
  return {
    fail: run(`echo ${address.text} >> ${FAILING_SERVER_FILE}`, 'fails'),
    recover: run(`rm -f ${FAILING_SERVER_FILE}`, 'recovers'),
  };
}

/** Fails real servers until the quorum is lost, which brings in the sorry server if there is one. */
function buildQuorumSteps({ name, config }: NamedVirtualServer, context: ImportContext): readonly ImportListItem[] {
  const { sorry, quorum, realServers, location } = config;
  if (!sorry && (quorum?.weight ?? 1) === 1) return [];
  const getNode = ({ address }: Pick<RealServerConfig, 'address'>) => context.topology.servers.get(address.text)?.name;
  const isNeededToLoseQuorum = (index: number) =>
    realServers.slice(index).reduce((sum, r) => sum + r.weight, 0) >=
    (quorum?.weight ?? 1) - (config.hysteresis?.weight ?? 0);
  const failing = new Map(realServers.filter((_, i) => isNeededToLoseQuorum(i)).map((r) => [getNode(r), r]));
  const switches = [...failing.values()].flatMap((server) => findServerSwitch(config, server, context) ?? []);
  const sorryNode = sorry && (getNode(sorry) ?? context.input.directors.map((d) => d.name));
  const isSorryFailing = [sorryNode ?? []].flat().some((node) => failing.has(node));
  if (isSorryFailing || switches.length < failing.size) {
    const reason = isSorryFailing ? 'it is also a real server' : 'the lab cannot make every health check fail';
    const subject = `the ${sorry ? 'sorry server' : 'quorum'} of ${describeVirtualServer(config)}`;
    context.notes.warn(sorry?.location ?? location, `${subject}: ${reason}`);
    return [];
  }
  const within = formatDetectionTimeout(config);
  const all = [...new Set(realServers.flatMap((r) => (r.weight > 0 && getNode(r)) || []))];
  // Without a sorry server, the remaining servers stay in the table (update_quorum_state in check/ipwrapper.c).
  const responding = sorryNode ?? all.filter((node) => !failing.has(node));
  return [
    ...switches.flatMap(({ fail }) => fail),
    { check: responding.length > 0 ? { responds: name, by: responding, within } : { unreachable: name, within } },
    ...buildMissingSorryChecks(config, within, context),
    ...switches.flatMap(({ recover }) => recover),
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
