import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { listArchives, VARIANT_RECORDINGS_FOLDER } from '../support/archive.ts';
import { getRecordingPath, prepareVariants, testRecorded } from '../support/variant.ts';
import { FULL_VARIANTS } from '../variants/index.ts';

const variants = await prepareVariants(
  FULL_VARIANTS.filter(({ live }) => !live),
  mkdtempSync(join(tmpdir(), 'lvslab-replay-')),
);
const paths = listArchives([VARIANT_RECORDINGS_FOLDER]);

// The others run in test/e2e/negative.
for (const variant of variants.filter(({ isRecorded }) => isRecorded)) it(variant.name, () => testRecorded(variant));

it('has a variant for every recording', () =>
  expect(paths.filter((path) => !variants.some(({ name }) => path === getRecordingPath(name)))).toEqual([]));

it('has no temporary folder in a recording', () =>
  expect(paths.filter((path) => brotliDecompressSync(readFileSync(path)).includes('lvslab-tests-'))).toEqual([]));
