import { readdirSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { listProblems, ONE_AT_A_TIME, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

/** The first lab may have to install its packages, or to build the image of DPVS. */
const TIMEOUT_MS = 900_000;
const folder = setUpLabSuite('known-behaviour', (lab) => /^(dpvs-)?known-/.test(lab));

function defineTests(fixtures: string): void {
  const files = readdirSync(fixtures).flatMap((file) => (file.endsWith('.yaml') ? `${fixtures}/${file}` : []));
  let reports: readonly TestedLab[] = [];

  beforeAll(async () => {
    reports = await testLabFiles([...files, ...ONE_AT_A_TIME], folder);
  }, TIMEOUT_MS);

  it.each(files)('shows in %s', (file) =>
    expect(listProblems(reports.find(({ lab }) => lab === loadLab(file).name))).toEqual([]),
  );
}

// A failure usually means that a new version behaves differently. Update its row in docs/known-behaviour.
describe('known behaviour of IPVS', () => defineTests('test/fixtures/known-behaviour'));

describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('known behaviour of DPVS', () =>
  defineTests('test/fixtures/known-behaviour/dpvs'),
);
