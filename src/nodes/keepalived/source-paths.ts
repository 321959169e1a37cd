import type { LabNode } from '../../core/model/node.ts';
import { FRR_CONF } from '../frr/user-conf.ts';
import { KEEPALIVED_CONF } from './conf.ts';

/** Replaces the in-node paths of user files in a message with the paths written in the lab file. */
export function restoreSourcePaths(node: LabNode, message: string): string {
  const replacements = Object.entries(node.files).map(([nodePath, file]): [string, string] => [nodePath, file.path]);
  if (node.keepalived) replacements.push([KEEPALIVED_CONF, node.keepalived.path]);
  if (node.frr) replacements.push([FRR_CONF, node.frr.file.path]);
  return replacements.reduce((text, [nodePath, sourcePath]) => text.replaceAll(nodePath, () => sourcePath), message);
}
