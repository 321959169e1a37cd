import { defineLiveVariants } from '../../support/live-variants.ts';
import { SMOKE_VARIANTS } from '../../variants/index.ts';

defineLiveVariants(SMOKE_VARIANTS);
