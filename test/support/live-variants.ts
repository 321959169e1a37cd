import { it } from 'vitest';
import { drivers } from '../../src/programs/drivers/index.ts';
import { setUpLabSuite } from './docker.ts';
import { type NamedVariant, prepareVariants, recordVariant, testLive } from './variant.ts';

/** Allows for building an image, and for booting QEMU. */
const TIMEOUT_MS = 600_000;

/** `missing` or `all`. Set by scripts/record-variants.mjs. */
const RECORDING_MODE = process.env['LAB_RECORD_VARIANTS'];

/** Defines a test for each variant that is live or has no recording. Lab names start with `prefix`. */
export async function defineLiveVariants(prefix: string, variants: readonly NamedVariant[]): Promise<void> {
  const folder = setUpLabSuite(prefix, (lab) => lab.startsWith(`${prefix}-`));
  const hasDpvs = drivers.dpvs.checkBuild() === undefined;
  for (const variant of await prepareVariants(variants, folder)) {
    if (RECORDING_MODE && variant.live) continue;
    if (variant.isRecorded && !variant.live && RECORDING_MODE !== 'all') continue;
    it.skipIf(variant.needsDpvs && !hasDpvs)(variant.name, { timeout: TIMEOUT_MS }, async () => {
      const report = await testLive(variant, `${prefix}-`);
      if (RECORDING_MODE) recordVariant(variant, report);
    });
  }
}
