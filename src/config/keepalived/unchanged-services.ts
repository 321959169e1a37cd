import type { LabNode } from '../../core/model/node.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { createNodeFileSource, KEEPALIVED_CONF_DIR } from './files.ts';
import { ImportNotes } from './notes.ts';
import { preprocessConfigFrom } from './preprocessor.ts';
import { readDirectorConfig } from './read-director.ts';

/**
 * Returns a predicate that tests whether a service is the same in two versions of a keepalived.conf. Services are
 * identified as in `ipvsadm -Sn` (`-t 10.0.0.100:80`). Firewall marks cannot be resolved, so an fwmark service counts
 * as unchanged only if the texts are identical.
 */
export function createUnchangedServiceFilter(
  node: LabNode,
  before: string,
  after: string,
): (service: string) => boolean {
  if (before === after) return () => true;
  const oldServices = serializeServices(node, before);
  const newServices = serializeServices(node, after);
  return (service) => {
    const key = service.split(' ')[1] ?? '';
    return oldServices.has(key) && oldServices.get(key) === newServices.get(key);
  };
}

/** Serializes the service definitions in a configuration, keyed by address and port. */
function serializeServices(node: LabNode, text: string): ReadonlyMap<string, string> {
  const keepalived = { path: 'keepalived.conf', base64: Buffer.from(text).toString('base64'), mode: 0o644 };
  const notes = new ImportNotes();
  const conf = preprocessConfigFrom(
    createNodeFileSource({ keepalived, files: node.files }, KEEPALIVED_CONF_DIR),
    'keepalived.conf',
    node.name,
    notes,
  );
  const serialized = new Map<string, string>();
  for (const service of readDirectorConfig(conf, { host: node.name, marks: [] }, notes).services) {
    const key = formatEndpoint(service.vip.text, service.port);
    serialized.set(key, (serialized.get(key) ?? '') + JSON.stringify(service, omitLocations));
  }
  return serialized;
}

/** A JSON.stringify replacer that drops source locations. */
function omitLocations(key: string, value: unknown): unknown {
  if (key === 'location' || key === 'endLine') return undefined;
  return typeof value === 'bigint' ? String(value) : value;
}
