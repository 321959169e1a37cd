import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { listCheckIds } from '../../../src/core/model/checks.ts';
import { listArchives, VARIANT_RECORDINGS_FOLDER } from '../../support/archive.ts';
import { getWorstVerdict } from '../../support/recorded.ts';
import { readDigests } from '../../support/replay/digests.ts';
import { getRecordingPath } from '../../support/variant.ts';
import { FULL_VARIANTS, SMOKE_VARIANTS, VARIANT_GROUPS } from '../../variants/index.ts';

const variants = [...SMOKE_VARIANTS, ...FULL_VARIANTS];

it('has a replay for every check, in which it gets its worst verdict', () => {
  const folder = 'test/replay/__snapshots__';
  const snapshots = readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'));
  const shown = new Set(snapshots.join('').match(/(?<=^"?)[a-z]+ [a-z.]+/gm));
  const lacking = listCheckIds().filter((id) => !shown.has(`${getWorstVerdict(id)} ${id}`));
  expect(lacking).toEqual([]);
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
