import { dirname, relative, resolve, sep } from 'node:path';
import { modes } from '../../core/modes/index.ts';
import { type Address, formatAddress, isLoopback, parseAddress, subnetContains } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { describeKeywordVersions } from '../../nodes/keepalived/versions.ts';
import {
  type DirectorConfig,
  includesAddress,
  listVips,
  type VirtualServerConfig,
} from '../keepalived/config-model.ts';
import { tryReadConfigText } from '../keepalived/files.ts';
import { ImportNotes, toDisplayPath } from '../keepalived/notes.ts';
import { type PreprocessedConfig, preprocessConfig } from '../keepalived/preprocessor.ts';
import { createEmptyConfig, type HostContext, readDirectorConfig } from '../keepalived/read-director.ts';
import { toPortAddress } from '../keepalived/read-dpvs.ts';
import { type FirewallMark, markAnyAddress } from '../keepalived/read-endpoints.ts';
import {
  buildCluster,
  type Cluster,
  type DirectorSource,
  describeVirtualServer,
  findUnusedName,
  readPeer,
  readProxy,
} from './cluster.ts';
import { derivePeerConfigs } from './derive-peers.ts';
import { reportBrokenDirectRouting } from './direct-routing.ts';
import { type MachineFacts, readMachineFacts } from './facts.ts';
import { describeForeignFormat, detectProxyProgram } from './formats.ts';
import { containsIpvsadmRules, readIpvsadmRules } from './read-rules.ts';
import { guessSubnet } from './topology.ts';

/** 192.0.2.0 and 2001:db8::, which are reserved for documentation (RFC 5737, RFC 3849). */
const DOCUMENTATION_NETWORKS = { 4: 0xc000_0200n, 6: 0x2001_0db8n << 96n } as const;
const FIRST_FREE_HOST = 100n;

/**
 * Assumes a firewall rule for each `fwmark` service. It marks the port of the real servers, on a VRRP address if there
 * is one. `readConfigs` reads the directors' configurations with the given rules.
 */
function assumeFirewallMarks(
  readConfigs: (marks: readonly FirewallMark[]) => readonly DirectorConfig[],
): readonly FirewallMark[] {
  const unknown = [...new Set(readConfigs([]).flatMap(({ marks }) => marks))];
  if (unknown.length === 0) return [];
  const configs = readConfigs(unknown.map((mark) => markAnyAddress(mark, undefined)));
  const services = configs.flatMap((config) => config.services);
  const taken = new Set(services.map(describeVirtualServer));
  return unknown.flatMap((mark) => {
    const service = services.find((s) => s.mark === mark);
    if (!service) return [];
    const vip = listCandidateVips(service, configs).find(
      (vip) => !taken.has(describeVirtualServer({ ...service, vip })),
    );
    if (!vip) return [];
    taken.add(describeVirtualServer({ ...service, vip }));
    return { mark, vip, port: service.port, protocol: service.protocol };
  });
}

/** Lists the possible VIPs, likeliest first. They share the real servers' subnet only if those reply directly. */
function listCandidateVips(service: VirtualServerConfig, configs: readonly DirectorConfig[]): readonly Address[] {
  const [server] = service.realServers;
  if (!server) return [];
  const { family } = server.address;
  const subnet = guessSubnet(server.address, []);
  const isBesideServers = modes[server.mode].forwardingPath.replySender === 'real-server';
  const floating = configs.flatMap(listVips).map(({ address }) => address);
  const rank = (vip: Address) => Number(subnetContains(subnet, vip) !== isBesideServers);
  if (floating.length > 0) return floating.filter((vip) => vip.family === family).sort((a, b) => rank(a) - rank(b));
  const network = isBesideServers ? subnet.address.value : DOCUMENTATION_NETWORKS[family];
  const servers = configs.flatMap(({ services }) => services.flatMap(({ realServers }) => realServers));
  return Array.from({ length: 100 }, (_, i) => network + FIRST_FREE_HOST + BigInt(i))
    .filter((value) => !servers.some(({ address }) => address.value === value))
    .map((value) => ({ value, family, text: formatAddress(value, family) }));
}

/** The input files and options of an import. */
export interface ImportRequest {
  /** keepalived configurations, ipvsadm rules and the files of proxies, ordered by director role if roles were specified. */
  readonly files: readonly string[];
  readonly facts: string | undefined;
  readonly lab: string;
  /** The folder of the lab file, which refers to the files relative to it. Without one, it uses absolute paths. */
  readonly folder?: string | undefined;
  readonly allowOutside: boolean;
  /** Values for `${_ENV NAME}`. One with a `file` applies only to that file. */
  readonly environment?: readonly EnvironmentValue[] | undefined;
}

export interface EnvironmentValue {
  readonly file: string | undefined;
  readonly name: string;
  readonly value: string;
}

/** Reads the files of an import. Returns undefined if they have errors, which `notes` then lists. */
export function readImportInput(request: ImportRequest, notes: ImportNotes): Cluster | undefined {
  const findProgram = (file: string) => detectProxyProgram(tryReadConfigText(file, request) ?? '');
  const own = { ...request, files: request.files.filter((file) => !findProgram(file)) };
  const machines = request.facts === undefined ? [] : readMachineFacts(request.facts, notes);
  // A rule that is missing from the facts may be the user's bug, so the lab must not supply it.
  const marks =
    request.facts === undefined
      ? assumeFirewallMarks((rules) => readSources(own, rules, new ImportNotes()).map(({ config }) => config))
      : collectMarks(machines);
  const sources = readSources(own, marks, notes);
  // An included file is not a separate director.
  const included = new Set(sources.flatMap((s) => s.conf?.files.slice(1).map((f) => resolve(f.localPath)) ?? []));
  const topLevel = sources.filter((s) => !included.has(resolve(s.config.file)));
  reportSplitDirector(topLevel, notes);
  const given = addProxies(selectDirectors(topLevel, notes), request.files.filter(findProgram), request, notes);
  if (notes.diagnostics.count > 0) return undefined;
  const [first, second] = given;
  const texts = first && !second ? derivePeerConfigs(first.config, machines) : [];
  const peers = first ? texts.map((text) => readPeer(first, text, { host: undefined, marks })) : [];
  const cluster = buildCluster([...given, ...peers], machines, notes);
  reportBrokenDirectRouting(cluster, notes);
  return notes.diagnostics.count > 0 ? undefined : cluster;
}

/** Rejects the file of a second keepalived process that only balances, which would otherwise become a director without the VIP. */
function reportSplitDirector(sources: readonly DirectorSource[], notes: ImportNotes): void {
  const configs = sources.flatMap(({ conf, config }) => (conf ? config : []));
  for (const { file, services } of configs.filter(({ instances }) => !instances[0])) {
    const owner = configs.find(
      (other) => !other.services[0] && services.some((s) => includesAddress(listVips(other), s.vip)),
    );
    if (owner)
      notes.addFileError(
        file,
        `this file has the virtual servers for a VIP of ${toDisplayPath(owner.file)}, but a director in a lab runs only one keepalived; test a file for each director that has an \`include\` line for both`,
      );
  }
}

/** The address of a proxy whose files name none (RFC 5737). */
const DEFAULT_PROXY_ADDRESS = '192.0.2.10';

/**
 * Gives each director the proxy files that are closest to its keepalived.conf. If each director would get one main file
 * for every director, they are assigned in order. Without a keepalived.conf, a single director has the listeners' addresses.
 */
function addProxies(
  sources: readonly DirectorSource[],
  paths: readonly string[],
  options: ImportRequest,
  notes: ImportNotes,
): readonly DirectorSource[] {
  const [first] = paths;
  if (first === undefined) return sources;
  const getText = (path: string) => tryReadConfigText(path, options) ?? '';
  const getCloseness = (path: string, { config }: DirectorSource) =>
    -relative(dirname(config.file), dirname(path))
      .split(sep)
      .filter((part) => part === '..').length;
  const directors = sources[0] ? sources : [{ config: createEmptyConfig(first) }];
  return directors.map((source, i) => {
    const near = paths.filter((path) =>
      directors.every((other) => getCloseness(path, source) >= getCloseness(path, other)),
    );
    const mains = near.filter((path) => /^\s*(global\s*$|events\s*\{)/m.test(getText(path)));
    const main = mains[mains.length === directors.length ? i : 0] ?? near[0];
    if (mains.length > 1 && mains.length !== directors.length)
      notes.addFileError(
        mains[1] ?? '',
        `cannot tell which director this file belongs to; put it in the folder of that director's keepalived.conf`,
      );
    const program = main && detectProxyProgram(getText(main));
    const files = [
      main ?? [],
      program === 'haproxy' ? near.filter((path) => path !== main && !mains.includes(path)) : [],
    ].flat();
    const proxy = program ? readProxy(program, files, options.allowOutside, notes) : undefined;
    if (sources[0] || !proxy) return { ...source, proxy };
    const bound = proxy.listeners.flatMap(({ address }) => (address && !isLoopback(address) ? address : []));
    const addresses = bound[0] ? bound : [parseAddress(DEFAULT_PROXY_ADDRESS) ?? []].flat();
    const staticAddresses = addresses.map((address) => toPortAddress(address, 'eth0', { file: first, line: 1 }));
    return { ...source, proxy, config: { ...source.config, staticAddresses } };
  });
}

function readSources(request: ImportRequest, marks: readonly FirewallMark[], notes: ImportNotes): DirectorSource[] {
  const sources: DirectorSource[] = [];
  for (const file of request.files) sources.push(...readDirectorsFromFile(file, sources, { ...request, marks }, notes));
  return sources;
}

/** Collects the distinct firewall marks. Directors in a cluster usually have the same rules. */
function collectMarks(machines: readonly MachineFacts[]): readonly FirewallMark[] {
  const marks = machines.flatMap((m) => m.marks);
  return uniqueBy(marks, (m) => `${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`);
}

const NODE_NAME = /^[a-z][a-z0-9-]{0,11}$/;

/** Reads a file as one director, or with `@host` conditionals as one for each host that is not among the `earlier` ones. */
function readDirectorsFromFile(
  file: string,
  earlier: readonly DirectorSource[],
  { allowOutside, environment: values = [], marks }: ImportRequest & Pick<HostContext, 'marks'>,
  notes: ImportNotes,
): readonly DirectorSource[] {
  const text = tryReadConfigText(file, { allowOutside }) ?? '';
  if (containsIpvsadmRules(text)) {
    notes.inputs.set(file, text);
    return [{ config: readIpvsadmRules(file, text, marks, notes) }];
  }
  const foreignFormat = describeForeignFormat(text);
  if (foreignFormat !== undefined) {
    notes.addFileError(file, foreignFormat);
    return [];
  }
  const ownValues = values.filter((v) => v.file === undefined || resolve(v.file) === resolve(file));
  const environment = ownValues.map(({ name, value }) => `${name}=${value}`);
  const toSource = (conf: PreprocessedConfig, host?: string, node = host): DirectorSource => {
    const [firstUse] = conf.environmentUses.values();
    if (firstUse) notes.remark(firstUse, `${describeKeywordVersions('_ENV')}; choose the version with --keepalived`);
    for (const [name, location] of conf.environmentUses)
      if (!ownValues.some((v) => v.name === name))
        notes.addError(
          location,
          `the environment variable ${name} has no value; add --env ${name}=VALUE, or --env ${file}:${name}=VALUE`,
        );
    return {
      conf,
      config: readDirectorConfig(conf, { host: node, marks }, notes),
      configId: host === node ? undefined : host,
      environment: environment.filter((pair) => conf.environmentUses.has(pair.replace(/=.*/s, ''))),
    };
  };
  const baseConfig = preprocessConfig(file, { allowOutside, host: undefined, environment }, notes);
  if (notes.diagnostics.count > 0) return [];
  if (baseConfig.hosts.length === 0) return [toSource(baseConfig)];
  // The machines of a cluster often have copies of one file.
  const isKnown = (host: string) => earlier.some(({ configId, config }) => (configId ?? config.host) === host);
  const duplicateHosts = baseConfig.hosts.filter(isKnown);
  if (duplicateHosts.length > 0)
    notes.remark(
      baseConfig.lines[0]?.location,
      `already configured by an earlier file, so ignored here: ${duplicateHosts.join(' and ')}`,
    );
  const hosts = baseConfig.hosts.filter((host) => host !== '' && !isKnown(host));
  const taken = [...earlier.map(({ config }) => config.host), ...hosts];
  return hosts.map((host) => {
    const lowerCase = host.toLowerCase();
    const isUsable = NODE_NAME.test(lowerCase) && (lowerCase === host || !taken.includes(lowerCase));
    const node = isUsable ? lowerCase : findUnusedName('lb', taken);
    taken.push(node);
    return toSource(preprocessConfig(file, { allowOutside, host, environment }, notes), host, node);
  });
}

/**
 * Without VRRP, only the first director is imported: routers must be distributing the VIPs, and keepalived.conf does
 * not describe how.
 */
function selectDirectors(sources: readonly DirectorSource[], notes: ImportNotes): readonly DirectorSource[] {
  if (sources.some((s) => s.config.instances.length > 0)) return sources;
  const [first, ...others] = sources;
  for (const { config } of others)
    notes.warn(
      { file: config.file, line: 1 },
      'this director was not imported: it shares no vrrp_instance with the first one; if routers distribute the VIPs, add it to the lab with `ospf:` or `bgp:`',
    );
  return first ? [first] : [];
}
