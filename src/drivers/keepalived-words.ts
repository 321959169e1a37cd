import type { Service } from '../model/service.ts';

/** What keepalived logged about its configuration at startup. */
export interface KeepalivedStartup {
  /** Distinct warnings, verbatim, including the file and line where keepalived reports them. */
  readonly complaints: readonly string[];
  /** Whether "Startup complete" was logged, so no more warnings will follow. keepalived 2.0 never logs it. */
  readonly started: boolean;
}

/** A timestamped keepalived line in a node's log. */
const LINE = /^keepalived: \w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}: (.*)$/;
/** The first and last messages of a startup. */
const [FIRST, LAST] = [/^Starting Keepalived v/, /^Startup complete$/];

/**
 * Messages meaning that part of the configuration was ignored or overridden (report_config_error in lib/parser.c, and
 * lib/notify.c for scripts; keepalived 2.3).
 */
const COMPLAINTS = [
  /^\((.+: )?Line \d+\) /,
  /^WARNING - /,
  /Warning - /,
  /\bdisabling\b/i,
  /\bignoring\b/i,
  /cannot be accessed/,
  // keepalived disables a script whose path contains a symlink, such as /bin.
  /^Wrong file type found/,
  /\bresetting\b/,
  /removing second/,
  /must match being address owner/,
  /Non-existent interface/,
  // Substituted values: "hysteresis 1 >= quorum 1; setting hysteresis to 0", "Using default 100".
  /[-;.,] (setting|clearing|skipping|rounding|using|defaulting)\b/i,
];
/**
 * Warnings that are unrelated to the configuration or do not change its effect: slow track scripts on a busy host, the
 * kernel version, the script user, deprecated keywords, truncated passwords, duplicates and defaults. A wrong default
 * is caught when the table is checked.
 */
const HARMLESS = [
  / expect idle - skipping run$/,
  / was built for /,
  /default user '?keepalived_script/,
  /\bdeprecated\b/,
  /\bPlease use (global|keyword)\b/,
  /\bTruncating auth_pass\b/,
  /: no (scheduler|forwarding method) set, setting default\b/,
  /\biptables not supported, using nftables instead\b/,
  /since own interface/,
  /\bduplicate (track|unicast)_|is a duplicate|VIP duplicates/,
  /automatically set for vmacs/,
  /fwmark virtual server .* has port specified - clearing/,
  /cannot use IPv6 with VRRP version 2; setting version 3/,
  /unicast with use_vmac requires vmac_xmit_base - setting/,
  /matches sorry server, but inhibit setting differs/,
];
/** keepalived rejects `persistence_timeout 0`, but the result is the intended one: no persistence. */
const NO_PERSISTENCE = /^.* number '0' outside range .*\n.* persistence_timeout invalid$/gm;

/** Parses keepalived's most recent startup from a node's log. */
export function startWords(log: string): KeepalivedStartup {
  const lines = log.split(/\r?\n/).flatMap((line) => LINE.exec(line.replace(/\r$/, ''))?.[1] ?? []);
  const start = lines.slice(
    Math.max(
      lines.findLastIndex((line) => FIRST.test(line)),
      0,
    ),
  );
  const end = start.findIndex((line) => LAST.test(line));
  const said = (end < 0 ? start : start.slice(0, end)).map((line) => line.trimEnd());
  const own = said.join('\n').replaceAll(NO_PERSISTENCE, '').split('\n');
  const complaints = own.filter((line) => COMPLAINTS.some((c) => c.test(line)) && !HARMLESS.some((h) => h.test(line)));
  return { complaints: [...new Set(complaints)], started: end >= 0 };
}

/** Shows that VRRP is running. keepalived 2.0 logs only the state transition. */
const TAKES_PART = /^Startup complete$| Entering \w+ STATE/;
/** Logged by the node when keepalived exits. */
const ENDED = /^keepalived: ended /;

/**
 * Returns the index of the line where keepalived's latest startup ended, with either VRRP running or an exit. Returns
 * undefined if it is still starting, and -1 if it never started.
 */
export function startOver(lines: readonly string[]): number | undefined {
  const said = lines.map((line) => LINE.exec(line)?.[1]?.trimEnd() ?? '');
  const first = said.findLastIndex((words) => FIRST.test(words));
  if (first < 0) return -1;
  const over = lines.findIndex((line, i) => i > first && (TAKES_PART.test(said[i] ?? '') || ENDED.test(line)));
  return over < 0 ? undefined : over;
}

/** Logged when a server is added to or removed from the table (check/ipwrapper.c, keepalived 2.3). */
const CHANGES = /\b(Add|Enabl|Remov|Disabl)ing (sorry )?(service|server)\b/;
/** Captures the action and the endpoints of the real server and the service (perform_svr_state). */
const OF_REAL = /\b(Add|Enabl|Remov|Disabl)ing service \[(.+?)\]:\w+:(\d+) \w+ VS \[(.+?)\]:\w+:(\d+)/;

/** Returns whether a log line reports a table change made by keepalived. */
export function changesTable(line: string): boolean {
  return LINE.test(line.trimEnd()) && CHANGES.test(line);
}

/** The addition or removal of a real server by a health check. */
export interface TableChange {
  readonly serves: boolean;
  readonly address: string;
  readonly port: number;
  readonly vip: string;
  readonly vipPort: number;
}

/** Parses a log line about adding or removing a real server. Returns undefined for other lines. */
export function tableChange(line: string): TableChange | undefined {
  const [, what = '', address = '', port, vip = '', vipPort] = OF_REAL.exec(line) ?? [];
  if (what === '') return undefined;
  return { serves: what === 'Add' || what === 'Enabl', address, port: Number(port), vip, vipPort: Number(vipPort) };
}

/** Logged when a track script's exit code changes (vrrp_script_child_thread in vrrp/vrrp_scheduler.c). */
const RETURNED = /^Script `(.+)` now returning (\d+)$/;

/** Returns the latest log message for each track script that is currently failing. */
export function failingScripts(log: string): readonly string[] {
  const last = new Map<string, string>();
  for (const line of log.split(/\r?\n/)) {
    const words = LINE.exec(line)?.[1]?.trimEnd() ?? '';
    const [, script, code] = RETURNED.exec(words) ?? [];
    if (FIRST.test(words)) last.clear();
    if (script !== undefined && code === '0') last.delete(script);
    else if (script !== undefined) last.set(script, words);
  }
  return [...last.values()];
}

/** Logged with the reason for FAULT: a tracked item, or the instance's interface or address (vrrp/vrrp_track.c). */
const FAULTY = /^\((.+?)\):? entering FAULT state (\(.+\)|due to .+)$/;
/** Logged when an instance recovers. */
const WELL = /^\((.+?)\) Entering (BACKUP|MASTER) STATE/;

/** Returns the latest log message for each instance that is currently in FAULT state. */
export function faultyInstances(log: string): readonly string[] {
  const last = new Map<string, string>();
  for (const line of log.split(/\r?\n/)) {
    const words = LINE.exec(line)?.[1]?.trimEnd() ?? '';
    const [, faulty] = FAULTY.exec(words) ?? [];
    const [, well] = WELL.exec(words) ?? [];
    if (FIRST.test(words)) last.clear();
    if (faulty !== undefined) last.set(faulty, words);
    if (well !== undefined) last.delete(well);
  }
  return [...last.values()];
}

/**
 * Reasons for rejecting an advert (vrrp_check_packet in vrrp/vrrp.c, keepalived 2.0 to 2.3). Two warnings are excluded
 * because the advert is still accepted: a different VRRPv3 interval ("mismatch ours") and, since 2.3.3, different
 * addresses ("in advert from").
 */
const REFUSED =
  /^\(.+\) (received an (invalid passwd|unexpected ip number)|received a \d+ auth|wrong (VRRP )?version|invalid version|advertisement interval mismatch (with .+ )?mine|ip address associated with VRID .* not present in MASTER|(Expected|discarding) (un|mult)icast packet|unicast source address .* not a unicast peer|invalid (ttl|TTL)|Invalid (auth type|VRRPv\d checksum)|No AH header|Received AH header)/;

/** Returns the latest message about a rejected advert since keepalived started. */
export function refusedAdvert(log: string): string | undefined {
  const words = log.split(/\r?\n/).flatMap((line) => LINE.exec(line.trimEnd())?.[1] ?? []);
  return words.slice(words.findLastIndex((w) => FIRST.test(w)) + 1).findLast((w) => REFUSED.test(w));
}

/**
 * Returns the latest message about a failed health check taking one of these real servers out of service
 * (perform_svr_state in check/ipwrapper.c, keepalived 2.3).
 */
export function removalWords(lines: readonly string[], reals: readonly string[]): string | undefined {
  const words = lines.flatMap((line) => LINE.exec(line.trimEnd())?.[1] ?? []);
  return words.findLast((w) => reals.some((r) => /^(Removing|Disabling) $/.test(w.split(`service [${r}]`)[0] ?? '')));
}

/**
 * Returns a service's latest MISC_CHECK result message if it reports a timeout (misc_check_child_thread in
 * check/check_misc.c, keepalived 2.3).
 */
export function slowScriptWords(lines: readonly string[], { vip, protocol, port }: Service): string | undefined {
  const words = lines.flatMap((line) => LINE.exec(line.trimEnd())?.[1] ?? []);
  const own = words.findLast(
    (w) => w.startsWith('Misc check for ') && w.includes(` VS [${vip}]:${protocol}:${port}] `),
  );
  return own !== undefined && / timed out /.test(own) ? own : undefined;
}

/**
 * Returns the longest timer delay that keepalived logged. It only logs delays over one second (thread_fetch_next_queue
 * in lib/scheduler.c, keepalived 2.3).
 */
export function lateMs(lines: readonly string[]): number {
  const late = lines.flatMap((line) => /\bA thread timer expired ([\d.]+) seconds ago/.exec(line)?.[1] ?? []);
  return Math.max(0, ...late.map((s) => 1000 * Number(s)));
}
