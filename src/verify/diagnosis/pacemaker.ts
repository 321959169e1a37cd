// Asks why Pacemaker has started a VIP on none of the remaining directors.

import type { BlockedResource } from '../../programs/pacemaker.ts';
import type { Suspect } from './causes.ts';
import type { Incident } from './incident.ts';

export function describeBlockedResource(blocked: BlockedResource, vip: string): Pick<Suspect, 'text' | 'hint'> {
  const { resource } = blocked;
  const problem = `Pacemaker may not start ${vip}`;
  if (blocked.kind === 'failed-start') {
    const reason = blocked.reason === '' ? '' : `: "${blocked.reason}"`;
    return {
      text: `${problem}, because the start of the resource ${resource} has failed there${reason}`,
      hint: `remove the cause of that failure, and then run \`crm_resource --cleanup --resource ${resource}\``,
    };
  }
  const isLeftOver = blocked.constraint.startsWith('cli-ban-');
  return {
    text: `${problem}, because the constraint ${blocked.constraint} bans the resource ${resource} there`,
    hint: isLeftOver
      ? `a move or a ban of the resource has left it; run \`crm_resource --clear --resource ${resource}\``
      : 'remove that constraint, or give it a finite score',
  };
}

export function askBlockedResources(incident: Incident): readonly Suspect[] {
  const { target, directors, snapshots } = incident;
  const remaining = directors.filter((node) => !incident.isFaulty(node));
  if (!target || remaining.some((node) => incident.hasAddress(node, target.vip))) return [];
  const suspects = remaining.flatMap((node): Suspect | [] => {
    const blocked = snapshots.get(node)?.blockedResources?.find(({ addresses }) => addresses.includes(target.vip));
    return blocked ? { cause: 'address', node, ...describeBlockedResource(blocked, target.vip) } : [];
  });
  // A director on which nothing is blocked could have taken over.
  return suspects.length === remaining.length ? suspects : [];
}
