import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { DPVS_PROGRAMS } from '../../src/programs/dpvs/build.ts';

/** Points LAB_DPVS at a folder of stub programs and uses an empty cache for the enclosing test suite. */
export function useFakeDpvsBuild(): void {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-dpvs-'));
  const originalEnv = { LAB_DPVS: process.env['LAB_DPVS'], XDG_CACHE_HOME: process.env['XDG_CACHE_HOME'] };
  beforeAll(() => {
    process.env['LAB_DPVS'] = join(folder, 'bin');
    process.env['XDG_CACHE_HOME'] = join(folder, 'cache');
    mkdirSync(join(folder, 'bin'));
    for (const program of DPVS_PROGRAMS) writeFileSync(join(folder, 'bin', program), program);
  });
  afterAll(() => {
    for (const [name, value] of Object.entries(originalEnv))
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    rmSync(folder, { recursive: true });
  });
}
