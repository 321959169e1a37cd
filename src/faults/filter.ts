import type { Fault } from '../model/fault.ts';
import { servedPorts } from '../model/lookup.ts';
import type { FaultKind } from '../model/words.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { script } from '../shell.ts';
import type { TimestampUs } from './fault.ts';
import { places } from './server.ts';

/** What to do with TCP segments sent to a real server's ports: reset them all, or drop those with a payload. */
type FilterAction = 'reset' | 'silence';

/** Installs and verifies a filter on a real server's ports, using nftables or falling back to tc. */
export async function filter(hand: LabExecutor, { kind, node, text }: Fault, what: FilterAction): Promise<TimestampUs> {
  const ports = [
    ...new Set(places(hand.lab, node).flatMap(({ service, real }) => servedPorts(service, real).map(String))),
  ];
  const by = (how: 'nft' | 'tc') => hand.tryTimed(node, script('filter', how, nameOf(kind), what, ...ports));
  const nft = await by('nft');
  if (nft.code === 0) return nft.at;
  const tc = await by('tc');
  if (tc.code !== 0)
    throw new ObservationError(
      `${text} requires nftables or traffic control, but the kernel of ${node} supports neither (nft: ${firstLine(nft.stderr)}; tc: ${firstLine(tc.stderr)})`,
    );
  return tc.at;
}

export async function unfilter(hand: LabExecutor, { kind, node }: Fault): Promise<TimestampUs> {
  return (await hand.timed(node, script('filter', 'remove', nameOf(kind)))).at;
}

function nameOf(kind: FaultKind): string {
  return `fault_${kind}`;
}

function firstLine(text: string): string {
  return text.trim().split('\n')[0] ?? '';
}
