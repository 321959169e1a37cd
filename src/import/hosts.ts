import { ok } from '../result.ts';
import type { ConfigFileSource } from './files.ts';

const NODE_NAME = /^[a-z][a-z0-9-]{0,11}$/;

/**
 * Maps each host name that is not a valid node name to a replacement: its lower-case form if possible, otherwise lb1,
 * lb2 and so on.
 */
export function nodeNames(hosts: readonly string[], others: readonly string[]): ReadonlyMap<string, string> {
  const taken = new Set([...others, ...hosts.filter((host) => NODE_NAME.test(host))]);
  const called = new Map<string, string>();
  for (const host of hosts) {
    if (NODE_NAME.test(host)) continue;
    const plain = host.toLowerCase();
    const name = NODE_NAME.test(plain) && !taken.has(plain) ? plain : freeNode(taken);
    taken.add(name);
    called.set(host, name);
  }
  return called;
}

/** Returns the first unused name of the form lbN, starting at N = `from`. */
export function freeNode(taken: ReadonlySet<string>, from = 1): string {
  let number = from;
  while (taken.has(`lb${number}`)) number++;
  return `lb${number}`;
}

/** Wraps a file source so that hosts in `@` and `@^` conditionals are renamed. */
export function calling(files: ConfigFileSource, called: ReadonlyMap<string, string>): ConfigFileSource {
  if (called.size === 0) return files;
  // latin1 round-trips arbitrary bytes.
  const names = new Map([...called].map(([host, name]) => [Buffer.from(host).toString('latin1'), name]));
  const renamed = (bytes: Buffer) =>
    bytes.toString('latin1').replace(/^(\s*@\^?)(\S+)/gm, (line, at: string, host: string) => {
      const name = names.get(host);
      return name === undefined ? line : `${at}${name}`;
    });
  return {
    ...files,
    take: (file) => {
      const taken = files.take(file);
      return taken.ok ? ok(Buffer.from(renamed(taken.value), 'latin1')) : taken;
    },
  };
}
