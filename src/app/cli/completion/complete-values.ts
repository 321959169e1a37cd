import type { Lab } from '../../../core/model/lab.ts';
import { getLinks, listServices } from '../../../core/model/lookup.ts';
import { FAULT_KINDS, faultDefinitions } from '../../../nodes/faults/definitions.ts';
import { listFaultsOfKind, listNodePrograms } from '../../../nodes/faults/enumerate.ts';
import type { CompletionCandidate } from './complete-line.ts';

export function completeServices(lab: Lab): readonly CompletionCandidate[] {
  return listServices(lab).map(({ name, vip }) => ({ word: name, help: vip }));
}

export function completeNodes(lab: Lab): readonly CompletionCandidate[] {
  return lab.nodes.map(({ name, kind }) => ({ word: name, help: kind }));
}

export function completeCaptureLocations(lab: Lab): readonly CompletionCandidate[] {
  const devices = lab.nodes.flatMap((n) => getLinks(n).map((l) => ({ word: `${n.name}:${l.name}`, help: 'device' })));
  return [...lab.segments.map(({ name }) => ({ word: name, help: 'segment' })), ...completeNodes(lab), ...devices];
}

/** Completes the fault kind first, then the faults of that kind that are valid in this lab. */
export function completeFaults(lab: Lab, typed: string): readonly CompletionCandidate[] {
  const kind = FAULT_KINDS.find((k) => typed.startsWith(`${k}:`));
  if (kind !== undefined) return listFaultsOfKind(lab, kind).map((word) => ({ word, help: '' }));
  return FAULT_KINDS.filter((k) => k.startsWith(typed) && listFaultsOfKind(lab, k).length > 0).map((k) => ({
    word: `${k}:`,
    help: faultDefinitions[k].summary,
  }));
}

/** Completes `svc ACTION PROGRAM` for `lab exec`. */
export function completeNodeCommand(
  lab: Lab,
  node: string,
  previousWords: readonly string[],
): readonly CompletionCandidate[] {
  const found = lab.nodes.find((n) => n.name === node);
  if (!found) return [];
  if (previousWords.length === 0) return [{ word: 'svc', help: 'Manage the programs on the node' }];
  if (previousWords[0] !== 'svc') return [];
  if (previousWords.length === 1) return ['status', 'start', 'stop'].map((word) => ({ word, help: '' }));
  return previousWords[1] === 'status' ? [] : listNodePrograms(lab, found).map((word) => ({ word, help: 'program' }));
}
