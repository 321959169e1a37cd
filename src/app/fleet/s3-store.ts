import { openAsBlob } from 'node:fs';
import { AwsClient } from 'aws4fetch';
import { commandError, environmentError, Failure } from '../../core/errors/failure.ts';

/** Environment variables by name. */
export type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

const REQUIRED_VARIABLES: readonly string[] = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
/** The standard AWS variables for the endpoint and credentials. */
const AWS_VARIABLES = [
  ...REQUIRED_VARIABLES,
  'AWS_SESSION_TOKEN',
  'AWS_REGION',
  'AWS_ENDPOINT_URL',
  'AWS_ENDPOINT_URL_S3',
];

/** Captures a valid S3 bucket name and an optional key prefix. */
const S3_URI = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:\/(.*))?$/;

/** Hints for S3 error codes. */
const STORE_HINTS: readonly (readonly [RegExp, string])[] = [
  [/^NoSuchBucket$/, 'create the bucket, or specify another one'],
  [/Redirect|^AuthorizationHeaderMalformed$/, 'AWS_REGION must be the region of the bucket'],
  [/^RequestTimeTooSkewed$/, 'correct the system clock'],
  [/^AccessDenied$/, 'grant write access to the owner of AWS_ACCESS_KEY_ID'],
  [/Key|Signature|Token/, 'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN'],
  [/./, "check AWS_ENDPOINT_URL and the object store's logs"],
];

/**
 * Builds the environment that tasks need to upload captures under the job's prefix. It contains credentials and must
 * never be printed. Returns undefined if `uri` is not a URI.
 * @throws Failure if the URI is malformed or credentials are missing.
 */
export function buildStoreEnvironment(
  uri: string,
  job: string,
  env: EnvironmentVariables = process.env,
): Readonly<Record<string, string>> | undefined {
  const store = S3Store.fromUri(uri, env);
  if (!store) return undefined;
  const entries = AWS_VARIABLES.flatMap((name) => (env[name] ? [[name, env[name]]] : []));
  return { ...Object.fromEntries(entries), LAB_CAPTURES: store.getUri(job) };
}

/** Keeps a request alive as long as its signal. Node's `fetch` ignores the signal once the request is garbage-collected. */
class AbortableAwsClient extends AwsClient {
  readonly #requests = new WeakMap<AbortSignal, Request>();

  override async sign(...[input, init]: Parameters<AwsClient['sign']>): Promise<Request> {
    const request = await super.sign(input, init);
    if (init?.signal) this.#requests.set(init.signal, request);
    return request;
  }
}

/** A bucket and key prefix in an S3-compatible object store. */
export class S3Store {
  readonly #bucket: string;
  readonly #prefix: readonly string[];
  /** The bucket's base URL. */
  readonly #url: string;
  readonly #client: AwsClient;

  private constructor(bucket: string, prefix: readonly string[], env: EnvironmentVariables) {
    this.#bucket = bucket;
    this.#prefix = prefix;
    const region = env['AWS_REGION'] || 'us-east-1';
    const customEndpoint = getCustomEndpoint(env);
    const aws = `s3.${region}.amazonaws.com`;
    // AWS prefers virtual-hosted URLs, but its certificate does not cover bucket names with dots.
    if (customEndpoint === undefined && !bucket.includes('.')) this.#url = `https://${bucket}.${aws}`;
    else this.#url = `${customEndpoint ?? `https://${aws}`}/${bucket}`;
    this.#client = new AbortableAwsClient({
      accessKeyId: env['AWS_ACCESS_KEY_ID'] ?? '',
      secretAccessKey: env['AWS_SECRET_ACCESS_KEY'] ?? '',
      ...(env['AWS_SESSION_TOKEN'] ? { sessionToken: env['AWS_SESSION_TOKEN'] } : {}),
      service: 's3',
      region,
    });
  }

  /**
   * Creates a store from `s3://BUCKET/PREFIX` and the AWS variables. Returns undefined if `uri` is not a URI.
   * @throws Failure if either is invalid. The message omits the values, which may contain credentials.
   */
  static fromUri(uri: string, env: EnvironmentVariables): S3Store | undefined {
    if (!/^(s3:|\w+:\/\/)/i.test(uri)) return undefined;
    const [, bucket, prefix = ''] = S3_URI.exec(uri) ?? [];
    const folders = prefix.split('/').filter((name) => name !== '');
    if (bucket === undefined || folders.some((name) => name === '.' || name === '..'))
      throw commandError(
        'invalid object store URL for captures',
        'use s3://BUCKET/PREFIX; a bucket name has 3 to 63 lower-case letters, digits, dots and hyphens',
      );
    // Header values must be printable ASCII.
    const invalid = AWS_VARIABLES.filter((name) =>
      env[name] ? !/^[!-~]+$/.test(env[name]) : REQUIRED_VARIABLES.includes(name),
    );
    if (invalid.length > 0) throw createVariablesFailure(invalid);
    return new S3Store(bucket, folders, env);
  }

  /** Returns the s3:// URI of a path under the prefix. */
  getUri(...names: readonly string[]): string {
    return `s3://${[this.#bucket, ...this.#prefix, ...names].join('/')}`;
  }

  /** Returns the HTTP URL of a path under the prefix. */
  getHttpUrl(...names: readonly string[]): string {
    return [this.#url, ...[...this.#prefix, ...names].map(encodeURIComponent)].join('/');
  }

  /**
   * Uploads a file.
   * @throws Failure if the store rejects it or is unreachable.
   */
  async put(file: string, names: readonly string[], signal: AbortSignal): Promise<void> {
    const url = this.getHttpUrl(...names);
    const body = await openAsBlob(file);
    try {
      const response = await this.#client.fetch(url, { method: 'PUT', body, signal, redirect: 'manual' });
      // Report only the error code, because the body may echo the request.
      const [, code = `status ${response.status}`] = /<Code>(\w+)<\/Code>/.exec(await response.text()) ?? [];
      if (!response.ok)
        throw environmentError(
          'store-request-failed',
          `the object store rejected ${this.getUri(...names)}: ${code}`,
          STORE_HINTS.find(([codes]) => codes.test(code))?.[1],
        );
    } catch (error) {
      if (error instanceof Failure) throw error;
      const { message, cause } = error as Error & { readonly cause?: NodeJS.ErrnoException };
      throw environmentError(
        'store-unreachable',
        `the object store at ${new URL(url).origin} did not respond: ${cause?.message || cause?.code || message}`,
        'check AWS_ENDPOINT_URL; it must be reachable from every machine that runs labs',
      );
    }
  }
}

/** Returns the configured endpoint of a non-AWS store, if any. */
function getCustomEndpoint(env: EnvironmentVariables): string | undefined {
  const name = env['AWS_ENDPOINT_URL_S3'] ? 'AWS_ENDPOINT_URL_S3' : 'AWS_ENDPOINT_URL';
  const value = env[name];
  if (!value) return undefined;
  const url = URL.canParse(value) ? new URL(value) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search || url.hash)
    throw createVariablesFailure([name]);
  return url.href.replace(/\/+$/, '');
}

function createVariablesFailure(names: readonly string[]): Failure {
  return commandError(
    `uploading captures requires ${names.join(' and ')}, which ${names.length === 1 ? 'is' : 'are'} missing or invalid`,
    'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a store other than AWS, also set AWS_ENDPOINT_URL to http(s)://HOST:PORT',
  );
}
