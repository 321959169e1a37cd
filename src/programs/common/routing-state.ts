// What a routing daemon says about its sessions and its routes.

import type { ConfigStatement } from './statements.ts';

export interface SessionState {
  /** The neighbour's address, or the interface of an unnumbered session. */
  readonly peer: string;
  readonly localAs: number | undefined;
  readonly remoteAs: number | undefined;
  readonly isEstablished: boolean;
  /** The hold time that both ends have agreed on when the session began. */
  readonly holdTimeMs?: number | undefined;
  /** Its state and its last error, in the daemon's words. */
  readonly status: string;
  readonly inbound: RoutePolicy;
  readonly outbound: RoutePolicy;
  /** The attribute because of which it has rejected routes, whatever its policy. */
  readonly invalidRoutes?: 'as-path' | 'next-hop' | undefined;
}

export interface RoutePolicy {
  /** How many routes it has let through. */
  readonly count: number;
  /** How many updates its filter has rejected, if the daemon says. */
  readonly filteredCount?: number | undefined;
  /** The name of its filter, prefix list or route map. */
  readonly filter?: string | undefined;
  /** What the daemon says if it discards every route for lack of a policy (RFC 8212). */
  readonly refusal?: string | undefined;
}

export interface OspfInterfaceState {
  readonly name: string;
  readonly routerId?: string | undefined;
  readonly isPassive: boolean;
  /** Whether it has a neighbour in the state Full. Absent if the daemon does not say. */
  readonly isAdjacent?: boolean;
  /** The settings on which neighbours must agree (RFC 2328 §10.5), by a word that their statements have. */
  readonly settings: Readonly<Record<string, string | number | undefined>>;
}

export interface RoutingState {
  readonly sessions: readonly SessionState[];
  readonly ospfInterfaces: readonly OspfInterfaceState[];
  /** Whether BGP has a valid route to the address. */
  readonly hasRoute: boolean;
  /** The prefix of that route, if the daemon says. */
  readonly route?: string | undefined;
  /** The gateway of that route, if the daemon would announce it as the next hop. */
  readonly gateway?: string | undefined;
}

/** A statement of a filter that was meant to permit a route, but does not. */
export interface FilterError {
  readonly statement: ConfigStatement;
  readonly text: string;
  readonly hint: string;
}

/** Asks a routing daemon about its sessions, and about the route to an address. */
export interface RoutingQuery {
  /** Shell commands. The output of one that fails may be anything. */
  listCommands(address: string): readonly string[];
  parse(outputs: readonly string[], address: string): RoutingState;
}
