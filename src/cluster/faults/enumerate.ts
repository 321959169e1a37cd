import { usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { hasTypedWork, hasUnreadNodes } from '../../core/model/machine.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Fault, type FaultKind, KERNEL_PROGRAM, runsCustomCommand } from '../../core/model/step.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { buildNodeConfig } from '../provision/build-node-config.ts';
import { FAULT_KINDS, faultDefinitions, getTargetedDataPlane } from './definitions.ts';
import { parseFault } from './parse.ts';

/** Returns the programs that the lab starts on a node, or that were found on a blank one. */
export function listNodePrograms(lab: Lab, node: LabNode): readonly string[] {
  if (node.isBlank) return (node.programs ?? []).map(({ name }) => name);
  return Object.keys(buildNodeConfig(lab, node).programs);
}

/**
 * Returns an error message if the fault targets a program that neither lvslab nor a user command can have started on
 * the node.
 */
export function validateFaultProgram(lab: Lab, { kind, node: name, program }: Fault): string | undefined {
  if (program === undefined || program === KERNEL_PROGRAM) return undefined;
  const node = getNode(lab, name);
  const programs = listNodePrograms(lab, node);
  if (programs.includes(program) || node.isBlank) return undefined;
  // Only supervised programs can be stopped gracefully.
  if (kind !== 'stop' && (node.setup !== undefined || runsCustomCommand(node, lab.scenario))) return undefined;
  const available = programs.length === 0 ? 'none' : programs.join(', ');
  return `the lab does not start a program "${program}" on ${name}${didYouMean(program, programs) || `; available programs: ${available}`}`;
}

/**
 * Parses a fault specification and validates it against the lab, as far as its blank nodes have been read.
 * @throws Failure if it is invalid.
 */
export function parseFaultOrThrow(lab: Lab, text: string): Fault {
  const parsed = parseFault(text, lab, { defersRoles: hasUnreadNodes(lab) });
  const problem = parsed.ok ? validateFaultProgram(lab, parsed.value) : parsed.error;
  if (parsed.ok && problem === undefined) return parsed.value;
  throw usageError('invalid-fault', `${problem}`, '`lab fault` lists every kind of fault');
}

/** Returns the fault that a text names, if lvslab may choose it for a lab. Every fault that no user has named passes through here. */
export function findFault(lab: Lab, text: string): Fault | undefined {
  const parsed = parseFault(text, lab);
  if (!parsed.ok || validateFaultProgram(lab, parsed.value) !== undefined) return undefined;
  return losesTypedWork(lab, parsed.value) ? undefined : parsed.value;
}

/** Lists every valid fault of one kind by generating candidates and filtering them through the parser. */
export function listFaultsOfKind(lab: Lab, kind: FaultKind): readonly string[] {
  const { amount } = faultDefinitions[kind];
  const vips = amount && amount.defaultValue === undefined ? [...new Set(lab.services.map((s) => s.vip))] : [];
  return lab.nodes
    .flatMap((node) => listTargets(lab, node))
    .flatMap((target) => [`${kind}:${target}`, ...vips.map((vip) => `${kind}:${target}=${vip}`)])
    .filter((text) => parseFault(text, lab).ok);
}

/** Returns every fault that a lab can have. */
export function listAllFaults(lab: Lab): readonly string[] {
  return FAULT_KINDS.flatMap((kind) => listFaultsOfKind(lab, kind));
}

/** Returns whether a fault restarts a blank node or its data plane, which discards what has only been typed into it. */
function losesTypedWork(lab: Lab, fault: Fault): boolean {
  if (!hasTypedWork(getNode(lab, fault.node))) return false;
  const { getNodeEffect, healsByRestart } = faultDefinitions[fault.kind];
  const endsDataPlane = fault.kind !== 'hang' && getTargetedDataPlane(lab, fault) !== undefined;
  return getNodeEffect(fault) === 'exited' || endsDataPlane || healsByRestart?.(fault, lab) === true;
}

/** Returns the fault that takes a whole node away without warning, and loses no typed work. */
export function formatNodeLoss(node: LabNode): string {
  return `${hasTypedWork(node) ? 'cut' : 'kill'}:${node.name}`;
}

/** Lists the possible fault targets on a node. */
function listTargets(lab: Lab, node: LabNode): readonly string[] {
  const segments = [...new Set(node.interfaces.map((i) => i.segment))];
  return [
    node.name,
    ...listNodePrograms(lab, node).map((program) => `${node.name}/${program}`),
    ...segments.map((segment) => `${node.name}@${segment}`),
    ...lab.nodes.filter((n) => n.kind === 'director' && n !== node).map((n) => `${node.name}+${n.name}`),
  ];
}

/** Returns whether a fault takes a whole node away. */
export function isNodeLoss(lab: Lab, { text, node }: Fault): boolean {
  return text === formatNodeLoss(getNode(lab, node));
}
