import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { failRunOnError } from './teardown.ts';

const PREFIX = 'lvslab-tests-';

/**
 * Gives all tests and their child processes a shared temporary folder, which also holds lvslab's state. It is removed
 * at the end, unless a test failed and it is needed for debugging.
 */
export default function setUpTempFolder({ vitest }: TestProject): (() => Promise<void>) | undefined {
  if (basename(tmpdir()).startsWith(PREFIX)) return undefined; // already created by another vitest project
  const folder = mkdtempSync(join(tmpdir(), PREFIX));
  process.env['TMPDIR'] = folder;
  process.env['XDG_STATE_HOME'] = join(folder, 'state');
  return failRunOnError(() => {
    if (vitest.state.getCountOfFailedTests() > 0) vitest.logger.error(`temporary test files are in ${folder}`);
    else rmSync(folder, { recursive: true, force: true });
  });
}
