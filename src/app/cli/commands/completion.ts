import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { commandError } from '../../../core/errors/failure.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { print, printRaw } from '../../../report/terminal/print.ts';
import { type CompletionShell, completionScripts, SHELLS } from '../completion/completion-scripts.ts';
import { type CliCommand, defineCommand, flag } from '../define-command.ts';

/** `lab completion bash`, `zsh` and `fish`. */
export function defineScriptCommand(shell: CompletionShell): CliCommand {
  const path = {
    bash: '/etc/bash_completion.d/lab',
    zsh: '/usr/local/share/zsh/site-functions/_lab',
    fish: '~/.config/fish/completions/lab.fish',
  }[shell];
  return defineCommand({
    examples: [`lab completion ${shell} > ${path}`],
    run: async () => printRaw(completionScripts[shell]),
  });
}

/** `lab completion install`: installs or removes shell completion and prints the affected files. Idempotent. */
export const completionInstallCommand = defineCommand({
  flags: {
    shell: flag('--shell <shell>', 'Shell to install completion for (default: $SHELL)').choices(SHELLS),
    uninstall: flag('--uninstall', 'Remove the installed completion'),
  },
  examples: ['lab completion install', 'lab completion install --shell zsh', 'lab completion install --uninstall'],
  async run(_, options) {
    const loginShell = basename(process.env['SHELL'] ?? '');
    const shell = options.shell ?? SHELLS.find((s) => s === loginShell);
    if (!shell)
      throw commandError(
        loginShell === '' ? 'cannot detect the shell from $SHELL' : `completion is not available for ${loginShell}`,
        `use --shell with one of ${SHELLS.join(', ')}`,
      );
    const paths = getInstallPaths(shell);
    const rcText = paths.rcFile !== undefined && existsSync(paths.rcFile) ? readFileSync(paths.rcFile, 'utf8') : '';
    print((options.uninstall ? uninstall(paths, rcText) : install(shell, paths, rcText)).join('\n'));
  },
});

const BEGIN_MARKER = '# lab completion: begin';
const END_MARKER = '# lab completion: end';

interface InstallPaths {
  readonly script: string;
  /** The startup file that sources the script. fish does not need one. */
  readonly rcFile?: string;
}

function getInstallPaths(shell: CompletionShell): InstallPaths {
  const home = homedir();
  const data = join(process.env['XDG_DATA_HOME'] ?? join(home, '.local', 'share'), 'lvslab');
  if (shell === 'bash') return { script: join(data, 'lab.bash'), rcFile: join(home, '.bashrc') };
  if (shell === 'zsh') return { script: join(data, 'lab.zsh'), rcFile: join(process.env['ZDOTDIR'] ?? home, '.zshrc') };
  const config = process.env['XDG_CONFIG_HOME'] ?? join(home, '.config');
  return { script: join(config, 'fish', 'completions', 'lab.fish') };
}

function install(shell: CompletionShell, { script, rcFile }: InstallPaths, rcText: string): readonly string[] {
  mkdirSync(dirname(script), { recursive: true });
  writeFileSync(script, completionScripts[shell]);
  const isInstalled = rcText.includes(BEGIN_MARKER);
  const separator = rcText === '' || rcText.endsWith('\n') ? '' : '\n';
  if (rcFile !== undefined && !isInstalled)
    writeFileSync(rcFile, `${rcText}${separator}${BEGIN_MARKER}\n. ${quoteArgument(script)}\n${END_MARKER}\n`);
  return [
    `installed ${shell} completion in ${script}`,
    ...(rcFile === undefined ? [] : [isInstalled ? `${rcFile} already loads it` : `updated ${rcFile} to load it`]),
    'start a new shell to use it; to remove it, run `lab completion install --uninstall`',
  ];
}

function uninstall({ script, rcFile }: InstallPaths, rcText: string): readonly string[] {
  const remaining = rcText.replace(new RegExp(`^${BEGIN_MARKER}\n(?:.*\n)*?${END_MARKER}\n?`, 'm'), '');
  const wasInstalled = existsSync(script) || remaining !== rcText;
  rmSync(script, { force: true });
  if (rcFile !== undefined && remaining !== rcText) writeFileSync(rcFile, remaining);
  if (!wasInstalled) return ['completion is not installed'];
  return [`removed ${script}`, ...(remaining === rcText ? [] : [`removed the completion lines from ${rcFile}`])];
}
