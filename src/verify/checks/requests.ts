import * as z from 'zod';
import type { Service } from '../../core/model/service.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';

/** One request of a client, as reported by the client and the real server (images/node/src/request/request.c). */
export interface RequestResult {
  /** The HTTP status, 200 for a datagram reply, or 0 if there was no response. */
  readonly status: number;
  /** The client's port and address. */
  readonly port: number;
  readonly source: string;
  readonly ms: number;
  /** Response size. */
  readonly bytes: number;
  /** Number of bytes of the request that were never acknowledged. */
  readonly unsent: number;
  /** Whether any request or response packets were lost. Only known for HTTP over TCP. */
  readonly lost: boolean;
  /** The real server named in the response, or an empty string. */
  readonly server: string;
  /** The remote and local endpoints of the connection, as the real server saw them. */
  readonly peerEndpoint: string;
  readonly serverEndpoint: string;
  /**
   * The client endpoint that the real server read from TOA or UOA: `none` if the option was absent, empty if the server
   * does not read it.
   */
  readonly optionClient: string;
}

const REQUEST_SCHEMA = z.strictObject({
  status: z.int().nonnegative(),
  port: z.int().nonnegative(),
  source: z.string(),
  ms: z.number(),
  bytes: z.int().nonnegative(),
  unsent: z.int().nonnegative(),
  lost: z.boolean().default(false),
  answer: z.string(),
});

const RESPONSE_BODY_SCHEMA = z
  .object({ server: z.string(), client: z.string(), asked: z.string(), toa: z.string(), uoa: z.string() })
  .partial();

/** Parses a client's output and resolves the names of the real servers that responded. */
export function parseServiceRequests(service: Service, output: string): readonly RequestResult[] {
  return parseRequests(output).map((r) => ({
    ...r,
    server: getServerNameByPort(
      service,
      r.server,
      Number(r.serverEndpoint.slice(r.serverEndpoint.lastIndexOf(':') + 1)),
    ),
  }));
}

/** Returns the name of the real server at a node and port. */
export function getServerNameByPort({ realServers }: Service, node: string, port: number): string {
  return realServers.find((r) => r.node === node && r.port === port)?.name ?? node;
}

/** Parses the output of the `request` program, ignoring any other lines. */
export function parseRequests(output: string): RequestResult[] {
  return output.split('\n').flatMap((line): RequestResult[] => {
    const parsed = parseJsonWithSchema(REQUEST_SCHEMA, line);
    if (!parsed) return [];
    const { answer, ...rest } = parsed;
    // The body is untrusted and may not be the built-in server's JSON.
    const {
      server = '',
      client = '',
      asked = '',
      toa = '',
      uoa = toa,
    } = parseJsonWithSchema(RESPONSE_BODY_SCHEMA, answer) ?? {};
    return [{ ...rest, server, peerEndpoint: client, serverEndpoint: asked, optionClient: uoa }];
  });
}
