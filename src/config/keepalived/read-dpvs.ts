// The statements that only DPVS's keepalived has (tools/keepalived/keepalived/check/check_parser.c in DPVS 1.10.2).
import { PROXY_VERSIONS } from '../../core/model/keywords.ts';
import { formatKniName } from '../../core/model/kni.ts';
import type { DpvsServiceOptions } from '../../core/model/service.ts';
import { type Address, parseAddress } from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { ConfiguredAddress, DirectorConfig, SnatConfig, VirtualServerConfig } from './config-model.ts';
import type { ImportNotes } from './notes.ts';
import { expandAddressRange, parseAddressRange } from './read-endpoints.ts';
import type { ConfigLocation } from './source-location.ts';
import { findLastStatement, findStatements, readStringArg } from './statements.ts';
import type { ConfigStatement } from './syntax-tree.ts';

/** ESTABLISH_TIMEOUT_MAX. */
const MAX_ESTABLISHED_SECONDS = 3600;

/** The keyword that defines a group, and the one with which a service refers to it. */
const ACCESS_GROUPS = [
  ['deny_address_group', 'daddr_group_name'],
  ['allow_address_group', 'waddr_group_name'],
] as const;

/** Returns the addresses of a line in an address group, which may be a range. */
export function readGroupEntry({ tokens: [text = ''] }: ConfigStatement): readonly Address[] {
  const range = parseAddressRange(text);
  return range ? expandAddressRange(range) : [];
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
  tree: readonly ConfigStatement[],
  notes: ImportNotes,
): Pick<DirectorConfig, 'ports' | 'lips' | 'portAddresses' | 'snat'> {
  const ports = new Map(
    findStatements(tree, 'vrrp_instance').flatMap(({ block = [] }) => {
      const device = readStringArg(block, 'interface');
      const port = readStringArg(block, 'dpdk_interface');
      return device && port ? [[device, port] as const] : [];
    }),
  );
  const portAddresses = findStatements(tree, 'local_address_group')
    .flatMap(({ block = [] }) => block)
    .flatMap((entry) =>
      readGroupEntry(entry).map((lip) =>
        toPortAddress(lip, getPortDevice(ports, entry.tokens[1] ?? 'dpdk0'), entry.location),
      ),
    );
  const snat = findStatements(tree, 'virtual_server')
    .filter(({ tokens }) => tokens[1] === 'match')
    .flatMap(({ block = [], location }) => {
      const targets = findStatements(block, 'real_server').map(({ tokens }) => tokens[1] ?? '');
      return toSnatConfig((key) => readStringArg(block, key === 'proto' ? 'protocol' : key), targets, location, notes);
    });
  return { ports, lips: portAddresses.map(({ address }) => address), portAddresses, snat };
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
  block: readonly ConfigStatement[],
  tree: readonly ConfigStatement[],
  notes: ImportNotes,
): Pick<VirtualServerConfig, 'dpvs' | 'lips'> {
  const readGroup = (keyword: string, reference: string) =>
    findStatements(tree, keyword)
      .filter(({ tokens }) => tokens[1] === readStringArg(block, reference))
      .flatMap((group) => group.block ?? [])
      .flatMap((entry) => {
        const addresses = readGroupEntry(entry);
        if (addresses.length === 0)
          notes.warn(entry.location, `${entry.tokens[0]}: the lab cannot tell which addresses these are`);
        return addresses;
      });
  for (const [keyword, reference] of ACCESS_GROUPS) {
    const { tokens: [, name] = [], location } = findLastStatement(block, reference) ?? {};
    const names = findStatements(tree, keyword).flatMap(({ tokens }) => tokens[1] ?? []);
    if (location && name !== undefined && !names.includes(name))
      notes.addError(
        location,
        `there is no ${keyword} "${name}", so DPVS would admit every client; define it or remove this line${didYouMean(name, names)}`,
      );
  }
  const [deny = [], allow = []] = ACCESS_GROUPS.map(([keyword, reference]) =>
    readGroup(keyword, reference).map(({ text }) => text),
  );
  const dpvs = toDpvsOptions({
    synproxy: findLastStatement(block, 'syn_proxy') !== undefined,
    expiresQuiescent: findLastStatement(block, 'expire_quiescent_conn') !== undefined,
    timeoutSeconds: readStringArg(block, 'establish_timeout'),
    proxyProtocol: readStringArg(block, 'proxy_protocol'),
    deny,
    allow,
  });
  return { dpvs, lips: readGroup('local_address_group', 'laddr_group_name') };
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

/** Returns why a service with this version of the PROXY protocol cannot be tested, if it cannot. */
export function explainUntestableProxyProtocol(version = 'disable'): string | undefined {
  return [...PROXY_VERSIONS, 'disable'].includes(version.toLowerCase())
    ? undefined
    : `the lab tests the PROXY protocol ${PROXY_VERSIONS.join(' and ')}, not ${version}`;
}
