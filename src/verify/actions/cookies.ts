// Requests of clients that keep a proxy's cookie, as browsers do.

import { ObservationError } from '../../core/errors/observation-error.ts';
import { getPrimaryClient } from '../../core/model/lookup.ts';
import type { BlackBoxService } from '../../core/model/service.ts';
import { getRequestTimeoutMs, type RequestBatch, type RequestResult, toRequestResult } from '../analysis/requests.ts';
import { REQUEST_TIMEOUT_MS } from '../analysis/traffic.ts';
import type { Testbed } from '../collect/testbed.ts';
import { formatCurlCommand, getTransferOptions, listRateOptions } from './requests.ts';

const WRITE_OUT = '\\n>%{exitcode} %{http_code} %{local_port} %{time_total} %{size_download}\\n';
/** The headers of a response, and then `WRITE_OUT`. */
const TRANSFER = /(.*?)\n>(\d+) (\d+) (\S+) ([\d.]+) (\d+)\n/gs;

/** Sends a request from each source, with the cookie that it got in one of the `earlier` requests. */
export async function sendWithCookies(
  testbed: Testbed,
  service: BlackBoxService,
  sources: readonly string[],
  earlier: readonly RequestResult[],
): Promise<RequestBatch> {
  const client = getPrimaryClient(testbed.lab, service).name;
  const options = { count: sources.length, timeoutMs: Math.ceil(getRequestTimeoutMs(service, REQUEST_TIMEOUT_MS)) };
  const getRequest = (source: string) => withCookie(service, earlier.find((one) => one.source === source)?.cookie);
  const transfers = sources.map((source) => [
    ...getTransferOptions(getRequest(source), options, JSON.stringify),
    ...listRateOptions(service.requestPauseMs),
    `--interface ${source}`,
    '--output /dev/null',
    '--dump-header -',
    `--write-out "${WRITE_OUT}"`,
  ]);
  const config = Buffer.from(transfers.map((lines) => lines.join('\n')).join('\n--next\n'));
  const startUs = await testbed.sync();
  const { stdout } = await testbed.tryRun(client, ['curl', '-s', '-K', '-'], config);
  const requests = parseCookieTransfers(service, sources, stdout).map((request) => {
    const curl = formatCurlCommand(getRequest(request.source), options);
    return request.ok ? request : { ...request, command: `lab exec ${testbed.lab.name} ${client} -- ${curl}` };
  });
  if (requests.length !== sources.length)
    throw new ObservationError(`curl on ${client} reported ${requests.length} of ${sources.length} requests`);
  const batch = { service: service.name, description: 'with cookies', client, ...options, directors: [] };
  return { ...batch, startUs, endUs: await testbed.sync(), requests };
}

/** The route to the service may need a cookie of its own. */
function withCookie(service: BlackBoxService, cookie: string | undefined): BlackBoxService {
  if (cookie === undefined) return service;
  const { Cookie: own, ...headers } = service.request?.headers ?? {};
  const Cookie = own ? `${own}; ${cookie}` : cookie;
  return { ...service, request: { ...service.request, headers: { ...headers, Cookie } } };
}

export function parseCookieTransfers(
  service: BlackBoxService,
  sources: readonly string[],
  output: string,
): readonly RequestResult[] {
  const { name, valuesByServer } = service.affinity?.cookie ?? {};
  return [...output.matchAll(TRANSFER)].map(([, headers = '', exitCode, status, port, seconds, bytes], i) => {
    const readHeaders = (header: string) =>
      [...headers.matchAll(new RegExp(`^${header}: ([^;\r\n]*)`, 'gim'))].map(([, value = '']) => value);
    const [server = ''] = readHeaders('x-lab-server');
    const [serverEndpoint = ''] = readHeaders('x-lab-server-address');
    const received = readHeaders('set-cookie').findLast((pair) => pair.startsWith(`${name}=`));
    const value = received?.replace(/^[^=]*=/, '') ?? valuesByServer?.[serverEndpoint];
    const transfer = { source: sources[i] ?? '', port: Number(port), ms: 1000 * Number(seconds), unsent: 0 };
    const content = { server, bytes: Number(bytes), digest: 0, hasText: true, answer: '' };
    const result = toRequestResult({ ...transfer, ...content, status: exitCode === '0' ? Number(status) : 0 }, service);
    return { ...result, serverEndpoint, ...(value && { cookie: `${name}=${value}` }) };
  });
}
