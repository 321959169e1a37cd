import { readdirSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { listProblems, ONE_AT_A_TIME, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const FIXTURES = 'test/fixtures/known-behaviour/dpvs';
/** The first lab may have to build the image of DPVS. */
const TIMEOUT_MS = 900_000;
const folder = setUpLabSuite('dpvs-known-behaviour', (lab) => lab.startsWith('dpvs-known-'));

// A failure usually means that a new version behaves differently. Update docs/reference/known-behaviour.md.
describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('known behaviour', () => {
  const files = readdirSync(FIXTURES).flatMap((file) => (file.endsWith('.yaml') ? `${FIXTURES}/${file}` : []));
  let reports: readonly TestedLab[] = [];

  beforeAll(async () => {
    reports = await testLabFiles([...files, ...ONE_AT_A_TIME], folder);
  }, TIMEOUT_MS);

  it.each(files)('shows in %s', (file) =>
    expect(listProblems(reports.find(({ lab }) => lab === loadLab(file).name))).toEqual([]),
  );
});
