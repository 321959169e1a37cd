import { posix } from 'node:path';
import { kernels } from '../kernels/index.ts';
import type { UserFile } from '../model/node.ts';
import { SCRIPTS } from '../shell.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';

/** Folders reserved for lvslab and the kernel. */
const KEPT: Readonly<Record<string, string>> = {
  '/lab': 'reserved for lvslab files',
  [SCRIPTS]: 'reserved for lvslab programs',
  '/proc': 'reserved for the kernel',
  '/sys': 'reserved for the kernel',
  '/dev': 'reserved for the kernel',
};
/** The only folder below /dev that may hold the user's files. */
const SHARED = '/dev/shm/';
/** lvslab's programs in a node (images/node/Dockerfile), excluding kernel-specific ones. */
const PROGRAMS = ['nodectl', 'svc', 'probe', 'heartbeat', 'request', 'ask', 'udp-server', 'answer', 'tcp-reset'].map(
  (p) => `/usr/local/bin/${p}`,
);
/** Directories that exist in every node and cannot be replaced by a file. */
const DIRECTORIES = [
  ...['/', '/bin', '/boot', '/etc', '/home', '/lib', '/lib64', '/media', '/mnt', '/opt', '/root', '/run', '/sbin'],
  ...['/srv', '/tmp', '/usr', '/var', '/usr/bin', '/usr/lib', '/usr/libexec', '/usr/local', '/usr/local/bin'],
  ...['/usr/local/sbin', '/usr/sbin', '/usr/share', '/var/cache', '/var/lib', '/var/lock', '/var/log', '/var/run'],
  ...['/var/tmp', '/etc/frr', '/etc/iproute2', '/etc/keepalived', '/etc/mysql', '/etc/nginx', '/run/frr', '/dev/shm'],
];
/**
 * Length limits for a path and for one component (path_resolution(7)). The path limit leaves room for the staging
 * folder.
 */
const LONGEST = { path: 4000, name: 255 };

/** Reads a node's custom files and validates their target paths. */
export function resolveFiles(r: Resolver, node: string, raw: RawLab['nodes'][string]): Record<string, UserFile> {
  const targets = Object.keys(raw.files ?? {});
  return Object.fromEntries(
    Object.entries(raw.files ?? {}).flatMap(([to, from]): [string, UserFile][] => {
      const path = ['nodes', node, 'files', to];
      const above = targets.find((other) => to.startsWith(`${other}/`));
      const wrong = wrongPlace(to) ?? (above === undefined ? undefined : `"${above}" is a file, not a directory`);
      if (wrong !== undefined) r.wrong(path, `invalid path ${JSON.stringify(to)}: ${wrong}`, 'key');
      const file = r.file(from, path);
      return file ? [[to, file]] : [];
    }),
  );
}

/** Returns the reason that an absolute path is not a valid target, or undefined if it is valid. */
function wrongPlace(path: string): string | undefined {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  if (/[\x00-\x1f\x7f]/.test(path)) return 'it contains a control character';
  const plain = posix.resolve('/', path);
  const kept = Object.keys(KEPT).find((folder) => `${plain}/`.startsWith(`${folder}/`) && !plain.startsWith(SHARED));
  if (kept !== undefined) return KEPT[kept];
  if (DIRECTORIES.includes(plain)) return 'it is a directory; append the file name';
  if (plain !== path) return path.endsWith('/') ? 'it ends with a slash, like a directory' : `write it as ${plain}`;
  if (PROGRAMS.includes(plain) || Object.values(kernels).some((k) => k.programs.includes(plain)))
    return 'it would overwrite an lvslab program';
  const long = plain.split('/').some((name) => Buffer.byteLength(name) > LONGEST.name);
  return long || Buffer.byteLength(plain) > LONGEST.path
    ? `a path is limited to ${LONGEST.path} bytes, and each component to ${LONGEST.name}`
    : undefined;
}
