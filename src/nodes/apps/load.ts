import type { Service } from '../../core/model/service.ts';
import { type Load, MAX_LOAD, MIN_LOAD_DURATION_MS } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { NODE_SCRIPTS_FOLDER } from '../../core/util/shell.ts';
import { getServiceApp, getServiceRequest, listRequestHeaders } from './index.ts';

/** Returns why a load cannot be sent to a service, if it cannot. */
export function findLoadProblem(service: Service, load: Load, durationMs = MIN_LOAD_DURATION_MS): string | undefined {
  const { requestsPerSecond, connections } = load;
  if (!['http', 'https'].includes(getServiceApp(service).client.probeMode))
    return `load consists of HTTP requests, but service "${service.name}" runs ${service.app} over ${service.protocol}; choose an HTTP service`;
  if (service.request?.method || service.request?.sendsProxyHeader)
    return `load consists of plain GET requests, but service "${service.name}" has a \`method\` or \`proxy_protocol\``;
  if (requestsPerSecond > MAX_LOAD.requestsPerSecond || connections > MAX_LOAD.connections)
    return `load is limited to ${MAX_LOAD.requestsPerSecond} requests per second and ${MAX_LOAD.connections} connections`;
  if (requestsPerSecond < connections)
    return `${connections} connections need at least ${connections} requests per second; raise the rate or use fewer connections`;
  if (durationMs < MIN_LOAD_DURATION_MS) return `load must last for at least ${MIN_LOAD_DURATION_MS / 1000}s`;
  if (requestsPerSecond * durationMs > 1000 * MAX_LOAD.requests)
    return `a step can capture the packets of ${MAX_LOAD.requests} requests; lower the rate or the duration`;
  return undefined;
}

/** Builds a wrk command that runs until it is terminated. See images/node/lib/load.lua. */
export function buildLoadCommand(service: Service, { requestsPerSecond, connections }: Load): readonly string[] {
  const scheme = getServiceApp(service).client.probeMode;
  const url = `${scheme}://${formatEndpoint(service.vip, service.port)}${service.request?.path ?? '/'}`;
  const intervalUs = Math.round((1e6 * connections) / requestsPerSecond);
  const options = [
    `--threads=${connections}`,
    `--connections=${connections}`,
    '--duration=24h',
    `--header=Host: ${getServiceRequest(service).host}`,
    ...listRequestHeaders(service).map((line) => `--header=${line}`),
  ];
  return ['wrk', ...options, `--script=${NODE_SCRIPTS_FOLDER}/load.lua`, url, '--', String(intervalUs)];
}
