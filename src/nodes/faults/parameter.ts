import { parseDuration } from '../../core/net/duration.ts';
import type { FaultParameter } from './fault.ts';

const BITS_PER_UNIT: Readonly<Record<string, number>> = { bit: 1, kbit: 1e3, mbit: 1e6, gbit: 1e9 };

/** Each parser returns NaN for invalid text. */
const PARSERS = {
  duration: (text: string) => parseDuration(text) ?? Number.NaN,
  percentage: (text: string) => Number(/^(\d+(?:\.\d+)?)%$/.exec(text)?.[1]),
  rate: (text: string) => {
    const [, value, unit = ''] = /^(\d+)([kmg]?bit)$/.exec(text) ?? [];
    return Number(value) * Number(BITS_PER_UNIT[unit]);
  },
};

/** Defines a numeric fault parameter with an inclusive range. */
export function defineFaultParameter(
  quantity: keyof typeof PARSERS,
  { defaultValue, min, max }: { readonly defaultValue: string; readonly min: string; readonly max: string },
): FaultParameter {
  const parse = PARSERS[quantity];
  return {
    expects: `a ${quantity} such as ${defaultValue} (${min} to ${max})`,
    defaultValue,
    isValid: (text) => parse(text) >= parse(min) && parse(text) <= parse(max),
  };
}
