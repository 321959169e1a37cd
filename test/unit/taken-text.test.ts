import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { adviceOn } from '../../src/advice/advise.ts';
import { readLabFile } from '../../src/lab/read.ts';
import { kernelNeeds } from '../../src/layout/kernel-needs.ts';
import { partOf } from '../../src/layout/part-of.ts';
import { matches } from '../../src/matches.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-text-'));

/** Builds a lab file that references `./text` once. */
const lab = (director: string, more = '') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2${director} }
  rs: { kind: realserver, lan: 10.0.0.3 }
services: { web: { vip: 10.0.0.100, port: 80, mode: nat, reals: { rs: 1 } } }
${more}`;

describe('a large file referenced by a lab is processed quickly', () => {
  it.each([
    ['a setup script', '\t\n', lab(', setup: ./text')],
    ['a setup script', 'iptables POSTROUTING ', lab(', setup: ./text')],
    ['a keepalived.conf', '\t\n', lab(', keepalived: ./text')],
    ['a document', '.', lab('', 'scenario: [{ check: { output: { on: lb, command: "true", file: ./text } } }]\n')],
  ])('as %s of %j', (_place, text, file) => {
    writeFileSync(join(folder, 'text'), `${text.repeat((256 * 1024) / text.length)}a`);
    writeFileSync(join(folder, 'lab.yaml'), file);
    const before = process.cpuUsage().user;
    const read = readLabFile(join(folder, 'lab.yaml'));
    if (!read.ok) throw new Error('the lab file is invalid');
    adviceOn(read.value);
    for (const node of read.value.lab.nodes) {
      kernelNeeds(read.value.lab, node);
      partOf(read.value.lab, node);
    }
    // CPU time in microseconds. A quadratic algorithm would take minutes.
    expect(process.cpuUsage().user - before).toBeLessThan(5_000_000);
  });
});

describe('matching command output', () => {
  it('applies the regular expression line by line', () => {
    expect(matches('^b$', 'a\nb\n')).toEqual({ ok: true, value: true });
    expect(matches('^b$', 'ab')).toEqual({ ok: true, value: false });
  });
  it('times out on catastrophic backtracking', () =>
    expect(matches('^(a+)+$', `${'a'.repeat(50)}!`)).toMatchObject({
      ok: false,
      error: expect.stringContaining('takes more than 2 s; write it without a repetition in a repetition'),
    }));
});
