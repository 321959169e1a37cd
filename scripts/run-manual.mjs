// Usage: node scripts/run-manual.mjs [--update] [PAGE...]
// Runs the commands that the README, the tutorial and the guides show, and compares the outputs, or with --update replaces
// them. Needs a build and a container engine.
import { execFileSync, spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import xterm from '@xterm/headless';
import {
  EXAMPLE_FOLDER,
  listCommands,
  listCreatedLabs,
  listPagesWithCommands,
  matchesShownOutput,
  replaceOutputs,
  SEED,
} from './transcripts.mjs';

const COLUMNS = 100;
const PAGE_TIMEOUT_MS = 900_000;
const END_OF_COMMAND = /@@ exit code (\d+)\r\n/;

const PRELUDE = `stty cols ${COLUMNS} rows 50
lab() {
  case $1 in
    test | measure) command lab "$@" --seed ${SEED} ;;
    *) command lab "$@" ;;
  esac
}`;

const runLab = (...args) => execFileSync('bin/lab', args, { encoding: 'utf8', stdio: 'pipe' });

/** Returns the text that stays on a terminal, without the progress that was drawn in place and erased. */
async function renderScreen(bytes) {
  const terminal = new xterm.Terminal({ cols: COLUMNS, rows: 50, scrollback: 10_000, allowProposedApi: true });
  await new Promise((done) => terminal.write(bytes, done));
  const buffer = terminal.buffer.active;
  const rows = Array.from({ length: buffer.length }, (_, index) => buffer.getLine(index));
  const text = rows.map((row) => (row.isWrapped ? '' : '\n') + row.translateToString()).join('');
  return text.replace(/ +$/gm, '').replace(/^\n+/, '').trimEnd();
}

/** Runs commands in one shell on a terminal, up to the first with an unexpected exit code. Returns what the terminal got. */
async function runSession(commands, folder) {
  const workFolder = join(folder, 'pair');
  cpSync(EXAMPLE_FOLDER, workFolder, { recursive: true });
  const steps = commands.map(
    ({ command, exitCode }) => `${command}\ncode=$?; echo "@@ exit code $code"; [ $code = ${exitCode} ] || exit`,
  );
  writeFileSync(join(folder, 'session.sh'), [PRELUDE, ...steps].join('\n'));
  const { CI, GITHUB_ACTIONS, GITHUB_STEP_SUMMARY, ...inherited } = process.env;
  const env = {
    ...inherited,
    PATH: `${resolve('bin')}:${process.env.PATH}`,
    TERM: 'xterm',
    LANG: 'C.UTF-8',
    XDG_STATE_HOME: join(folder, '.local/state'),
  };
  // Its input stays open, because `script` would type the end of the input into the terminal.
  const child = spawn('script', ['--quiet', '--command', 'bash ../session.sh', '/dev/null'], {
    cwd: workFolder,
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
    timeout: PAGE_TIMEOUT_MS,
  });
  const bytes = await readText(child.stdout);
  return bytes.replaceAll(folder, '/home/me').replaceAll(process.cwd(), '/opt/lvslab');
}

/**
 * Returns the output of each command.
 * @throws Error if a command has an unexpected exit code, or if the name of one of its labs is taken.
 */
async function runCommands(commands) {
  const ownLabs = listCreatedLabs(commands);
  const listRunningLabs = () => {
    const listing = runLab('ls', '--json');
    return ownLabs.filter((name) => listing.includes(`"${name}"`));
  };
  const taken = listRunningLabs();
  if (taken.length > 0)
    throw new Error(`the page needs the name of a running lab; run \`lab down ${taken.join(' ')}\``);
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-manual-'));
  try {
    const parts = (await runSession(commands, folder)).split(END_OF_COMMAND);
    const outputs = [];
    for (const { command, exitCode } of commands) {
      const [bytes = '', code] = parts.splice(0, 2);
      const output = await renderScreen(bytes);
      if (Number(code) !== exitCode) throw new Error(`\`${command}\` exited with ${code}, not ${exitCode}:\n${output}`);
      outputs.push(output);
    }
    return outputs;
  } finally {
    for (const name of listRunningLabs()) runLab('down', name, '--force');
    rmSync(folder, { recursive: true, force: true });
  }
}

/** @throws Error if the page shows another output than its commands print, unless it is to be updated. */
async function runPage(page, shouldUpdate) {
  const commands = listCommands(readFileSync(page, 'utf8'));
  const outputs = await runCommands(commands);
  if (shouldUpdate) {
    // The run takes minutes, in which the prose may have been edited.
    const markdown = readFileSync(page, 'utf8');
    const listTexts = (list) => list.map(({ command }) => command).join('\n');
    if (listTexts(listCommands(markdown)) !== listTexts(commands))
      throw new Error('its commands changed during the run');
    writeFileSync(page, replaceOutputs(markdown, outputs));
    return;
  }
  const differences = commands.flatMap((shown, index) =>
    matchesShownOutput(shown, outputs[index])
      ? []
      : `$ ${shown.command}\n--- shown\n${shown.output}\n--- actual\n${outputs[index]}`,
  );
  if (differences.length > 0)
    throw new Error(`an output has changed; if that is intended, add --update\n${differences.join('\n\n')}`);
}

const { values, positionals } = parseArgs({ options: { update: { type: 'boolean' } }, allowPositionals: true });
for (const page of positionals.length > 0 ? positionals : listPagesWithCommands()) {
  try {
    await runPage(page, values.update);
    process.stdout.write(`${page}: ${values.update ? 'updated' : 'up to date'}\n`);
  } catch (error) {
    process.stderr.write(`${page}: ${error.message}\n`);
    process.exitCode = 1;
  }
}
