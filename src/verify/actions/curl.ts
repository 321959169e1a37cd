import { z } from 'zod';
import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { getServiceApp, getServiceRequest } from '../../nodes/apps/index.ts';
import type { RequestOptions, RequestResult } from '../analysis/requests.ts';
import { toRequestResult } from '../analysis/requests.ts';

type CurlOptions = RequestOptions & { readonly count: number; readonly timeoutMs: number };

const END_OF_BODY = '\x1e';
/** Results go to stderr, where a response body cannot imitate them. */
const WRITE_OUT = `%{stderr}%{exitcode} %{http_code} %{num_connects} %{time_total} %{size_download} %{local_ip} %{errormsg}\\n`;
const SUMMARY_SCHEMA = z.strictObject({ server: z.string(), digest: z.int(), hasText: z.boolean() });
const NO_SUMMARY = { server: '', digest: 0, hasText: false };
const TRANSFER_LINE = /^(\d+) (\d+) (\d+) ([\d.]+) (\d+) (\S*) (.*)$/gm;

/** Returns curl's options for one transfer, each with its value. */
function getTransferOptions(
  service: Service,
  { port = service.port, path, postBytes, timeoutMs }: CurlOptions,
): string[] {
  const { scheme = 'http' } = getServiceApp(service);
  const endpoint = formatEndpoint(service.vip, port);
  const host = service.request?.host;
  return [
    `--max-time ${timeoutMs / 1000}`,
    ...(scheme === 'https' ? ['--insecure', '--http1.1'] : []),
    // With this header, curl would abandon an upload when the response comes early.
    ...(postBytes ? [] : ['--header Connection:close']),
    ...(service.hasCustomServers ? ['--globoff', '--path-as-is', '--user-agent lvslab'] : []),
    ...(host ? [`--connect-to ::${endpoint}`] : []),
    `--url ${JSON.stringify(`${scheme}://${host ? `${host}:${port}` : endpoint}${path ?? getServiceRequest(service).path}`)}`,
  ];
}

/** Builds the command that sends requests from one curl process, up to the first failure. */
export function buildCurlBatchCommand(service: Service, options: CurlOptions): readonly string[] {
  const { count, postBytes = 0, headerBytes, path, sources = [] } = options;
  const summary = service.hasCustomServers ? `=${service.response?.contains ?? ''}` : '';
  const output = [
    `--write-out "${summary ? '' : END_OF_BODY}${WRITE_OUT}"`,
    ...(summary || path === undefined ? [] : ['--output /dev/null']),
  ];
  const padding = headerBytes ? [`--header X-Padding:${'x'.repeat(headerBytes)}`] : [];
  const config = [...getTransferOptions(service, options), ...padding, ...output].join('\n');
  return scriptCommand('curl-batch', service.vip, String(count), String(postBytes), summary, config, ...sources);
}

/** Returns the shell command for a single request. A POST body is read from stdin. */
export function formatCurlCommand(service: Service, options: CurlOptions): string {
  return [
    'curl -sS --fail-with-body',
    ...(options.sources ?? []).map((source) => `--interface ${source}`),
    ...(options.postBytes ? ['--data-binary @-'] : []),
    ...(options.headerBytes ? [`--header X-Padding:$(printf %0${options.headerBytes}d 0)`] : []),
    ...getTransferOptions(service, options),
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
