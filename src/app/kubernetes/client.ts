import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { environmentError, type Failure } from '../../core/errors/failure.ts';
import { realClock } from '../../core/util/clock.ts';

/**
 * Runs the proxy until this process exits for any reason, which closes the input of `cat`. The proxy is detached so
 * that it survives Ctrl-C and can still be used to cancel the job.
 */
const PROXY_SCRIPT = `exec 3<&0
kubectl proxy --unix-socket="$1" &
proxy=$!
(cat <&3; kill $proxy) > /dev/null 2>&1 &
wait $proxy`;

const REQUEST_TIMEOUT_MS = 60_000;

/** A failed API request, with the cluster's error message. */
export class KubernetesApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Converts an API error to a user-facing Failure. Other errors are returned unchanged. */
export function toClusterFailure(error: unknown): unknown {
  if (!(error instanceof KubernetesApiError)) return error;
  const { status, message: detail } = error;
  // The proxy returns 502 when the cluster does not respond.
  if (status === 0 || status >= 500) return createNoClusterFailure(detail);
  const hint = 'check your permissions with `kubectl auth can-i --list`';
  return environmentError('cluster-access-denied', `the cluster denied the request: ${detail}`, hint);
}

/**
 * A client for the cluster and namespace of the current `kubectl` context. Requests go through `kubectl proxy`, so the
 * user's credentials, auth plugins and proxy settings apply.
 */
export class KubernetesClient {
  readonly #folder = mkdtempSync(join(tmpdir(), 'lvslab-kubectl-'));
  readonly #socket = join(this.#folder, 'api.sock');
  readonly #removeTempFolder = () => rmSync(this.#folder, { recursive: true, force: true });
  readonly #proxy: ChildProcessWithoutNullStreams;
  readonly #namespace: string;

  private constructor(namespace: string) {
    this.#namespace = namespace;
    process.once('exit', this.#removeTempFolder);
    this.#proxy = spawn('sh', ['-c', PROXY_SCRIPT, 'sh', this.#socket], { stdio: 'pipe', detached: true });
  }

  /**
   * Connects to the cluster.
   * @throws Failure if `kubectl` is missing or the cluster does not respond.
   */
  static async open(): Promise<KubernetesClient> {
    const view = ['config', 'view', '--minify', '--output', 'jsonpath={..namespace}'];
    const { error, stdout } = spawnSync('kubectl', view, { encoding: 'utf8' });
    if (error)
      throw environmentError(
        'no-kubectl',
        `cannot run \`kubectl\`: ${error.message}`,
        'install kubectl, which is used to reach the cluster; `--dry-run` works without it',
      );
    const cluster = new KubernetesClient(stdout.trim() || 'default');
    try {
      await cluster.#waitForProxy();
      await cluster.#requestJson('GET', '/version');
      return cluster;
    } catch (failure) {
      cluster.close();
      throw createNoClusterFailure((failure as Error).message);
    }
  }

  /** Lists the objects in the namespace that match a label selector. */
  async list<T>(kind: ResourceKind, label: string): Promise<readonly T[]> {
    const query = `?labelSelector=${encodeURIComponent(label)}`;
    return (await this.#requestJson<{ readonly items: readonly T[] }>('GET', `${this.#path(kind)}${query}`)).items;
  }

  /** Creates an object and returns its UID. */
  async create(kind: ResourceKind, object: object, options: { readonly dryRun?: boolean } = {}): Promise<string> {
    const path = `${this.#path(kind)}${options.dryRun ? '?dryRun=All' : ''}`;
    return (await this.#requestJson<{ metadata: { uid: string } }>('POST', path, object)).metadata.uid;
  }

  /** Deletes an object and its pods. A missing object is not an error. */
  async remove(kind: ResourceKind, name: string): Promise<void> {
    const deleteOptions = { apiVersion: 'v1', kind: 'DeleteOptions', propagationPolicy: 'Background' };
    await this.#requestJson('DELETE', `${this.#path(kind)}/${name}`, deleteOptions).catch((error: unknown) => {
      if (!(error instanceof KubernetesApiError && error.status === 404)) throw error;
    });
  }

  /** Returns a container's log. It may be cut short if the container's machine fails. */
  readLog(pod: string, container: string): Promise<string> {
    return this.#request('GET', `${this.#path('pods')}/${pod}/log?container=${container}`);
  }

  close(): void {
    this.#proxy.stdin.end();
    process.off('exit', this.#removeTempFolder);
    this.#removeTempFolder();
  }

  async #waitForProxy(): Promise<void> {
    const { stdout, stderr } = this.#proxy;
    const errorOutput = text(stderr);
    const timer = setTimeout(() => this.#proxy.stdin.end(), REQUEST_TIMEOUT_MS);
    try {
      for await (const line of createInterface({ input: stdout })) if (/^Starting to serve/.test(line)) return;
    } finally {
      clearTimeout(timer);
    }
    throw new Error((await errorOutput).trim() || '`kubectl proxy` exited');
  }

  #path(kind: ResourceKind): string {
    return `${API_PATHS[kind]}/namespaces/${this.#namespace}/${kind}`;
  }

  async #requestJson<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse(await this.#request(method, path, body)) as T;
  }

  /**
   * Sends a request, and returns the body of the response.
   * @throws KubernetesApiError on any failure, including a timeout.
   */
  async #request(method: string, path: string, body?: object): Promise<string> {
    const content = body === undefined ? '' : JSON.stringify(body);
    const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(content) };
    const signal = realClock.createTimeoutSignal(REQUEST_TIMEOUT_MS);
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request({ socketPath: this.#socket, method, path, headers, signal }, resolve)
          .once('error', reject)
          .end(content);
      });
      const { statusCode = 0 } = response;
      const responseBody = await text(response);
      if (statusCode >= 300) throw new KubernetesApiError(statusCode, parseErrorMessage(responseBody));
      return responseBody;
    } catch (error) {
      throw error instanceof KubernetesApiError ? error : new KubernetesApiError(0, (error as Error).message);
    }
  }
}

/** The API base path of each resource kind that jobs use. */
const API_PATHS = { jobs: '/apis/batch/v1', pods: '/api/v1', secrets: '/api/v1' } as const;

type ResourceKind = keyof typeof API_PATHS;

/** Extracts the message from an error body, which is a Status object or plain text. */
function parseErrorMessage(body: string): string {
  try {
    return (JSON.parse(body) as { readonly message?: string }).message ?? body;
  } catch {
    return body.trim();
  }
}

function createNoClusterFailure(output: string): Failure {
  return environmentError(
    'no-cluster',
    `\`kubectl\` cannot reach the cluster: ${output}`,
    'check the current context with `kubectl config get-contexts`',
  );
}
