import type { LabNode } from '../core/model/node.ts';
import { readFileText } from '../nodes/base/node-config.ts';
import { restoreLineNumbers } from './common/line-markers.ts';
import { listOwnFiles } from './index.ts';

/** Replaces the in-node paths of user files in a message with the paths written in the lab file. */
export function restoreSourcePaths(node: LabNode, message: string): string {
  // One path may begin with another.
  const files = Object.entries(listOwnFiles(node)).sort(([a], [b]) => b.length - a.length);
  let text = message;
  for (const [path, file] of files) text = restoreLineNumbers(text, path, readFileText(file));
  for (const [path, file] of files) text = text.replaceAll(path, () => file.path);
  return text;
}
