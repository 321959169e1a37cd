import { isDaemonService } from '../../core/model/daemons.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  getAddressFamily,
  getInterfaceMtu,
  getNode,
  getPrimaryClient,
  getSegmentMtu,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import { getForwardingPath } from '../../core/modes/index.ts';
import { getServiceApp, isConnectionless, speaksHttp } from '../../nodes/apps/index.ts';
import { dependsOnClientAddress, hasCustomEcmpHash } from '../analysis/client-addresses.ts';
import { getEgressSegment } from '../analysis/directors.ts';
import { limitRequestCount, type RequestBatch, type RequestOptions } from '../analysis/requests.ts';
import { findBaseline } from '../analysis/responses.ts';
import { readRouteWalk } from '../analysis/routes.ts';
import { isTooBig } from '../analysis/traffic.ts';
import { findTransfers, isUploadAcknowledged } from '../analysis/transfers.ts';
import type { Testbed } from '../collect/testbed.ts';
import { type State, samplesServers } from '../prediction/state.ts';
import { PROBE_TIMEOUT_MS } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { reachMissedServers } from './reach-servers.ts';
import { sendBatch, withExtraClientAddresses } from './requests.ts';

const REQUESTS_PER_SERVER = 4;
/** Limit per direction. */
const MAX_LARGE_REQUESTS = 16;
/** Limit per direction, in a state in which a large cluster is only sampled. */
const SAMPLE_REQUESTS = 2;
/** ECMP then misses a director with a probability below e^-8. */
const REQUESTS_PER_DIRECTOR = 8;
/** Two full-size TCP segments, and less than the header limit of common HTTP servers. */
const PADDING_BYTES = 3000;

/** The default EDNS buffer size of BIND, Unbound and dnsmasq. dnsmasq ignores a larger query. */
const MAX_DNS_DATAGRAM_BYTES = 1232;

/** Large requests in each direction. If one request tests both, `downloads` is empty. */
export interface LargeTransfer {
  readonly payloadBytes: number;
  readonly downloads: readonly RequestBatch[];
  readonly uploads: readonly RequestBatch[];
  /** Requests of a few full-size packets, between the directors and real servers that the others did not connect. */
  readonly padded?: readonly RequestBatch[];
}

/** Returns how many requests to send in each direction, so that every real server and ECMP director gets some. */
function countLargeRequests(lab: Lab, service: Service, perServer = REQUESTS_PER_SERVER): number {
  const directorCount = findRoutingDomain(lab, service.name)?.members.length ?? 0;
  const serverCount = isVirtualService(service) ? service.realServers.length : 2;
  const count = Math.max(Math.min(perServer * serverCount, MAX_LARGE_REQUESTS), REQUESTS_PER_DIRECTOR * directorCount);
  return limitRequestCount(service, count);
}

/** Returns the size of a large request. */
export function getLargeRequestBytes(lab: Lab, service: Service, client = getPrimaryClient(lab, service)): number {
  const { largeResponseBytes, oneWay } = getServiceApp(service);
  if (!isConnectionless(service)) return largeResponseBytes ?? PADDING_BYTES;
  if (service.app === 'dns' && service.hasCustomServers) return MAX_DNS_DATAGRAM_BYTES;
  const segmentMtu = getSegmentMtu(lab, getEgressSegment(client, service.vip));
  const mtu = Math.min(segmentMtu, ...client.interfaces.map((i) => getInterfaceMtu(client, i)));
  const headerBytes = getAddressFamily(service.vip) === 4 ? 28 : 48;
  // The capture cannot match the fragments of a datagram to its receipt, so it must fit into any tunnel.
  const isTunnelled =
    isVirtualService(service) && splitServiceByMode(service).some((s) => getForwardingPath(s).outer !== 'none');
  return mtu - headerBytes - ((oneWay || mayIgnorePadding(service)) && isTunnelled ? 64 : 0);
}

/** Returns the options that pad a request to a server without the built-in pages. */
export function getPaddingOptions(service: Service, bytes: number): RequestOptions {
  return speaksHttp(service) || service.protocol === 'sctp' ? { headerBytes: bytes } : { postBytes: bytes };
}

/** Returns whether a service gets the user's own datagram, which padding may make invalid. */
function mayIgnorePadding({ protocol, request }: Service): boolean {
  return protocol === 'udp' && request?.data !== undefined;
}

/** Returns whether a padded datagram got no response at the start, so that only the capture can show where it arrives. */
export function ignoresPadding(recording: Recording, service: Service): boolean {
  // PowerDNS Recursor drops a query of more than 512 bytes.
  const isDaemons = service.protocol === 'udp' && isDaemonService(recording.lab.daemonObservations, service);
  return (isDaemons || mayIgnorePadding(service)) && findBaseline(recording, service)?.paddedStatus === undefined;
}

/** Returns the options that request the large response of a built-in server. */
export function getLargePageOptions({ app }: Service, bytes: number): RequestOptions {
  return app === 'dns' ? { message: '', postBytes: bytes } : { path: '/big' };
}

function expectStatus(service: Service, status: number | undefined): Service {
  return status ? { ...service, response: { status } } : service;
}

/** Chrome begins a QUIC connection with datagrams of this size, while libcurl's have the minimum of 1200 bytes. */
const BROWSER_DATAGRAM_BYTES = 1250;

/**
 * Returns an HTTP/3 service whose request is one datagram, to which a server responds with its versions (RFC 9000, section 6). In
 * UTF-8, the datagram has a long header, the reserved version 0x8a4a4a4a and two connection IDs.
 */
function toVersionProbe(service: Service): Service {
  return { ...service, app: 'raw', hasCustomServers: true, request: { data: '\u00caJJJ\x08lvslab-d\x08lvslab-s' } };
}

/** Downloads and uploads large payloads. The client can exit while an upload is still in its socket, so this waits for it. */
async function transfer(testbed: Testbed, service: Service, options: RequestOptions): Promise<LargeTransfer> {
  const { lab } = testbed;
  const payloadBytes = getLargeRequestBytes(lab, service, options.client ? getNode(lab, options.client) : undefined);
  const count = countLargeRequests(lab, service);
  const send = (more: RequestOptions, expectedStatus?: number) =>
    sendBatch(testbed, expectStatus(service, expectedStatus), { count, ...options, ...more });
  if (ignoresPadding(testbed.recording, service)) {
    // A batch would give up after three requests.
    const uploads: RequestBatch[] = [];
    for (let i = 0; i < (options.count ?? count); i++) {
      const sources = options.sources?.slice(i, i + 1) ?? [];
      uploads.push(await send({ count: 1, sources, postBytes: payloadBytes, timeoutMs: PROBE_TIMEOUT_MS }));
    }
    return { payloadBytes, downloads: [], uploads };
  }
  if (getServiceApp(service).largeResponseBytes === undefined) {
    const { hasLargePage, paddedStatus } = findBaseline(testbed.recording, service) ?? {};
    const downloads = hasLargePage ? [await send(getLargePageOptions(service, payloadBytes), 200)] : [];
    return { payloadBytes, downloads, uploads: [await send(getPaddingOptions(service, payloadBytes), paddedStatus)] };
  }
  const downloads = [await send({ path: '/big' })];
  // A server remembers the path MTU after one ICMP error, which would hide that other errors do not reach it.
  const needsDiscovery = downloads.some((batch) => testbed.recording.packets(batch).some(isTooBig));
  const servers = needsDiscovery ? getRealServers(service).map(({ node }) => node) : [];
  while (servers[0] && downloads.length <= count && downloads.at(-1)?.requests.every((r) => r.ok)) {
    const faulty = testbed.recording.faultsAt().map(({ node }) => node);
    await Promise.all(servers.map((node) => faulty.includes(node) || testbed.tryRun(node, ['netctl', 'flush'])));
    downloads.push(await send({ path: '/big', count: 1 }));
  }
  // nginx responds before it has read a body, and QUIC encrypts the acknowledgements that would show its arrival.
  if (service.app === 'http3') {
    const requests = await send({ headerBytes: PADDING_BYTES });
    const datagrams = await sendBatch(testbed, toVersionProbe(service), {
      count,
      ...options,
      postBytes: BROWSER_DATAGRAM_BYTES,
    });
    return { payloadBytes, downloads, uploads: [requests, datagrams] };
  }
  const uploads = await send({ postBytes: payloadBytes });
  const isFinished = (recording: Recording) =>
    findTransfers(lab, uploads, recording.packets({ startUs: uploads.startUs })).every(
      (upload) => !upload.request.ok || isUploadAcknowledged(upload, payloadBytes),
    );
  await testbed.waitUntil(isFinished, uploads.timeoutMs);
  return { payloadBytes, downloads, uploads: [uploads] };
}

/** Sends large requests from a service's first client. */
export function createTransferAction(
  id: string,
  service: VirtualService,
  options: RequestOptions = {},
): Action<LargeTransfer> {
  return { name: `test ${id} in mode ${service.mode}`, run: (testbed) => transfer(testbed, service, options) };
}

/** Sends full-size packets between each active director of a routed service and each of its real servers. */
async function sendOverMissedPaths(testbed: Testbed, service: VirtualService, earlier: LargeTransfer) {
  const { lab, recording } = testbed;
  const domain = findRoutingDomain(lab, service.name);
  if (!domain) return [];
  const { shares } = readRouteWalk(recording, domain, getPrimaryClient(lab, service).name, service.vip);
  if (shares.size < 2) return [];
  const batches: RequestBatch[] = [];
  const reach = (sent: readonly RequestBatch[], options: RequestOptions, expectedStatus?: number) => {
    const send = async (serverCount: number, description: string) => {
      const count = Math.ceil(Math.max(serverCount, REQUESTS_PER_DIRECTOR) / Math.min(...shares.values()));
      const batch = await withExtraClientAddresses(
        testbed,
        service,
        hasCustomEcmpHash(lab, service) ? count : 0,
        (sources) =>
          sendBatch(testbed, expectStatus(service, expectedStatus), { ...options, count, sources, description }),
      );
      batches.push(batch);
      return [batch];
    };
    return reachMissedServers(testbed, service, sent, send, [...shares.keys()]);
  };
  const padding = getPaddingOptions(service, isConnectionless(service) ? earlier.payloadBytes : PADDING_BYTES);
  await reach(earlier.uploads, padding, findBaseline(recording, service)?.paddedStatus);
  const forwardsReplies = splitServiceByMode(service).some((s) => getForwardingPath(s).replySender === 'director');
  if (forwardsReplies && earlier.downloads.length > 0)
    await reach(earlier.downloads, getLargePageOptions(service, earlier.payloadBytes), 200);
  return batches;
}

/**
 * Sends large requests from each of these clients, and through every director to every real server in service.
 * If an earlier state has tested the real servers, one request each is enough. A large cluster then takes a few of them, unless
 * another director has taken over.
 */
export function createAllPathsTransferAction(
  service: Service,
  [first, ...others]: readonly string[],
  state: State,
): Action<LargeTransfer> {
  const isRepeated = state.description !== '';
  const isSample = samplesServers(state);
  const run = async (testbed: Testbed) => {
    const { lab } = testbed;
    // A proxy would take the silence of its servers for a failure.
    if (!isVirtualService(service) && ignoresPadding(testbed.recording, service))
      return { payloadBytes: 0, downloads: [], uploads: [] };
    const fullCount = countLargeRequests(lab, service, isRepeated ? 1 : REQUESTS_PER_SERVER);
    const count = isSample ? Math.min(fullCount, SAMPLE_REQUESTS) : fullCount;
    const addressCount = dependsOnClientAddress(lab, service) ? count : 0;
    const main = await withExtraClientAddresses(testbed, service, addressCount, (sources) =>
      transfer(testbed, service, { count, sources, ...(first && { client: first }) }),
    );
    const all = [main];
    // A scheduler can give a server requests of only one direction.
    for (const direction of ['uploads', 'downloads'] as const) {
      const batches = all.flatMap((t) => t[direction]);
      if (!isVirtualService(service) || batches.length === 0 || isSample) continue;
      await reachMissedServers(testbed, service, batches, async (count, description) => {
        const more = await transfer(testbed, service, { count, description });
        all.push(more);
        return more[direction];
      });
    }
    const padded = isVirtualService(service) && !isRepeated ? await sendOverMissedPaths(testbed, service, main) : [];
    for (const client of others)
      all.push(await transfer(testbed, service, { client, count: Math.max(2, getRealServers(service).length) }));
    return { ...main, padded, downloads: all.flatMap((t) => t.downloads), uploads: all.flatMap((t) => t.uploads) };
  };
  return { name: 'send large requests', repeatMs: 0, run };
}
