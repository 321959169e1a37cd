import { fileURLToPath } from 'node:url';
import { $ } from 'zx';

export const root = fileURLToPath(new URL('../..', import.meta.url));
export const run = (cwd, program, ...args) => $({ cwd, quiet: true })`${program} ${args}`;

/** Checks out a commit in the new folder `tree`, and builds it. */
export async function buildCommit(commit, tree) {
  await run(root, 'git', 'clone', '--quiet', root, tree);
  await run(tree, 'git', 'checkout', '--quiet', (await run(root, 'git', 'rev-parse', commit)).stdout.trim());
  await run(tree, 'npm', 'ci', '--ignore-scripts');
  await run(tree, 'npm', 'run', 'build');
}
