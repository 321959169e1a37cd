import * as z from 'zod';
import type { Lab } from '../../core/model/lab.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { createAddressService } from '../../core/modes/address-service.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { TimeRange } from '../recording/recording.ts';
import type { TimingFailure } from './stalls.ts';
import { formatTally } from './tally.ts';

/** Overrides for the defaults of a request batch. */
export interface RequestOptions {
  /** The node that sends the requests. Defaults to the service's first client. */
  readonly client?: string;
  readonly description?: string;
  readonly count?: number;
  /** Source addresses to rotate through. */
  readonly sources?: readonly string[];
  /** Destination port. Defaults to the service's port. */
  readonly port?: number;
  /** Path of an HTTP request. */
  readonly path?: string;
  readonly postBytes?: number;
  /** Keep every connection open until stdin ends. */
  readonly hold?: boolean;
  /** Send all datagrams from one source port instead of a new port each time. */
  readonly onePort?: boolean;
  /** Per-request timeout. */
  readonly timeoutMs?: number;
}

/** One request, as reported by the client and the real server. */
export interface RequestResult {
  /** The HTTP status, 200 for a datagram reply, or 0 if there was no complete response. */
  readonly status: number;
  /** Why curl got no response. */
  readonly error?: string;
  /** For a failed request, the shell command that sends it again. */
  readonly command?: string;
  /** The client's port and address. */
  readonly port: number;
  readonly source: string;
  readonly ms: number;
  /** Response size. */
  readonly bytes: number;
  /** Number of SCTP chunks of the request that were never acknowledged. */
  readonly unsent: number;
  /** The real server named in the response, or an empty string. */
  readonly server: string;
  /** The remote and local endpoints of the connection, as the real server saw them. */
  readonly peerEndpoint: string;
  readonly serverEndpoint: string;
  /**
   * The client endpoint that the real server read from TOA, UOA or the PROXY protocol: `none` if the option was absent,
   * empty if the server does not read it.
   */
  readonly optionClient: string;
}

/** Requests sent sequentially under the same conditions. */
export interface RequestBatch extends TimeRange {
  readonly service: string;
  /** Describes the conditions, such as "on port 8080". */
  readonly description: string;
  readonly client: string;
  /** How many requests were planned. A batch stops early if three get no response. */
  readonly count: number;
  readonly timeoutMs: number;
  /** The active directors at the time: one, unless all announce the VIP. */
  readonly directors: readonly string[];
  readonly requests: readonly RequestResult[];
}

const REQUEST_SCHEMA = z.strictObject({
  status: z.int().nonnegative(),
  port: z.int().nonnegative(),
  source: z.string(),
  ms: z.number(),
  bytes: z.int().nonnegative(),
  unsent: z.int().nonnegative(),
  answer: z.string(),
});

const RESPONSE_BODY_SCHEMA = z
  .object({
    server: z.string(),
    client: z.string(),
    asked: z.string(),
    toa: z.string(),
    uoa: z.string(),
    proxy: z.string(),
  })
  .partial();

/** Adds what the response says about the connection. Any status from a custom server counts as 200. */
export function toRequestResult(
  { answer, ...request }: z.infer<typeof REQUEST_SCHEMA>,
  service?: VirtualService,
): RequestResult {
  // The body is untrusted and may not be the built-in server's JSON.
  const body = parseJsonWithSchema(RESPONSE_BODY_SCHEMA, answer) ?? {};
  const { server = '', client = '', asked = '', toa = '', uoa = toa, proxy = uoa } = body;
  return {
    ...request,
    status: service?.usesCustomContainers && request.status !== 0 ? 200 : request.status,
    server: service ? getServerNameByPort(service, server, Number(asked.split(':').at(-1))) : server,
    peerEndpoint: client,
    serverEndpoint: asked,
    optionClient: proxy,
  };
}

/** Returns the name of the real server at a node and port. */
export function getServerNameByPort({ realServers }: VirtualService, node: string, port: number): string {
  return realServers.find((r) => r.node === node && r.port === port)?.name ?? node;
}

/** Parses the output of the `request` program, ignoring any other lines. */
export function parseRequests(output: string, service?: VirtualService): RequestResult[] {
  const lines = output.split('\n').flatMap((line) => parseJsonWithSchema(REQUEST_SCHEMA, line) ?? []);
  return lines.map((line) => toRequestResult(line, service));
}

/** Returns the server of each successful request, in order. */
export function getRespondingServers(requests: readonly RequestResult[]): string[] {
  return requests.filter((r) => r.status === 200).map((r) => r.server);
}

export function tallyResponses({ requests }: RequestBatch): string {
  return formatTally(getRespondingServers(requests), 'no responses');
}

export function isBatchSuccessful({ count, requests }: Pick<RequestBatch, 'count' | 'requests'>): boolean {
  return count > 0 && requests.filter((r) => r.status === 200).length === count;
}

/** For example, `1 of 2 requests succeeded (rs1 ×1)`. */
export function describeResponses(requests: readonly RequestResult[], label: string): string {
  const responders = getRespondingServers(requests);
  const named = responders.filter((name) => name !== '');
  return `${responders.length} of ${requests.length} ${label} succeeded${named.length === 0 ? '' : ` (${formatTally(named)})`}`;
}

/** Returns the service that a batch was sent to. A batch for a VRRP address without a service is named after the address. */
export function getBatchService(lab: Lab, batch: RequestBatch): VirtualService {
  return lab.services.find(({ name }) => name === batch.service) ?? createAddressService(batch.service);
}

/** Returns the command that reproduces the first failed request and, if its batch had only timeouts, their timing. */
export function explainFailedRequests(
  lab: Lab,
  batches: readonly RequestBatch[],
): { readonly timing?: TimingFailure; readonly reproduce?: string } {
  const batch = batches.find((b) => !isBatchSuccessful(b));
  const failed = batch?.requests.filter((r) => r.status !== 200) ?? [];
  const reproduce = failed[0]?.command;
  if (!batch || !reproduce) return {};
  const { startUs, endUs, timeoutMs } = batch;
  const service = getBatchService(lab, batch);
  // curl's timer has a resolution of 1 ms. A one-way datagram has no duration.
  if (!getServiceApp(service).oneWay && failed.some((r) => r.status !== 0 || r.ms < timeoutMs - 1))
    return { reproduce };
  const routers = lab.nodes.filter((n) => n.kind === 'switch' || n.kind === 'host').map((n) => n.name);
  const nodes = [batch.client, ...routers, ...batch.directors, ...service.realServers.map((r) => r.node)];
  const timeouts = getServiceApp(service).oneWay ? 1 : failed.length;
  return { reproduce, timing: { startUs, endUs, nodes, delayMs: timeouts * timeoutMs } };
}
