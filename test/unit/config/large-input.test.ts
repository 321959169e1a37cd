import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { getKernelRequirements } from '../../../src/cluster/provision/kernel-requirements.ts';
import { lintLab } from '../../../src/config/lint/lint.ts';
import { readLabFile } from '../../../src/config/read.ts';
import { matchWithTimeout } from '../../../src/core/text/patterns.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-text-'));

/** Builds a lab file that references `./text` once. */
const labYaml = (directorKeys: string, extraYaml = '') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2${directorKeys} }
  rs: { kind: realserver, lan: 10.0.0.3 }
services: { web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs: 1 } } }
${extraYaml}`;

// These inputs would make a careless regular expression backtrack. bench/validation.mjs reports how long they take.
describe('a large file referenced by a lab', () => {
  it.each([
    ['a setup script', '\t\n', labYaml(', setup: ./text')],
    ['a setup script', 'iptables POSTROUTING ', labYaml(', setup: ./text')],
    ['a keepalived.conf', '\t\n', labYaml(', keepalived: ./text')],
    ['a document', '.', labYaml('', 'scenario: [{ check: { output: { on: lb, command: "true", file: ./text } } }]\n')],
  ])('is accepted as %s of %j', (_label, text, file) => {
    writeFileSync(join(folder, 'text'), `${text.repeat((256 * 1024) / text.length)}a`);
    writeFileSync(join(folder, 'lab.yaml'), file);
    const parsed = readLabFile(join(folder, 'lab.yaml'));
    if (!parsed.ok) throw new Error('the lab file is invalid');
    lintLab(parsed.value);
    for (const node of parsed.value.lab.nodes) {
      expect(() => getKernelRequirements(parsed.value.lab, node)).not.toThrow();
      expect(() => buildNodeConfig(parsed.value.lab, node)).not.toThrow();
    }
  });

  it('is accepted up to 1 MiB and rejected above that', () => {
    writeFileSync(join(folder, 'lab.yaml'), labYaml(', setup: ./text'));
    const readWithScriptOf = (bytes: number) => {
      writeFileSync(join(folder, 'text'), '#'.repeat(bytes));
      return readLabFile(join(folder, 'lab.yaml'));
    };
    expect(readWithScriptOf(1024 * 1024).ok).toBe(true);
    expect(readWithScriptOf(1024 * 1024 + 1)).toMatchObject({
      ok: false,
      error: [{ message: expect.stringContaining('1 MB') }],
    });
  });
});

describe('matching command output', () => {
  it('applies the regular expression line by line', () => {
    expect(matchWithTimeout('^b$', 'a\nb\n')).toEqual({ ok: true, value: true });
    expect(matchWithTimeout('^b$', 'ab')).toEqual({ ok: true, value: false });
  });
  it('times out on catastrophic backtracking', () =>
    expect(matchWithTimeout('^(a+)+$', `${'a'.repeat(50)}!`)).toMatchObject({
      ok: false,
      error: expect.stringContaining('took more than 2 s; rewrite it without nested quantifiers'),
    }));
});
