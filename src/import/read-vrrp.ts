import { PASSWORD } from '../model/vrrp.ts';
import { type Address, isLinkLocal, parseAddress, parseSubnet } from '../net/cidr.ts';
import type { ConfiguredAddress, TrackedItemConfig, TrackScriptConfig, VrrpInstanceConfig } from './conf.ts';
import { reportWords } from './keywords.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigLocation } from './source-location.ts';
import { addressIn, all, heldIn, isSet, last, numberOf, timeOf, wordOf } from './statements.ts';
import type { ConfigStatement } from './syntax-tree.ts';

/** lvs_sync_daemon options that take a value (keepalived.conf(5)). */
const OF_DAEMON = ['inst', 'id', 'maxlen', 'port', 'ttl', 'group'];

/** Global settings that apply to all VRRP instances. */
export interface VrrpGlobals {
  readonly group: string | undefined;
  readonly version: 2 | 3 | undefined;
  readonly refresh: number;
  readonly startupDelay: number;
  readonly device: string | undefined;
  /**
   * The sync daemon's interface and the instance it follows. Without an instance, it always both sends and receives.
   */
  readonly daemon: { readonly device: string | undefined; readonly instance: string | undefined };
  /** Where strict mode is turned on. */
  readonly strict: ConfigLocation | undefined;
}

/** Reads the VRRP settings in `global_defs`. */
export function readVrrpGlobals(globals: readonly ConfigStatement[], notes: ImportNotes): VrrpGlobals {
  const [, device, ...daemon] = last(globals, 'lvs_sync_daemon')?.words ?? [];
  const inst = daemon.indexOf('inst');
  const named = OF_DAEMON.includes(daemon[0] ?? '') ? undefined : daemon[0];
  const version = numberOf(globals, notes, 'vrrp_version');
  return {
    group: wordOf(globals, 'vrrp_mcast_group4'),
    version: version === 2 || version === 3 ? version : undefined,
    refresh: timeOf(globals, notes, 'vrrp_garp_master_refresh') ?? 0,
    startupDelay: timeOf(globals, notes, 'vrrp_startup_delay') ?? 0,
    device: wordOf(globals, 'default_interface'),
    daemon: { device, instance: inst < 0 ? named : daemon[inst + 1] },
    strict: last(globals, 'vrrp_strict')?.place,
  };
}

/** Reads every vrrp_script of a configuration, by its name. */
export function readScripts(
  tree: readonly ConfigStatement[],
  notes: ImportNotes,
): ReadonlyMap<string, TrackScriptConfig> {
  const scripts = new Map<string, TrackScriptConfig>();
  for (const { words, place, block = [] } of all(tree, 'vrrp_script')) {
    reportWords('vrrp_script', block, notes);
    const said = last(block, 'script');
    const command = said?.words.slice(1).join(' ') ?? '';
    if (command === '') {
      notes.lose(place, `ignored script "${words[1] ?? ''}": it has no command`);
      continue;
    }
    scripts.set(words[1] ?? '', {
      command,
      every: timeOf(block, notes, 'interval') ?? 1000,
      weight: numberOf(block, notes, 'weight') ?? 0,
      rise: numberOf(block, notes, 'rise') ?? 1,
      fall: numberOf(block, notes, 'fall') ?? 1,
      place: said?.place ?? place,
    });
  }
  return scripts;
}

/** Returns the sync group of each instance, by the instance's name. */
export function readSyncGroups(tree: readonly ConfigStatement[], notes: ImportNotes): ReadonlyMap<string, string> {
  const groups = new Map<string, string>();
  for (const { words, block = [] } of all(tree, 'vrrp_sync_group')) {
    reportWords('vrrp_sync_group', block, notes);
    const members = all(block, 'group').flatMap((g) => [
      ...g.words.slice(1),
      ...(g.block ?? []).flatMap((s) => s.words),
    ]);
    for (const member of members) groups.set(member, words[1] ?? '');
  }
  return groups;
}

/** Reads a vrrp_instance. Warns and returns undefined if it has no virtual_router_id. */
export function readInstance(
  statement: ConfigStatement,
  globals: VrrpGlobals,
  sync: ReadonlyMap<string, string>,
  notes: ImportNotes,
): VrrpInstanceConfig | undefined {
  const { words, place, block = [] } = statement;
  const name = words[1] ?? '';
  reportWords('vrrp_instance', block, notes);
  const id = numberOf(block, notes, 'virtual_router_id');
  if (id === undefined) {
    notes.lose(place, `instance "${name}" was not imported: it has no virtual_router_id`);
    return undefined;
  }
  const advertised = advertisedIn(block, notes);
  const vips = [...advertised, ...excludedIn(block, advertised, notes)];
  const source = last(block, 'unicast_src_ip', 'mcast_src_ip');
  const peers = all(block, 'unicast_peer')
    .flatMap((s) => s.block ?? [])
    .flatMap((s) => {
      const address = addressIn(s.words[0], s, notes);
      return address ? [{ address, place: s.place }] : [];
    });
  const version = numberOf(block, notes, 'version') ?? globals.version;
  const device = wordOf(block, 'interface') ?? vips.find((v) => v.dev !== undefined)?.dev ?? globals.device;
  const { daemon } = globals;
  const follows =
    daemon.instance === undefined ? device !== undefined && device === daemon.device : daemon.instance === name;
  const authentication = last(block, 'authentication');
  const auth = authentication?.block ?? [];
  reportWords('authentication', auth, notes);
  if (authentication && isIpsec(auth)) notes.complaints.push({ at: authentication, text: IPSEC });
  return {
    name,
    place,
    places: new Map(block.map((s) => [s.words[0] ?? '', s.place])),
    master: wordOf(block, 'state') === 'MASTER',
    device,
    id,
    priority: numberOf(block, notes, 'priority') ?? 100,
    advert: advertIn(block, version === 3 || vips[0]?.address.family === 6, notes),
    version: version === 2 || version === 3 ? version : undefined,
    password: passwordOf(auth, notes),
    vips,
    source: source && addressIn(source.words[1], source, notes),
    peers,
    group: wordOf(block, 'mcast_dst_ip') ?? globals.group,
    preempt: !isSet(block, 'nopreempt'),
    preemptDelay: timeOf(block, notes, 'preempt_delay') ?? 0,
    startupDelay: globals.startupDelay,
    refresh: timeOf(block, notes, 'garp_master_refresh') ?? globals.refresh,
    sync: sync.get(name),
    syncDaemon: follows || last(block, 'lvs_sync_daemon_interface') !== undefined,
    tracked: [...trackedIn(block, 'track_script', notes), ...trackedIn(block, 'track_interface', notes)],
    vmac: vmacOf(block),
    ipvlan: last(block, 'use_ipvlan')?.words.flatMap(
      (w) => parseSubnet(w)?.address.text ?? parseAddress(w)?.text ?? [],
    )[0],
    promote: isSet(block, 'promote_secondaries'),
    drops: dropsOf(block, globals.strict),
    beyond: beyondOf(block, auth),
  };
}

/** For VRRPv2, keepalived rounds the interval to whole seconds (vrrp_complete_instance). */
function advertIn(block: readonly ConfigStatement[], fine: boolean, notes: ImportNotes): number {
  const said = timeOf(block, notes, 'advert_int') ?? 1000;
  const taken = fine ? said : Math.max(1000, 1000 * Math.round(said / 1000));
  if (taken !== said)
    notes.lose(
      last(block, 'advert_int')?.place,
      `advert_int ${said / 1000}: VRRP version 2 only supports whole seconds, so keepalived uses ${taken / 1000}; add vrrp_version 3 for shorter intervals`,
    );
  return taken;
}

/**
 * Reads the addresses listed in adverts. keepalived ignores any whose family differs from the first (alloc_vrrp_vip in
 * vrrp_data.c).
 */
function advertisedIn(block: readonly ConfigStatement[], notes: ImportNotes): readonly ConfiguredAddress[] {
  const said = all(block, 'virtual_ipaddress').flatMap((s) => s.block ?? []);
  let family: 4 | 6 | undefined;
  return said.flatMap((at) => {
    const held = heldIn([at], notes);
    family ??= held[0]?.address.family;
    if (held.every((h) => h.address.family === family)) return held;
    const text = `keepalived ignores this address because the first one is IPv${family}; move it to virtual_ipaddress_excluded`;
    notes.complaints.push({ at, text });
    return [];
  });
}

/**
 * Reads the floating addresses that are not listed in adverts. A link-local address is skipped if its interface has no
 * other IPv6 address, because that segment will have no IPv6 in the lab.
 */
function excludedIn(
  block: readonly ConfigStatement[],
  advertised: readonly ConfiguredAddress[],
  notes: ImportNotes,
): readonly ConfiguredAddress[] {
  const said = all(block, 'virtual_ipaddress_excluded').flatMap((s) => s.block ?? []);
  const each = said.flatMap((at) => heldIn([at], notes).map((held) => ({ at, held })));
  const others = [...advertised, ...each.map((e) => e.held)];
  return each.flatMap(({ at, held }) => {
    const speaks = others.some((o) => o.dev === held.dev && o.address.family === 6 && !isLinkLocal(o.address));
    if (speaks || held.address.family !== 6 || !isLinkLocal(held.address)) return held;
    const text = 'a link-local address on an interface with no other IPv6 address';
    notes.complaints.push({ at, text });
    notes.lose(at.place, `ignored ${held.address.text}: ${text}`);
    return [];
  });
}

/** Finds the statement that makes an instance drop packets to its VIPs. Strict mode does so by default. */
function dropsOf(block: readonly ConfigStatement[], strict: ConfigLocation | undefined): ConfigLocation | undefined {
  const refused = last(block, 'no_accept');
  if (refused || last(block, 'accept')) return refused?.place;
  const mode = last(block, 'strict_mode');
  if (!mode) return strict;
  return isSet(block, 'strict_mode') ? mode.place : undefined;
}

/** Finds settings that the lab cannot verify: a custom virtual MAC address or IPsec adverts. */
function beyondOf(block: readonly ConfigStatement[], auth: readonly ConfigStatement[]): VrrpInstanceConfig['beyond'] {
  const mac = last(block, 'use_vmac');
  if (mac?.words.some((w) => /^([0-9a-f]{2}:){4,5}[0-9a-f]{2}$/i.test(w)))
    return { place: mac.place, text: 'lab files do not support use_vmac with a custom MAC address' };
  const ah = last(auth, 'auth_type');
  return ah && isIpsec(auth) ? { place: ah.place, text: IPSEC } : undefined;
}

const IPSEC = 'auth_type AH sends adverts as IPsec packets, which the lab cannot decode';

function isIpsec(auth: readonly ConfigStatement[]): boolean {
  return wordOf(auth, 'auth_type')?.toUpperCase() === 'AH';
}

function vmacOf(block: readonly ConfigStatement[]): VrrpInstanceConfig['vmac'] {
  if (!last(block, 'use_vmac')) return undefined;
  return isSet(block, 'vmac_xmit_base') ? 'addresses' : 'all';
}

function passwordOf(auth: readonly ConfigStatement[], notes: ImportNotes): string | undefined {
  const said = last(auth, 'auth_pass');
  const password = said?.words[1];
  if (!said || password === undefined) return undefined;
  if (wordOf(auth, 'auth_type') !== 'PASS') {
    notes.lose(said.place, 'auth_pass: without auth_type PASS keepalived uses no password, and neither does the lab');
    return undefined;
  }
  const used = password.slice(0, 8);
  if (used !== password)
    notes.lose(said.place, 'auth_pass: keepalived uses only the first 8 characters, and so does the lab');
  if (PASSWORD.test(used)) return used;
  notes.lose(said.place, 'auth_pass was not imported: it contains characters that lab file passwords do not allow');
  return undefined;
}

function trackedIn(
  block: readonly ConfigStatement[],
  word: 'track_script' | 'track_interface',
  notes: ImportNotes,
): readonly TrackedItemConfig[] {
  return all(block, word)
    .flatMap((s) => s.block ?? [])
    .map((s): TrackedItemConfig => {
      const at = s.words.indexOf('weight');
      const weight = at < 0 ? undefined : Number(s.words[at + 1]);
      if (s.words.includes('reverse')) notes.lose(s.place, 'reverse was not imported');
      return {
        kind: word === 'track_script' ? 'script' : 'device',
        name: s.words[0] ?? '',
        weight: weight === undefined || Number.isFinite(weight) ? weight : undefined,
        place: s.place,
      };
    });
}

/** Reads the local addresses of Full-NAT, which only DPVS's keepalived has. */
export function readLips(tree: readonly ConfigStatement[]): readonly Address[] {
  return all(tree, 'local_address_group').flatMap((g) =>
    (g.block ?? []).flatMap((s) => parseAddress(s.words[0] ?? '') ?? []),
  );
}
