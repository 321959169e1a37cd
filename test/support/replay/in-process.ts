import { vi } from 'vitest';
import { main } from '../../../src/app/cli/cli.ts';
import type { CliResult } from '../cli.ts';

/**
 * Runs the CLI from its sources in this process, where spies can see its calls. It takes over the working directory, the
 * environment and the output, so only one call can run at a time.
 */
export async function runLabInProcess(
  args: readonly string[],
  cwd: string,
  env: Readonly<Record<string, string>> = {},
): Promise<CliResult> {
  const original = { cwd: process.cwd(), env: process.env };
  const output = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((channel) =>
    vi.spyOn(process[channel], 'write').mockImplementation((chunk) => {
      output[channel] += String(chunk);
      return true;
    }),
  );
  // Parts and versions that run at once would interleave on the tapes.
  process.env = { ...original.env, NO_COLOR: '1', LAB_DEBUG: '1', LAB_JOBS: '1', GITHUB_ACTIONS: '', ...env };
  process.chdir(cwd);
  try {
    const code = await main(args);
    return { code, signal: null, ...output };
  } finally {
    process.chdir(original.cwd);
    process.env = original.env;
    for (const spy of spies) spy.mockRestore();
  }
}

/** vitest would keep the arguments and results of every call, which include whole labs and captures. */
export function removeSpies(): void {
  vi.clearAllMocks();
  vi.restoreAllMocks();
}
