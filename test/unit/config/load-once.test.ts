import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { readLabFileOnce, withUnchangedFiles } from '../../../src/config/load-once.ts';

let folder = '';

function writeLabFile(clientAddress: string): void {
  const nodes = `{ c: { kind: client, lan: ${clientAddress} }, lb: { kind: director, lan: 10.0.0.2 } }`;
  writeFileSync(join(folder, 'lab.yaml'), `lab: once\nsegments: { lan: 10.0.0.0/24 }\nnodes: ${nodes}\n`);
}

function load(options: Parameters<typeof readLabFileOnce>[1] = {}) {
  const result = readLabFileOnce(join(folder, 'lab.yaml'), options);
  if (!result.ok) throw new Error(result.error[0]?.message);
  return result.value.lab;
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'lvslab-once-'));
  writeLabFile('10.0.0.1');
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

describe('readLabFileOnce', () => {
  it('reuses a lab only while the files are said to be unchanged', async () => {
    await withUnchangedFiles(() => expect(load()).toBe(load({ name: 'once' })));
    expect(load()).not.toBe(load());
  });

  it('reads a lab file again that was rewritten', () =>
    withUnchangedFiles(() => {
      load();
      writeLabFile('10.0.0.9');
      expect(load().nodes[0]?.interfaces[0]?.addresses[0]?.address).toBe('10.0.0.9');
    }));

  it('reads it again under another name', () =>
    withUnchangedFiles(() => {
      expect([load(), load({ name: 'other' }), load()].map(({ name }) => name)).toEqual(['once', 'other', 'once']);
    }));

  it('reads it again with another option or variable', () =>
    withUnchangedFiles(() => {
      const first = load();
      const second = load({ allowOutside: true });
      vi.stubEnv('LAB_KEEPALIVED', '2.2.8');
      expect(new Set([first, second, load({ allowOutside: true })]).size).toBe(3);
    }));
});
