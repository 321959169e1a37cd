import { ok } from '../../core/errors/result.ts';
import type { ConfigFileSource } from './files.ts';

const NODE_NAME = /^[a-z][a-z0-9-]{0,11}$/;

/**
 * Maps each host name that is not a valid node name to a replacement: its lower-case form if possible, otherwise lb1,
 * lb2 and so on.
 */
export function mapHostsToNodeNames(
  hosts: readonly string[],
  reservedNames: readonly string[],
): ReadonlyMap<string, string> {
  const taken = new Set([...reservedNames, ...hosts.filter((host) => NODE_NAME.test(host))]);
  const renames = new Map<string, string>();
  for (const host of hosts) {
    if (NODE_NAME.test(host)) continue;
    const lowerCase = host.toLowerCase();
    const name = NODE_NAME.test(lowerCase) && !taken.has(lowerCase) ? lowerCase : findFreeDirectorName(taken);
    taken.add(name);
    renames.set(host, name);
  }
  return renames;
}

/** Returns the first unused name of the form lbN, starting at N = `from`. */
export function findFreeDirectorName(taken: ReadonlySet<string>, from = 1): string {
  let number = from;
  while (taken.has(`lb${number}`)) number++;
  return `lb${number}`;
}

/** Wraps a file source so that hosts in `@` and `@^` conditionals are renamed. */
export function withRenamedHosts(files: ConfigFileSource, renames: ReadonlyMap<string, string>): ConfigFileSource {
  if (renames.size === 0) return files;
  // latin1 round-trips arbitrary bytes.
  const names = new Map([...renames].map(([host, name]) => [Buffer.from(host).toString('latin1'), name]));
  const renameHosts = (bytes: Buffer) =>
    bytes.toString('latin1').replace(/^(\s*@\^?)(\S+)/gm, (line, prefix: string, host: string) => {
      const name = names.get(host);
      return name === undefined ? line : `${prefix}${name}`;
    });
  return {
    ...files,
    read: (file) => {
      const result = files.read(file);
      return result.ok ? ok(Buffer.from(renameHosts(result.value), 'latin1')) : result;
    },
  };
}
