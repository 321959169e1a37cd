import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getProgram } from '../../programs/index.ts';
import type { Suspect } from './causes.ts';
import { buildReferenceConfig } from './node-settings.ts';

/**
 * Compares a node's configuration files with those that the lab file would generate.
 * @param outputs What the `generatedFiles.command` of each program has printed, by the program's name.
 */
export function compareConfigFiles(lab: Lab, node: LabNode, outputs: Readonly<Record<string, string>>): Suspect[] {
  if (node.isBlank) return [];
  const comparison = { lab, node, generate: (one: LabNode) => buildReferenceConfig(lab, one).files };
  return Object.entries(outputs)
    .filter(([, output]) => output !== '')
    .flatMap(([program, output]) => getProgram(program).generatedFiles?.compare(output, comparison) ?? [])
    .map((difference) => ({ ...difference, node: node.name }));
}
