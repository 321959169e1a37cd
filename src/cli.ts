import { Command, CommanderError, Option } from 'commander';
import type { CliCommand } from './commands/verb.ts';
import { verbs } from './commands/verbs.ts';
import { useSettings } from './config.ts';
import { describeAliasConflict, getAliases } from './deprecations.ts';
import { EXIT, Failure } from './failure.ts';
import { warnDeprecated } from './output/deprecation-warnings.ts';
import { complain, outputLost, print } from './output/print.ts';
import { noAccess } from './own-file.ts';

let exitCode = 0;

function examples(command: Command, lines: readonly string[]): Command {
  return command.addHelpText('after', `\nExamples:\n${lines.map((l) => `  $ ${l}`).join('\n')}`);
}

function register(under: Command, verb: CliCommand): void {
  const command = under.command(verb.name).description(verb.summary).passThroughOptions(verb.passThrough);
  for (const { form, help } of Object.values(verb.arguments)) command.argument(form, help);
  for (const { option, required } of Object.values(verb.flags))
    command.addOption(required ? option.makeOptionMandatory() : option);
  addDeprecatedFlags(command);
  const names = Object.keys(verb.arguments);
  command.action(async (...given: readonly unknown[]) => {
    useSettings();
    exitCode = await verb.run(Object.fromEntries(names.map((name, i) => [name, given[i]])), command.opts());
  });
  if (verb.notes.length > 0) command.addHelpText('after', `\n${verb.notes.join('\n')}`);
  examples(command, verb.examples);
}

/** Accepts the old names of a command's flags without listing them in its help. */
function addDeprecatedFlags(command: Command): void {
  for (const [oldName, newName] of getAliases('flag', [command.name()])) {
    const current = command.options.find((option) => option.long === newName);
    if (!current) continue;
    const alias = new Option(current.flags.replace(newName, oldName)).hideHelp();
    if (current.parseArg) alias.argParser(current.parseArg);
    command.addOption(alias).hook('preAction', () => {
      const value: unknown = command.getOptionValue(alias.attributeName());
      if (value === undefined) return;
      if (command.getOptionValueSource(current.attributeName()) === 'cli')
        command.error(`error: ${describeAliasConflict(oldName, newName)}`);
      warnDeprecated(oldName, newName);
      command.setOptionValue(current.attributeName(), value);
    });
  }
}

function program(): Command {
  const lab = new Command('lab')
    .description(
      'Run real LVS clusters in containers: start them in seconds, verify them with packet captures, and measure failover.',
    )
    .version('0.3.0')
    .enablePositionalOptions()
    .showSuggestionAfterError(true)
    .exitOverride()
    .configureOutput({ writeOut: print, writeErr: complain, outputError: () => undefined });
  examples(lab, [
    'lab up fnat-keepalived',
    'lab exec fnat-keepalived client -- curl 192.168.100.254',
    'lab test fnat-keepalived',
    'lab down fnat-keepalived',
  ]);

  for (const each of verbs) {
    if ('run' in each) register(lab, each);
    else {
      const group = lab.command(each.name).description(each.summary);
      for (const verb of each.verbs) register(group, verb);
    }
  }
  return lab;
}

/** Runs `lab` with these arguments. Returns the exit code. */
export async function main(argv: readonly string[]): Promise<number> {
  const lab = program();
  try {
    await lab.parseAsync(argv as string[], { from: 'user' });
    return exitCode || (outputLost() ? EXIT.environment : EXIT.ok);
  } catch (error) {
    return report(error);
  }
}

function report(error: unknown): number {
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return 0;
    if (error.code === 'commander.help') return 2;
    complain(
      `${error.message.replace(/^error: /, 'lab: ')}\nRun \`lab --help\` for a list of commands, or \`lab COMMAND --help\` for usage`,
    );
    return 2;
  }
  const failure = error instanceof Failure ? error : noAccess(error as NodeJS.ErrnoException);
  if (failure) {
    complain(`lab: ${failure.message}${failure.hint === undefined ? '' : `\n     ${failure.hint}`}`);
    return failure.exitCode;
  }
  const { message, stack } = error as Error;
  complain(`lab: internal error: ${message ?? String(error)}`);
  if (process.env['LAB_DEBUG'] && stack) complain(stack);
  else complain('     please report this bug; set LAB_DEBUG=1 to see the stack trace');
  return 3;
}
