// The default scenario: contracts, the faults of fault-table.ts with the promises of promises.ts, and maintenance.

import { DAEMONS } from '../../cluster/daemons.ts';
import { reloadsProxy } from '../../cluster/faults/definitions.ts';
import { findFault, formatNodeLoss } from '../../cluster/faults/enumerate.ts';
import { createStopFault } from '../../cluster/faults/fault.ts';
import { losesQuorum } from '../../cluster/faults/server-effects.ts';
import { listSaveCommands } from '../../cluster/saved-state.ts';
import { toInventedPart, withStandIns } from '../../cluster/stand-ins.ts';
import type { Waiver } from '../../core/model/hazard.ts';
import { toAddedHost } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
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
  listDirectCables,
  listRoutedDirectors,
  listServices,
} from '../../core/model/lookup.ts';
import { hasTypedWork, lacksKeepalivedUnit } from '../../core/model/machine.ts';
import type { LabNode } from '../../core/model/node.ts';
import { dropsClientsWhenDrained, getSchedulableServers } from '../../core/model/scheduling.ts';
import { isVirtualService, type VirtualService } from '../../core/model/service.ts';
import { isAlikeService, listContractSteps } from '../../core/model/service-classes.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { type FaultStep, KEEPALIVED, listStepFaults, type Step } from '../../core/model/step.ts';
import type { Dependency, ScriptObservation } from '../../core/model/user-files.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { listGroups, uniqueBy } from '../../core/util/lists.ts';
import { splitEndpoint } from '../../programs/common/proxy-config.ts';
import { getProxyProgram, getRoutingProgram, PROXY_PROGRAMS } from '../../programs/index.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import { hasUnmanagedVip } from '../import/obstacles.ts';
import { listClientSites } from './client-sites.ts';
import type { DeriveContext } from './context.ts';
import { findMissingListeners } from './differences.ts';
import { expectCommand, expectHandover, expectMaster, hasFixedMaster, listRoutedRequests } from './expectations.ts';
import {
  type FaultRow,
  listDirectorFaults,
  listDrainedDirectors,
  listLocalServerFaults,
  listServerFaults,
  listServiceFaults,
  listShortFaults,
  listSwitchFaults,
} from './fault-table.ts';
import {
  getMaster,
  groupByMaster,
  groupByPossibleMaster,
  listLocalServerRoles,
  listServerRoles,
  type ScenarioContext,
  type ServerRole,
  sampleDirectors,
} from './parts.ts';
import { findVoidPromises, limitBackendLoss, withPromises } from './promises.ts';
import { listRebootSteps } from './reboots.ts';
import { applyScriptWeights } from './scripts.ts';
import { listServerEventSteps } from './server-events.ts';
import { findServiceClasses } from './service-classes.ts';
import { listUnknownPeers, listUnpredictedFaults } from './unknown-timers.ts';

const MIN_UPTIME_MS = 30_000;

/** Returns a lab with its default scenario. */
export function withDerivedScenario(described: Lab, context: DeriveContext): Lab {
  const vrrp = described.vrrp.map((instance) =>
    instance.preempt ? instance : { ...instance, contenders: listLastingMasters(instance, context) },
  );
  const servers = listServerRoles(described, context);
  const classes = findServiceClasses({ ...described, vrrp }, servers, context);
  const lab = { ...described, vrrp, ...(classes && { representatives: classes.representatives }) };
  noteUntestedFailover(lab, context);
  noteDirectCables(lab, context);
  noteSavedStates(lab, context);
  const localServers = listLocalServerRoles(lab, context);
  const scenario = listSteps({ ...context, lab, servers, localServers, classes });
  const findings = [...(lab.findings ?? []), ...findVoidPromises(lab)];
  const mayHaveUnknownTimers = context.proxies.length > 0 || lab.nodes.some(({ isBlank }) => isBlank);
  return {
    ...lab,
    hasDerivedScenario: true,
    scenario,
    clientSites: listClientSites(lab, context),
    findings,
    ...(mayHaveUnknownTimers && { minUptimeMs: MIN_UPTIME_MS }),
  };
}

/** Lists the members that no other would preempt, so that each must prove its own files. A derived backup has none. */
function listLastingMasters({ name }: VrrpInstance, { cluster }: DeriveContext): readonly string[] {
  if (cluster.directors.some(({ derived }) => derived)) return [];
  const members = cluster.sharedInstances.find((shared) => shared.name === name)?.members ?? [];
  const preempting = members.filter(({ instance }) => instance.preempt || instance.startsAsMaster);
  return members.flatMap(({ director, priority }) => (preempting.some((m) => m.priority > priority) ? [] : director));
}

function noteUntestedFailover(lab: Lab, { notes }: DeriveContext): void {
  const [instance] = lab.vrrp;
  if (!instance) return;
  const hasTraffic = [...listServices(lab), ...listRoutedRequests(lab), ...lab.snat].length > 0;
  if (groupByMaster(lab).size === 0) notes.warn(undefined, `failover: no other director has instance ${instance.name}`);
  else if (!hasTraffic) notes.warn(undefined, 'traffic during a failover: the lab has no address to send requests to');
}

function noteSavedStates(lab: Lab, { notes }: DeriveContext): void {
  const programs = PROXY_PROGRAMS.map(({ name }) => name);
  if (getDirectors(lab).some((node) => !node.isBlank && listSaveCommands(node, programs).length > 0))
    notes.assume(undefined, 'your unit file saves the state of the servers to `server-state-file` before each reload');
}

function noteDirectCables(lab: Lab, { notes }: DeriveContext): void {
  const cables = getDirectors(lab).flatMap(({ name, carrier, interfaces }) => {
    const segments = carrier ? listDirectCables(lab, name) : [];
    return interfaces.filter(({ segment }) => segments.includes(segment));
  });
  for (const { name } of uniqueBy(cables, ({ segment }) => segment))
    notes.assume(
      undefined,
      `${name} is a direct cable between two directors, because its network has only two addresses`,
    );
}

function listSteps(context: ScenarioContext): readonly Step[] {
  const { lab } = context;
  const hasOwnAddresses = ({ addresses }: VrrpInstance) =>
    !addresses[0] || addresses.some(({ address }) => !listServices(lab).some((s) => s.vip === address));
  return [
    ...listContractSteps(lab),
    ...lab.vrrp.filter(hasOwnAddresses).map(({ name }): Step => ({ kind: 'vrrp', instance: name })),
    ...lab.snat
      .filter((rule) => !findSnatInstance(lab, rule) || findVrrpInstanceByAddress(lab, rule.to))
      .map(({ name }): Step => ({ kind: 'snat', rule: name })),
    ...buildUnmanagedVipSteps(context),
    ...listRoutedRequests(lab).map((expect): Step => ({ kind: 'check', expect })),
    ...listFaultSteps(context),
    ...listServerEventSteps(context),
    // Commands follow the faults: after one, faults cannot rely on the declared weights and priorities.
    ...buildSnatTakeoverSteps(lab),
    ...listRebootSteps(context),
  ];
}

/**
 * A lab that can test nothing still starts keepalived, which may reject the files or name the line that it ignores.
 * Without keepalived, it needs a step in which to report the rules that ipvsadm refuses.
 */
export function listStartupSteps(lab: Lab, hasRefusedRules: boolean): readonly Step[] {
  const [first] = getDirectors(lab);
  const director = getDirectors(lab).find(({ keepalived }) => keepalived);
  if (!director && first && hasRefusedRules)
    return [{ kind: 'check', expect: expectCommand(first.name, 'true', 'ipvsadm accepts the rules') }];
  if (!director) return [];
  return [{ kind: 'check', expect: expectCommand(director.name, `pidof ${KEEPALIVED}`, 'keepalived loads its files') }];
}

function listFaultSteps(context: ScenarioContext): readonly FaultStep[] {
  const { lab } = context;
  const toSteps = (rows: readonly FaultRow[]) => rows.flatMap((row) => createRowStep(row, context));
  const directorSteps = toSteps(listDirectorFaults(context));
  const failovers = directorSteps.filter(({ hazard }) => hazard === 'lost director');
  const serverSteps = toSteps(listServerFaults(context));
  const steps = [
    ...failovers,
    ...(failovers.some(({ isAccepted }) => isAccepted) ? [] : buildLastBackupSteps(lab)),
    ...directorSteps.slice(failovers.length),
    ...toSteps(listShortFaults(context)),
    ...toSteps(listSwitchFaults(context)),
    ...repeatBehindBackups(serverSteps, context),
    ...toSteps(sampleProxyDirectors(context).flatMap((node) => listLocalServerFaults(node, context))),
    ...listUnpredictedFaults(lab).flatMap((faults) => createFaultStep(lab, faults)),
    ...toSteps(listServiceFaults(context)),
    ...buildReloadSteps(context),
    ...buildUnhealthyServerSteps(context),
    ...buildHashFallbackSteps(context),
    ...buildProxyMaintenanceSteps(serverSteps, context),
  ];
  // The only server of a service is also all its servers.
  const distinct = uniqueBy(steps, (step) => JSON.stringify([listStepFaults(step), step.master, step.during]));
  return distinct.toSorted((a, b) => Number(mayDiscardTypedState(lab, a)) - Number(mayDiscardTypedState(lab, b)));
}

/** A restart or a reload can repair what is wrong only in a program's memory, so the other faults must come first. */
function mayDiscardTypedState(lab: Lab, step: FaultStep): boolean {
  return listStepFaults(step).some(
    ({ node, program }) => program !== undefined && isDirector(lab, node) && hasTypedWork(getNode(lab, node)),
  );
}

function createRowStep(row: FaultRow, context: ScenarioContext): readonly FaultStep[] {
  return createFaultStep(context.lab, row.faults).map(({ faults: [first, ...others], ...step }) =>
    withPromises({ ...step, faults: [first], ...(others.length > 0 && { simultaneousFaults: others }) }, row, context),
  );
}

/** What no file promises, whatever the fault. */
const COMMON_WAIVERS: readonly Waiver[] = [
  'moved connections',
  'hash agreement',
  'failback announcement',
  'server state',
  'full baseline',
];

/** Creates a step with one fault, or with several that are active together. Returns none if the lab cannot have one of them. */
export function createFaultStep(
  lab: Lab,
  specs: string | readonly string[],
  options: Partial<FaultStep> = {},
): readonly FaultStep[] {
  const texts = [specs].flat();
  const [first, ...others] = texts.map((text) => findFault(lab, text)).filter((fault) => fault !== undefined);
  if (!first || others.length < texts.length - 1) return [];
  const defaults = { flows: 1, expectsSameServer: false, during: [], healed: [], repeat: 1, waivers: COMMON_WAIVERS };
  return [{ kind: 'fault', faults: [first, ...others], ...defaults, ...options }];
}

/** Creates a step that may interrupt services. */
function createCommandStep(node: string, action: 'start' | 'stop', program: string): Step {
  const expect = expectCommand(node, `svc ${action} ${program}`, `${node} ${action}s ${program}`);
  return { kind: 'check', expect, isUnprobed: true };
}

/** Asks for the VIPs that no statement assigns. Nothing replies, so the lab fails as the real cluster would. */
function buildUnmanagedVipSteps({ cluster, lab }: ScenarioContext): readonly Step[] {
  const vips = cluster.services.filter((service) => hasUnmanagedVip(service, cluster)).map(({ vip }) => vip.text);
  return [...new Set(vips)].flatMap((address) => {
    const from = lab.nodes.find((node) => node.kind !== 'director' && findSubnetLink(node, address))?.name;
    return from === undefined ? [] : ({ kind: 'arp', address, from, replies: 1 } as const);
  });
}

/** Reloads keepalived on one director, the table manager and the proxy on each that can have traffic, and the routing daemons. */
function buildReloadSteps(context: ScenarioContext): readonly FaultStep[] {
  const { lab, proxies } = context;
  if (listServices(lab).length === 0 && proxies.length === 0) return [];
  const directors = sampleDirectors(context);
  const keepalived = [...directors, ...getDirectors(lab)]
    .filter((node) => node.keepalived && !lacksKeepalivedUnit(node))
    .slice(0, 1);
  // A cluster manager may run its proxy on only one of them.
  const names = directors.map(({ name }) => name).filter((name) => !listUnknownPeers(lab).includes(name));
  const targets = [
    ...keepalived.map(({ name }) => `${name}/${KEEPALIVED}`),
    ...directors.flatMap(({ name, tableManager }) =>
      tableManager && names.includes(name) ? `${name}/${tableManager.program}` : [],
    ),
    ...proxies.filter(({ node }) => names.includes(node)).map(({ node, program }) => `${node}/${program}`),
  ];
  return [...targets, ...listRoutingDaemons(context)].flatMap((target) => createFaultStep(lab, `reload:${target}`));
}

const MAX_RELOADED_DIRECTORS = 4;

/** Lists the routing daemons that run the user's files, as `NODE/PROGRAM`. */
function listRoutingDaemons({ lab, cluster, notes }: ScenarioContext): readonly string[] {
  const derivedNames = cluster.directors.filter(({ derived }) => derived).map(({ name }) => name);
  // On a blank node, a reload would discard what was only typed into vtysh.
  const given = lab.nodes.filter(
    ({ name, routing, isBlank }) => routing && !routing.predecessor && !isBlank && !derivedNames.includes(name),
  );
  const [dormant] = given.flatMap(({ routing }) => routing?.enabledProtocols ?? []);
  if (dormant !== undefined)
    notes.warn(
      undefined,
      `a reload of the routing daemon: nothing in the lab enables the protocol ${dormant} afterwards`,
    );
  const nodes = given.filter(({ routing }) => !routing?.enabledProtocols);
  const skipped = getDirectors({ nodes }).slice(MAX_RELOADED_DIRECTORS);
  if (skipped.length > 0)
    notes.warn(undefined, `a reload of the routing daemon on ${formatList(skipped.map(({ name }) => name))}`);
  const daemons = nodes.flatMap((node) =>
    node.routing && !skipped.includes(node) ? { name: node.name, ...node.routing } : [],
  );
  return daemons.map(({ name, program }) => `${name}/${getRoutingProgram(program).reloader?.process ?? program}`);
}

/** Makes one real server fail its health checks while it keeps serving, which shows what happens to its connections. */
function buildUnhealthyServerSteps({ lab, servers }: ScenarioContext): readonly FaultStep[] {
  const isRemovable = ({ service, node, checkTarget }: ServerRole) =>
    checkTarget === 'service' &&
    isVirtualService(service) &&
    ['tcp', 'http', 'ssl'].includes(service.health?.probe.kind ?? '') &&
    !losesQuorum(service, node);
  const checked = servers.filter(({ checkTarget }) => checkTarget !== 'none');
  const target = listGroups(checked, ({ node }) => node)
    .filter((roles) => roles.some(({ service }) => !isAlikeService(lab, service.name)))
    .find((roles) => roles.every(isRemovable));
  // Rules may masquerade the requests, which then look like health checks.
  const mayMasquerade = getDirectors(lab).some(({ hasFirewall, setup }) => hasFirewall ?? setup);
  if (!target || mayMasquerade) return [];
  return createFaultStep(lab, `unhealthy:${target[0].node}`);
}

/** Drains a server and then a director. With fallback, the other directors do not send that server's connections to it. */
function buildHashFallbackSteps(context: ScenarioContext): readonly FaultStep[] {
  const { lab } = context;
  const [director] = listDrainedDirectors(context);
  const service = lab.services
    .filter(({ name }) => !isAlikeService(lab, name))
    .find(({ name, fallsBack }) => fallsBack && listRoutedDirectors(lab, name).length > 1);
  const server = service && getSchedulableServers(service).find(({ node }) => !isDirector(lab, node))?.node;
  if (!director || !service || !server) return [];
  const users = lab.services.filter(({ realServers }) => realServers.some(({ node }) => node === server));
  const needsServer = (one: VirtualService) =>
    dropsClientsWhenDrained(one) ||
    losesQuorum(one, server) ||
    getSchedulableServers(one).every(({ node }) => node === server);
  if (users.some(needsServer)) return [];
  return createFaultStep(lab, [`drain:${server}`, `drain:${director.name}`], { services: [service.name] });
}

/** Drains a server of a proxy, makes it fail its health check, and reloads the proxy while it is down. */
function buildProxyMaintenanceSteps(serverSteps: readonly FaultStep[], context: ScenarioContext): readonly FaultStep[] {
  const { lab, servers, proxies } = context;
  const reloads = buildReloadSteps(context).map(({ faults }) => faults[0]);
  const reload = reloads.filter(reloadsProxy).find(({ program = '' }) => getProxyProgram(program).state);
  const pools = proxies[0]?.listeners.flatMap(({ routes }) => routes.map((route) => route.servers)) ?? [];
  const isOn = (node: string, endpoint: string) => hasAddress(getNode(lab, node), splitEndpoint(endpoint).host);
  // A spare or disabled server has no connections to lose.
  const isUsed = (node: string) => pools.flat().some((endpoint) => isOn(node, endpoint));
  const isChecked = (node: string) => servers.every((role) => role.node !== node || role.checkTarget !== 'forgotten');
  const candidates = serverSteps
    .filter(({ gaps }) => !gaps)
    .map(({ faults }) => faults[0])
    .filter(({ node }) => isUsed(node) && isChecked(node) && !isDirector(lab, node));
  // A new worker checks the last server last.
  const choose = (faults: typeof candidates) => faults.findLast(({ kind }) => kind === 'stop') ?? faults.at(-1);
  const fault = choose(candidates);
  if (!reload) return [];
  const emptiesPool = (isRemoved: (endpoint: string) => boolean) =>
    pools.some((pool) => pool.length > 0 && pool.every(isRemoved));
  const hasWholePool = (node: string) => emptiesPool((endpoint) => isOn(node, endpoint));
  const machine = choose(candidates.filter(({ node }) => !hasWholePool(node)))?.node;
  const findSparePort = () => {
    const findNode = (endpoint: string) => candidates.find(({ node }) => isOn(node, endpoint))?.node;
    const endpoint = pools
      .flat()
      .filter((one) => splitEndpoint(one).port !== undefined)
      .findLast((one) => findNode(one) !== undefined && !emptiesPool((other) => other === one));
    return endpoint && `${findNode(endpoint)}=${splitEndpoint(endpoint).port}`;
  };
  // If each machine has all servers of some backend, the faults strike one port.
  const removed = machine ?? findSparePort();
  const hasRedundancy = pools.some((pool) => pool.length > 1);
  const usedNodes = serverSteps.map(({ faults }) => faults[0].node).filter(isUsed);
  if (removed === undefined && hasRedundancy && usedNodes.length > 0 && usedNodes.every(hasWholePool))
    context.notes.warn(undefined, 'a drained or unhealthy server: each machine has all servers of a backend');
  if (!fault) return [];
  const removals = removed === undefined ? [] : [`drain:${removed}`, `unhealthy:${removed}`];
  const steps = [...removals, [fault.text, reload.text]];
  return steps.flatMap((faults) => createFaultStep(lab, faults));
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

/** Leaves out each director whose proxy has the files of an earlier one. */
function listDistinctProxies(names: readonly string[], context: ScenarioContext): readonly ImportedDirector[] {
  const directors = names.flatMap((node) => context.cluster.directors.filter(({ name }) => name === node));
  return directors.filter((b, i) => !directors.slice(0, i).some((a) => haveSameProxyFiles(context, a, b)));
}

/** Of the directors that can have traffic, lists one for each version of the proxy's files. */
function sampleProxyDirectors(context: ScenarioContext): readonly LabNode[] {
  const names = sampleDirectors(context).map(({ name }) => name);
  return listDistinctProxies(names, context).map(({ name }) => getNode(context.lab, name));
}

/** Repeats steps behind each proxy whose files differ from those already tested, because only a master gets requests. */
function repeatBehindBackups(steps: readonly FaultStep[], context: ScenarioContext): readonly FaultStep[] {
  const { lab } = context;
  const instances = lab.vrrp.filter(({ members }) => members[1]);
  const names = instances[0] ? getVrrpMemberNames(instances[0]) : [];
  const distinct = listDistinctProxies(names, context);
  if (!distinct[1]) return steps;
  const canHoldAll = ({ name }: ImportedDirector) =>
    instances.every((vrrp) => getPreferredMasters(vrrp).some(({ node }) => node === name));
  const hasPromise = ({ gaps }: Pick<FaultStep, 'gaps'>) => listServices(lab).some(({ name }) => !gaps?.[name]);
  const repeated = distinct.flatMap((director): readonly FaultStep[] => {
    if (canHoldAll(director)) return steps.map((step) => ({ ...step, master: director.name }));
    // The backups stop first, so that there is only one failover.
    const stops = names
      .toReversed()
      .flatMap((node) => (node === director.name ? [] : createStopFault(node, KEEPALIVED)));
    return steps.flatMap(({ faults, ...step }) =>
      stops[0] && hasPromise(step) ? { ...step, faults: [stops[0], ...stops.slice(1), ...faults] } : [],
    );
  });
  return distinct.some(canHoldAll) ? repeated : [...steps, ...repeated];
}

/** Takes the directors of an instance away in the order of their priorities, so that each further backup must serve alone. */
function buildLastBackupSteps(lab: Lab): readonly FaultStep[] {
  const instances = listServices(lab).flatMap((service) => getServiceVrrpInstances(lab, service));
  const orders = instances.map(getVrrpMemberNames);
  return uniqueBy(orders, (names) => names.join()).flatMap((names) => {
    const losses = names.map((name) => formatNodeLoss(getNode(lab, name)));
    const limit = limitBackendLoss(lab, names.slice(0, -1), instances);
    return names.length > 2 ? createFaultStep(lab, losses.slice(0, -1), limit) : [];
  });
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
  return [...groupByMaster(lab).values()].flatMap((instances): readonly Step[] => {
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

/** Describes the fault of a step, if it hits a director's program that only a tracker can make up for. */
function describeTrackedFault(lab: Lab, { faults, gaps = {} }: FaultStep): string | undefined {
  const [{ kind, node, program }] = faults;
  if (faults.length > 1 || kind === 'reload') return undefined;
  const hitsProxy = getNode(lab, node).programs?.some(({ name, configPaths }) => name === program && configPaths);
  const daemon = DAEMONS.find(({ name }) => name === program);
  if (hitsProxy) return `a stopped, killed or hung ${daemon?.title ?? 'proxy'}`;
  const needsTracker = Object.values(gaps).some((gap) => gap?.id === 'untracked-program');
  return needsTracker && program !== KEEPALIVED ? 'a failed server on a director' : undefined;
}

/** Returns the script that decides the outcome of a step, and why that is not tested, if the lab has only a stand-in for it. */
export function findDecidingStandIn(lab: Lab, step: Step): { script: string; reason: string } | undefined {
  if (step.kind !== 'fault') return undefined;
  const fault = describeTrackedFault(lab, step);
  const [{ node }] = step.faults;
  const standIns = (lab.replacedTrackers ?? []).filter((one) => (one.node ?? node) === node);
  const instances = groupByPossibleMaster(lab).get(node) ?? [];
  const scripts = instances.map(({ name }) => standIns.find((one) => one.instances.includes(name))?.replacedScript);
  // An instance that does not track the script stays with a dead proxy, whatever the script does.
  const [script] = scripts;
  if (!fault || script === undefined || scripts.includes(undefined)) return undefined;
  return { script, reason: `${fault}: only your own ${script} can show whether the VIP moves` };
}

/** Lists as not tested the faults that only a tracker's stand-in would notice. */
function omitStandInSteps(original: Lab, dependencies: readonly Dependency[]): Lab {
  const replaced = dependencies.filter(({ replacedScript }) => replacedScript !== undefined);
  const replacedTrackers = [...(original.replacedTrackers ?? []), ...replaced];
  if (replacedTrackers.length === 0) return original;
  const lab = { ...original, replacedTrackers };
  const reasons = lab.scenario.map((step) => findDecidingStandIn(lab, step)?.reason);
  const texts = reasons.filter((reason) => reason !== undefined);
  return {
    ...lab,
    scenario: lab.scenario.filter((_, i) => reasons[i] === undefined),
    caveats: { ...lab.caveats, untested: [...new Set([...(lab.caveats?.untested ?? []), ...texts])] },
  };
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
  const steps = [...groupByPossibleMaster(lab)].flatMap(([master, instances]) =>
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
  const end = lab.scenario.findIndex((step) => step.isUnprobed || ['server-event', 'reboot'].includes(step.kind));
  const scenario = lab.scenario.toSpliced(end < 0 ? lab.scenario.length : end, 0, ...steps);
  return omitStandInSteps({ ...lab, scenario, caveats: { ...lab.caveats, assumed: [...assumed] } }, dependencies);
}

/** Returns a lab with what its scripts were seen to need, and with the steps that take it away. */
export function withScriptObservation(lab: Lab, scriptObservation: ScriptObservation): Lab {
  const { standIns, dependencies, findings } = scriptObservation;
  const parts = standIns.map(toInventedPart);
  const replaced = [...(lab.caveats?.replaced ?? []), ...parts.map(({ description }) => description)];
  const untested = [...new Set([...(lab.caveats?.untested ?? []), ...(scriptObservation.untested ?? [])])];
  const extended = withStandIns(lab, standIns);
  // With its name, neither a diagnosis nor a fix takes such a host for one of the user's.
  const hosts = extended.nodes.slice(lab.nodes.length).map(({ name }) => toAddedHost(name));
  const observed = {
    ...extended,
    scriptObservation,
    inventedParts: [...(lab.inventedParts ?? []), ...parts, ...hosts],
    services: applyScriptWeights(lab, scriptObservation),
    findings: [...(lab.findings ?? []), ...findings, ...findMissingListeners(lab, standIns)],
    caveats: { ...lab.caveats, replaced, untested },
  };
  return withDependencySteps(observed, dependencies);
}
