import { describe, expect, it } from 'vitest';
import type { CommandEntry } from '../../../src/app/cli/commands.ts';
import { cliCommands } from '../../../src/app/cli/commands.ts';
import { findCompletionTarget } from '../../../src/app/cli/completion/complete.ts';
import { completeValue } from '../../../src/app/cli/completion/complete-values.ts';
import type { CliCommand } from '../../../src/app/cli/define-command.ts';
import { faultDefinitions } from '../../../src/cluster/faults/definitions.ts';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { fnatLab, proxyPairLab } from '../../support/lab-fixtures.ts';

const completionFor = (...argv: string[]) => findCompletionTarget(argv);
const suggestionsFor = async (...argv: string[]) => {
  const completion = await completionFor(...argv);
  return completion.kind === 'static' ? completion.words.map((w) => w.word) : [];
};

describe('command-line completion', () => {
  it('suggests each command once', async () => {
    expect(await suggestionsFor('')).toEqual(cliCommands.map((v) => v.name));
    expect(await suggestionsFor('report', '')).toEqual(['open', 'merge', 'replay']);
    expect(new Set(await suggestionsFor(''))).toHaveProperty('size', cliCommands.length);
  });

  const listLeaves = (entry: CommandEntry, path: string[]): { path: string[]; load: () => Promise<CliCommand> }[] =>
    'load' in entry
      ? [{ path, load: entry.load }]
      : entry.commands.flatMap((child) => listLeaves(child, [...path, child.name]));
  const leafCommands = cliCommands.flatMap((entry) => listLeaves(entry, [entry.name]));
  it.each(leafCommands)('suggests each declared flag of `lab $path` once', async ({ path, load }) => {
    const command = await load();
    const flags = Object.values(command.flags).map((f) => f.option.long);
    expect(await suggestionsFor(...path, '-')).toEqual([...flags, '--help']);
    for (const flag of flags) {
      const { option, completes } = Object.values(command.flags).find((f) => f.option.long === flag) ?? expect.fail();
      // The value of a flag has a declared kind, has fixed choices, or is free-form.
      if (option.argChoices) expect(await suggestionsFor(...path, flag ?? '', '')).toEqual(option.argChoices);
      else if (option.required)
        expect(await completionFor(...path, flag ?? '', '')).toMatchObject({ source: completes });
      else expect(await suggestionsFor(...path, flag ?? '', '-')).not.toContain(flag);
    }
  });

  it.each([
    [['up', ''], { source: 'lab', positionals: [] }],
    [['exec', 'x', ''], { source: 'node', positionals: ['x'] }],
    [['exec', 'x', 'lb1', '--', 'svc', ''], { source: 'command', positionals: ['x', 'lb1', 'svc'] }],
    [['down', 'x', ''], { source: 'running lab', positionals: ['x'] }],
    [['measure', 'x', '--runs', '3', '--fault', 'ki'], { source: 'fault', positionals: ['x'], prefix: '' }],
    [['measure', 'x', '--fault=ki'], { source: 'fault', positionals: ['x'], prefix: '--fault=' }],
    [['measure', 'x', '--clients', 'one', ''], { source: 'client', positionals: ['x'] }],
    [['test', '-j', '2', 'x', ''], { source: 'lab or running lab', positionals: ['x'] }],
    [['test', '--report', ''], { source: 'folder' }],
  ] as const)('derives the argument kind for %j from the command definition', async (argv, expected) => {
    expect(await completionFor(...argv)).toMatchObject({ kind: 'dynamic', ...expected });
  });

  it('suggests nothing after an unknown command, and no flags inside a node command', async () => {
    expect(await suggestionsFor('nope', '')).toEqual([]);
    expect(await suggestionsFor('report', 'nope', '')).toEqual([]);
    expect(await completionFor('exec', 'x', 'lb1', '-')).toMatchObject({ source: 'command' });
  });
});

describe('completions from a lab', () => {
  const lab = fnatLab();

  it('suggests all applicable fault kinds, and only faults that `lab fault` accepts', () => {
    const kinds = completeValue('fault', lab, '').map((c) => c.word);
    expect(new Set(kinds).size).toBe(kinds.length);
    for (const kind of kinds) {
      const suggestions = completeValue('fault', lab, kind).map((c) => c.word);
      expect(suggestions.length, kind).toBeGreaterThan(0);
      for (const text of suggestions) expect(parseFault(text, lab)).toMatchObject({ ok: true });
    }
    // No path can be suggested, and this lab does not announce its VIPs.
    expect(Object.keys(faultDefinitions).filter((kind) => !kinds.includes(`${kind}:`))).toEqual([
      'crash',
      'write',
      'withdraw',
      'close',
    ]);
    expect(completeValue('fault', lab, 'ki').map((c) => c.word)).toEqual(['kill:']);
    expect(completeValue('fault', lab, 'kill:').map((c) => c.word)).toContain('kill:lb1/keepalived');
  });

  it("suggests capture locations and a node's programs", () => {
    const locations = completeValue('capture-point', lab).map((c) => c.word);
    expect(locations).toEqual(expect.arrayContaining(['lan', 'lb1', 'lb1:eth0']));
    expect(new Set(locations).size).toBe(locations.length);
    expect(completeValue('command', lab, '', ['rs1', 'svc', 'stop']).map((c) => c.word)).toContain('nginx');
    expect(completeValue('command', lab, '', ['rs1']).map((c) => c.word)).toEqual(['svc']);
    expect(completeValue('command', lab, '', ['nope'])).toEqual([]);
  });
});

it('completes services of every kind', () =>
  expect([fnatLab(), proxyPairLab()].flatMap((lab) => completeValue('service', lab)).map(({ word }) => word)).toEqual([
    'web',
    '10.20.0.10:80',
    '10.20.0.10:443',
  ]));
