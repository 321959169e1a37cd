import { basename } from 'node:path';
import { VRRP_OWNER_PRIORITY, VRRP_PASSWORD_PATTERN } from '../../core/model/vrrp.ts';
import { isLinkLocal, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import type {
  Block,
  ConfigStatement,
  ConfiguredAddress,
  TrackedItemConfig,
  TrackerConfig,
  VrrpInstanceConfig,
} from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import type { ConfigLocation, ImportNotes } from './notes.ts';
import {
  findLastStatement,
  findStatements,
  isKeywordEnabled,
  listChildren,
  readAddressArg,
  readAddressBlock,
  readDurationArgMs,
  readNumberArg,
  readOption,
  readStringArg,
  stripDeviceAlias,
  TUNNEL_DEVICE,
} from './statements.ts';

/** For each kind of tracker: the blocks that define one, the keyword of its target, and its default weight. */
const DEFINITIONS = {
  script: { blocks: ['vrrp_script'], target: 'script', weight: 0 },
  process: { blocks: ['vrrp_track_process'], target: 'process', weight: 0 },
  file: { blocks: ['track_file', 'vrrp_track_file'], target: 'file', weight: 1 },
} as const;

const PROCESS_DELAYS = ['delay', 'terminate_delay', 'fork_delay'];

/** Returns the key of a tracker in `DirectorConfig.trackers`, which is also its name in messages. */
export function getTrackerKey({ kind, name }: Pick<TrackedItemConfig, 'kind' | 'name'>): string {
  return `${kind} "${name}"`;
}

/** Reads the scripts, processes and files that instances can track. */
export function readTrackers(tree: Block, notes: ImportNotes): ReadonlyMap<string, TrackerConfig> {
  const trackers = new Map<string, TrackerConfig>();
  for (const kind of Object.keys(DEFINITIONS) as TrackerConfig['kind'][])
    for (const { tokens, location, block = [] } of findStatements(tree, ...DEFINITIONS[kind].blocks)) {
      const [keyword = '', name = ''] = tokens;
      reportUnsupportedKeywords(keyword, block, notes);
      const statement = findLastStatement(block, DEFINITIONS[kind].target);
      const [, first, ...rest] = statement?.tokens ?? [];
      if (!statement || !first) {
        notes.remark(location, `ignored ${kind} "${name}": it has no ${kind === 'script' ? 'command' : kind}`);
        continue;
      }
      trackers.set(getTrackerKey({ kind, name }), {
        kind,
        name,
        target: kind === 'process' ? basename(first) : [first, ...rest].join(' '),
        intervalMs: readDurationArgMs(block, notes, 'interval') ?? 1000,
        timeoutMs: readDurationArgMs(block, notes, 'timeout'),
        weight: readNumberArg(block, notes, 'weight') ?? DEFINITIONS[kind].weight,
        rise: readNumberArg(block, notes, 'rise') ?? 1,
        fall: readNumberArg(block, notes, 'fall') ?? 1,
        delayMs: Math.max(...PROCESS_DELAYS.map((keyword) => readDurationArgMs(block, notes, keyword) ?? 0)),
        quorum: readNumberArg(block, notes, 'quorum') ?? 1,
        location: statement.location,
      });
    }
  return trackers;
}

/** Reads what an instance or a sync group tracks. */
function readTrackedItems(block: Block, notes: ImportNotes): readonly TrackedItemConfig[] {
  return (['script', 'process', 'file', 'interface'] as const).flatMap((kind) =>
    listChildren(block, `track_${kind}`).flatMap(({ tokens, location }) => {
      const weight = Number(readOption(tokens, 'weight'));
      const item = { kind, name: tokens[0] ?? '', weight: Number.isFinite(weight) ? weight : undefined, location };
      if (!tokens.includes('reverse')) return item;
      notes.warn(location, `${getTrackerKey(item)} is tracked in reverse, which the lab does not model`);
      return [];
    }),
  );
}

/** Returns the weight with which an instance tracks an item. */
export function getTrackedWeight(item: TrackedItemConfig, trackers: ReadonlyMap<string, TrackerConfig>): number {
  return item.weight ?? trackers.get(getTrackerKey(item))?.weight ?? 0;
}

const DEFAULT_PRIORITY = 100;

/** lvs_sync_daemon options that take a value (keepalived.conf(5)). */
const SYNC_DAEMON_OPTIONS = ['inst', 'id', 'maxlen', 'port', 'ttl', 'group'];

/** Global settings that apply to all VRRP instances. */
export interface VrrpGlobals {
  readonly group: string | undefined;
  readonly version: 2 | 3 | undefined;
  readonly garpRefreshMs: number;
  readonly startupDelayMs: number;
  readonly device: string | undefined;
  /**
   * The sync daemon's interface and the instance it follows. Without an instance, it always both sends and receives.
   */
  readonly daemon: { readonly device: string | undefined; readonly instance: string | undefined };
  readonly sendsMail: boolean;
  /** Where strict mode is turned on. */
  readonly strict: ConfigLocation | undefined;
}

/** Reads the VRRP settings in `global_defs`. */
export function readVrrpGlobals(globals: Block, notes: ImportNotes): VrrpGlobals {
  const [, device, ...daemon] = findLastStatement(globals, 'lvs_sync_daemon')?.tokens ?? [];
  const positionalInstance = SYNC_DAEMON_OPTIONS.includes(daemon[0] ?? '') ? undefined : daemon[0];
  const version = readNumberArg(globals, notes, 'vrrp_version');
  return {
    group: readStringArg(globals, 'vrrp_mcast_group4'),
    version: version === 2 || version === 3 ? version : undefined,
    garpRefreshMs: readDurationArgMs(globals, notes, 'vrrp_garp_master_refresh') ?? 0,
    // A lab node starts keepalived as soon as it has booted.
    startupDelayMs: Math.max(
      ...['vrrp_startup_delay', 'vrrp_delay_after_boot'].map((k) => readDurationArgMs(globals, notes, k) ?? 0),
    ),
    device: readStringArg(globals, 'default_interface'),
    daemon: { device, instance: readOption(daemon, 'inst') ?? positionalInstance },
    sendsMail: isKeywordEnabled(globals, findLastStatement(globals, 'smtp_alert_vrrp')?.tokens[0] ?? 'smtp_alert'),
    strict: findLastStatement(globals, 'vrrp_strict')?.location,
  };
}

interface SyncGroupConfig {
  readonly name: string;
  readonly block: Block;
  readonly tracked: readonly TrackedItemConfig[];
}

/** Returns the sync group of each instance, by the instance's name. */
export function readSyncGroups(tree: Block, notes: ImportNotes): ReadonlyMap<string, SyncGroupConfig> {
  const groups = new Map<string, SyncGroupConfig>();
  for (const { tokens, block = [] } of findStatements(tree, 'vrrp_sync_group')) {
    reportUnsupportedKeywords('vrrp_sync_group', block, notes);
    const inline = findStatements(block, 'group').flatMap((group) => group.tokens.slice(1));
    const members = [...inline, ...listChildren(block, 'group').flatMap((line) => line.tokens)];
    for (const member of members)
      groups.set(member, { name: tokens[1] ?? '', block, tracked: readTrackedItems(block, notes) });
  }
  return groups;
}

/** Reads a vrrp_instance. Warns and returns undefined if it has no virtual_router_id. */
export function readVrrpInstance(
  statement: ConfigStatement,
  globals: VrrpGlobals,
  sync: ReadonlyMap<string, SyncGroupConfig>,
  notes: ImportNotes,
): VrrpInstanceConfig | undefined {
  const { tokens, location, block = [] } = statement;
  const name = tokens[1] ?? '';
  reportUnsupportedKeywords('vrrp_instance', block, notes);
  const id = readNumberArg(block, notes, 'virtual_router_id');
  if (id === undefined) {
    notes.warn(location, `instance "${name}" was not imported: it has no virtual_router_id`);
    return undefined;
  }
  const advertised = readAdvertisedAddresses(block, notes);
  const vips = [...advertised, ...readExcludedAddresses(block, advertised, notes)];
  const source = findLastStatement(block, 'unicast_src_ip', 'mcast_src_ip');
  const peers = listChildren(block, 'unicast_peer').flatMap((line) => {
    const address = readAddressArg(line, 0, notes);
    return address ? { address, location: line.location } : [];
  });
  // Unlike other settings, the first `version` counts (vrrp_version_handler in keepalived's vrrp/vrrp_parser.c).
  const version = readNumberArg(block.toReversed(), notes, 'version') ?? globals.version;
  const device = readStringArg(block, 'interface') ?? vips.find((v) => v.dev !== undefined)?.dev ?? globals.device;
  const { daemon } = globals;
  const usesSyncDaemon =
    daemon.instance === undefined ? device !== undefined && device === daemon.device : daemon.instance === name;
  const auth = findLastStatement(block, 'authentication')?.block ?? [];
  reportUnsupportedKeywords('authentication', auth, notes);
  const startsAsMaster = readStringArg(block, 'state') === 'MASTER';
  const tracked = [...readTrackedItems(block, notes), ...(sync.get(name)?.tracked ?? [])];
  const vmac = findLastStatement(block, 'use_vmac');
  const hasCustomMac = vmac?.tokens.some((word) => /^([0-9a-f]{2}:){4,5}[0-9a-f]{2}$/i.test(word));
  return {
    name,
    location,
    keywordLocations: new Map(block.map((s) => [s.tokens[0] ?? '', s.location])),
    startsAsMaster,
    device,
    id,
    priority: readPriority(block, startsAsMaster, notes),
    advertIntervalMs: readAdvertIntervalMs(block, version === 3 || vips[0]?.address.family === 6, notes),
    version: version === 2 || version === 3 ? version : undefined,
    password: readPassword(auth, notes),
    authentication: findLastStatement(block, 'auth_hmac')?.tokens[0] ?? readStringArg(auth, 'auth_type') ?? 'none',
    vips,
    source: source && readAddressArg(source, 1, notes),
    peers,
    group: readStringArg(block, 'mcast_dst_ip') ?? globals.group,
    preempt: !isKeywordEnabled(block, 'nopreempt'),
    preemptDelayMs: readDurationArgMs(block, notes, 'preempt_delay') ?? 0,
    startupDelayMs: globals.startupDelayMs,
    garpRefreshMs: readDurationArgMs(block, notes, 'garp_master_refresh') ?? globals.garpRefreshMs,
    sync: sync.get(name)?.name,
    syncDaemon: usesSyncDaemon || findLastStatement(block, 'lvs_sync_daemon_interface') !== undefined,
    tracked: [...tracked, ...listImplicitInterfaces(vips, [device, ...tracked.map((item) => item.name)])],
    trackedBfd: listChildren([...block, ...(sync.get(name)?.block ?? [])], 'track_bfd'),
    vmac: vmac && (isKeywordEnabled(block, 'vmac_xmit_base') ? 'addresses' : 'all'),
    ipvlan: findLastStatement(block, 'use_ipvlan')?.tokens.flatMap(
      (w) => parseSubnet(w)?.address.text ?? parseAddress(w)?.text ?? [],
    )[0],
    promote: isKeywordEnabled(block, 'promote_secondaries'),
    sendsMail: findLastStatement(block, 'smtp_alert') ? isKeywordEnabled(block, 'smtp_alert') : globals.sendsMail,
    noAcceptLocation: findNoAcceptLocation(block, globals.strict),
    importBlocker:
      vmac && hasCustomMac
        ? { location: vmac.location, text: 'lab files do not support use_vmac with a custom MAC address' }
        : undefined,
  };
}

/** Applies keepalived's defaults (vrrp_prio_handler in vrrp/vrrp_parser.c, vrrp_complete_instance in vrrp/vrrp.c). */
function readPriority(block: Block, startsAsMaster: boolean, notes: ImportNotes): number {
  const statement = findLastStatement(block, 'priority');
  if (!statement) return startsAsMaster ? VRRP_OWNER_PRIORITY : DEFAULT_PRIORITY;
  const priority = readNumberArg(block, notes, 'priority') ?? DEFAULT_PRIORITY;
  if (priority >= 1 && priority <= VRRP_OWNER_PRIORITY) return priority;
  notes.remark(statement.location, `priority ${priority} is not from 1 to 255, so keepalived uses ${DEFAULT_PRIORITY}`);
  return DEFAULT_PRIORITY;
}

/** keepalived also tracks each interface that has one of an instance's addresses (keepalived.conf(5), no_track). */
function listImplicitInterfaces(
  vips: readonly ConfiguredAddress[],
  explicit: readonly (string | undefined)[],
): readonly TrackedItemConfig[] {
  const known = new Set([...explicit.map((name = '') => stripDeviceAlias(name)), 'lo', TUNNEL_DEVICE]);
  return vips.flatMap(({ dev = 'lo', isTracked, location }) => {
    const name = stripDeviceAlias(dev);
    if (!isTracked || known.has(name)) return [];
    known.add(name);
    return { kind: 'interface', name, weight: undefined, location };
  });
}

/** For VRRPv2, keepalived rounds the interval to whole seconds (vrrp_complete_instance). */
function readAdvertIntervalMs(block: Block, allowsFractions: boolean, notes: ImportNotes): number {
  const configuredMs = readDurationArgMs(block, notes, 'advert_int') ?? 1000;
  const effectiveMs = allowsFractions ? configuredMs : Math.max(1000, 1000 * Math.round(configuredMs / 1000));
  if (effectiveMs !== configuredMs)
    notes.remark(
      findLastStatement(block, 'advert_int')?.location,
      `advert_int ${configuredMs / 1000}: VRRP version 2 only supports whole seconds, so keepalived uses ${effectiveMs / 1000}; add vrrp_version 3 for shorter intervals`,
    );
  return effectiveMs;
}

/**
 * Reads the addresses listed in adverts. keepalived ignores any whose family differs from the first (alloc_vrrp_vip in
 * vrrp_data.c).
 */
function readAdvertisedAddresses(block: Block, notes: ImportNotes): readonly ConfiguredAddress[] {
  const vips = readAddressBlock(listChildren(block, 'virtual_ipaddress'), notes);
  const family = vips[0]?.address.family;
  const text = `keepalived ignores this address because the first one is IPv${family}; move it to virtual_ipaddress_excluded`;
  for (const { address, location } of vips) if (address.family !== family) notes.remark(location, text);
  return vips.filter(({ address }) => address.family === family);
}

/**
 * Reads the floating addresses that are not listed in adverts. A link-local address is skipped if its interface has no
 * other IPv6 address, because that segment will have no IPv6 in the lab.
 */
function readExcludedAddresses(block: Block, advertised: readonly ConfiguredAddress[], notes: ImportNotes) {
  const excluded = readAddressBlock(listChildren(block, 'virtual_ipaddress_excluded'), notes);
  const routable = [...advertised, ...excluded].filter(({ address }) => address.family === 6 && !isLinkLocal(address));
  return excluded.filter(({ address, dev, location }) => {
    if (!isLinkLocal(address) || routable.some((other) => other.dev === dev)) return true;
    notes.warn(location, `ignored ${address.text}: a link-local address on an interface with no other IPv6 address`);
    return false;
  });
}

/** Finds the statement that makes an instance drop packets to its VIPs. Strict mode does so by default. */
function findNoAcceptLocation(block: Block, strict: ConfigLocation | undefined): ConfigLocation | undefined {
  const noAccept = findLastStatement(block, 'no_accept');
  if (noAccept || findLastStatement(block, 'accept')) return noAccept?.location;
  const mode = findLastStatement(block, 'strict_mode');
  if (!mode) return strict;
  return isKeywordEnabled(block, 'strict_mode') ? mode.location : undefined;
}

function readPassword(auth: Block, notes: ImportNotes): string | undefined {
  const statement = findLastStatement(auth, 'auth_pass');
  const password = statement?.tokens[1];
  if (!statement || password === undefined) return undefined;
  const type = readStringArg(auth, 'auth_type');
  if (type !== 'PASS' && type !== 'AH')
    notes.remark(statement.location, 'auth_pass: without auth_type PASS keepalived uses no password');
  const truncated = password.slice(0, 8);
  if (truncated !== password)
    notes.remark(statement.location, 'auth_pass: keepalived uses only the first 8 characters');
  return type === 'PASS' && VRRP_PASSWORD_PATTERN.test(truncated) ? truncated : undefined;
}
