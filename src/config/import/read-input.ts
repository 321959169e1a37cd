import { dirname, relative, resolve, sep } from 'node:path';
import { modes } from '../../core/modes/index.ts';
import { type Address, formatAddress, isLoopback, parseAddress, subnetContains } from '../../core/net/cidr.ts';
import { describeKeywordVersions } from '../../nodes/keepalived/versions.ts';
import type { DirectorConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { type FirewallMark, markAnyAddress } from '../keepalived/marks.ts';
import { ImportNotes, toDisplayPath } from '../keepalived/notes.ts';
import { mapHostsToNodeNames, type PreprocessedConfig, preprocessConfig } from '../keepalived/preprocessor.ts';
import { createEmptyConfig, readDirectorConfig } from '../keepalived/read-director.ts';
import { toPortAddress } from '../keepalived/read-dpvs.ts';
import { buildCluster, type Cluster, describeVirtualServer, readPeer, readProxy } from './cluster.ts';
import { derivePeerConfigs } from './derive-peers.ts';
import { reportBrokenDirectRouting } from './direct-routing.ts';
import type { DirectorSource } from './directors.ts';
import { type MachineFacts, readMachineFacts } from './facts.ts';
import { describeForeignFormat, detectProxyProgram } from './formats.ts';
import { containsIpvsadmRules, readIpvsadmRules, tryReadConfigText } from './read-rules.ts';
import { guessSubnet } from './segments.ts';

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
  const floating = configs.flatMap(({ instances }) => instances.flatMap(({ vips }) => vips.map((vip) => vip.address)));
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

/** What the topology of an import is inferred from. */
export interface ImportInput extends Cluster {
  /** The firewall rules of `fwmark` services, and whether they are assumed because there are no facts. */
  readonly marks: readonly FirewallMark[];
  readonly assumesMarks: boolean;
}

/** Reads the files of an import. Returns undefined if they have errors, which `notes` then lists. */
export function readImportInput(request: ImportRequest, notes: ImportNotes): ImportInput | undefined {
  const findProgram = (file: string) => detectProxyProgram(tryReadConfigText(file, request) ?? '');
  const own = { ...request, files: request.files.filter((file) => !findProgram(file)) };
  const machines = request.facts === undefined ? [] : readMachineFacts(request.facts, notes);
  // A rule that is missing from the facts may be the user's bug, so the lab must not supply it.
  const assumesMarks = request.facts === undefined;
  const marks = assumesMarks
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
  const peers =
    first && !second
      ? derivePeerConfigs(first.config.tree, first.config, machines).map((text) =>
          readPeer(first, text, { host: undefined, marks }),
        )
      : [];
  const cluster = buildCluster([...given, ...peers], machines, notes);
  reportBrokenDirectRouting(cluster, notes);
  return notes.diagnostics.count > 0 ? undefined : { ...cluster, marks, assumesMarks };
}

/** Rejects the file of a second keepalived process that only balances, which would otherwise become a director without the VIP. */
function reportSplitDirector(sources: readonly DirectorSource[], notes: ImportNotes): void {
  const configs = sources.flatMap(({ conf, config }) => (conf ? config : []));
  for (const { file, services } of configs.filter(({ instances }) => !instances[0])) {
    const owner = configs.find(
      (other) =>
        !other.services[0] &&
        other.instances.some(({ vips }) => vips.some((v) => services.some((s) => s.vip.text === v.address.text))),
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
  const directors = sources[0]
    ? sources
    : [{ config: createEmptyConfig(first), conf: undefined, configId: undefined, environment: [], derived: false }];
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
  for (const file of request.files) {
    const earlierHosts = new Map(
      sources.flatMap(({ configId, config: { host } }) => (host ? [[configId ?? host, host]] : [])),
    );
    sources.push(...readDirectorsFromFile(file, { ...request, marks, earlierHosts }, notes));
  }
  return sources;
}

/** Collects the distinct firewall marks. Directors in a cluster usually have the same rules. */
function collectMarks(machines: readonly MachineFacts[]): readonly FirewallMark[] {
  const marks = machines.flatMap((m) => m.marks);
  return [...new Map(marks.map((m) => [`${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`, m])).values()];
}

/** Reads a file as one director, or as one director per host if it has `@host` conditionals. */
function readDirectorsFromFile(
  file: string,
  {
    allowOutside,
    environment: values = [],
    marks,
    earlierHosts,
  }: Pick<ImportRequest, 'allowOutside' | 'environment'> & {
    readonly marks: readonly FirewallMark[];
    /** Maps the host names from earlier files to their node names. */
    readonly earlierHosts: ReadonlyMap<string, string>;
  },
  notes: ImportNotes,
): readonly DirectorSource[] {
  const text = tryReadConfigText(file, { allowOutside }) ?? '';
  if (containsIpvsadmRules(text)) {
    notes.addInput(file, text);
    const config = readIpvsadmRules(file, text, marks, notes);
    return [{ config, conf: undefined, configId: undefined, environment: [], derived: false }];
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
      derived: false,
    };
  };
  const baseConfig = preprocessConfig(file, { allowOutside, host: undefined, environment }, notes);
  if (notes.diagnostics.count > 0) return [];
  if (baseConfig.hosts.length === 0) return [toSource(baseConfig)];
  // The machines of a cluster often have copies of one file.
  const duplicateHosts = baseConfig.hosts.filter((host) => earlierHosts.has(host));
  if (duplicateHosts.length > 0)
    notes.remark(
      baseConfig.lines[0]?.location,
      `already configured by an earlier file, so ignored here: ${duplicateHosts.join(' and ')}`,
    );
  const hosts = baseConfig.hosts.filter((host) => host !== '' && !earlierHosts.has(host));
  const renames = mapHostsToNodeNames(hosts, [...earlierHosts.values()]);
  return hosts.map((host) =>
    toSource(preprocessConfig(file, { allowOutside, host, environment }, notes), host, renames.get(host) ?? host),
  );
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
