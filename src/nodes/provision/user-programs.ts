import type { LabNode } from '../../core/model/node.ts';
import { EMPTY_NODE_CONFIG, type NodeConfig, type NodeProgram, withEnvironment } from '../base/node-config.ts';
import { type Image, insertBelowCustomFiles } from '../images/images.ts';
import { addPackages } from '../images/packages.ts';

/** Configures a node's `programs`. Each command is stored as a script, because it may have several lines. */
export function buildUserProgramsConfig(node: LabNode): NodeConfig {
  const { programs = [] } = node;
  const getPath = (name: string) => `/lab/programs/${name}.sh`;
  const entries = programs.map(({ name, ready, configPaths }): [string, NodeProgram] => [
    name,
    {
      command: withEnvironment(node, ['sh', '-e', getPath(name)]),
      ready,
      after: [],
      ...(configPaths && { configPaths }),
    },
  ]);
  return {
    ...EMPTY_NODE_CONFIG,
    files: Object.fromEntries(programs.map(({ name, command }) => [getPath(name), `${toForeground(command)}\n`])),
    programs: Object.fromEntries(entries),
    checks: programs.flatMap(({ name, check, configPaths: [file = ''] = [] }) =>
      check ? { program: name, file, command: check.split(' ') } : [],
    ),
  };
}

/** Makes a simple command replace its shell, so that signals reach the program itself. */
function toForeground(command: string): string {
  const unquoted = command.trim().replaceAll(/'[^']*'|"[^"]*"/g, '');
  return /[;&|(\n]|^(exec\s|\w+=)/.test(unquoted) ? command : `exec ${command}`;
}

/** Adds the layer with a node's `packages` to its image. */
export function withPackages(image: Image, { packages }: LabNode): Image {
  return packages ? insertBelowCustomFiles(image, (parent) => addPackages(parent, packages)) : image;
}
