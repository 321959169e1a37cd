import { pinsClientsToDeadServers } from '../../cluster/faults/server-effects.ts';
import { isBehindKni } from '../../core/model/dpvs.ts';
import { findEgressLink, getForwardingMode, getNode, hasAddress } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { DEFAULT_STATUS_CODES } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import { findStatements, flattenTree, formatStatement } from '../../programs/common/statements.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import { parseProgramFiles } from '../../programs/index.ts';
import { findLoggedState } from '../analysis/directors.ts';
import { findOpenFailures, isFailureOf, listCurrentEvents, listEvents, parseLogLine } from '../analysis/logs.ts';
import { findAdvertSenders } from '../analysis/vrrp-sender.ts';
import type { Cause, Suspect } from './causes.ts';
import type { Incident } from './incident.ts';

/** Explains why a service or its real servers are not in a director's table. Returns nothing if they all are. */
export function explainTable(incident: Incident, directors = incident.directors): readonly Suspect[] {
  const { service } = incident;
  if (!service) return [];
  return directors.flatMap((node): readonly Suspect[] => {
    const configured = incident.findSuspects([node], 'service', 'program');
    const table = incident.readTable(node);
    if (!table || !incident.snapshots.has(node)) return configured;
    const entry = findTableEntry(table, service)?.entry;
    const missing = (text: string): Suspect => ({ cause: 'service', node, text: `the table has no ${text}` });
    if (!entry && service.suspends === 'table') return configured;
    if (!entry) return [...configured, missing(`virtual server ${formatEndpoint(service.vip, service.port)}`)];
    return service.realServers
      .filter(
        (server) => !incident.isFaulty(server.node) && server.weight > 0 && !findRealServerRow(entry, server)?.weight,
      )
      .flatMap((server) => {
        const log = incident.readLog(node);
        const removals = listEvents(KEEPALIVED, log).filter(isFailureOf('server'));
        const removal = removals.findLast(({ name }) => name === server.address)?.message;
        const endpoint = formatEndpoint(server.address, server.port);
        const reason = log.findLast(
          (line) => line.includes(`[${server.address}]`) && /fail|error|timed out/.test(line),
        );
        const suspects = explainHealthCheck(incident, service, node, server);
        const absent = missing(`real server ${endpoint} with a weight above 0`);
        // With alpha, keepalived logs nothing about a server whose health check has never passed.
        if (!removal && !reason) return [...configured, ...(service.alpha ? suspects : []), absent];
        const evidence = `${node} logged "${reason?.replace(/^.*? \d{4}: |\.$/g, '').trim() ?? removal}"`;
        const text = `the health check of ${endpoint} fails`;
        const cause: Cause = reason?.includes('Misc check') ? 'health-script' : 'health-check';
        return [...suspects, { cause, node, text }].map((s) => ({ ...s, evidence }));
      });
  });
}

/** Finds the real servers that have the wrong forwarding method in a director's table. */
export function explainForwardingMethod(incident: Incident, node: string): readonly Suspect[] {
  const { lab, service } = incident;
  const table = incident.readTable(node);
  const entry = table && service && findTableEntry(table, service)?.entry;
  if (!entry) return [];
  const driver = getDriver(getNode(lab, node));
  return service.realServers.flatMap((server): Suspect[] => {
    const expected = driver.getExpectedEntry({ ...service, mode: getForwardingMode(service, server) }).forward;
    const actual = findRealServerRow(entry, server)?.forward ?? expected;
    const text = `the table forwards to ${server.address} with ${actual} instead of ${expected} (lb_kind)`;
    return actual === expected ? [] : [{ cause: 'forwarding-method', node, text }];
  });
}

/** Explains why a director's health check of a real server fails. */
export function explainHealthCheck(
  incident: Incident,
  service: VirtualService,
  node: string,
  server: RealServer,
): readonly Suspect[] {
  const [difference] = incident.findSuspects([node], 'health-check-port');
  const port = Number(difference?.setting?.value ?? service.health?.port ?? server.port);
  const isWrongPort = port !== server.port && incident.isPortClosed(server.node, server.address, port);
  const text = `health checks use port ${port} (${difference ? 'connect_port' : 'health.port'}), where nothing listens`;
  const sources = findEgressLink(getNode(incident.lab, node), server.address)?.addresses ?? [];
  return [
    ...incident.findSuspects([server.node], 'program', 'link'),
    ...(isWrongPort ? [{ cause: 'health-check-port' as const, node, text }] : []),
    ...incident.findBadRoutes([node], server.address),
    ...sources.slice(0, 1).flatMap(({ address }) => incident.findBadRoutes([server.node], address)),
    ...incident.findSuspects([node], 'health-check', 'health-check-port', 'link', 'neighbour', 'translation'),
    ...(isBehindKni(getNode(incident.lab, node)) ? incident.findSuspects([node], 'dpvs-network') : []),
    ...explainRejectedStatus(incident, service, node, server.address, port),
    ...incident.findSuspects([server.node, node], 'firewall'),
  ];
}

/** Compares the status of a real server's latest response to an HTTP check with those that the check accepts. */
function explainRejectedStatus(
  incident: Incident,
  { health }: VirtualService,
  node: string,
  address: string,
  port: number,
): readonly Suspect[] {
  if (health?.probe.kind !== 'http') return [];
  const director = getNode(incident.lab, node);
  const status = incident.recording
    .packets({ startUs: incident.recording.nowUs - 2000 * (health.intervalMs + health.retryDelayMs) })
    .filter((p) => p.kind === 'tcp')
    .filter((p) => p.src === address && p.srcPort === port && hasAddress(director, p.dst))
    .flatMap(({ payload }) => /^HTTP\/1\.\d (\d{3})/.exec(payload.toString('latin1', 0, 12))?.[1] ?? [])
    .at(-1);
  const [difference] = incident.findSuspects([node], 'health-status');
  const declared = health.probe.pages.map((page) => page.status ?? DEFAULT_STATUS_CODES);
  const accepted = String(difference?.setting?.value ?? [...new Set(declared)].join(' '));
  // Each is a code or a range, and all codes have three digits.
  if (!status || accepted.split(' ').some((range) => range.slice(0, 3) <= status && status <= range.slice(-3)))
    return [];
  const text = `the health check of ${formatEndpoint(address, port)} fails: it gets the status ${status}, but accepts only ${accepted} (status_code)`;
  return [{ cause: 'health-status', node, text }];
}

/** Explains why a director keeps using a real server that has failed. */
export function explainSlowRemoval(incident: Incident, directors: readonly string[]): readonly Suspect[] {
  const { service, lab } = incident;
  const failed = incident.servers.find((node) => incident.isFaulty(node)) ?? incident.fault?.node;
  const text = `${service?.name} has no health check, so ${failed} stays in the table after it fails`;
  const keptText = `inhibit_on_failure keeps ${failed} in the table, and persistence keeps sending its clients there`;
  const keeping = service && pinsClientsToDeadServers(lab, service) ? directors : [];
  const unchecked = directors.filter((node) => !service?.health && !getNode(lab, node).keepalived);
  return [
    ...unchecked.map((node): Suspect => ({ cause: 'no-health-check', node, text })),
    ...incident.findSuspects(directors, 'program', 'no-health-check', 'failure-handling'),
    ...incident.findSuspects(directors, 'health-check-port', 'health-check'),
    ...keeping.map((node): Suspect => ({ cause: 'inhibit-persistent', node, text: keptText })),
  ];
}

function quoteLog(node: string, entries: readonly { readonly message: string }[]): readonly Suspect[] {
  return entries.map(({ message }) => ({ cause: 'vrrp-log', node, text: `keepalived reports "${message}"` }));
}

/** Quotes what keeps a director from taking part in an election. */
function quoteObstacles(incident: Incident, node: string): readonly Suspect[] {
  const events = listCurrentEvents(KEEPALIVED, incident.readLog(node));
  const lastRejection = events.filter(({ kind }) => kind === 'rejected').slice(-1);
  return quoteLog(node, [
    ...lastRejection,
    ...findOpenFailures(events, 'instance'),
    ...findOpenFailures(events, 'script'),
  ]);
}

/** Explains why VRRP has no master, two masters or the wrong one. */
export function explainElection(incident: Incident): readonly Suspect[] {
  const members = [...new Set(incident.instances.flatMap((v) => v.members.map((m) => m.node)))];
  const advertSettings = incident.findSuspects(members, 'vrrp-advert');
  // Directors that differ from the lab file in the same way still agree with each other.
  const isShared = ({ text }: Suspect) =>
    members.every((n) => advertSettings.some((s) => s.node === n && s.text === text));
  const logged = members.filter((node) => !incident.isFaulty(node)).flatMap((node) => quoteObstacles(incident, node));
  return [
    ...incident.findSuspects(members, 'program', 'link'),
    ...advertSettings.filter((suspect) => !isShared(suspect)),
    ...incident.findSuspects(members, 'firewall', 'vrrp-address', 'vrrp-tracking', 'vrrp-priority'),
    ...logged,
  ];
}

/** Returns a node's last command among those right before a `check` step. It is how a scenario makes a tracker fail. */
function findPrecedingCommand({ lab, step }: Incident, node: string): Pick<Fault, 'node' | 'text'> | undefined {
  for (const earlier of step?.kind === 'check' ? lab.scenario.slice(0, lab.scenario.indexOf(step)).reverse() : []) {
    if (earlier.kind !== 'check' || earlier.expect.kind !== 'run') break;
    if (earlier.expect.run.node === node) return { node, text: `the step "${earlier.expect.run.title}"` };
  }
  return undefined;
}

/** keepalived logs the same warning for notify scripts, so this looks for a `script` statement with the file's name. */
function findDisabledTrackScripts(incident: Incident, node: string): readonly Suspect[] {
  const tree = parseProgramFiles(KEEPALIVED, getNode(incident.lab, node));
  const statements = findStatements(flattenTree(tree), 'script').map(formatStatement);
  return incident
    .readWarnings(node)
    .map(({ unexecutableScript }) => unexecutableScript)
    .filter((path) => path !== undefined)
    .filter((path) => statements.some((statement) => statement.includes(path.slice(path.lastIndexOf('/')))))
    .map((path) => ({ cause: 'script-mode', node, text: `the tracked script ${path} is not executable` }));
}

/** Explains why the director on which a fault or a command broke something is still the only master. */
export function explainMissingResignation(incident: Incident): readonly Suspect[] {
  const { lab, recording } = incident;
  return incident.instances.flatMap((vrrp): readonly Suspect[] => {
    const packets = recording.packets({ startUs: recording.nowUs - 2000 * vrrp.advertIntervalMs });
    const [master, rival] = findAdvertSenders(lab, vrrp, packets);
    const command = master && findPrecedingCommand(incident, master.node.name);
    const mayBeTracked = command && (vrrp.track.length > 0 || incident.isFaulty(command.node));
    const fault = incident.fault ?? (mayBeTracked ? command : undefined);
    const backup = vrrp.members.find((member) => member.node !== fault?.node);
    if (!fault || !backup || rival || master?.node.name !== fault.node) return [];
    const { node } = fault;
    const { priority } = master.newest;
    const hasDropped = vrrp.members.some((member) => member.node === node && priority < member.priority);
    const obstacle =
      priority < backup.priority
        ? `but ${backup.node} does not preempt: it has nopreempt or preempt_delay, or a lower priority than expected`
        : `which is not below the ${backup.priority} of ${backup.node}`;
    const text = hasDropped
      ? `the track weight lowers the priority to ${priority}, ${obstacle}`
      : `no track_script or track_interface of ${vrrp.name} has reacted to ${fault.text}`;
    const evidence = `${node} still sends adverts for ${vrrp.name} with priority ${priority}`;
    const moved = lab.vrrp.find(
      (other) =>
        other !== vrrp &&
        (!other.sync || other.sync !== vrrp.sync) &&
        incident.fault?.segments.includes(other.segment) &&
        findLoggedState(recording, other, node) === 'FAULT',
    );
    const apart = `no vrrp_sync_group or track_interface makes ${vrrp.name} fail over with ${moved?.name}`;
    const trackerWarnings = incident.readWarnings(node).filter(({ concernsTracker }) => concernsTracker);
    const backupEvents = incident.isFaulty(backup.node)
      ? []
      : listCurrentEvents(KEEPALIVED, incident.readLog(backup.node));
    const cause = incident.fault?.kind === 'hang' && !hasDropped ? 'hung-program' : 'vrrp-tracking';
    return [
      ...findDisabledTrackScripts(incident, node),
      ...quoteLog(node, trackerWarnings),
      ...quoteLog(backup.node, findOpenFailures(backupEvents, 'script')),
      ...incident.findSuspects([node], 'vrrp-tracking'),
      ...(moved ? [{ cause: 'vrrp-sync', node, text: apart, evidence } as const] : []),
      { cause, node, text, evidence },
    ];
  });
}

/** Returns the tracked script that a line of a log reports as failing or hanging. */
function findTroubledScript(line: string): string | undefined {
  const event = parseLogLine(KEEPALIVED, line);
  return event?.subject === 'script' && event.kind !== 'recovered' ? event.name : undefined;
}

/** Explains a late failover by a tracked script that kept succeeding for longer than its timers would have needed. */
export function explainLateScript({ recording, fault, faultChangeUs, instances }: Incident): readonly Suspect[] {
  const first =
    fault && recording.logs(fault.node, faultChangeUs).find(({ text }) => findTroubledScript(text) !== undefined);
  const delayMs = first ? (first.timeUs - faultChangeUs) / 1000 : 0;
  if (!first || instances.every(({ trackerDelayMs = Infinity }) => delayMs <= trackerDelayMs)) return [];
  const text = `the tracked script ${findTroubledScript(first.text)} noticed ${fault.text} only after ${formatMs(delayMs)}`;
  return [{ cause: fault.kind === 'hang' ? 'hung-program' : 'script', node: fault.node, text }];
}
