import { describe, expect, it } from 'vitest';
import type { CliCommand } from '../../src/commands/verb.ts';
import { verbs } from '../../src/commands/verbs.ts';

const ALL: readonly CliCommand[] = verbs.flatMap((each) => ('run' in each ? [each] : each.verbs));

describe.each(ALL)('command $name', (verb) => {
  it('declares each flag under its parsed option name', () => {
    const flags = Object.entries(verb.flags);
    expect(flags.map(([name]) => name)).toEqual(flags.map(([, { option }]) => option.attributeName()));
  });

  it('has well-formed arguments, with optional ones last', () => {
    const forms = Object.values(verb.arguments).map((a) => a.form);
    for (const form of forms) expect(form).toMatch(/^(<[a-z]+(\.\.\.)?>|\[[a-z]+(\.\.\.)?\])$/);
    expect(forms.slice(0, -1).filter((form) => form.includes('...'))).toEqual([]);
    expect(forms.map((form) => form.startsWith('['))).toEqual(forms.map((form) => form.startsWith('[')).sort());
  });

  it('has a summary, help for every argument and flag, and matching examples', () => {
    const help = [verb.summary, ...Object.values(verb.arguments).map((a) => a.help)];
    for (const text of [...help, ...Object.values(verb.flags).map((f) => f.option.description)])
      expect(text).not.toBe('');
    expect(verb.examples.length).toBeGreaterThan(0);
    for (const example of verb.examples)
      expect(example).toMatch(new RegExp(`^lab (images |report |config |completion )?${verb.name}\\b`));
  });
});
