import type { LabNode } from '../../core/model/node.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { isDerivedConfig, listLineOrigins } from '../common/line-markers.ts';
import { getRoutingProgram } from '../index.ts';
import { KEEPALIVED_CONF } from './conf.ts';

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
