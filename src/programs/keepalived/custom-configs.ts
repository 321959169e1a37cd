import type { LabNode, UserFile } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { ImportNotes } from '../common/notes.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import type { VirtualServerConfig } from './config-model.ts';
import { createNodeFileSource } from './file-source.ts';
import { preprocessConfigFrom } from './preprocessor.ts';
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

/** Returns whether a virtual_server corresponds to a lab service. Firewall-mark services never match. */
export function matchesLabService(config: VirtualServerConfig, service: VirtualService): boolean {
  if (service.entry?.kind === 'mark' || config.mark !== undefined) return false;
  // IPVS lists a service for all ports under port 0.
  const tablePort = service.entry ? 0 : service.port;
  return config.vip.text === service.vip && config.port === tablePort && config.protocol === service.protocol;
}
