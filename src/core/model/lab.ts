import type { RolloutService, Snapshot, Versions } from './change.ts';
import type { DaemonObservation, JobObservation, UserDaemon, UserJob } from './daemons.ts';
import type { IdleTimeouts } from './idle-timeouts.ts';
import type { InventedPart } from './invented-parts.ts';
import type { ClockChoice, DriverName, KernelChoice, LintRuleId, PortBackend } from './keywords.ts';
import type { LabNode, RunningRule } from './node.ts';
import type { ProxyObservation, ProxyRejection, UserProxy } from './proxy.ts';
import type { ObservedRoute } from './route-walk.ts';
import type { BgpDomain, OspfDomain, StaticDomain } from './routing-protocols.ts';
import type { BlackBoxService, IpvsTimeouts, Service, VirtualService } from './service.ts';
import type { SnatRule } from './snat.ts';
import type { SourceMap } from './source-map.ts';
import type { Step } from './step.ts';
import type { Caveats, Dependency, FileFinding, ProxyTimers, ScriptObservation, UserScript } from './user-files.ts';
import type { VrrpInstance } from './vrrp.ts';

/**
 * A resolved lab: plain data with all defaults filled in, and the input of all later stages. It is stored as JSON with
 * the running lab, so it contains no functions. The only local paths are those of the lab file and of custom builds.
 */
export interface Lab {
  /** The name of the running instance: the value of `--name`, or else the name in the lab file. */
  readonly name: string;
  /** The name in the lab file. */
  readonly lab: string;
  /** The lab file path that identifies the lab on the command line. Absent if the name is enough. */
  readonly from?: string;
  readonly origin?: LabOrigin;
  /** The kernels' routes to the VIPs, if they were read. Otherwise descriptions follow the shortest paths. */
  readonly observedRoutes?: readonly ObservedRoute[];
  /** The document that the topology comes from, as free text. */
  readonly source: string;
  /** The path of an Ansible inventory, from the lab file's folder. Its content may be secret, and stays out of the model. */
  readonly inventory?: string;
  readonly segments: readonly Segment[];
  readonly nodes: readonly LabNode[];
  /** The services in the directors' tables. `listServices` adds the others. */
  readonly services: readonly VirtualService[];
  readonly blackBoxServices?: readonly BlackBoxService[];
  /** Those of `services` that only set up the nodes, because the model lacks some of their settings. A test judges their responses. */
  readonly outlinedServices?: readonly string[];
  /** Set if the services do not work until the user or the scenario sets them up. */
  readonly startsUnconfigured?: true;
  readonly snat: readonly SnatRule[];
  readonly vrrp: readonly VrrpInstance[];
  /** Set in a copy that lacks the VRRP instances from which they follow. */
  readonly floatingAddresses?: readonly FloatingAddress[];
  readonly ospf: readonly OspfDomain[];
  /** Absent if the lab does not use BGP. */
  readonly bgp?: readonly BgpDomain[];
  readonly staticDomains?: readonly StaticDomain[];
  /** The segment on which all directors exchange their connections, independently of VRRP. */
  readonly syncSegment?: string;
  /** IPVS connection timeouts on the directors. The kernel defaults apply if absent. */
  readonly timeouts?: IpvsTimeouts;
  /** Absent if the lab has no files of the user's, so that only the directors' tables have one. */
  readonly idleTimeouts?: IdleTimeouts;
  /**
   * Additional virtual services that the directors have but the lab does not test, in the notation of the IPVS table.
   */
  readonly untestedServices?: readonly string[];
  /** The servers that must get requests, although no virtual service has them. Only packets can show that. */
  readonly requiredServers?: readonly RequiredServer[];
  /** Set if its blank nodes were read, and have no service. Says which VIPs and listeners they have. */
  readonly noServiceReason?: string;
  readonly scenario: readonly Step[];
  /** Set for a derived scenario. */
  readonly clientSites?: readonly ClientSite[];
  /** Set if the scenario was derived from the directors' files, so that observed dependencies extend it. */
  readonly hasDerivedScenario?: true;
  /** Set only while a fault step is planned: the names of the services that it leaves out, because they have never worked. */
  readonly omittedServices?: readonly string[];
  /** Set with `omittedServices`: the names of the VRRP instances and routing domains that no other service uses. */
  readonly omittedGroups?: readonly string[];
  /**
   * Set for the derived scenario of a large cluster. For each service that is only checked together with the others, it has the name
   * of the one with the same settings and path that is tested in full. It is empty if all services differ. See service-classes.ts.
   */
  readonly representatives?: Readonly<Record<string, string>>;
  /**
   * How long the healthy lab is watched after its contracts, for timers that no reader knows. During the faults, a loss that such
   * a timer causes could pass for a part of their outages.
   */
  readonly minUptimeMs?: number;
  /** The tracked scripts in whose place a stand-in runs. */
  readonly replacedTrackers?: readonly Dependency[];
  /** Set if each part of the scenario runs in a new copy of the lab: the indexes of their first steps, beginning with 0. */
  readonly partStarts?: readonly number[];
  /** The scripts whose dependencies are found by running them, before the lab starts. */
  readonly scripts?: readonly UserScript[];
  /** Set once they have run, and the lab has what they need. */
  readonly scriptObservation?: ScriptObservation;
  readonly findings?: readonly FileFinding[];
  /** The NAT services that seem to rely on masquerading, each with the finding to add if the running lab shows that it lacks that. */
  readonly expectedMasquerading?: readonly { readonly service: string; readonly finding: FileFinding }[];
  readonly inventedParts?: readonly InventedPart[];
  readonly proxies?: readonly UserProxy[];
  /** The proxies on blank nodes. They are never observed, and keep the hints from their files. */
  readonly blankProxies?: readonly UserProxy[];
  /** Set once they have run, and the lab's services are those that they were seen to serve. */
  readonly proxyObservations?: readonly ProxyObservation[];
  /** Set if one of them does not start, so that the lab cannot either. */
  readonly proxyRejection?: ProxyRejection;
  /** The daemons that have yet to run, before the lab starts. */
  readonly daemons?: readonly UserDaemon[];
  /** Takes their place once they have. */
  readonly daemonObservations?: readonly DaemonObservation[];
  /** Likewise for the jobs. */
  readonly jobs?: readonly UserJob[];
  readonly jobObservations?: readonly JobObservation[];
  /** The status with which the proxy rejects a client that is too fast. */
  readonly rateLimitStatus?: number;
  readonly proxyTimers?: ProxyTimers;
  /** Set if a warning about a statement without effect fails the test. */
  readonly isStrict?: true;
  /** The longest outage that a promised fault may cause in the worst case. */
  readonly maxOutageMs?: number;
  /** The clock of its tests, unless the command line chooses one. Defaults to `auto`. */
  readonly clock?: ClockChoice;
  readonly change?: ChangeTest;
  /** Set if the nodes that are not blank are set up from the saved files of the blank directors. */
  readonly hasSavedStandIns?: true;
  /** The services that the real servers are set up for, if that is more than `services`. */
  readonly preparedServices?: readonly VirtualService[];
  readonly caveats?: Caveats;
  readonly sourceMap?: SourceMap;
  /** Custom kernel and programs that replace those in the images. */
  readonly builds?: CustomBuilds;
  /** Extra container labels that let other tools find and remove the lab's containers. */
  readonly labels?: Readonly<Record<string, string>>;
  /** Suppressed lint rules, each with the reason. */
  readonly lintSuppressions?: Readonly<Partial<Record<LintRuleId, string>>>;
}

/** A further place from which a service should work. A node that the lab has anyway sends from there. */
export interface ClientSite {
  readonly service: string;
  readonly node: string;
  readonly source: string;
  /** Completes "clients ...", as in `in 10.0.1.0/24` or `behind 192.0.2.1`. */
  readonly description: string;
  /** What the node needs in order to be the gateways and a client behind them. Empty for a site in a director's network. */
  readonly addedAddresses: readonly string[];
  /** The default routes in the directors' files that the lab leaves out, because no node is their gateway. */
  readonly omittedRoutes: readonly { readonly director: string; readonly via: string }[];
  /** By director, the line of its files that makes `rp_filter` strict, as `FILE:LINE`. */
  readonly filterLines: Readonly<Record<string, string>>;
  /** By director, the statement that adds its default route while it runs, as `FILE:LINE`. */
  readonly routeLines?: Readonly<Record<string, string>>;
}

export interface RequiredServer {
  readonly node: string;
  /** Without it, any port will do. */
  readonly port?: number;
  /** Set if it may work without a request being seen: it is a spare, a hash avoids it, or it speaks TLS. */
  readonly mayBeIdle?: boolean;
}

/** What a run of `lab test --since` needs to know about both versions. */
interface ChangeTest {
  /** The requests that either version names. */
  readonly requests?: readonly Service[];
  /** The VRRP addresses of both versions. */
  readonly vips?: readonly string[];
  /** The services of this lab that the change can affect. */
  readonly affected?: readonly string[];
  readonly rollout?: Rollout;
  /** The two ends of the rollout. Each has the servers of both. */
  readonly labs?: Versions<Lab>;
}

/** What a rollout is judged by. */
export interface Rollout {
  readonly services: readonly RolloutService[];
  /** Each version after a fresh start. */
  readonly snapshots: Versions<Snapshot>;
}

/** How a lab was loaded, so that a running lab can be compared with its files. */
interface LabOrigin {
  /** The absolute path of the lab file. */
  readonly file: string;
  readonly allowOutside: boolean;
  /** The line of each `nodes.NAME.image` and `nodes.NAME.packages`, whose values only the engine can validate. */
  readonly lines?: Readonly<Record<string, number | undefined>>;
  /** The flags, such as `--keepalived`, whose builds the lab uses. Their variables count too. */
  readonly buildFlags?: readonly string[];
  readonly overrides: {
    readonly kernel?: KernelChoice;
    readonly driver?: DriverName;
    readonly dpvsPorts?: PortBackend;
    readonly servers?: readonly string[];
    /** Set in a second attempt. */
    readonly runningRules?: readonly RunningRule[] | undefined;
  };
}

/**
 * Replacements for the programs in the images by name, and for the kernel of QEMU nodes as `qemu`. Each is a version
 * packaged by Debian, the absolute path of a build, or `BUNDLED_BUILD`.
 */
export type CustomBuilds = Readonly<Record<string, string>>;

export interface Segment {
  readonly name: string;
  /** Networks in CIDR form with host bits cleared. Empty for a segment without addresses. */
  readonly subnets: readonly string[];
  /** MTU in bytes. Defaults to 1500. */
  readonly mtu?: number;
  /** Set if the segment has no multicast, and delivers each address only to the node that it is assigned to. */
  readonly cloud?: { readonly moveDelayMs: number };
}

/** An address that a cloud segment delivers to one node at a time, and that `floating-ip assign` moves. */
export interface FloatingAddress {
  readonly address: string;
  readonly segment: string;
  readonly initialOwner: string;
  readonly moveDelayMs: number;
}
