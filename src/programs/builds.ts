// Chooses the version or build of a program that a node runs.

import { isAbsolute, resolve } from 'node:path';
import { BUNDLED_BUILD, PROGRAM_VERSION_PATTERN } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import type { LabNode } from '../core/model/node.ts';
import { readFileText } from '../nodes/base/node-config.ts';
import { resolveProgramOverride } from '../nodes/images/custom-build.ts';
import { addDebianVersion, type Image, insertBelowCustomFiles } from '../nodes/images/images.ts';
import type { ProgramBuilds } from './program.ts';

/** A replacement for a bundled program. */
export interface Build {
  /** A version packaged by Debian, or the absolute path of the user's build. */
  readonly value: string;
  /** Starts a sentence which the value completes: "the lab file specifies". */
  readonly origin: string;
}

/** Resolves a value of `builds` or of a flag. Returns undefined if it names the bundled program. */
export function toBuild(builds: ProgramBuilds, value: string, origin = 'the lab file specifies'): Build | undefined {
  if (value === BUNDLED_BUILD || value === builds.bundled) return undefined;
  return { value: PROGRAM_VERSION_PATTERN.test(value) || !builds.custom ? value : resolve(value), origin };
}

/**
 * Returns what replaces the bundled program on a node, if anything. The node's own `builds` take precedence over the
 * flag, and the flag over the lab's `builds`. Those two apply only to nodes that run the program, as a blank node may.
 */
export function resolveBuild(builds: ProgramBuilds, lab: Lab, node: LabNode): Build | undefined {
  const own = node.builds?.[builds.name];
  if (own !== undefined) return toBuild(builds, own);
  const override = resolveProgramOverride(builds.name, lab.builds);
  const mayRun = node.isBlank && !builds.explainFixed?.(node.driver);
  if (!override || !(mayRun || builds.runsOn(lab, node))) return undefined;
  return toBuild(builds, override.value, override.origin);
}

/** Returns the version of a program that a node runs, such as `3.0`, or the absolute path of the user's build. */
export function getNodeVersion(builds: ProgramBuilds, lab: Lab, node: LabNode): string {
  return resolveBuild(builds, lab, node)?.value ?? builds.bundled;
}

/** Describes the values that choose a build, as a noun phrase. */
export function describeBuildValues({ versions, custom }: ProgramBuilds): string {
  const version = `a version packaged by Debian (${Object.keys(versions).join(', ')})`;
  return custom ? `${custom.description}, or ${version}` : version;
}

/** Returns an error message if a build cannot be used. Only the mirror knows whether a version exists. */
export function validateBuild(builds: ProgramBuilds, { value, origin }: Build): string | undefined {
  if (PROGRAM_VERSION_PATTERN.test(value)) return undefined;
  const problem = builds.custom ? builds.custom.findProblem(value) : 'is not a version';
  return problem && `${origin} ${value}, which ${problem}; specify ${describeBuildValues(builds)}`;
}

/** Adds a build to a node's image. */
export function addBuild(image: Image, builds: ProgramBuilds, { value }: Build, node: LabNode): Image {
  const { name, versions, files, custom } = builds;
  if (custom && isAbsolute(value)) return custom.addToImage(image, value);
  const release = Object.entries(versions).find(([version]) => `${value}.`.startsWith(`${version}.`))?.[1];
  const packages = [name, ...(builds.listModulePackages?.(node) ?? [])];
  return insertBelowCustomFiles(image, (parent) =>
    addDebianVersion(parent, { program: name, version: value, release, packages, files }),
  );
}

/** Returns whether a node installs a package of this name, or mentions the program in a command or its setup script. */
export function usesProgram({ packages = [], programs = [], setup }: LabNode, name: string): boolean {
  const commands = [...programs.map(({ command }) => command), setup ? readFileText(setup) : ''];
  const word = new RegExp(`\\b${name}(?![\\w./-])`);
  return packages.includes(name) || commands.some((command) => word.test(command));
}
