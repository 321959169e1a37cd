import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { classifyCommit, truncateScenario } from '../../../src/app/cli/commands/bisect.ts';
import { GitRepository } from '../../../src/app/cli/git.ts';
import type { CheckResult, Verdict } from '../../../src/core/events.ts';
import { usesCustomBuild } from '../../../src/deploy/kernels/choose-kernels.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-git-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const git = (...args: readonly string[]) =>
  execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b', '-C', folder, ...args], { encoding: 'utf8' });

const makeResult = (id: string, verdict: Verdict) => ({ id, verdict, subject: 'web', actual: 'so' }) as CheckResult;

describe('commit classification', () => {
  it('is good if every instance of the check passed, and bad if any failed', () => {
    expect(classifyCommit({ results: [makeResult('a', 'passed'), makeResult('b', 'failed')] }, 'a').verdict).toBe(
      'good',
    );
    expect(classifyCommit({ results: [makeResult('a', 'passed'), makeResult('a', 'failed')] }, 'a')).toEqual({
      verdict: 'bad',
      reason: 'web: so',
    });
  });
  it('skips a commit if the check was inconclusive or not reached', () => {
    expect(classifyCommit({ results: [makeResult('a', 'passed'), makeResult('a', 'inconclusive')] }, 'a')).toEqual({
      verdict: 'skip',
      reason: 'a is inconclusive: so',
    });
    expect(classifyCommit({ results: [], error: 'lb did not come up\nand more' }, 'a')).toEqual({
      verdict: 'skip',
      reason: 'the test did not reach a: lb did not come up',
    });
  });
  it('for `up`, is bad if the lab failed to start and skips on an environment error', () => {
    expect(classifyCommit({ results: [] }, 'up').verdict).toBe('good');
    expect(classifyCommit({ results: [], error: 'lb did not come up', errorKind: 'failed' }, 'up').verdict).toBe('bad');
    expect(classifyCommit({ results: [], error: 'the disk is full', errorKind: 'environment' }, 'up').verdict).toBe(
      'skip',
    );
  });
});

describe('lab used for bisecting', () => {
  const lab = fnatLab();
  it('stops after the last step that contains the check', () => {
    expect(lab.scenario.length).toBeGreaterThan(1);
    expect(truncateScenario(lab, 'scheduler.rr').scenario).toEqual(lab.scenario.slice(0, 1));
    expect(truncateScenario(lab, 'fnat.source').scenario).toEqual(lab.scenario);
    expect(truncateScenario(lab, 'up').scenario).toEqual([]);
  });
  it('rejects an unknown check', () => {
    expect(() => truncateScenario(lab, 'vrrp.mastr')).toThrow(
      /no step of fnat-keepalived has check vrrp\.mastr; did you mean vrrp\.master\?/,
    );
  });
  it('detects a custom build even before it exists', () => {
    expect(usesCustomBuild(lab)).toBe(false);
    expect(usesCustomBuild({ ...lab, builds: { keepalived: '2.2.7' } })).toBe(false);
    expect(usesCustomBuild({ ...lab, builds: { keepalived: join(folder, 'not-yet') } })).toBe(true);
  });
});

describe('Repository', () => {
  it('bisects across skipped commits and restores the branch afterwards', () => {
    git('init', '-q', '-b', 'main');
    for (let i = 1; i <= 8; i++) {
      writeFileSync(join(folder, 'number'), `${i}\n`);
      git('add', '.');
      git('commit', '-q', '-m', `number ${i}`);
    }
    const repository = new GitRepository(folder);
    let outcome = repository.start('HEAD~7', 'main');
    const tried: string[] = [];
    while (!outcome) {
      const number = Number(/number (\d)$/.exec(repository.describe('HEAD'))?.[1]);
      tried.push(String(number));
      writeFileSync(join(folder, 'number'), 'changed by the build\n');
      const verdict = number >= 6 ? 'bad' : 'good';
      outcome = repository.mark(number === 4 ? 'skip' : verdict);
    }
    expect(repository.describe(outcome?.firstBad ?? '')).toMatch(/ number 6$/);
    expect(tried).toContain('4');
    repository.reset();
    expect(git('rev-parse', '--abbrev-ref', 'HEAD')).toBe('main\n');
  });
  it('finishes when only skipped commits remain', () => {
    const repository = new GitRepository(folder);
    let outcome = repository.start('HEAD~3', 'main');
    while (!outcome) outcome = repository.mark('skip');
    expect(outcome).toEqual({ firstBad: undefined });
    repository.reset();
  });
  it('rejects an unknown revision, uncommitted changes and a missing repository', () => {
    expect(() => new GitRepository(folder).start('nowhere', 'main')).toThrow(/git cannot bisect \S+: .*nowhere/s);
    writeFileSync(join(folder, 'number'), 'changed\n');
    expect(() => new GitRepository(folder)).toThrow(/has uncommitted changes: M number/);
    expect(() => new GitRepository(join(folder, 'none'))).toThrow(/is not a git repository/);
  });
});
