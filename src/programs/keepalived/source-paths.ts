import type { LabNode } from '../../core/model/node.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getRoutingProgram } from '../index.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import { isDerivedConfig, listLineOrigins } from './line-markers.ts';

/** Replaces the in-node paths of user files in a message with the paths written in the lab file. */
export function restoreSourcePaths(node: LabNode, message: string): string {
  const replacements = Object.entries(node.files).map(([nodePath, file]): [string, string] => [nodePath, file.path]);
  if (node.keepalived) replacements.push([KEEPALIVED_CONF, node.keepalived.path]);
  if (node.routing) replacements.push([getRoutingProgram(node.routing.program).path, node.routing.file.path]);
  return replacements.reduce(
    (text, [nodePath, sourcePath]) => text.replaceAll(nodePath, () => sourcePath),
    restoreLines(node, message),
  );
}

/** Replaces the positions in keepalived's warnings about a derived configuration with those in the user's files. */
function restoreLines({ keepalived }: LabNode, message: string): string {
  const text = readFileText(keepalived);
  if (!isDerivedConfig(text)) return message;
  const origins = listLineOrigins(text.split('\n'), KEEPALIVED_CONF);
  return message.replaceAll(/\((?:[^()\n]+: )?Line (\d+)\)/g, (position, line) => {
    const origin = origins[Number(line) - 1];
    return origin ? `(${origin.file}: Line ${origin.line})` : position;
  });
}

/** Statements that keepalived 2.3.3 rejects, but whose loss puts neither a service nor a failover at risk. */
const INEFFECTIVE_STATEMENTS = [
  // The default is no delay.
  /^(vrrp_)?(garp|gna)_interval\s+0(\.0*)?$/,
  // Whatever only concerns mail, SNMP or the director's name in them, and a line of a list of recipients.
  /^(notification_e?mail\w*|smtp_\w+|snmp_\w+|enable_(snmp\w*|traps)|router_id|lvs_id)(\s|$)|^[\w.+-]+@[\w.-]+$/,
  // IPVS never got this netmask.
  /^nat_mask\s/,
  // Only HTTP_GET and SSL_GET have ever known this name of `retry`. Other checks retry once, which the lab measures.
  /^nb_(get|sock)_retry\s+\d+$/,
  // An unknown state counts as BACKUP, and the priorities decide the election in any case.
  /^state\s+\w+$/,
  // The lowest quorum is the default.
  /^quorum\s+0$/,
];

/** Returns whether a warning of keepalived is about a line of a director's files that it ignores without effect. */
export function concernsIneffectiveStatement(node: LabNode, warning: string): boolean {
  if (/Warning - empty \w+ block$/.test(warning)) return true;
  const [, path = KEEPALIVED_CONF, line] = /^\((?:(.+): )?Line (\d+)\) /.exec(warning) ?? [];
  const lines = readFileText(path === KEEPALIVED_CONF ? node.keepalived : node.files[path]).split('\n');
  const text = lines[Number(line) - 1];
  return INEFFECTIVE_STATEMENTS.some((pattern) => pattern.test(text?.replace(/[#!].*/, '').trim() ?? ''));
}
