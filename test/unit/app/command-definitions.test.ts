import { describe, expect, it } from 'vitest';
import { cliCommands } from '../../../src/app/cli/commands.ts';

const ALL_COMMANDS = await Promise.all(
  cliCommands
    .flatMap((entry) => ('load' in entry ? [entry] : entry.commands))
    .map(async (entry) => ({ ...entry, ...('load' in entry ? await entry.load() : expect.fail('nested group')) })),
);

describe.each(ALL_COMMANDS)('command $name', (command) => {
  it('declares each flag under its parsed option name', () => {
    const flags = Object.entries(command.flags);
    expect(flags.map(([name]) => name)).toEqual(flags.map(([, { option }]) => option.attributeName()));
  });

  it('has well-formed arguments, with optional ones last', () => {
    const forms = Object.values(command.arguments).map((a) => a.syntax);
    for (const form of forms) expect(form).toMatch(/^(<[a-z]+(\.\.\.)?>|\[[a-z]+(\.\.\.)?\])$/);
    expect(forms.slice(0, -1).filter((form) => form.includes('...'))).toEqual([]);
    expect(forms.map((form) => form.startsWith('['))).toEqual(forms.map((form) => form.startsWith('[')).sort());
  });

  it('has a summary, help for every argument and flag, and matching examples', () => {
    const help = [command.summary, ...Object.values(command.arguments).map((a) => a.help)];
    for (const text of [...help, ...Object.values(command.flags).map((f) => f.option.description)])
      expect(text).not.toBe('');
    expect(command.examples.length).toBeGreaterThan(0);
    for (const example of command.examples)
      expect(example).toMatch(new RegExp(`^lab (images |report |completion )?${command.name}\\b`));
  });
});
