import { describe, expect, it } from 'vitest';
import { INTERRUPTED } from '../../../src/core/errors/failure.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import {
  createCommandChange,
  createUndoFailure,
  readJournal,
  serializeJournalEntry,
} from '../../../src/deploy/changes.ts';
import { LabExecutor, type LabExecutorOptions } from '../../../src/deploy/lab-executor.ts';
import type { RunningLab } from '../../../src/deploy/lab-state.ts';
import type { Engine, ExecOptions } from '../../../src/runtime/engine/engine.ts';

/** Creates a one-node lab with an in-memory journal and an ordered log of operations. */
function createFixture(options: LabExecutorOptions = {}) {
  const journal: string[] = [];
  const done: string[] = [];
  const broken = new Set<string>();
  const run = new AbortController();
  const exec = async (container: string, command: readonly string[], { signal }: ExecOptions = {}) => {
    signal?.throwIfAborted();
    const scriptIndex = command.findIndex((w) => w.endsWith('/journal.sh'));
    const operation = scriptIndex < 0 ? undefined : command[scriptIndex + 1];
    const lines = command.slice(scriptIndex + 2);
    const lastArg = command.at(-1) ?? '';
    if (operation === 'add') {
      journal.push(...lines.filter((l) => !journal.includes(l)));
      if (lines.length > 0) done.push('noted');
    } else if (operation === 'remove') {
      journal.splice(0, journal.length, ...journal.filter((l) => !lines.includes(l)));
      done.push('struck off');
    } else done.push(`${container}: ${lastArg}`);
    const code = broken.has(lastArg) ? 1 : 0;
    return { code, stdout: journal.join('\n'), stderr: code ? 'no way' : '' };
  };
  const running = {
    name: 'bench',
    fabric: { id: 'fabric' },
    nodes: new Map([['n', { id: 'node' }]]),
  } as unknown as RunningLab;
  const executor = new LabExecutor({ exec, clock: realClock } as unknown as Engine, running, run.signal, options);
  return { journal, done, broken, run, hand: executor };
}

const makeChange = (name: string) => createCommandChange(`${name} done`, 'n', [`undo-${name}`]);

describe('changes to a running lab', () => {
  it("marks a test's changes, but does not take over those that were active", async () => {
    const { hand: executor, journal } = createFixture({ isTest: true });
    const [own, users] = [makeChange('a'), makeChange('b')];
    journal.push(serializeJournalEntry(users.change));
    await executor.changes.apply([own, users], async () => undefined);
    expect(await readJournal(executor)).toEqual([users.change, { ...own.change, byTest: true }]);
    await executor.changes.undo([own, users]);
    expect(journal).toEqual([]);
  });

  it('journals a change before applying it, then undoes it and removes the entry', async () => {
    const { hand: executor, done, journal } = createFixture();
    const a = makeChange('a');
    const b = makeChange('b');
    const make = async (uninterruptible: LabExecutor) => {
      await uninterruptible.run('n', ['make']);
    };
    const work = async () => {
      expect((await readJournal(executor)).map(serializeJournalEntry)).toEqual([
        serializeJournalEntry(a.change),
        serializeJournalEntry(b.change),
      ]);
      done.push('work');
    };
    await executor.changes.withChanges([a, b], make, work);
    expect(done).toEqual(['noted', 'node: make', 'work', 'node: undo-b', 'node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
    expect(await executor.changes.undoAll()).toEqual([]);
  });

  it('undoes a change immediately if applying it fails', async () => {
    const { hand: executor, done, broken, journal } = createFixture();
    broken.add('make');
    await expect(
      executor.changes.apply([makeChange('a')], (uninterruptible) => uninterruptible.run('n', ['make'])),
    ).rejects.toThrow('no way');
    expect(done.slice(-2)).toEqual(['node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
  });

  it("keeps another invocation's change if reapplying it fails", async () => {
    const { hand: executor, done, broken, journal } = createFixture();
    journal.push(serializeJournalEntry(makeChange('a').change));
    broken.add('make');
    await expect(
      executor.changes.apply([makeChange('a')], (uninterruptible) => uninterruptible.run('n', ['make'])),
    ).rejects.toThrow('no way');
    expect(done).not.toContain('node: undo-a');
    expect(journal).toEqual([serializeJournalEntry(makeChange('a').change)]);
    expect(await executor.changes.undoAll()).toEqual([]);
    expect(done).not.toContain('node: undo-a');
  });

  it('finishes applying a change and undoes it when the run is aborted', async () => {
    const { hand: executor, done, run, journal } = createFixture();
    const work = executor.changes.apply([makeChange('a')], async (uninterruptible) => {
      run.abort(INTERRUPTED);
      await uninterruptible.run('n', ['make']);
    });
    await work;
    expect(executor.changes.activeDescriptions).toEqual(['a done']);
    await expect(executor.run('n', ['more'])).rejects.toThrow('interrupted');
    expect(await executor.changes.undoAll()).toEqual([]);
    expect(done).toEqual(['noted', 'node: make', 'node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
    await expect(executor.changes.apply([makeChange('b')], async () => undefined)).rejects.toThrow('interrupted');
  });

  it('reports a failed undo, keeps it in the journal and undoes the other changes', async () => {
    const { hand: executor, broken, journal } = createFixture();
    const a = makeChange('a');
    const b = makeChange('b');
    const c = makeChange('c');
    await executor.changes.apply([a, b, c], async () => undefined);
    broken.add('undo-b');
    expect(await executor.changes.undoAll()).toEqual([
      expect.stringMatching(/^b done \(n: `undo-b` exited with code 1: no way\)$/),
    ]);
    expect(journal).toEqual([serializeJournalEntry(b.change)]);
    broken.clear();
    expect(await executor.changes.undoAll()).toEqual([]);
    expect(journal).toEqual([]);
  });

  it('abandons an undo that times out', async () => {
    const { hand: executor } = createFixture({ undoTimeoutMs: 20 });
    const stuck = {
      ...makeChange('a'),
      undo: (undoExecutor: LabExecutor) =>
        new Promise((_, reject) => undoExecutor.signal.addEventListener('abort', reject)),
    };
    await executor.changes.apply([stuck], async () => undefined);
    expect(await executor.changes.undoAll()).toEqual(['a done (a done could not be undone in time)']);
  });

  it('skips the undo if the lab no longer exists', async () => {
    const gone = new AbortController();
    const { hand: executor, done } = createFixture({ labRemoved: gone.signal });
    await executor.changes.apply([makeChange('a')], async () => undefined);
    gone.abort();
    expect(await executor.changes.undoAll()).toEqual([]);
    expect(done).toEqual(['noted']);
  });
});

describe('changes that could not be undone', () => {
  it('are appended to the original error, keeping its exit code', () => {
    const remaining = ['cut:lb1 (no way)'];
    expect(createUndoFailure('x', remaining)).toMatchObject({
      exitCode: 3,
      message: 'could not undo changes in x: cut:lb1 (no way)',
    });
    expect(createUndoFailure('x', remaining, INTERRUPTED)).toMatchObject({
      exitCode: 130,
      message: 'interrupted; could not undo changes in x: cut:lb1 (no way)',
      hint: 'run `lab heal x` to undo them, or `lab fault x` to list them',
    });
  });
});
