import { mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { prepareVariants, testRecorded, VARIANT_RECORDINGS_FOLDER } from '../support/variant.ts';
import { FULL_VARIANTS } from '../variants/index.ts';

const MAX_TOTAL_BYTES = 20e6;

const variants = await prepareVariants(
  FULL_VARIANTS.filter(({ live }) => !live),
  mkdtempSync(join(tmpdir(), 'lvslab-replay-')),
);
const files = readdirSync(VARIANT_RECORDINGS_FOLDER, { recursive: true, encoding: 'utf8' }).filter((file) =>
  file.endsWith('.gz'),
);
const paths = files.map((file) => join(VARIANT_RECORDINGS_FOLDER, file));

// The others run in test/e2e/negative/variants.test.ts.
for (const variant of variants.filter(({ isRecorded }) => isRecorded)) it(variant.name, () => testRecorded(variant));

it('has a variant for every recording', () =>
  expect(files.filter((file) => !variants.some(({ name }) => file === join(name, basename(file))))).toEqual([]));

it('keeps the recordings small', () =>
  expect(paths.reduce((sum, path) => sum + statSync(path).size, 0)).toBeLessThan(MAX_TOTAL_BYTES));

it('has no temporary folder in a recording', () =>
  expect(paths.filter((path) => gunzipSync(readFileSync(path)).includes('lvslab-tests-'))).toEqual([]));
