import type { Fault, FaultKind } from '../../core/model/fault.ts';
import { getRealServerPorts } from '../../core/model/lookup.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import { type LabExecutor, ObservationError } from '../executor.ts';
import { findServerMemberships } from './server.ts';

/** What to do with TCP segments sent to a real server's ports: reset them all, or drop those with a payload. */
type FilterAction = 'reset' | 'silence';

/** Installs and verifies a filter on a real server's ports, using nftables or falling back to tc. */
export async function addServerFilter(
  executor: LabExecutor,
  { kind, node, text }: Fault,
  action: FilterAction,
): Promise<TimestampUs> {
  const ports = [
    ...new Set(
      findServerMemberships(executor.lab, node).flatMap(({ service, realServer }) =>
        service.protocol === 'tcp' ? getRealServerPorts(service, realServer).map(String) : [],
      ),
    ),
  ];
  const applyWith = (tool: 'nft' | 'tc') =>
    executor.tryRunTimed(node, scriptCommand('filter', tool, getFilterName(kind), action, ...ports));
  const nft = await applyWith('nft');
  if (nft.code === 0) return nft.startedAtUs;
  const tc = await applyWith('tc');
  if (tc.code !== 0)
    throw new ObservationError(
      `${text} requires nftables or traffic control, but the kernel of ${node} supports neither (nft: ${firstLine(nft.stderr)}; tc: ${firstLine(tc.stderr)})`,
    );
  return tc.startedAtUs;
}

export async function removeServerFilter(executor: LabExecutor, { kind, node }: Fault): Promise<TimestampUs> {
  return (await executor.runTimed(node, scriptCommand('filter', 'remove', getFilterName(kind)))).startedAtUs;
}

function getFilterName(kind: FaultKind): string {
  return `fault_${kind}`;
}

function firstLine(text: string): string {
  return text.trim().split('\n')[0] ?? '';
}
