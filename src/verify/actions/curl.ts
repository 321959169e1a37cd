import type { VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { RequestOptions, RequestResult } from '../analysis/requests.ts';
import { toRequestResult } from '../analysis/requests.ts';

type CurlOptions = RequestOptions & { readonly count: number; readonly timeoutMs: number };

const END_OF_BODY = '\x1e';
/** Results go to stderr, where a response body cannot imitate them. */
const WRITE_OUT = `${END_OF_BODY}%{stderr}%{exitcode} %{http_code} %{num_connects} %{time_total} %{size_download} %{local_ip} %{errormsg}\\n`;
const TRANSFER_LINE = /^(\d+) (\d+) (\d+) ([\d.]+) (\d+) (\S*) (.*)$/gm;

/** Returns curl's options for one transfer, each with its value. */
function getTransferOptions(
  service: VirtualService,
  { port, path = '/json', postBytes, timeoutMs }: CurlOptions,
): string[] {
  const { scheme = 'http' } = getServiceApp(service);
  return [
    `--max-time ${timeoutMs / 1000}`,
    ...(scheme === 'https' ? ['--insecure', '--http1.1'] : []),
    // With this header, curl would abandon an upload when the response comes early.
    ...(postBytes ? [] : ['--header Connection:close']),
    `--url ${JSON.stringify(`${scheme}://${formatEndpoint(service.vip, port ?? service.port)}${path}`)}`,
  ];
}

/** Builds the command that sends requests from one curl process, up to the first failure. */
export function buildCurlBatchCommand(service: VirtualService, options: CurlOptions): readonly string[] {
  const { count, postBytes = 0, path, sources = [] } = options;
  const needsBody = getServiceApp(service).identifiesServer && path === undefined;
  const output = [`--write-out "${WRITE_OUT}"`, ...(needsBody ? [] : ['--output /dev/null'])];
  const config = [...getTransferOptions(service, options), ...output].join('\n');
  return scriptCommand('curl-batch', service.vip, String(count), String(postBytes), config, ...sources);
}

/** Returns the shell command for a single request. A POST body is read from stdin. */
export function formatCurlCommand(service: VirtualService, options: CurlOptions): string {
  return [
    'curl -sS --fail-with-body',
    ...(options.sources ?? []).map((source) => `--interface ${source}`),
    ...(options.postBytes ? ['--data-binary @-'] : []),
    ...getTransferOptions(service, options),
  ].join(' ');
}

/** Parses the output of a batch. A transfer has a status only if it was complete and used exactly one new connection. */
export function parseCurlBatch(service: VirtualService, output: { stdout: string; stderr: string }): RequestResult[] {
  const [portsLine = ''] = output.stdout.split('\n', 1);
  const ports = portsLine.split(' ');
  const bodies = output.stdout.slice(portsLine.length + 1).split(END_OF_BODY);
  return [...output.stderr.matchAll(TRANSFER_LINE)].map((match, i) => {
    const [, exitCode, status, connections, seconds, bytes, source = '', message] = match;
    const transfer = { port: Number(ports[i]), source, ms: 1000 * Number(seconds), bytes: Number(bytes), unsent: 0 };
    if (exitCode === '0' && connections === '1')
      return toRequestResult({ ...transfer, status: Number(status), answer: bodies[i] ?? '' }, service);
    const error = exitCode === '0' ? `curl opened ${connections} connections` : `curl: (${exitCode}) ${message}`;
    return { ...toRequestResult({ ...transfer, status: 0, answer: '' }), error };
  });
}
