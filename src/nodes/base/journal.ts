/** The program that follows the journal of a blank node, and thereby the prefix of those lines in its log. */
export const JOURNAL_PROGRAM = 'journal';

/** The format `short` of journalctl(1), without the host name. A suffix such as `_vrrp` names a child process. */
const JOURNAL_LINE = new RegExp(String.raw`^${JOURNAL_PROGRAM}: (\w{3} \d\d [\d:]{8}) ([A-Za-z\d-]+)\S*: (.*)$`, 's');
const UNIT_END = /^(\S+)\.service: (Deactivated successfully|Failed with result .*)\./;

/**
 * Rewrites a line of a blank node's journal so that it begins with its program's name, as in the log of any other node. Returns
 * other lines as they are.
 */
export function toProgramLogLine(line: string): string {
  const [, time, identifier, message = ''] = JOURNAL_LINE.exec(line) ?? [];
  if (identifier === undefined) return line;
  const [, unit, result] = (identifier === 'systemd' && UNIT_END.exec(message)) || [];
  return unit ? `${unit}: ended (${result})` : `${identifier.toLowerCase()}: ${time}: ${message}`;
}
