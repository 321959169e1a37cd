import { it } from 'vitest';
import { drivers } from '../../src/programs/drivers/index.ts';
import { setUpLabSuite } from './docker.ts';
import { getLabName, type NamedVariant, prepareVariant, testLive } from './variant.ts';

/** Allows for building an image, and for booting QEMU. */
const TIMEOUT_MS = 600_000;

/** Defines a test for each variant. They run at once, as far as the project's `maxConcurrency` allows. */
export function defineLiveVariants(variants: readonly NamedVariant[]): void {
  const folder = setUpLabSuite('variants', (lab) => variants.some((variant) => lab.startsWith(getLabName(variant))));
  const hasDpvs = drivers.dpvs.checkBuild() === undefined;
  for (const variant of variants) {
    const options = { timeout: TIMEOUT_MS, concurrent: true, skip: variant.needsDpvs === true && !hasDpvs };
    it(variant.name, options, async () => testLive(await prepareVariant(variant, folder)));
  }
}
