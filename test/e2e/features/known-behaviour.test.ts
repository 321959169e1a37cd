import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { listProblems, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const FIXTURES = 'test/fixtures/known-behaviour';
/** One lab first installs its packages. */
const TIMEOUT_MS = 600_000;
const folder = setUpLabSuite('known-behaviour', (lab) => lab.startsWith('known-'));

// A failure usually means that a new version behaves differently. Update docs/reference/known-behaviour.md.
it.each(readdirSync(FIXTURES).filter((file) => file.endsWith('.yaml')))(
  'shows the behaviour in %s',
  async (file) => {
    const [report] = await testLabFiles([`${FIXTURES}/${file}`], folder);
    expect(listProblems(report)).toEqual([]);
  },
  TIMEOUT_MS,
);
