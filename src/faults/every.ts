import { Failure } from '../failure.ts';
import { partOf } from '../layout/part-of.ts';
import type { Fault } from '../model/fault.ts';
import type { Lab } from '../model/lab.ts';
import { nodeOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { isCommanded } from '../model/step.ts';
import type { FaultKind } from '../model/words.ts';
import { didYouMean } from '../nearest.ts';
import { faults } from './index.ts';
import { parseFault } from './parse.ts';
import { KERNEL } from './program-effects.ts';

/** Returns the programs that the lab starts on a node. */
export function programsOn(lab: Lab, node: LabNode): readonly string[] {
  return Object.keys(partOf(lab, node).programs);
}

/**
 * Returns an error message if the fault targets a program that neither lvslab nor a user command can have started on
 * the node.
 */
export function missesProgram(lab: Lab, { kind, node: name, program }: Fault): string | undefined {
  if (program === undefined || program === KERNEL) return undefined;
  const node = nodeOf(lab, name);
  const own = programsOn(lab, node);
  if (own.includes(program)) return undefined;
  // Only supervised programs can be stopped gracefully.
  if (kind !== 'stop' && (node.setup !== undefined || isCommanded(node, lab.scenario))) return undefined;
  const there = own.length === 0 ? 'none' : own.join(', ');
  return `the lab does not start a program "${program}" on ${name}${didYouMean(program, own) || `; available programs: ${there}`}`;
}

/**
 * Parses a fault specification and validates it against the lab.
 * @throws Failure if it is invalid.
 */
export function faultIn(lab: Lab, text: string): Fault {
  const parsed = parseFault(text, lab);
  if (!parsed.ok) throw new Failure('invalid-fault', { mistake: parsed.error });
  const mistake = missesProgram(lab, parsed.value);
  if (mistake !== undefined) throw new Failure('invalid-fault', { mistake });
  return parsed.value;
}

/** Lists every valid fault of one kind by generating candidates and filtering them through the parser. */
export function faultsOfKind(lab: Lab, kind: FaultKind): readonly string[] {
  const { amount } = faults[kind];
  const vips = amount && amount.standard === undefined ? [...new Set(lab.services.map((s) => s.vip))] : [];
  return lab.nodes
    .flatMap((node) => aimsAt(lab, node))
    .flatMap((aim) => [`${kind}:${aim}`, ...vips.map((vip) => `${kind}:${aim}=${vip}`)])
    .filter((text) => parseFault(text, lab).ok);
}

/** Returns every fault that a lab can have. */
export function everyFault(lab: Lab): readonly string[] {
  return (Object.keys(faults) as FaultKind[]).flatMap((kind) => faultsOfKind(lab, kind));
}

/** Lists the possible fault targets on a node. */
function aimsAt(lab: Lab, node: LabNode): readonly string[] {
  const segments = [...new Set(node.interfaces.map((i) => i.segment))];
  return [
    node.name,
    ...programsOn(lab, node).map((program) => `${node.name}/${program}`),
    ...segments.map((segment) => `${node.name}@${segment}`),
    ...lab.nodes.filter((n) => n.kind === 'director' && n !== node).map((n) => `${node.name}+${n.name}`),
  ];
}
