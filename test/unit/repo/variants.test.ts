import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { listArchives, VARIANT_RECORDINGS_FOLDER } from '../../support/archive.ts';
import { listCheckIds } from '../../support/check-ids.ts';
import { readDigests } from '../../support/replay/digests.ts';
import { getRecordingPath } from '../../support/variant.ts';
import { FULL_VARIANTS, SMOKE_VARIANTS, VARIANT_GROUPS } from '../../variants/index.ts';

const variants = [...SMOKE_VARIANTS, ...FULL_VARIANTS];

it('has a variant for every check ID, in which that check fails', () => {
  const covered = new Set(variants.flatMap(({ fails = [] }) => fails));
  expect(listCheckIds().filter((id) => !covered.has(id))).toEqual([]);
});

it('gives every variant a name of its own', () => {
  const names = variants.map(({ name }) => name);
  expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
});

it('has a file in test/replay for every group', () => {
  const readGroup = (group: string) => readFileSync(`test/replay/${group}.test.ts`, 'utf8');
  for (const group of VARIANT_GROUPS) expect(readGroup(group)).toContain(`defineReplays('${group}')`);
});

it('has a variant that is not live for every recording', () => {
  const paths = variants.filter(({ live }) => !live).map(({ name }) => getRecordingPath(name));
  expect(listArchives(VARIANT_RECORDINGS_FOLDER).filter((path) => !paths.includes(path))).toEqual([]);
});

it('has a digest for every recording, and no other', () => {
  const names = VARIANT_GROUPS.flatMap((group) => Object.keys(readDigests(group)).map((title) => `${group}/${title}`));
  expect(names.map(getRecordingPath).sort()).toEqual(listArchives(VARIANT_RECORDINGS_FOLDER).toSorted());
});
