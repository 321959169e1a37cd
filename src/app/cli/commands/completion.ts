import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { commandError, EXIT_CODES } from '../../../core/errors/failure.ts';
import { print, printRaw } from '../../../report/terminal/print.ts';
import { type CompletionShell, completionScripts, SHELLS } from '../completion/completion-scripts.ts';
import { booleanFlag, type CliCommand, choiceFlag, defineCommand } from '../define-command.ts';

/** `lab completion bash`, `zsh` and `fish`. */
export function defineScriptCommand(shell: CompletionShell): CliCommand {
  const path = {
    bash: '/etc/bash_completion.d/lab',
    zsh: '/usr/local/share/zsh/site-functions/_lab',
    fish: '~/.config/fish/completions/lab.fish',
  }[shell];
  return defineCommand({
    arguments: {},
    flags: {},
    examples: [`lab completion ${shell} > ${path}`],
    run: async () => {
      printRaw(completionScripts[shell]);
      return EXIT_CODES.ok;
    },
  });
}

/** `lab completion install`: installs or removes shell completion and prints the affected files. Idempotent. */
export const completionInstallCommand = defineCommand({
  arguments: {},
  flags: {
    shell: choiceFlag('--shell <shell>', 'Shell to install completion for (default: $SHELL)', SHELLS),
    uninstall: booleanFlag('--uninstall', 'Remove the installed completion'),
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
    const { script, rcFile } = getInstallPaths(shell);
    const lines = options.uninstall ? remove(script, rcFile) : add(shell, script, rcFile);
    print(lines.join('\n'));
    return EXIT_CODES.ok;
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

function add(shell: CompletionShell, script: string, rcFile: string | undefined): readonly string[] {
  mkdirSync(dirname(script), { recursive: true });
  writeFileSync(script, completionScripts[shell]);
  const rcText = rcFile === undefined ? '' : readIfExists(rcFile);
  const isInstalled = rcText.includes(BEGIN_MARKER);
  if (rcFile !== undefined && !isInstalled)
    writeFileSync(rcFile, `${withTrailingNewline(rcText)}${BEGIN_MARKER}\n. ${shellQuote(script)}\n${END_MARKER}\n`);
  return [
    `installed ${shell} completion in ${script}`,
    ...(rcFile === undefined ? [] : [isInstalled ? `${rcFile} already loads it` : `updated ${rcFile} to load it`]),
    'start a new shell to use it; to remove it, run `lab completion install --uninstall`',
  ];
}

function remove(script: string, rcFile: string | undefined): readonly string[] {
  const text = rcFile === undefined ? '' : readIfExists(rcFile);
  const remaining = text.replace(new RegExp(`^${BEGIN_MARKER}\n(?:.*\n)*?${END_MARKER}\n?`, 'm'), '');
  const wasInstalled = existsSync(script) || remaining !== text;
  rmSync(script, { force: true });
  if (rcFile !== undefined && remaining !== text) writeFileSync(rcFile, remaining);
  if (!wasInstalled) return ['completion is not installed'];
  return [`removed ${script}`, ...(remaining === text ? [] : [`removed the completion lines from ${rcFile}`])];
}

function readIfExists(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : '';
}

function withTrailingNewline(text: string): string {
  return text === '' || text.endsWith('\n') ? text : `${text}\n`;
}

function shellQuote(path: string): string {
  return `'${path.replaceAll("'", `'\\''`)}'`;
}
