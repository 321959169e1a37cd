import { createCommandReloader, type Reloader } from '../common/reloader.ts';
import { FRR_CONF } from './domain.ts';

const RELOAD_SCRIPT = '/usr/lib/frr/frr-reload.py';
/** Changing these does not affect a route. */
const HARMLESS_LINE = /^(exit|log |hostname |$)/;

/** Returns the lines under a heading of `frr-reload.py --test`, including those that only enter a block. */
function parsePlanSection(output: string, heading: string): readonly string[] {
  const section = output.split(/^Lines To /m).find((text) => text.startsWith(heading)) ?? '';
  const [, _underline, ...commands] = section.split('\n');
  return commands.map((command) => command.trim().replace(/^no /, '')).filter((line) => !HARMLESS_LINE.test(line));
}

function countCommonTokens(line: string, other: string): number {
  const words = other.split(' ');
  return line.split(' ').filter((word) => words.includes(word)).length;
}

/**
 * frr-reload.py compares the text of the file with that of the running configuration. So it removes and adds every line that FRR
 * prints differently.
 * @param plan The output of `frr-reload.py --test` for a file that is already loaded.
 */
export function describeRewrittenLines(plan: string): readonly string[] {
  const deleted = parsePlanSection(plan, 'Delete');
  const added = parsePlanSection(plan, 'Add');
  const onlyDeleted = new Set(deleted.filter((line) => !added.includes(line)));
  const onlyAdded = added.filter((line) => !deleted.includes(line));
  return [...onlyDeleted].flatMap((running) => {
    const [keyword] = running.split(' ');
    const [written] = onlyAdded
      .filter((line) => line.startsWith(`${keyword} `))
      .toSorted((a, b) => countCommonTokens(running, b) - countCommonTokens(running, a));
    if (written === undefined) return [];
    return `frr-reload.py removes and adds \`${written}\` at every reload; write it as FRR does: \`${running}\``;
  });
}

export const FRR_RELOADER: Reloader = {
  ...createCommandReloader('zebra', [RELOAD_SCRIPT, '--reload', '--stdout', FRR_CONF]),
  async listRewrites(program) {
    const { stdout } = await program.tryRun([RELOAD_SCRIPT, '--test', FRR_CONF]);
    return describeRewrittenLines(stdout);
  },
};
