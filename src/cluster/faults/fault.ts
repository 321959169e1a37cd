import type { Budget } from '../../core/model/budget.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BgpDomain, OspfDomain, RoutingDomain } from '../../core/model/routing-protocols.ts';
import type { Service } from '../../core/model/service.ts';
import { type Fault, KERNEL_PROGRAM } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { PROXY_PROGRAMS } from '../../programs/index.ts';
import { listEcmpRoutesVia } from '../provision/static-routes.ts';

/**
 * The target of a fault: `NODE`, `NODE/PROGRAM`, `NODE@SEGMENT`, or `NODE+NODE`; a routing director is one that
 * advertises its VIPs over OSPF or BGP.
 */
export type FaultTargetKind =
  | 'node'
  | 'program'
  | 'node or program'
  | 'links'
  | 'pair'
  | 'server'
  | 'director'
  | 'routing director'
  | 'server or routing director';

/** The value after `=`. */
export interface FaultParameter {
  /** A description of valid values, for users. */
  readonly expects: string;
  /** The default value; without one, the value is required unless `isOptional` is set. */
  readonly defaultValue?: string;
  readonly isOptional?: true;
  /** The placeholder shown in usage text. Defaults to AMOUNT. */
  readonly placeholder?: string;
  readonly isValid: (text: string) => boolean;
}

/**
 * The effect of a fault on a director's adverts for one VRRP instance. `split` means that they continue but another
 * member does not receive them.
 */
export type AdvertEffect = 'continue' | 'stop' | 'resign' | 'split';

/**
 * What a director's routing neighbours observe during a fault: no change, silence, silence while BFD stays up, or an
 * explicit withdrawal.
 */
export type RoutingEffect = 'unchanged' | 'silent' | 'silent-bfd-up' | 'notified';

/**
 * How a real server appears to health checks and clients during a fault. `draining`: it keeps its connections;
 * `refusing`: it rejects them; `silent`: it sends nothing; `unresponsive`: it accepts them but never responds;
 * `unbounded`: no configured timer bounds the effect.
 */
type ServerEffect = 'draining' | 'refusing' | 'silent' | 'unresponsive' | 'unbounded';

/** Microseconds on the engine's wall clock, read at the injection point immediately before the fault is injected. */
export type TimestampUs = number;

/** A kind of fault: its syntax and its expected effects. */
export interface FaultDefinition {
  readonly targetKind: FaultTargetKind;
  readonly amount?: FaultParameter;
  /** Set if its target may also be a server of a proxy that has health checks. */
  readonly appliesToBackends?: true;
  /** Returns why the fault cannot work on its target in this lab. */
  readonly validate?: (fault: Fault, lab: Pick<Lab, 'nodes' | 'services'>) => string | undefined;
  /** Set for an event, as opposed to a lasting state. It can be repeated, and is not repeated after a node restarts. */
  readonly isOneShot?: true;
  /** A line for `lab fault --help`. */
  readonly summary: string;
  /**
   * Describes the injection and the recovery as clauses that can follow "when": "lb1 is killed", "lb1 is restarted".
   */
  readonly describe: (fault: Fault) => readonly [injected: string, healed: string];
  /** Returns the netem arguments, for faults that shape a node's outgoing traffic. */
  readonly netem?: (amount: string) => string;
  /** Returns its effect on the adverts that its node sends. */
  readonly getAdvertEffect: (fault: Fault, vrrp: VrrpInstance, lab: Lab) => AdvertEffect;
  /** Returns the segments on which the fault stops every frame from its node. */
  readonly getSilentSegments: (fault: Fault, node: LabNode) => readonly string[];
  /** Whether the peer on a point-to-point link also loses carrier. */
  readonly dropsPeerCarrier?: true;
  /** Returns its effect on an OSPF domain in which its node announces VIPs. */
  readonly getRoutingEffect: (fault: Fault, domain: RoutingDomain, lab: Lab) => RoutingEffect;
  /** Returns its effect on its node as a real server. */
  readonly getServerEffect: (fault: Fault) => ServerEffect;
  /** Set if requests can fail and daemons can time out at any moment, so that the lab never settles. */
  readonly isErratic?: true;
  /** Returns by how much the fault can delay a response. */
  readonly getAddedLatencyMs?: (fault: Fault) => number;
  /** If set, injecting or healing the fault must not lose any request, for this reason. */
  readonly losslessReason?: string;
  /** Returns how long a service may be down if the director repairs the damage by itself, without a failover. */
  readonly getRepairBudget?: (fault: Fault, service: Service, lab: Lab) => Budget | undefined;
  /** Whether healing restarts the load balancer, so that a master briefly hands over to its backup. */
  readonly healsByRestart?: (fault: Fault, lab: Lab) => boolean;
  /** Whether injecting the fault on a backup director leaves it a backup, so that clients are unaffected. */
  readonly isHarmlessOnBackup: boolean;
  /**
   * Whether the preferred director may send no gratuitous ARP after the fault is healed. The interim master yields on
   * its first advert, so it may never learn that there was another master.
   */
  readonly maySkipGarpOnRecovery: (fault: Fault, lab: Lab) => boolean;
  /**
   * Whether a master still considers itself master when the fault is healed, because it kept running and detected
   * nothing.
   */
  readonly staysMaster: (fault: Fault, lab: Lab) => boolean;
  /**
   * The effect on the node as a whole. `exited` also clears the node's other faults. A stall caused by the fault is
   * intentional and does not indicate an overloaded host.
   */
  readonly getNodeEffect: (fault: Fault) => 'running' | 'stalled' | 'exited';
}

/** Creates a fault that stops a program gracefully. */
export function createStopFault(node: string, program: string): Fault {
  return { text: `stop:${node}/${program}`, kind: 'stop', node, program, segments: [] };
}

export function describeFaultTarget({ node, program }: Fault): string {
  if (program === undefined) return node;
  return program === KERNEL_PROGRAM ? `the kernel of ${node}` : `${program} on ${node}`;
}

/** Returns whether a fault targets a whole node, not only a program on it. */
export function targetsEntireNode({ program }: Fault): boolean {
  return program === undefined || program === KERNEL_PROGRAM;
}

/** Returns the address that a `delete-vip` fault deletes, in canonical form. */
export function getDeletedVip({ amount = '' }: Fault): string {
  return parseAddress(amount)?.text ?? amount;
}

/** Returns whether a lab has a proxy with a runtime API, through which a fault can take a server out of service. */
export function canChangeProxyServers({ nodes }: Pick<Lab, 'nodes'>): boolean {
  const programs = nodes.flatMap((node) => node.programs ?? []);
  return PROXY_PROGRAMS.some((proxy) => proxy.state && programs.some(({ name }) => name === proxy.name));
}

/** Returns the port of a `drain` or `unhealthy` fault that strikes one server of the proxies, and not its whole node. */
export function getProxyServerPort({ kind, amount }: Fault): number | undefined {
  const isMaintenance = kind === 'drain' || kind === 'unhealthy';
  return isMaintenance && amount !== undefined ? Number(amount) : undefined;
}

/** Returns the domains in which a director's FRR announces VIPs. */
export function getAnnouncingDomains(
  { ospf, bgp = [] }: Pick<Lab, 'ospf' | 'bgp'>,
  node: string,
): readonly (OspfDomain | BgpDomain)[] {
  return [...ospf, ...bgp].filter((o) => !o.program && o.members.includes(node));
}

/** Returns whether `drain` takes a node out of the routes, and not out of the tables as a real server. */
export function isDrainedByRoutes(lab: Pick<Lab, 'nodes' | 'ospf' | 'bgp'>, node: LabNode): boolean {
  if (node.drain) return true;
  return getAnnouncingDomains(lab, node.name).length > 0 || listEcmpRoutesVia(lab, node).length > 0;
}
