// The directors as their files describe them. `lab import` infers a topology from this, and every run derives the rest.

import { basename, dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { VRRP_OWNER_PRIORITY } from '../../core/model/vrrp.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint, isLinkLocal } from '../../core/net/cidr.ts';
import { createFile } from '../../nodes/stand-ins.ts';
import type { DirectorConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { createNodeFileSource } from '../keepalived/files.ts';
import { ImportNotes, toDisplayPath } from '../keepalived/notes.ts';
import { preprocessConfigFrom } from '../keepalived/preprocessor.ts';
import { type HostContext, readDirectorConfig } from '../keepalived/read-director.ts';
import { readHaproxyConfig } from '../proxy/haproxy.ts';
import { readNginxConfig } from '../proxy/nginx.ts';
import type { ProxyConfig, ProxyProgram } from '../proxy/proxy-config.ts';
import {
  buildImportedDirectors,
  type DirectorSource,
  groupVrrpInstances,
  type ImportedDirector,
  isLocalOnlyService,
  listTakeoverPrograms,
  type SharedVrrpInstance,
} from './directors.ts';
import type { MachineFacts } from './facts.ts';
import { ConfigFolder } from './local-files.ts';

/** A service with its name in the lab. */
export interface NamedVirtualServer {
  readonly name: string;
  readonly config: VirtualServerConfig;
}

export interface Cluster {
  readonly directors: readonly ImportedDirector[];
  readonly sharedInstances: readonly SharedVrrpInstance[];
  readonly services: readonly NamedVirtualServer[];
  readonly machines: readonly MachineFacts[];
}

/** Combines the files of the directors. Adds an error to `notes` for whatever makes them unusable together. */
export function buildCluster(
  sources: readonly DirectorSource[],
  machines: readonly MachineFacts[],
  notes: ImportNotes,
): Cluster {
  const given = sources.filter(({ derived }) => !derived);
  for (const { config, proxy } of given) if (!proxy && config.file !== '') reportEmpty(config, notes);
  for (const { config } of given) reportMissingLips(config, notes);
  reportSharedSources(given, notes);
  reportSharedLips(given, notes);
  const directors = buildImportedDirectors(sources, machines);
  const configs = directors.filter((d) => !d.derived).map((d) => d.config);
  const cluster = {
    directors,
    sharedInstances: groupVrrpInstances(directors, notes),
    services: nameServices(configs, notes),
    machines,
  };
  reportMissingTakeoverScripts(cluster, notes);
  return cluster;
}

/** Reads the files of a proxy. Returns undefined if one is unreadable, which `notes` then says. */
export function readProxy(
  program: ProxyProgram,
  paths: readonly string[],
  allowOutside: boolean,
  notes: ImportNotes,
): ProxyConfig | undefined {
  const openFolder = (path: string) => new ConfigFolder(path, allowOutside);
  const files = paths.flatMap((path) => {
    const result = openFolder(path).read(path);
    if (result.ok) notes.addInput(path, result.value.bytes.toString());
    else notes.addFileError(path, result.error);
    return result.ok ? result.value : [];
  });
  const [main] = files;
  if (!main || files.length < paths.length) return undefined;
  const { find, findAll } = openFolder(main.path);
  return program === 'haproxy' ? readHaproxyConfig(files, find) : readNginxConfig(main, find, findAll);
}

/** Returns a peer of a director, given the text that `derivePeerConfigs` made for it. */
export function readPeer({ config, proxy }: DirectorSource, text: string, context: HostContext): DirectorSource {
  // The notes would repeat those of the original.
  const notes = new ImportNotes();
  const files = createNodeFileSource({ keepalived: createFile(text), files: {} }, '');
  const conf = preprocessConfigFrom(files, config.file, context, notes);
  const peer = readDirectorConfig(conf, context, notes);
  return { conf, config: peer, proxy, configId: undefined, environment: [], derived: true };
}

/** Describes a service for messages, such as `service tcp 10.0.0.100:80`. */
export function describeVirtualServer(service: Pick<VirtualServerConfig, 'vip' | 'port' | 'protocol'>): string {
  return `service ${service.protocol} ${formatEndpoint(service.vip.text, service.port)}`;
}

/** Reports a configuration with nothing to import, and why. A lab without its director could pass. */
function reportEmpty({ file, services, instances, snat }: DirectorConfig, notes: ImportNotes): void {
  if (services.length + instances.length + snat.length > 0) return;
  for (const { location, text } of notes.getWarnings()) if (location?.file === file) notes.addError(location, text);
  notes.addError({ file, line: 1 }, 'nothing to import: this file has no supported virtual_server or vrrp_instance');
}

function reportMissingLips({ driver, script, tree, services }: DirectorConfig, notes: ImportNotes): void {
  for (const service of services.filter(
    (s) => driver && (script || tree[0]) && modes[s.mode].needsLips && s.lips.length === 0,
  ))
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

/** Counts the health checks and the sorry server of a service. */
function countSafeguards({ realServers, sorry }: VirtualServerConfig): number {
  return realServers.filter(({ checkers }) => checkers[0]).length + (sorry ? 1 : 0);
}

/**
 * Assigns a name to each distinct service. Directors in a cluster usually define the same ones. Otherwise the definition
 * with the most safeguards applies, so that a director without one of them fails the test.
 */
function nameServices(directors: readonly DirectorConfig[], notes: ImportNotes): readonly NamedVirtualServer[] {
  const named = new Map<string, NamedVirtualServer>();
  const counts = new Map<string, number>();
  for (const config of directors.flatMap(({ services }) => services)) {
    const key = describeVirtualServer(config);
    const known = named.get(key);
    if (known) {
      const [used, other] =
        countSafeguards(config) > countSafeguards(known.config) ? [config, known.config] : [known.config, config];
      named.set(key, { ...known, config: used });
      const conflict = describeDifference(used, other);
      const { file, line } = used.location;
      const text = `${key} ${conflict}; using the definition at ${basename(dirname(file))}/${basename(file)}:${line}`;
      if (conflict && !isLocalOnlyService(directors, config)) notes.remark(other.location, text);
      continue;
    }
    const stem = `${config.protocol.replaceAll(/[^a-z]/g, '') || 'service'}${config.port}`;
    const count = (counts.get(stem) ?? 0) + 1;
    counts.set(stem, count);
    named.set(key, { name: count === 1 ? stem : `${stem}-${count}`, config });
  }
  return [...named.values()];
}

/** Returns what differs between a service's definitions on two directors. */
function describeDifference(a: VirtualServerConfig, b: VirtualServerConfig): string | undefined {
  const listServers = ({ realServers }: VirtualServerConfig) =>
    realServers.map((r) => `${r.address.text}:${r.port} ${r.weight} ${r.mode}`).sort();
  for (const key of ['scheduler', 'mode'] as const)
    if (a[key] !== b[key]) return `has ${key} ${b[key]} here and ${a[key]} on another director`;
  if (!isDeepStrictEqual(a.persistence, b.persistence)) return 'has different persistence settings on another director';
  if (isDeepStrictEqual(listServers(a), listServers(b))) return undefined;
  return 'has different real servers, weights or forwarding methods on another director';
}

/** Rejects an instance without VIPs whose address only some of its directors can take over. */
function reportMissingTakeoverScripts(input: Cluster, notes: ImportNotes): void {
  for (const { members } of input.sharedInstances.filter(({ instance }) => instance.vips.length === 0)) {
    const idle = members.filter((member) => listTakeoverPrograms(member, input).length === 0);
    for (const { director, instance } of idle.length < members.length ? idle : [])
      notes.addError(
        instance.location,
        `instance "${instance.name}" has no virtual addresses, and ${director} runs no script when it becomes master; add the notify script of its peer`,
      );
  }
}
