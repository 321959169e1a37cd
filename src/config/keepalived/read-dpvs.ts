// The statements that only DPVS's keepalived has (tools/keepalived/keepalived/check/check_parser.c in DPVS 1.10.2).

import { formatKniName } from '../../core/model/dpvs.ts';
import { PROXY_VERSIONS } from '../../core/model/keywords.ts';
import type { DpvsServiceOptions } from '../../core/model/service.ts';
import { type Address, getHostPrefix, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type {
  Block,
  ConfigStatement,
  ConfiguredAddress,
  DirectorConfig,
  ImportBlocker,
  SnatConfig,
  VirtualServerConfig,
} from './config-model.ts';
import type { ConfigLocation, ImportNotes } from './notes.ts';
import { DEFAULT_DELAY_LOOP_MS } from './read-checker.ts';
import { expandAddressRange, parseAddressRange } from './read-endpoints.ts';
import {
  findLastStatement,
  findStatements,
  isKeywordEnabled,
  listChildren,
  readDurationArgMs,
  readStringArg,
} from './statements.ts';

/** ESTABLISH_TIMEOUT_MIN and ESTABLISH_TIMEOUT_MAX. */
const MIN_ESTABLISHED_SECONDS = 1;
const MAX_ESTABLISHED_SECONDS = 3600;

/** The keyword that defines a group, and the one with which a service refers to it. */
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
function findGroupEntries(block: Block, tree: Block, [keyword, reference]: readonly [string, string]): Block {
  return findStatements(tree, keyword)
    .filter(({ tokens }) => tokens[1] === readStringArg(block, reference))
    .flatMap((group) => group.block ?? []);
}

/** Returns the kernel device of a port: the one that VRRP pairs it with, or else its KNI device. */
export function getPortDevice(ports: DirectorConfig['ports'], port: string): string {
  return [...ports].find(([, name]) => name === port)?.[0] ?? formatKniName(port);
}

export function toPortAddress(
  address: Address,
  dev: string,
  location: ConfigLocation,
  prefix?: number,
): ConfiguredAddress {
  return { address, prefix, dev, location, usableAsSource: true, isTracked: false };
}

/** Reads the ports, LIPs and SNAT services of a configuration. */
export function readDpvsNetwork(
  tree: Block,
  notes: ImportNotes,
): Pick<DirectorConfig, 'ports' | 'lips' | 'portAddresses' | 'snat'> {
  const ports = new Map(
    findStatements(tree, 'vrrp_instance').flatMap(({ block = [] }) => {
      const device = readStringArg(block, 'interface');
      const port = readStringArg(block, 'dpdk_interface');
      return device && port ? [[device, port] as const] : [];
    }),
  );
  const portAddresses = listChildren(tree, 'local_address_group').flatMap((entry) => {
    const device = getPortDevice(ports, entry.tokens[1] ?? 'dpdk0');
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
  return { command, intervalMs: readDurationArgMs([...block, ...check], notes, 'delay_loop') ?? DEFAULT_DELAY_LOOP_MS };
}

/** Builds an SNAT rule from the fields of a match, named as in `ipvsadm -H`. Warns if a lab cannot test it. */
export function toSnatConfig(
  getField: (key: string) => string | undefined,
  targets: readonly string[],
  location: ConfigLocation,
  notes: ImportNotes,
): readonly SnatConfig[] {
  const [source, destination] = ['src-range', 'dst-range'].map((key) => {
    const range = parseAddressRange((getField(key) ?? '').replace(/:0-0$/, '').replaceAll(/[[\]]/g, ''));
    return range?.last.value === 0n ? undefined : range;
  });
  const [to, ...others] = targets.flatMap((text) => parseAddress(text) ?? []);
  const oif = getField('oif');
  const protocol = (getField('proto') ?? '').toLowerCase().replace('icmpv6', 'icmp');
  const hasPorts = ['src-range', 'dst-range'].some((key) =>
    /^[^:]*:(?!0-0$)[\d-]+$|\]:(?!0-0$)/.test(getField(key) ?? ''),
  );
  if (source && oif && to && others.length === 0 && !hasPorts)
    return [{ location, protocol, source, destination, iif: getField('iif') || undefined, oif, to }];
  notes.warn(
    location,
    'this SNAT service was not imported: a lab needs a src-range without ports, an oif and exactly one address',
  );
  return [];
}

/** Reads the DPVS options of a `virtual_server` block, and the LIPs of its group. */
export function readDpvsOptions(
  block: Block,
  tree: Block,
  notes: ImportNotes,
): Pick<VirtualServerConfig, 'dpvs' | 'lips'> {
  const readGroup = (group: readonly [string, string]) =>
    findGroupEntries(block, tree, group).flatMap((entry) => {
      const addresses = readGroupEntry(entry);
      if (addresses.length === 0 && !entry.tokens[0]?.startsWith('ipset:'))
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
  if (isTooShort)
    notes.remark(
      timeout.location,
      `keepalived raises this timeout to ${MIN_ESTABLISHED_SECONDS} s, after which idle connections are reset; remove the line for the default`,
    );
  const dpvs = toDpvsOptions({
    synproxy: synproxy !== undefined,
    expiresQuiescent: findLastStatement(block, 'expire_quiescent_conn') !== undefined,
    timeoutSeconds: isTooShort ? String(MIN_ESTABLISHED_SECONDS) : timeout?.tokens[1],
    proxyProtocol: readStringArg(block, 'proxy_protocol'),
    deny,
    allow,
  });
  return { dpvs, lips: readGroup(LIP_GROUP) };
}

/** Rejects an access list that DPVS would not apply as written. */
function reportIneffectiveGroup(
  block: Block,
  tree: Block,
  [keyword, reference]: readonly [string, string],
  notes: ImportNotes,
): void {
  const { tokens: [, name] = [], location } = findLastStatement(block, reference) ?? {};
  const names = findStatements(tree, keyword).flatMap(({ tokens }) => tokens[1] ?? []);
  if (location && name !== undefined && !names.includes(name)) {
    const hint = `define it or remove this line${didYouMean(name, names)}`;
    notes.addError(location, `there is no ${keyword} "${name}", so DPVS would admit every client; ${hint}`);
  }
  for (const entry of findGroupEntries(block, tree, [keyword, reference])) {
    const { address, prefix = 0 } = parseSubnet(entry.tokens[0] ?? '') ?? {};
    if (address && prefix < getHostPrefix(address.family))
      notes.addError(
        entry.location,
        `DPVS's keepalived ignores the prefix length, so this line matches only ${address.text}; use a range or an ipset`,
      );
  }
}

/** The options of a service as keepalived.conf and ipvsadm state them. */
interface StatedOptions {
  readonly synproxy: boolean;
  readonly expiresQuiescent: boolean;
  readonly passiveHealth?: boolean;
  readonly timeoutSeconds: string | undefined;
  readonly proxyProtocol: string | undefined;
  readonly deny: readonly string[];
  readonly allow: readonly string[];
}

export function toDpvsOptions({ deny, allow, ...stated }: StatedOptions): DpvsServiceOptions {
  const timeoutSeconds = Math.min(Number.parseInt(stated.timeoutSeconds ?? '', 10), MAX_ESTABLISHED_SECONDS);
  const proxyProtocol = PROXY_VERSIONS.find((version) => version === stated.proxyProtocol?.toLowerCase());
  return {
    ...(stated.synproxy ? { synproxy: true } : {}),
    ...(stated.expiresQuiescent ? { expiresQuiescent: true } : {}),
    ...(stated.passiveHealth ? { passiveHealth: true } : {}),
    ...(timeoutSeconds > 0 ? { establishedTimeoutMs: 1000 * timeoutSeconds } : {}),
    ...(proxyProtocol ? { proxyProtocol } : {}),
    ...(deny.length > 0 ? { deny } : {}),
    ...(allow.length > 0 ? { allow } : {}),
  };
}

/** Returns why a service with these options cannot be tested, if it cannot. */
export function explainUntestableOptions(options: {
  readonly protocol: string | undefined;
  readonly scheduler: string | undefined;
  readonly proxyProtocol: string | undefined;
  readonly hashTarget: string | undefined;
  readonly quic: boolean;
}): string | undefined {
  const { protocol = 'udp', scheduler, proxyProtocol = 'disable', hashTarget, quic } = options;
  if (protocol === 'udp' && (quic || (scheduler === 'conhash' && hashTarget === 'qid')))
    return "the service is set up for QUIC, which the lab's clients do not send";
  return [...PROXY_VERSIONS, 'disable'].includes(proxyProtocol.toLowerCase())
    ? undefined
    : `the lab tests the PROXY protocol ${PROXY_VERSIONS.join(' and ')}, not ${proxyProtocol}`;
}

/** Finds an option or access list of a `virtual_server` that a lab file cannot state. */
export function findDpvsBlocker({ block = [], location }: ConfigStatement, tree: Block): ImportBlocker | undefined {
  const ipset = ACCESS_GROUPS.flatMap((group) => findGroupEntries(block, tree, group)).find(({ tokens }) =>
    tokens[0]?.startsWith('ipset:'),
  );
  if (ipset) return { location: ipset.location, text: `this file does not define the addresses of ${ipset.tokens[0]}` };
  const text = explainUntestableOptions({
    protocol: readStringArg(block, 'protocol')?.toLowerCase(),
    scheduler: findLastStatement(block, 'lb_algo', 'lvs_sched')?.tokens[1],
    proxyProtocol: readStringArg(block, 'proxy_protocol'),
    hashTarget: readStringArg(block, 'hash_target'),
    quic: findLastStatement(block, 'quic') !== undefined,
  });
  return text === undefined ? undefined : { location, text };
}
