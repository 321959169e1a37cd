import type { LabNode } from '../../core/model/node.ts';
import { readFileText } from '../base/node-config.ts';

/**
 * Searches a node's own keepalived.conf, and the other files in /etc/keepalived, for a statement.
 * @returns The pattern's first group, or undefined if there is no match.
 */
export function findCustomStatement({ keepalived, files }: LabNode, pattern: RegExp): string | undefined {
  if (!keepalived) return undefined;
  const includedFiles = Object.entries(files).flatMap(([path, file]) =>
    path.startsWith('/etc/keepalived/') ? [file] : [],
  );
  return [keepalived, ...includedFiles].flatMap((file) => pattern.exec(readFileText(file))?.[1] ?? [])[0];
}

/** A reload neither runs nor validates this script (reload_config in keepalived's core/main.c). */
export function hasStartupScript(node: LabNode): boolean {
  return findCustomStatement(node, /^[ \t]*(startup_script)\b/m) !== undefined;
}
