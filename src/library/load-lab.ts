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
import type { DriverName, KernelChoice, Ports } from '../model/words.ts';
import { adviceBrief } from '../output/advice.ts';
import { warnDeprecatedInFile } from '../output/deprecation-warnings.ts';
import { complain } from '../output/print.ts';

/** Overrides of a lab from the command line. */
export interface LabOptions {
  readonly name?: string;
  readonly kernel?: KernelChoice;
  readonly driver?: DriverName;
  /** How DPVS has its cards. */
  readonly dpvsPorts?: Ports;
  /** The folder, or the image, of the user's build of DPVS. */
  readonly dpvs?: string;
  /** The file of the user's keepalived, for directors of kernel LVS. */
  readonly keepalived?: string;
  /** The version, or the folder of the user's build, of the kernel of nodes under QEMU. */
  readonly qemu?: string;
  /** The folder of the user's build of FRR, for nodes that run it. */
  readonly frr?: string;
  /** Whether its files may be outside its folder. */
  readonly allowOutside?: boolean;
}

/** Takes what is the user's own, as far as the command line names it: before LAB_DPVS, LAB_KEEPALIVED, LAB_QEMU and LAB_FRR. */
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

/** Checks the name of a running copy: container names must allow it, and the schema sets the same limit. */
function checkName(name: string): void {
  if (!/^[a-z][a-z0-9-]{0,40}$/.test(name)) {
    throw new Failure('invalid-lab-name', { name });
  }
}

/**
 * Finds, reads and checks the lab that an argument names. Throws a usage failure with every mistake in it. With
 * `advises`, advice about it is told on stderr, briefly.
 */
export function loadLab(argument: string, options: LabOptions = {}, { advises = false } = {}): Lab {
  useBuild(options);
  if (options.name !== undefined) checkName(options.name);
  const file = findLabFile(argument);
  const result = readLabFile(file, options);
  if (!result.ok)
    throw new Failure('invalid-lab-file', {
      mistakes: result.error.map(formatDiagnostic).join('\n'),
      summary: `${counted(result.error.length, 'mistake')} in ${file}`,
    });
  warnDeprecatedInFile(advises ? findDeprecations(result.value) : result.value.source.deprecations);
  const brief = advises ? adviceBrief(argument, adviceOn(result.value)) : '';
  if (brief !== '') complain(brief);
  const lab = { ...result.value.lab, ...(labNames().includes(argument) ? {} : { from: resolve(argument) }) };
  // Who names a version of a kernel wants to see it run.
  const kernel = options.kernel ?? (options.qemu === undefined ? undefined : VERSIONED);
  if (kernel === undefined) return lab;
  // A kernel from the command line applies to nodes that need one; a node's own choice in the file stays, and so does the
  // one that gives its cards to a program.
  return {
    ...lab,
    nodes: lab.nodes.map((n) =>
      n.kernel === 'auto' && hugeMbOf(n) === undefined && (kernel === PLAIN || needsKernel(lab, n))
        ? { ...n, kernel }
        : n,
    ),
  };
}
