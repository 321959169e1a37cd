import type { LintRuleId } from '../../core/model/keywords.ts';
import type { SettingDifference, SettingTopic } from '../../programs/common/generated-files.ts';

/** The kinds of cause that a diagnosis can name. */
export type Cause =
  | SettingTopic
  | 'accept-local'
  | 'address'
  | 'affinity'
  | 'announcement'
  | 'arp-announce'
  | 'arp-ignore'
  | 'backend'
  | 'backup-only'
  | 'cloud-direct-routing'
  | 'cloud-multicast'
  | 'configuration'
  | 'dpvs-network'
  | 'duplicate-address'
  | 'early-election'
  | 'early-failback'
  | 'ecmp-hash'
  | 'empty-table'
  | 'ended-connections'
  | 'error-response'
  | 'expectation'
  | 'firewall'
  | 'firewalld-invalid'
  | 'floating-address'
  | 'foreign-vrrp'
  | 'forgotten-health'
  | 'forwarding'
  | 'health-script'
  | 'hung-program'
  | 'icmp-scheduling'
  | 'idle-timeout'
  | 'inhibit-persistent'
  | 'line'
  | 'link'
  | 'lint'
  | 'listener'
  | 'mark'
  | 'mtu'
  | 'multipath'
  | 'neighbour'
  | 'ops'
  | 'other-listener'
  | 'own-sysctl'
  | 'path-mtu'
  | 'prefix'
  | 'program'
  | 'proxy-connections'
  | 'redirects'
  | 'reply-source'
  | 'route'
  | 'router-id'
  | 'rp-filter'
  | 'rule'
  | 'script'
  | 'script-mode'
  | 'shutdown-timeout'
  | 'sloppy-tcp'
  | 'stale-neighbour'
  | 'stray-address'
  | 'stuck-flow'
  | 'sysctl'
  | 'table'
  | 'table-script'
  | 'timers'
  | 'translation'
  | 'unannounced'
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
  /** For the cause `lint`: the rule that warns. */
  readonly rule?: LintRuleId;
  readonly correction?: Correction | undefined;
  /** For a route: the address that it should reach. */
  readonly destination?: string;
  /** Set for a setting that is not a default, but has ordinary uses. Only an experiment can blame it. */
  readonly mayBeNeeded?: true;
  /** For a firewall's policy or final rule: its chain, after the command for its table, such as `iptables -t filter`. */
  readonly chain?: readonly [table: string, name: string] | undefined;
}

/** The causes that describe a state, behind which there is usually a line of a file. */
const OBSERVATIONS: readonly Cause[] = [
  'affinity',
  'announcement',
  'backend',
  'error-response',
  'health-check',
  'health-script',
  'health-status',
  'hung-program',
  'listener',
  'mark',
  'no-health-check',
  'other-listener',
  'proxy-connections',
  'script',
  'service',
  'table',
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
  /** The nodes whose files could as well be changed instead. */
  readonly peers?: readonly string[];
  /** Sentences of further evidence, such as the effect of a change that is no fix. */
  readonly evidence?: readonly string[];
}

/** What went wrong where, and the settings that can explain it, most likely first. */
export interface Symptom {
  readonly nodes: readonly string[];
  readonly observation: string;
  /** Says more than a quoted check, if nothing explains the failure. */
  readonly summary?: string | undefined;
  /** Sentences with the programs' alerts and the order of events. */
  readonly events?: readonly string[];
  readonly suspects: readonly Suspect[];
}
