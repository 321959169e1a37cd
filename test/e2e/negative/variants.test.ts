import { defineLiveVariants } from '../../support/live-variants.ts';
import { hasRecording } from '../../support/variant.ts';
import { FULL_VARIANTS } from '../../variants/index.ts';

defineLiveVariants(FULL_VARIANTS.filter((variant) => !hasRecording(variant)));
