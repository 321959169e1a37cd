import { defineLiveVariants } from '../../support/live-variants.ts';
import { FULL_VARIANTS } from '../../variants/index.ts';

await defineLiveVariants('variant', FULL_VARIANTS);
