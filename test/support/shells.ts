// Runs generated text in a real shell, and reports the arguments that its programs get.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** Has each character that means something to a shell, apart from a line break. */
export const AWKWARD_TEXT = 'it\'s "a" \\ $HOME `pwd` * !b %c; #d';

/** Creates a folder that is removed after the test. */
export function createTestFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'shell-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** `calls` has the arguments of each call of a program in `recorded`. Those in `ignored` do nothing. */
export function runInShell(
  [shell = '', ...options]: readonly string[],
  script: string,
  recorded: readonly string[],
  ignored: readonly string[] = [],
) {
  const folder = createTestFolder();
  const log = join(folder, 'calls');
  const writeProgram = (name: string, code: string) =>
    writeFileSync(join(folder, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 });
  writeFileSync(log, '');
  for (const name of recorded) writeProgram(name, String.raw`{ printf '%s\0' "$@"; printf '\1'; } >> "$CALLS"`);
  for (const name of ignored) writeProgram(name, '');
  const env = { PATH: `${folder}:${process.env['PATH']}`, HOME: folder, CALLS: log };
  const { status, stderr } = spawnSync(shell, [...options, '-c', script], {
    cwd: folder,
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const calls = readFileSync(log, 'utf8').split('\x01').slice(0, -1);
  return { status, stderr, calls: calls.map((call) => call.split('\0').slice(0, -1)) };
}
