// Splits a script, a transcript or a listing of ipvsadm into commands.

import { modes } from '../../core/modes/index.ts';
import { stripShellComments } from '../../core/util/shell.ts';
import { substituteConstants } from '../common/shell-constants.ts';
import { findModeByMethodName, getForwardingMethod } from '../drivers/methods.ts';
import type { ScriptLine } from './trace.ts';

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
 * Converts text to ipvsadm commands by stripping prompts, substituting constants and translating `ipvsadm -Ln`
 * rows. Assignments and headers are dropped.
 */
export function normalizeRuleLines(text: string): readonly ScriptLine[] {
  let service = '';
  return substituteConstants(splitCommands(text)).flatMap(({ line, text: command }) => {
    if (/^(IP Virtual Server version |Prot LocalAddress|-> RemoteAddress|#!)/.test(command)) return [];
    const [, protocol, endpoint, ipv6, scheduler, flags = ''] = SERVICE.exec(command) ?? [];
    if (protocol !== undefined) {
      service = `${LINE_OPTIONS[protocol]} ${endpoint}${ipv6 ? ' -6' : ''}`;
      return [{ line, text: `-A ${service} -s ${scheduler}${toServiceOptions(flags)}` }];
    }
    const [, address, method, weight] = SERVER.exec(`${command} `) ?? [];
    const mode = findModeByMethodName(method ?? '');
    const option = mode ? getForwardingMethod(modes[mode].forwardingPath).longOption : `--listed-method=${method}`;
    if (address !== undefined) return [{ line, text: `-a ${service} -r ${address} ${option} -w ${weight}` }];
    return [{ line, text: command }];
  });
}

/** Returns whether a shell can run the text, unlike a transcript with prompts or the output of ipvsadm. */
export function isShellScript(text: string): boolean {
  return /^[ \t]*(?:\S*\/)?(?:ipvsadm|dpip) /m.test(text) || text.startsWith('#!');
}

/** Of the alternatives in `ipvsadm -E ... || ipvsadm -A ...`, returns the one that has an effect on an empty table. */
function selectAddition(command: string): string {
  return command.split('||').find((one) => /ipvsadm\S* +(-[Aa]|--add-)/i.test(one)) ?? command;
}

/** Splits a script or a transcript into commands, without prompts and `sudo`. */
export function splitCommands(text: string): readonly ScriptLine[] {
  const isScript = SCRIPT_LINE.test(text);
  const commands: ScriptLine[] = [];
  let continued: ScriptLine | undefined;
  const lines = text.split('\n').map((line) => line.trim());
  for (const [index, raw] of lines.entries()) {
    if (isScript && raw.startsWith('#')) continue;
    const { line, text: start } = continued ?? { line: index + 1, text: '' };
    const hasPrompt = !continued && !(isScript && /^\$[\w{]/.test(raw));
    const joined = stripShellComments(start + (hasPrompt ? raw.replace(PROMPT, '') : raw));
    continued = joined.endsWith('\\') ? { line, text: `${joined.slice(0, -1)} ` } : undefined;
    if (!continued)
      commands.push(
        ...joined.split(/&&|;/).map((part) => ({ line, text: selectAddition(part).trim().replace(SUDO, '') })),
      );
  }
  return commands;
}

/** Converts the flags at the end of a service row to ipvsadm options. */
function toServiceOptions(text: string): string {
  const [, seconds] = /\bpersistent (\d+)/.exec(text) ?? [];
  const [, mask] = /\bmask (\S+)/.exec(text) ?? [];
  const [, flags] = /\(([\w,-]+)\)/.exec(text) ?? [];
  const options = [seconds && ` -p ${seconds}`, mask && ` -M ${mask}`, flags && ` -b ${flags}`];
  return `${options.join('')}${/\bops\b/.test(text) ? ' -o' : ''}`;
}
