import { resolve } from 'node:path';
import { adviceOn, findDeprecations } from '../advice/advise.ts';
import { counted } from '../counted.ts';
import { hugeMbOf } from '../drivers/index.ts';
import { Failure } from '../failure.ts';
import { PLAIN, VERSIONED } from '../kernels/index.ts';
import { formatDiagnostic } from '../lab/diagnostic.ts';
import { labNames } from '../lab/names.ts';
import { findLabFile, readLabFile } from '../lab/read.ts';
import { needsKernel } from '../layout/kernel-needs.ts';
import type { Lab } from '../model/lab.ts';
import type { DriverName, KernelChoice, PortBackend } from '../model/words.ts';
import { adviceBrief } from '../output/advice.ts';
import { warnDeprecatedInFile } from '../output/deprecation-warnings.ts';
import { complain } from '../output/print.ts';

/** Command-line overrides for a lab. */
export interface LabOptions {
  readonly name?: string;
  readonly kernel?: KernelChoice;
  readonly driver?: DriverName;
  /** How DPVS attaches to its interfaces. */
  readonly dpvsPorts?: PortBackend;
  /** Folder or image with a custom DPVS build. */
  readonly dpvs?: string;
  /** Custom keepalived binary for kernel LVS directors. */
  readonly keepalived?: string;
  /** Kernel version, or folder with a custom kernel, for QEMU nodes. */
  readonly qemu?: string;
  /** Folder with a custom FRR build. */
  readonly frr?: string;
  /** Allow the lab to use files outside its folder. */
  readonly allowOutside?: boolean;
}

/** Overrides LAB_DPVS, LAB_KEEPALIVED, LAB_QEMU and LAB_FRR with the corresponding options. */
export function useBuild({
  dpvs,
  keepalived,
  qemu,
  frr,
}: Pick<LabOptions, 'dpvs' | 'keepalived' | 'qemu' | 'frr'>): void {
  if (dpvs !== undefined) process.env['LAB_DPVS'] = dpvs;
  if (keepalived !== undefined) process.env['LAB_KEEPALIVED'] = keepalived;
  if (qemu !== undefined) process.env['LAB_QEMU'] = qemu;
  if (frr !== undefined) process.env['LAB_FRR'] = frr;
}

/** The name becomes part of container names. The lab file schema has the same rule. */
function checkName(name: string): void {
  if (!/^[a-z][a-z0-9-]{0,40}$/.test(name)) {
    throw new Failure('invalid-lab-name', { name });
  }
}

/**
 * Finds, reads and validates a lab. With `printWarnings`, summarises lint warnings on stderr.
 * @throws Failure listing all errors in the file.
 */
export function loadLab(argument: string, options: LabOptions = {}, { printWarnings = false } = {}): Lab {
  useBuild(options);
  if (options.name !== undefined) checkName(options.name);
  const file = findLabFile(argument);
  const result = readLabFile(file, options);
  if (!result.ok)
    throw new Failure('invalid-lab-file', {
      mistakes: result.error.map(formatDiagnostic).join('\n'),
      summary: `${counted(result.error.length, 'error')} in ${file}`,
    });
  warnDeprecatedInFile(advises ? findDeprecations(result.value) : result.value.source.deprecations);
  const brief = printWarnings ? adviceBrief(argument, adviceOn(result.value)) : '';
  if (brief !== '') complain(brief);
  const lab = { ...result.value.lab, ...(labNames().includes(argument) ? {} : { from: resolve(argument) }) };
  // `--qemu` implies `--kernel qemu`.
  const kernel = options.kernel ?? (options.qemu === undefined ? undefined : VERSIONED);
  if (kernel === undefined) return lab;
  // `--kernel` applies to nodes that need a kernel. It does not override a kernel set in the lab file, or one required
  // to pass NICs to a userspace program.
  return {
    ...lab,
    nodes: lab.nodes.map((n) =>
      n.kernel === 'auto' && hugeMbOf(n) === undefined && (kernel === PLAIN || needsKernel(lab, n))
        ? { ...n, kernel }
        : n,
    ),
  };
}
