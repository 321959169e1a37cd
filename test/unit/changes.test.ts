import { describe, expect, it } from 'vitest';
import type { Engine, ExecOptions } from '../../src/engine/engine.ts';
import { Failure } from '../../src/failure.ts';
import { byCommand, notPutBack } from '../../src/plan/changes.ts';
import { LabExecutor, type LabExecutorOptions } from '../../src/plan/hand.ts';
import { lineOf, noted } from '../../src/plan/journal.ts';
import type { RunningLab } from '../../src/plan/lab-state.ts';

/** Creates a one-node lab with an in-memory journal and an ordered log of operations. */
function bench(options: LabExecutorOptions = {}) {
  const journal: string[] = [];
  const done: string[] = [];
  const broken = new Set<string>();
  const run = new AbortController();
  const exec = async (container: string, command: readonly string[], { signal }: ExecOptions = {}) => {
    signal?.throwIfAborted();
    const at = command.findIndex((w) => w.endsWith('/journal.sh'));
    const [what, lines] = [at < 0 ? undefined : command[at + 1], command.slice(at + 2)];
    const word = command.at(-1) ?? '';
    if (what === 'add') {
      journal.push(...lines.filter((l) => !journal.includes(l)));
      if (lines.length > 0) done.push('noted');
    } else if (what === 'remove') {
      journal.splice(0, journal.length, ...journal.filter((l) => !lines.includes(l)));
      done.push('struck off');
    } else done.push(`${container}: ${word}`);
    const code = broken.has(word) ? 1 : 0;
    return { code, stdout: journal.join('\n'), stderr: code ? 'no way' : '' };
  };
  const running = {
    name: 'bench',
    fabric: { id: 'fabric' },
    nodes: new Map([['n', { id: 'node' }]]),
  } as unknown as RunningLab;
  const hand = new LabExecutor({ exec } as unknown as Engine, running, run.signal, options);
  return { journal, done, broken, run, hand };
}

const change = (name: string) => byCommand(`${name} done`, 'n', [`undo-${name}`]);

describe('changes to a running lab', () => {
  it('journals a change before applying it, then undoes it and removes the entry', async () => {
    const { hand, done, journal } = bench();
    const [a, b] = [change('a'), change('b')];
    const make = async (steady: LabExecutor) => {
      await steady.run('n', ['make']);
    };
    const work = async () => {
      expect((await noted(hand)).map(lineOf)).toEqual([lineOf(a.change), lineOf(b.change)]);
      done.push('work');
    };
    await hand.changes.during([a, b], make, work);
    expect(done).toEqual(['noted', 'node: make', 'work', 'node: undo-b', 'node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
    expect(await hand.changes.undoAll()).toEqual([]);
  });

  it('undoes a change immediately if applying it fails', async () => {
    const { hand, done, broken, journal } = bench();
    broken.add('make');
    await expect(hand.changes.make([change('a')], (steady) => steady.run('n', ['make']))).rejects.toThrow('no way');
    expect(done.slice(-2)).toEqual(['node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
  });

  it("keeps another invocation's change if reapplying it fails", async () => {
    const { hand, done, broken, journal } = bench();
    journal.push(lineOf(change('a').change));
    broken.add('make');
    await expect(hand.changes.make([change('a')], (steady) => steady.run('n', ['make']))).rejects.toThrow('no way');
    expect(done).not.toContain('node: undo-a');
    expect(journal).toEqual([lineOf(change('a').change)]);
    expect(await hand.changes.undoAll()).toEqual([]);
    expect(done).not.toContain('node: undo-a');
  });

  it('finishes applying a change and undoes it when the run is aborted', async () => {
    const { hand, done, run, journal } = bench();
    const work = hand.changes.make([change('a')], async (steady) => {
      run.abort(new Failure('interrupted', {}));
      await steady.run('n', ['make']);
    });
    await work;
    expect(hand.changes.standing).toEqual(['a done']);
    await expect(hand.run('n', ['more'])).rejects.toThrow('interrupted');
    expect(await hand.changes.undoAll()).toEqual([]);
    expect(done).toEqual(['noted', 'node: make', 'node: undo-a', 'struck off']);
    expect(journal).toEqual([]);
    await expect(hand.changes.make([change('b')], async () => undefined)).rejects.toThrow('interrupted');
  });

  it('reports a failed undo, keeps it in the journal and undoes the other changes', async () => {
    const { hand, broken, journal } = bench();
    const [a, b, c] = [change('a'), change('b'), change('c')];
    await hand.changes.make([a, b, c], async () => undefined);
    broken.add('undo-b');
    expect(await hand.changes.undoAll()).toEqual([
      expect.stringMatching(/^b done \(n: `undo-b` ended with 1: no way\)$/),
    ]);
    expect(journal).toEqual([lineOf(b.change)]);
    broken.clear();
    expect(await hand.changes.undoAll()).toEqual([]);
    expect(journal).toEqual([]);
  });

  it('abandons an undo that times out', async () => {
    const { hand } = bench({ undoWithin: 20 });
    const stuck = {
      ...change('a'),
      undo: (late: LabExecutor) => new Promise((_, no) => late.signal.addEventListener('abort', no)),
    };
    await hand.changes.make([stuck], async () => undefined);
    expect(await hand.changes.undoAll()).toEqual(['a done (a done could not be undone in time)']);
  });

  it('skips the undo if the lab no longer exists', async () => {
    const gone = new AbortController();
    const { hand, done } = bench({ gone: gone.signal });
    await hand.changes.make([change('a')], async () => undefined);
    gone.abort();
    expect(await hand.changes.undoAll()).toEqual([]);
    expect(done).toEqual(['noted']);
  });
});

describe('changes that could not be undone', () => {
  it('are appended to the original error, keeping its exit code', () => {
    const left = ['cut:lb1 (no way)'];
    expect(notPutBack('x', left)).toMatchObject({ exitCode: 3, message: 'not undone in x: cut:lb1 (no way)' });
    expect(notPutBack('x', left, new Failure('interrupted', {}))).toMatchObject({
      exitCode: 130,
      message: 'interrupted; not undone in x: cut:lb1 (no way)',
      hint: '`lab heal x` undoes it; `lab fault x` lists it',
    });
  });
});
