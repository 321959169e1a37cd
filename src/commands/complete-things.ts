import { faultsOfKind, programsOn } from '../faults/every.ts';
import { faults } from '../faults/index.ts';
import type { Lab } from '../model/lab.ts';
import { linksOf } from '../model/lookup.ts';
import type { FaultKind } from '../model/words.ts';
import type { CompletionCandidate } from './complete-line.ts';

export function nodesOf(lab: Lab): readonly CompletionCandidate[] {
  return lab.nodes.map(({ name, kind }) => ({ word: name, help: kind }));
}

export function placesOf(lab: Lab): readonly CompletionCandidate[] {
  const devices = lab.nodes.flatMap((n) => linksOf(n).map((l) => ({ word: `${n.name}:${l.name}`, help: 'device' })));
  return [...lab.segments.map(({ name }) => ({ word: name, help: 'segment' })), ...nodesOf(lab), ...devices];
}

/** Completes the fault kind first, then the faults of that kind that are valid in this lab. */
export function faultsOf(lab: Lab, typed: string): readonly CompletionCandidate[] {
  const kinds = Object.keys(faults) as FaultKind[];
  const kind = kinds.find((k) => typed.startsWith(`${k}:`));
  if (kind !== undefined) return faultsOfKind(lab, kind).map((word) => ({ word, help: '' }));
  return kinds
    .filter((k) => k.startsWith(typed) && faultsOfKind(lab, k).length > 0)
    .map((k) => ({ word: `${k}:`, help: faults[k].summary }));
}

/** Completes `svc ACTION PROGRAM` for `lab exec`. */
export function commandOf(lab: Lab, node: string, before: readonly string[]): readonly CompletionCandidate[] {
  const found = lab.nodes.find((n) => n.name === node);
  if (!found) return [];
  if (before.length === 0) return [{ word: 'svc', help: 'Manage the programs on the node' }];
  if (before[0] !== 'svc') return [];
  if (before.length === 1) return ['status', 'start', 'stop'].map((word) => ({ word, help: '' }));
  return before[1] === 'status' ? [] : programsOn(lab, found).map((word) => ({ word, help: 'program' }));
}
