import { describe, expect, it } from 'vitest';
import { wantedAt } from '../../src/commands/complete-line.ts';
import { commandOf, faultsOf, placesOf } from '../../src/commands/complete-things.ts';
import type { CliCommand } from '../../src/commands/verb.ts';
import { verbs } from '../../src/commands/verbs.ts';
import { faults } from '../../src/faults/index.ts';
import { parseFault } from '../../src/faults/parse.ts';
import { fnatLab } from './lab.ts';

const wanted = (...words: string[]) => wantedAt(words, verbs);
const words = (...typed: string[]) => {
  const found = wanted(...typed);
  return found.kind === 'words' ? found.words.map((w) => w.word) : [];
};

describe('command-line completion', () => {
  it('suggests each command once', () => {
    expect(words('')).toEqual(verbs.map((v) => v.name));
    expect(words('report', '')).toEqual(['merge', 'open']);
    expect(new Set(words(''))).toHaveProperty('size', verbs.length);
  });

  const all: readonly { readonly path: string[]; readonly verb: CliCommand }[] = verbs.flatMap((each) =>
    'run' in each
      ? [{ path: [each.name], verb: each }]
      : each.verbs.map((verb) => ({ path: [each.name, verb.name], verb })),
  );
  it.each(all)('suggests each declared flag of `lab $path` once', ({ path, verb }) => {
    const flags = Object.values(verb.flags).map((f) => f.option.long);
    expect(words(...path, '-')).toEqual([...flags, '--help']);
    for (const flag of flags) {
      const { option, completes } = Object.values(verb.flags).find((f) => f.option.long === flag) ?? expect.fail();
      // The value of a flag has a declared kind, has fixed choices, or is free-form.
      if (option.argChoices) expect(words(...path, flag ?? '', '')).toEqual(option.argChoices);
      else if (option.required) expect(wanted(...path, flag ?? '', '')).toMatchObject({ thing: completes });
      else expect(words(...path, flag ?? '', '-')).not.toContain(flag);
    }
  });

  it.each([
    [['up', ''], { thing: 'lab', given: [] }],
    [['exec', 'x', ''], { thing: 'node', given: ['x'] }],
    [['exec', 'x', 'lb1', '--', 'svc', ''], { thing: 'command', given: ['x', 'lb1', 'svc'] }],
    [['down', 'x', ''], { thing: 'running lab', given: ['x'] }],
    [['measure', 'x', '--runs', '3', '--fault', 'ki'], { thing: 'fault', given: ['x'], before: '' }],
    [['measure', 'x', '--fault=ki'], { thing: 'fault', given: ['x'], before: '--fault=' }],
    [['measure', 'x', '--clients', 'one', ''], { thing: 'client', given: ['x'] }],
    [['test', '-j', '2', 'x', ''], { thing: 'lab or running lab', given: ['x'] }],
    [['test', '--report', ''], { thing: 'folder' }],
  ] as const)('derives the argument kind for %j from the command definition', (typed, expected) => {
    expect(wanted(...typed)).toMatchObject({ kind: 'thing', ...expected });
  });

  it('suggests nothing after an unknown command, and no flags inside a node command', () => {
    expect(words('nope', '')).toEqual([]);
    expect(words('report', 'nope', '')).toEqual([]);
    expect(wanted('exec', 'x', 'lb1', '-')).toMatchObject({ thing: 'command' });
  });
});

describe('completions from a lab', () => {
  const lab = fnatLab();

  it('suggests all applicable fault kinds, and only faults that `lab fault` accepts', () => {
    const kinds = faultsOf(lab, '').map((c) => c.word);
    expect(new Set(kinds).size).toBe(kinds.length);
    for (const kind of kinds) {
      const each = faultsOf(lab, kind).map((c) => c.word);
      expect(each.length, kind).toBeGreaterThan(0);
      for (const text of each) expect(parseFault(text, lab)).toMatchObject({ ok: true });
    }
    // This lab does not announce its VIPs.
    expect(Object.keys(faults).filter((kind) => !kinds.includes(`${kind}:`))).toEqual(['withdraw']);
    expect(faultsOf(lab, 'ki').map((c) => c.word)).toEqual(['kill:']);
    expect(faultsOf(lab, 'kill:').map((c) => c.word)).toContain('kill:lb1/keepalived');
  });

  it("suggests capture locations and a node's programs", () => {
    const places = placesOf(lab).map((c) => c.word);
    expect(places).toEqual(expect.arrayContaining(['lan', 'lb1', 'lb1:eth0']));
    expect(new Set(places).size).toBe(places.length);
    expect(commandOf(lab, 'rs1', ['svc', 'stop']).map((c) => c.word)).toContain('nginx');
    expect(commandOf(lab, 'rs1', []).map((c) => c.word)).toEqual(['svc']);
    expect(commandOf(lab, 'nope', [])).toEqual([]);
  });
});
