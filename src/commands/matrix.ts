import { Failure } from '../failure.ts';
import { VERSIONED } from '../kernels/index.ts';
import type { LabOptions } from '../library/load-lab.ts';
import { DRIVERS, KERNELS, STOCK_KERNELS } from '../model/words.ts';

/** What a value of an axis is, in words, and which texts are one. */
interface Values {
  readonly are: string;
  allow(value: string): boolean;
}

const oneOf = (words: readonly string[]) => ({
  are: `one of ${words.join(', ')}`,
  allow: (v: string) => words.includes(v),
});
const any = (are: string): Values => ({ are, allow: () => true });

/** What a matrix may vary. */
const AXES = {
  kernel: oneOf([...KERNELS, ...STOCK_KERNELS]),
  driver: oneOf(DRIVERS),
  qemu: any('a version that Debian carries, such as 6.1, or a folder with a kernel'),
  keepalived: any(
    '`image` for the image’s own, a version that Debian carries, such as 2.2.7, or a program or its folder',
  ),
  frr: any('`image` for the image’s own, a version that Debian carries, such as 8.4.4, or a folder with a build'),
} as const satisfies Readonly<Record<string, Values>>;

type AxisName = keyof typeof AXES;

/** The value that stands for what the image has. */
const OWN = 'image';

/** One thing that differs between the cells of a matrix, with its values. */
export interface Axis {
  readonly name: AxisName;
  readonly values: readonly string[];
}

/** One combination of values, with which each lab is tested. */
export interface Cell {
  /** Its number, from 1: the copies of labs in it are named after it. */
  readonly number: number;
  /** Its values in words: `qemu=6.1 keepalived=./mine`. */
  readonly words: string;
  readonly options: Pick<LabOptions, 'kernel' | 'driver' | 'qemu' | 'keepalived' | 'frr'>;
}

/** Reads `AXIS=VALUE,VALUE`. Returns what was expected instead, in words, if it is something else. */
export function parseAxis(written: string): Axis | string {
  const [name = '', listed] = written.split(/=(.*)/s, 2);
  if (!(Object.keys(AXES) as string[]).includes(name))
    return `expected AXIS=VALUE,VALUE with one of ${Object.keys(AXES).join(', ')}, such as qemu=5.10,6.1`;
  const axis = name as AxisName;
  const { are, allow }: Values = AXES[axis];
  const values = [...new Set((listed ?? '').split(','))];
  return values.every((v) => v !== '' && allow(v)) ? { name: axis, values } : `each value of ${axis} is ${are}`;
}

/**
 * Returns all combinations of the values of axes, the last axis changing fastest. Versions of the kernel under QEMU mean that
 * nodes run it, unless the kernel is said otherwise; so does a version as a kernel.
 */
export function cellsOf(axes: readonly Axis[], given: Pick<LabOptions, 'kernel'>): readonly Cell[] {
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

/** Returns whether a kernel is named by its version. */
function isVersion([name, value]: readonly [AxisName, string]): boolean {
  return name === 'kernel' && STOCK_KERNELS.includes(value);
}
