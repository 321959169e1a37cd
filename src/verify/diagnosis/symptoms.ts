// Chooses what to follow for a failed check: a request, a connection, a health check, an advert or a route.

import { listIfObserved } from '../../core/errors/observation-error.ts';
import type { CheckResult } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import { findRoutingDomain, getRoutingDomains, listServices } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import { toHops } from '../analysis/hops.ts';
import { DIAGNOSES, follows } from './by-check.ts';
import type { Suspect, Symptom } from './causes.ts';
import { askBrokenConnection, askSplitHandshake, askStuckFlow } from './connections.ts';
import {
  askDirectCable,
  askElection,
  askHungScript,
  askTrackers,
  askVirtualMac,
  hasSeveralMasters,
} from './election.ts';
import { askBypass, askReplySource, followRequest } from './follow-request.ts';
import { askDataConnection } from './ftp.ts';
import { askHealthCheck, askRemoval } from './health-checks.ts';
import type { Incident } from './incident.ts';
import { askBlockedResources } from './pacemaker.ts';
import { askCookieValues, askLateAddresses, askProxies, askResponders } from './proxies.ts';
import { askOwner, blameRoute } from './questions.ts';
import { askDomain, askFailedStandIn, askHash, askWithdrawal } from './sessions.ts';
import { askTable, blameEmptyBackend, blameEmptyTable } from './table.ts';
import { askTableScripts } from './table-scripts.ts';

/** Returns a failed check as a symptom of the nodes that it names. */
export function describeFailedCheck({ lab, failure, fault }: Incident): Symptom {
  const { subject, actual, expected, about } = failure;
  const words = `${subject} ${actual}`.split(/[^\w-]+/);
  const nodes = lab.nodes
    .map(({ name }) => name)
    .filter((name) => words.includes(name) || about?.nodes?.includes(name));
  const example = about?.moves?.[0] ? `; ${about.moves[0]}` : '';
  const result = (about?.rule === 'limit' && failure.value) || actual;
  const observation = `${result.startsWith(`${subject}:`) ? '' : `${subject}: `}${result}${example}`;
  return { nodes: nodes.length === 0 && fault ? [fault.node] : nodes, observation, expected, suspects: [] };
}

/** Do the timers themselves explain why the outage is over its limit? */
function askTimers(incident: Incident): readonly Suspect[] {
  const { directors, failure } = incident;
  const { outageMs = 0, budgetMs = Infinity, errorMs = 0 } = failure.metrics ?? {};
  const budget = incident.findBudget();
  const blameEarlyReturn = incident.service ? blameEmptyTable : blameEmptyBackend;
  if (failure.metrics?.['emptyTableMs'] && incident.healedFault) return [blameEarlyReturn(incident.healedFault.node)];
  if (!budget || budget.ms === budgetMs || outageMs <= budgetMs || outageMs > budget.ms + errorMs) return [];
  const text = `the timers allow an outage of ${formatMs(budget.ms)} (${budget.description}), but the step's limit is ${formatMs(budgetMs)}`;
  return directors.map((node) => ({ cause: 'expectation', node, text }));
}

/** Returns whether the step is a command that names a VIP. */
function requestsVip({ lab, step }: Incident): boolean {
  const command = step?.kind === 'check' && step.expect.kind === 'run' ? step.expect.run.command : '';
  return listServices(lab).some(({ vip }) => command.includes(vip));
}

/** Asks the programs whose state a check has found wrong. */
function askPrograms(incident: Incident): readonly Suspect[] {
  const { lab, service, target, instances } = incident;
  const { id, subject } = incident.failure;
  const directors = incident.directors.filter((node) => !incident.isDown(node));
  const servers = service?.realServers.filter(({ node }) => !incident.isFaulty(node)) ?? [];
  const domain = getRoutingDomains(lab).find(({ name }) => name === subject);
  const routed = target && follows(id, 'hash') ? findRoutingDomain(lab, target.name) : undefined;
  const cookieSuspects = askCookieValues(incident);
  if (cookieSuspects.length > 0) return cookieSuspects;
  if (routed) return askHash(incident, routed);
  if (domain) return askDomain(incident, domain);
  if (follows(id, 'election')) return askElection(incident);
  if (id === 'vip.arp') return askOwner(incident, target?.vip ?? subject);
  if (id === 'health.removed') return directors.flatMap((node) => askRemoval(incident, node));
  if (follows(id, 'health-check'))
    return directors.flatMap((node) => servers.flatMap((server) => askHealthCheck(incident, node, server)));
  if (!follows(id, 'request') && !follows(id, 'servers') && !requestsVip(incident)) return [];
  // The kernel accepts connections for a hung proxy, so no request seems to be lost.
  const isHung = incident.fault?.kind === 'hang';
  // So does a proxy that has lost the link to its servers.
  const isCutProxy = incident.fault?.kind === 'cut' && !service;
  return [
    ...(isHung ? instances.flatMap((vrrp) => [...askHungScript(incident, vrrp), ...askTrackers(incident, vrrp)]) : []),
    ...(id === 'table.match' ? askBypass(incident) : []),
    ...askResponders(incident),
    ...incident.findSuspects(directors, 'other-listener'),
    ...directors.flatMap((node) => askTable(incident, node)),
    ...askProxies(incident),
    ...(isCutProxy ? instances.flatMap((vrrp) => askTrackers(incident, vrrp)) : []),
  ];
}

/** Names the route of a reply that has arrived, but by the wrong way. */
function askDetour(incident: Incident): readonly Suspect[] {
  const { recording, failure } = incident;
  const timeUs = follows(failure.id, 'detour') && failure.frames?.find(({ unexpected }) => unexpected)?.timeUs;
  const [reply] = toHops(recording, timeUs ? recording.packets({ startUs: timeUs, endUs: timeUs }) : []);
  if (!reply || !('dst' in reply.frame)) return [];
  const sources = follows(failure.id, 'reply-source') ? askReplySource(incident, reply.from, reply.frame.src) : [];
  const hint = 'with NAT, the responses must pass the director; make it the gateway, or use direct routing';
  const routes = blameRoute(incident, reply.from, reply.frame.dst).map((route) =>
    failure.id === 'nat.return' ? { ...route, hint } : route,
  );
  return [...sources, ...askElection(incident), ...routes];
}

/** Says which virtual servers are missing where, in place of the whole table of each director. */
export function describeDisputedTable({ facts = [] }: Pick<CheckResult, 'facts'>): string | undefined {
  const clauses = facts.flatMap((fact) => {
    const [, node, service] = /^missing (\S+) (.+)/.exec(fact) ?? [];
    return node ? `the IPVS table of ${node} has no virtual server ${service}` : [];
  });
  return clauses.length > 0 && clauses.length === facts.length ? clauses.join('; ') : undefined;
}

/** An outage is measured in many ways. If only its open connections fail the check, the other figures would mislead. */
export function describeBrokenConnections(
  { subject, value = '', expected }: Pick<CheckResult, 'subject' | 'value' | 'expected'>,
  event: string | undefined,
): Pick<Symptom, 'observation' | 'expected'> | undefined {
  const survivors = /\d+ of \d+ open connections survived/.exec(value)?.[0];
  const promise = 'all open connections survive';
  if (!survivors || !event || !expected.endsWith(promise)) return undefined;
  return { observation: `${subject}: open connections break when ${event} (${survivors})`, expected: promise };
}

function followFailure(incident: Incident, check: Symptom): readonly Symptom[] {
  const { lab, failure, directors } = incident;
  const scripts = failure.id === 'table.services' ? directors.flatMap((node) => askTableScripts(incident, node)) : [];
  if (scripts.length > 0) return [{ ...check, suspects: scripts }];
  // Without a lab file to say which services are intended, the test cannot tell which director is wrong.
  const isDisputed = failure.id === 'table.services' && lab.hasDerivedScenario && directors.length > 1;
  if (isDisputed)
    return [{ ...check, observation: describeDisputedTable(failure) ?? check.observation, isCause: true }];
  if (follows(failure.id, 'message') || failure.metrics?.['worstCaseMs']) return [{ ...check, isCause: true }];
  if (follows(failure.id, 'data-connection')) return [{ ...check, suspects: askDataConnection(incident) }];
  const blocked = follows(failure.id, 'request') ? askBlockedResources(incident) : [];
  if (blocked.length > 0) return [{ ...check, suspects: blocked }];
  const handshakes = follows(failure.id, 'request') ? askSplitHandshake(incident) : [];
  if (handshakes.length > 0) return [{ ...check, suspects: handshakes, isUrgent: true }];
  // Most faults lose a few requests, which says nothing about these failures.
  const timers = [...askTimers(incident), ...askStuckFlow(incident), ...askLateAddresses(incident)];
  if (timers.length > 0) return [{ ...check, suspects: timers }];
  const keptRoutes = CHECKS[failure.id].kind === 'outage' ? askFailedStandIn(incident) : [];
  if (keptRoutes.length > 0) return [{ ...check, suspects: keptRoutes }];
  // Without a master, a request ends wherever the VIP was last.
  const deadCables = askDirectCable(incident);
  if (deadCables.length > 0) return [{ ...check, suspects: deadCables }];
  // The capture cannot tell which director has received a frame for the virtual MAC address.
  const virtualMacs = CHECKS[failure.id].kind === 'outage' ? askVirtualMac(incident) : [];
  if (virtualMacs.length > 0) return [{ ...check, suspects: virtualMacs }];
  if (failure.about?.rule === 'connections' || follows(failure.id, 'connection')) {
    const suspects = [...askWithdrawal(incident), ...askBrokenConnection(incident)];
    const event = incident.recording.entries('fault').at(-1)?.text;
    const wording = suspects.length === 0 ? describeBrokenConnections(failure, event) : undefined;
    return [{ ...check, ...wording, suspects }];
  }

  // Each master has the VIP, so no ARP setting is to blame for their replies.
  if (failure.id === 'vip.arp' && hasSeveralMasters(incident)) return [{ ...check, suspects: askElection(incident) }];

  const { causes, blames } = DIAGNOSES[failure.id];
  const routers = lab.nodes.filter(({ kind }) => kind === 'switch').map(({ name }) => name);
  const involved = [
    ...check.nodes,
    ...directors,
    ...(causes.includes('firewall') ? [...routers, ...incident.servers] : []),
  ];
  const measured = incident.findSuspects(blames === 'named-nodes' ? check.nodes : involved, ...causes);
  const suspects = [...measured, ...askPrograms(incident), ...askDetour(incident)];
  // A VIP that moves for no reason also explains the connections that break.
  const state = { ...check, suspects, isUrgent: failure.id === 'cluster.stable' };
  const request = follows(failure.id, 'request') ? followRequest(incident) : undefined;
  return request ? [{ ...request, isUrgent: failure.id === 'service.responds' }, state] : [state];
}

/** Lists the names of the services that a director has loaded otherwise than expected. Other failures may have any cause. */
function listFailedServices({ lab, failure, target }: Incident): readonly string[] {
  const comparesSettings = CHECKS[failure.id].kind === 'table' || follows(failure.id, 'health-check');
  if (!comparesSettings) return [];
  // The list of services is checked with any one of them.
  if (failure.id !== 'table.services') return target && failure.service ? [target.name] : [];
  const { facts = [] } = failure;
  const isNamed = ({ protocol, vip, port }: Service) =>
    facts.some((fact) => fact.endsWith(` ${protocol} ${formatEndpoint(vip, port)}`));
  return lab.services.filter(isNamed).map(({ name }) => name);
}

/** Returns what went wrong in a failed check, the most specific observation first. */
export function listSymptoms(incident: Incident): readonly Symptom[] {
  const check = describeFailedCheck(incident);
  const symptoms = listIfObserved(() => followFailure(incident, check));
  const services = listFailedServices(incident);
  return (symptoms.length > 0 ? symptoms : [check]).map((symptom) => ({ ...symptom, services }));
}
