import * as z from 'zod';
import type { Service } from '../model/service.ts';
import { readSaid } from '../said.ts';

/** One request of a client, as reported by the client and the real server (images/node/src/request/request.c). */
export interface Request {
  /** HTTP status; 200 for the answer to a datagram; 0 if there was no answer. */
  readonly status: number;
  /** The client's port and address. */
  readonly port: number;
  readonly source: string;
  readonly ms: number;
  /** Size of the answer in bytes. */
  readonly bytes: number;
  /** Number of bytes of the request that were never acknowledged. */
  readonly unsent: number;
  /** Whether packets of the request or its answer were lost on the way; only known of HTTP over TCP. */
  readonly lost: boolean;
  /** The real server that answered, as named in its answer; empty if the answer does not name it. */
  readonly server: string;
  /** The client that the real server saw, and the address at which it was reached. */
  readonly seenClient: string;
  readonly asked: string;
  /**
   * The client that TOA or UOA told the real server, if that reads them: `none` if neither was there. Empty if it does
   * not read them.
   */
  readonly namedClient: string;
}

const REQUEST = z.strictObject({
  status: z.int().nonnegative(),
  port: z.int().nonnegative(),
  source: z.string(),
  ms: z.number(),
  bytes: z.int().nonnegative(),
  unsent: z.int().nonnegative(),
  lost: z.boolean().default(false),
  answer: z.string(),
});

const SAID = z
  .object({ server: z.string(), client: z.string(), asked: z.string(), toa: z.string(), uoa: z.string() })
  .partial();

/** Returns the requests of a client with the names of the real servers that answered. */
export function answersOf(service: Service, output: string): readonly Request[] {
  return parseRequests(output).map((r) => ({
    ...r,
    server: nameAt(service, r.server, Number(r.asked.slice(r.asked.lastIndexOf(':') + 1))),
  }));
}

/** Returns the name of the real server that a node is at a port. */
export function nameAt({ reals }: Service, node: string, port: number): string {
  return reals.find((r) => r.node === node && r.port === port)?.name ?? node;
}

/** Parses the output of `ask`; ignores lines that are not from `ask`. */
export function parseRequests(output: string): Request[] {
  return output.split('\n').flatMap((line): Request[] => {
    const parsed = readSaid(REQUEST, line);
    if (!parsed) return [];
    const { answer, ...rest } = parsed;
    // The real server's own fields, if its answer is the lab's JSON: they may hold anything.
    const { server = '', client = '', asked = '', toa = '', uoa = toa } = readSaid(SAID, answer) ?? {};
    return [{ ...rest, server, seenClient: client, asked, namedClient: uoa }];
  });
}
