import * as z from 'zod';
import type { Lab } from '../../core/model/lab.ts';
import { getAnyService } from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { formatFirstItems } from '../../core/text/format.ts';
import { groupBy } from '../../core/util/lists.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { TimeRange } from '../recording/recording.ts';
import type { TimingFailure } from './stalls.ts';

/** Counts distinct values: `rs1 ×10, rs2 ×10`. */
export function formatTally(values: readonly string[], ifEmpty = 'none'): string {
  return [...groupBy(values, (value) => value)].map(([value, all]) => `${value} ×${all.length}`).join(', ') || ifEmpty;
}

/** Names the first five services, and counts the rest. */
export function formatFirstNames(services: readonly Service[]): string {
  const names = services.map(({ name }) => name);
  return formatFirstItems(names, 5);
}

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
  /** Replaces the service's Host header. */
  readonly host?: string;
  /** Path of an HTTP request. */
  readonly path?: string;
  /** Replaces the service's message or DNS name. Empty for the default. */
  readonly message?: string;
  readonly postBytes?: number;
  /** Adds a header of this size to an HTTP request. */
  readonly headerBytes?: number;
  /** Keep every connection open until stdin ends. */
  readonly hold?: boolean;
  /** Send all datagrams from one source port instead of a new port each time. */
  readonly onePort?: boolean;
  /** Has curl send HTTP requests, which shows that a common client accepts the responses. Only for plain GET requests. */
  readonly usesCurl?: boolean;
  /** Per-request timeout. */
  readonly timeoutMs?: number;
}

/** A line of output of the `request` program. */
export const REQUEST_SCHEMA = z.strictObject({
  /** The HTTP status, 200 for a response in another protocol, or 0 if there was no complete response. */
  status: z.int().nonnegative(),
  /** The client's port and address. */
  port: z.int().nonnegative(),
  source: z.string(),
  ms: z.number(),
  /** Response size. */
  bytes: z.int().nonnegative(),
  /** Number of SCTP chunks of the request that were never acknowledged. */
  unsent: z.int().nonnegative(),
  /** The real server named in the response, or an empty string. */
  server: z.string(),
  digest: z.int(),
  hasText: z.boolean(),
  answer: z.string(),
  /** Why there was no response. */
  error: z.string().exactOptional(),
});

type RequestLine = Readonly<z.infer<typeof REQUEST_SCHEMA>>;

/** One request, as reported by the client and the real server. */
export interface RequestResult extends Omit<RequestLine, 'digest' | 'hasText' | 'answer'> {
  /** The text of a one-way datagram to a proxy. */
  readonly message?: string;
  /** Whether a complete response arrived, with an acceptable status and any text that the lab file expects. */
  readonly ok: boolean;
  /** See `ResponseSummary`. */
  readonly digest?: number;
  /** The proxy's cookie that the client has afterwards, as `NAME=VALUE`. */
  readonly cookie?: string;
  /** For a failed request, the shell command that sends it again. */
  readonly command?: string;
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
export interface RequestBatch<Result extends RequestResult = RequestResult> extends TimeRange {
  readonly service: string;
  /** Describes the conditions, such as "on port 8080". */
  readonly description: string;
  readonly client: string;
  /** How many requests were planned. A batch stops early if three get no response. */
  readonly count: number;
  readonly timeoutMs: number;
  /** The active directors at the time: one, unless all announce the VIP. */
  readonly directors: readonly string[];
  readonly requests: readonly Result[];
}

const MAX_TIMEOUT_MS = 30_000;
const MAX_BATCH_MS = 4000;
/** Below the timeout of a command. */
const MAX_PACED_BATCH_MS = 120_000;
const CAPTURED_BYTES_PER_MS = 1000;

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

/** Adds what the response says about the connection, and whether the service may give it. */
export function toRequestResult(
  { answer, hasText, digest, ...request }: RequestLine,
  service?: Service,
): RequestResult {
  // The body is untrusted and may not be the built-in server's JSON.
  const body = parseJsonWithSchema(RESPONSE_BODY_SCHEMA, answer) ?? {};
  const { server = request.server, client = '', asked = '', toa = '', uoa = toa, proxy = uoa } = body;
  const status = service ? getExpectedStatus(service) : 200;
  const hasStatus = status === undefined ? request.status > 0 && request.status < 500 : request.status === status;
  return {
    ...request,
    ok: hasStatus && (hasText || !service?.response?.contains),
    ...(service?.hasCustomServers && { digest }),
    ...(service && !isVirtualService(service) && getServiceApp(service).oneWay && { message: answer }),
    server: service ? getServerNameByPort(service, server, Number(asked.split(':').at(-1))) : server,
    peerEndpoint: client,
    serverEndpoint: asked,
    optionClient: proxy,
  };
}

/** Returns the status that a response must have. Undefined for any below 500. */
export function getExpectedStatus({ app, request, response, hasCustomServers }: Service): number | undefined {
  return response?.status ?? (hasCustomServers && !(app === 'dns' && request?.host) ? undefined : 200);
}

/** Returns the timeout for a service that may be slow, given the one for a service that responds at once. */
export function getRequestTimeoutMs({ latencyMs = 0 }: Pick<Service, 'latencyMs'>, usualMs: number): number {
  return Math.min(MAX_TIMEOUT_MS, usualMs + 3 * latencyMs);
}

/** sshd starts a process before each greeting. The probe may keep such a server busy for this share of the time. */
const MAX_GREETING_LOAD = 0.2;
const MAX_GREETING_INTERVAL_MS = 500;

/** Returns how far apart requests must be, so that the capture keeps up with a large page, and a server with its greetings. */
export function minRequestIntervalMs({ app, responseBytes = 0, latencyMs = 0 }: Service): number {
  const greetingIntervalMs = app === 'banner' ? Math.min(latencyMs / MAX_GREETING_LOAD, MAX_GREETING_INTERVAL_MS) : 0;
  return Math.max(responseBytes / CAPTURED_BYTES_PER_MS, greetingIntervalMs);
}

/** Returns how many of `count` sequential requests to send, so that a slow service is not kept busy for minutes. */
export function limitRequestCount(service: Service, count: number): number {
  const affordable = 2 * Math.floor(MAX_BATCH_MS / Math.max(service.latencyMs ?? 0, minRequestIntervalMs(service)) / 2);
  return Math.min(
    count,
    Math.floor(MAX_PACED_BATCH_MS / (service.requestPauseMs ?? 0)),
    Math.max(affordable, 4, 2 * getRealServers(service).length),
  );
}

/** Returns the name of the real server at a node and port. */
export function getServerNameByPort(service: Service, node: string, port: number): string {
  return getRealServers(service).find((r) => r.node === node && r.port === port)?.name ?? node;
}

/** Parses the output of the `request` program, ignoring any other lines. */
export function parseRequests(output: string, service?: Service): RequestResult[] {
  const lines = output.split('\n').flatMap((line) => parseJsonWithSchema(REQUEST_SCHEMA, line) ?? []);
  return lines.map((line) => toRequestResult(line, service));
}

/** Returns the server of each successful request, in order. */
export function getRespondingServers(requests: readonly RequestResult[]): string[] {
  return requests.filter((r) => r.ok).map((r) => r.server);
}

export function tallyResponses({ requests }: RequestBatch): string {
  return formatTally(getRespondingServers(requests), 'no responses');
}

export function isBatchSuccessful({ count, requests }: Pick<RequestBatch, 'count' | 'requests'>): boolean {
  return count > 0 && requests.filter((r) => r.ok).length === count;
}

/** For example, `1 of 2 requests succeeded (rs1 ×1)`. */
export function describeResponses(requests: readonly RequestResult[]): string {
  const responders = getRespondingServers(requests);
  const named = responders.filter((name) => name !== '');
  return `${responders.length} of ${requests.length} requests succeeded${named.length === 0 ? '' : ` (${formatTally(named)})`}`;
}

/** Returns the command that reproduces the first failed request and, if its batch had only timeouts, their timing. */
export function explainFailedRequests(
  lab: Lab,
  batches: readonly RequestBatch[],
): { readonly timing?: TimingFailure; readonly reproduce?: string } {
  const batch = batches.find((b) => !isBatchSuccessful(b));
  const failed = batch?.requests.filter((r) => !r.ok) ?? [];
  const reproduce = failed[0]?.command;
  if (!batch || !reproduce) return {};
  const { startUs, endUs, timeoutMs } = batch;
  const service = getAnyService(lab, batch.service);
  // curl's timer has a resolution of 1 ms. A one-way datagram has no duration.
  if (!getServiceApp(service).oneWay && failed.some((r) => r.status !== 0 || r.ms < timeoutMs - 1))
    return { reproduce };
  const routers = lab.nodes.filter((n) => n.kind === 'switch' || n.kind === 'host').map((n) => n.name);
  const nodes = [batch.client, ...routers, ...batch.directors, ...getRealServers(service).map((r) => r.node)];
  const timeouts = getServiceApp(service).oneWay ? 1 : failed.length;
  return { reproduce, timing: { startUs, endUs, nodes, delayMs: timeouts * timeoutMs } };
}
