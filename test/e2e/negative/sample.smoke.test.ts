import { defineLiveVariants } from '../../support/live-variants.ts';
import { SMOKE_VARIANTS } from '../../variants/index.ts';

await defineLiveVariants('sample', SMOKE_VARIANTS);
