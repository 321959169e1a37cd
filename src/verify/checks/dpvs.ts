import { parseFault } from '../../cluster/faults/parse.ts';
import { findServerProgram } from '../../cluster/faults/server-effects.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import {
  ACCESS_SEARCH_SIZE,
  findClientAddress,
  findFreeAddresses,
  isClientAdmitted,
} from '../../core/model/client-addresses.ts';
import { toFact } from '../../core/model/facts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getNodeAddresses,
  getNodeMacs,
  getPrimaryClient,
  getRealServerName,
  hasAddress,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getRoundLength, getSchedulableServers, MAX_HELD_CONNECTIONS } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getForwardingPath } from '../../core/modes/index.ts';
import { formatAddressSet, getHostRange, isInNetwork } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { AccessLists } from '../../programs/drivers/driver.ts';
import { getDriver, getLabDrivers } from '../../programs/drivers/index.ts';
import type { Action } from '../actions/action.ts';
import { withServersExcluded } from '../actions/exclude-servers.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { createBatchAction, holdConnections, sendBatch, withClientAddresses } from '../actions/requests.ts';
import { getHealthCheckingDirectors } from '../analysis/directors.ts';
import {
  describeResponses,
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  isBatchSuccessful,
  type RequestBatch,
} from '../analysis/requests.ts';
import { getWeightHistory } from '../analysis/tables.ts';
import {
  citeFrames,
  findServerArrivals,
  getSourceEndpoint,
  isOnSegment,
  isServiceRequest,
  type Traffic,
} from '../analysis/traffic.ts';
import type { Recording, TimeRange } from '../recording/recording.ts';
import {
  type Check,
  defineTrafficCheck,
  type Evaluation,
  type GetTraffic,
  passIf,
  planCheck,
  type Stage,
} from './check.ts';

/** Below TCP's initial retransmission timeout. */
const IGNORED_TIMEOUT_MS = 300;
/** Each ignored address costs a timeout, so long lists get a sample. */
const MAX_ENTRIES = 8;

/** Returns a client address for each entry of the lists, and one that is on neither. */
function chooseSources(lab: Lab, service: VirtualService): readonly string[] {
  const { allow = [], deny = [] } = service;
  const own = findClientAddress(lab, service);
  const free = own ? findFreeAddresses(lab, own, ACCESS_SEARCH_SIZE) : [];
  const matches = (address: string) => (entry: string) => entry === address || isInNetwork(address, entry);
  const listed = [...deny.slice(0, MAX_ENTRIES), ...allow.slice(0, MAX_ENTRIES)].map(
    (entry) =>
      free.find((address) => matches(address)(entry)) ?? (entry.includes('/') ? getHostRange(entry).last : entry),
  );
  const unlisted = free.find((address) => ![...allow, ...deny].some(matches(address)));
  const clients = lab.nodes.filter((n) => n.kind === 'client').flatMap(getNodeAddresses);
  return [...new Set([...listed, ...(unlisted ? [unlisted] : []), ...clients])].filter(
    (address) =>
      address !== own?.address &&
      getAddressFamily(address) === getAddressFamily(service.vip) &&
      !lab.nodes.some((n) => n.kind !== 'client' && hasAddress(n, address)),
  );
}

/** A request from one address, and then one from the client's own, after which the first cannot still be in flight. */
interface Attempt {
  readonly source: string;
  readonly request: RequestBatch;
  readonly control: RequestBatch;
}

/** The response to an address outside the lab has no route, so what counts is whether the director did anything. */
function observeAttempt(recording: Recording, service: VirtualService, { source, request, control }: Attempt) {
  const packets = recording.packets({ startUs: request.startUs, endUs: control.endUs });
  const sent = packets.filter((p) => isServiceRequest(service, p) && p.src === source);
  const forwarded = findServerArrivals(recording, service, packets);
  const replies = packets.filter((p) => p.kind === service.protocol && p.src === service.vip && p.dst === source);
  const isAdmitted = replies.length > 0 || new Set(forwarded.map(getSourceEndpoint)).size > control.count;
  return { source, sent, isAdmitted, isWrong: sent.length === 0 || isAdmitted !== isClientAdmitted(service, source) };
}

/** Plans the checks of a service's allow and deny lists: in full on every director, and with a sample of requests. */
export function planAccessChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const directors = getDirectors(lab).filter((node) => getDriver(node).supportsAccessLists);
  return [
    ...(directors.length > 0 ? [planListCheck(service, directors)] : []),
    ...(service.allow || service.deny ? [planRequestCheck(lab, service)] : []),
  ];
}

function describeLists({ allow = [], deny = [] }: Partial<AccessLists>): string {
  return `allows ${formatAddressSet(allow) || 'all'} and denies ${formatAddressSet(deny) || 'none'}`;
}

function planListCheck(service: VirtualService, directors: readonly LabNode[]): Stage {
  const action: Action<readonly string[]> = {
    name: 'read the access lists',
    run: (testbed) =>
      Promise.all(
        directors.map(async ({ name }) =>
          describeLists(requireDefined(await testbed.getAdmin(name).readAccessLists?.(service), `lists of ${name}`)),
        ),
      ),
  };
  const check = {
    id: 'table.access',
    subject: service.name,
    expected: `each director ${describeLists(service)}`,
  } as const;
  return planCheck(action, check, ({ value: lists }, recording) => {
    const checked = service.suspends === 'table' ? getHealthCheckingDirectors(recording, service) : directors;
    const isCorrect = directors.every(
      (d, i) => lists[i] === describeLists(service) || !checked.some((c) => c.name === d.name),
    );
    const actual = directors.map(({ name }, i) => `${name} ${lists[i]}`).join('; ');
    const facts = directors.flatMap(({ name }, i) =>
      lists[i] === describeLists(service) ? [] : toFact('lists', name, lists[i]),
    );
    return { verdict: passIf(checked.length > 0 && isCorrect), actual, ...(!isCorrect && { facts }) };
  });
}

function planRequestCheck(lab: Lab, service: VirtualService): Stage {
  const sources = chooseSources(lab, service);
  const findOwner = (source: string) => lab.nodes.find((n) => hasAddress(n, source));
  const unowned = sources.filter((source) => !findOwner(source));
  const action: Action<readonly Attempt[]> = {
    name: 'send requests from listed addresses',
    run: (testbed) =>
      withClientAddresses(testbed, service, unowned, async () => {
        const attempts: Attempt[] = [];
        for (const source of sources) {
          const client = (findOwner(source) ?? getPrimaryClient(lab, service)).name;
          const options = { client, sources: [source], count: 1, timeoutMs: IGNORED_TIMEOUT_MS };
          const request = await sendBatch(testbed, service, options);
          attempts.push({ source, request, control: await sendBatch(testbed, service, { count: 1 }) });
        }
        return attempts;
      }),
  };
  const describe = (admitted: readonly string[]) =>
    `admits ${admitted.join(', ') || 'no other address'} and ignores ${sources.filter((s) => !admitted.includes(s)).join(', ') || 'none'}`;
  const expected = `the director ${describe(sources.filter((source) => isClientAdmitted(service, source)))}`;
  return planCheck(action, { id: 'service.access', subject: service.name, expected }, ({ value }, recording) => {
    const controls = value.map(({ control }) => control);
    const observed = value.map((attempt) => observeAttempt(recording, service, attempt));
    const wrong = observed.filter(({ isWrong }) => isWrong);
    if (!controls.every(isBatchSuccessful)) {
      const actual = "a request from the client's own address failed";
      return { verdict: 'failed', actual, ...explainFailedRequests(lab, controls) };
    }
    return {
      verdict: passIf(observed.length > 0 && wrong.length === 0),
      actual: describe(observed.filter(({ isAdmitted }) => isAdmitted).map(({ source }) => source)),
      ...citeFrames(
        observed.flatMap(({ sent }) => sent),
        wrong.flatMap(({ sent }) => sent),
      ),
    };
  });
}

// DPVS resets both ends of a connection that it expires, in the modes that translate addresses (tcp_conn_expire in
// ip_vs_proto_tcp.c).

/** A longer timeout is checked only in the table. */
const MAX_TESTED_TIMEOUT_MS = 15_000;
/** DPVS's timers tick every millisecond, and a tick may be under way. */
const TIMER_RESOLUTION_MS = 10;
const CLOSE_TIMEOUT_MS = 3000;

/** Follows the one connection that the client opened in a time range, on both sides of the director. */
function traceConnection(recording: Recording, service: VirtualService, range: Partial<TimeRange>) {
  const packets = recording.packets(range).filter((p) => p.kind === 'tcp');
  const syn = packets.find((p) => p.dst === service.vip && isServiceRequest(service, p));
  const [arrival] = findServerArrivals(recording, service, packets);
  const directorMacs = getDirectors(recording.lab).flatMap((d) => getNodeMacs(d));
  const toClient = packets.filter((p) => p.src === service.vip && p.dst === syn?.src && p.dstPort === syn.srcPort);
  const fromDirector = packets.filter((p) => directorMacs.includes(p.srcMac));
  const toServer = fromDirector.filter(
    (p) => p.dst === arrival?.dst && getSourceEndpoint(p) === getSourceEndpoint(arrival),
  );
  const response = toClient.findLast((p) => p.payload.length > 0);
  return { response, clientEnd: toClient.find((p) => p.rst || p.fin), serverEnd: toServer.find((p) => p.rst || p.fin) };
}

/** Holds a connection until both its ends are closed. With `isDrained`, the client closes it once all weights are 0. */
function createHoldAction(
  name: string,
  service: VirtualService,
  timeoutMs: number,
  isDrained = false,
): Action<RequestBatch> {
  return {
    name,
    async run(testbed) {
      const startUs = await testbed.sync();
      const waitForEnd = () =>
        testbed.waitUntil((recording) => {
          const { clientEnd, serverEnd } = traceConnection(recording, service, { startUs });
          return clientEnd !== undefined && serverEnd !== undefined;
        }, timeoutMs);
      return holdConnections(testbed, service, { count: 1 }, async (close) => {
        if (!isDrained) await waitForEnd();
        else
          await withServersExcluded(testbed, service, service.realServers, 'drained', () => {
            close();
            return waitForEnd();
          });
      });
    },
  };
}

/** @throws ObservationError if the connection was not served. */
function readResets(recording: Recording, service: VirtualService, batch: RequestBatch) {
  const { response, clientEnd, serverEnd } = traceConnection(recording, service, batch);
  if (!response || !isBatchSuccessful(batch)) throw new ObservationError('the connection got no response');
  const resets = [clientEnd, serverEnd].flatMap((p) => (p?.rst ? [p] : []));
  const actual = `${clientEnd?.rst ? 'a' : 'no'} reset to the client, ${serverEnd?.rst ? 'a' : 'no'} reset to the real server`;
  return { response, resets, actual, evidence: citeFrames([response, ...resets]) };
}

function planEstablishedTimeoutCheck(lab: Lab, service: VirtualService, timeoutMs: number): Stage {
  const limitMs = timeoutMs + Math.max(...getLabDrivers(lab).map((d) => d.maxExpiryDelayMs(timeoutMs)));
  const action = createHoldAction('leave a connection idle', service, limitMs);
  const expected = `the director resets both ends of a connection that is idle for ${timeoutMs / 1000} to ${limitMs / 1000} s`;
  return planCheck(action, { id: 'service.timeout', subject: service.name, expected }, ({ value }, recording) => {
    const { response, resets, actual, evidence } = readResets(recording, service, value);
    const idleMs = ((resets[0]?.timeUs ?? Number.POSITIVE_INFINITY) - response.timeUs) / 1000;
    const isEarly = idleMs < timeoutMs - TIMER_RESOLUTION_MS;
    const window = { startUs: response.timeUs, endUs: response.timeUs + 1000 * limitMs };
    return {
      verdict: passIf(resets.length === 2 && !isEarly && idleMs <= limitMs),
      actual: resets[0] ? `${actual} after ${(idleMs / 1000).toFixed(2)} s` : actual,
      timing: isEarly ? undefined : { ...window, nodes: value.directors, delayMs: limitMs - timeoutMs },
      ...evidence,
    };
  });
}

/** The client's FIN is the packet at which DPVS notices the weight. Without the option, the real server would reply. */
function planQuiescentCheck(service: VirtualService): Stage {
  const action = createHoldAction('close a connection to a drained server', service, CLOSE_TIMEOUT_MS, true);
  const expected =
    'once its real server has weight 0, the next packet of a connection makes the director reset both ends';
  return planCheck(action, { id: 'service.quiescent', subject: service.name, expected }, ({ value }, recording) => {
    const { resets, actual, evidence } = readResets(recording, service, value);
    return { verdict: passIf(resets.length === 2), actual, ...evidence };
  });
}

/** Plans the checks of the options that make DPVS end established connections. */
export function planExpiryChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const { protocol, establishedTimeoutMs: timeoutMs = Number.POSITIVE_INFINITY, expiresQuiescent } = service;
  const canHold = protocol === 'tcp' && getServiceApp(service).countPersistentFlows(1) > 0;
  if (!canHold || getForwardingPath(service).replySender !== 'director') return [];
  return [
    ...(timeoutMs <= MAX_TESTED_TIMEOUT_MS ? [planEstablishedTimeoutCheck(lab, service, timeoutMs)] : []),
    ...(expiresQuiescent ? [planQuiescentCheck(service)] : []),
  ];
}

/** How long `--dest-check default` keeps a server out after its first failure (DEST_INHIBIT_DURATION_MIN in DPVS). */
const INHIBIT_MS = 5000;
const CYCLES = 3;
/** A worker only reports a failure to the main core, and uses the server until that replies (dp_vs_dest_detected_dead). */
const INHIBIT_DELAY_MS = 100;

/**
 * Plans the checks of passive health checking: one real server stops listening and starts again. The scheduler must be
 * one that keeps trying every server.
 */
export function planPassiveHealthChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const [server, ...others] = getSchedulableServers(service);
  const count = CYCLES * (service.scheduler === 'rr' ? others.length + 1 : getRoundLength(service));
  const triesEveryServer = ['rr', 'wrr', 'wlc'].includes(service.scheduler) && !service.persistence;
  if (!service.passiveHealth || !server || !triesEveryServer || count > MAX_HELD_CONNECTIONS) return [];
  const fault = parseFault(`stop:${server.node}/${findServerProgram(lab, service, server.node)}`, lab);
  if (!fault.ok || others.every((r) => r.node === server.node)) return [];
  const name = getRealServerName(server);
  // The batch must end before DPVS tries the server again.
  const requestPauseMs = Math.min(INHIBIT_DELAY_MS, Math.floor(INHIBIT_MS / 2 / count));
  const whileStopped = createBatchAction(`send requests without ${name}`, { ...service, requestPauseMs }, { count });
  const afterStart = createBatchAction(`send requests until ${name} responds`, service, { count });
  // Each worker reports its own failure, and servers that share the node fail too.
  const maxFailures =
    Math.max(...lab.nodes.map((n) => n.workers ?? 1)) *
    service.realServers.filter((r) => r.node === server.node).length;
  const evaluateRemoval = (recording: Recording): Evaluation => {
    const { requests, directors, startUs } = recording.result(whileStopped).value;
    const failures = count - getRespondingServers(requests).length;
    const isInhibited = directors.some((director) =>
      getWeightHistory(recording, service, server, director, startUs).some(({ weight }) => weight === 0),
    );
    return {
      verdict: passIf(failures <= maxFailures && isInhibited),
      actual: `${describeResponses(requests)}; ${name} ${isInhibited ? 'got weight 0' : 'kept its weight'}`,
    };
  };
  const subject = service.name;
  const expected = `when ${name} stops listening, at most ${maxFailures} of ${count} requests fail and it gets weight 0`;
  const removal = { id: 'passive.down', subject, expected, waitMs: INHIBIT_MS / 2, evaluate: evaluateRemoval } as const;
  const restoration = {
    id: 'passive.up',
    subject,
    expected: `${name} gets requests again after it has started`,
    // A server that is still down when it is tried again stays out for twice as long.
    waitMs: 4 * INHIBIT_MS,
  } as const;
  return [
    { actions: [createInjectAction(fault.value), whileStopped], checks: [removal] },
    { actions: [createHealAction(fault.value)] },
    planCheck({ ...afterStart, repeatMs: 500 }, restoration, ({ value: { requests } }) => {
      const servers = getRespondingServers(requests);
      const actual = describeResponses(requests);
      return { verdict: passIf(servers.length === count && servers.includes(name)), actual };
    }),
  ];
}

/** Returns the completed handshakes with the VIP on the client's segment, in order. */
function findHandshakes({ vip }: VirtualService, { packets, client }: Traffic) {
  const macs = getNodeMacs(client);
  const segments = packets.filter((p) => p.kind === 'tcp').filter((p) => isOnSegment(client, p.segment));
  const sent = segments.filter((p) => macs.includes(p.srcMac) && p.dst === vip);
  const syns = new Map(sent.filter((p) => p.syn).map((p) => [getSourceEndpoint(p), p]));
  return [...syns.values()].flatMap((syn) => {
    const synAck = segments.find((p) => p.syn && p.src === vip && p.dst === syn.src && p.dstPort === syn.srcPort);
    const ack = sent.find((p) => !p.syn && getSourceEndpoint(p) === getSourceEndpoint(syn));
    return synAck && ack ? { syn, synAck, ack } : [];
  });
}

/**
 * Checks that the director completes each handshake itself. Requests are sequential, so the n-th connection to a real
 * server belongs to the n-th handshake.
 */
export function buildSynproxyChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  if (!service.synproxy || service.protocol !== 'tcp') return [];
  // syn_proxy_reuse_mbuf in DPVS's ip_vs_synproxy.c turns the SYN into the SYN-ACK, and only this option changes its window.
  const closesWindow = getDirectors(lab).every((d) => getDriver(d).closesSynproxyWindow?.(d));
  const expected = `the director completes the client's handshake before it connects to a real server, and advertises ${closesWindow ? 'a zero window' : "the client's own window"}`;
  const check = defineTrafficCheck('service.synproxy', service, expected, traffic, (sent) => {
    const handshakes = findHandshakes(service, sent);
    const arrivals = sent.arrivals.map(({ frame }) => frame);
    const connections = uniqueBy(arrivals, getSourceEndpoint);
    const early = connections.filter((p, i) => p.timeUs < (handshakes[i]?.ack.timeUs ?? Number.POSITIVE_INFINITY));
    const wrongWindows = handshakes.filter(({ syn, synAck }) => synAck.window !== (closesWindow ? 0 : syn.window));
    const synAcks = handshakes.map(({ synAck }) => synAck);
    return {
      verdict: passIf(connections.length > 0 && early.length === 0 && wrongWindows.length === 0),
      actual: `${early.length} of ${connections.length} connections reached a real server before the handshake was complete; window ${formatTally(synAcks.map((p) => String(p.window)))}`,
      ...citeFrames([...synAcks, ...connections], [...early, ...wrongWindows.map(({ synAck }) => synAck)]),
    };
  });
  return [check];
}
