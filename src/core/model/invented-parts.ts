// What a lab has made up because the user's files do not say it. No error, fix, row of the table or stage of a rollout rests on it.

import type { CheckId } from './checks.ts';
import type { Fault } from './step.ts';

/** What an invented part is, and what identifies it. Without `node`, a part is on every node that needs it. */
type PartIdentity =
  /** A service that no file defines, such as the port on which the lab probes a bare VIP. It measures the user's failovers. */
  | { readonly kind: 'service'; readonly service: string }
  /** The echo requests that take the place of such a service, if a firewall admits no port of the VIP. */
  | { readonly kind: 'ping'; readonly vip: string }
  /** What takes the place of the request through routers to the client `target`, if their firewalls drop that: a ping, or nothing. */
  | {
      readonly kind: 'transit';
      readonly target: string;
      readonly ping?: { readonly sender: string; readonly address: string };
    }
  /** A machine that no file describes or names as a server: a router, a peer or a client. */
  | { readonly kind: 'node'; readonly node: string }
  /** The stand-in of a server that the files name. That server is the user's, so its failure is tested. */
  | { readonly kind: 'server'; readonly node?: string }
  /** A director whose files are derived from those of another. It stands for the user's backup, so its failure is tested too. */
  | { readonly kind: 'backup'; readonly node: string }
  /** An interface that no file of its node names. */
  | { readonly kind: 'link'; readonly node: string; readonly segment: string }
  /** An address or a subnet. A guess of the import has it only in its description. */
  | { readonly kind: 'address'; readonly node?: string; readonly address?: string }
  /** `to` is a network in CIDR form, or `default`. */
  | { readonly kind: 'route'; readonly node?: string; readonly to: string }
  /** `path` is the path in the node. */
  | { readonly kind: 'file' | 'certificate'; readonly node?: string; readonly path: string }
  /** A package, a module, or a process that stands in for one of the user's. */
  | { readonly kind: 'program'; readonly node?: string; readonly name: string }
  /** A user, or a device or network namespace, that the files name and something else must have set up. */
  | { readonly kind: 'account' | 'device'; readonly name: string }
  /** Anything else that the lab has chosen, such as a firewall mark or the text of a page. */
  | { readonly kind: 'setting'; readonly node?: string };

/**
 * The checks that a part may make fail: those of the running `cluster`, those and the checks on the user's `files`, or
 * some checks of one service.
 */
type FailureScope = 'cluster' | 'files' | { readonly service: string; readonly checks: readonly CheckId[] };

export type InventedPart = PartIdentity & {
  /** A noun phrase that completes "this may be due to ...", such as "the lab's certificate in place of /etc/ssl/site.pem". */
  readonly description: string;
  /** Set if it runs in place of a script or a program of the user's, or is a changed copy of a file. Every result names it. */
  readonly isSubstitute?: true;
  /** What the owner can do to replace it, as an imperative: "give the router's configuration too". */
  readonly remedy?: string;
  /**
   * Set if there is a reason to think that it behaves otherwise than the real thing. A failure in this scope is then
   * inconclusive, which also hides a real mistake, so keep it narrow.
   */
  readonly mayFail?: FailureScope;
  /** The sysctls and addresses that its node may lack because of it. A failure whose cause names one of them is inconclusive. */
  readonly settings?: readonly string[];
  /** Set if it can only keep a service from responding at all. An outage is measured after the service has responded. */
  readonly sparesOutages?: true;
  /** Set if it can only keep a node from returning, so it explains nothing before the first fault. */
  readonly followsFault?: true;
  /** The services in that scope whose packets never meet this part. */
  readonly unaffectedServices?: readonly string[];
  /** A link whose loss may be harmless only because of this part. No check of an outage passes while that link is cut. */
  readonly bypassedLink?: { readonly node: string; readonly segment: string };
  /** A router that has the gateways of several links. No step passes if a response returns to it on another link than its request. */
  readonly sharedRouter?: string;
};

/** Returns the description of a part with its remedy. */
export function describeInventedPart({ description, remedy }: InventedPart): string {
  return remedy === undefined ? description : `${description}; ${remedy}`;
}

/** Returns whether a part takes the place of one that the files name. Any other is an assumption. */
export function isStandIn({ kind }: InventedPart): boolean {
  return ['server', 'file', 'certificate', 'program', 'account', 'device'].includes(kind);
}

/** Returns the part for a node that no lab file has, such as a BFD peer or a host that a script contacts. */
export function toAddedHost(node: string): InventedPart {
  return { kind: 'server', node, description: `${node}, which is a stand-in` };
}

interface HasInventedParts {
  readonly inventedParts?: readonly InventedPart[];
}

/** Returns whether a node stands for no machine of the user's. */
export function isInventedNode({ inventedParts = [] }: HasInventedParts, node: string): boolean {
  return inventedParts.some((part) => part.kind === 'node' && part.node === node);
}

function isInventedLink({ inventedParts = [] }: HasInventedParts, node: string, segment: string): boolean {
  return inventedParts.some((part) => part.kind === 'link' && part.node === node && part.segment === segment);
}

/** Returns whether the lab has made up a VIP, because the files name none. */
export function isGuessedVip({ inventedParts = [] }: HasInventedParts, vip: string): boolean {
  return inventedParts.some((part) => part.kind === 'address' && part.address === vip && part.mayFail === 'cluster');
}

export function isInventedService({ inventedParts = [] }: HasInventedParts, service: string): boolean {
  return inventedParts.some((part) => part.kind === 'service' && part.service === service);
}

/** Returns the part that a node is, if the lab has chosen all of its settings. */
export function findInventedMachine({ inventedParts = [] }: HasInventedParts, node: string): InventedPart | undefined {
  return inventedParts.find((part) => (part.kind === 'node' || part.kind === 'server') && part.node === node);
}

/** Returns whether a fault strikes a node or a link that the user may not have. */
export function strikesInventedPart(lab: HasInventedParts, { kind, node, segments }: Fault): boolean {
  const strikesLink = kind === 'cut' || kind === 'bounce';
  return isInventedNode(lab, node) || (strikesLink && segments.some((segment) => isInventedLink(lab, node, segment)));
}
