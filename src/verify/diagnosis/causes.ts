import type { Assignment } from '../../core/model/source-map.ts';
import type { SettingDifference, SettingTopic } from '../../programs/common/generated-files.ts';

/** The kinds of cause that a diagnosis can name. */
export type Cause =
  | SettingTopic
  | 'accept-local'
  | 'address'
  | 'announcement'
  | 'arp-announce'
  | 'arp-ignore'
  | 'backend'
  | 'certificate'
  | 'cloud'
  | 'configuration'
  | 'connection'
  | 'dpvs-network'
  | 'duplicate-address'
  | 'ecmp-hash'
  | 'expectation'
  | 'firewall'
  | 'firewalld-invalid'
  | 'forwarding'
  | 'ftp'
  | 'icmp-scheduling'
  | 'line'
  | 'link'
  | 'listener'
  | 'loop'
  | 'mark'
  | 'mtu'
  | 'nat-rule'
  | 'neighbour'
  | 'other-listener'
  | 'own-sysctl'
  | 'path-mtu'
  | 'prefix'
  | 'program'
  | 'proxy-rule'
  | 'redirects'
  | 'reload'
  | 'reply-source'
  | 'route'
  | 'rp-filter'
  | 'rule'
  | 'sloppy-tcp'
  | 'stray-address'
  | 'sysctl'
  | 'translation'
  | 'unknown'
  | 'vrf'
  | 'vrrp-log'
  | 'vrrp-sync';

/** A temporary change that tests whether a setting causes a failure. */
interface Correction {
  /** An instruction that completes "On NODE, ...". */
  readonly description: string;
  /** Shell commands. `undo` must be harmless if `apply` has not run. Routes are restored without it. */
  readonly apply: string;
  readonly undo: string;
  /** Words by which the line that made the setting can be found in the user's scripts. */
  readonly keywords?: readonly string[];
}

/** A setting that can cause a failure. It is reported only if a symptom points to its node and its kind of cause. */
export interface Suspect extends Omit<SettingDifference, 'cause'> {
  readonly cause: Cause;
  readonly node: string;
  readonly correction?: Correction | undefined;
  /** A change of the lines that match `pattern`, which an experiment tries first. See `String.replace`. */
  readonly repair?: { readonly pattern: string; readonly replacement: string; readonly keepsLine?: true };
  /** Set if it may not have affected this packet. It is then the cause only if no other question has an answer. */
  readonly isUncertain?: boolean;
  /** See `Diagnosis`. */
  readonly source?: string | undefined;
  /** The value in the kernel that is at fault, by which its line in a host's folder is found. */
  readonly assignment?: Assignment | undefined;
  /** For a route: the address that it should reach. */
  readonly destination?: string;
  /** For a route: its gateway, if that does not answer. */
  readonly silentGateway?: string;
  /** Set for a setting that is not a default, but has ordinary uses. Only an experiment can blame it. */
  readonly mayBeNeeded?: true;
  /** For a firewall's policy or final rule: its chain, after the command for its table, such as `iptables -t filter`. */
  readonly chain?: readonly [table: string, name: string] | undefined;
}

/** The causes that describe a state, behind which there is usually a line of a file. */
const OBSERVATIONS: readonly Cause[] = [
  'announcement',
  'backend',
  'health-check',
  'health-status',
  'listener',
  'mark',
  'no-health-check',
  'other-listener',
  'service',
  'vrrp-log',
  'vrrp-tracking',
];

export function isObservation({ cause, setting }: Suspect): boolean {
  return OBSERVATIONS.includes(cause) && !setting;
}

/** The settings and lines whose change has made a difference in the lab. */
export interface SearchResult {
  /** The index of the step that failed. */
  readonly step: number;
  readonly suspects: readonly Suspect[];
  /** The change and its effect. Set only if it cured the failure, and undoing it brought the failure back. */
  readonly fix?: string;
  readonly confirmation?: string;
  /** The texts of the settings whose correction has not helped. */
  readonly refuted?: readonly string[];
  /** The nodes whose files could as well be changed instead. */
  readonly peers?: readonly string[];
  /** Sentences of further evidence, such as the effect of a change that is no fix. */
  readonly evidence?: readonly string[];
}

/** What went wrong where, and the settings that can explain it, most likely first. */
export interface Symptom {
  readonly nodes: readonly string[];
  readonly observation: string;
  /** The names of the services whose settings it is about, if any. */
  readonly services?: readonly string[];
  /** What the failed check has expected instead. */
  readonly expected?: string;
  /** Set if the observation itself names the cause. */
  readonly isCause?: true;
  /** Set if it matters more than what earlier checks have found, as when the service is down. */
  readonly isUrgent?: boolean;
  /** Set if a request was followed. See `Diagnosis`. */
  readonly path?: string;
  /** Sentences with the programs' alerts and the order of events. */
  readonly events?: readonly string[];
  readonly suspects: readonly Suspect[];
}
