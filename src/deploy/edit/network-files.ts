/** The files with which a node sets up its network at boot, each with the batch file of an edit that takes its changes. */
export const NETWORK_FILES: Readonly<Record<string, string>> = {
  '/lab/modules': 'modules',
  '/lab/sysctl.conf': 'sysctl.conf',
  '/lab/sysctl-links.conf': 'sysctl.conf',
  '/lab/ip.batch': 'ip.batch',
  '/lab/tc.batch': 'tc.batch',
};

/** Deleting any other address would take secondary addresses and routes with it. */
const HOST_ADDRESS = /^addr replace ([\d.]+\/32|\S+\/128) dev (\S+)/;
/** A filter has no name, so it can only be deleted along with the others of its priority (tc(8)). */
const FILTER = /^filter add (dev \S+ \w+ prio \d+) /;

/**
 * Returns the commands that turn the effect of one network file into that of another, or undefined if a line is gone
 * whose effect cannot be undone.
 */
export function diffNetworkFile(before: string, after: string): readonly string[] | undefined {
  const [oldLines, newLines] = [toLines(before), toLines(after)];
  const undoCommands = oldLines.filter((line) => !newLines.includes(line)).map(toUndoCommand);
  if (undoCommands.includes(undefined)) return undefined;
  const isNeeded = (line: string) => !oldLines.includes(line) || undoCommands.includes(toUndoCommand(line));
  return [...new Set(undoCommands as string[]), ...newLines.filter(isNeeded)];
}

function toLines(text: string): readonly string[] {
  return text.split('\n').filter((line) => line !== '');
}

function toUndoCommand(line: string): string | undefined {
  const [, address, device] = HOST_ADDRESS.exec(line) ?? [];
  if (address !== undefined) return `addr del ${address} dev ${device}`;
  const [, priority] = FILTER.exec(line) ?? [];
  return priority && `filter del ${priority}`;
}
