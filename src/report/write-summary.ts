import { dirname, join } from 'node:path';
import { ownPath } from '../own-file.ts';
import { getDerivedModes, listRegularFiles, writeRestricted } from '../permissions.ts';
import { resultsBelow } from './read.ts';

/** Writes a file that summarizes the reports in a folder, and returns its path. It is private if any of their files is. */
export function writeSummaryFile(folder: string, name: string, content: string): string {
  const path = ownPath(join(folder, name));
  const sources = resultsBelow(folder).flatMap((results) => listRegularFiles(dirname(results)));
  writeRestricted(path, content, getDerivedModes(sources, folder).file);
  return path;
}
