import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { drivers } from '../../src/programs/drivers/index.ts';
import { listVariants, type VariantGroup } from '../variants/index.ts';
import { useFakeDpvsBuild } from './fake-dpvs-build.ts';
import {
  findRecording,
  hasRecording,
  type NamedVariant,
  prepareVariant,
  recordVariant,
  testRecorded,
} from './variant.ts';
import { formatRunVerdicts } from './verdicts.ts';

/** `missing` or `all`. Set by scripts/record-variants.mjs. */
const RECORDING_MODE = process.env['LAB_RECORD_VARIANTS'];
/** Recording may have to build an image and boot QEMU. In the full tier, a replay gets only the CPU time that labs leave. */
const TIMEOUT_MS = 900_000;

/** Defines a test for each variant of a group that has a recording, or is about to get one. */
export function defineReplays(group: VariantGroup): void {
  // A replay needs no DPVS, but the lab's images are named after the build.
  if (!RECORDING_MODE) useFakeDpvsBuild();
  const parent = mkdtempSync(join(tmpdir(), 'lvslab-replay-'));
  const isReplayed = (variant: NamedVariant) => (RECORDING_MODE ? !variant.live : hasRecording(variant));
  const lacksDpvs = RECORDING_MODE !== undefined && drivers.dpvs.checkBuild() !== undefined;
  for (const variant of listVariants(group).filter(isReplayed)) {
    const options = { timeout: TIMEOUT_MS, skip: variant.needsDpvs === true && lacksDpvs };
    it(variant.name, options, () => replayVariant(variant, parent));
  }
}

async function replayVariant(named: NamedVariant, parent: string): Promise<void> {
  const variant = await prepareVariant(named, parent);
  let recording = RECORDING_MODE === 'all' ? undefined : findRecording(variant);
  if (RECORDING_MODE) recording ??= await recordVariant(variant);
  if (!recording)
    throw new Error(
      `its files have changed since its recording, and now have the digest ${variant.digest}; run \`node scripts/record-variants.mjs\``,
    );
  expect(formatRunVerdicts(await testRecorded(variant, recording))).toMatchSnapshot();
}
