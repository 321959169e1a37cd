import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { KEEPALIVED, listStepFaults } from '../../core/model/step.ts';
import { isDerivedConfig } from '../common/line-markers.ts';
import { ImportNotes } from '../common/notes.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import type { DirectorConfig, VirtualServerConfig } from './config-model.ts';
import { createNodeFileSource } from './file-source.ts';
import { type LoadedConfigFile, preprocessConfigFrom } from './preprocessor.ts';
import { readDirectorConfig } from './read-director.ts';
import type { FirewallMark } from './read-endpoints.ts';

/** Reads a node's keepalived.conf, following includes into its `files`. `folder` is the base of their local paths. */
export function readNodeConfig(
  node: Pick<LabNode, 'name' | 'files' | 'configId' | 'environment'> & { readonly keepalived: UserFile },
  folder: string,
  marks: readonly FirewallMark[],
  notes = new ImportNotes(),
) {
  // Without a config-id, keepalived uses the host name.
  const { configId: host = node.name, environment } = node;
  const files = createNodeFileSource(node, folder);
  const { localPath = '' } = files.find(KEEPALIVED_CONF)[0] ?? {};
  const conf = preprocessConfigFrom(files, localPath, { host, environment }, notes);
  return { conf, config: readDirectorConfig(conf, { host, marks }, notes) };
}

/**
 * Parses each director's custom keepalived.conf with its includes, and the files that `reload` faults install.
 * `folder` is the lab file's folder. Invalid content is skipped, because keepalived reports it.
 */
export function readCustomConfigs(lab: Pick<Lab, 'nodes' | 'scenario'>, folder: string) {
  const files: LoadedConfigFile[] = [];
  const notes = new ImportNotes();
  const read = (node: LabNode, keepalived: UserFile) => {
    const { conf, config } = readNodeConfig({ ...node, keepalived }, folder, [], notes);
    // The locations in a derived file refer to its original.
    files.push(...conf.files.filter(({ bytes }) => !isDerivedConfig(bytes.toString())));
    return config;
  };
  const directors = new Map<string, DirectorConfig>();
  for (const node of lab.nodes) if (node.keepalived) directors.set(node.name, read(node, node.keepalived));
  for (const { node: name, program, configFile, includedFiles } of lab.scenario.flatMap(listStepFaults)) {
    const node = getNode(lab, name);
    if (configFile && program === KEEPALIVED) read({ ...node, files: { ...node.files, ...includedFiles } }, configFile);
  }
  return { directors, files, rejectedKeywords: notes.rejectedKeywords };
}

/** Returns whether a virtual_server corresponds to a lab service. Firewall-mark services never match. */
export function matchesLabService(config: VirtualServerConfig, service: VirtualService): boolean {
  if (service.entry?.kind === 'mark' || config.mark !== undefined) return false;
  // IPVS lists a service for all ports under port 0.
  const tablePort = service.entry ? 0 : service.port;
  return config.vip.text === service.vip && config.port === tablePort && config.protocol === service.protocol;
}
