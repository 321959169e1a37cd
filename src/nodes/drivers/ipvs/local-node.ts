import type { Lab } from '../../../core/model/lab.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { DECAPSULATION_DEVICES, findDoubleBalancedInstances } from '../../base/realserver.ts';
import type { KeepalivedScript } from '../../keepalived/scripts.ts';

/** Disables balancing while the director runs a backup sync daemon (ipvs-sysctl.rst). */
const BACKUP_ONLY_SYSCTL = '/proc/sys/net/ipv4/vs/backup_only';

/**
 * Builds the VRRP notify script that enables balancing only while the director holds a VIP, not counting its hidden
 * copy as a real server. The script reads the current addresses, so invocations can safely run out of order.
 */
export function buildBackupOnlyScript(lab: Lab, node: LabNode): KeepalivedScript | undefined {
  const shared = findDoubleBalancedInstances(lab, node);
  if (shared.length === 0) return undefined;
  const vips = [
    ...new Set(lab.services.filter((s) => shared.some((v) => v.services.includes(s.name))).map((s) => s.vip)),
  ];
  const command = [
    'only=1',
    `for vip in ${vips.join(' ')}; do`,
    `  [ -z "$(ip -o addr show to "$vip" | grep -vE ": (lo|${DECAPSULATION_DEVICES.join('|')}) ")" ] || only=0`,
    'done',
    `echo "$only" > ${BACKUP_ONLY_SYSCTL}`,
  ];
  return { path: '/lab/scripts/balance.sh', command: command.join('\n') };
}
