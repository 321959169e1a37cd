import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { listStepFaults } from '../../core/model/step.ts';
import type { DirectorConfig, VirtualServerConfig } from './config-model.ts';
import { createNodeFileSource } from './files.ts';
import { ImportNotes } from './notes.ts';
import { type LoadedConfigFile, preprocessConfigFrom } from './preprocessor.ts';
import { readDirectorConfig } from './read-director.ts';

/** The directors' parsed custom configurations and their source files. */
export interface CustomConfigs {
  readonly directors: ReadonlyMap<string, DirectorConfig>;
  readonly files: readonly LoadedConfigFile[];
  /** Keywords that keepalived would not accept. */
  readonly rejectedKeywords: ImportNotes['rejectedKeywords'];
}

/**
 * Parses each director's custom keepalived.conf with its includes, and the files that `reload` faults install.
 * `folder` is the lab file's folder. Invalid content is skipped, because keepalived reports it.
 */
export function readCustomConfigs(lab: Pick<Lab, 'nodes' | 'scenario'>, folder: string): CustomConfigs {
  const files: LoadedConfigFile[] = [];
  const rejectedKeywords: ImportNotes['rejectedKeywords'][number][] = [];
  const read = (node: LabNode, keepalived: UserFile | undefined): DirectorConfig | undefined => {
    const nodeFiles = createNodeFileSource({ ...node, ...(keepalived ? { keepalived } : {}) }, folder);
    const [main] = keepalived ? nodeFiles.find('/etc/keepalived/keepalived.conf') : [];
    if (!main) return undefined;
    const notes = new ImportNotes();
    // Without a config-id, keepalived uses the host name.
    const { configId: host = node.name, environment } = node;
    const conf = preprocessConfigFrom(nodeFiles, main.localPath, { host, environment }, notes);
    const director = readDirectorConfig(conf, { host, marks: [] }, notes);
    files.push(...conf.files);
    rejectedKeywords.push(...notes.rejectedKeywords);
    return director;
  };
  const directors = lab.nodes.flatMap((node) => {
    const conf = read(node, node.keepalived);
    return conf ? [[node.name, conf] as const] : [];
  });
  for (const { node, configFile } of lab.scenario.flatMap(listStepFaults)) read(getNode(lab, node), configFile);
  return { directors: new Map(directors), files, rejectedKeywords };
}

/** Returns whether a virtual_server corresponds to a lab service. Firewall-mark services never match. */
export function matchesLabService(
  { vip, port, protocol, mark }: VirtualServerConfig,
  service: VirtualService,
): boolean {
  if (service.entry?.kind === 'mark' || mark !== undefined) return false;
  // IPVS lists a service for all ports under port 0.
  const tablePort = service.entry ? 0 : service.port;
  return vip.text === service.vip && port === tablePort && protocol === service.protocol;
}
