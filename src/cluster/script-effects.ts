// What the commands that keepalived runs do to their director. For a script, that comes from its trace.

import type { LabNode } from '../core/model/node.ts';
import type { ScriptEffects, ScriptTrace } from '../core/model/user-files.ts';
import { parseAddress } from '../core/net/cidr.ts';
import { PROGRAMS } from '../programs/index.ts';

const ADDS_ADDRESS = /\b(dp)?ip( +-\S+)* +a\w* +(a|add|replace) |\bifconfig +\S+:\w+ +\d/;
const ENDS_ANNOUNCEMENT = [
  /\b(dp)?ip( -\S+)* [ar]\w* (del|flush)/,
  /\bifconfig \S+ .*\bdown\b/,
  /\bbirdc\w* .*disable/,
  /\bvtysh .*\bno /,
  /\bstop (bird|frr)/,
];

/** Classifies command lines, such as `ip address del 10.0.0.100/32 dev lo`. The result has none of their secrets. */
export function classifyCommands(commands: readonly string[]): ScriptEffects {
  const runs = (pattern: RegExp) => commands.some((command) => pattern.test(command));
  const listWords = (some: readonly string[]) => some.flatMap((command) => command.split(/[^\w.:-]+/));
  const withdrawals = commands.filter((command) => ENDS_ANNOUNCEMENT.some((pattern) => pattern.test(command)));
  const controls = commands.filter((command) => /systemctl |service |init\.d\//.test(command));
  return {
    addsAddress: runs(ADDS_ADDRESS),
    removesAddress: runs(/\b(dp)?ip( -\S+)* a\w* del/),
    withdraws: withdrawals.length > 0,
    withdrawnAddresses: listWords(withdrawals).flatMap((word) => parseAddress(word)?.text ?? []),
    marksPackets: runs(/--set-x?mark|\bmark set /),
    requestsDirector: runs(/\b(curl|wget) .*(localhost|127\.0\.0\.1|\[::1\])/),
    controlledPrograms: PROGRAMS.map(({ name }) => name).filter((name) => controls.some((one) => one.includes(name))),
    paths: commands.flatMap((command) => command.match(/(?<=[\s>])\/[\w./-]+/g) ?? []),
  };
}

/** Returns what a command of keepalived.conf was seen to do, if it is a script that has run. */
export function findScriptTrace({ scriptTraces = [] }: LabNode, command = ''): ScriptTrace | undefined {
  return scriptTraces.find((trace) => trace.command === command);
}

/** Returns the effects of a command of keepalived.conf. A script has none until it has run. */
export function getCommandEffects(node: LabNode, command = ''): ScriptEffects {
  return findScriptTrace(node, command) ?? classifyCommands([command]);
}
