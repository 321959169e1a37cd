import type { SnatProtocol } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getAdvertFamily,
  getHealthCheckPort,
  getLinks,
  getNode,
  getNodeVrrpInstances,
  getPreferredMasters,
  getRealServerName,
  getVrrpAddressDevice,
  getVrrpMember,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import type { HealthCheck, HealthCheckPage, RealServer, VirtualService } from '../../core/model/service.ts';
import { SNAT_WEIGHT, type SnatRule } from '../../core/model/snat.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import type { VrrpInstance, VrrpMember, VrrpTrack } from '../../core/model/vrrp.ts';
import { formatNetmask, getHostPrefix } from '../../core/net/cidr.ts';
import { type NodeConfig, type NodeProgram, withEnvironment } from '../../nodes/base/node-config.ts';
import { deduplicateByTableEntry, getListedPort } from '../drivers/table-entry.ts';

/** The path of keepalived's configuration. */
export const KEEPALIVED_CONF = '/etc/keepalived/keepalived.conf';
/** Passed to keepalived as `--pid`, because `instance` and `use_pid_dir` move the default file (keepalived.conf(5)). */
export const KEEPALIVED_PID_FILE = '/run/keepalived.pid';
/** The folders with the files that it includes and the scripts that it runs. */
export const KEEPALIVED_FOLDERS = ['/etc/keepalived/', '/lab/scripts/'];

/** A configuration block: the text before the opening brace and the contents of the braces. */
export type ConfigBlock = readonly [head: string, body: readonly ConfigItem[]];

/** A line or a block. One that does not apply is `false` or undefined, and is left out. */
type ConfigItem = string | ConfigBlock | false | undefined;

/** Renders lines and blocks in the syntax shared by keepalived.conf and dpvs.conf. */
export function renderConfigBlocks(items: readonly ConfigItem[], indent = ''): string {
  const render = (item: string | ConfigBlock) =>
    typeof item === 'string' ? item : `${item[0]} {\n${renderConfigBlocks(item[1], `${indent}    `)}${indent}}`;
  return items.map((item) => (item ? `${indent}${render(item)}\n` : '')).join('');
}

/** What differs between the keepalived of each driver: its syntax, what it manages, and how it is started. */
export interface KeepalivedDialect {
  /** Returns the command line, which keeps keepalived in the foreground and makes it log to stderr. */
  buildCommand(node: LabNode): readonly string[];
  /** The programs that must be ready before keepalived starts. */
  readonly after: readonly string[];
  getScope(lab: Lab, node: LabNode): KeepalivedScope;
  /** Returns the driver-specific lines of `global_defs`. */
  globals?(lab: Lab, node: LabNode): readonly ConfigItem[];
  /** Returns the blocks that precede the VRRP instances. */
  blocks?(lab: Lab, node: LabNode): readonly ConfigItem[];
  /** Returns the name of a script in those blocks that every VRRP instance tracks. */
  trackedScript?(node: LabNode): string | undefined;
  /** Returns the line that follows `interface` in a `vrrp_instance`. */
  port?(node: LabNode, device: string): string;
  /** Formats a floating address. Without a device, it goes on the instance's virtual device. */
  address(address: HostAddress, device: string | undefined): string;
  /** Returns the script to run on every state transition of an instance, if any. */
  notify(lab: Lab, node: LabNode, instance: VrrpInstance): KeepalivedScript | undefined;
  /** Returns the arguments of a service's `virtual_server` statement, and the group that they refer to, if any. */
  server(service: VirtualService): { readonly head: string; readonly group?: ConfigBlock };
  /** Returns the lines of a `virtual_server` that define how it is balanced. */
  balancing(lab: Lab, node: LabNode, service: VirtualService): readonly ConfigItem[];
  /** Returns the arguments of `lvs_method` for the mode of a service. */
  method(service: VirtualService): string;
}

/** The `virtual_server` for one protocol of an SNAT rule. */
export interface SnatServer extends SnatRule {
  readonly protocol: SnatProtocol;
  /** The lines that select the packets and define the translation. */
  readonly lines: readonly string[];
}

/** The services and SNAT rules that keepalived manages on a director. */
interface KeepalivedScope {
  readonly services: readonly VirtualService[];
  readonly snat: readonly SnatServer[];
}

/**
 * A command that keepalived runs. Each is stored in a separate file so that its quotes, braces and comments are not
 * parsed as keepalived.conf syntax.
 */
export interface KeepalivedScript {
  readonly path: string;
  readonly command: string;
}

export function createScript(name: string, command: string): KeepalivedScript {
  return { path: `/lab/scripts/${name}.sh`, command };
}

/** Returns the script of a command that an instance tracks. */
function buildTrackScript(instance: VrrpInstance, index: number, command: string): KeepalivedScript {
  return createScript(`track.${instance.name}.${index + 1}`, command);
}

/** Builds a real server's health check script, substituting `{address}` and `{port}`. */
function buildHealthCheckScript({ name }: VirtualService, realServer: RealServer, command: string): KeepalivedScript {
  const expanded = command.replaceAll('{address}', realServer.address).replaceAll('{port}', String(realServer.port));
  return createScript(`check.${name}.${getRealServerName(realServer).replace(':', '.')}`, expanded);
}

/** Builds an SNAT rule's health check or quorum script, substituting `{address}` and `{protocol}`. */
function buildSnatScript({ name, to, protocol }: SnatServer, purpose: string, command: string): KeepalivedScript {
  const expanded = command.replaceAll('{address}', to).replaceAll('{protocol}', protocol);
  return createScript(`snat.${name}.${protocol}.${purpose}`, expanded);
}

/** Returns the scripts that run when a quorum is reached or lost. */
function buildQuorumScripts(server: VirtualService | SnatServer) {
  return (['up', 'down'] as const).flatMap((transition) => {
    const command = server.quorum?.[transition];
    if (command === undefined) return [];
    if ('lines' in server) return { transition, ...buildSnatScript(server, transition, command) };
    return { transition, ...createScript(`quorum.${server.name}.${transition}`, command) };
  });
}

/** Returns the track, quorum and health check scripts of a director's generated keepalived.conf. */
function listKeepalivedScripts(lab: Lab, node: LabNode, scope: KeepalivedScope): readonly KeepalivedScript[] {
  const trackScripts = getNodeVrrpInstances(lab, node).flatMap((v) =>
    v.track.flatMap((t, i) => ('script' in t ? buildTrackScript(v, i, t.script) : [])),
  );
  const serviceScripts = scope.services.flatMap((s) => {
    const probe = s.health?.probe;
    const checks = probe?.kind === 'misc' ? s.realServers.map((r) => buildHealthCheckScript(s, r, probe.script)) : [];
    return [...buildQuorumScripts(s), ...checks];
  });
  const snatScripts = scope.snat.flatMap((s) => [
    ...(s.health?.probe.kind === 'misc' ? [buildSnatScript(s, 'check', s.health.probe.script)] : []),
    ...buildQuorumScripts(s),
  ]);
  return [...trackScripts, ...serviceScripts, ...snatScripts];
}

/** Converts milliseconds to seconds for keepalived.conf, with decimals only if needed. */
function formatSeconds(ms: number): string {
  return String(ms / 1000);
}

/** Builds the alpha, omega and quorum lines common to every kind of `virtual_server`. */
function buildQuorumLines(server: VirtualService | SnatServer): readonly ConfigItem[] {
  const hooks = buildQuorumScripts(server).map(({ transition, path }) => `quorum_${transition} "${path}"`);
  const { alpha, omega, quorum } = server;
  return [alpha && 'alpha', omega && 'omega', quorum && `quorum ${quorum.weight}`, ...hooks];
}

/** Builds a service's `virtual_server` block and the blocks that it refers to. */
function buildVirtualServerBlocks(lab: Lab, node: LabNode, service: VirtualService, dialect: KeepalivedDialect) {
  const { health, sorry, persistence } = service;
  const { head, group } = dialect.server(service);
  const family = getAddressFamily(service.vip);
  const groupsClients = persistence && persistence.mask < getHostPrefix(family);
  const realServers = service.realServers.map((realServer): ConfigBlock => {
    const { address, weight, limit, mode } = realServer;
    const lines = [
      `weight ${weight}`,
      limit && `uthreshold ${limit.upper}`,
      limit?.lower !== undefined && `lthreshold ${limit.lower}`,
      // keepalived accepts lb_kind only at the service level.
      mode && `lvs_method ${dialect.method({ ...service, mode })}`,
      health?.inhibit && 'inhibit_on_failure',
      health && buildCheckerBlock(service, health, realServer),
    ];
    return [`real_server ${address} ${getListedPort(realServer)}`, lines];
  });
  const lines = [
    health && `delay_loop ${formatSeconds(health.intervalMs)}`,
    ...dialect.balancing(lab, node, service),
    // A firewall mark can match any protocol.
    service.entry?.kind !== 'mark' && `protocol ${service.protocol.toUpperCase()}`,
    persistence && `persistence_timeout ${Math.ceil(persistence.timeoutMs / 1000)}`,
    groupsClients && `persistence_granularity ${formatNetmask(persistence.mask, family)}`,
    ...buildQuorumLines(service),
    service.suspends === 'checks' && 'ha_suspend',
    sorry && `sorry_server ${sorry.address} ${service.entry ? 0 : sorry.port}`,
  ];
  return [group, [`virtual_server ${head}`, [...lines, ...realServers]]] as const;
}

/** Builds the `virtual_server` block for an SNAT rule (DPVS tutorial, SNAT mode). */
function buildSnatBlock(server: SnatServer): ConfigBlock {
  const { name, to, protocol, health } = server;
  const checker =
    health?.probe.kind === 'misc' && buildMiscCheckBlock(health, buildSnatScript(server, 'check', health.probe.script));
  const lines: ConfigItem[] = [
    health && `delay_loop ${formatSeconds(health.intervalMs)}`,
    ...server.lines,
    ...buildQuorumLines(server),
    [`real_server ${to} 0`, [`weight ${SNAT_WEIGHT}`, health?.inhibit && 'inhibit_on_failure', checker]],
  ];
  return [`virtual_server match ${name}-${protocol}`, lines];
}

/** Builds a real server's checker (keepalived.conf(5), CHECKERS). */
function buildCheckerBlock(service: VirtualService, health: HealthCheck, realServer: RealServer): ConfigBlock {
  const { probe } = health;
  const timeout = `connect_timeout ${formatSeconds(health.timeoutMs)}`;
  const options = [timeout, `connect_port ${getHealthCheckPort(health, realServer)}`, ...buildRetryLines(health)];
  switch (probe.kind) {
    case 'tcp':
    case 'udp':
      return [`${probe.kind.toUpperCase()}_CHECK`, options];
    case 'dns':
      return ['DNS_CHECK', [...options, `type ${probe.type}`, `name ${probe.name}`]];
    case 'ping':
      return ['PING_CHECK', [timeout, ...buildRetryLines(health)]];
    case 'http':
    case 'ssl': {
      // Send the virtual host as the TLS server name (RFC 6066 §3).
      const sni = probe.kind === 'ssl' && probe.pages.some((page) => page.host !== undefined) && 'enable_sni';
      return [`${probe.kind.toUpperCase()}_GET`, [...probe.pages.map(buildUrlBlock), sni, ...options]];
    }
    case 'misc':
      return buildMiscCheckBlock(health, buildHealthCheckScript(service, realServer, probe.script), probe.dynamic);
    case 'custom': {
      // The real check is in a peer's custom configuration. Use the simplest check that the servers pass.
      const kind = service.protocol === 'sctp' ? 'ping' : service.protocol;
      return buildCheckerBlock(service, { ...health, probe: { kind } }, realServer);
    }
  }
}

function buildUrlBlock({ path, host, status, digest, regex }: HealthCheckPage): ConfigBlock {
  const lines = [
    `path ${path}`,
    host && `virtualhost ${host}`,
    status !== undefined && `status_code ${status}`,
    digest && `digest ${digest}`,
    regex !== undefined && `regex "${regex}"`,
  ];
  return ['url', lines];
}

function buildRetryLines({ retry, retryDelayMs, warmupMs }: HealthCheck): readonly ConfigItem[] {
  return [
    `retry ${retry}`,
    `delay_before_retry ${formatSeconds(retryDelayMs)}`,
    warmupMs !== undefined && `warmup ${formatSeconds(warmupMs)}`,
  ];
}

function buildMiscCheckBlock(health: HealthCheck, check: KeepalivedScript, isDynamic = false): ConfigBlock {
  const path = [`misc_path "${check.path}"`, `misc_timeout ${formatSeconds(health.timeoutMs)}`];
  return ['MISC_CHECK', [...path, ...buildRetryLines(health), isDynamic && 'misc_dynamic']];
}

/**
 * Builds the unicast peer list. IPv6 needs an explicit source, because keepalived defaults to the link-local address
 * and ignores adverts from unlisted peers. Both directors would then become master.
 */
function buildUnicastLines(lab: Lab, node: LabNode, instance: VrrpInstance): readonly ConfigItem[] {
  if (!instance.unicast) return [];
  const family = getAdvertFamily(instance);
  const getMemberAddress = (m: VrrpMember) => {
    const link = getLinks(getNode(lab, m.node)).find((l) => l.name === m.device);
    const assigned = link?.addresses.find((a) => getAddressFamily(a.address) === family);
    return requireDefined(assigned, `address of ${m.node}`).address;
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
  const ownScripts = instance.track.map((t, i) => 'script' in t && getTrackScriptName(instance, i));
  const scripts = [dialect.trackedScript?.(node), ...ownScripts].filter(Boolean);
  const interfaces = instance.track.flatMap((t) =>
    'devices' in t ? t.devices.filter((d) => d.node === node.name).map((d) => d.device + formatWeight(t.weight)) : [],
  );
  const { password, vmac } = instance;
  const { ipvlan } = member;
  const notify = dialect.notify(lab, node, instance);
  const isAdvertised = ({ address }: HostAddress) => getAddressFamily(address) === getAdvertFamily(instance);
  const formatAddress = (address: HostAddress) => {
    const device = getVrrpAddressDevice(node, member, address.address);
    // An address without `dev` goes on the instance's VMAC or IPvlan device.
    const usesInstanceDevice = device === member.device && (vmac !== undefined || ipvlan !== undefined);
    return dialect.address(address, usesInstanceDevice ? undefined : device);
  };
  const advertised = instance.addresses.filter(isAdvertised).map(formatAddress);
  const excluded = instance.addresses.filter((a) => !isAdvertised(a)).map(formatAddress);
  const vmacLines = [vmac && 'use_vmac', vmac === 'xmit_base' && 'vmac_xmit_base'];
  const lines: ConfigItem[] = [
    `state ${startsAsMaster ? 'MASTER' : 'BACKUP'}`,
    `interface ${member.device}`,
    dialect.port?.(node, member.device),
    `virtual_router_id ${instance.id}`,
    instance.version === 3 && 'version 3',
    ...(ipvlan === undefined ? vmacLines : [`use_ipvlan ${ipvlan}`]),
    instance.promoteSecondaries && 'promote_secondaries',
    `priority ${member.configuredPriority}`,
    `advert_int ${formatSeconds(instance.advertIntervalMs)}`,
    !instance.preempt && 'nopreempt',
    instance.preemptDelayMs > 0 && `preempt_delay ${formatSeconds(instance.preemptDelayMs)}`,
    instance.garpRefreshMs > 0 && `garp_master_refresh ${formatSeconds(instance.garpRefreshMs)}`,
    password !== undefined && ['authentication', ['auth_type PASS', `auth_pass ${password}`]],
    ...buildUnicastLines(lab, node, instance),
    scripts.length > 0 && ['track_script', scripts],
    notify && `notify "${notify.path}"`,
    interfaces.length > 0 && ['track_interface', interfaces],
    advertised.length > 0 ? ['virtual_ipaddress', advertised] : 'no_virtual_ipaddress',
    excluded.length > 0 && ['virtual_ipaddress_excluded', excluded],
  ];
  return [`vrrp_instance ${instance.name}`, lines];
}

/** Formats an address in CIDR notation, omitting /32 and /128 (keepalived.conf(5)). */
export function formatKeepalivedAddress({ address, prefix }: HostAddress): string {
  return prefix === getHostPrefix(getAddressFamily(address)) ? address : `${address}/${prefix}`;
}

function buildScriptBlock(instance: VrrpInstance, track: VrrpTrack, index: number): ConfigItem {
  if (!('script' in track)) return undefined;
  const lines = [
    `script "${buildTrackScript(instance, index, track.script).path}"`,
    `interval ${formatSeconds(track.intervalMs)}`,
    track.rise !== 1 && `rise ${track.rise}`,
    track.fall !== 1 && `fall ${track.fall}`,
    track.weight !== 0 && `weight ${track.weight}`,
  ];
  return [`vrrp_script ${getTrackScriptName(instance, index)}`, lines];
}

/** Builds the sync groups, whose instances change state together. */
function buildSyncGroupBlocks(instances: readonly VrrpInstance[]): ConfigBlock[] {
  const names = [...new Set(instances.flatMap((v) => v.sync ?? []))];
  const listMembers = (name: string) => instances.filter((v) => v.sync === name).map((v) => v.name);
  return names.map((name) => [`vrrp_sync_group ${name}`, [['group', listMembers(name)]]]);
}

/** Returns every script referenced by a director's keepalived.conf. */
function listAllScripts(lab: Lab, node: LabNode, dialect: KeepalivedDialect): readonly KeepalivedScript[] {
  const notifyScripts = getNodeVrrpInstances(lab, node).flatMap((v) => dialect.notify(lab, node, v) ?? []);
  return [...listKeepalivedScripts(lab, node, dialect.getScope(lab, node)), ...notifyScripts];
}

function runsScripts(lab: Lab, node: LabNode, dialect: KeepalivedDialect): boolean {
  return listAllScripts(lab, node, dialect).length > 0 || dialect.trackedScript?.(node) !== undefined;
}

/** Renders a director's keepalived.conf(5) with its VRRP instances and the services that keepalived manages. */
export function renderKeepalivedConf(lab: Lab, node: LabNode, dialect: KeepalivedDialect): string {
  const { services, snat } = dialect.getScope(lab, node);
  const instances = getNodeVrrpInstances(lab, node);
  const group = instances.find((v) => v.group !== undefined)?.group;
  const startupDelayMs = Math.max(0, ...instances.map((v) => v.startupDelayMs));
  const globals = [
    `router_id ${node.name}`,
    group && `vrrp_mcast_group4 ${group}`,
    startupDelayMs > 0 && `vrrp_startup_delay ${formatSeconds(startupDelayMs)}`,
    ...(runsScripts(lab, node, dialect) ? ['script_user root', 'enable_script_security'] : []),
    ...(dialect.globals?.(lab, node) ?? []),
  ];
  return renderConfigBlocks([
    ['global_defs', globals],
    ...(dialect.blocks?.(lab, node) ?? []),
    ...instances.flatMap((v) => v.track.map((track, i) => buildScriptBlock(v, track, i))),
    ...buildSyncGroupBlocks(instances),
    ...instances.map((v) => buildVrrpBlock(lab, node, v, dialect)),
    ...deduplicateByTableEntry(services).flatMap((s) => buildVirtualServerBlocks(lab, node, s, dialect)),
    ...snat.map(buildSnatBlock),
  ]);
}

/**
 * Returns the program keepalived with its configuration (custom or generated), scripts and container capabilities.
 * keepalived sets the user and groups for every script, even for root (set_privileges in lib/notify.c, keepalived 2.3).
 * Without SETUID and SETGID that fails, and the script counts as successful.
 */
export function buildKeepalivedSetup(lab: Lab, node: LabNode, dialect: KeepalivedDialect) {
  const scripts = listAllScripts(lab, node, dialect).map((s) => [s.path, `#!/usr/bin/dash\n${s.command}\n`] as const);
  const conf = node.keepalived ?? renderKeepalivedConf(lab, node, dialect);
  const files: NodeConfig['files'] = { [KEEPALIVED_CONF]: conf, ...Object.fromEntries(scripts) };
  const hasCustomConfig = node.keepalived !== undefined || node.files[KEEPALIVED_CONF] !== undefined;
  const capabilities = hasCustomConfig || runsScripts(lab, node, dialect) ? ['SETGID', 'SETUID'] : [];
  const program: NodeProgram = {
    command: withEnvironment(node, [...(node.keepalivedLauncher ?? []), ...dialect.buildCommand(node)]),
    ready: getKeepalivedPidFiles(lab, node, dialect),
    after: dialect.after,
    configPaths: KEEPALIVED_FOLDERS,
  };
  return { capabilities, files, programs: { [KEEPALIVED]: program } };
}

/** Returns whether keepalived is certain to start with the file that lvslab generates. A setup script can replace it. */
export function hasGeneratedConf(node: LabNode): boolean {
  return !node.keepalived && !node.setup && !node.files[KEEPALIVED_CONF];
}

/**
 * Returns the PID files that keepalived creates. With a custom configuration or setup script, only the main one is
 * certain: keepalived creates them all empty, then removes those of processes it does not need (`start_keepalived` in
 * core/main.c).
 */
export function getKeepalivedPidFiles(lab: Lab, node: LabNode, dialect: KeepalivedDialect): readonly string[] {
  if (!hasGeneratedConf(node)) return [KEEPALIVED_PID_FILE];
  const { services, snat } = dialect.getScope(lab, node);
  return [
    KEEPALIVED_PID_FILE,
    ...(getNodeVrrpInstances(lab, node).length > 0 ? ['/run/vrrp.pid'] : []),
    ...(services.length + snat.length > 0 ? ['/run/checkers.pid'] : []),
  ];
}
