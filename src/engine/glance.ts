import { type IncomingMessage, request } from 'node:http';
import { LABEL } from '../model/docker-labels.ts';
import type { Lab } from '../model/lab.ts';
import { containerName, unpackLab } from './labels.ts';
import { whereIs } from './where.ts';

/** Kept short because shell completion blocks on it. Override with LAB_COMPLETION_MS. */
const WITHIN_MS = 150;
const MOST_BYTES = 32 * 1024 * 1024;

/**
 * Lists the running labs for shell completion, or returns an empty list if the engine does not respond in time. Uses
 * plain HTTP because dockerode is too slow to load, so only Unix sockets and TCP without TLS are supported.
 */
export async function glance(): Promise<readonly Lab[]> {
  try {
    const containers = JSON.parse(await list()) as readonly ContainerSummary[];
    return containers.flatMap(({ Names: [name = ''], Labels: labels }) => {
      const definition = labels[LABEL.definition];
      const fabric = name === `/${containerName(labels[LABEL.lab] ?? '')}`;
      return fabric && definition !== undefined ? read(definition) : [];
    });
  } catch {
    return [];
  }
}

/** The fields used from GET /containers/json (Docker Engine API). */
interface ContainerSummary {
  readonly Names: readonly string[];
  readonly Labels: Readonly<Record<string, string>>;
}

function read(definition: string): readonly Lab[] {
  try {
    return [unpackLab(definition)];
  } catch {
    return []; // created by another version
  }
}

function list(): Promise<string> {
  const filters = encodeURIComponent(JSON.stringify({ label: [LABEL.definition] }));
  const signal = AbortSignal.timeout(Number(process.env['LAB_COMPLETION_MS']) || WITHIN_MS);
  return new Promise((resolve, reject) => {
    const ask = request({ ...address(), path: `/containers/json?filters=${filters}`, signal }, (answer) => {
      text(answer).then(resolve, reject);
    });
    ask.on('error', reject);
    ask.end();
  });
}

function address(): { readonly socketPath: string } | { readonly host: string; readonly port: string } {
  const { address: host = 'unix:///var/run/docker.sock' } = whereIs(process.env);
  if (host.startsWith('unix://')) return { socketPath: host.slice('unix://'.length) };
  const { hostname, port, protocol } = new URL(host);
  if (protocol !== 'tcp:') throw new Error('unsupported engine protocol for shell completion');
  return { host: hostname, port };
}

async function text(answer: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of answer as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > MOST_BYTES) throw new Error('the container list is too large');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}
