// The statements that only DPVS's keepalived has (tools/keepalived/keepalived/check/check_parser.c in DPVS 1.10.2).

import { DEFAULT_LIP_PORT, formatKniName, parseKniName } from '../../core/model/dpvs.ts';
import { PROXY_VERSIONS } from '../../core/model/keywords.ts';
import type { DpvsServiceOptions } from '../../core/model/service.ts';
import {
  type Address,
  getHostPrefix,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
} from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { ConfigLocation, ImportNotes } from '../common/notes.ts';
import {
  type Block,
  type ConfigStatement,
  findLastStatement,
  findStatements,
  findTopStatements,
  isKeywordEnabled,
  listChildren,
  readDurationArgMs,
  readOption,
  readStringArg,
} from '../common/statements.ts';
import { DEFAULT_PREFIX, type DirectorConfig, type SnatConfig } from './config-model.ts';
import { CHECKER_DEFAULTS } from './read-checker.ts';
import { expandAddressRange, parseAddressRange } from './read-endpoints.ts';

/** ESTABLISH_TIMEOUT_MIN and ESTABLISH_TIMEOUT_MAX. */
const MIN_ESTABLISHED_SECONDS = 1;
const MAX_ESTABLISHED_SECONDS = 3600;

/** The keyword that defines a group of addresses, and the one with which a service refers to it. */
type GroupKind = readonly [keyword: string, reference: string];

const ACCESS_GROUPS = [
  ['deny_address_group', 'daddr_group_name'],
  ['allow_address_group', 'waddr_group_name'],
] as const;

const LIP_GROUP = ['local_address_group', 'laddr_group_name'] as const;

/** Returns the addresses of a line in an address group, which may be a range. keepalived ignores a prefix length. */
export function readGroupEntry({ tokens: [text = ''] }: ConfigStatement): readonly Address[] {
  const range = parseAddressRange(text.replace(/\/\d+$/, ''));
  return range ? expandAddressRange(range) : [];
}

/** Returns the lines of the group that a service refers to. */
function findGroupEntries(block: Block, tree: Block, [keyword, reference]: GroupKind): Block {
  return findTopStatements(tree, keyword)
    .filter(({ tokens }) => tokens[1] === readStringArg(block, reference))
    .flatMap((group) => group.block ?? []);
}

/** Returns the kernel device of a port: the one that VRRP pairs it with, or else its KNI device. */
export function getPortDevice(ports: DirectorConfig['ports'], port: string): string {
  return [...ports].find(([, name]) => name === port)?.[0] ?? formatKniName(port);
}

/** Returns a `ConfiguredAddress` that no VRRP instance tracks. */
export function toPortAddress(address: Address, dev: string, location: ConfigLocation, prefix?: number) {
  return { address, prefix, dev, location, isTracked: false };
}

/** Reads the subnet of a VIP, or guesses it if the entry has no prefix or that of a host. */
function readVipSubnets(entry: ConfigStatement): readonly Subnet[] {
  const stated = parseSubnet(entry.tokens[0] ?? '');
  if (stated && stated.prefix < getHostPrefix(stated.address.family)) return [stated];
  return readGroupEntry(entry).map((address) => ({ address, prefix: DEFAULT_PREFIX[address.family] }));
}

/**
 * Finds the device of LIPs that name no port, if the file describes a single link: all VIPs are on one device, and all LIPs
 * are in the likely subnet of a VIP.
 */
function findOneArmDevice(tree: Block, lipEntries: Block): string | undefined {
  const instances = findStatements(tree, 'vrrp_instance').map(({ block = [] }) => block);
  const vipEntries = instances.flatMap((block) => listChildren(block, 'virtual_ipaddress'));
  const [device, ...otherDevices] = new Set([
    ...instances.map((block) => readStringArg(block, 'interface')),
    ...vipEntries.flatMap(({ tokens }) => readOption(tokens, 'dev') ?? []),
  ]);
  const namesPort = lipEntries.some(({ tokens }) => tokens.length > 1) || parseKniName(device ?? '') !== undefined;
  if (namesPort || otherDevices.length > 0) return undefined;
  const subnets = vipEntries.flatMap(readVipSubnets);
  const isNearVip = (lip: Address) => subnets.some((subnet) => subnetContains(subnet, lip));
  return lipEntries.flatMap(readGroupEntry).every(isNearVip) ? device : undefined;
}

/** Reads the ports, LIPs and SNAT services of a configuration. */
export function readDpvsNetwork(tree: Block, notes: ImportNotes) {
  const ports = new Map(
    findStatements(tree, 'vrrp_instance').flatMap(({ block = [] }) => {
      const device = readStringArg(block, 'interface');
      const port = readStringArg(block, 'dpdk_interface');
      return device && port ? [[device, port] as const] : [];
    }),
  );
  const lipEntries = listChildren(tree, 'local_address_group');
  const oneArmDevice = ports.size === 0 ? findOneArmDevice(tree, lipEntries) : undefined;
  const portAddresses = lipEntries.flatMap((entry) => {
    const device = oneArmDevice ?? getPortDevice(ports, entry.tokens[1] ?? DEFAULT_LIP_PORT);
    return readGroupEntry(entry).map((lip) => toPortAddress(lip, device, entry.location));
  });
  const snat = findStatements(tree, 'virtual_server')
    .filter(({ tokens }) => tokens[1] === 'match')
    .flatMap(({ block = [], location }) => {
      const targets = findStatements(block, 'real_server').map(({ tokens }) => tokens[1] ?? '');
      const getField = (key: string) => readStringArg(block, key === 'proto' ? 'protocol' : key);
      const alphaCheck = readAlphaCheck(block, notes);
      return toSnatConfig(getField, targets, location, notes).map((config) => ({ ...config, alphaCheck }));
    });
  return { ports, lips: portAddresses.map(({ address }) => address), portAddresses, snat };
}

function readAlphaCheck(block: Block, notes: ImportNotes): SnatConfig['alphaCheck'] {
  const check = findLastStatement(findLastStatement(block, 'real_server')?.block ?? [], 'MISC_CHECK')?.block ?? [];
  const command = readStringArg(check, 'misc_path');
  if (command === undefined || !isKeywordEnabled(block, 'alpha')) return undefined;
  const intervalMs = readDurationArgMs([...block, ...check], notes, 'delay_loop') ?? CHECKER_DEFAULTS.intervalMs;
  return { command, intervalMs };
}

/** Builds an SNAT rule from the fields of a match, named as in `ipvsadm -H`. Warns if a lab cannot test it. */
export function toSnatConfig(
  getField: (key: string) => string | undefined,
  targets: readonly string[],
  location: ConfigLocation,
  notes: ImportNotes,
): readonly SnatConfig[] {
  const ranges = ['src-range', 'dst-range'].map((key) => getField(key) ?? '');
  const [source, destination] = ranges.map((text) => {
    const range = parseAddressRange(text.replace(/:0-0$/, '').replaceAll(/[[\]]/g, ''));
    return range?.last.value === 0n ? undefined : range;
  });
  const [to, ...otherAddresses] = targets.flatMap((text) => parseAddress(text) ?? []);
  const oif = getField('oif');
  const protocol = (getField('proto') ?? '').toLowerCase().replace('icmpv6', 'icmp');
  const hasPorts = ranges.some((text) => /^[^:]*:(?!0-0$)[\d-]+$|\]:(?!0-0$)/.test(text));
  if (source && oif && to && !hasPorts)
    return [{ location, protocol, source, destination, iif: getField('iif') || undefined, oif, to, otherAddresses }];
  const needs = 'a lab needs a src-range without ports, an oif and an address';
  notes.omit(location, `this SNAT service was not imported: ${needs}`);
  return [];
}

/** Reads the DPVS options of a `virtual_server` and the LIPs of its group, and finds what a lab file cannot state. */
export function readDpvsOptions({ block = [], location }: ConfigStatement, tree: Block, notes: ImportNotes) {
  const isIpset = ({ tokens }: ConfigStatement) => tokens[0]?.startsWith('ipset:');
  const readGroup = (group: GroupKind) =>
    findGroupEntries(block, tree, group).flatMap((entry) => {
      const addresses = readGroupEntry(entry);
      if (addresses.length === 0 && !isIpset(entry))
        notes.warn(entry.location, `${entry.tokens[0]}: the lab cannot tell which addresses these are`);
      return addresses;
    });
  for (const group of ACCESS_GROUPS) reportIneffectiveGroup(block, tree, group, notes);
  const [deny = [], allow = []] = ACCESS_GROUPS.map((group) => readGroup(group).map(({ text }) => text));
  const synproxy = findLastStatement(block, 'syn_proxy');
  if (synproxy && /^(off|false|no|0|disable)$/i.test(synproxy.tokens[1] ?? ''))
    notes.remark(synproxy.location, 'syn_proxy takes no value, so this line turns it on; remove it to turn it off');
  const timeout = findLastStatement(block, 'establish_timeout');
  const isTooShort = timeout && !(Number.parseInt(timeout.tokens[1] ?? '', 10) >= MIN_ESTABLISHED_SECONDS);
  const remark = `keepalived raises this timeout to ${MIN_ESTABLISHED_SECONDS} s, after which idle connections are reset; remove the line for the default`;
  if (isTooShort) notes.remark(timeout.location, remark);
  const stated = {
    protocol: readStringArg(block, 'protocol')?.toLowerCase(),
    scheduler: readStringArg(block, 'lb_algo', 'lvs_sched'),
    'hash-target': readStringArg(block, 'hash_target'),
    quic: findLastStatement(block, 'quic') && 'enable',
    synproxy: synproxy && 'enable',
    'expire-quiescent': findLastStatement(block, 'expire_quiescent_conn') && 'enable',
    'conn-timeout': isTooShort ? String(MIN_ESTABLISHED_SECONDS) : timeout?.tokens[1],
    'proxy-protocol': readStringArg(block, 'proxy_protocol'),
  };
  const { dpvs, importBlocker } = toDpvsOptions(location, stated, deny, allow);
  const ipset = ACCESS_GROUPS.flatMap((group) => findGroupEntries(block, tree, group)).find(isIpset);
  const text = `this file does not define the addresses of ${ipset?.tokens[0]}`;
  const ipsetBlocker = ipset && { location: ipset.location, text };
  return { dpvs, lips: readGroup(LIP_GROUP), importBlocker: ipsetBlocker ?? importBlocker };
}

/** Rejects an access list that DPVS would not apply as written. */
function reportIneffectiveGroup(block: Block, tree: Block, kind: GroupKind, notes: ImportNotes): void {
  const [keyword, reference] = kind;
  const { tokens: [, name] = [], location } = findLastStatement(block, reference) ?? {};
  const names = findTopStatements(tree, keyword).flatMap(({ tokens }) => tokens[1] ?? []);
  if (location && name !== undefined && !names.includes(name)) {
    const hint = `define it or remove this line${didYouMean(name, names)}`;
    notes.addError(location, `there is no ${keyword} "${name}", so DPVS would admit every client; ${hint}`);
  }
  for (const entry of findGroupEntries(block, tree, kind)) {
    const { address, prefix = 0 } = parseSubnet(entry.tokens[0] ?? '') ?? {};
    const text = `DPVS's keepalived ignores the prefix length, so this line matches only ${address?.text}; use a range or an ipset`;
    if (address && prefix < getHostPrefix(address.family)) notes.addError(entry.location, text);
  }
}

/** The options of a service, with the names and values of DPVS's ipvsadm. A flag is set if it has any value. */
type StatedOptions = Readonly<Record<string, string | undefined>>;

/** Converts the options of a service to those of a lab, and explains why a lab cannot test them, if it cannot. */
export function toDpvsOptions(location: ConfigLocation, stated: StatedOptions, deny: string[], allow: string[]) {
  const { protocol = 'udp', scheduler, synproxy, quic, 'proxy-protocol': version = 'disable' } = stated;
  const timeoutSeconds = Math.min(Number.parseInt(stated['conn-timeout'] ?? '', 10), MAX_ESTABLISHED_SECONDS);
  const proxyProtocol = PROXY_VERSIONS.find((known) => known === version.toLowerCase());
  const dpvs: DpvsServiceOptions = {
    ...(synproxy === 'enable' && { synproxy: true }),
    ...(stated['expire-quiescent'] !== undefined && { expiresQuiescent: true }),
    ...(stated['dest-check'] === 'default' && { passiveHealth: true }),
    ...(timeoutSeconds > 0 && { establishedTimeoutMs: 1000 * timeoutSeconds }),
    ...(proxyProtocol && { proxyProtocol }),
    ...(deny.length > 0 && { deny }),
    ...(allow.length > 0 && { allow }),
  };
  const reject = (text: string) => ({ dpvs, importBlocker: { location, text } });
  if (protocol === 'udp' && (quic !== undefined || (scheduler === 'conhash' && stated['hash-target'] === 'qid')))
    return reject(
      "the service chooses servers by QUIC connection IDs, which the lab's servers do not issue in DPVS's format",
    );
  if (proxyProtocol || version.toLowerCase() === 'disable') return { dpvs, importBlocker: undefined };
  return reject(`the lab tests the PROXY protocol ${PROXY_VERSIONS.join(' and ')}, not ${version}`);
}
