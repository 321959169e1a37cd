import type { LintRuleId } from '../../core/model/keywords.ts';
import type { SettingDifference } from '../../programs/common/generated-files.ts';

/** The kinds of cause that a diagnosis can name, each with its usual fix. */
export const USUAL_FIXES = {
  link: 'Configure the interface as the lab file declares it, and bring it up.',
  mtu: 'Use the same MTU on every node of the segment.',
  address: 'Add the address. In DR and TUN mode, every real server needs the VIP on lo or on its tunnel device.',
  prefix: 'Give the address the prefix of its subnet, or /32 for a VIP on lo.',
  'stray-address': 'Remove the address, or move it to a subnet that the cluster does not use.',
  'duplicate-address': 'Remove the address, so that only one node or network stack responds to it.',
  'dpvs-network': 'Correct the address or route with dpip, or the LIP with ipvsadm.',
  route: 'Add or correct the route. In NAT and Full-NAT mode, replies must return through the active director.',
  neighbour: 'Delete the static entry with `ip neigh del`.',
  'arp-ignore': 'Set arp_ignore to 1 on nodes and interfaces that must not reply for the address, and only there.',
  'arp-announce': 'Set arp_announce to 2, so that ARP requests of the real server do not have the VIP as their sender.',
  forwarding: 'Enable IP forwarding.',
  sysctl: 'Correct the sysctl.',
  'icmp-scheduling': 'Set net.ipv4.vs.schedule_icmp and net.ipv4.vs.sloppy_tcp to 1 on every director.',
  'foreign-vrrp': 'Give each cluster on a segment its own virtual_router_id.',
  lint: '',
  line: 'Correct that line.',
  rule: 'Remove the rule, or exclude the traffic of the VIP from it.',
  'own-sysctl': 'Remove that setting, or correct its value.',
  vrf: 'IPVS looks up real servers in the main table only. Add their routes to it, or take the interfaces out of the VRF.',
  'early-election':
    'Set vrrp_startup_delay (`startup` in a lab file). With unicast, adverts reach a restarted peer only after its address has been resolved again.',
  script: 'Correct the script.',
  'hung-program':
    'Track a request with a timeout, such as `curl -fsm 1 URL`. A check for the process or its port passes while it hangs.',
  'rp-filter': 'Set rp_filter to 0 for both `all` and the interface; the higher value applies.',
  'accept-local': 'Set accept_local to 1 on the interface that receives the replies.',
  redirects: 'Set send_redirects to 0 for both `all` and the interface.',
  'path-mtu': 'Set net.ipv4.vs.pmtu_disc to 1.',
  'ecmp-hash': 'Include the source address and port in the multipath hash.',
  'sloppy-tcp': 'Set net.ipv4.vs.sloppy_tcp to 1 and use the same hash scheduler on every director.',
  firewall: 'Remove the rule, or accept this traffic before it.',
  'firewalld-invalid':
    'In an nftables table of your own, add `ip daddr VIP notrack` to a prerouting chain with priority raw.',
  translation: 'Restore the source translation that the mode requires, and remove any other.',
  program: "Start the program. If it exits, the node's log has the reason.",
  listener: 'Start a server on that address and port, or correct the port of the real server.',
  backend: "Correct the addresses, ports or health checks of the proxy's servers, or start them.",
  'error-response':
    'Correct the page on that server. A health check that requests the page, such as HTTP_GET, would remove it.',
  'proxy-affinity':
    'Give every director the same servers in the same order, and the same hash or stick rule. A stick table needs `peers` that can reach each other; see `show peers`.',
  'proxy-connections':
    'Raise worker_connections. For UDP, set `proxy_responses 1`, so that a session ends with its reply.',
  'vip-dropped': 'Remove vrrp_strict or no_accept, or add accept to the instance.',
  service: 'Give every director the virtual and real servers that the lab file lists.',
  mark: 'Mark the packets to the VIP in the mangle table, before they reach IPVS.',
  table: 'Make the table on every director match the lab file.',
  'stale-neighbour': 'Make sure that gratuitous ARP from the new master arrives, or set garp_master_refresh.',
  'forwarding-method': 'Use the forwarding method that the real servers are set up for.',
  scheduling: 'Use the same scheduling settings on every director and in the lab file.',
  ops: 'Remove ops, or use DR or TUN mode, in which real servers reply directly.',
  'health-check-port': 'Check a port that the real servers listen on.',
  'health-check': 'Make the health check request something that the real servers serve.',
  'health-status': "Add that status to the health check's status_code, or correct the page on the real servers.",
  'health-script':
    'Run the script on the director and correct it. keepalived uses no shell, so `>` and `|` are only arguments.',
  'failure-handling': 'Use the same health check timers and options on every director and in the lab file.',
  'inhibit-persistent': 'Remove inhibit_on_failure, or set net.ipv4.vs.expire_quiescent_template to 1.',
  'no-health-check': 'Add a health check to the service, so that a failed real server is removed.',
  'vrrp-advert':
    'Use the same advert settings on every director and in the lab file. With unicast, each lists the others as peers.',
  'vrrp-priority': 'Use the priorities and preemption settings that the lab file declares.',
  'vrrp-address': 'List the same virtual addresses on every director.',
  'vrrp-tracking': 'Track what the service depends on, with no weight or one that exceeds the difference in priority.',
  'vrrp-sync': 'Put the instances in one vrrp_sync_group, so that the VIP and the gateway fail over together.',
  'vrrp-log': 'Correct the setting or tracked item that keepalived reports.',
  'connection-sync': 'Run lvs_sync_daemon on every director, with the same id, port and group.',
  'early-failback':
    'Set preempt to false, or expect the failback to break connections. The sync daemon sends a connection again only after 50 of its packets, and an idle one never.',
  'stuck-flow': 'Set net.ipv4.vs.expire_nodest_conn to 1, so that the next datagram of such a flow is scheduled again.',
  'ended-connections':
    'With keepalived, set inhibit_on_failure. With HAProxy, remove `on-marked-down shutdown-sessions`.',
  'empty-table': 'Set a preempt_delay that is longer than delay_loop, with `state BACKUP`, or shorten delay_loop.',
  'shutdown-timeout': 'Raise or remove that timeout, or make the clients reconnect.',
  'forgotten-health':
    'Set `server-state-file` and `load-server-state-from-file global`, and save `show servers state` before each reload. `option redispatch 1` also hides a server that refuses connections.',
  'idle-timeout': 'Raise the timeout, or have clients or servers send TCP keepalives more often than that.',
  'reply-source':
    'Bind the socket to the VIP, or have the server reply from the address that a request was sent to (IP_PKTINFO).',
  unannounced:
    'Send a gratuitous ARP or an unsolicited neighbour advertisement after adding the address, as `arping -U` does.',
  configuration: 'Correct or remove these statements. They have no effect, or not the intended one.',
  'script-mode': 'Make the script executable with `chmod +x`.',
  hook: 'Add the script to keepalived.conf.',
  'backup-only': 'Run lvs_sync_daemon, and set net.ipv4.vs.backup_only to 1 on backups from a notify script.',
  routing: 'Use the same area, timers and BFD settings on both neighbours, and announce the VIP.',
  announcement:
    'Check the sessions with `lab inspect`, and that the export policy permits the VIP. FRR needs one for an external neighbour, unless it has `no bgp ebgp-requires-policy`.',
  multipath: "Change that statement in the router's file, so that it uses the routes of all directors.",
  'cloud-multicast': 'List the other directors in unicast_peer.',
  'cloud-direct-routing': 'Use Full-NAT, NAT with masquerading, or a proxy.',
  'floating-address':
    'A cloud ignores gratuitous ARP. Run `floating-ip assign ADDRESS` as root from notify_master, and again when a split brain ends.',
  timers: 'Shorten these timers, or raise the limit.',
  expectation: 'Change what the scenario step expects.',
  unknown: 'Start with the captures and logs that the failed check lists.',
} as const;

export type Cause = keyof typeof USUAL_FIXES;

/** A temporary change that tests whether a setting causes a failure. */
interface Correction {
  /** Completes "with ... on NODE". */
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
  /** Replaces the usual fix. */
  readonly fix?: string;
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
  'proxy-affinity',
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

/** What the search for a cause has found. */
export interface SearchResult {
  /** The index of the step that failed. */
  readonly step: number;
  readonly suspects: readonly Suspect[];
  /** Set if their correction cured the failure, and their return brought it back. */
  readonly confirmation?: string;
  /** The nodes whose files could as well be changed instead. */
  readonly peers?: readonly string[];
  /** Set if the suspects only fit the failure, without a working copy or an experiment behind them. */
  readonly isGuess?: boolean;
  /** Sentences of further evidence, such as the line that made a setting. */
  readonly evidence?: readonly string[];
}

/** What went wrong where, and the settings that can explain it, most likely first. */
export interface Symptom {
  readonly nodes: readonly string[];
  readonly observation: string;
  /** Sentences with the programs' alerts and the order of events. */
  readonly events?: readonly string[];
  readonly suspects: readonly Suspect[];
}
