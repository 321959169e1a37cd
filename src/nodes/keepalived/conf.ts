import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getAdvertFamily,
  getLinks,
  getNode,
  getNodeVrrpInstances,
  getPreferredMasters,
  getVrrpAddressDevice,
  getVrrpMember,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import type { VrrpInstance, VrrpMember, VrrpTrack } from '../../core/model/vrrp.ts';
import { type NodeConfig, readFileText } from '../base/node-config.ts';
import { deduplicateByTableEntry } from '../drivers/table-entry.ts';
import type { ConfigItem } from './dialect.ts';
import { type ConfigBlock, type KeepalivedDialect, renderConfigBlocks } from './dialect.ts';
import type { KeepalivedScope } from './scripts.ts';
import { buildTrackScript, type KeepalivedScript, listKeepalivedScripts } from './scripts.ts';
import { buildSnatBlock, buildVirtualServerBlocks, formatKeepalivedSeconds, quoteScriptPath } from './server.ts';

/**
 * Builds the unicast peer list. IPv6 needs an explicit source, because keepalived defaults to the link-local address
 * and ignores adverts from unlisted peers. Both directors would then become master.
 */
function buildUnicastLines(lab: Lab, node: LabNode, instance: VrrpInstance): readonly ConfigItem[] {
  if (!instance.unicast) return [];
  const family = getAdvertFamily(instance);
  const getMemberAddress = (m: VrrpMember) => {
    const link = getLinks(getNode(lab, m.node)).find((l) => l.name === m.device);
    return requireDefined(
      link?.addresses.find((a) => getAddressFamily(a.address) === family),
      `address of ${m.node}`,
    ).address;
  };
  const peers = instance.members.filter((m) => m.node !== node.name).map(getMemberAddress);
  const sourceAddress = getMemberAddress(getVrrpMember(instance, node.name));
  return [family === 6 && `unicast_src_ip ${sourceAddress}`, ['unicast_peer', peers]];
}

/** Returns the name of a script that an instance tracks. */
function getTrackScriptName(instance: VrrpInstance, index: number): string {
  return `${instance.name}_track_${index + 1}`;
}

function buildVrrpBlock(lab: Lab, node: LabNode, instance: VrrpInstance, dialect: KeepalivedDialect): ConfigBlock {
  const member = getVrrpMember(instance, node.name);
  // nopreempt and preempt_delay only apply with state BACKUP (keepalived.conf(5)). With equal priorities the first
  // master keeps the role, so no director may start as MASTER.
  const [preferred, tiedMember] = getPreferredMasters(instance);
  const startsAsMaster =
    preferred?.node === node.name && !tiedMember && instance.preempt && instance.preemptDelayMs === 0;
  const formatWeight = (w: number) => (w === 0 ? '' : ` weight ${w}`);
  const scripts = [
    ...dialect.trackedScripts(node),
    ...instance.track.flatMap((t, i) => ('script' in t ? [getTrackScriptName(instance, i)] : [])),
  ];
  const interfaces = instance.track.flatMap((t) =>
    'devices' in t
      ? t.devices.filter((d) => d.node === node.name).map(({ device }) => `${device}${formatWeight(t.weight)}`)
      : [],
  );
  const { password } = instance;
  const notify = dialect.notify(lab, node, instance);
  const family = getAdvertFamily(instance);
  const advertised = instance.addresses.filter((a) => getAddressFamily(a.address) === family);
  const excluded = instance.addresses.filter((a) => getAddressFamily(a.address) !== family);
  const formatAddresses = (addresses: readonly HostAddress[]) =>
    addresses.map((a) => {
      const device = getVrrpAddressDevice(node, member, a.address);
      // An address without `dev` goes on the instance's VMAC or IPvlan device.
      const usesInstanceDevice =
        device === member.device && (instance.vmac !== undefined || member.ipvlan !== undefined);
      return dialect.address(a, usesInstanceDevice ? undefined : device);
    });
  return [
    `vrrp_instance ${instance.name}`,
    [
      `state ${startsAsMaster ? 'MASTER' : 'BACKUP'}`,
      ...dialect.interface(node, member.device),
      `virtual_router_id ${instance.id}`,
      instance.version === 3 && 'version 3',
      ...buildVirtualDeviceLines(instance, member),
      instance.promoteSecondaries && 'promote_secondaries',
      `priority ${member.configuredPriority}`,
      `advert_int ${formatKeepalivedSeconds(instance.advertIntervalMs)}`,
      !instance.preempt && 'nopreempt',
      instance.preemptDelayMs > 0 && `preempt_delay ${formatKeepalivedSeconds(instance.preemptDelayMs)}`,
      instance.garpRefreshMs > 0 && `garp_master_refresh ${formatKeepalivedSeconds(instance.garpRefreshMs)}`,
      password !== undefined && ['authentication', ['auth_type PASS', `auth_pass ${password}`]],
      ...buildUnicastLines(lab, node, instance),
      scripts.length > 0 && ['track_script', scripts],
      notify && `notify ${quoteScriptPath(notify)}`,
      interfaces.length > 0 && ['track_interface', interfaces],
      advertised.length > 0 ? ['virtual_ipaddress', formatAddresses(advertised)] : 'no_virtual_ipaddress',
      excluded.length > 0 && ['virtual_ipaddress_excluded', formatAddresses(excluded)],
    ],
  ];
}

/** Builds the lines that give an instance a VMAC or IPvlan device (keepalived.conf(5)). */
function buildVirtualDeviceLines({ vmac }: VrrpInstance, { ipvlan }: VrrpMember): readonly string[] {
  if (ipvlan !== undefined) return [`use_ipvlan ${ipvlan}`];
  if (vmac === undefined) return [];
  return ['use_vmac', ...(vmac === 'xmit_base' ? ['vmac_xmit_base'] : [])];
}

/** Formats an address in CIDR notation, omitting /32 and /128 (keepalived.conf(5)). */
export function formatKeepalivedAddress({ address, prefix }: HostAddress): string {
  return prefix === (getAddressFamily(address) === 4 ? 32 : 128) ? address : `${address}/${prefix}`;
}

function buildScriptBlock(instance: VrrpInstance, track: VrrpTrack, index: number): ConfigItem {
  if (!('script' in track)) return undefined;
  const lines = [
    `script ${quoteScriptPath(buildTrackScript(instance, index, track.script))}`,
    `interval ${formatKeepalivedSeconds(track.intervalMs)}`,
    track.rise !== 1 && `rise ${track.rise}`,
    track.fall !== 1 && `fall ${track.fall}`,
    track.weight !== 0 && `weight ${track.weight}`,
  ];
  return [`vrrp_script ${getTrackScriptName(instance, index)}`, lines];
}

/** Builds the sync groups, whose instances change state together. */
function buildSyncGroupBlocks(instances: readonly VrrpInstance[]): ConfigBlock[] {
  const names = [...new Set(instances.flatMap((v) => v.sync ?? []))];
  return names.map((name) => [
    `vrrp_sync_group ${name}`,
    [['group', instances.filter((v) => v.sync === name).map((v) => v.name)]],
  ]);
}

/** By default keepalived manages all services and no SNAT rules. */
function getDefaultKeepalivedScope(lab: Lab): KeepalivedScope {
  return { services: lab.services, snat: [] };
}

/** Returns every script referenced by a director's keepalived.conf. */
function listAllScripts(
  lab: Lab,
  node: LabNode,
  dialect: KeepalivedDialect,
  scope: KeepalivedScope,
): readonly KeepalivedScript[] {
  return [
    ...listKeepalivedScripts(lab, node, scope),
    ...getNodeVrrpInstances(lab, node).flatMap((v) => dialect.notify(lab, node, v) ?? []),
  ];
}

function runsScripts(lab: Lab, node: LabNode, dialect: KeepalivedDialect, scope: KeepalivedScope): boolean {
  return listAllScripts(lab, node, dialect, scope).length + dialect.trackedScripts(node).length > 0;
}

/** Renders a director's keepalived.conf(5) with its VRRP instances and the services in `scope`. */
export function renderKeepalivedConf(
  lab: Lab,
  node: LabNode,
  dialect: KeepalivedDialect,
  scope = getDefaultKeepalivedScope(lab),
): string {
  const instances = getNodeVrrpInstances(lab, node);
  const group = instances.find((v) => v.group !== undefined)?.group;
  const startupDelayMs = Math.max(0, ...instances.map((v) => v.startupDelayMs));
  return renderConfigBlocks([
    [
      'global_defs',
      [
        `router_id ${node.name}`,
        group && `vrrp_mcast_group4 ${group}`,
        startupDelayMs > 0 && `vrrp_startup_delay ${formatKeepalivedSeconds(startupDelayMs)}`,
        ...(runsScripts(lab, node, dialect, scope) ? ['script_user root', 'enable_script_security'] : []),
        ...dialect.globals(lab, node),
      ],
    ],
    ...dialect.blocks(lab, node),
    ...instances.flatMap((v) => v.track.map((track, i) => buildScriptBlock(v, track, i))),
    ...buildSyncGroupBlocks(instances),
    ...instances.map((v) => buildVrrpBlock(lab, node, v, dialect)),
    ...deduplicateByTableEntry(scope.services).flatMap((s) => buildVirtualServerBlocks(lab, node, s, dialect)),
    ...scope.snat.map(buildSnatBlock),
  ]);
}

/** The program that runs VRRP on a director, regardless of driver. */
export const KEEPALIVED = 'keepalived';
/** The path of keepalived's configuration. */
export const KEEPALIVED_CONF = '/etc/keepalived/keepalived.conf';
/** Passed to keepalived as `--pid`, because `instance` and `use_pid_dir` move the default file (keepalived.conf(5)). */
export const KEEPALIVED_PID_FILE = '/run/keepalived.pid';
/** The folders with the files that it includes and the scripts that it runs. */
export const KEEPALIVED_FOLDERS = ['/etc/keepalived/', '/lab/scripts/'];

/**
 * Returns keepalived's configuration (custom or generated), scripts and container capabilities.
 * keepalived sets the user and groups for every script, even for root (set_privileges in lib/notify.c, keepalived 2.3).
 * Without SETUID and SETGID that fails, and the script counts as successful.
 */
export function buildKeepalivedSetup(
  lab: Lab,
  node: LabNode,
  dialect: KeepalivedDialect,
  scope = getDefaultKeepalivedScope(lab),
): Pick<NodeConfig, 'capabilities' | 'files'> {
  const scripts = listAllScripts(lab, node, dialect, scope).map(({ path, command }) => [
    path,
    `#!/usr/bin/dash\n${command}\n`,
  ]);
  const hasCustomConfig = node.keepalived !== undefined || node.files[KEEPALIVED_CONF] !== undefined;
  return {
    capabilities: hasCustomConfig || runsScripts(lab, node, dialect, scope) ? ['SETGID', 'SETUID'] : [],
    files: {
      [KEEPALIVED_CONF]: node.keepalived ?? renderKeepalivedConf(lab, node, dialect, scope),
      ...Object.fromEntries(scripts),
    },
  };
}

/**
 * Returns the PID files that keepalived creates. With a custom configuration or setup script, only the main one is
 * certain: keepalived creates them all empty, then removes those of processes it does not need (`start_keepalived` in
 * core/main.c).
 */
export function getKeepalivedPidFiles(
  lab: Lab,
  node: LabNode,
  { services, snat } = getDefaultKeepalivedScope(lab),
): readonly string[] {
  if (node.keepalived || node.setup || node.files[KEEPALIVED_CONF]) return [KEEPALIVED_PID_FILE];
  return [
    KEEPALIVED_PID_FILE,
    ...(getNodeVrrpInstances(lab, node).length > 0 ? ['/run/vrrp.pid'] : []),
    ...(services.length + snat.length > 0 ? ['/run/checkers.pid'] : []),
  ];
}

/**
 * Searches a node's own keepalived.conf, and the other files in /etc/keepalived, for a statement.
 * @returns The pattern's first group, or undefined if there is no match.
 */
export function findCustomStatement({ keepalived, files }: LabNode, pattern: RegExp): string | undefined {
  if (!keepalived) return undefined;
  const includedFiles = Object.entries(files).flatMap(([path, file]) =>
    path.startsWith('/etc/keepalived/') ? [file] : [],
  );
  return [keepalived, ...includedFiles].flatMap((file) => pattern.exec(readFileText(file))?.[1] ?? [])[0];
}

/** A reload neither runs nor validates this script (reload_config in keepalived's core/main.c). */
export function hasStartupScript(node: LabNode): boolean {
  return findCustomStatement(node, /^[ \t]*(startup_script)\b/m) !== undefined;
}
