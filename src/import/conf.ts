import type { Limit, Tunnel } from '../model/service.ts';
import type { Mode } from '../model/words.ts';
import type { Address } from '../net/cidr.ts';
import type { Place } from './source-location.ts';
import type { Omission, Statement } from './syntax-tree.ts';

/** What keepalived.conf says, as far as a lab can say it; times in milliseconds. */
export interface Director {
  /** The file that it was read from. */
  readonly file: string;
  /** Its name in `@host` lines, if the configuration tells machines apart. */
  readonly host?: string | undefined;
  readonly instances: readonly Instance[];
  readonly services: readonly Virtual[];
  /** Firewall marks of services whose addresses and ports are not known. */
  readonly marks: readonly number[];
  readonly scripts: ReadonlyMap<string, TrackScript>;
  readonly statics: readonly Held[];
  /** Gateways of the routes that keepalived sets. */
  readonly gateways: readonly Address[];
  /** Local addresses of Full-NAT (DPVS). */
  readonly lips: readonly Address[];
  readonly timeouts?: { readonly tcp: number; readonly fin: number; readonly udp: number } | undefined;
  /** Programs that it runs, at each place. */
  readonly programs: readonly Program[];
  /** The name of the keepalived that alone reads it; undefined if Debian's does. */
  readonly readBy: string | undefined;
}

/** A program that a configuration runs, or a process that keepalived looks for itself. */
export interface Program {
  /** Its path on the real machine, or its name; undefined where keepalived runs nothing. */
  readonly path?: string;
  /** The process that is looked for, if that is all that happens: `killall -0 haproxy`, or a vrrp_track_process. */
  readonly seeks?: string;
  /** The statement that runs it: for what an instance tracks, its whole block. */
  readonly at: Statement;
  /** The statements that name what is tracked. */
  readonly named: readonly Statement[];
}

/** An address that a configuration puts on a device. */
export interface Held {
  readonly address: Address;
  /** Undefined where the configuration gives none: a single address. */
  readonly prefix: number | undefined;
  readonly dev: string | undefined;
  /** Whether the node sends from it by itself: from a deprecated address of IPv6 it does not. */
  readonly sends: boolean;
  readonly place: Place;
}

export interface Instance {
  readonly name: string;
  readonly place: Place;
  /** Where each of its keywords stands, the last one if there are several. */
  readonly places: ReadonlyMap<string, Place>;
  readonly master: boolean;
  readonly device: string | undefined;
  readonly id: number;
  readonly priority: number;
  readonly advert: number;
  readonly version: 2 | 3 | undefined;
  readonly password: string | undefined;
  readonly vips: readonly Held[];
  readonly source: Address | undefined;
  readonly peers: readonly { readonly address: Address; readonly place: Place }[];
  readonly group: string | undefined;
  readonly preempt: boolean;
  readonly preemptDelay: number;
  readonly startupDelay: number;
  readonly refresh: number;
  readonly sync: string | undefined;
  readonly syncDaemon: boolean;
  readonly tracked: readonly Tracked[];
  /** Whether its addresses have its virtual MAC address, and its adverts, too. */
  readonly vmac: 'all' | 'addresses' | undefined;
  /** The director's own address on an IPvlan device that holds the addresses. */
  readonly ipvlan: string | undefined;
  readonly promote: boolean;
  /** The word by which keepalived drops packets to its addresses, by rules of netfilter, unless its priority is 255. */
  readonly drops: Place | undefined;
  /** Why the lab cannot promise it, if it cannot. */
  readonly beyond: { readonly place: Place; readonly text: string } | undefined;
}

/** What an instance tracks: a script by its name, or a device. */
export interface Tracked {
  readonly kind: 'script' | 'device';
  readonly name: string;
  readonly weight: number | undefined;
  readonly place: Place;
}

export interface TrackScript {
  readonly command: string;
  readonly every: number;
  readonly weight: number;
  readonly rise: number;
  readonly fall: number;
  readonly place: Place;
}

/** A virtual service: one address and port. */
export interface Virtual {
  readonly place: Place;
  readonly vip: Address;
  readonly port: number;
  /** The firewall mark by which the table knows its packets. */
  readonly mark: number | undefined;
  readonly protocol: string;
  readonly mode: Mode;
  readonly scheduler: string;
  readonly hashesPort: boolean;
  /** Whether clients of a server that takes no more go to another one, under a hash. */
  readonly fallsBack: boolean;
  readonly persistence: { readonly time: number; readonly mask: number | undefined } | undefined;
  /** Whether each datagram is scheduled by itself. */
  readonly ops: boolean;
  readonly reals: readonly RealServer[];
  readonly every: number;
  readonly quorum: { readonly weight: number; readonly up?: string; readonly down?: string } | undefined;
  /** How much more weight than its quorum it needs to gain it again, and may lack before it loses it. */
  readonly hysteresis: { readonly weight: number; readonly place: Place } | undefined;
  /** Whether servers count as down at first, and whether the command of a lost quorum also runs at the end. */
  readonly alpha: boolean;
  readonly omega: boolean;
  /** Where it says that a director without its address checks no server (ha_suspend), if that has an effect. */
  readonly suspends: Place | undefined;
  readonly sorry: { readonly address: Address; readonly port: number; readonly place: Place } | undefined;
  /** What a lab file cannot say of it, and what it can be promised without. */
  readonly unsupported: readonly Omission[];
  /** Why the lab cannot promise it, if it cannot. */
  readonly beyond: { readonly place: Place; readonly text: string } | undefined;
}

export interface RealServer {
  readonly at: Statement;
  readonly address: Address;
  readonly port: number;
  /** The port that stands beside its address; keepalived's checks connect to no other by themselves. */
  readonly written: number | undefined;
  /** Its own forwarding method, or that of its service. */
  readonly mode: Mode;
  readonly tunnel: Wrapped;
  readonly weight: number;
  readonly limit: Limit | undefined;
  readonly inhibit: boolean;
  readonly checkers: readonly Checker[];
}

export type CheckerKind = 'tcp' | 'http' | 'ssl' | 'misc' | 'dns' | 'udp' | 'ping';

/** A page that HTTP_GET or SSL_GET requests. */
export interface Page {
  readonly path: string;
  /** The virtual host that the request names, if that is not the real server's address. */
  readonly host: string | undefined;
}

/** A health check of a real server. */
export interface Checker {
  readonly kind: CheckerKind;
  readonly at: Statement;
  readonly timeout: number;
  readonly every: number | undefined;
  readonly retry: number;
  readonly pause: number;
  /** The longest time for which its first one waits; an interval if undefined. */
  readonly warmup: number | undefined;
  readonly port: number | undefined;
  /** The command that is run, or the name that is looked up. */
  readonly asks: string;
  /** What HTTP_GET or SSL_GET requests, one after the other; none for other checks. */
  readonly pages: readonly Page[];
  /** The record type of a DNS query. */
  readonly type: string;
  readonly dynamic: boolean;
  /** What it wants of pages that only the real machines have. */
  readonly wants: readonly Omission[];
  /** Why it fails at the lab's own servers, or cannot be said in a lab file. */
  readonly beyond: string | undefined;
}

/** How a configuration has packets wrapped: not plainly in IP, or in a way that a lab file cannot say. */
export type Wrapped = Tunnel | 'unknown' | undefined;
