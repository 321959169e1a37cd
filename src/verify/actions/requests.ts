import { z } from 'zod';
import { AUTHORITY } from '../../cluster/stand-ins.ts';
import { listIfObserved, ObservationError } from '../../core/errors/observation-error.ts';
import { findExtraClientAddresses, SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getEgressLinkOrFirst,
  getNode,
  getPrimaryClient,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { quoteArgument, scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import {
  getServiceApp,
  getServiceRequest,
  listRequestHeaders,
  listRequestOptions,
  offersCertificate,
  speaksHttp,
} from '../../nodes/apps/index.ts';
import { buildHostAddressCommand } from '../../nodes/base/node-config.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import {
  getRequestTimeoutMs,
  limitRequestCount,
  parseRequests,
  type RequestBatch,
  type RequestOptions,
  type RequestResult,
  toRequestResult,
} from '../analysis/requests.ts';
import { REQUEST_TIMEOUT_MS, REQUESTS_PER_BATCH, readRequests } from '../analysis/traffic.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';

type CurlOptions = RequestOptions & { readonly count: number; readonly timeoutMs: number };

const END_OF_BODY = '\x1e';
/** Results go to stderr, where a response body cannot imitate them. */
const WRITE_OUT = `%{stderr}%{exitcode} %{http_code} %{num_connects} %{time_total} %{size_download} %{local_ip} %{errormsg}\\n`;
const SUMMARY_SCHEMA = z.strictObject({ server: z.string(), digest: z.int(), hasText: z.boolean() });
const NO_SUMMARY = { server: '', digest: 0, hasText: false };
const TRANSFER_LINE = /^(\d+) (\d+) (\d+) ([\d.]+) (\d+) (\S*) (.*)$/gm;

/** Returns curl's options for one transfer, each with its value. `quote` protects a value that may have any character. */
export function getTransferOptions(
  service: Service,
  { port = service.port, path, postBytes, timeoutMs }: CurlOptions,
  quote: (text: string) => string,
) {
  const { scheme = 'http' } = getServiceApp(service);
  const endpoint = formatEndpoint(service.vip, port);
  const { host, method, sendsProxyHeader } = service.request ?? {};
  // As in request-options.c, because servers may require a length.
  const length = method?.startsWith('P') && !postBytes ? ['Content-Length: 0'] : [];
  return [
    `--max-time ${timeoutMs / 1000}`,
    ...(scheme === 'https' ? ['--insecure', service.app === 'http3' ? '--http3-only' : '--http1.1'] : []),
    ...(offersCertificate(service) ? [`--cert ${AUTHORITY.certificate}`, `--key ${AUTHORITY.key}`] : []),
    ...(sendsProxyHeader ? ['--haproxy-protocol'] : []),
    ...(method ? [`--request ${method}`] : []),
    ...[...listRequestHeaders(service), ...length].map((line) => `--header ${quote(line)}`),
    // With this header, curl would abandon an upload when the response comes early.
    ...(postBytes ? [] : ['--header Connection:close']),
    ...(service.hasCustomServers ? ['--globoff', '--path-as-is', '--user-agent lvslab'] : []),
    ...(host ? [`--connect-to ::${endpoint}`] : []),
    `--url ${quote(`${scheme}://${host ? `${host}:${port}` : endpoint}${path ?? getServiceRequest(service).path}`)}`,
  ];
}

export function listRateOptions(pauseMs: number | undefined): readonly string[] {
  return pauseMs ? [`--rate ${Math.floor(60_000 / pauseMs)}/m`] : [];
}

/** Builds the command that sends requests from one curl process, up to the first failure. */
function buildCurlBatchCommand(service: Service, options: CurlOptions): readonly string[] {
  const summary = service.hasCustomServers ? `=${service.response?.contains ?? ''}` : '';
  const config = [
    ...getTransferOptions(service, options, JSON.stringify),
    ...listRateOptions(service.requestPauseMs),
    `--write-out "${summary ? '' : END_OF_BODY}${WRITE_OUT}"`,
  ];
  return scriptCommand('curl-batch', service.vip, String(options.count), summary, config.join('\n'));
}

/** Returns the shell command for a single request. A POST body is read from stdin. */
export function formatCurlCommand(service: Service, options: CurlOptions): string {
  return [
    'curl -sS --fail-with-body',
    ...(options.sources ?? []).map((source) => `--interface ${source}`),
    ...(options.postBytes ? ['--data-binary @-'] : []),
    ...(options.headerBytes ? [`--header X-Lab-Padding:$(printf %0${options.headerBytes}d 0)`] : []),
    ...getTransferOptions(service, options, quoteArgument),
  ].join(' ');
}

/** Parses the output of a batch. A transfer has a status only if it was complete and used exactly one new connection. */
export function parseCurlBatch(service: Service, output: { stdout: string; stderr: string }): RequestResult[] {
  const [portsLine = ''] = output.stdout.split('\n', 1);
  const ports = portsLine.split(' ');
  const bodies = output.stdout.slice(portsLine.length + 1).split(service.hasCustomServers ? '\n' : END_OF_BODY);
  return [...output.stderr.matchAll(TRANSFER_LINE)].map((match, i) => {
    const [, exitCode, status, connections, seconds, bytes, source = '', message] = match;
    const transfer = { port: Number(ports[i]), source, ms: 1000 * Number(seconds), bytes: Number(bytes), unsent: 0 };
    const body = bodies[i] ?? '';
    const content = service.hasCustomServers
      ? { ...(parseJsonWithSchema(SUMMARY_SCHEMA, body) ?? NO_SUMMARY), answer: '' }
      : { ...NO_SUMMARY, answer: body };
    if (exitCode === '0' && connections === '1')
      return toRequestResult({ ...transfer, ...content, status: Number(status) }, service);
    const error = exitCode === '0' ? `curl opened ${connections} connections` : `curl: (${exitCode}) ${message}`;
    return { ...toRequestResult({ ...transfer, ...NO_SUMMARY, status: 0, answer: '' }), error };
  });
}

export type BatchOptions = RequestOptions & Pick<RequestBatch, 'client' | 'count' | 'timeoutMs'>;

/** A batch stops after this many requests without a response, as in request.c. */
const MAX_FAILURES = 3;

/** Builds the command line for a batch of requests (images/node/src/request/request.c). */
export function buildRequestCommand(service: Service, options: RequestOptions): readonly string[] {
  const { count = REQUESTS_PER_BATCH, timeoutMs = REQUEST_TIMEOUT_MS, postBytes } = options;
  const { client, buildLargeCommand } = getServiceApp(service);
  if (postBytes && buildLargeCommand) return buildLargeCommand(service, count, timeoutMs, postBytes);
  const port = options.port ?? service.port;
  const { host, path, message: ownMessage } = getServiceRequest({ ...service, port });
  const { message = ownMessage } = options;
  const isHttp = speaksHttp(service) || service.protocol === 'sctp';
  return [
    'request',
    ...client.requestArgs,
    ...listRequestOptions(service),
    ...(options.hold ? ['-k'] : []),
    ...(options.onePort ? ['-o'] : []),
    ...(options.headerBytes ? ['-P', String(options.headerBytes)] : []),
    ...(service.requestPauseMs ? ['-i', String(service.requestPauseMs)] : []),
    '-n',
    String(count),
    '-t',
    String(timeoutMs),
    ...(options.sources ?? []).flatMap((s) => ['-s', s]),
    ...(isHttp ? ['-g', options.path ?? path, '-H', options.host ?? host] : []),
    ...(message && service.hasCustomServers ? ['-m', message] : []),
    ...(service.response?.contains ? ['-x', service.response.contains] : []),
    ...(options.postBytes === undefined ? [] : ['-b', String(options.postBytes)]),
    service.vip,
    String(port),
  ];
}

/** Sends sequential requests, each on a new connection. */
export function sendBatch(
  testbed: Testbed,
  service: Service,
  overrides: RequestOptions = {},
  runClient = (node: string, command: readonly string[]) => testbed.run(node, command),
): Promise<RequestBatch> {
  return recordBatch(testbed, service, overrides, async (options) =>
    // Over HTTP/3, `request` has a more reliable build of libcurl than the curl command. See common/http3.h.
    speaksHttp(service) && service.app !== 'http3' && options.usesCurl
      ? runCurl(testbed, service, options)
      : parseRequests(await runClient(options.client, buildRequestCommand(service, options)), service),
  );
}

/** Has `send` make the requests of a batch, and completes their results from the capture. */
export async function recordBatch<Result extends RequestResult>(
  testbed: Testbed,
  service: Service,
  overrides: RequestOptions,
  send: (options: BatchOptions) => Promise<readonly Result[]>,
): Promise<RequestBatch<Result>> {
  const { client = getPrimaryClient(testbed.lab, service).name, description = 'directly' } = overrides;
  const { count = limitRequestCount(service, REQUESTS_PER_BATCH), sources = [] } = overrides;
  const timeoutMs = Math.ceil(getRequestTimeoutMs(service, overrides.timeoutMs ?? REQUEST_TIMEOUT_MS));
  const options = { ...overrides, client, count, timeoutMs };
  const startUs = await testbed.sync();
  const sent = await send(options);
  const resolve = (recording: Recording) => readRequests(recording, service, { client, startUs, requests: sent });
  if (getServiceApp(service).oneWay)
    await testbed.waitUntil((recording) => resolve(recording).every((r) => r.ok), timeoutMs);
  const endUs = await testbed.sync();
  const requests = resolve(testbed.recording).map((r, i) =>
    r.ok ? r : { command: formatReproduction(testbed.lab, service, options, sources[i % sources.length]), ...r },
  );
  // Without a master, the requests must be recorded all the same.
  const directors = listIfObserved(() => getActiveDirectors(testbed.recording, service)).map(({ name }) => name);
  return { service: service.name, description, client, count, timeoutMs, startUs, endUs, directors, requests };
}

export function createBatchAction(name: string, service: Service, options?: RequestOptions): Action<RequestBatch> {
  return { name, run: (testbed) => sendBatch(testbed, service, options) };
}

/** Runs curl. After a failure, a new process sends the remaining requests; none is sent twice. */
async function runCurl(testbed: Testbed, service: Service, options: BatchOptions): Promise<readonly RequestResult[]> {
  const { client } = options;
  const requests: RequestResult[] = [];
  while (requests.length < options.count && requests.filter((r) => r.status === 0).length < MAX_FAILURES) {
    const count = options.count - requests.length;
    const output = await testbed.tryRun(client, buildCurlBatchCommand(service, { ...options, count }));
    const transfers = parseCurlBatch(service, output);
    if (transfers.length < count && transfers.at(-1)?.status !== 0)
      throw new ObservationError(
        `curl on ${client} exited with code ${output.code}: ${output.stderr.trim().slice(-200)}`,
      );
    requests.push(...transfers);
  }
  return requests;
}

/** Returns the shell command that sends one request again. */
function formatReproduction(lab: Lab, service: Service, options: BatchOptions, source: string | undefined): string {
  const single = { ...options, count: 1, sources: source ? [source] : [] };
  const command = speaksHttp(service)
    ? formatCurlCommand(service, single)
    : buildRequestCommand(service, single).map(quoteArgument).join(' ');
  const input = speaksHttp(service) && options.postBytes ? `head -c ${options.postBytes} /dev/zero | ` : '';
  return formatClientCommand(lab, service, { client: options.client, source, input }, command);
}

/** Returns the shell command that runs a command on a client, after adding its source address if that was temporary. */
export function formatClientCommand(
  lab: Lab,
  { vip }: Service,
  { client: name, source, input = '' }: { client: string; source: string | undefined; input?: string },
  command: string,
): string {
  const client = getNode(lab, name);
  const exec = `lab exec ${lab.name} ${name} --`;
  const device = `${getEgressLinkOrFirst(client, vip).name}${getAddressFamily(vip) === 6 ? ' nodad' : ''}`;
  const setup = source && !hasAddress(client, source) ? `${exec} ip addr replace ${source} dev ${device} && ` : '';
  return `${setup}${input}${exec} ${command}`;
}

/** Runs `work` with `count` extra addresses on the client's interface towards the service, then removes them. */
export function withExtraClientAddresses<T>(
  testbed: Testbed,
  service: Service,
  count: number,
  work: (sources: readonly string[]) => Promise<T>,
): Promise<T> {
  return withClientAddresses(testbed, service, findExtraClientAddresses(testbed.lab, service, count), work);
}

/** Like `withExtraClientAddresses`, with these addresses. */
export async function withClientAddresses<T>(
  testbed: Testbed,
  service: Service,
  sources: readonly string[],
  work: (sources: readonly string[]) => Promise<T>,
): Promise<T> {
  // Removing one of the step's addresses would break its held connections.
  const held = findStepAddresses(testbed, service);
  const added = sources.filter((source) => !held.areAdded || !held.sources.includes(source));
  if (added.length === 0) return work(sources);
  return testbed.changes.withChanges(...planClientAddresses(testbed.lab, service, added), () => work(sources));
}

/** Most checks of a state use no more extra addresses than this. */
const RESERVED_ADDRESS_COUNT = 4 * SOURCE_ADDRESS_COUNT;

/** Returns the addresses from which a step holds connections. A small subnet has none to spare. */
function findStepAddresses({ lab, changes }: Testbed, service: Service) {
  const free = findExtraClientAddresses(lab, service, RESERVED_ADDRESS_COUNT + SOURCE_ADDRESS_COUNT);
  const sources = free.slice(RESERVED_ADDRESS_COUNT);
  const [[{ change }]] = planClientAddresses(lab, service, sources);
  return { sources, areAdded: changes.activeDescriptions.includes(change.what) };
}

/** Gives a client more addresses until the end of the step. */
export async function addClientAddresses(testbed: Testbed, service: Service): Promise<readonly string[]> {
  const { sources, areAdded } = findStepAddresses(testbed, service);
  if (sources.length > 0 && !areAdded)
    await testbed.changes.apply(...planClientAddresses(testbed.lab, service, sources));
  return sources;
}

/** Returns the change that gives a service's first client these addresses, and the function that makes it. */
function planClientAddresses(lab: Lab, service: Service, sources: readonly string[]) {
  const client = getPrimaryClient(lab, service);
  const device = getEgressLinkOrFirst(client, service.vip).name;
  const args = [device, ...sources];
  // Unless they are deprecated, IPv6 makes one of them the source of the probes, which lose a request when it is removed.
  const lines = sources.map((source) => buildHostAddressCommand(source, device));
  const add =
    getAddressFamily(service.vip) === 6
      ? shellCommand('printf "%s\\n" "$@" | ip -batch -', ...lines)
      : ['netctl', 'add', ...args];
  const description = `${sources.length} extra addresses on ${client.name}, starting at ${sources[0]}`;
  return [
    [createCommandChange(description, client.name, ['netctl', 'del', ...args])],
    (executor: LabExecutor) => executor.run(client.name, add),
  ] as const;
}

/** Sends requests from several client addresses. `order` sets the order in which they are used. */
export async function sendFromClients(
  testbed: Testbed,
  service: Service,
  clients: number,
  requestsPerClient: number,
  order: (sources: readonly string[]) => readonly string[] = (sources) => sources,
): Promise<RequestBatch> {
  return withExtraClientAddresses(testbed, service, clients, (sources) => {
    const description = `from ${sources.length} extra client addresses`;
    return sendBatch(testbed, service, { sources: order(sources), count: clients * requestsPerClient, description });
  });
}

const OPEN_TIMEOUT_MS = 15_000;

/**
 * Opens connections one by one and keeps them open until `whileOpen` ends or closes them. Stops early after three
 * failures.
 * @throws ObservationError if opening or closing the connections times out.
 */
export function holdConnections(
  testbed: Testbed,
  service: Service,
  options: RequestOptions,
  whileOpen?: (close: () => void) => Promise<void>,
): Promise<RequestBatch> {
  return sendBatch(testbed, service, { ...options, hold: true }, async (client, command) => {
    const child = await testbed.spawn(client, command);
    let output = '';
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
    });
    child.stderr.resume();
    try {
      const isOpen = () => output.includes('{"held":true}') || child.stdout.readableEnded;
      const timeoutMs = OPEN_TIMEOUT_MS + (options.count ?? REQUESTS_PER_BATCH) * (service.requestPauseMs ?? 0);
      if (!(await testbed.poll(isOpen, timeoutMs, 5)))
        throw new ObservationError(`timed out after ${timeoutMs / 1000} s opening connections to ${service.name}`);
      await whileOpen?.(() => child.stdin.end());
    } finally {
      child.stdin.end();
    }
    // If their source addresses were removed first, no FIN could leave, and a proxy would keep these connections.
    if (!(await testbed.poll(() => child.stdout.readableEnded, OPEN_TIMEOUT_MS, 5)))
      throw new ObservationError(`timed out closing the connections to ${service.name}`);
    return output;
  });
}
