import { LOCAL_BACKEND } from '../../cluster/backend-stand-ins.ts';
import { reloadsProxy } from '../../cluster/faults/definitions.ts';
import { findFault, formatNodeLoss, listNodePrograms } from '../../cluster/faults/enumerate.ts';
import { createStopFault } from '../../cluster/faults/fault.ts';
import { findServerProgram, losesQuorum, maxServerRemovalMs } from '../../cluster/faults/server-effects.ts';
import { describeStandIn, NOTIFICATION_LOG, withStandIns } from '../../cluster/stand-ins.ts';
import { getAddressMoveBudget } from '../../core/model/cloud.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getDirectors,
  getNode,
  getNodeAddresses,
  getPreferredMasters,
  getServiceVrrpInstances,
  getVrrpMemberNames,
  hasAddress,
  isDirector,
  listServices,
} from '../../core/model/lookup.ts';
import { findServerNode } from '../../core/model/proxy-servers.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { type Expectation, type FaultStep, KEEPALIVED, listStepFaults, type Step } from '../../core/model/step.ts';
import type { Dependency, ScriptObservation } from '../../core/model/user-files.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatEndpoint, isInNetwork, isLoopback } from '../../core/net/cidr.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { splitEndpoint } from '../../programs/common/proxy-config.ts';
import { getScriptPath } from '../../programs/common/statements.ts';
import { getProxyProgram } from '../../programs/index.ts';
import type { CheckerConfig } from '../../programs/keepalived/config-model.ts';
import { matchesLabService } from '../../programs/keepalived/custom-configs.ts';
import { type ImportedDirector, listTakeoverPrograms } from '../import/cluster.ts';
import { hasUnmanagedVip } from '../import/obstacles.ts';
import { isOnSegments } from '../resolve/routing.ts';
import { MARGIN_MS, maxMasterChangeMs } from '../resolve/step.ts';
import { type DeriveContext, isGuessedLink } from './context.ts';
import { findMissingListeners } from './differences.ts';
import { findMailbox } from './mail.ts';
import { listProxyOutages, listRedundantNextHops } from './routing.ts';
import { getStandInPath, hasStandIn } from './scripts.ts';
import { checksApplication } from './services.ts';
import { hasUnknownFailover, listUnpredictedFaults } from './unknown-timers.ts';

/** Stopping a server takes two cycles of its health check, so large clusters get a sample. */
const MAX_STOPPED_SERVERS = 4;
/** With more servers than this, their health checks make every step expensive, so the sample is halved. */
const VERY_MANY_SERVERS = 50;

const TIMING = { intervalMs: 50, durationMs: 0 };

interface ScenarioContext extends DeriveContext {
  readonly lab: Lab;
  /** The nodes behind each service of a proxy. */
  readonly backends: ReadonlyMap<string, readonly string[]>;
}

/** Returns a lab with its default scenario. */
export function withDerivedScenario(context: ScenarioContext): Lab {
  const vrrp = context.lab.vrrp.map((instance) =>
    instance.preempt ? instance : { ...instance, contenders: listLastingMasters(instance, context) },
  );
  const lab = { ...context.lab, vrrp };
  return { ...lab, hasDerivedScenario: true, scenario: listSteps({ ...context, lab }) };
}

/** Lists the members that no other would preempt, so that each must prove its own files. A derived backup has none. */
function listLastingMasters({ name }: VrrpInstance, { cluster }: ScenarioContext): readonly string[] {
  if (cluster.directors.some(({ derived }) => derived)) return [];
  const members = cluster.sharedInstances.find((shared) => shared.name === name)?.members ?? [];
  const preempting = members.filter(({ instance }) => instance.preempt || instance.startsAsMaster);
  return members.flatMap(({ director, priority }) => (preempting.some((m) => m.priority > priority) ? [] : director));
}

function listSteps(context: ScenarioContext): readonly Step[] {
  const { lab } = context;
  const hasOwnAddresses = ({ addresses }: VrrpInstance) =>
    !addresses[0] || addresses.some(({ address }) => !listServices(lab).some((s) => s.vip === address));
  return [
    ...listServices(lab).map(({ name }): Step => ({ kind: 'contract', service: name })),
    ...lab.vrrp.filter(hasOwnAddresses).map(({ name }): Step => ({ kind: 'vrrp', instance: name })),
    ...lab.snat
      .filter((rule) => !findSnatInstance(lab, rule) || findVrrpInstanceByAddress(lab, rule.to))
      .map(({ name }): Step => ({ kind: 'snat', rule: name })),
    ...buildUnmanagedVipSteps(context),
    ...listRoutedRequests(lab).map((expect): Step => ({ kind: 'check', expect })),
    ...buildServerSteps(context),
    ...buildUnhealthyServerSteps(context),
    ...buildProxySteps(context),
    ...buildDirectorSteps(context),
    ...buildLastBackupSteps(lab),
    ...listRedundantNextHops(lab).flatMap((name) => createFaultStep(lab, formatNodeLoss(getNode(lab, name)))),
    ...listUnpredictedFaults(lab).flatMap((faults) => createFaultStep(lab, faults)),
    ...buildServingProgramSteps(context),
    // Commands come last: after one, faults cannot rely on the declared weights and priorities.
    ...lab.services.flatMap((service) => buildQuorumSteps(service, context)),
    ...buildSnatTakeoverSteps(lab),
  ];
}

/** Creates a step with one fault, or with several that are active together. Returns none if the lab cannot have one of them. */
export function createFaultStep(
  lab: Lab,
  specs: string | readonly string[],
  options: Partial<FaultStep> = {},
): readonly FaultStep[] {
  const texts = [specs].flat();
  const [first, ...others] = texts.map((text) => findFault(lab, text)).filter((fault) => fault !== undefined);
  if (!first || others.length < texts.length - 1) return [];
  const defaults = { flows: 1, expectsSameServer: false, during: [], healed: [], repeat: 1 };
  return [{ kind: 'fault', faults: [first, ...others], ...defaults, ...options }];
}

function expectCommand(node: string, command: string, title: string, timeoutMs = 0): Expectation {
  return { kind: 'run', run: { node, command, title, exitCode: 0 }, timeoutMs, ...TIMING };
}

/** Creates a step that may interrupt services. */
function createCommandStep(node: string, action: 'start' | 'stop', program: string): Step {
  const expect = expectCommand(node, `svc ${action} ${program}`, `${node} ${action}s ${program}`);
  return { kind: 'check', expect, isUnprobed: true };
}

function expectMaster(vrrp: VrrpInstance, node: string): Expectation {
  const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
  return { kind: 'master', nodes: [node], instance: vrrp.name, timeoutMs, ...TIMING };
}

function getMaster({ members }: VrrpInstance): string {
  return members[0]?.node ?? '';
}

/** Returns whether the same director is master whenever all are healthy. */
function hasFixedMaster(vrrp: VrrpInstance): boolean {
  return vrrp.preempt && getPreferredMasters(vrrp).length === 1;
}

/** Expects the master of these instances to hand them over while a fault is active. */
function expectHandover(instances: readonly VrrpInstance[]): Pick<FaultStep, 'during' | 'healed'> {
  const during = instances.flatMap((vrrp) => {
    const [, second, third] = vrrp.members;
    const vip = vrrp.addresses[0]?.address;
    if (second?.priority !== third?.priority || !vip) return second ? expectMaster(vrrp, second.node) : [];
    // Either of two equal backups may take over.
    const master = getMaster(vrrp);
    const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
    return expectCommand(master, `[ -z "$(ip address show to ${vip})" ]`, `${master} gives up ${vip}`, timeoutMs);
  });
  return { during, healed: instances.filter(hasFixedMaster).map((vrrp) => expectMaster(vrrp, getMaster(vrrp))) };
}

/** Lists the directors that have the highest priority in an instance, each with those instances. */
function groupByMaster({ vrrp }: Pick<Lab, 'vrrp'>): readonly (readonly [string, readonly VrrpInstance[]])[] {
  const redundant = vrrp.filter(({ members }) => members.length > 1);
  return [...groupBy(redundant, getMaster)];
}

/** Lists every director that can be master while all are healthy, each with those instances and as their first member. */
function groupByPossibleMaster({ vrrp }: Lab): ReturnType<typeof groupByMaster> {
  return groupByMaster({
    vrrp: vrrp.flatMap((instance) =>
      getPreferredMasters(instance).map((master) => ({
        ...instance,
        members: [master, ...instance.members.filter((member) => member !== master)],
      })),
    ),
  });
}

/** Asks for the VIPs that no statement assigns. Nothing replies, so the lab fails as the real cluster would. */
function buildUnmanagedVipSteps({ cluster, lab }: ScenarioContext): readonly Step[] {
  const vips = cluster.services.filter((service) => hasUnmanagedVip(service, cluster)).map(({ vip }) => vip.text);
  return [...new Set(vips)].flatMap((address) => {
    const from = lab.nodes.find((node) => node.kind !== 'director' && findSubnetLink(node, address))?.name;
    return from === undefined ? [] : ({ kind: 'arp', address, from, replies: 1 } as const);
  });
}

/** If the directors are routers, expects the first client to reach those that serve a port. */
function listRoutedRequests(lab: Lab): readonly Expectation[] {
  const [client, ...others] = lab.nodes.filter(({ kind }) => kind === 'client');
  const timeoutMs = 4 * Math.max(0, ...lab.vrrp.map((v) => v.advertIntervalMs)) + 2000;
  return others.flatMap((node) => {
    const [address, port] = [getNodeAddresses(node)[0], node.serve[0]?.port];
    if (!client || !address || !port) return [];
    const command = `curl -gfsS -m 1 http://${formatEndpoint(address, port)}/`;
    return expectCommand(client.name, command, `${client.name} gets a response from ${address}`, timeoutMs);
  });
}

/** Lists the real servers that have a health check, with the program whose failure it notices. Otherwise it notices that of the host. */
function listCheckedServers({ cluster, lab, plans }: ScenarioContext) {
  return cluster.services.flatMap((config) => {
    const { vip, protocol, port, realServers } = config;
    const service = lab.services.find(
      (s) => s.vip === vip.text && s.protocol === protocol && (s.port === port || port === 0),
    );
    return realServers.flatMap((server) => {
      const node = findNodeByAddress(lab, server.address.text);
      if (!node || !service?.health || server.weight === 0) return [];
      const checksProgram = !server.checkers[0] || server.checkers.some((c) => checksApplication(c, config, server));
      const program = checksProgram && !node.container ? findServerProgram(lab, service, node.name) : undefined;
      // A director's trackers may react to its programs too.
      if (node.kind === 'director' && (!program || lab.vrrp.some((v) => v.trackerDelayMs !== undefined))) return [];
      // A check of another port, or the stand-in of a script, fails once the server runs no program at all.
      const needsPort = ({ kind, target }: CheckerConfig) =>
        kind === 'misc'
          ? protocol === 'tcp' && [...plans.values()].some((plan) => hasStandIn(plan, getScriptPath(target)))
          : ['tcp', 'http', 'ssl', 'dns'].includes(kind);
      const all = node.kind !== 'director' && server.checkers.some(needsPort) ? listNodePrograms(lab, node) : [];
      const programs = program ? [program] : all;
      return { node: node.name, service, program, programs, isChecked: server.checkers.length > 0 };
    });
  });
}

/** The coverage shows the checks that the sample leaves out. */
function sampleServers<T extends { readonly node: string }>(servers: readonly T[]): readonly T[] {
  const distinct = uniqueBy(servers, ({ node }) => node);
  // The last server of a list is the likeliest to differ from the others.
  const size = distinct.length > VERY_MANY_SERVERS ? MAX_STOPPED_SERVERS / 2 : MAX_STOPPED_SERVERS;
  return distinct.length > size ? [...distinct.slice(0, size - 1), ...distinct.slice(-1)] : distinct;
}

/** Stops the real servers in turn. One that alone has no health check comes first, to show that it keeps getting requests. */
function buildServerSteps(context: ScenarioContext): readonly Step[] {
  const { lab, notes } = context;
  const servers = listCheckedServers(context);
  const sorted = servers.toSorted((a, b) => Number(a.isChecked) - Number(b.isChecked));
  return sampleServers(sorted).flatMap(({ node }) => {
    const own = servers.filter((server) => server.node === node);
    const program = own.every((server) => server.program === own[0]?.program) ? own[0]?.program : undefined;
    for (const { service } of own.filter((server) => !server.program))
      notes.warn(
        undefined,
        `the failure of only the program of ${service.name}: no built-in health check uses its port and protocol`,
      );
    // One program serves all ports of a real server in the lab, also those that nothing checks.
    const unchecked = lab.services.filter(
      (s) =>
        !s.health &&
        getSchedulableServers(s).some((r) => r.node === node) &&
        (program ?? findServerProgram(lab, s, node)) === findServerProgram(lab, s, node),
    );
    for (const { name } of unchecked)
      notes.assume(undefined, `${name} fails with the other services of its real servers, and no health check notices`);
    const isOnlyServer = (s: VirtualService) => getSchedulableServers(s).every((r) => r.node === node);
    const outages = unchecked.map((s) => [s.name, isOnlyServer(s) ? 'until-healed' : 'partial'] as const);
    const fault = program ? `stop:${node}/${program}` : formatNodeLoss(getNode(lab, node));
    return createFaultStep(lab, fault, unchecked[0] && { outage: Object.fromEntries(outages) });
  });
}

/** Makes one real server fail its health checks while it keeps serving, which shows what happens to its connections. */
function buildUnhealthyServerSteps(context: ScenarioContext): readonly Step[] {
  const { lab } = context;
  const servers = listCheckedServers(context);
  const isRemovable = ({ service, node, program, isChecked }: (typeof servers)[number]) =>
    isChecked &&
    program &&
    ['tcp', 'http', 'ssl'].includes(service.health?.probe.kind ?? '') &&
    !losesQuorum(service, node);
  const target = servers.find(({ node }) => servers.every((server) => server.node !== node || isRemovable(server)));
  // Rules may masquerade the requests, which then look like health checks.
  const mayMasquerade = getDirectors(lab).some(({ hasFirewall, setup }) => hasFirewall ?? setup);
  return target && !mayMasquerade && servers.length <= VERY_MANY_SERVERS
    ? createFaultStep(lab, `unhealthy:${target.node}`)
    : [];
}

/** Drains a server of a proxy, makes it fail its health check, and reloads the proxy while it is down. */
function buildMaintenanceSteps(
  stops: readonly FaultStep[],
  others: readonly FaultStep[],
  context: ScenarioContext,
): readonly Step[] {
  const { lab, backends } = context;
  const reload = others.map(({ faults }) => faults[0]).find(reloadsProxy);
  const used = context.proxies[0]?.listeners.flatMap(({ routes }) => routes.flatMap(({ servers }) => servers)) ?? [];
  // A spare or disabled server has no connections to lose.
  const isUsed = (node: string) =>
    used.some((endpoint) => hasAddress(getNode(lab, node), splitEndpoint(endpoint).host));
  // A new worker checks the last server last.
  const stop = stops.findLast(
    ({ faults: [{ node }], outage }) =>
      !outage && isUsed(node) && !isDirector(lab, node) && !isUncheckedBackend(node, context),
  );
  const isLarge = new Set([...backends.values()].flat()).size > VERY_MANY_SERVERS;
  if (!stop || !reload?.program || !getProxyProgram(reload.program).state || isLarge) return [];
  const [fault] = stop.faults;
  return [
    ...createFaultStep(lab, `drain:${fault.node}`),
    ...createFaultStep(lab, `unhealthy:${fault.node}`),
    { ...stop, faults: [fault, reload] },
  ];
}

/**
 * Returns whether two directors' proxies have the same files, except that each may name its own host and addresses, and
 * its own copy of a stand-in certificate.
 */
function haveSameProxyFiles({ lab, proxies }: ScenarioContext, a: ImportedDirector, b: ImportedDirector): boolean {
  const [wordsA = [], wordsB = []] = [a, b].map(({ proxy }) =>
    [...(proxy?.files.values() ?? [])].flatMap((file) =>
      (typeof file === 'string' ? file : file.bytes.toString()).split(/\s+/),
    ),
  );
  const [ownA = [], ownB = []] = [a, b].map(({ name }) => [
    name,
    ...getNodeAddresses(getNode(lab, name)),
    ...Object.keys(proxies.find(({ node }) => node === name)?.files ?? {}),
  ]);
  const isSame = (word: string, i: number) =>
    word === wordsB[i] || ownA.some((own, n) => word.replace(own, ownB[n] ?? own) === wordsB[i]);
  return wordsA.length === wordsB.length && wordsA.every(isSame);
}

/** Repeats steps behind each proxy whose files differ from those already tested, because only a master gets requests. */
function repeatBehindBackups(steps: readonly FaultStep[], context: ScenarioContext): readonly Step[] {
  const { lab, cluster } = context;
  const instances = lab.vrrp.filter(({ members }) => members[1]);
  const names = instances[0] ? getVrrpMemberNames(instances[0]) : [];
  const directors = names.flatMap((node) => cluster.directors.filter(({ name }) => name === node));
  const distinct = directors.filter((b, i) => !directors.slice(0, i).some((a) => haveSameProxyFiles(context, a, b)));
  if (!distinct[1]) return steps;
  const canHoldAll = ({ name }: ImportedDirector) =>
    instances.every((vrrp) => getPreferredMasters(vrrp).some(({ node }) => node === name));
  const repeated = distinct.flatMap((director): readonly Step[] => {
    if (canHoldAll(director)) return steps.map((step) => ({ ...step, master: director.name }));
    // The backups stop first, so that there is only one failover.
    const stops = names
      .toReversed()
      .flatMap((node) => (node === director.name ? [] : createStopFault(node, KEEPALIVED)));
    // A service with a single server has no health check to get wrong.
    return steps.flatMap(({ faults, outage, ...step }) =>
      stops[0] && !outage ? { ...step, faults: [stops[0], ...stops.slice(1), ...faults] } : [],
    );
  });
  return distinct.some(canHoldAll) ? repeated : [...steps, ...repeated];
}

/** Returns whether a director's proxy would keep using a failed node, although it has another. */
function isUncheckedBackend(name: string, { lab, proxies }: ScenarioContext): boolean {
  return proxies.some(({ node, backends }) =>
    backends.some(
      ({ servers }) => servers[1] && servers.some((s) => s.isUnchecked && findServerNode(lab, s, node)?.name === name),
    ),
  );
}

/** Stops the backends in turn, and then reloads, kills and suspends the proxy on each master. */
function buildProxySteps(context: ScenarioContext): readonly Step[] {
  const { lab, backends, cluster, plans, accepted, notes } = context;
  // The sample begins with the servers that lack a health check, and continues with one of each backend.
  const servers = [...backends.values()]
    .flatMap((nodes) => nodes.map((node, index) => ({ node, index, isUnchecked: isUncheckedBackend(node, context) })))
    .sort((a, b) => Number(b.isUnchecked) - Number(a.isUnchecked) || a.index - b.index);
  const backendSteps = sampleServers(servers).flatMap(({ node: name, isUnchecked }) => {
    const node = getNode(lab, name);
    const programs = listNodePrograms(lab, node);
    const program = node.kind === 'director' ? LOCAL_BACKEND : programs.length === 1 && programs[0];
    const sole = [...backends]
      .filter(([, nodes]) => nodes.join() === name)
      .map(([service]) => [service, 'until-healed'] as const);
    // A proxy without a health check can still retry a refused connection, but not get past a dead host.
    const stopsProgram = program && (!isUnchecked || node.kind === 'director');
    const fault = stopsProgram ? `stop:${name}/${program}` : formatNodeLoss(node);
    return createFaultStep(lab, fault, sole[0] && { outage: Object.fromEntries(sole) });
  });
  const masters = groupByPossibleMaster(lab).map(([master]) => master);
  const proxySteps = cluster.directors.flatMap(({ name, proxy, config }, i) => {
    if (!proxy || hasUnknownFailover(lab) || !(masters[0] ? masters.includes(name) : i === 0)) return [];
    const target = `${name}/${proxy.program}`;
    const options = masters[0] ? {} : { outage: lab.vrrp[0] ? ('until-healed' as const) : listProxyOutages(lab, name) };
    const missing = [...config.trackers.values()].find((t) => hasStandIn(plans.get(name), getScriptPath(t.target)));
    const isAccepted = accepted.includes(`hung ${proxy.program}`);
    const isRateLimited = !masters[0] && listServices(lab).some(({ requestPauseMs }) => requestPauseMs);
    const obstacle = [
      missing && 'the script that would notice it is missing',
      isAccepted && 'the lab file lists it as untested',
      isRateLimited && 'the requests that wait for it would exceed its rate limit',
    ].find(Boolean);
    if (obstacle) notes.warn(missing?.location, `a hung ${proxy.program}: ${obstacle}`);
    return [
      ...createFaultStep(lab, `reload:${target}`),
      ...createFaultStep(lab, `disable:${target}`, options),
      ...(obstacle ? [] : createFaultStep(lab, `hang:${target}`, options)),
    ];
  });
  return [
    ...repeatBehindBackups(backendSteps, context),
    ...buildMaintenanceSteps(backendSteps, proxySteps, context),
    ...proxySteps,
  ];
}

/** Reloads keepalived under traffic. Then cuts each master's links, and kills it. */
function buildDirectorSteps(context: ScenarioContext): readonly Step[] {
  const { lab, notes, backends, cluster } = context;
  const groups = groupByPossibleMaster(lab);
  const reloaded = groups[0]?.[0] ?? getDirectors(lab).find(({ keepalived }) => keepalived)?.name;
  const requests = listRoutedRequests(lab);
  const backendNodes = [...backends.values()].flat();
  const servers = [...lab.services.flatMap((s) => s.realServers.map((r) => r.node)), ...backendNodes];
  if (!groups[0] && lab.vrrp[0]) notes.warn(undefined, `failover: no other director has instance ${lab.vrrp[0].name}`);
  if (groups[0] && !listServices(lab)[0] && !requests[0] && !lab.snat[0])
    notes.warn(undefined, 'traffic during a failover: the lab has no address to send requests to');
  return [
    ...(reloaded && listServices(lab)[0] ? createFaultStep(lab, `reload:${reloaded}/${KEEPALIVED}`) : []),
    ...groups.flatMap(([master, instances]) => {
      const { staticAddresses = [] } = cluster.directors.find(({ name }) => name === master)?.config ?? {};
      const node = getNode(lab, master);
      // A master that is also a backend takes that with it, and the other proxies need time to notice.
      const removalMs = backendNodes.includes(master) ? (lab.proxyTimers?.timeoutMs ?? 0) : 0;
      const vips = listServices(lab).map(({ vip }) => vip);
      const moveMs = getAddressMoveBudget(lab, vips)?.ms ?? 0;
      const options =
        removalMs > 0 ? { outage: removalMs + moveMs + Math.max(...instances.map(maxMasterChangeMs)) } : {};
      const cuts = [...new Set(node.interfaces.map(({ segment }) => segment))].flatMap((segment) => {
        const tracks = (v: VrrpInstance) =>
          v.segment === segment || v.track.some((t) => 'segment' in t && t.segment === segment);
        const leadsToServers = servers.some((name) => isOnSegments(getNode(lab, name), [segment]));
        const isKnown =
          !isGuessedLink(context.source, master, segment) ||
          staticAddresses.some(({ address }) =>
            node.interfaces.some((i) => i.segment === segment && i === findSubnetLink(node, address.text)),
          );
        if (!instances.some(tracks) && leadsToServers && !isKnown)
          notes.warn(
            undefined,
            `the loss of ${master}'s link to the servers: no instance tracks it, and its address there is a guess`,
          );
        if (!instances.some(tracks) && !(leadsToServers && isKnown)) return [];
        // A weight lowers the priority instead of stopping the adverts, so the step has to expect the failover itself.
        const hasWeight = (v: VrrpInstance) =>
          v.segment !== segment && v.track.some((t) => 'segment' in t && t.segment === segment && t.weight !== 0);
        const { during, healed } = expectHandover(instances.filter(hasWeight));
        return createFaultStep(lab, `cut:${master}@${segment}`, {
          ...options,
          during: [...during, ...expectStrandedServices(lab, instances, tracks, segment), ...requests],
          healed: [...healed, ...requests],
        });
      });
      // One failover shows the timers of an instance. The steps above show what each other master tracks.
      if (!lab.vrrp.some((vrrp) => getMaster(vrrp) === master)) return cuts;
      const during = [...instances.flatMap((vrrp) => listNotifications(vrrp, context)), ...requests];
      const losses = createFaultStep(lab, formatNodeLoss(node), { ...options, during, healed: requests });
      // The loss of a blank node with a single link is the cut of that link.
      const isRepeated = node.isBlank && node.interfaces.length === 1;
      return isRepeated ? losses : [...cuts, ...losses];
    }),
  ];
}

/** Takes the directors of an instance away in the order of their priorities, so that each further backup must serve alone. */
function buildLastBackupSteps(lab: Lab): readonly Step[] {
  const instances = listServices(lab).flatMap((service) => getServiceVrrpInstances(lab, service));
  const orders = instances.map(getVrrpMemberNames);
  return uniqueBy(orders, (names) => names.join()).flatMap((names) => {
    const losses = names.map((name) => formatNodeLoss(getNode(lab, name)));
    return names.length > 2 ? createFaultStep(lab, losses.slice(0, -1)) : [];
  });
}

/** Stops each program without a reader that serves a VIP on a redundant director, such as a web server. */
function buildServingProgramSteps({ lab, proxies }: ScenarioContext): readonly Step[] {
  const services = lab.blackBoxServices ?? [];
  const ports = services.map(({ protocol, port }) => `${protocol}:${port}`);
  const unpredicted = hasUnknownFailover(lab) ? services.flatMap((s) => s.unknownTimers?.balancers ?? []) : [];
  const masters = groupByPossibleMaster(lab).map(([master]) => master);
  return [...new Set([...masters, ...listRedundantNextHops(lab), ...unpredicted])].flatMap((node) => {
    const hasOwnSteps = (program: string) =>
      !hasUnknownFailover(lab) && proxies.some((proxy) => proxy.node === node && proxy.program === program);
    return (getNode(lab, node).programs ?? [])
      .filter(({ name, ready, isStandIn }) => !isStandIn && !hasOwnSteps(name) && ready.some((c) => ports.includes(c)))
      .flatMap(({ name }) => createFaultStep(lab, `stop:${node}/${name}`));
  });
}

/** Expects real servers to respond for each service whose master keeps its VIP when it loses their segment. */
function expectStrandedServices(
  lab: Lab,
  instances: readonly VrrpInstance[],
  tracksSegment: (vrrp: VrrpInstance) => boolean,
  segment: string,
): readonly Expectation[] {
  const moves = (vrrp: VrrpInstance) =>
    instances.some((other) => tracksSegment(other) && (other === vrrp || (vrrp.sync && other.sync === vrrp.sync)));
  return lab.services.flatMap((service): Expectation | [] => {
    const vrrp = instances.find(({ addresses }) => addresses.some(({ address }) => address === service.vip));
    const nodes = [...new Set(getSchedulableServers(service).map(({ node }) => node))];
    const isCutOff = nodes.every((name) => getNode(lab, name).interfaces.every((i) => i.segment === segment));
    if (!vrrp || moves(vrrp) || !nodes[0] || !isCutOff) return [];
    const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
    return { kind: 'responds', service: service.name, by: service.sorry ? nodes : [], timeoutMs, ...TIMING };
  });
}

/** Expects the stand-ins of the notify scripts to have run on the backup that takes over, and its mail. */
function listNotifications(vrrp: VrrpInstance, { lab, cluster, plans, notes }: ScenarioContext): Expectation[] {
  const members = cluster.sharedInstances.find(({ name }) => name === vrrp.name)?.members ?? [];
  const [master, backup] = vrrp.members.map(({ node }) => members.find(({ director }) => director === node));
  if (!master || !backup || vrrp.members[1]?.priority === vrrp.members[2]?.priority) return [];
  const { director, instance } = backup;
  const [[unmatched], programs] = [listTakeoverPrograms(master), listTakeoverPrograms(backup)];
  if (unmatched && !programs[0])
    notes.warn(
      unmatched.statement.location,
      `the failover of what ${unmatched.path} does: ${director} runs no script when it becomes master`,
    );
  const expectEntry = (text: string, title: string, node = director) =>
    expectCommand(node, `grep -F '${text.replaceAll("'", String.raw`'\''`)}' ${NOTIFICATION_LOG}`, title, 3000);
  const paths = programs
    .flatMap(({ path }) => getStandInPath(path) ?? [])
    .filter((path) => plans.get(director)?.missingScripts.includes(path));
  const sender = cluster.directors.find(({ name }) => name === director);
  const mailbox = instance.sendsMail && sender && findMailbox(lab, sender);
  const runs = [...new Set(paths)].map((path) => expectEntry(path, `${path} has run`));
  if (!mailbox) return runs;
  const subject = `${instance.name} - Entering MASTER state`;
  return [...runs, expectEntry(subject, `${director} sends mail about ${instance.name}`, mailbox.name)];
}

/** Stops real servers until the quorum is lost, which brings in the sorry server if there is one. */
function buildQuorumSteps(service: VirtualService, context: ScenarioContext): readonly Step[] {
  const { name, sorry, quorum, realServers, health } = service;
  const { lab, cluster, notes } = context;
  const configs = cluster.directors.map(({ name: director, config }) => ({
    director,
    config: config.services.find((s) => matchesLabService(s, service)),
  }));
  // The model lacks a sorry server at 127.0.0.1 in NAT mode. It cannot respond, and this test shows that.
  const isLocal = sorry
    ? sorry.node === 'localhost'
    : configs.some((c) => c.config?.sorry && isLoopback(c.config.sorry.address));
  if (!health || (!sorry && !isLocal && (quorum?.weight ?? 1) === 1)) return [];
  const minWeight = (quorum?.weight ?? 1) - (configs[0]?.config?.hysteresis?.weight ?? 0);
  const failing = new Set(
    realServers
      .filter((r, i) => r.weight > 0 && realServers.slice(i).reduce((sum, { weight }) => sum + weight, 0) >= minWeight)
      .map((r) => r.node),
  );
  const stoppable = listCheckedServers(context).filter((server) => server.service === service && server.programs[0]);
  const stops = [...failing].flatMap((node) => stoppable.find((server) => server.node === node) ?? []);
  const sorryNodes = isLocal ? getDirectors(lab).map((d) => d.name) : sorry && [sorry.node];
  if (sorryNodes?.some((node) => failing.has(node)) || stops.length < failing.size) {
    const reason =
      stops.length < failing.size ? 'the lab cannot make every health check fail' : 'it is also a real server';
    notes.warn(undefined, `the ${sorry ? 'sorry server' : 'quorum'} of ${name}: ${reason}`);
    return [];
  }
  const timing = { timeoutMs: maxServerRemovalMs(health) + 3 * health.intervalMs + 2 * MARGIN_MS, ...TIMING };
  const all = [...new Set(getSchedulableServers(service).map((r) => r.node))];
  // Without a sorry server, the remaining servers stay in the table (update_quorum_state in check/ipwrapper.c).
  const by = sorryNodes ?? all.filter((node) => !failing.has(node));
  // Requests only reach the master, so the table of a director whose file lacks the sorry server is read too.
  const endpoint = sorry && formatEndpoint(sorry.address, sorry.port);
  const lacking = configs.filter(({ config }) => endpoint && config && !config.sorry);
  const tableSteps = lacking.map(({ director }): Step => {
    const title = `${director} has the sorry server ${endpoint} in its table too`;
    const expect = expectCommand(director, `ipvsadm -Ln | grep -F '> ${endpoint} '`, title, timing.timeoutMs);
    return { kind: 'check', expect, isUnprobed: true };
  });
  const belowQuorum: Expectation = by[0]
    ? { kind: 'responds', service: name, by, ...timing }
    : { kind: 'unreachable', service: name, ...timing };
  return [
    ...stops.flatMap(({ node, programs }) => programs.map((program) => createCommandStep(node, 'stop', program))),
    { kind: 'check', expect: belowQuorum },
    ...tableSteps,
    ...stops.flatMap(({ node, programs }) => programs.map((program) => createCommandStep(node, 'start', program))),
    { kind: 'check', expect: { kind: 'responds', service: name, by: all, ...timing } },
  ];
}

/** Returns the redundant instance whose master receives a rule's traffic. */
function findSnatInstance(lab: Lab, { to, inside }: SnatRule): VrrpInstance | undefined {
  const gateway = getNode(lab, inside).routes[0]?.via ?? '';
  const vrrp = findVrrpInstanceByAddress(lab, to) ?? findVrrpInstanceByAddress(lab, gateway);
  return vrrp?.members[1] && vrrp;
}

/** Makes each director master in turn. The rule of a peer must work too, unless the director translates the same packets itself. */
function buildSnatTakeoverSteps(lab: Lab): readonly Step[] {
  const covers = (own: SnatRule, rule: SnatRule) =>
    isInNetwork(getNodeAddresses(getNode(lab, rule.inside))[0] ?? '', own.from) &&
    (['destination', 'in', 'out'] as const).every((key) => [undefined, rule[key]].includes(own[key])) &&
    rule.protocols.every((p) => own.protocols.includes(p));
  const isRequired = (rule: SnatRule, director: string) =>
    rule.director === director ||
    findVrrpInstanceByAddress(lab, rule.to) ||
    !lab.snat.some((own) => own.director === director && covers(own, rule));
  return groupByMaster(lab).flatMap(([, instances]): readonly Step[] => {
    const rules = lab.snat.filter((rule) => instances.some((vrrp) => vrrp === findSnatInstance(lab, rule)));
    const [vrrp] = instances;
    if (!vrrp || !rules[0]) return [];
    const members = getVrrpMemberNames(vrrp);
    const rounds = members.flatMap((director, i): readonly Step[] => {
      const contracts = rules
        .filter((rule) => isRequired(rule, director))
        .map(({ name }): Step => ({ kind: 'snat', rule: name }));
      if (i === 0 && instances.every(hasFixedMaster))
        return contracts.filter((_, n) => !findVrrpInstanceByAddress(lab, rules[n]?.to ?? ''));
      const others = members.filter((node) => node !== director).reverse();
      const switchOthers = (action: 'start' | 'stop') =>
        others.map((node) => createCommandStep(node, action, KEEPALIVED));
      return [
        ...switchOthers('stop'),
        { kind: 'check', expect: expectMaster(vrrp, director) },
        ...contracts,
        ...switchOthers('start'),
      ];
    });
    if (!hasFixedMaster(vrrp)) return rounds;
    return [...rounds, { kind: 'check', expect: expectMaster(vrrp, getMaster(vrrp)) }];
  });
}

/** Returns a lab whose derived scenario also takes each dependency away from each master, whose instances must then move. */
export function withDependencySteps(lab: Lab, dependencies: readonly Dependency[]): Lab {
  if (!lab.hasDerivedScenario) return lab;
  const injected = lab.scenario.flatMap(listStepFaults).map(({ text }) => text);
  const assumed = new Set(lab.caveats?.assumed);
  // What belongs to another director means nothing to a master that has its own of that kind. A script counts as a stand-in.
  const trackers = [...dependencies, ...(lab.scripts ?? []).map((script) => ({ ...script, fault: 'write' }))];
  const getKind = ({ fault }: Dependency) => fault.replace(/:.*/, '');
  const appliesTo = (master: string, dependency: Dependency) =>
    (dependency.node ?? master) === master ||
    !trackers.some(
      (own) =>
        own.node === master &&
        getKind(own) === getKind(dependency) &&
        own.instances.some((name) => dependency.instances.includes(name)),
    );
  const steps = groupByPossibleMaster(lab).flatMap(([master, instances]) =>
    [...new Set(dependencies.map(({ fault }) => fault))].flatMap((fault) => {
      const names = dependencies.flatMap((d) => (d.fault === fault && appliesTo(master, d) ? d.instances : []));
      // In an active-active pair, an instance without any tracker presumably serves the same program as its neighbour.
      const isMirror = (vrrp: VrrpInstance) =>
        vrrp.trackerDelayMs === undefined &&
        !vrrp.services[0] &&
        lab.vrrp.some((v) => names.includes(v.name) && v.segment === vrrp.segment && getMaster(v) !== master);
      const moving = instances.filter((vrrp) => names.includes(vrrp.name) || isMirror(vrrp));
      for (const { name } of moving.filter((vrrp) => !names.includes(vrrp.name)))
        assumed.add(`${name} serves the same program as the other instance on its segment, although it tracks nothing`);
      const text = fault.replace('NODE', master);
      return moving[0] && !injected.includes(text) ? createFaultStep(lab, text, expectHandover(moving)) : [];
    }),
  );
  const end = lab.scenario.findIndex((step) => step.isUnprobed);
  const scenario = lab.scenario.toSpliced(end < 0 ? lab.scenario.length : end, 0, ...steps);
  return { ...lab, scenario, caveats: { ...lab.caveats, assumed: [...assumed] } };
}

/** Returns a lab with what its scripts were seen to need, and with the steps that take it away. */
export function withScriptObservation(lab: Lab, scriptObservation: ScriptObservation): Lab {
  const { standIns, dependencies, findings } = scriptObservation;
  const replaced = [...(lab.caveats?.replaced ?? []), ...standIns.map(describeStandIn)];
  const untested = [...new Set([...(lab.caveats?.untested ?? []), ...(scriptObservation.untested ?? [])])];
  const observed = {
    ...lab,
    scriptObservation,
    findings: [...(lab.findings ?? []), ...findings, ...findMissingListeners(lab, standIns)],
    caveats: { ...lab.caveats, replaced, untested },
  };
  return withDependencySteps(withStandIns(observed, standIns), dependencies);
}
