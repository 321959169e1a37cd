import { type IncomingMessage, request } from 'node:http';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { realClock } from '../../core/util/clock.ts';
import { resolveEngineEndpoint } from './endpoint.ts';
import { getContainerName, tryUnpackLab } from './labels.ts';
import { readStreamText } from './streams.ts';

/** Kept short because shell completion blocks on it. Override with LAB_COMPLETION_MS. */
const DEFAULT_TIMEOUT_MS = 150;

/**
 * Lists the running labs for shell completion, or returns an empty list if the engine does not respond in time. Uses
 * plain HTTP because dockerode is too slow to load, so only Unix sockets and TCP without TLS are supported.
 */
export async function listLabsForCompletion(): Promise<readonly Lab[]> {
  try {
    const containers = JSON.parse(await fetchContainerList()) as readonly ContainerSummary[];
    const labs = containers.flatMap(({ Names: [name = ''], Labels: labels }) => {
      const isFabric = name === `/${getContainerName(labels[LABEL.lab] ?? '')}`;
      return isFabric || LABEL.revision in labels ? (tryUnpackLab(labels[LABEL.definition]) ?? []) : [];
    });
    // The newest container comes first.
    return labs.filter((lab) => lab === labs.find(({ name }) => name === lab.name));
  } catch {
    return [];
  }
}

/** The fields used from GET /containers/json (Docker Engine API). */
interface ContainerSummary {
  readonly Names: readonly string[];
  readonly Labels: Readonly<Record<string, string>>;
}

async function fetchContainerList(): Promise<string> {
  const filters = encodeURIComponent(JSON.stringify({ label: [LABEL.definition] }));
  const signal = realClock.createTimeoutSignal(Number(process.env['LAB_COMPLETION_MS']) || DEFAULT_TIMEOUT_MS);
  const options = { ...getConnectionOptions(), path: `/containers/json?filters=${filters}`, signal };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(options, resolve).on('error', reject).end();
  });
  return readStreamText(response);
}

function getConnectionOptions(): { readonly socketPath: string } | { readonly host: string; readonly port: string } {
  const { address: host = 'unix:///var/run/docker.sock' } = resolveEngineEndpoint(process.env);
  if (host.startsWith('unix://')) return { socketPath: host.slice('unix://'.length) };
  const { hostname, port, protocol } = new URL(host);
  if (protocol !== 'tcp:') throw new Error('unsupported engine protocol for shell completion');
  return { host: hostname, port };
}
