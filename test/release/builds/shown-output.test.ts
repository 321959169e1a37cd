/** Runs the commands that the README, the tutorial and the guides show. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, inject, it, onTestFinished } from 'vitest';
import { listCommands, listCreatedLabs, listPagesWithCommands } from '../../../scripts/transcripts.mjs';
import { runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

/** The lab of `npm start`, which the developer may have. */
const EXAMPLE_LAB = 'fnat-keepalived';

const run = promisify(execFile);
const pages = listPagesWithCommands();
const labs = pages.flatMap((page) => listCreatedLabs(listCommands(readFileSync(page, 'utf8'))));
setUpLabSuite('shown-output', (name) => labs.includes(name));

it.skipIf(inject('existingLabs').includes(EXAMPLE_LAB))(
  '`npm start` starts a lab that responds',
  { timeout: 600_000 },
  async () => {
    onTestFinished(async () => void (await runLabOk(['down', EXAMPLE_LAB])));
    expect((await run('npm', ['start'])).stdout).toContain('I am rs');
  },
);

it.each(pages)('%s shows what its commands print', { timeout: 960_000 }, async (page) => {
  const { stdout } = await run(process.execPath, ['scripts/run-manual.mjs', page]);
  expect(stdout).toBe(`${page}: up to date\n`);
});
