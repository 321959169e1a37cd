import { commandError } from '../../core/errors/failure.ts';
import { BUNDLED_BUILD, DRIVERS, KERNELS, STOCK_KERNELS } from '../../core/model/keywords.ts';
import { CUSTOMIZABLE_KERNEL } from '../../nodes/kernels/index.ts';
import { describeBuildValues } from '../../programs/builds.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import { mapBuilds } from '../../programs/index.ts';
import type { LabOptions } from '../library/load-lab.ts';

/** The options that `--matrix` can vary, each with its choices or a description of its values. */
const AXES = {
  kernel: [...KERNELS, ...STOCK_KERNELS],
  driver: DRIVERS,
  dpvs: 'the bin folder of a DPVS build, or an image that contains it',
  qemu: 'a version packaged by Debian, such as 6.1, or a folder containing a kernel',
  ...mapBuilds((builds) => `\`${BUNDLED_BUILD}\` for the bundled version, or ${describeBuildValues(builds)}`),
};

type AxisName = keyof typeof AXES;

/** One dimension of a test matrix. */
export interface MatrixAxis {
  readonly name: AxisName;
  readonly values: readonly string[];
}

/** One combination of axis values. Every lab is tested once per cell. */
interface MatrixCell {
  /** 1-based; used in the names of the cell's lab instances. */
  readonly number: number;
  /** For example `qemu=6.1 keepalived=./mine`. */
  readonly label: string;
  readonly options: Pick<LabOptions, AxisName>;
}

/** Parses `AXIS=VALUE,VALUE`. Returns an error message if the text is invalid. */
export function parseAxis(text: string): MatrixAxis | string {
  const [name = '', valueList = ''] = text.split(/=(.*)/s, 2);
  if (!Object.hasOwn(AXES, name))
    return `expected AXIS=VALUE,VALUE, such as qemu=5.10,6.1, where AXIS is one of ${Object.keys(AXES).join(', ')}`;
  const axis = name as AxisName;
  const accepted: string | readonly string[] = AXES[axis];
  const values = [...new Set(valueList.split(','))];
  if (values.every((v) => v !== '' && (typeof accepted === 'string' || accepted.includes(v))))
    return { name: axis, values };
  return `each value of ${axis} must be ${typeof accepted === 'string' ? accepted : `one of ${accepted.join(', ')}`}`;
}

/**
 * Returns all combinations of axis values, with the last axis varying fastest. A kernel version, on either the `qemu`
 * or the `kernel` axis, implies `--kernel qemu` unless a kernel is set explicitly. A DPVS build implies `--driver dpvs` likewise.
 */
export function expandMatrix(
  axes: readonly MatrixAxis[],
  baseOptions: Pick<LabOptions, 'kernel'> & { readonly driver?: string },
): readonly MatrixCell[] {
  const combinations = axes.reduce<readonly (readonly (readonly [AxisName, string])[])[]>(
    (cells, { name, values }) => cells.flatMap((cell) => values.map((value) => [...cell, [name, value] as const])),
    [[]],
  );
  if (combinations.some((pairs) => pairs.some(isKernelVersion) && pairs.some(([name]) => name === CUSTOMIZABLE_KERNEL)))
    throw commandError(
      '--matrix kernel=VERSION and --matrix qemu both specify kernel versions',
      'use only one of them',
    );
  return combinations.map((pairs, i) => {
    const options: Record<string, string> = {};
    for (const [name, value] of pairs)
      options[isKernelVersion([name, value]) ? CUSTOMIZABLE_KERNEL : name] = value === BUNDLED_BUILD ? '' : value;
    if (CUSTOMIZABLE_KERNEL in options && baseOptions.kernel === undefined) options['kernel'] ??= CUSTOMIZABLE_KERNEL;
    if ('dpvs' in options && baseOptions.driver === undefined) options['driver'] ??= CUSTOM_BUILD_DRIVER;
    return { number: i + 1, label: pairs.map(([name, value]) => `${name}=${value}`).join(' '), options };
  });
}

/** Returns the name of a lab's copy in a cell. */
export function formatCellName(lab: string, { number }: MatrixCell): string {
  return `${lab}-${number}`;
}

function isKernelVersion([name, value]: readonly [AxisName, string]): boolean {
  return name === 'kernel' && STOCK_KERNELS.includes(value);
}
