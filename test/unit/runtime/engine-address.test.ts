import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { getDockerContext } from '../../../scripts/engine.mjs';
import { resolveEngineEndpoint } from '../../../src/runtime/engine/endpoint.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-contexts-'));
const contextId = (name: string) => createHash('sha256').update(name).digest('hex');

function writeContext(name: string, host: string): string {
  const meta = join(folder, 'contexts', 'meta', contextId(name));
  mkdirSync(meta, { recursive: true });
  writeFileSync(join(meta, 'meta.json'), JSON.stringify({ Name: name, Endpoints: { docker: { Host: host } } }));
  return contextId(name);
}

writeContext('far', 'ssh://me@far.example.org');
const keys = join(folder, 'contexts', 'tls', writeContext('safe', 'tcp://10.0.0.9:2376'), 'docker');
mkdirSync(keys, { recursive: true });

describe('engine address', () => {
  const resolveWith = (env: Record<string, string>) => resolveEngineEndpoint({ DOCKER_CONFIG: folder, ...env });

  it('prefers DOCKER_HOST to any context', () =>
    expect(resolveWith({ DOCKER_HOST: 'tcp://10.0.0.1:2375', DOCKER_CONTEXT: 'far' })).toEqual({
      address: 'tcp://10.0.0.1:2375',
    }));

  it('falls back to the default socket', () => {
    expect(resolveWith({})).toEqual({ address: undefined });
    expect(resolveWith({ DOCKER_CONTEXT: 'default' })).toEqual({ address: undefined });
  });

  it('uses the address and TLS keys of the Docker context', () => {
    expect(resolveWith({ DOCKER_CONTEXT: 'far' })).toEqual({ address: 'ssh://me@far.example.org' });
    expect(resolveWith({ DOCKER_CONTEXT: 'safe' })).toEqual({ address: 'tcp://10.0.0.9:2376', tlsFolder: keys });
    writeFileSync(join(folder, 'config.json'), '{"currentContext":"safe"}');
    expect(resolveWith({})).toEqual({ address: 'tcp://10.0.0.9:2376', tlsFolder: keys });
    expect(resolveWith({ DOCKER_CONTEXT: 'default' })).toEqual({ address: undefined });
  });

  it('rejects an unknown context', () =>
    expect(() => resolveWith({ DOCKER_CONTEXT: 'farr' })).toThrow('Docker context "farr" (set in DOCKER_CONTEXT)'));

  it('is resolved the same way by npm start before it installs an engine', () => {
    writeFileSync(join(folder, 'config.json'), '{"currentContext":"safe"}');
    const contextName = (env: Record<string, string>) => getDockerContext({ DOCKER_CONFIG: folder, ...env });
    expect(contextName({})).toBe('safe');
    expect(contextName({ DOCKER_CONTEXT: 'far' })).toBe('far');
    expect([contextName({ DOCKER_CONTEXT: 'default' }), contextName({ DOCKER_HOST: 'tcp://10.0.0.1:2375' })]).toEqual([
      undefined,
      undefined,
    ]);
  });
});
