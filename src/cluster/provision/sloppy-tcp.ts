import { isIpvsSysctlEnabled } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { readFileText } from '../../nodes/base/node-config.ts';

/**
 * Returns whether a director may schedule a TCP connection whose SYN it has not seen (ipvs-sysctl.rst): it has
 * `net.ipv4.vs.sloppy_tcp`, or something of the user's that could set it.
 */
export function mayEnableSloppyTcp(node: LabNode): boolean {
  const texts = [node.setup, node.keepalived, ...Object.values(node.files)].map(readFileText);
  const isUnread = node.isBlank === true && !node.ipvsSysctls;
  return isUnread || isIpvsSysctlEnabled(node, 'sloppy_tcp') || texts.some((text) => text.includes('sloppy_tcp'));
}
