import { FAULT_KINDS, faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { listFaultsOfKind, listNodePrograms } from '../../../cluster/faults/enumerate.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getLinks, listServices } from '../../../core/model/lookup.ts';
import type { CompletionSource } from '../define-command.ts';

/** A completion offered to the shell, with its description. */
export interface CompletionCandidate {
  readonly word: string;
  readonly help: string;
}

/** Lists the values of a kind in a lab. `previousWords` are the arguments between the lab and the `typed` word. */
export function completeValue(
  source: CompletionSource,
  lab: Lab,
  typed = '',
  previousWords: readonly string[] = [],
): readonly CompletionCandidate[] {
  if (source === 'service') return listServices(lab).map(({ name, vip }) => ({ word: name, help: vip }));
  if (source === 'fault') return completeFaults(lab, typed);
  if (source === 'command') return completeNodeCommand(lab, previousWords);
  const nodes = lab.nodes.map(({ name, kind }) => ({ word: name, help: kind }));
  if (source === 'node') return nodes;
  if (source === 'client') return nodes.filter(({ help }) => help === 'client');
  if (source !== 'capture-point') return [];
  const devices = lab.nodes.flatMap((n) => getLinks(n).map((l) => ({ word: `${n.name}:${l.name}`, help: 'device' })));
  return [...lab.segments.map(({ name }) => ({ word: name, help: 'segment' })), ...nodes, ...devices];
}

/** Completes the fault kind first, then the faults of that kind that are valid in this lab. */
function completeFaults(lab: Lab, typed: string): readonly CompletionCandidate[] {
  const kind = FAULT_KINDS.find((k) => typed.startsWith(`${k}:`));
  if (kind !== undefined) return listFaultsOfKind(lab, kind).map((word) => ({ word, help: '' }));
  const kinds = FAULT_KINDS.filter((k) => k.startsWith(typed) && listFaultsOfKind(lab, k).length > 0);
  return kinds.map((k) => ({ word: `${k}:`, help: faultDefinitions[k].summary }));
}

/** Completes `svc ACTION PROGRAM` for `lab exec`. */
function completeNodeCommand(lab: Lab, [name, command, action]: readonly string[]): readonly CompletionCandidate[] {
  const node = lab.nodes.find((n) => n.name === name);
  if (!node) return [];
  if (command === undefined) return [{ word: 'svc', help: 'Manage the programs on the node' }];
  if (command !== 'svc' || action === 'status') return [];
  if (action === undefined) return ['status', 'start', 'stop'].map((word) => ({ word, help: '' }));
  return listNodePrograms(lab, node).map((word) => ({ word, help: 'program' }));
}
