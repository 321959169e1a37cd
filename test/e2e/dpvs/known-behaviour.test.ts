import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { listProblems, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const FIXTURES = 'test/fixtures/known-behaviour/dpvs';
/** The first lab may have to build the image of DPVS. */
const TIMEOUT_MS = 600_000;
const folder = setUpLabSuite('dpvs-known-behaviour', (lab) => lab.startsWith('dpvs-known-'));

// A failure usually means that a new version behaves differently. Update docs/reference/known-behaviour.md.
it.skipIf(drivers.dpvs.checkBuild() !== undefined).each(readdirSync(FIXTURES).filter((file) => file.endsWith('.yaml')))(
  'shows the behaviour in %s',
  async (file) => {
    const [report] = await testLabFiles([`${FIXTURES}/${file}`], folder);
    expect(listProblems(report)).toEqual([]);
  },
  TIMEOUT_MS,
);
