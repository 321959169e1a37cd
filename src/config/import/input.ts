import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import type { ImportedDirector, SharedVrrpInstance } from './directors.ts';
import type { MachineFacts } from './facts.ts';

/** A service with its name in the lab. */
export interface NamedVirtualServer {
  readonly name: string;
  readonly config: VirtualServerConfig;
}

/** A director's files in the lab folder: its configuration, and other files keyed by their path in the node. */
export interface CopiedFiles {
  /** Undefined if the setup script configures the director. */
  readonly keepalived: string | undefined;
  readonly setup: string | undefined;
  readonly files: Readonly<Record<string, string>>;
}

/** Shell commands that make a tracker fail and recover. */
export interface TrackerSwitch {
  readonly fail: string;
  readonly recover: string;
  /**
   * The processes that the commands stop, or the page that they remove. Empty if they only touch a file that is not a
   * page. Undefined if other trackers may be affected too.
   */
  readonly removes?: readonly string[] | undefined;
  /** The programs that the commands stop, if the tracker tests only their ports. */
  readonly closes?: readonly string[] | undefined;
  /** Why the user's script ignores any failure. */
  readonly defect?: string | undefined;
}

/** An entry of a node's `programs`. */
export interface StandInProgram {
  readonly command: string;
  readonly ready: string;
}

/** What a director needs besides the user's files. */
export interface StandIns {
  /** The text of executable files, by their path in the node. They replace any file of the user's. */
  readonly executables: Map<string, string>;
  /** The commands of idle processes and listeners, by the name of their program in the lab. */
  readonly programs: Map<string, StandInProgram>;
  /** Ports that nginx serves, as `PORT/PROTOCOL`. */
  readonly ports: Set<string>;
  /** Commands of the node's setup script, which runs at every start. */
  readonly setup: Set<string>;
  /** The ways in which each tracker can be made to fail, by its key. */
  readonly switches: Map<string, readonly TrackerSwitch[]>;
  /** The user's notify and health check scripts that keepalived cannot execute, by their path. */
  readonly unexecutable: Map<string, { readonly reason: string; readonly location: ConfigLocation }>;
  /** The ports of real servers. nginx already serves them on a director that is also a real server. */
  readonly realServerPorts: ReadonlySet<string>;
}

/** The parsed input from which the lab file is generated. */
export interface ImportInput {
  readonly lab: string;
  readonly source: string;
  readonly directors: readonly ImportedDirector[];
  readonly sharedInstances: readonly SharedVrrpInstance[];
  readonly services: readonly NamedVirtualServer[];
  readonly machines: readonly MachineFacts[];
  /** Whether the firewall rules of `fwmark` services are assumed, because there are no facts. */
  readonly assumesMarks: boolean;
  /** By director. */
  readonly standIns: ReadonlyMap<string, StandIns>;
  readonly copies: ReadonlyMap<string, CopiedFiles>;
}

/** The lab entry that a generated value belongs to. A `part` can be excluded without excluding the entry. */
export interface EntryOrigin {
  readonly kind: 'service' | 'instance' | 'real' | 'director' | 'lab';
  readonly name: string;
  readonly part?: string | undefined;
}

/** Where a key or list item of the generated lab file came from. */
export interface EntrySource {
  readonly origin: EntryOrigin;
  /** Defaults to the location of the enclosing service or instance. */
  readonly location?: ConfigLocation | undefined;
  /** Explanations of any values that were guessed. */
  readonly guesses?: readonly string[];
}

/** The reason each excluded entry or part was left out, keyed by `getOriginKey`. */
export type ImportExclusions = ReadonlyMap<
  string,
  { readonly location: ConfigLocation | undefined; readonly text: string }
>;

/** Returns the key of an entry or of its part. */
export function getOriginKey({ kind, name, part }: EntryOrigin): string {
  return `${kind}:${name}${part === undefined ? '' : `.${part}`}`;
}

/** Describes a service for messages, such as `service tcp 10.0.0.100:80`. */
export function describeVirtualServer({
  vip,
  port,
  protocol,
}: Pick<VirtualServerConfig, 'vip' | 'port' | 'protocol'>): string {
  return `service ${protocol} ${vip.family === 6 ? `[${vip.text}]` : vip.text}:${port}`;
}
