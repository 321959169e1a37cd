import { expect, it } from 'vitest';
import { $ } from 'zx';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('negative-generated', (lab) => lab.startsWith('oracle-'));

// `npm run bench -- oracle` tests 80 labs.
it('passes no generated lab in which curl sees a failure', { timeout: 1_200_000 }, async () => {
  const { stdout, exitCode } = await $({
    nothrow: true,
  })`node bench/oracle/main.mjs --count 4 --jobs 1 --out ${folder}`;
  expect(stdout).toMatch(/^4 labs, [1-4] broken/m);
  expect(exitCode, stdout).toBe(0);
});
