import { readdirSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { listProblems, ONE_AT_A_TIME, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const FIXTURES = 'test/fixtures/known-behaviour';
/** One lab first installs its packages. */
const TIMEOUT_MS = 900_000;
const folder = setUpLabSuite('known-behaviour', (lab) => lab.startsWith('known-'));

// A failure usually means that a new version behaves differently. Update docs/reference/known-behaviour.md.
describe('known behaviour', () => {
  const files = readdirSync(FIXTURES).flatMap((file) => (file.endsWith('.yaml') ? `${FIXTURES}/${file}` : []));
  let reports: readonly TestedLab[] = [];

  beforeAll(async () => {
    reports = await testLabFiles([...files, ...ONE_AT_A_TIME], folder);
  }, TIMEOUT_MS);

  it.each(files)('shows in %s', (file) =>
    expect(listProblems(reports.find(({ lab }) => lab === loadLab(file).name))).toEqual([]),
  );
});
