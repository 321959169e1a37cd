import type { DirectorConfig, VirtualServerConfig } from '../import/conf.ts';
import { filesOf } from '../import/files.ts';
import { ImportNotes } from '../import/notes.ts';
import { readDirector } from '../import/read-director.ts';
import { type LoadedConfigFile, readConfFrom } from '../import/reader.ts';
import type { Lab } from '../model/lab.ts';
import { nodeOf } from '../model/lookup.ts';
import type { LabNode, UserFile } from '../model/node.ts';
import type { Service } from '../model/service.ts';

/** The directors' parsed custom configurations and their source files. */
export interface CustomConfigs {
  readonly directors: ReadonlyMap<string, DirectorConfig>;
  readonly files: readonly LoadedConfigFile[];
  /** Keywords that keepalived would not accept. */
  readonly refused: ImportNotes['refused'];
}

/**
 * Parses each director's custom keepalived.conf with its includes, and the configurations of reload faults. `folder` is
 * the lab file's folder. Invalid content is skipped, because keepalived reports it.
 */
export function confsOf(lab: Lab, folder: string): CustomConfigs {
  const files: LoadedConfigFile[] = [];
  const refused: ImportNotes['refused'][number][] = [];
  const read = (node: LabNode, keepalived: UserFile | undefined): DirectorConfig | undefined => {
    const from = filesOf({ ...node, ...(keepalived ? { keepalived } : {}) }, folder);
    const [main] = keepalived ? from.find('/etc/keepalived/keepalived.conf') : [];
    if (!main) return undefined;
    const notes = new ImportNotes();
    // Without a config-id, keepalived uses the host name.
    const conf = readConfFrom(from, main.local, node.name, notes);
    const director = readDirector(conf, { host: node.name, marks: [] }, notes);
    files.push(...conf.files);
    refused.push(...notes.refused);
    return director;
  };
  const directors = lab.nodes.flatMap((node) => {
    const conf = read(node, node.keepalived);
    return conf ? [[node.name, conf] as const] : [];
  });
  for (const step of lab.scenario) if (step.kind === 'fault') read(nodeOf(lab, step.fault.node), step.fault.brings);
  return { directors: new Map(directors), files, refused };
}

/** Returns whether a virtual_server corresponds to a lab service. Firewall-mark services never match. */
export function isOf({ vip, port, protocol, mark }: VirtualServerConfig, service: Service): boolean {
  if (service.entry?.kind === 'mark' || mark !== undefined) return false;
  const listed = service.entry ? 0 : service.port;
  return vip.text === service.vip && port === listed && protocol === service.protocol;
}
