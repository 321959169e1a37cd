import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { contextOf } from '../../scripts/engine.mjs';
import { whereIs } from '../../src/engine/where.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-contexts-'));
const idOf = (name: string) => createHash('sha256').update(name).digest('hex');

function context(name: string, host: string): string {
  const meta = join(folder, 'contexts', 'meta', idOf(name));
  mkdirSync(meta, { recursive: true });
  writeFileSync(join(meta, 'meta.json'), JSON.stringify({ Name: name, Endpoints: { docker: { Host: host } } }));
  return idOf(name);
}

context('far', 'ssh://me@far.example.org');
const keys = join(folder, 'contexts', 'tls', context('safe', 'tcp://10.0.0.9:2376'), 'docker');
mkdirSync(keys, { recursive: true });

describe('engine address', () => {
  const of = (env: Record<string, string>) => whereIs({ DOCKER_CONFIG: folder, ...env });

  it('prefers DOCKER_HOST to any context', () =>
    expect(of({ DOCKER_HOST: 'tcp://10.0.0.1:2375', DOCKER_CONTEXT: 'far' })).toEqual({
      address: 'tcp://10.0.0.1:2375',
    }));

  it('falls back to the default socket', () => {
    expect(of({})).toEqual({ address: undefined });
    expect(of({ DOCKER_CONTEXT: 'default' })).toEqual({ address: undefined });
  });

  it('uses the address and TLS keys of the Docker context', () => {
    expect(of({ DOCKER_CONTEXT: 'far' })).toEqual({ address: 'ssh://me@far.example.org' });
    expect(of({ DOCKER_CONTEXT: 'safe' })).toEqual({ address: 'tcp://10.0.0.9:2376', keys });
    writeFileSync(join(folder, 'config.json'), '{"currentContext":"safe"}');
    expect(of({})).toEqual({ address: 'tcp://10.0.0.9:2376', keys });
    expect(of({ DOCKER_CONTEXT: 'default' })).toEqual({ address: undefined });
  });

  it('rejects an unknown context', () =>
    expect(() => of({ DOCKER_CONTEXT: 'farr' })).toThrow('DOCKER_CONTEXT names the Docker context "farr"'));

  it('is resolved the same way by npm start before it installs an engine', () => {
    writeFileSync(join(folder, 'config.json'), '{"currentContext":"safe"}');
    const named = (env: Record<string, string>) => contextOf({ DOCKER_CONFIG: folder, ...env });
    expect(named({})).toBe('safe');
    expect(named({ DOCKER_CONTEXT: 'far' })).toBe('far');
    expect([named({ DOCKER_CONTEXT: 'default' }), named({ DOCKER_HOST: 'tcp://10.0.0.1:2375' })]).toEqual([
      undefined,
      undefined,
    ]);
  });
});
