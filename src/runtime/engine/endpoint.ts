import { createHash } from 'node:crypto';
import { constants, existsSync, readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';

/** The address of an engine and, for TLS, the folder with ca.pem, cert.pem and key.pem. */
export interface EngineEndpoint {
  /** Such as unix:///var/run/docker.sock, tcp://HOST:PORT or ssh://USER@HOST; undefined: the default socket. */
  readonly address: string | undefined;
  /** Not set for DOCKER_HOST, where DOCKER_CERT_PATH applies instead. */
  readonly tlsFolder?: string;
}

/** The fields used from a context's meta.json (docker context export). */
interface ContextMetadata {
  readonly Endpoints?: { readonly docker?: { readonly Host?: string } };
}

/**
 * Locates the engine in the same order as the `docker` CLI: DOCKER_HOST, DOCKER_CONTEXT, then the context selected with
 * `docker context use`.
 */
export function resolveEngineEndpoint(env: NodeJS.ProcessEnv): EngineEndpoint {
  if (env['DOCKER_HOST']) return { address: env['DOCKER_HOST'] };
  const folder = env['DOCKER_CONFIG'] || join(homedir(), '.docker');
  const envContext = env['DOCKER_CONTEXT'];
  const name =
    envContext || tryReadJson<{ readonly currentContext?: string }>(join(folder, 'config.json'))?.currentContext;
  if (!name || name === 'default') return { address: undefined };
  const id = createHash('sha256').update(name).digest('hex');
  const address = tryReadJson<ContextMetadata>(join(folder, 'contexts', 'meta', id, 'meta.json'))?.Endpoints?.docker
    ?.Host;
  if (!address)
    throw new Failure('no-context', { name, source: envContext ? 'DOCKER_CONTEXT' : join(folder, 'config.json') });
  const tlsFolder = join(folder, 'contexts', 'tls', id, 'docker');
  return { address, ...(existsSync(tlsFolder) ? { tlsFolder } : {}) };
}

function tryReadJson<T>(file: string): T | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as T;
  } catch {
    return undefined; // missing or malformed
  }
}

/** Returns the name of the group whose members may use an engine's Unix socket. Undefined if that is none or root's. */
export function findSocketGroup(address: string): string | undefined {
  try {
    const { gid, mode } = statSync(address.replace(/^unix:\/\//, ''));
    if (gid === 0 || (mode & constants.S_IWGRP) === 0) return undefined;
    return new RegExp(`^([^:\\n]+):[^:\\n]*:${gid}:`, 'm').exec(readFileSync('/etc/group', 'utf8'))?.[1];
  } catch {
    return undefined;
  }
}
