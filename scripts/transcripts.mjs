// Reads, compares and replaces the terminal sessions that a Markdown page shows in its `console` blocks.
// "Edit the manual" in CONTRIBUTING.md describes the format.
import { readdirSync, readFileSync } from 'node:fs';

/** The commands of each page start in a copy of this folder. */
export const EXAMPLE_FOLDER = 'docs/examples/pair';
/** The seed decides when a fault strikes, and with that which connections it breaks. */
export const SEED = '1799025112';

const BLOCK = /^(?<comments>(?:<!--.*-->\n)*)```console\n(?<body>[\s\S]*?)^```$/gm;
/** A command continues after a backslash, and to the end of a here-document. */
const COMMAND = /^\$ (?<command>.*<<'EOF'\n[\s\S]*?\nEOF|(?:.*\\\n)*.*)\n(?<output>(?:(?!\$ ).*\n)*)/gm;
/** In place of an output that the page leaves out. */
const OMITTED = '...';

/** What differs from run to run. */
const VARYING_TEXTS = {
  TIMESTAMP: /\d{4}-\d\d-\d\dT[\d:.]+Z/g,
  DURATION: /\b\d+(\.\d+)? ?(µs|ms|s|min)\b/g,
  // Which requests and connections a failed server has depends on the moment of the fault. `all` and `none` do not.
  SHARE: /\b(some|half|most)(?=, | are reset| break| hang)/g,
  SEED: /(?<=seed )\d+/g,
  PORT: /(?<=:)[3-6]\d{4}\b/g,
  REPORT: /(?<=reports\/run-)\w+/g,
  REQUESTS: /\b[1-9]\d*(?=( of \d+)? requests)/g,
};
const NUMBER = /\d+([.,]\d+)*/g;

/** Lists the README, the tutorial and the guides. */
export function listTaskPages() {
  return ['README.md', 'docs/tutorial.md', ...readdirSync('docs/guides').map((file) => `docs/guides/${file}`)];
}

export function listPagesWithCommands() {
  return listTaskPages().filter((page) => listCommands(readFileSync(page, 'utf8')).length > 0);
}

function parseBlock({ comments, body }) {
  const hidden = [...comments.matchAll(/<!-- run: (.*) -->/g)].map(([, command]) => ({
    command,
    isHidden: true,
    exitCode: 0,
  }));
  const matches = [...body.matchAll(COMMAND)];
  if (matches.map(([text]) => text).join('') !== body)
    throw new Error(`a console block must begin with a command, as in "$ lab test":\n${body}`);
  const lastExitCode = Number(/<!-- exit code (\d+) -->/.exec(comments)?.[1] ?? 0);
  const shown = matches.map(({ groups }, index) => {
    const output = groups.output.trimEnd();
    return {
      command: groups.command,
      isHidden: false,
      exitCode: index === matches.length - 1 ? lastExitCode : 0,
      ...(output !== OMITTED && { output }),
      hasVaryingNumbers: comments.includes('<!-- numbers vary -->'),
    };
  });
  return [...hidden, ...shown];
}

/**
 * Lists the commands of a page in order. Those whose output the page does not show have no `output`.
 * @throws Error if a block has output without a command.
 */
export function listCommands(markdown) {
  return [...markdown.matchAll(BLOCK)].flatMap(({ groups }) => parseBlock(groups));
}

/** Also collapses white space, because the length of a number moves the columns and line breaks after it. */
function maskOutput(output, hasVaryingNumbers) {
  const masked = Object.entries(VARYING_TEXTS).reduce((text, [name, pattern]) => text.replace(pattern, name), output);
  return (hasVaryingNumbers ? masked.replace(NUMBER, 'N') : masked).replace(/\s+/g, ' ').trim();
}

export function matchesShownOutput({ output, hasVaryingNumbers }, actual) {
  return output === undefined || maskOutput(output, hasVaryingNumbers) === maskOutput(actual, hasVaryingNumbers);
}

/** Returns the page with other outputs. `outputs` has one for each of the page's commands. */
export function replaceOutputs(markdown, outputs) {
  const pending = [...outputs];
  return markdown.replace(BLOCK, (_, comments, body) => {
    const lines = parseBlock({ comments, body }).flatMap(({ command, isHidden, output }) => {
      const actual = pending.shift();
      if (isHidden) return [];
      const shown = output === undefined ? OMITTED : actual;
      return shown === '' ? [`$ ${command}`] : [`$ ${command}`, shown];
    });
    return `${comments}\`\`\`console\n${lines.join('\n')}\n\`\`\``;
  });
}

/** Lists the labs that a page's commands create by name. */
export function listCreatedLabs(commands) {
  return commands.flatMap(({ command }) => /\blab (?:init|import .*--dir) ([\w-]+)/.exec(command)?.[1] ?? []);
}
