// Reads what took part in a failure: the nodes that misbehaved, their programs' alerts and the order of events.

import { listIfObserved } from '../../core/errors/observation-error.ts';
import { getNodeAddresses, getRoutingDomains, listRouters, listUnpooledNodes } from '../../core/model/lookup.ts';
import { formatMs } from '../../core/net/duration.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { listBootedNodes, listBootFailures } from '../analysis/boot.ts';
import { getCurrentMasters } from '../analysis/directors.ts';
import { getVipRoutes } from '../analysis/routes.ts';
import { readTransitions } from '../analysis/transitions.ts';
import { DIAGNOSES, follows } from './by-check.ts';
import type { Symptom } from './causes.ts';
import type { Incident } from './incident.ts';
import type { Clues } from './rank-lines.ts';

/** The messages with which HAProxy, nginx, keepalived, FRR and BIRD report trouble. The limit on open files is the lab's. */
const ALERT =
  /Server \S+ is DOWN.*?(?=, check duration)|\[(ALERT|emerg|alert|crit|error)\](?!.*setrlimit).*|\S+ Entering FAULT STATE|VRRP_Script\S+ (failed|timed).*|%NOTIFICATION.*|\S+: (Error|Received): .*/;
/** The messages with which keepalived reports a failed check, or the script that it runs then. */
const CHECKER_MESSAGE = /(\w+_CHECK|Misc check) .*failed.*|Executing \[\S+/;
const MAX_QUOTED = 2;
const MAX_TRANSITIONS = 4;

/** Returns the latest alerts of a node's programs, since the last fault changed. */
function readAlerts({ recording, faultChangeUs }: Incident, node: string, pattern = ALERT): readonly string[] {
  // What a backup has reported before the first fault shows only when it takes over. Older lines may be from another test.
  const testStartUs = recording.entries('attach')[0]?.timeUs ?? 0;
  const sinceUs = recording.entries('fault').length > 1 ? faultChangeUs : testStartUs;
  const lines = recording.entries('log').filter((line) => line.node === node && line.timeUs >= sinceUs);
  const alerts = lines.flatMap(({ text }) => pattern.exec(text)?.[0] ?? []);
  const shortened = alerts.map((alert) =>
    alert.replace(/ \d+#\d+: \*\d+|, client: .*(?=, upstream)/g, '').slice(0, 200),
  );
  return [...new Set(shortened)].slice(-MAX_QUOTED);
}

/** Returns sentences that quote the directors' alerts, and that give the order of the transitions since the last fault changed. */
export function describeEvents(incident: Incident): readonly string[] {
  const { recording, faultChangeUs, directors } = incident;
  const quoteLogs = (pattern: RegExp) =>
    directors
      .flatMap((node) =>
        readAlerts(incident, node, pattern).map((text) => `${node} logged "${text.replace(/\.$/, '')}"`),
      )
      .slice(-MAX_QUOTED);
  const change = faultChangeUs > recording.stepStartUs ? recording.entries('fault').at(-1) : undefined;
  const all = change ? listIfObserved(() => readTransitions(recording, faultChangeUs)) : [];
  const transitions = uniqueBy(all, (t) => `${t.signal} ${t.director} ${t.isUp}`).slice(0, MAX_TRANSITIONS);
  const clauses = transitions.map(
    ({ text, timeUs }, i) =>
      `${formatMs((timeUs - (transitions[i - 1]?.timeUs ?? faultChangeUs)) / 1000)} later ${text}`,
  );
  const hosts = listBootedNodes(recording.lab);
  const bootFailures = hosts.flatMap((name) => listIfObserved(() => listBootFailures(recording, name)));
  return [
    ...bootFailures.slice(0, MAX_QUOTED),
    ...quoteLogs(ALERT),
    ...quoteLogs(CHECKER_MESSAGE),
    ...(clauses[0] ? [[change?.text, ...clauses].join('; ')] : []),
  ];
}

/** Returns the directors that a failure singles out, if any. */
function findMisbehavingDirectors(incident: Incident, symptoms: readonly Symptom[]): readonly string[] {
  const { lab, recording, failure, directors, instances } = incident;
  const { blames } = DIAGNOSES[failure.id];
  if (blames === 'differing-director' && lab.sourceMap) return failure.about?.nodes ?? [];
  const unaffected = directors.filter((node) => !incident.isFaulty(node));
  const suspects = symptoms.flatMap((symptom) => symptom.suspects).filter(({ setting }) => !(setting && lab.sourceMap));
  const routes = getRoutingDomains(lab).flatMap((domain) => getVipRoutes(recording, domain));
  const usesMaster = blames === 'master' || follows(failure.id, 'request');
  const lists = [
    failure.about?.nodes ?? [],
    unaffected.filter((node) => routes.some((route) => route.missing.includes(node))),
    usesMaster ? listIfObserved(() => instances.flatMap((vrrp) => getCurrentMasters(recording, vrrp))) : [],
    suspects.flatMap(({ node, text }) => (text === suspects[0]?.text ? node : [])),
    unaffected.filter((node) => readAlerts(incident, node)[0]),
    unaffected,
    symptoms[0]?.nodes ?? [],
  ].map((nodes) => directors.filter((node) => nodes.includes(node)));
  return lists.find((nodes) => nodes[0] && (nodes.length < directors.length || !directors[1])) ?? [];
}

export function readClues(incident: Incident, symptoms: readonly Symptom[]): Clues {
  const { lab, failure, fault, target, directors } = incident;
  const [suspect] = symptoms.flatMap(({ suspects }) => suspects);
  const involved = [...(failure.about?.nodes ?? []), ...(symptoms[0]?.nodes ?? []), suspect?.node, fault?.node];
  const others = listUnpooledNodes(lab).filter(
    ({ name, kind }) => involved.includes(name) && kind !== 'director' && kind !== 'client',
  );
  const alerts = directors.flatMap((node) => (incident.isFaulty(node) ? [] : readAlerts(incident, node)));
  const hasFailedServer = fault && !directors.includes(fault.node);
  const hasUnhealthyServer = !hasFailedServer && alerts.some((text) => text.includes(' is DOWN'));
  // The requests of earlier steps may have been freed.
  const samples = incident.recording.samples(Math.max(incident.faultChangeUs, incident.recording.stepStartUs));
  const statuses = samples.flatMap(({ sample }) => (!sample.ok && sample.status) || []);
  const misbehaving = findMisbehavingDirectors(incident, symptoms);
  // A session has two ends. If no director has a route, they more often share an error.
  const routers = listRouters(lab);
  const isRouting = follows(failure.id, 'next-hops');
  const ends = misbehaving[0] ? routers : directors;
  const named = [...others, ...lab.nodes.filter(({ name }) => isRouting && misbehaving.includes(name))];
  return {
    statuses: [...new Set(statuses)].map(String),
    nodes: [
      ...misbehaving,
      ...(isRouting ? ends : []),
      ...others.flatMap(({ name }) => (incident.isFaulty(name) ? [] : name)),
    ],
    topics: [
      ...(suspect ? [suspect.cause] : []),
      ...(hasFailedServer ? (['no-health-check'] as const) : []),
      ...(hasUnhealthyServer ? (['backend'] as const) : []),
      failure.id,
    ],
    words: [failure.subject, target?.vip, target?.port, ...named.flatMap(getNodeAddresses)].map((word) =>
      String(word ?? ''),
    ),
    alerts: [...alerts, ...(failure.about?.messages ?? [])],
  };
}
