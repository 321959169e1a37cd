import { defineLiveVariants } from '../../support/live-variants.ts';
import { selectShard } from '../../variants/index.ts';

await defineLiveVariants('variant1', selectShard(1));
