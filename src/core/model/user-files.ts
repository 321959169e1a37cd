// What a lab knows about the user's own files: the scripts that they run, what those depend on, and what cannot be tested.

import type { Fact } from './facts.ts';
import type { Warning } from './warnings.ts';

/** What the lab does with a file or a host's folder from the command line. */
export interface InputRole {
  readonly file: string;
  /** Such as `HAProxy on lb1 and lb2`. */
  readonly role: string;
  /** Set for the folder of a machine. `role` has the same in words. */
  readonly host?:
    | { readonly name: string; readonly description: string; readonly unappliedFiles: readonly string[] }
    | undefined;
}

/** A command that keepalived runs on a director. */
export interface UserScript {
  readonly node: string;
  /** A `vrrp_script`, a `MISC_CHECK`, or a script that is told about an event. */
  readonly role: 'tracker' | 'check' | 'notify';
  /** The path of the script, or the name of its `vrrp_script` if that is a command. `untested` uses it. */
  readonly name: string;
  /** The keyword that names it, such as `notify_stop`. */
  readonly keyword: string;
  /** As written. keepalived appends arguments for some keywords. */
  readonly command: string;
  readonly argv: readonly string[];
  /** With `misc_dynamic`, the real server whose weight its exit code sets. */
  readonly weighedServer?: WeighedServer;
  /** Set if it is tracked with `reverse`, so that it exits with an error on a healthy director. */
  readonly isReversed?: boolean;
  /** Set if it has no weight, so that a director on which it fails cannot become master. */
  readonly isRequired?: boolean;
  /** The ports on which the proxy of its director closes every connection, each with the `FILE:LINE` that opens it. */
  readonly deadEnds?: readonly { readonly port: number; readonly source: string }[];
  /** The VRRP instances that track it, or that it must move when the director's own server fails. */
  readonly instances: readonly string[];
}

interface WeighedServer {
  readonly vip: string;
  readonly servicePort: number;
  readonly address: string;
  readonly port: number;
}

/** Something that the user's files need, and that the lab provides in place of the real thing. */
export type StandIn =
  /** An idle process on each director. `title` is the start of its command line. */
  | { readonly kind: 'process'; readonly name: string; readonly title?: string; readonly count?: number }
  /** A web server on each director, or on the node with `address`. With `dnsAnswer`, a name server that gives every name that IPv4 address. */
  | { readonly kind: 'port'; readonly port: number; readonly address?: string; readonly dnsAnswer?: string }
  /** A node next to the directors. `link` is the interface of theirs to which a script binds its requests. They know it by `names`. */
  | { readonly kind: 'host'; readonly address: string; readonly link?: string; readonly names?: readonly string[] }
  /** Text in the default page of every web server. */
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'file'; readonly path: string; readonly text: string; readonly linkTo?: string }
  /** The lab's certificate and its key, in one file. */
  | { readonly kind: 'certificate'; readonly path: string }
  | { readonly kind: 'folder'; readonly path: string }
  /** Takes the place of a proxy's program, so that a script which runs it starts the proxy that the lab supervises. */
  | { readonly kind: 'launcher'; readonly program: string }
  /** The Debian package of a Python or Perl module. */
  | { readonly kind: 'package'; readonly name: string }
  /** A program, by its name or by a path that Debian does not use. */
  | { readonly kind: 'program'; readonly path: string };

/** A fault that takes away something that these VRRP instances track, so that they must fail over. */
export interface Dependency {
  readonly instances: readonly string[];
  /** The fault as written in a lab file, with `NODE` in place of the director. */
  readonly fault: string;
  /** Set if each director may have its own, as with a BFD peer or the stand-in of a missing script. */
  readonly node?: string;
  /** The path of the tracked script, if the fault only makes its stand-in fail. */
  readonly replacedScript?: string;
}

/** A verdict on a part of the user's files that is reached before the scenario begins. */
export type FileFinding = FindingBase &
  (
    | { readonly verdict: 'passed' | 'inconclusive' }
    | { readonly verdict: 'failed'; readonly facts: readonly Fact[] }
    | { readonly verdict: 'warning'; readonly warning: Warning }
  );

interface FindingBase {
  readonly id:
    | 'files.loaded'
    | 'files.match'
    | 'files.safe'
    | 'files.tested'
    | 'program.running'
    | 'proxy.rule'
    | 'script.works';
  /** What `untested` calls it, such as `tcp 10.0.0.100:80` or `script /etc/keepalived/check.sh`. */
  readonly subject: string;
  readonly actual: string;
  /** What `--since` compares, if the subject stands for several things. */
  readonly facts?: readonly Fact[];
  /** The node whose files are at fault, if that is known. */
  readonly node?: string;
  /** Set if the lab cannot work as a result, so that the other checks would only repeat this one. */
  readonly isFatal?: true;
}

/** Ends the finding about a broken script that has had no part in the test itself. */
export const REPLACEMENT_NOTE = 'for the rest of the test, a stand-in ran in its place';

/** What a command does, or tries to do, to its director. */
export interface ScriptEffects {
  readonly addsAddress: boolean;
  readonly removesAddress: boolean;
  /** Whether it removes an address or a route, or ends an announcement, and the addresses that it names for that. */
  readonly withdraws: boolean;
  readonly withdrawnAddresses: readonly string[];
  readonly marksPackets: boolean;
  /** Whether it sends a request to its own director, which a hung proxy does not answer. */
  readonly requestsDirector: boolean;
  /** The programs that it starts or stops as services. */
  readonly controlledPrograms: readonly string[];
  /** The proxies that it starts or stops in any way, other than to restart them. */
  readonly switchedProxies?: readonly string[];
  /** How it clears the IPVS table or deletes virtual servers from it, if it does, such as `ipvsadm -C`. */
  readonly serviceRemoval?: string;
  /** Set if it deletes a firewall rule that redirects packets. */
  readonly removesRedirect?: true;
  /** The files that it uses. */
  readonly paths: readonly string[];
}

/** The effects of all runs of a script. */
export type ScriptTrace = ScriptEffects & Pick<UserScript, 'node' | 'command'>;

/** What running the user's scripts has shown. */
export interface ScriptObservation {
  readonly traces?: readonly ScriptTrace[];
  readonly standIns: readonly StandIn[];
  /** The names of the scripts that the lab cannot make work. A stand-in runs in the place of each. */
  readonly replacedScripts?: readonly string[];
  readonly dependencies: readonly Dependency[];
  /** The weights that `misc_dynamic` scripts set. */
  readonly weights?: readonly (WeighedServer & { readonly weight: number })[];
  /** The scripts that were not seen to finish, and the failures of scripts that no single fault causes. */
  readonly untested?: readonly string[];
  readonly findings: readonly FileFinding[];
}

/** How long the directors' proxy can take to stop using a failed server, and to use it again. */
export interface ProxyTimers {
  /** For a server that refuses connections, and for one that is silent. */
  readonly removalMs: number;
  readonly timeoutMs: number;
  readonly recoveryMs: number;
  /** Until a server has failed its first check, if the proxy reports that. */
  readonly firstFailureMs?: number;
  /** The interval of the checks of a server that is down, and how long they can take to restore it. */
  readonly downIntervalMs?: number;
  readonly riseMs?: number;
}

/** How a lab differs from the system that it stands for. Every verdict ends with this. */
export type Caveats = Readonly<
  Partial<Record<'assumed' | 'addresses' | 'replaced' | 'untested' | 'differences', readonly string[] | undefined>>
>;

/** The caveats of one kind. */
export interface CaveatList {
  readonly heading: string;
  readonly texts: readonly string[];
}

/** Returns the lists that are not empty, in the order in which they are shown. */
export function listCaveats({
  assumed = [],
  addresses = [],
  replaced = [],
  untested = [],
  differences = [],
}: Caveats): readonly CaveatList[] {
  return [
    { heading: 'Assumed', texts: assumed },
    { heading: 'Guessed addresses', texts: addresses },
    { heading: 'Replaced by stand-ins', texts: replaced },
    { heading: 'Not tested', texts: untested },
    { heading: 'Differences between the directors', texts: differences },
  ].filter(({ texts }) => texts.length > 0);
}

/** Where a director has the script from which its table was read. The lab does not run it, but its interpreter must accept it. */
export const RULES_SCRIPT = '/lab/rules.sh';

/** Where a node has the user's firewall rules. */
export const FIREWALL_FOLDER = '/etc/firewall/';
