import { spawnSync } from 'node:child_process';
import { commandError } from '../../core/errors/failure.ts';

/** The end of a bisection. `firstBad` is a commit hash, or undefined if only skipped commits remain. */
interface BisectOutcome {
  readonly firstBad: string | undefined;
}

/** A git repository to bisect. */
export class GitRepository {
  readonly folder: string;

  /** @throws Failure if the folder is not a repository, has uncommitted changes or is already being bisected. */
  constructor(folder: string) {
    this.folder = folder;
    const { status, stdout, stderr, error } = this.#git(['status', '--porcelain', '--untracked-files=no']);
    if (error || status !== 0)
      throw commandError(
        `${folder} is not a git repository: ${error?.message ?? stderr.trim()}`,
        "specify the program's repository with --repo",
      );
    const files = stdout.split('\n').flatMap((line) => line.trim() || []);
    if (files.length > 0)
      throw commandError(
        `${folder} has uncommitted changes: ${files.join(', ')}`,
        'commit or stash them first, because bisecting checks out other commits',
      );
    if (this.#git(['bisect', 'log']).status === 0)
      throw commandError(`a git bisect is already in progress in ${folder}`, 'run `git bisect reset` to end it');
  }

  /**
   * Starts a bisection, and returns its outcome if there is nothing to test.
   * @throws Failure with git's error message.
   */
  start(good: string, bad: string, firstParent = false): BisectOutcome | undefined {
    return this.#bisect('start', ...(firstParent ? ['--first-parent'] : []), bad, good, '--');
  }

  /** Marks the current commit; git then checks out the next one. Returns undefined while the bisection continues. */
  mark(verdict: 'good' | 'bad' | 'skip'): BisectOutcome | undefined {
    this.#clean();
    return this.#bisect(verdict);
  }

  /** Ends the bisection and restores the original checkout. */
  reset(): void {
    this.#clean();
    this.#bisect('reset');
  }

  checkout(revision: string): void {
    this.#clean();
    this.#git(['checkout', '--quiet', '--detach', revision]);
  }

  /** Returns the full commit hash of a revision. */
  resolveCommit(revision: string): string {
    return this.#git(['rev-parse', `${revision}^{commit}`]).stdout.trim();
  }

  /** Returns a commit's short hash and subject. */
  describe(revision: string): string {
    return this.#git(['log', '-1', '--format=%h %s', revision]).stdout.trim();
  }

  /**
   * Discards the build's changes to tracked files, which would block the next checkout. Safe because the tree was clean
   * at the start.
   */
  #clean(): void {
    this.#git(['reset', '--quiet', '--hard']);
  }

  #bisect(...args: readonly string[]): BisectOutcome | undefined {
    const { status, stdout, stderr } = this.#git(['bisect', ...args]);
    const hasOnlySkipped = stdout.includes("There are only 'skip'ped commits left to test");
    // git exits with 2 when only skipped commits are left.
    if (status !== 0 && !hasOnlySkipped)
      throw commandError(`git cannot bisect ${this.folder}: ${(stderr + stdout).trim()}`);
    const [, firstBad] = /^([0-9a-f]{40}) is the first bad commit/m.exec(stdout) ?? [];
    return firstBad !== undefined || hasOnlySkipped ? { firstBad } : undefined;
  }

  #git(args: readonly string[]) {
    return runGit(this.folder, args);
  }
}

export function runGit(folder: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  return spawnSync('git', ['-C', folder, ...args], {
    encoding: 'utf8',
    env: { ...process.env, LC_ALL: 'C', GIT_PAGER: 'cat', ...env },
  });
}
