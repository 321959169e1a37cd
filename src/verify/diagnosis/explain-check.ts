import { predictFailovers } from '../../cluster/faults/failovers.ts';
import { readRoutingHints } from '../../cluster/provision/routing.ts';
import {
  findRoutingDomain,
  getNode,
  getNodeMacs,
  getRoutingDomains,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { HostAddress } from '../../core/model/node.ts';
import { listShortestHops } from '../../core/model/routing-graph.ts';
import { isBgp, listNextHops } from '../../core/model/routing-protocols.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { listGroups } from '../../core/util/lists.ts';
import { parseNodeFiles } from '../../programs/common/syntax.ts';
import { getDriver, getEffectiveTimeouts } from '../../programs/drivers/index.ts';
import { findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import { getProgramTitle, getRoutingProgram } from '../../programs/index.ts';
import { toHops } from '../analysis/hops.ts';
import { findOpenFailures, isFailureOf, listCurrentEvents, listEvents } from '../analysis/logs.ts';
import { formatStatus } from '../analysis/responses.ts';
import { getVipRoutes } from '../analysis/routes.ts';
import { getDestinationEndpoint, getSourceEndpoint, isServiceRequest, isTooBig } from '../analysis/traffic.ts';
import { explainFailedDrain, explainFailedTakeover, explainHashTables } from './active-directors.ts';
import type { Cause, Suspect, Symptom } from './causes.ts';
import {
  explainElection,
  explainHealthCheck,
  explainLateScript,
  explainMissingResignation,
  explainSlowRemoval,
  explainTable,
} from './director.ts';
import type { Incident } from './incident.ts';
import { listLineChanges } from './line-changes.ts';
import {
  explainEarlyElection,
  explainEmptyTable,
  explainEndedConnections,
  explainForgottenHealth,
  explainShutdownTimer,
  explainStuckFlow,
  explainUncheckedDelay,
  measureFailbackMs,
} from './maintenance.ts';
import { describeLineChange } from './rank-lines.ts';
import { explainMissingMark, explainMissingVip } from './trace-request.ts';

/** Lists the settings that could have caused a failed check. `mentionedNodes` are the nodes that the check names. */
type Explainer = (incident: Incident, mentionedNodes: readonly string[]) => readonly Suspect[];

function onDirectors(...causes: readonly Cause[]): Explainer {
  return (incident) => incident.findSuspects(incident.directors, ...causes);
}

function onMentionedNodes(...causes: readonly Cause[]): Explainer {
  return (incident, mentionedNodes) => incident.findSuspects(mentionedNodes, ...causes);
}

function onAnyNode(...causes: readonly Cause[]): Explainer {
  return (incident) => incident.findSuspects([...incident.snapshots.keys()], ...causes);
}

/** A director that has lost its VIPs to a fault may have lost its table too. */
const explainTables: Explainer = (incident) => {
  const { lab, fault, directors } = incident;
  const hasFailedOver = fault && predictFailovers(lab, fault).length > 0;
  return explainTable(incident, hasFailedOver ? directors.filter((node) => node !== fault.node) : directors);
};

/** The kernel accepts connections for a hung proxy, so the path of a request does not show that the VIP should have moved. */
const explainUnnoticedProgram: Explainer = (incident) =>
  incident.fault?.kind === 'hang' ? explainMissingResignation(incident) : [];

/** Says which reaction is missing if a service has not recovered, and the program that should react has no reader. */
const explainMissingRecovery: Explainer = (incident) => {
  const { fault, directors, target, failure } = incident;
  if (!fault || !target?.unknownTimers || !/did not (fully )?recover/.test(failure.actual)) return [];
  const { node, program } = fault;
  if (!directors.includes(node)) {
    const active = directors.filter((name) => !incident.isFaulty(name));
    const text = `nothing takes ${node} out of service`;
    return active.map((name) => ({ cause: 'no-health-check', node: name, text }));
  }
  const text = `nothing moves the VIP when ${program ? `${program} stops` : `the link on ${fault.segments[0]} fails`}`;
  const hasVip = incident.hasAddress(node, target.vip);
  const isOnlyOwner = hasVip && !directors.some((other) => other !== node && incident.hasAddress(other, target.vip));
  return isOnlyOwner ? [{ cause: 'vrrp-tracking', node, text }] : [];
};

/** Without the instances of a typed cluster, only the addresses show a split brain. */
const explainSharedVip: Explainer = (incident) => {
  const { lab, service, directors } = incident;
  const [node, other] = directors.filter(
    (name) => getNode(lab, name).isBlank && service && incident.hasAddress(name, service.vip),
  );
  return node && other
    ? [{ cause: 'duplicate-address', node, text: `VIP ${service?.vip} is active, and on ${other} too` }]
    : [];
};

/** What can make each check fail, apart from a lost request. Every row whose pattern matches the ID applies, in order. */
const EXPLAINERS: readonly (readonly [id: RegExp, ...Explainer[]])[] = [
  [/\.(outage|impact)$/, explainStuckFlow, explainShutdownTimer, explainForgottenHealth, explainUncheckedDelay],
  [/\.(outage|impact)$/, explainEndedConnections, explainEmptyTable],
  [/^service\.|\.(outage|impact)$/, explainWrongResponder, explainHaproxyBackend, explainExhaustedProxy],
  [/^service\./, explainErrorResponses],
  [/^service\.responds/, onDirectors('other-listener')],
  [/^script\./, explainScript],
  [/^(failover\.nexthops|fault\.connections)$/, explainFailedDrain],
  [/^fault\.connections$/, explainFailedTakeover],
  [/^scheduler\.table$/, explainHashTables],
  [/^(service\.idle|run)$/, explainIdleTimeout],
  [/^cluster\.(?!servers)/, explainTables, explainTableChange, explainElection, explainEarlyElection],
  [/^vrrp\.|\.master$/, explainForeignAdverts],
  [/^vrrp\.(id|adverts)/, onDirectors('vrrp-advert')],
  [/^(failover|expect)\.master/, explainMissingResignation],
  [/^vrrp\.|\.(master|garp)$/, explainElection],
  [/^vip\.arp|^arp\./, explainArpReplies, explainSharedVip],
  [/\.lip$/, onDirectors('address', 'dpvs-network', 'link'), onAnyNode('duplicate-address')],
  [
    /^(ospf|bgp|static)\.|\.nexthops$/,
    explainSharedRouterId,
    explainMissingNextHop,
    explainSinglePath,
    onAnyNode('routing'),
    onDirectors('program', 'link', 'address', 'firewall'),
  ],
  [/^failover\.nexthops/, explainSlowWithdrawal],
  [/\.spread$/, explainSpread],
  [
    /^table\.(servers|match|weight)|^health\.|^expect\.(weight|responds)|^(service|persistence)\.|\.table$/,
    explainTables,
  ],
  [/^table\.snat/, onDirectors('program')],
  [/^table\./, explainTableSetting],
  [/^health\.(?!removed)/, explainHealthChecks],
  [/^health\.re|^expect\.weight/, (incident) => explainSlowRemoval(incident, incident.directors)],
  [/^(scheduler|persistence)\.|^service\.(affinity|servers)|^expect\.weight/, onDirectors('scheduling', 'service')],
  [/^(dr|tun|[fs]?nat)\./, onDirectors('forwarding-method', 'translation', 'dpvs-network')],
  // A correct route leads to the wrong director if two masters have the gateway's address.
  [/\.return$/, explainElection],
  [/\.(return|bypass)$/, explainMisroutedReply],
  [/\.clients$/, (incident, nodes) => (incident.service ? incident.findBadRoutes(nodes, incident.service.vip) : [])],
  [/^expect\.output/, explainWeights],
  [/^fault\.unreachable/, explainMissingOutage],
  [/\.localnode$/, explainSecondBalancing],
  [/^tun\.mtu/, onDirectors('path-mtu')],
  [/^traffic\.errors/, explainNetworkErrors],
  [/^service\.integrity/, onDirectors('firewalld-invalid')],
  [/\.mtu$|^service\.integrity|^traffic\.|^snat\./, onAnyNode('mtu', 'firewall'), explainLostIcmp],
  [/^(fault|failover)\.(outage|impact|master)/, explainUnnoticedProgram, explainLateScript],
  [/^(fault|failover)\.(outage|impact)/, explainMissingRecovery],
  [/^(fault|failover)\.outage/, explainSlowTimers],
  [/\.(outage|impact|sticky)$/, explainBrokenConnections],
  [/\.table$/, explainTableChange],
  [/\.sticky$/, explainMovedClients],
  [/^nodes\.config/, onMentionedNodes('link', 'address', 'duplicate-address', 'dpvs-network', 'program', 'mtu')],
  [
    /^run$/,
    (incident) => incident.findSuspects([incident.failure.subject], 'hook'),
    explainHaproxyBackend,
    onAnyNode('mtu'),
  ],
];

/** Returns a failed check as a symptom of the nodes that it mentions. */
export function describeFailedCheck({ lab, failure: { id, subject, actual, expected } }: Incident): Symptom {
  const names = lab.nodes.map(({ name }) => name);
  const mentions = [subject, actual, expected].map((text) => names.filter((n) => text.split(/[^\w-]+/).includes(n)));
  const nodes = mentions.find((mentioned) => mentioned.length > 0) ?? [];
  return { nodes, observation: `The check ${id} ${subject} failed: ${actual} (expected: ${expected})`, suspects: [] };
}

/** Words the state of the cluster that a failed check has seen. */
function describeWrongState({ lab, failure: { id, subject, actual }, fault, service }: Incident): string | undefined {
  if (id === 'files.match') return `The files disagree about ${subject}: ${actual}.`;
  if (id === 'proxy.rule' || id === 'fault.routes') return `${actual}.`;
  if (id === 'vip.unique') {
    const words = actual.split(' ');
    const isManaged = lab.vrrp.some(({ addresses }) => addresses.some(({ address }) => words.includes(address)));
    return `${actual}${isManaged ? '' : ', outside the addresses that VRRP moves'}.`;
  }
  const server = service?.realServers.find(({ node }) => node === fault?.node);
  if (id !== 'health.removed' || !server || !service?.health) return undefined;
  const { probe, port = server.port } = service.health;
  const target = port === server.port ? '' : ` It asks port ${port}, while clients use port ${server.port}.`;
  return `The ${probe.kind.toUpperCase()} check of ${subject} did not remove ${server.node} as its timers predict after ${fault?.text} (${actual}).${target}`;
}

/** No experiment can change a director that is off, so only its peer's file can show why routers are slow to miss it. */
function explainSlowWithdrawal({ lab, fault }: Incident): readonly Suspect[] {
  const detectsFailure = /\b(bfd|timers|hold time|dead)\b/;
  return listLineChanges(lab)
    .filter(({ origin, file }) => origin === 'peer' && file.node === fault?.node)
    .filter(({ added }) => added.some(({ text }) => detectsFailure.test(text)))
    .map(describeLineChange);
}

/** Like `describeFailedCheck`, with the settings that can make that check fail. */
export function explainFailedCheck(incident: Incident): Symptom {
  const symptom = describeFailedCheck(incident);
  const explainers = EXPLAINERS.flatMap(([pattern, ...row]) => (pattern.test(incident.failure.id) ? row : []));
  return {
    ...symptom,
    summary: describeWrongState(incident),
    suspects: explainers.flatMap((explain) => explain(incident, symptom.nodes)),
  };
}

/** Names the servers that respond with an error while others work, and why they still get requests. */
function explainErrorResponses({ failure, target, service }: Incident): readonly Suspect[] {
  const probe = service?.health?.probe.kind;
  const check = probe && `the ${probe === 'custom' ? 'health' : probe.toUpperCase()} check keeps it in service`;
  const reason = service ? `, and ${check ?? 'no health check takes it out of service'}` : '';
  return Object.entries(failure.about?.errorStatuses ?? {}).map(([server, status]) => ({
    cause: 'error-response',
    node: parseRealServerKey(server).node,
    text: `the server responds with ${target ? formatStatus(target, status) : status}${reason}`,
  }));
}

function explainScript({ directors, failure: { subject, actual } }: Incident): readonly Suspect[] {
  return directors.map((node) => ({ cause: 'script', node, text: `${subject} does not work: ${actual}` }));
}

/** Explains a failed request to a VIP by a backend of HAProxy that has lost all its servers. */
function explainHaproxyBackend(incident: Incident): readonly Suspect[] {
  const { lab, step, target, service } = incident;
  const words = step?.kind === 'check' && step.expect.kind === 'run' ? step.expect.run.command.split(/[^\w.:]+/) : [];
  if (target && !service) words.push(target.vip);
  const isRequested = ({ address }: HostAddress) => words.some((w) => w === address || w.startsWith(`${address}:`));
  const members = lab.vrrp.flatMap((vrrp) => (vrrp.addresses.some(isRequested) ? vrrp.members : []));
  return members.flatMap(({ node }): Suspect[] => {
    const events = listCurrentEvents('haproxy', incident.readLog(node));
    const backend = findOpenFailures(events, 'backend')[0]?.name;
    if (backend === undefined) return [];
    const failures = events.filter(isFailureOf('server'));
    const evidence = failures.findLast(({ name }) => name?.startsWith(`${backend}/`))?.message;
    const delayMs = measureFailbackMs(incident, node);
    if (delayMs !== undefined) {
      const text = `keepalived became master ${formatMs(delayMs)} after its return, before HAProxy's health checks had restored a server of ${backend}`;
      return [{ cause: 'empty-table', node, text, evidence }];
    }
    return [{ cause: 'backend', node, text: `HAProxy's backend ${backend} has no available server`, evidence }];
  });
}

function explainMovedClients({ lab, failure, directors, fault }: Incident): readonly Suspect[] {
  const [example] = failure.about?.moves ?? [];
  if (example === undefined) return [];
  const text = `${failure.subject} does not keep its clients on their servers: ${example}`;
  const domain = fault ? undefined : findRoutingDomain(lab, failure.subject);
  const evidence = domain && `The routers spread the connections over ${formatList(listNextHops(domain))}`;
  return directors.map((node) => ({ cause: 'affinity', node, text, evidence }));
}

function explainExhaustedProxy(incident: Incident): readonly Suspect[] {
  return (incident.lab.proxies ?? []).flatMap(({ node, program }): Suspect | [] => {
    const evidence = listEvents(program, incident.readLog(node)).find(({ kind }) => kind === 'overloaded')?.message;
    const text = `${getProgramTitle(program)} has run out of connections`;
    return evidence ? { cause: 'proxy-connections', node, text, evidence } : [];
  });
}

/** The keywords of keepalived.conf that each table check verifies. */
const TABLE_KEYWORDS: Readonly<Record<string, readonly string[]>> = {
  'table.forward': ['lb_kind'],
  'table.scheduler': ['lb_algo'],
  'table.weight': ['weight'],
  'table.persistence': ['persistence_timeout', 'persistence_granularity'],
  'table.limits': ['uthreshold', 'lthreshold'],
  'table.flags': ['ops', 'sh-port', 'sh-fallback', 'mh-port', 'mh-fallback'],
  'table.timeouts': ['lvs_timeouts'],
  'table.servers': ['real_server'],
  'table.services': ['virtual_server'],
  'table.access': ['daddr_group_name', 'waddr_group_name'],
  'table.snat': ['virtual_server match'],
};

function explainTableSetting(incident: Incident, mentionedNodes: readonly string[]): readonly Suspect[] {
  const { id, actual } = incident.failure;
  const keywords = TABLE_KEYWORDS[id];
  if (!keywords) return [];
  const configured = incident.findSuspects(incident.directors, 'service', 'forwarding-method', 'scheduling');
  const text = `the table differs from the lab file (${keywords.join(', ')}): ${actual}`;
  return [
    ...configured.filter(({ setting }) => setting && keywords.includes(setting.keyword)),
    ...mentionedNodes
      .filter((node) => incident.directors.includes(node))
      .map((node): Suspect => ({ cause: 'table', node, text })),
  ];
}

function explainTableChange({ recording, service, fault, faultChangeUs }: Incident): readonly Suspect[] {
  const changes = recording.entries('table').filter(({ timeUs }) => timeUs > faultChangeUs);
  return changes.flatMap(({ node, table }): Suspect[] => {
    const entry = service && findTableEntry(table, service)?.entry;
    const removed = entry && service.realServers.find((r) => r.node !== fault?.node && !findRealServerRow(entry, r));
    return removed ? [{ cause: 'table', node, text: `real server ${removed.address} was removed from the table` }] : [];
  });
}

function explainWeights(incident: Incident, [node = '']: readonly string[]): readonly Suspect[] {
  const table = incident.readTable(node);
  return incident.lab.services.flatMap((service) =>
    service.realServers.flatMap((server): Suspect[] => {
      const entry = table && findTableEntry(table, service)?.entry;
      const weight = (entry && findRealServerRow(entry, server)?.weight) ?? server.weight;
      if (weight === server.weight) return [];
      const text = `real server ${server.address} has weight ${weight}, but the lab file expects ${server.weight}`;
      return [{ cause: 'table', node, text }];
    }),
  );
}

function explainSecondBalancing(incident: Incident): readonly Suspect[] {
  const text = 'IPVS balances packets again as a backup, because no notify script turns that off';
  return incident.findSuspects(incident.directors, 'hook').map(({ node }) => ({ cause: 'backup-only', node, text }));
}

function explainMisroutedReply(incident: Incident): readonly Suspect[] {
  const { recording, failure } = incident;
  const timeUs = failure.frames?.find(({ unexpected }) => unexpected)?.timeUs;
  const [reply] = toHops(recording, timeUs ? recording.packets({ startUs: timeUs, endUs: timeUs }) : []);
  if (!reply || !('dst' in reply.frame)) return [];
  const { src, dst } = reply.frame;
  const vip = incident.service?.vip;
  if (!failure.id.endsWith('.bypass') || src === vip) return incident.findBadRoutes([reply.from], dst, () => true);
  const text = `the server replies from ${src} instead of VIP ${vip}; it must bind the VIP`;
  return [{ cause: 'reply-source', node: reply.from, text }];
}

function explainMissingOutage({ fault, target }: Incident): readonly Suspect[] {
  const text = `${fault?.text} does not keep ${target?.name} down, but the step expects that`;
  return fault ? [{ cause: 'expectation', node: fault.node, text }] : [];
}

/** Explains an outage that is over the step's limit, but no longer than the lab file's timers allow. */
function explainSlowTimers(incident: Incident): readonly Suspect[] {
  const { directors, failure } = incident;
  const { outageMs = 0, budgetMs = Infinity, errorMs = 0 } = failure.metrics ?? {};
  const budget = incident.findBudget();
  if (!budget || budget.ms === budgetMs || outageMs <= budgetMs || outageMs > budget.ms + errorMs) return [];
  const text = `the timers allow an outage of ${formatMs(budget.ms)} (${budget.description}), but the step's limit is ${formatMs(budgetMs)}`;
  return directors.map((node) => ({ cause: 'timers', node, text }));
}

function explainHealthChecks(incident: Incident): readonly Suspect[] {
  const { service, directors } = incident;
  return directors.flatMap(
    (node) => service?.realServers.flatMap((r) => explainHealthCheck(incident, service, node, r)) ?? [],
  );
}

/** OSPF needs unique router IDs (RFC 2328, 1.2). BGP needs them only within an AS (RFC 6286, 2.1). */
function explainSharedRouterId({ lab, failure }: Incident): readonly Suspect[] {
  const routers = lab.nodes.flatMap((node) => {
    // Without a statement, zebra takes an address of lo (router_id_get in zebra/router-id.c).
    const hasOnlyVips =
      node.kind === 'director' && node.routing && !node.loopbacks && !getRoutingProgram(node.routing.program).process;
    const implicitId =
      hasOnlyVips && failure.id.startsWith('ospf.') ? 'because no file sets one and lo has only the VIP' : undefined;
    const { routerId = implicitId, neighbours = [] } = readRoutingHints(node) ?? {};
    const system = failure.id.startsWith('bgp.') ? neighbours[0]?.localAs : undefined;
    return routerId === undefined ? [] : { node: node.name, routerId, system };
  });
  return listGroups(routers, ({ routerId, system }) => `${routerId} ${system}`)
    .filter((group) => group.length > 1)
    .flat()
    .map(({ node, routerId }) => ({ cause: 'router-id', node, text: `the router ID is the same, ${routerId}` }));
}

function explainMissingNextHop(incident: Incident, mentionedNodes: readonly string[]): readonly Suspect[] {
  const absent = incident.directors.filter((node) => !mentionedNodes.includes(node));
  const suspects = incident.findSuspects(absent, 'program', 'link', 'routing');
  const domain = getRoutingDomains(incident.lab).find(({ name }) => name === incident.failure.subject);
  if (suspects[0] || !domain) return suspects;
  const routes = getVipRoutes(incident.recording, domain);
  // A router with its own file may reject a route that it has learned.
  const hasOwnRouter = incident.lab.nodes.some(({ kind, routing }) => kind === 'switch' && routing);
  const mayBeRejected = (name: string, vip: string) =>
    hasOwnRouter &&
    readRoutingHints(getNode(incident.lab, name))?.getRouteCost(isBgp(domain) ? 'bgp' : 'ospf', vip) !== undefined;
  const isSilent = (name: string) =>
    routes.some(({ missing, vip }) => missing.includes(name) && !mayBeRejected(name, vip));
  return incident.findSilentDaemons(listNextHops(domain).filter(isSilent));
}

/** Finds a router whose own file keeps it from using more than one director. */
function explainSinglePath({ lab, recording, failure }: Incident): readonly Suspect[] {
  const domain = lab.bgp?.find(({ name }) => name === failure.subject);
  if (!domain) return [];
  const hops = getVipRoutes(recording, domain).flatMap((route) => (route.missing.length > 0 ? route.hops : []));
  return listGroups(hops, ({ from }) => from).flatMap((used): Suspect | [] => {
    const router = used[0].from;
    const node = getNode(lab, router);
    const { routing } = node;
    const nextHops = listShortestHops(domain, router, listNextHops(domain)).map((hop) => hop.node);
    if (!routing || nextHops.every((name) => used.some((hop) => hop.node === name))) return [];
    const neighbours = nextHops.flatMap((name) => readRoutingHints(getNode(lab, name))?.neighbours ?? []);
    const systemCount = new Set(neighbours.map(({ localAs }) => localAs)).size;
    const program = getRoutingProgram(routing.program);
    const limit = program.findMultipathLimit(parseNodeFiles(program, node), nextHops.length, systemCount);
    return limit ? { cause: 'multipath', node: router, text: `${routing.file.path} ${limit}` } : [];
  });
}

function explainSpread(incident: Incident): readonly Suspect[] {
  // A hash cannot lose requests.
  if (incident.failure.reproduce) return [];
  const routers = getRoutingDomains(incident.lab).flatMap((domain) => domain.routers);
  return incident.findSuspects(routers, 'ecmp-hash');
}

function explainArpReplies(incident: Incident, mentionedNodes: readonly string[]): readonly Suspect[] {
  const { step, servers, snapshots, directors, instances } = incident;
  if (step?.kind === 'arp') {
    const holders = [...snapshots.values()].filter(({ node }) => incident.hasAddress(node, step.address));
    return holders.map(({ node, output }) => {
      const [text = 'arp_ignore is 0'] = /^\S+arp_ignore = [1-9]/m.exec(output.sysctls) ?? [];
      return { cause: 'arp-ignore', node, text: text.replace('=', 'is') };
    });
  }
  const mentionedServers = mentionedNodes.filter((node) => servers.includes(node));
  return [
    ...incident.findSuspects(mentionedNodes, 'duplicate-address'),
    ...incident.findSuspects(mentionedServers, 'arp-ignore', 'arp-announce'),
    ...explainMissingVip(incident),
    ...incident.findSuspects(instances.some(({ vmac }) => vmac) ? directors : [], 'arp-ignore'),
  ];
}

/** RFC 792. */
const ICMP_REDIRECT = 5;

function explainNetworkErrors(incident: Incident, mentionedNodes: readonly string[]): readonly Suspect[] {
  const hasRedirect = incident.readStepPackets().some((p) => p.kind === 'icmp' && p.type === ICMP_REDIRECT);
  return incident.findSuspects(mentionedNodes, hasRedirect ? 'redirects' : 'duplicate-address');
}

/** ECMP can deliver an ICMP error to a director that does not know the connection, and that drops it by default. */
function explainLostIcmp(incident: Incident): readonly Suspect[] {
  const directors = incident.readStepPackets().some(isTooBig) ? incident.directors : [];
  const evidence = 'ECMP can deliver "packet too big" to a director that does not know the connection, which drops it';
  return incident.findSuspects(directors, 'icmp-scheduling').map((s) => ({ ...s, evidence }));
}

/** Finds a node outside an instance that advertises the instance's router ID. */
function explainForeignAdverts({ lab, recording, instances }: Incident): readonly Suspect[] {
  const adverts = recording.packets({}, 'control').filter((p) => p.kind === 'vrrp');
  return instances.flatMap(({ name, id, segment, members }): Suspect[] => {
    const node = adverts
      .filter((p) => p.id === id && p.segment === segment)
      .map((p) => lab.nodes.find((sender) => getNodeMacs(sender).includes(p.srcMac))?.name)
      .find((sender) => sender && !members.some((member) => member.node === sender));
    const text = `another VRRP instance uses virtual_router_id ${id}, which ${name} has too`;
    return node ? [{ cause: 'foreign-vrrp', node, text }] : [];
  });
}

/** Explains why established connections, or the assignment of clients to real servers, did not survive a fault. */
function explainBrokenConnections(incident: Incident): readonly Suspect[] {
  const { lab, step, service, directors, instances, failure } = incident;
  if (step?.kind !== 'fault' || !service) return [];
  // Only a service that has recovered has the duration of an outage.
  const {
    flowsBroken = 0,
    outageMs = step.outage === 'partial' ? 0 : Infinity,
    budgetMs = 0,
    toleranceMs = 0,
  } = failure.metrics ?? {};
  const isOnlyFailure = flowsBroken > 0 && outageMs <= budgetMs + toleranceMs;
  if (!failure.id.endsWith('.sticky') && !(step.flow === 'survives' && isOnlyFailure)) {
    // A sync daemon promises that connections survive, even if the step does not.
    const isFailover = failure.id === 'failover.outage' && step.flow === undefined;
    return isFailover && isOnlyFailure ? incident.findSuspects(directors, 'connection-sync') : [];
  }
  const { node, text } = incident.fault ?? step.faults[0];
  if (!directors.includes(node))
    return [{ cause: 'expectation', node, text: `${text} ends its connections, but the step has "flow: survives"` }];
  if (findRoutingDomain(lab, service.name)) return explainFailedTakeover(incident);
  const hasSync = lab.vrrp.some(({ syncDaemon }) => syncDaemon);
  const early = 'the director takes the VIP back before it has learned the older connections from the sync daemon';
  return [
    ...incident.findSuspects(directors, 'connection-sync', 'scheduling'),
    ...(hasSync || instances.length === 0 ? [] : directors).map(
      (node): Suspect => ({ cause: 'connection-sync', node, text: 'the lab file sets up no lvs_sync_daemon' }),
    ),
    ...(hasSync && failure.id === 'return.outage' ? [{ cause: 'early-failback', node, text: early } as const] : []),
  ];
}

/** Finds a connection that a director reset after it had been idle for longer than the timeout of its entry. */
function explainIdleTimeout(incident: Incident): readonly Suspect[] {
  const { lab, directors } = incident;
  const segments = incident.readStepPackets().filter((p) => p.kind === 'tcp');
  return lab.services.flatMap((service) =>
    directors.flatMap((node): Suspect[] => {
      const timeoutMs =
        service.establishedTimeoutMs ?? 1000 * getEffectiveTimeouts(lab, getDriver(getNode(lab, node))).tcp;
      const lastUs = new Map<string, number>();
      const hasExpired = segments.some((p) => {
        const previousUs = p.dst === service.vip && !p.syn ? lastUs.get(getSourceEndpoint(p)) : undefined;
        if (p.dst === service.vip) lastUs.set(getSourceEndpoint(p), p.timeUs);
        return previousUs !== undefined && p.timeUs - previousUs > 1000 * timeoutMs;
      });
      const text = `IPVS forgets a connection that is idle for ${formatMs(timeoutMs)} (timeouts.tcp)`;
      return hasExpired ? [{ cause: 'idle-timeout', node, text }] : [];
    }),
  );
}

/** Explains a response that came from a director instead of the servers, or that a director sent from another address. */
function explainWrongResponder(incident: Incident): readonly Suspect[] {
  const { recording, target, service, directors } = incident;
  if (!target) return [];
  const samples = recording.samples(recording.stepStartUs);
  const responder = directors.find(
    (name) => !incident.servers.includes(name) && samples.some(({ sample }) => sample.server === name),
  );
  if (responder && service?.entry?.kind === 'mark') return explainMissingMark(incident, responder, service.entry.mark);
  if (service) return [];
  const packets = incident.readStepPackets().filter((p) => p.kind === 'udp');
  const clients = new Set(packets.filter((p) => isServiceRequest(target, p)).map(getSourceEndpoint));
  const strays = packets.filter(
    (p) => p.srcPort === target.port && p.src !== target.vip && clients.has(getDestinationEndpoint(p)),
  );
  return toHops(recording, strays.slice(-1)).map(({ frame, from }) => {
    const text = `the server on port ${target.port} replies from ${frame.src} instead of VIP ${target.vip}`;
    return { cause: 'reply-source', node: from, text };
  });
}
