import { losesQuorum } from '../../../cluster/faults/server-effects.ts';
import { SOURCE_ADDRESS_COUNT } from '../../../core/model/client-addresses.ts';
import { isDaemonService } from '../../../core/model/daemons.ts';
import { isInventedService } from '../../../core/model/invented-parts.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNode, getPrimaryClient, getRealServerName, hasAddress } from '../../../core/model/lookup.ts';
import { getSchedulableServers } from '../../../core/model/scheduling.ts';
import {
  type BlackBoxService,
  isVirtualService,
  type RealServer,
  type Service,
  type VirtualService,
} from '../../../core/model/service.ts';
import { isAlikeService } from '../../../core/model/service-classes.ts';
import { listStepFaults } from '../../../core/model/step.ts';
import { formatList } from '../../../core/text/format.ts';
import { getServiceApp, getServiceRequest, isConnectionless, speaksHttp } from '../../../nodes/apps/index.ts';
import type { Action } from '../../actions/action.ts';
import {
  createServerBaselineAction,
  findCertificateProblems,
  listLabCertificateProblems,
} from '../../actions/baseline.ts';
import { createUsableServersAction } from '../../actions/proxies.ts';
import { createBatchAction, holdConnections, sendBatch, withExtraClientAddresses } from '../../actions/requests.ts';
import { readChange } from '../../actions/settle.ts';
import { countAvailableClients } from '../../analysis/client-addresses.ts';
import {
  describeResponses,
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  isBatchSuccessful,
  type RequestBatch,
} from '../../analysis/requests.ts';
import { describeRequestFailure, findBaseline, listExpectedServers } from '../../analysis/responses.ts';
import { listServersInService } from '../../analysis/tables.ts';
import { describeServiceEndpoints, isServiceRequest, type Traffic, wasServerReached } from '../../analysis/traffic.ts';
import type { SeriesAllowance } from '../../prediction/allowances.ts';
import { maxServerReturnMs } from '../../prediction/budget.ts';
import { describePhase, listFaultNodes, type Phase } from '../../prediction/phases.ts';
import { canProbeWithoutTls } from '../../prediction/probe-series.ts';
import type { State } from '../../prediction/state.ts';
import { maxReactionMs } from '../../prediction/transitions.ts';
import { PROBE_TIMEOUT_MS } from '../../recording/entries.ts';
import type { ActionRef, ActionResult, Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, planCheck, type Stage } from '../check.ts';
import { markUnprotected, withProtectionGap } from '../unprotected.ts';

type Batches = readonly RequestBatch[];

/** Enough for a round-robin scheduler to reach every real server of a small service. */
const MAX_REQUESTS_PER_CLIENT = 8;
const BATCHES_PER_RECOVERY = 12;

/** Passes if every request got the expected response. */
function evaluateResponses(recording: Recording, service: Service, batches: Batches): Evaluation {
  const results = batches.flatMap(({ requests, endUs }) =>
    requests.map((request) => {
      const failure = describeRequestFailure(recording, service, request, endUs);
      return { ...request, ok: !failure, failure };
    }),
  );
  const failures = results.flatMap(({ failure }) => failure ?? []);
  const error = results.find((r) => r.error)?.error;
  const working = getRespondingServers(results);
  const errorResponses = results.filter((r) => r.status >= 400 && r.server !== '' && !working.includes(r.server));
  const errorStatuses = Object.fromEntries(errorResponses.map((r) => [r.server, r.status]));
  return {
    ...(working.length > 0 && errorResponses.length > 0 && { about: { errorStatuses } }),
    verdict: passIf(results.length > 0 && failures.length === 0 && batches.every(isBatchSuccessful)),
    actual: `${describeResponses(results)}${failures[0] ? `, ${formatTally(failures)}` : ''}${error ? `; ${error}` : ''}`,
    value: `${results.length - failures.length} of ${results.length} requests`,
    ...explainFailedRequests(recording.lab, batches),
  };
}

function describeExpectedResponse(service: Service): string {
  const { status, contains } = service.response ?? {};
  const servers = isVirtualService(service)
    ? service.realServers.map(getRealServerName)
    : (service as BlackBoxService).servers;
  const content = [...(status ? [`status ${status}`] : []), ...(contains ? [`"${contains}"`] : [])].join(' and ');
  const response =
    content || (service.hasCustomServers && speaksHttp(service) ? 'the same response, with a status below 500' : '');
  if (!servers) return `get ${response || 'a response'}`;
  return `are ${getServiceApp(service).oneWay ? 'received' : 'served'} by ${formatList(servers)}${response && `, with ${response}`}`;
}

/** Checks that every request of the first client gets the expected response. */
export function buildResponseCheck(service: Service, send: ActionRef<Batches>, state: State, count: number): Check {
  const evaluate = (recording: Recording): Evaluation => {
    const batches = recording.result(send).value;
    const result = evaluateResponses(recording, service, batches);
    if (result.verdict === 'failed' && ignoresRequests(recording, service, batches)) {
      const actual = `${service.name} accepts requests, but replies in none of the protocols that lvslab tried; if it works, declare the service with request.data, or with app: connect`;
      return { verdict: 'inconclusive', actual, final: true };
    }
    if (result.verdict === 'passed' && findUnstatedStatus(recording, service) === 400) {
      const actual =
        'every request gets status 400, as when only one side uses TLS or the PROXY protocol; if that is intended, declare the service with that response.status';
      return { verdict: 'inconclusive', actual, final: true };
    }
    const untested = listUntestedContent(recording, service);
    return { ...result, ...(untested[0] && { untested }) };
  };
  const requests = isConnectionless(service) ? 'datagrams' : 'connections';
  const expected = `${count} ${requests} to ${describeServiceEndpoints(service)} ${describeExpectedResponse(service)}${state.description}`;
  return { id: 'service.responds', subject: service.name, expected, evaluate };
}

/** Returns the HTTP status that a service had at the start, unless the lab file states which one it must have. */
function findUnstatedStatus(recording: Recording, service: Service): number | undefined {
  if (!speaksHttp(service) || service.response?.status !== undefined) return undefined;
  return findBaseline(recording, service)?.status;
}

/** Lists what a service's responses may get wrong without failing a check. */
function listUntestedContent(recording: Recording, service: Service): readonly string[] {
  const { name, app, request, response } = service;
  const baseline = findBaseline(recording, service);
  const isCompared = baseline && !response?.contains;
  const status = findUnstatedStatus(recording, service) ?? 0;
  return [
    status > 400 && `a page of ${name}: ${request?.path ?? '/'} has status ${status}`,
    isCompared && !baseline.digests && `the content of ${name}, which varies; set response.contains`,
    isCompared &&
      (baseline.digests?.length ?? 0) > 1 &&
      `which content of ${name} is right: its servers differ; set response.contains`,
    baseline &&
      app === 'dns' &&
      !request?.host &&
      `the records of ${name}; set request.host to a name that it must resolve`,
    app === 'connect' && `the responses of ${name}: clients only connect`,
  ].flatMap((text) => text || []);
}

/** Returns whether a server of an unknown protocol took every request in silence, which a working one may do. */
function ignoresRequests(recording: Recording, service: Service, [batch]: Batches): boolean {
  if (!batch || !service.needsDetection || findBaseline(recording, service)) return false;
  const ports = batch.requests.map(({ port }) => port);
  const packets = recording.packets(batch);
  const replies = packets.filter((p) => 'dstPort' in p && ports.includes(p.dstPort));
  const isRejected = packets.some((p) => p.kind === 'icmp' && ports.includes(p.quotedPacket?.srcPort ?? 0));
  const isAccepted =
    service.protocol === 'udp'
      ? replies.length === 0 && packets.some((p) => isServiceRequest(service, p))
      : replies.some((p) => p.kind === 'tcp' && p.syn);
  return isAccepted && !isRejected && batch.requests.every(({ status }) => status === 0);
}

/** Which real servers some requests have reached. */
export interface ServerUse extends Pick<Traffic, 'servers'> {
  readonly batches: Batches;
  readonly wasReached: (server: RealServer) => boolean;
}

/** Returns the use that the capture shows. */
export function toServerUse(traffic: Traffic): ServerUse {
  const { batches, servers } = traffic;
  return { batches, servers, wasReached: (server) => wasServerReached(traffic, server) };
}

/**
 * Checks that every real server in service gets connections, and that those with weight 0 get none. The servers of the
 * lab file must be in service, unless a fault or a command may have taken them out.
 */
export function buildReachabilityCheck(
  service: VirtualService,
  readUse: (recording: Recording) => ServerUse,
  state: State,
): Check {
  const idle = service.realServers.filter((r) => r.weight === 0);
  const sorry = service.realServers.some((r) => r.node === service.sorry?.node) ? undefined : service.sorry;
  const affected = state.faults.flatMap(listFaultNodes);
  const affectsAll = (name: string) =>
    losesQuorum(service, name) || ['switch', 'host'].includes(getNode(state.lab, name).kind);
  const mayBeOut = (node: string) => affected.some((name) => name === node || affectsAll(name));
  const required = getSchedulableServers(service).filter((r) => state.isAsDeclared && !mayBeOut(r.node));
  const expected = [
    `connections reach ${formatList(required.map(getRealServerName)) || 'every real server in service'}`,
    ...idle.map((r) => `${getRealServerName(r)} has weight 0 and gets none`),
    ...(sorry ? [`sorry server ${sorry.node} gets none while the service has quorum`] : []),
  ].join('; ');
  const evaluate = (recording: Recording): Evaluation => {
    const { lab } = recording;
    const sent = readUse(recording);
    const responses = evaluateResponses(recording, service, sent.batches);
    const faultUs = recording.entries('fault').find(({ timeUs }) => timeUs >= recording.stepStartUs)?.timeUs ?? 0;
    const wasInService = (server: RealServer) =>
      getDirectors(lab).some(({ name }) => listServersInService(recording, service, [name], faultUs).includes(server));
    const kept = service.realServers.filter((r) => state.keepsServers && !mayBeOut(r.node) && wasInService(r));
    const problems = [
      ...[...new Set([...required, ...kept])]
        .filter((r) => !sent.servers.includes(r))
        .map((r) => `${getRealServerName(r)} is out of service`),
      ...sent.servers.filter((r) => !sent.wasReached(r)).map((r) => `no request reached ${getRealServerName(r)}`),
      ...idle
        .filter((r) => (state.isAsDeclared || !sent.servers.includes(r)) && sent.wasReached(r))
        .map((r) => `${getRealServerName(r)} received connections`),
    ];
    const batches = sent.batches.map((b) => `${b.description}: ${evaluateResponses(recording, service, [b]).actual}`);
    const hasLostAllServers = problems.length > 0 && sent.servers.length === 0 && service.sorry === undefined;
    return {
      ...responses,
      ...(hasLostAllServers && { metrics: { ...responses.metrics, serversInService: 0 } }),
      verdict: problems[0] ? 'failed' : responses.verdict,
      actual: [...batches, ...problems].join('; '),
    };
  };
  return { id: 'service.servers', subject: service.name, expected, evaluate };
}

/** What a /28 leaves for extra clients. */
const MAX_FEW_ADDRESSES = 12;

/** Returns whether a proxy chooses a server by the client's address, of which the lab has too few to reach every server. */
function mayMissServers(lab: Lab, service: BlackBoxService): boolean {
  const followsAddress = service.affinity !== undefined && service.affinity.kind !== 'cookie';
  return followsAddress && countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT) <= MAX_FEW_ADDRESSES;
}

function acceptsConnections(recording: Recording, name: string): boolean {
  const server = getNode(recording.lab, name);
  const packets = recording.packets({ startUs: recording.stageStartUs });
  return packets.some((p) => p.kind === 'tcp' && p.syn && p.ack && hasAddress(server, p.src));
}

/**
 * Evaluates servers that work, but to which a hash may have led no client.
 * @param usable The servers that the active proxies report as in use.
 */
function evaluateMissedByHash(
  responses: Evaluation,
  service: BlackBoxService,
  missed: readonly string[],
  usable: readonly string[],
): Evaluation {
  const reason = "the client's subnet has too few addresses for the proxy to choose it";
  const doubtful = missed.filter((name) => !usable.includes(name));
  if (doubtful.length === 0)
    return { ...responses, untested: missed.map((name) => `requests of ${service.name} to ${name}: ${reason}`) };
  const problem = `no request reached ${formatList(doubtful)}, which the active proxy does not report as in use`;
  const advice = 'check its weight and its health check, or give the client a larger subnet in the lab file';
  return { verdict: 'inconclusive', actual: `${responses.actual}; ${problem}; ${advice}`, about: { nodes: doubtful } };
}

/** Checks that a black-box service uses each of its servers that no fault affects. `earlier` has sent requests in this state. */
export function planProxiedServersCheck(
  service: BlackBoxService,
  earlier: ActionRef<Batches>,
  { lab, faults, isAsDeclared, keepsServers, sampledServices }: State,
): Stage {
  const affected = faults.flatMap(listFaultNodes);
  const recoveryMs = lab.proxyTimers?.recoveryMs ?? 0;
  const listUnused = (recording: Recording, responders: readonly string[]) =>
    listExpectedServers(recording, service).filter((name) => !affected.includes(name) && !responders.includes(name));
  const listMissed = (recording: Recording, responders: readonly string[]) => {
    const [before] = keepsServers ? recording.results(createServerBaselineAction(service)) : [];
    return listUnused(recording, responders).filter((name) => isAsDeclared || before?.value.includes(name));
  };
  const send: Action<RequestBatch> = {
    name: `send requests to each server${isAlikeService(lab, service.name) ? ` of ${service.name}` : ''}`,
    repeatMs: Math.max(250, recoveryMs / BATCHES_PER_RECOVERY),
    async run(testbed) {
      const { recording } = testbed;
      const [first] = recording.result(earlier).value;
      // A proxy may choose a server by the client's address, unless one client has reached several.
      const responders = getRespondingServers(first?.requests ?? []);
      const isEnough = new Set(responders).size > 1 && !listMissed(recording, responders)[0];
      if (first && isEnough && sampledServices.includes(service.name)) return first;
      // A proxy may also prefer the servers with the fewest connections, and the probe holds some.
      const isRepeated = recording.results(send).some(({ startUs }) => startUs >= recording.stageStartUs);
      const sendAll = isRepeated && speaksHttp(service) ? holdConnections : sendBatch;
      if (!service.servers) return sendAll(testbed, service, {});
      const count = countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT);
      const description = `from ${count} extra client addresses`;
      return withExtraClientAddresses(testbed, service, count, (sources) =>
        sendAll(testbed, service, { sources, count, description }),
      );
    },
  };
  const askProxies = mayMissServers(lab, service) ? createUsableServersAction(service) : undefined;
  const evaluate = (recording: Recording): Evaluation => {
    recording.result(send); // throws if it failed
    const batches = recording
      .results(send)
      .flatMap(({ startUs, value }) => (startUs >= recording.stageStartUs ? value : []));
    const responses = evaluateResponses(recording, service, batches);
    if (responses.verdict === 'failed') return { ...responses, final: true };
    // The client's own address may be the only one that a hash leads to a server.
    const ownBatches = service.affinity ? recording.result(earlier).value : [];
    const responders = [...batches, ...ownBatches].flatMap((batch) => getRespondingServers(batch.requests));
    const missed = listMissed(recording, responders);
    if (askProxies && missed[0] && missed.every((name) => acceptsConnections(recording, name)))
      return evaluateMissedByHash(responses, service, missed, recording.result(askProxies).value);
    if (missed[0]) {
      const actual = `${responses.actual}; no request reached ${formatList(missed)}`;
      return { verdict: 'failed', actual, about: { nodes: missed } };
    }
    const unused = listUnused(recording, responders).map(
      (name) => `${name} as a server of ${service.name}: it got no request after the scenario had changed the lab`,
    );
    if (responders.some(Boolean)) return { ...responses, ...(unused[0] && { untested: unused }) };
    if (service.reachesStandIns && faults.length === 0) {
      const actual = `${responses.actual}, but from the proxy itself; give the service a \`request\` that it passes on, or the \`response\` that you expect`;
      return { verdict: 'inconclusive', actual, final: true };
    }
    const actual = 'the responses do not name a server';
    const isOnDirectors = isDaemonService(lab.daemonObservations, service) || isInventedService(lab, service.name);
    if (lab.requiredServers || isOnDirectors) return { verdict: 'measured', actual };
    const untested = [`which servers respond for ${service.name}: ${actual} (X-Lab-Server)`];
    return { verdict: 'measured', actual, untested };
  };
  const expected = `connections reach ${service.servers ? formatList(service.servers) : 'every server that responded at the start'}`;
  const waitMs = maxServerReturnMs(lab);
  const actions = askProxies ? [send, askProxies] : [send];
  return { actions, checks: [{ id: 'service.servers', subject: service.name, expected, waitMs, evaluate }] };
}

/** Checks that a service responds to its other clients as it does to the first. */
export function planClientsCheck(service: Service, [first, ...others]: readonly string[]): readonly Stage[] {
  if (others.length === 0) return [];
  const count = isVirtualService(service)
    ? Math.min(2 * service.realServers.length, MAX_REQUESTS_PER_CLIENT)
    : MAX_REQUESTS_PER_CLIENT;
  const actions = others.map((client) => createBatchAction(`send requests from ${client}`, service, { client, count }));
  const evaluate = (recording: Recording): Evaluation => {
    const batches = actions.map((action) => recording.result(action).value);
    const actual = batches.map((b) => `${b.client}: ${evaluateResponses(recording, service, [b]).actual}`).join('; ');
    return { ...evaluateResponses(recording, service, batches), actual };
  };
  const expected = `the service responds to every request from ${formatList(others)} as well as ${first}`;
  return [{ actions, checks: [{ id: 'service.clients', subject: service.name, expected, evaluate }] }];
}

/** Checks that a proxy routes a host name that has the default port like one without. They are equivalent (RFC 9110 §4.2.3). */
export function planHostPortCheck(lab: Lab, service: BlackBoxService): readonly Stage[] {
  const name = service.request?.host;
  const hidesPort = speaksHttp(service) && getServiceRequest(service).host === name;
  if (!lab.proxies || !hidesPort || !service.reachesStandIns) return [];
  const host = `${name}:${service.port}`;
  const send = createBatchAction('send requests whose host has a port', service, { host, count: 2 });
  const evaluate = ({ value }: ActionResult<RequestBatch>, recording: Recording) => {
    const warning = { id: 'host-with-port', service: service.name, host: name ?? '', port: service.port } as const;
    return markUnprotected(evaluateResponses(recording, service, [value]), warning, { lab });
  };
  const expected = `a request with \`Host: ${host}\` gets the same response`;
  const requires = [{ id: 'service.responds', subject: service.name, mustPass: true } as const];
  const stage = planCheck(send, { id: 'service.host', subject: service.name, expected }, evaluate);
  return [{ ...stage, requires, pausesProbes: true }];
}

/** A hash gives all of this many clients one of two servers about once in a million runs. */
const PINNED_CLIENT_COUNT = 20;

/** Checks that a service still serves some client, if the probe's own address may be tied to a failed real server. */
export function planOtherClientsCheck(service: Service, { description }: State): Stage {
  const send: Action<Batches> = {
    name: `find a client that ${service.name} serves`,
    run(testbed) {
      const count = countAvailableClients(testbed.lab, service, PINNED_CLIENT_COUNT);
      return withExtraClientAddresses(testbed, service, count, async (sources) => {
        const batches: RequestBatch[] = [];
        for (const source of sources) {
          batches.push(await sendBatch(testbed, service, { count: 1, sources: [source], timeoutMs: PROBE_TIMEOUT_MS }));
          if (batches.some(isBatchSuccessful)) break;
        }
        return batches;
      });
    },
  };
  const expected = `the service responds to some client addresses${description}`;
  return planCheck(send, { id: 'service.clients', subject: service.name, expected }, ({ value }, recording) => ({
    verdict: passIf(value.some(isBatchSuccessful)),
    actual: evaluateResponses(recording, service, value).actual,
  }));
}

/** Checks other client addresses of an unprotected service, because a proxy may keep the probe away from the failed server. */
export function planHashedClientsCheck(phase: Phase, { service, client, gap }: SeriesAllowance): readonly Stage[] {
  const { affinity, backends } = service as BlackBoxService;
  const isPrimary = client === getPrimaryClient(phase.lab, service).name;
  if (!gap || !isPrimary || !affinity || !backends?.includes(phase.fault.node)) return [];
  // Without any server, the probe's own requests show the harm, and handshakes from other addresses would add nothing.
  const failed = listStepFaults(phase.step).map(({ node }) => node);
  if (service.app === 'https' && backends.every((name) => failed.includes(name))) return [];
  const send: Action<RequestBatch> = {
    name: `send requests to ${service.name} from other addresses`,
    async run(testbed) {
      const elapsedMs = (testbed.recording.nowUs - readChange(testbed.recording, phase).endUs) / 1000;
      await testbed.sleep(Math.max(0, maxReactionMs(phase, service) - elapsedMs));
      const count = countAvailableClients(testbed.lab, service, PINNED_CLIENT_COUNT);
      const probed = canProbeWithoutTls(testbed.lab, service) ? { ...service, app: 'http' as const } : service;
      return withExtraClientAddresses(testbed, service, count, (sources) =>
        sendBatch(testbed, probed, { count, sources, timeoutMs: PROBE_TIMEOUT_MS }),
      );
    },
  };
  const expected = `the service responds to every client address ${describePhase(phase)}`;
  const evaluate = (recording: Recording) => evaluateResponses(recording, service, [recording.result(send).value]);
  const check = { id: 'service.clients', subject: service.name, expected, evaluate } as const;
  return [{ actions: [send], checks: [withProtectionGap(check, phase, gap)] }];
}

/** Checks the validity period and the host name of a TLS service's certificate. Its issuer is not verified. */
export function planCertificateCheck(service: Service): readonly Stage[] {
  if (service.app !== 'https' || !service.hasCustomServers) return [];
  const read: Action<readonly string[]> = {
    name: 'read the certificate',
    run: (testbed) => findCertificateProblems(testbed, service),
  };
  const evaluate = (recording: Recording): Evaluation => {
    const initial = findBaseline(recording, service)?.certificateProblems ?? [];
    const excused = listLabCertificateProblems(service).filter((problem) => initial.includes(problem));
    const problems = recording.result(read).value;
    return {
      verdict: passIf(problems.every((problem) => excused.includes(problem))),
      actual: `the certificate ${formatList(problems) || 'is valid'}`,
      ...(excused.length > 0 && {
        untested: [`the certificate of ${service.name}: it ${formatList(excused)} from the start`],
      }),
    };
  };
  const expected = `the certificate is within its validity period${service.request?.host ? `, and is valid for ${service.request.host}` : ''}`;
  return [{ actions: [read], checks: [{ id: 'service.certificate', subject: service.name, expected, evaluate }] }];
}
