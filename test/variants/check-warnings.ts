/** The warnings that checks find in a recording, and those of switches, each with its cured twin. */
import type { Variant } from '../support/variant.ts';

export const CHECK_WARNING_VARIANTS: readonly Variant[] = [];
