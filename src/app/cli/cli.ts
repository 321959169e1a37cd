import { Command, CommanderError, Option } from 'commander';
import packageJson from '../../../package.json' with { type: 'json' };
import { describeAliasConflict, getAliases } from '../../core/deprecations.ts';
import { EXIT_CODES, Failure } from '../../core/errors/failure.ts';
import { toFileAccessFailure } from '../../core/util/safe-files.ts';
import { warnDeprecated } from '../../report/terminal/deprecation-warnings.ts';
import { hasOutputFailed, print, printError } from '../../report/terminal/print.ts';
import { cliCommands } from './commands.ts';
import type { CliCommand } from './define-command.ts';
import { applyUserSettings } from './user-settings.ts';

let exitCode = 0;

function addExamples(command: Command, lines: readonly string[]): Command {
  return command.addHelpText('after', `\nExamples:\n${lines.map((l) => `  $ ${l}`).join('\n')}`);
}

function registerCommand(parent: Command, definition: CliCommand): void {
  const command = parent
    .command(definition.name)
    .description(definition.summary)
    .passThroughOptions(definition.passThrough);
  for (const { syntax, help } of Object.values(definition.arguments)) command.argument(syntax, help);
  for (const { option, required } of Object.values(definition.flags))
    command.addOption(required ? option.makeOptionMandatory() : option);
  addDeprecatedFlags(command);
  const names = Object.keys(definition.arguments);
  command.action(async (...args: readonly unknown[]) => {
    applyUserSettings();
    exitCode = await definition.run(Object.fromEntries(names.map((name, i) => [name, args[i]])), command.opts());
  });
  if (definition.notes.length > 0) command.addHelpText('after', `\n${definition.notes.join('\n')}`);
  addExamples(command, definition.examples);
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

function createProgram(): Command {
  const lab = new Command('lab')
    .description(
      'Run real LVS clusters in containers: start them in seconds, verify them with packet captures, and measure failover.',
    )
    .version(packageJson.version)
    .enablePositionalOptions()
    .showSuggestionAfterError(true)
    .exitOverride()
    .configureOutput({ writeOut: print, writeErr: printError, outputError: () => undefined });
  addExamples(lab, [
    'lab up fnat-keepalived',
    'lab exec fnat-keepalived client -- curl 192.168.100.254',
    'lab test fnat-keepalived',
    'lab down fnat-keepalived',
  ]);

  for (const entry of cliCommands) {
    if ('run' in entry) registerCommand(lab, entry);
    else {
      const group = lab.command(entry.name).description(entry.summary);
      for (const definition of entry.commands) registerCommand(group, definition);
    }
  }
  return lab;
}

/** Runs `lab` with these arguments. Returns the exit code. */
export async function main(argv: readonly string[]): Promise<number> {
  const lab = createProgram();
  try {
    await lab.parseAsync(argv as string[], { from: 'user' });
    return exitCode || (hasOutputFailed() ? EXIT_CODES.environment : EXIT_CODES.ok);
  } catch (error) {
    return reportError(error);
  }
}

function reportError(error: unknown): number {
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return 0;
    if (error.code === 'commander.help') return 2;
    printError(
      `${error.message.replace(/^error: /, 'lab: ')}\nRun \`lab --help\` for a list of commands, or \`lab COMMAND --help\` for usage`,
    );
    return 2;
  }
  const failure = error instanceof Failure ? error : toFileAccessFailure(error as NodeJS.ErrnoException);
  if (failure) {
    printError(`lab: ${failure.message}${failure.hint === undefined ? '' : `\n     ${failure.hint}`}`);
    return failure.exitCode;
  }
  const { message, stack } = error as Error;
  printError(`lab: internal error: ${message ?? String(error)}`);
  if (process.env['LAB_DEBUG'] && stack) printError(stack);
  else printError('     please report this bug; set LAB_DEBUG=1 to see the stack trace');
  return 3;
}
