import { KEEPALIVED_CONF } from '../drivers/keepalived-conf.ts';
import type { LabNode } from '../model/node.ts';

/** Replaces the in-node paths of user files in a message with the paths written in the lab file. */
export function namedByLab(node: LabNode, words: string): string {
  const own = Object.entries(node.files).map(([place, file]): [string, string] => [place, file.path]);
  if (node.keepalived) own.push([KEEPALIVED_CONF, node.keepalived.path]);
  return own.reduce((text, [place, name]) => text.replaceAll(place, () => name), words);
}
