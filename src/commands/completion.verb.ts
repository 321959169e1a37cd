import { type CompletionShell, SHELLS } from './completion-scripts.ts';
import { type CliCommand, choice, given, verb } from './verb.ts';

function printing(shell: CompletionShell, example: string): CliCommand {
  return verb({
    name: shell,
    summary: `Print the completion script for ${shell}`,
    arguments: {},
    flags: {},
    examples: [example],
    run: async () => (await import('./completion.ts')).printScript(shell),
  });
}

const install = verb({
  name: 'install',
  summary: 'Install completion for your shell (edits .bashrc or .zshrc for bash and zsh)',
  arguments: {},
  flags: {
    shell: choice('--shell <shell>', 'Shell to install completion for (default: $SHELL)', SHELLS),
    uninstall: given('--uninstall', 'Remove the installed completion'),
  },
  examples: ['lab completion install', 'lab completion install --shell zsh', 'lab completion install --uninstall'],
  run: async (_, options) => (await import('./completion.ts')).install(options),
});

export const completions: readonly CliCommand[] = [
  printing('bash', 'lab completion bash > /etc/bash_completion.d/lab'),
  printing('zsh', 'lab completion zsh > /usr/local/share/zsh/site-functions/_lab'),
  printing('fish', 'lab completion fish > ~/.config/fish/completions/lab.fish'),
  install,
];
