import { resolve } from 'node:path';
import { hasKernelRequirements } from '../../cluster/provision/kernel-requirements.ts';
import { listLabNames } from '../../config/discovery.ts';
import type { LintWarning } from '../../config/lint/lint.ts';
import { lintLab } from '../../config/lint/lint.ts';
import { readLabFileOnce } from '../../config/load-once.ts';
import { findLabFile } from '../../config/read.ts';
import type { LabOverrides } from '../../config/resolve/resolver.ts';
import type { LabSource } from '../../config/source.ts';
import { type Diagnostic, formatDiagnostic } from '../../core/errors/diagnostic.ts';
import { environmentError, type Failure, usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { pluralize } from '../../core/text/format.ts';
import { isFile } from '../../core/util/safe-read.ts';
import { getBuildVariable } from '../../nodes/images/custom-build.ts';
import { CUSTOMIZABLE_KERNEL, HOST_KERNEL } from '../../nodes/kernels/index.ts';
import { requiredHugePagesMb } from '../../programs/drivers/index.ts';
import { BUILD_NAMES } from '../../programs/index.ts';
import { summarizeLintWarnings } from '../../report/terminal/lint-warnings.ts';
import { printError } from '../../report/terminal/print.ts';
import type { UpOptions } from './options.ts';

/** The options that override a lab file. */
export type LabOptions = Omit<UpOptions, 'containers' | 'labels' | 'signal' | 'onEvent' | 'startTimeoutMs'>;

/** The options that choose a build, each of which has an environment variable. */
export const BUILD_OPTIONS = ['dpvs', 'qemu', ...BUILD_NAMES] as const;

/** Overrides LAB_DPVS, LAB_KEEPALIVED and the like with the corresponding options. */
export function applyBuildOverrides(options: Omit<LabOptions, 'driver'>): void {
  for (const name of BUILD_OPTIONS)
    if (options[name] !== undefined) process.env[getBuildVariable(name)] = options[name];
}

/** Returns the options that a running lab remembers. */
export function getOverrides(options: LabOptions & Pick<LabOverrides, 'servers'>) {
  // `--qemu` implies `--kernel qemu`.
  const kernel = options.kernel ?? (options.qemu === undefined ? undefined : CUSTOMIZABLE_KERNEL);
  const { driver, dpvsPorts, servers } = options;
  return {
    ...(kernel && { kernel }),
    ...(driver && { driver }),
    ...(dpvsPorts && { dpvsPorts }),
    ...(servers && { servers }),
  };
}

/** @throws Failure if the name cannot be part of container names. The lab file schema has the same rule. */
export function validateLabName(name: string): void {
  if (!/^[a-z][a-z0-9-]{0,40}$/.test(name))
    throw usageError(
      'invalid-lab-name',
      `invalid lab name "${name}"`,
      'use up to 41 lower-case letters, digits and hyphens, starting with a letter',
    );
}

/** Creates the error that lists the problems of a lab's files. */
export function createInvalidLabFailure(errors: readonly Diagnostic[], files: string): Failure {
  if (errors.some(({ isUnsupported }) => isUnsupported))
    return environmentError('unsupported-files', errors.map(formatDiagnostic).join('\n'));
  const summary = `${pluralize(errors.length, 'error')} in ${files}`;
  return usageError('invalid-lab-file', errors.map(formatDiagnostic).join('\n'), summary);
}

function findSoftwareLines({ nodes }: Lab, source: LabSource): Readonly<Record<string, number | undefined>> {
  const paths = nodes.flatMap(({ name, container, packages }) => [
    ...(container ? [['nodes', name, 'image']] : []),
    ...(packages ? [['nodes', name, 'packages']] : []),
  ]);
  return Object.fromEntries(paths.map((path) => [path.join('.'), source.createDiagnostic(path, '').location?.line]));
}

/**
 * Finds, reads and validates a lab. With `printWarnings`, summarises lint warnings on stderr.
 * @throws Failure listing all errors in the file.
 */
export function loadLab(
  argument: string,
  options: LabOptions & Pick<LabOverrides, 'servers'> = {},
  { printWarnings = false } = {},
): Lab {
  applyBuildOverrides(options);
  if (options.name !== undefined) validateLabName(options.name);
  const file = findLabFile(argument);
  const result = readLabFileOnce(file, options);
  if (!result.ok) throw createInvalidLabFailure(result.error, file);
  const warnings = printWarnings ? summarizeLintWarnings(argument, lintLab(result.value)) : '';
  if (warnings !== '') printError(warnings);
  const overrides = getOverrides(options);
  const { kernel } = overrides;
  const { allowOutside = false } = options;
  const buildFlags = [...BUILD_NAMES, CUSTOMIZABLE_KERNEL].flatMap((name) =>
    process.env[getBuildVariable(name)] ? `--${name}` : [],
  );
  const lab: Lab = {
    ...result.value.lab,
    ...(listLabNames().includes(argument) ? {} : { from: resolve(argument) }),
    origin: {
      file: resolve(file),
      allowOutside,
      overrides,
      ...(buildFlags.length > 0 && { buildFlags }),
      lines: findSoftwareLines(result.value.lab, result.value.source),
    },
  };
  if (kernel === undefined) return lab;
  // `--kernel` applies to nodes that need a kernel. It does not override a kernel set in the lab file, or one required
  // to pass NICs to a userspace program.
  const takesKernel = (node: LabNode) =>
    node.kernel === 'auto' &&
    requiredHugePagesMb(node) === undefined &&
    (kernel === HOST_KERNEL || hasKernelRequirements(lab, node));
  const blank = lab.nodes.find((node) => node.isBlank && takesKernel(node));
  if (blank && kernel === HOST_KERNEL)
    throw usageError(
      'blank-node-kernel',
      `--kernel ${kernel} does not apply to the blank node ${blank.name}, which boots systemd on a kernel of its own`,
      'use `--kernel uml` or `--kernel qemu`',
    );
  return { ...lab, nodes: lab.nodes.map((node) => (takesKernel(node) ? { ...node, kernel } : node)) };
}

/** Lints the files of a lab that has been loaded. Returns nothing if they are gone or have become invalid since. */
export function listLintWarnings({ name, origin }: Lab): readonly LintWarning[] {
  if (!origin || !isFile(origin.file)) return [];
  const result = readLabFileOnce(origin.file, { ...origin.overrides, name, allowOutside: origin.allowOutside });
  return result.ok ? lintLab(result.value) : [];
}
