import type { LabNode } from '../model/node.ts';
import { endpoint } from '../net/cidr.ts';
import { filesOf, HOME_OF_CONF } from './files.ts';
import { ImportNotes } from './notes.ts';
import { readDirector } from './read-director.ts';
import { readConfFrom } from './reader.ts';

/**
 * Returns a predicate that tests whether a service is the same in two versions of a keepalived.conf. Services are
 * identified as in `ipvsadm -Sn` (`-t 10.0.0.100:80`). Firewall marks cannot be resolved, so an fwmark service counts
 * as unchanged only if the texts are identical.
 */
export function sparedBy(node: LabNode, before: string, after: string): (service: string) => boolean {
  if (before === after) return () => true;
  const [then, now] = [saidIn(node, before), saidIn(node, after)];
  return (service) => {
    const at = service.split(' ')[1] ?? '';
    return then.has(at) && then.get(at) === now.get(at);
  };
}

/** Serializes the service definitions in a configuration, keyed by address and port. */
function saidIn(node: LabNode, text: string): ReadonlyMap<string, string> {
  const keepalived = { path: 'keepalived.conf', base64: Buffer.from(text).toString('base64'), mode: 0o644 };
  const notes = new ImportNotes();
  const conf = readConfFrom(
    filesOf({ keepalived, files: node.files }, HOME_OF_CONF),
    'keepalived.conf',
    node.name,
    notes,
  );
  const said = new Map<string, string>();
  for (const service of readDirector(conf, { host: node.name, marks: [] }, notes).services) {
    const at = endpoint(service.vip.text, service.port);
    said.set(at, (said.get(at) ?? '') + JSON.stringify(service, withoutPlaces));
  }
  return said;
}

/** A JSON.stringify replacer that drops source locations. */
function withoutPlaces(key: string, value: unknown): unknown {
  if (key === 'location' || key === 'endLine') return undefined;
  return typeof value === 'bigint' ? String(value) : value;
}
