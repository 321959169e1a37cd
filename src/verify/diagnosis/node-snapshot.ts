import type { ServerState } from '../../core/model/proxy.ts';
import type { RoutingState } from '../../programs/common/routing-state.ts';
import type { BlockedResource } from '../../programs/pacemaker.ts';
import type { Cause, Suspect } from './causes.ts';

type NetworkSection = 'links' | 'addresses' | 'routes' | 'neighbours' | 'sysctls' | 'listeners' | 'programs';
type FilterSection = 'iptables' | 'nftables' | 'filters' | 'qdiscs' | 'rules' | 'denyList' | 'rpFilterDrops';

/** A node's state at the time of a failure. */
export interface NodeSnapshot {
  readonly node: string;
  /** The output of the commands in scenario/snapshot-nodes.ts. */
  readonly output: Readonly<Record<NetworkSection | FilterSection, string>>;
  /** What `ip route get fibmatch` has printed, by its arguments: `ADDRESS` or `ADDRESS from SOURCE`. */
  readonly lookups?: Readonly<Record<string, string>>;
  /** The neighbours that have not answered. */
  readonly unresolved?: readonly string[];
  /** The kernel's drop counters that are above 0, as `NAME COUNT`. */
  readonly drops?: readonly string[];
  /** What its routing daemon says about the first VIP whose routes are wrong. */
  readonly routing?: (RoutingState & { readonly vip?: string }) | undefined;
  readonly proxyServers?: readonly ServerState[];
  readonly blockedResources?: readonly BlockedResource[];
  /** How its configuration differs from the lab file. */
  readonly differences: readonly Suspect[];
}

/** What is known about a node that a fault has taken down. */
export type OfflineSnapshot = Omit<NodeSnapshot, 'output'>;

export type Details = Pick<Suspect, 'scope' | 'correction' | 'mayBeNeeded' | 'chain' | 'source' | 'assignment'>;

/** The settings of a snapshot that could explain a failure. */
export type Settings = Iterable<[cause: Cause, text: string, details?: Details]>;

/** Returns the details of a setting that one command corrects, and another restores. */
export function correct(description: string, apply: string, undo: string, ...keywords: readonly string[]) {
  return { correction: { description, apply, undo, keywords } };
}
