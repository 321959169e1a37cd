import { posix } from 'node:path';
import type { UserFile } from '../../core/model/node.ts';
import { NODE_SCRIPTS_FOLDER } from '../../core/util/shell.ts';
import { FRR_CONF } from '../../nodes/frr/user-conf.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import type { RawLab } from '../schema/lab.ts';
import type { Resolver } from './resolver.ts';

/** Folders reserved for lvslab and the kernel. */
const RESERVED_FOLDERS: Readonly<Record<string, string>> = {
  '/lab': 'reserved for lvslab files',
  [NODE_SCRIPTS_FOLDER]: 'reserved for lvslab programs',
  '/proc': 'reserved for the kernel',
  '/sys': 'reserved for the kernel',
  '/dev': 'reserved for the kernel',
};
/** The only folder below /dev that may hold the user's files. */
const SHARED_MEMORY_DIR = '/dev/shm/';
/** lvslab's programs in a node (images/node/Dockerfile), excluding kernel-specific ones. */
const PROGRAMS = [
  'nodectl',
  'svc',
  'probe',
  'heartbeat',
  'monitor',
  'dump-checkers',
  'request',
  'ask',
  'udp-server',
  'answer',
  'tcp-reset',
].map((p) => `/usr/local/bin/${p}`);
/** Directories that exist in every node and cannot be replaced by a file. */
const DIRECTORIES = [
  '/',
  '/bin',
  '/boot',
  '/etc',
  '/home',
  '/lib',
  '/lib64',
  '/media',
  '/mnt',
  '/opt',
  '/root',
  '/run',
  '/sbin',
  '/srv',
  '/tmp',
  '/usr',
  '/var',
  '/usr/bin',
  '/usr/lib',
  '/usr/libexec',
  '/usr/local',
  '/usr/local/bin',
  '/usr/local/sbin',
  '/usr/sbin',
  '/usr/share',
  '/var/cache',
  '/var/lib',
  '/var/lock',
  '/var/log',
  '/var/run',
  '/var/tmp',
  '/etc/frr',
  '/etc/iproute2',
  '/etc/keepalived',
  '/etc/mysql',
  '/etc/nginx',
  '/run/frr',
  '/dev/shm',
];
/**
 * Length limits for a path and for one component (path_resolution(7)). The path limit leaves room for the staging
 * folder.
 */
const MAX_BYTES = { path: 4000, name: 255 };

/** Reads a node's custom files and validates their target paths. */
export function resolveFiles(resolver: Resolver, node: string, raw: RawLab['nodes'][string]): Record<string, UserFile> {
  const targets = Object.keys(raw.files ?? {});
  return Object.fromEntries(
    Object.entries(raw.files ?? {}).flatMap(([to, from]): [string, UserFile][] => {
      if (to === FRR_CONF) return []; // the same as `frr`
      const path = ['nodes', node, 'files', to];
      const parentFile = targets.find((other) => to.startsWith(`${other}/`));
      const error =
        validateTargetPath(to) ?? (parentFile === undefined ? undefined : `"${parentFile}" is a file, not a directory`);
      if (error !== undefined) resolver.reportError(path, `invalid path ${JSON.stringify(to)}: ${error}`, 'key');
      const file = resolver.readUserFile(from, path, { mayBeExternal: true });
      return file ? [[to, file]] : [];
    }),
  );
}

/** Returns the reason that an absolute path is not a valid target, or undefined if it is valid. */
function validateTargetPath(path: string): string | undefined {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters
  if (/[\x00-\x1f\x7f]/.test(path)) return 'it contains a control character';
  const normalized = posix.resolve('/', path);
  const reserved = Object.keys(RESERVED_FOLDERS).find(
    (folder) => `${normalized}/`.startsWith(`${folder}/`) && !normalized.startsWith(SHARED_MEMORY_DIR),
  );
  if (reserved !== undefined) return RESERVED_FOLDERS[reserved];
  if (DIRECTORIES.includes(normalized)) return 'it is a directory; append the file name';
  if (normalized !== path)
    return path.endsWith('/') ? 'it ends with a slash, like a directory' : `write it as ${normalized}`;
  if (PROGRAMS.includes(normalized) || Object.values(kernels).some((k) => k.programs.includes(normalized)))
    return 'it would overwrite an lvslab program';
  const hasLongName = normalized.split('/').some((name) => Buffer.byteLength(name) > MAX_BYTES.name);
  return hasLongName || Buffer.byteLength(normalized) > MAX_BYTES.path
    ? `a path is limited to ${MAX_BYTES.path} bytes, and each component to ${MAX_BYTES.name}`
    : undefined;
}
