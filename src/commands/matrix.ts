import { Failure } from '../failure.ts';
import { VERSIONED } from '../kernels/index.ts';
import type { LabOptions } from '../library/load-lab.ts';
import { DRIVERS, KERNELS, STOCK_KERNELS } from '../model/words.ts';

/** The values that an axis accepts. */
interface AxisValues {
  readonly are: string;
  allow(value: string): boolean;
}

const oneOf = (words: readonly string[]) => ({
  are: `one of ${words.join(', ')}`,
  allow: (v: string) => words.includes(v),
});
const any = (are: string): AxisValues => ({ are, allow: () => true });

/** The options that `--matrix` can vary. */
const AXES = {
  kernel: oneOf([...KERNELS, ...STOCK_KERNELS]),
  driver: oneOf(DRIVERS),
  qemu: any('a version packaged by Debian, such as 6.1, or a folder containing a kernel'),
  keepalived: any(
    '`image` for the bundled version, a version packaged by Debian, such as 2.2.7, or the path to a binary or its folder',
  ),
  frr: any(
    '`image` for the bundled version, a version packaged by Debian, such as 8.4.4, or a folder containing a build',
  ),
} as const satisfies Readonly<Record<string, AxisValues>>;

type AxisName = keyof typeof AXES;

/** Selects the version bundled in the image. */
const OWN = 'image';

/** One dimension of a test matrix. */
export interface MatrixAxis {
  readonly name: AxisName;
  readonly values: readonly string[];
}

/** One combination of axis values. Every lab is tested once per cell. */
export interface MatrixCell {
  /** 1-based; used in the names of the cell's lab instances. */
  readonly number: number;
  /** For example `qemu=6.1 keepalived=./mine`. */
  readonly words: string;
  readonly options: Pick<LabOptions, 'kernel' | 'driver' | 'qemu' | 'keepalived' | 'frr'>;
}

/** Parses `AXIS=VALUE,VALUE`. Returns an error message if the text is invalid. */
export function parseAxis(written: string): MatrixAxis | string {
  const [name = '', listed] = written.split(/=(.*)/s, 2);
  if (!(Object.keys(AXES) as string[]).includes(name))
    return `expected AXIS=VALUE,VALUE, such as qemu=5.10,6.1, where AXIS is one of ${Object.keys(AXES).join(', ')}`;
  const axis = name as AxisName;
  const { are, allow }: AxisValues = AXES[axis];
  const values = [...new Set((listed ?? '').split(','))];
  return values.every((v) => v !== '' && allow(v)) ? { name: axis, values } : `each value of ${axis} must be ${are}`;
}

/**
 * Returns all combinations of axis values, with the last axis varying fastest. A kernel version, on either the `qemu`
 * or the `kernel` axis, implies `--kernel qemu` unless a kernel is set explicitly.
 */
export function cellsOf(axes: readonly MatrixAxis[], given: Pick<LabOptions, 'kernel'>): readonly MatrixCell[] {
  const all = axes.reduce<readonly (readonly (readonly [AxisName, string])[])[]>(
    (cells, { name, values }) => cells.flatMap((cell) => values.map((value) => [...cell, [name, value] as const])),
    [[]],
  );
  if (all.some((pairs) => pairs.some(isVersion) && pairs.some(([name]) => name === VERSIONED)))
    throw new Failure('kernel-version-twice', {});
  return all.map((pairs, i) => {
    const options = Object.fromEntries(
      pairs.map((pair): readonly [string, string] => {
        const [name, value] = pair;
        return isVersion(pair) ? [VERSIONED, value] : [name, value === OWN ? '' : value];
      }),
    );
    const implied = options[VERSIONED] !== undefined && (options['kernel'] ?? given.kernel) === undefined;
    return {
      number: i + 1,
      words: pairs.map(([name, value]) => `${name}=${value}`).join(' '),
      options: { ...options, ...(implied ? { kernel: VERSIONED } : {}) },
    };
  });
}

function isVersion([name, value]: readonly [AxisName, string]): boolean {
  return name === 'kernel' && STOCK_KERNELS.includes(value);
}
