// The checks of services that were typed into blank nodes. They read only requests and packets, so they fit any program.

import { SOURCE_ADDRESS_COUNT } from '../../../core/model/client-addresses.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findNodeByAddress,
  getDirectors,
  getNodeMacs,
  getPrimaryClient,
  listServices,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { Fault, TypedStep } from '../../../core/model/step.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/format.ts';
import type { Action } from '../../actions/action.ts';
import { sendFromClients } from '../../actions/requests.ts';
import { countAvailableClients } from '../../analysis/client-addresses.ts';
import { describeSeries, measureOutage, type ProbeSeries, readSeries } from '../../analysis/samples.ts';
import { listProbeSeries } from '../../prediction/probe-series.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf, type Stage } from '../check.ts';
import { getLossTiming } from '../verdict.ts';
import { findProbePause, tallyFailures } from './outage.ts';

const TOO_FEW_REQUESTS: Evaluation = { verdict: 'inconclusive', actual: 'the client sent too few requests' };

/** Returns for how long every request has succeeded at the end of a period. */
function measureUptimeMs(recording: Recording, series: ProbeSeries, range: TimeRange): number {
  const { requests } = readSeries(recording, series, range);
  const successes = requests.slice(requests.findLastIndex(({ ok }) => !ok) + 1);
  return ((successes.at(-1)?.at ?? 0) - (successes[0]?.at ?? 0)) / 1000;
}

/** Waits until every service has been up for `stableMs`, or the step's timeout is over. */
export function createRecoveryWaitAction(
  name: string,
  { timeoutMs }: TypedStep,
  stableMs: number,
): Action<readonly boolean[]> {
  const run: Action<readonly boolean[]>['run'] = async (testbed) => {
    const range = { startUs: await testbed.sync(), endUs: Infinity };
    const series = listProbeSeries(testbed.lab);
    let results: readonly boolean[] = [];
    await testbed.probes.setRates({ series });
    await testbed.waitUntil((recording) => {
      results = series.map((one) => measureUptimeMs(recording, one, range) >= stableMs);
      return results.every(Boolean);
    }, timeoutMs + stableMs);
    return results;
  };
  return { name, run };
}

/** VRRP resolves a second owner with its next advertisement, by default within a second (RFC 5798, 6.4.3). */
const MIN_REPORTED_SHARING_MS = 1000;

/**
 * Checks that each service recovers from a change, and measures its outage.
 * @param sharing Returns for how many milliseconds after the change each VIP had too many owners.
 */
export function planRecoveryChecks(
  lab: Lab,
  step: TypedStep,
  change: Action<TimeRange>,
  stableMs: number,
  sharing?: Action<Readonly<Record<string, number>>>,
): Stage {
  const wait = createRecoveryWaitAction(`wait after ${change.name}`, step, stableMs);
  const checks = listProbeSeries(lab).map((series, i): Check => {
    const evaluate = (recording: Recording): Evaluation => {
      const { startUs, endUs } = recording.result(change).value;
      const hasRecovered = recording.result(wait).value[i] === true;
      const outage = measureOutage(readSeries(recording, series, { startUs, endUs: Infinity }).requests, startUs);
      if (!hasRecovered && !outage.lost[0]) return TOO_FEW_REQUESTS;
      const outageMs = (outage.endUs - outage.startUs) / 1000;
      const isInTime = hasRecovered && outage.endUs <= endUs + 1000 * step.timeoutMs;
      // Unreadable owners must not turn a failure into an inconclusive result.
      const sharedMs = isInTime && sharing ? (recording.result(sharing).value[series.service.vip] ?? 0) : 0;
      const shared =
        sharedMs > MIN_REPORTED_SHARING_MS ? `, several nodes had the VIP for at least ${formatMs(sharedMs)}` : '';
      const value = hasRecovered
        ? `outage ${formatMs(outageMs)}${shared}`
        : `requests still fail (${outage.lost.at(-1)?.why})`;
      return {
        verdict: passIf(isInTime),
        actual: `${value}; ${outage.lost.length} of ${outage.attempts.length} lost`,
        value,
        metrics: { ...outage.metrics, ...(hasRecovered && { outageMs }) },
        timing: getLossTiming(recording, series.service, series.client, outage.lost),
      };
    };
    const expected = `all requests succeed again within ${formatMs(step.timeoutMs)}`;
    return { id: 'fault.recovery', subject: describeSeries(lab, series), expected, evaluate };
  });
  return { waitingFor: 'the services to recover', actions: [wait], checks };
}

/** Checks that no request is lost while nothing changes. The wait for a recovery ends at the first lull, so it cannot tell. */
export function planStabilityChecks(lab: Lab, durationMs: number): Stage {
  const checks = listProbeSeries(lab).map((series): Check => {
    const evaluate = (recording: Recording): Evaluation => {
      const startUs = recording.stageStartUs;
      const { requests } = readSeries(recording, series, { startUs, endUs: Infinity });
      if (!requests.some(({ at }) => at >= startUs + 1000 * durationMs)) return TOO_FEW_REQUESTS;
      const lost = requests.filter(({ ok }) => !ok);
      const actual = `${lost.length} of ${requests.length} requests lost`;
      const timing = getLossTiming(recording, series.service, series.client, lost);
      const explainedBy = requests.some(({ ok }) => ok)
        ? []
        : [{ id: 'service.responds', subject: series.service.name }];
      if (lost[0])
        return { verdict: 'failed', actual: `${actual} (${tallyFailures(lost)})`, timing, explainedBy, final: true };
      return findProbePause(series.client, requests) ?? { verdict: 'passed', actual };
    };
    const expected = `no request is lost for ${formatMs(durationMs)}`;
    return { id: 'service.stable', subject: describeSeries(lab, series), expected, waitMs: 2 * durationMs, evaluate };
  });
  return { waitingFor: 'the services to stay up', checks };
}

/**
 * Returns the MAC address and the port of each server that has got a client's data: unchanged, or as an HTTP request that a
 * proxy has rewritten. Where the server speaks first, its greeting counts instead.
 */
function findReachedEndpoints(recording: Recording) {
  const { lab } = recording;
  const data = recording
    .packets({ startUs: recording.stageStartUs })
    .flatMap((p) =>
      (p.kind === 'tcp' || p.kind === 'udp') && p.payload.length > 0
        ? { ...p, text: p.payload.toString('latin1') }
        : [],
    );
  const clientMacs = listServices(lab).flatMap((service) => getNodeMacs(getPrimaryClient(lab, service)));
  const greetingPorts = listServices(lab).flatMap(({ app, port }) => (app === 'banner' ? port : []));
  const sent = new Set(data.flatMap((p) => (clientMacs.includes(p.srcMac) ? p.text : [])));
  const greetings = new Set(
    data.flatMap((p) => (clientMacs.includes(p.dstMac) && greetingPorts.includes(p.srcPort) ? p.text : [])),
  );
  return data.flatMap(({ text, srcMac, srcPort, dstMac, dstPort }) => {
    if (greetings.has(text)) return { mac: srcMac, port: srcPort };
    return sent.has(text) || /^user-agent: lvslab\r$/im.test(text) ? { mac: dstMac, port: dstPort } : [];
  });
}

/** Lists the ports that have refused a director's connection, such as a health check. Such a reset has sequence number 0 (RFC 9293, 3.10.7.1). */
function listRefusingPorts(recording: Recording, servers: readonly LabNode[]): readonly string[] {
  const directorMacs = getDirectors(recording.lab).flatMap((node) => getNodeMacs(node));
  const refusals = recording.packets({ startUs: recording.stepStartUs }).flatMap((p) => {
    if (p.kind !== 'tcp' || !p.rst || p.seq !== 0 || !directorMacs.includes(p.dstMac)) return [];
    const server = servers.find((node) => getNodeMacs(node).includes(p.srcMac));
    return server ? `${server.name} refuses connections to ${formatEndpoint(p.src, p.srcPort)}` : [];
  });
  return [...new Set(refusals)];
}

/** Checks that requests reach every real server of the lab. One that a health check has removed is in no table. */
export function planServerUseCheck(lab: Lab, step: TypedStep, ...faults: readonly Fault[]): Stage {
  const servers = lab.nodes.filter(
    ({ kind, name }) => kind === 'realserver' && !faults.some(({ node }) => node === name),
  );
  if (!servers[0] && !step.servers[0]) return {};
  const send: Action = {
    name: 'send requests from many addresses',
    repeatMs: 2000,
    async run(testbed) {
      for (const service of listServices(lab))
        await sendFromClients(testbed, service, countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT), 1);
    },
  };
  const evaluate = (recording: Recording): Evaluation => {
    recording.result(send); // throws if it failed
    const refusals = step.fault ? [] : listRefusingPorts(recording, servers);
    if (refusals[0]) return { verdict: 'failed', actual: refusals.join('; '), final: true };
    const reached = findReachedEndpoints(recording);
    const isReached = (node: LabNode, port?: number) =>
      reached.some((endpoint) => getNodeMacs(node).includes(endpoint.mac) && endpoint.port === (port ?? endpoint.port));
    const nodes = servers.flatMap((node) => (isReached(node) ? [] : node.name));
    const endpoints = step.servers.flatMap(({ address, port }) => {
      // A port that no server gets requests on may belong to a service that is left out.
      if (lab.untestedServices && !servers.some((server) => isReached(server, port))) return [];
      const node = findNodeByAddress(lab, address);
      if (!node) return `${address} (no node of the lab file has it)`;
      return servers.includes(node) && isReached(node) && !isReached(node, port) ? `port ${port} of ${node.name}` : [];
    });
    if (!nodes[0] && !endpoints[0]) return { verdict: 'passed', actual: 'no server is missed' };
    const actual = `no request reached ${formatList([...new Set([...nodes, ...endpoints])])}`;
    if (!step.mayHaveIdleServers) return { verdict: 'failed', actual, about: { nodes } };
    return {
      verdict: 'inconclusive',
      actual: `${actual}; if it is a spare, serves other paths or speaks TLS, give it \`kind: host\``,
    };
  };
  const expected = `requests reach ${formatList(servers.map(({ name }) => name)) || 'only nodes of the lab'}`;
  const check = { id: 'cluster.servers', subject: lab.lab, expected, waitMs: step.timeoutMs, evaluate };
  return { waitingFor: 'requests to reach every real server', pausesProbes: true, actions: [send], checks: [check] };
}
