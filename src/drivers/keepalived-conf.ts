import type { Lab } from '../model/lab.ts';
import { bestOf, familyOf, found, holdingDevice, instancesOf, linksOf, memberOf, nodeOf } from '../model/lookup.ts';
import type { HostAddress, LabNode } from '../model/node.ts';
import type { VrrpInstance, VrrpMember } from '../model/vrrp.ts';
import type { NodeConfig } from '../nodes/part.ts';
import { type ConfigBlock, writeBlocks } from './blocks.ts';
import { distinctEntries } from './entry.ts';
import type { KeepalivedDialect } from './keepalived-dialect.ts';
import type { KeepalivedScope } from './keepalived-kept.ts';
import { type KeepalivedScript, scriptsOf, trackScript } from './keepalived-scripts.ts';
import { quoted, seconds, serverBlocks, snatBlock } from './keepalived-server.ts';

/** Returns the address family of an instance's adverts and of the addresses they list. */
function familyOfAdverts({ name, addresses }: VrrpInstance): 4 | 6 {
  return familyOf(found(addresses[0], `address of ${name}`).address);
}

/**
 * Builds the unicast peer list. IPv6 needs an explicit source, because keepalived defaults to the link-local address
 * and ignores adverts from unlisted peers. Both directors would then become master.
 */
function unicast(lab: Lab, node: LabNode, instance: VrrpInstance): readonly (string | ConfigBlock)[] {
  if (!instance.unicast) return [];
  const family = familyOfAdverts(instance);
  const addressOf = (m: VrrpMember) => {
    const link = linksOf(nodeOf(lab, m.node)).find((l) => l.name === m.device);
    return found(
      link?.addresses.find((a) => familyOf(a.address) === family),
      `address of ${m.node}`,
    ).address;
  };
  const others = instance.members.filter((m) => m.node !== node.name).map(addressOf);
  const own = addressOf(memberOf(instance, node.name));
  return [...(family === 6 ? [`unicast_src_ip ${own}`] : []), ['unicast_peer', others]];
}

/** Returns the name of a script that an instance tracks. */
function scriptName(instance: VrrpInstance, index: number): string {
  return `${instance.name}_track_${index + 1}`;
}

function vrrpBlock(lab: Lab, node: LabNode, instance: VrrpInstance, dialect: KeepalivedDialect): ConfigBlock {
  const member = memberOf(instance, node.name);
  // nopreempt and preempt_delay only apply with state BACKUP (keepalived.conf(5)). With equal priorities the first
  // master keeps the role, so no director may start as MASTER.
  const [best, equal] = bestOf(instance);
  const first = best?.node === node.name && !equal && instance.preempt && instance.preemptDelay === 0;
  const weight = (w: number) => (w === 0 ? '' : ` weight ${w}`);
  const scripts = [
    ...dialect.tracks(node),
    ...instance.track.flatMap((t, i) => ('script' in t ? [scriptName(instance, i)] : [])),
  ];
  const interfaces = instance.track.flatMap((t) =>
    'devices' in t
      ? t.devices.filter((d) => d.node === node.name).map(({ device }) => `${device}${weight(t.weight)}`)
      : [],
  );
  const { password } = instance;
  const notify = dialect.notify(lab, node, instance);
  const family = familyOfAdverts(instance);
  const advertised = instance.addresses.filter((a) => familyOf(a.address) === family);
  const others = instance.addresses.filter((a) => familyOf(a.address) !== family);
  const held = (addresses: readonly HostAddress[]) =>
    addresses.map((a) => {
      const device = holdingDevice(node, member, a.address);
      // An address without `dev` goes on the instance's VMAC or IPvlan device.
      const own = device === member.device && (instance.vmac !== undefined || member.ipvlan !== undefined);
      return dialect.address(a, own ? undefined : device);
    });
  return [
    `vrrp_instance ${instance.name}`,
    [
      `state ${first ? 'MASTER' : 'BACKUP'}`,
      ...dialect.interface(node, member.device),
      `virtual_router_id ${instance.id}`,
      ...(instance.version === 3 ? ['version 3'] : []),
      ...ownDevice(instance, member),
      ...(instance.promote ? ['promote_secondaries'] : []),
      `priority ${member.configured}`,
      `advert_int ${seconds(instance.advert)}`,
      ...(instance.preempt ? [] : ['nopreempt']),
      ...(instance.preemptDelay > 0 ? [`preempt_delay ${seconds(instance.preemptDelay)}`] : []),
      ...(instance.refresh > 0 ? [`garp_master_refresh ${seconds(instance.refresh)}`] : []),
      ...(password === undefined
        ? []
        : [['authentication', ['auth_type PASS', `auth_pass ${password}`]] as ConfigBlock]),
      ...unicast(lab, node, instance),
      ...(scripts.length > 0 ? [['track_script', scripts] as ConfigBlock] : []),
      ...(notify ? [`notify ${quoted(notify)}`] : []),
      ...(interfaces.length > 0 ? [['track_interface', interfaces] as ConfigBlock] : []),
      ['virtual_ipaddress', held(advertised)],
      ...(others.length > 0 ? [['virtual_ipaddress_excluded', held(others)] as ConfigBlock] : []),
    ],
  ];
}

/** Builds the lines that give an instance a VMAC or IPvlan device (keepalived.conf(5)). */
function ownDevice({ vmac }: VrrpInstance, { ipvlan }: VrrpMember): readonly string[] {
  if (ipvlan !== undefined) return [`use_ipvlan ${ipvlan}`];
  if (vmac === undefined) return [];
  return ['use_vmac', ...(vmac === 'xmit_base' ? ['vmac_xmit_base'] : [])];
}

/** Formats an address in CIDR notation, omitting /32 and /128 (keepalived.conf(5)). */
export function addressText({ address, prefix }: HostAddress): string {
  return prefix === (familyOf(address) === 4 ? 32 : 128) ? address : `${address}/${prefix}`;
}

function scriptBlocks(instance: VrrpInstance): ConfigBlock[] {
  return instance.track.flatMap((t, i): ConfigBlock[] =>
    'script' in t
      ? [
          [
            `vrrp_script ${scriptName(instance, i)}`,
            [
              `script ${quoted(trackScript(instance, i, t.script))}`,
              `interval ${seconds(t.every)}`,
              ...(t.rise === 1 ? [] : [`rise ${t.rise}`]),
              ...(t.fall === 1 ? [] : [`fall ${t.fall}`]),
              ...(t.weight === 0 ? [] : [`weight ${t.weight}`]),
            ],
          ],
        ]
      : [],
  );
}

/** Builds the sync groups, whose instances change state together. */
function syncBlocks(instances: readonly VrrpInstance[]): ConfigBlock[] {
  const names = [...new Set(instances.flatMap((v) => v.sync ?? []))];
  return names.map((name) => [
    `vrrp_sync_group ${name}`,
    [['group', instances.filter((v) => v.sync === name).map((v) => v.name)]],
  ]);
}

/** By default keepalived manages all services and no SNAT rules. */
export function everyService(lab: Lab): KeepalivedScope {
  return { services: lab.services, snat: [] };
}

/** Returns every script referenced by a director's keepalived.conf. */
function allScripts(
  lab: Lab,
  node: LabNode,
  dialect: KeepalivedDialect,
  kept: KeepalivedScope,
): readonly KeepalivedScript[] {
  return [...scriptsOf(lab, node, kept), ...instancesOf(lab, node).flatMap((v) => dialect.notify(lab, node, v) ?? [])];
}

function runsScripts(lab: Lab, node: LabNode, dialect: KeepalivedDialect, kept: KeepalivedScope): boolean {
  return allScripts(lab, node, dialect, kept).length + dialect.tracks(node).length > 0;
}

/** Renders a director's keepalived.conf(5) with its VRRP instances and the services in `scope`. */
export function keepalivedConf(lab: Lab, node: LabNode, dialect: KeepalivedDialect, kept = everyService(lab)): string {
  const instances = instancesOf(lab, node);
  const group = instances.find((v) => v.group !== undefined)?.group;
  const startup = Math.max(0, ...instances.map((v) => v.startupDelay));
  return writeBlocks([
    [
      'global_defs',
      [
        `router_id ${node.name}`,
        ...(group === undefined ? [] : [`vrrp_mcast_group4 ${group}`]),
        ...(startup === 0 ? [] : [`vrrp_startup_delay ${seconds(startup)}`]),
        ...(runsScripts(lab, node, dialect, kept) ? ['script_user root', 'enable_script_security'] : []),
        ...dialect.globals(lab, node),
      ],
    ],
    ...dialect.blocks(lab, node),
    ...instances.flatMap(scriptBlocks),
    ...syncBlocks(instances),
    ...instances.map((v) => vrrpBlock(lab, node, v, dialect)),
    ...distinctEntries(kept.services).flatMap((s) => serverBlocks(lab, node, s, dialect)),
    ...kept.snat.map(snatBlock),
  ]);
}

/** The program that runs VRRP on a director, regardless of driver. */
export const KEEPALIVED = 'keepalived';
/** Succeeds once keepalived is listening for adverts (IP protocol 112, RFC 5798 §5.1) and can act as a backup. */
export const HEARS_ADVERTS: readonly string[] = [
  'grep',
  '-qE',
  '^ *[0-9]+: [0-9A-F]+:0070 ',
  '/proc/net/raw',
  '/proc/net/raw6',
];
/** The path of keepalived's configuration. */
export const KEEPALIVED_CONF = '/etc/keepalived/keepalived.conf';

/**
 * Returns keepalived's configuration (custom or generated), scripts and container capabilities.
 * keepalived sets the user and groups for every script, even for root (set_privileges in lib/notify.c, keepalived 2.3).
 * Without SETUID and SETGID that fails, and the script counts as successful.
 */
export function keepalivedPart(
  lab: Lab,
  node: LabNode,
  dialect: KeepalivedDialect,
  kept = everyService(lab),
): Pick<NodeConfig, 'capabilities' | 'files'> {
  const scripts = allScripts(lab, node, dialect, kept).map(({ path, command }) => [
    path,
    `#!/usr/bin/dash\n${command}\n`,
  ]);
  const own = node.keepalived !== undefined || node.files[KEEPALIVED_CONF] !== undefined;
  return {
    capabilities: own || runsScripts(lab, node, dialect, kept) ? ['SETGID', 'SETUID'] : [],
    files: {
      [KEEPALIVED_CONF]: node.keepalived ?? keepalivedConf(lab, node, dialect, kept),
      ...Object.fromEntries(scripts),
    },
  };
}

/**
 * Returns the PID files that keepalived creates. With a custom configuration or setup script, only the main one is
 * certain: keepalived creates them all empty, then removes those of processes it does not need (`start_keepalived` in
 * core/main.c).
 */
export function keepalivedPids(lab: Lab, node: LabNode, { services, snat } = everyService(lab)): readonly string[] {
  if (node.keepalived || node.setup || node.files[KEEPALIVED_CONF]) return ['/run/keepalived.pid'];
  return [
    '/run/keepalived.pid',
    ...(instancesOf(lab, node).length > 0 ? ['/run/vrrp.pid'] : []),
    ...(services.length + snat.length > 0 ? ['/run/checkers.pid'] : []),
  ];
}
