/** Fixtures that are slow to load. The test files of a worker share them, as do the runs of a mutation test. */
import { loadLab } from '../../src/app/library/load-lab.ts';
import { listLabNames } from '../../src/config/discovery.ts';
import { readArchive, toSavedRun } from './archive.ts';

function memoize<T>(load: (name: string) => T): (name: string) => T {
  const loaded = new Map<string, T>();
  return (name) => {
    const value = loaded.get(name) ?? load(name);
    loaded.set(name, value);
    return value;
  };
}

export const getCatalogueLab = memoize(loadLab);
export const getArchivedRun = memoize((path) => toSavedRun(readArchive(path)));

export function listDpvsOnlyLabs(): readonly string[] {
  return listLabNames().filter((name) => getCatalogueLab(name).nodes.some(({ driver }) => driver === 'dpvs'));
}
