import { modes } from '../../core/modes/index.ts';
import { stripShellComments } from '../../core/util/shell.ts';
import { findModeByMethodName, getForwardingMethod } from '../../nodes/drivers/methods.ts';
import { expandScript, type ScriptLine } from './expand-script.ts';

/** A shell prompt in a pasted transcript. */
const PROMPT = /^(?:(?:\[[^\]]*\]|[\w-]+@[\w.-]+(?::\S*)?)\s?)?[$#]\s?/;
/** A line that no transcript has. In a script, `#` starts a comment instead of being root's prompt. */
const SCRIPT_LINE = /^[ \t]*(?:#!|(?:\S*\/)?(?:ipvsadm|dpip) |-[Aa]|\w+=\S*(?:ipvsadm|dpip))/m;
const SUDO = /^sudo\s+(?:-\S+\s+)*/;
/** The rows of `ipvsadm -Ln`: a service with its scheduler and flags, and a real server with its method and weight. */
const SERVICE = /^(TCP|UDP|SCTP|FWM)\s+(\S+)(\s+IPv6)?\s+([a-z]+)\b(.*)$/;
const SERVER = /^->\s+(\S+)\s+([A-Z]\w+)\s+(\d+)\s/;
const LINE_OPTIONS: Readonly<Record<string, string>> = { TCP: '-t', UDP: '-u', SCTP: '--sctp-service', FWM: '-f' };

/**
 * Converts text to ipvsadm commands by stripping prompts, expanding variables and loops and translating `ipvsadm -Ln`
 * rows. Assignments and headers are dropped.
 */
export function normalizeRuleLines(text: string): readonly ScriptLine[] {
  let service = '';
  return expandScript(splitCommands(text)).flatMap(({ line, text: command }): readonly ScriptLine[] => {
    if (/^(IP Virtual Server version |Prot LocalAddress|-> RemoteAddress|#!)/.test(command)) return [];
    const [, protocol, endpoint, ipv6, scheduler, flags = ''] = SERVICE.exec(command) ?? [];
    if (protocol !== undefined) {
      service = `${LINE_OPTIONS[protocol]} ${endpoint}${ipv6 ? ' -6' : ''}`;
      return [{ line, text: `-A ${service} -s ${scheduler}${toServiceOptions(flags)}` }];
    }
    const [, address, method, weight] = SERVER.exec(`${command} `) ?? [];
    const mode = findModeByMethodName(method ?? '');
    const option = mode ? getForwardingMethod(modes[mode].forwardingPath).longOption : '';
    if (address !== undefined) return [{ line, text: `-a ${service} -r ${address} ${option} -w ${weight}` }];
    return [{ line, text: command }];
  });
}

/** Returns whether a shell can run the text, unlike a transcript with prompts or the output of ipvsadm. */
export function isShellScript(text: string): boolean {
  return /^[ \t]*(?:\S*\/)?(?:ipvsadm|dpip) /m.test(text) || text.startsWith('#!');
}

/** Splits a script or a transcript into commands, without prompts and `sudo`. */
function splitCommands(text: string): readonly ScriptLine[] {
  const isScript = SCRIPT_LINE.test(text);
  const commands: ScriptLine[] = [];
  let continued: ScriptLine | undefined;
  for (const [index, raw] of text
    .split('\n')
    .map((line) => line.trim())
    .entries()) {
    if (isScript && raw.startsWith('#')) continue;
    const { line, text: start } = continued ?? { line: index + 1, text: '' };
    const hasPrompt = !continued && !(isScript && /^\$[\w{]/.test(raw));
    const joined = stripShellComments(start + (hasPrompt ? raw.replace(PROMPT, '') : raw));
    continued = joined.endsWith('\\') ? { line, text: `${joined.slice(0, -1)} ` } : undefined;
    if (!continued)
      commands.push(...joined.split(/&&|;/).map((part) => ({ line, text: part.trim().replace(SUDO, '') })));
  }
  return commands;
}

/** Converts the flags at the end of a service row to ipvsadm options. */
function toServiceOptions(text: string): string {
  const [, timeoutSeconds] = /\bpersistent (\d+)/.exec(text) ?? [];
  const [, mask] = /\bmask (\S+)/.exec(text) ?? [];
  const [, flags] = /\(([\w,-]+)\)/.exec(text) ?? [];
  return [
    ...(timeoutSeconds === undefined ? [] : [` -p ${timeoutSeconds}`]),
    ...(mask === undefined ? [] : [` -M ${mask}`]),
    ...(flags === undefined ? [] : [` -b ${flags}`]),
    ...(/\bops\b/.test(text) ? [' -o'] : []),
  ].join('');
}
