import { basename, dirname, resolve } from 'node:path';
import { VRRP_OWNER_PRIORITY } from '../../core/model/vrrp.ts';
import { modes } from '../../core/modes/index.ts';
import { isLinkLocal } from '../../core/net/cidr.ts';
import { describeKeywordVersions } from '../../nodes/keepalived/versions.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import { createNodeFileSource } from '../keepalived/files.ts';
import { mapHostsToNodeNames } from '../keepalived/hosts.ts';
import type { FirewallMark } from '../keepalived/marks.ts';
import { ImportNotes } from '../keepalived/notes.ts';
import { type PreprocessedConfig, preprocessConfig, preprocessConfigFrom } from '../keepalived/preprocessor.ts';
import { readDirectorConfig } from '../keepalived/read-director.ts';
import { toDisplayPath } from '../keepalived/source-location.ts';
import { parseConfigTree } from '../keepalived/tree.ts';
import { assumeFirewallMarks } from './assume-marks.ts';
import { collectDirectorFiles, collectSetupScript, type ImportedFile } from './copies.ts';
import { derivePeerConfigs } from './derive-peers.ts';
import { buildImportedDirectors, groupVrrpInstances, type ImportedDirector, isLocalOnlyService } from './directors.ts';
import { readMachineFacts } from './facts.ts';
import { describeForeignFormat } from './formats.ts';
import {
  type CopiedFiles,
  describeVirtualServer,
  type ImportInput,
  type NamedVirtualServer,
  type StandIns,
} from './input.ts';
import { containsIpvsadmRules, readIpvsadmRules, tryReadConfigText } from './read-rules.ts';

/** The input files and options of an import. */
export interface ImportRequest {
  /** keepalived configurations or ipvsadm rules, ordered by director role if roles were specified. */
  readonly files: readonly string[];
  readonly facts: string | undefined;
  readonly lab: string;
  readonly allowOutside: boolean;
  /** Values for `${_ENV NAME}`. One with a `file` applies only to that file. */
  readonly environment?: readonly EnvironmentValue[] | undefined;
}

export interface EnvironmentValue {
  readonly file: string | undefined;
  readonly name: string;
  readonly value: string;
}

/** The directors of an import, and the files to write for them. */
export interface ParsedInput {
  readonly input: ImportInput;
  readonly written: readonly ImportedFile[];
}

/** Reads the files of an import. Returns undefined if they have errors, which `notes` then lists. */
export function readImportInput(request: ImportRequest, notes: ImportNotes): ParsedInput | undefined {
  const machines = request.facts === undefined ? [] : readMachineFacts(request.facts, notes);
  // A rule that is missing from the facts may be the user's bug, so the lab must not supply it.
  const assumesMarks = request.facts === undefined;
  const marks = assumesMarks
    ? assumeFirewallMarks((rules) => readSources(request, rules, new ImportNotes()).map(({ config }) => config))
    : collectMarks(machines);
  const sources = readSources(request, marks, notes);
  if (notes.diagnostics.count > 0) return undefined;
  // An included file is not a separate director.
  const included = new Set(sources.flatMap((s) => s.conf?.files.slice(1).map((f) => resolve(f.localPath)) ?? []));
  const topLevel = sources.filter((s) => !included.has(resolve(s.config.file)));
  for (const { config } of topLevel) reportEmpty(config, notes);
  const given = selectDirectors(topLevel, notes);
  reportSharedSources(given, notes);
  reportSharedLips(given, notes);
  if (notes.diagnostics.count > 0) return undefined;
  const selected = [...given, ...(given[0] && !given[1] ? derivePeers(given[0], machines, marks) : [])];
  const directors = buildImportedDirectors(selected, machines);
  const copies = new Map<string, CopiedFiles>();
  const standIns = new Map<string, StandIns>();
  const written = new Map<string, ImportedFile>();
  for (const [i, { conf, config, derived }] of selected.entries()) {
    const director = directors[i];
    if (!director || !(conf ?? config.driver)) continue;
    const options = { folder: director.name, allowOutside: request.allowOutside };
    const copied = conf
      ? collectDirectorFiles(conf, config, options, derived ? new ImportNotes() : notes)
      : collectSetupScript(config, options, notes);
    copies.set(director.name, copied.copies);
    standIns.set(director.name, copied.standIns);
    for (const file of copied.written) written.set(file.path, file);
  }
  for (const { config } of given) reportMissingLips(config, notes);
  const shared = groupVrrpInstances(directors, notes);
  const configs = directors.filter((d) => !d.derived).map((d) => d.config);
  return {
    written: [...written.values()],
    input: {
      lab: request.lab,
      source: `lab import of ${request.files.map((f) => basename(f)).join(', ')}`,
      directors,
      sharedInstances: shared,
      services: nameServices(configs, notes),
      machines,
      assumesMarks,
      standIns,
      copies,
    },
  };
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
function collectMarks(machines: ImportInput['machines']): readonly FirewallMark[] {
  const marks = machines.flatMap((m) => m.marks);
  return [...new Map(marks.map((m) => [`${m.mark} ${m.protocol} ${m.vip.text} ${m.port}`, m])).values()];
}

interface DirectorSource extends Pick<ImportedDirector, 'config' | 'configId' | 'environment' | 'derived'> {
  /** Undefined for ipvsadm rules. */
  readonly conf: PreprocessedConfig | undefined;
}

/** Returns the other directors of a cluster of which only one configuration was given. */
function derivePeers(
  { conf, config }: DirectorSource,
  machines: ImportInput['machines'],
  marks: readonly FirewallMark[],
): readonly DirectorSource[] {
  // The notes would repeat those of the original.
  const notes = new ImportNotes();
  return derivePeerConfigs(parseConfigTree(conf?.lines ?? [], notes), config, machines).map((text) => {
    const keepalived = { path: '', base64: Buffer.from(text).toString('base64'), mode: 0o644 };
    const files = createNodeFileSource({ keepalived, files: {} }, '');
    const peerConf = preprocessConfigFrom(files, config.file, { host: undefined }, notes);
    const peerConfig = readDirectorConfig(peerConf, { host: undefined, marks }, notes);
    return { conf: peerConf, config: peerConfig, configId: undefined, environment: [], derived: true };
  });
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

/** Reports a configuration with nothing to import, and why. A lab without its director could pass. */
function reportEmpty({ file, services, instances, snat }: DirectorConfig, notes: ImportNotes): void {
  if (services.length + instances.length + snat.length > 0) return;
  for (const { location, text } of notes.getWarnings()) if (location?.file === file) notes.addError(location, text);
  notes.addError({ file, line: 1 }, 'nothing to import: this file has no supported virtual_server or vrrp_instance');
}

function reportMissingLips({ driver, services }: DirectorConfig, notes: ImportNotes): void {
  for (const service of services.filter((s) => driver && modes[s.mode].needsLips && s.lips.length === 0))
    notes.remark(
      service.location,
      `${describeVirtualServer(service)} has no LIP, so DPVS cannot connect to its real servers; add laddr_group_name, or ipvsadm --add-laddr`,
    );
}

/** Rejects directors that claim the same own address, as happens when a file is copied to the backup unchanged. */
function reportSharedSources(sources: readonly DirectorSource[], notes: ImportNotes): void {
  const vips = sources.flatMap(({ config }) => config.instances.flatMap((i) => i.vips.map((vip) => vip.address.text)));
  const owners = new Map<string, DirectorConfig>();
  for (const { config } of sources)
    for (const { source, priority, keywordLocations, location } of config.instances) {
      const unicastSource = keywordLocations.get('unicast_src_ip');
      if (source && unicastSource && vips.includes(source.text))
        notes.addError(
          unicastSource,
          priority === VRRP_OWNER_PRIORITY
            ? `${source.text} is both a VIP and the address of its owner. That is valid, but a lab cannot model it; test a copy with a separate VIP`
            : `${source.text} is a VIP, which a backup does not have; use the director's own address`,
        );
      if (!source || vips.includes(source.text) || isLinkLocal(source)) continue;
      const owner = owners.get(source.text) ?? config;
      owners.set(source.text, owner);
      if (owner !== config)
        notes.addError(
          unicastSource ?? keywordLocations.get('mcast_src_ip') ?? location,
          `${source.text} is also the source address of the director in ${toDisplayPath(owner.file)}; give each director its own address`,
        );
    }
}

/** Rejects a LIP that two directors have. The backup would answer ARP requests for it too (DPVS tutorial, keepalived). */
function reportSharedLips(sources: readonly DirectorSource[], notes: ImportNotes): void {
  const owners = new Map<string, DirectorConfig>();
  for (const { config } of sources.filter((source) => source.config.driver))
    for (const { lips, location } of config.services) {
      for (const { text } of lips) owners.set(text, owners.get(text) ?? config);
      const lip = lips.find(({ text }) => owners.get(text) !== config);
      const owner = lip && owners.get(lip.text);
      if (owner)
        notes.addError(
          location,
          `${lip.text} is also a LIP of the director in ${toDisplayPath(owner.file)}, so replies can reach the backup; give each director its own LIPs`,
        );
    }
}

/** Assigns a name to each distinct service. Directors in a cluster usually define the same ones. */
function nameServices(directors: readonly DirectorConfig[], notes: ImportNotes): readonly NamedVirtualServer[] {
  const named: NamedVirtualServer[] = [];
  const keys = new Map<string, NamedVirtualServer>();
  const counts = new Map<string, number>();
  for (const { services } of directors)
    for (const config of services) {
      const key = describeVirtualServer(config);
      const existing = keys.get(key);
      if (existing) {
        const conflict = describeDifference(existing.config, config);
        if (conflict !== undefined && !isLocalOnlyService(directors, config))
          notes.remark(
            config.location,
            `${key} ${conflict}; using the definition at ${basename(dirname(existing.config.location.file))}/${basename(existing.config.location.file)}:${existing.config.location.line}`,
          );
        continue;
      }
      const stem = `${config.protocol.replaceAll(/[^a-z]/g, '') || 'service'}${config.port}`;
      const count = (counts.get(stem) ?? 0) + 1;
      counts.set(stem, count);
      const service = { name: count === 1 ? stem : `${stem}-${count}`, config };
      keys.set(key, service);
      named.push(service);
    }
  return named;
}

/** Returns what differs between a service's definitions on two directors. */
function describeDifference(a: NamedVirtualServer['config'], b: NamedVirtualServer['config']): string | undefined {
  const realServersKey = (v: typeof a) =>
    v.realServers
      .map((r) => `${r.address.text}:${r.port} ${r.weight} ${r.mode}`)
      .sort()
      .join();
  const persistenceKey = (v: typeof a) => `${v.persistence?.timeoutMs} ${v.persistence?.mask}`;
  if (a.scheduler !== b.scheduler) return `has scheduler ${b.scheduler} here and ${a.scheduler} on another director`;
  if (a.mode !== b.mode) return `has mode ${b.mode} here and ${a.mode} on another director`;
  if (persistenceKey(a) !== persistenceKey(b)) return 'has different persistence settings on another director';
  return realServersKey(a) === realServersKey(b)
    ? undefined
    : 'has different real servers, weights or forwarding methods on another director';
}
