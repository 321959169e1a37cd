import { type CompletionShell, SHELLS } from '../completion/completion-scripts.ts';
import { booleanFlag, type CliCommand, choiceFlag, defineCommand } from '../define-command.ts';

function defineScriptCommand(shell: CompletionShell, example: string): CliCommand {
  return defineCommand({
    name: shell,
    summary: `Print the completion script for ${shell}`,
    arguments: {},
    flags: {},
    examples: [example],
    run: async () => (await import('./completion.ts')).printCompletionScript(shell),
  });
}

const installCommand = defineCommand({
  name: 'install',
  summary: 'Install completion for your shell (edits .bashrc or .zshrc for bash and zsh)',
  arguments: {},
  flags: {
    shell: choiceFlag('--shell <shell>', 'Shell to install completion for (default: $SHELL)', SHELLS),
    uninstall: booleanFlag('--uninstall', 'Remove the installed completion'),
  },
  examples: ['lab completion install', 'lab completion install --shell zsh', 'lab completion install --uninstall'],
  run: async (_, options) => (await import('./completion.ts')).installCompletion(options),
});

export const completionCommands: readonly CliCommand[] = [
  defineScriptCommand('bash', 'lab completion bash > /etc/bash_completion.d/lab'),
  defineScriptCommand('zsh', 'lab completion zsh > /usr/local/share/zsh/site-functions/_lab'),
  defineScriptCommand('fish', 'lab completion fish > ~/.config/fish/completions/lab.fish'),
  installCommand,
];
