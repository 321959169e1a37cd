import { dirname, join } from 'node:path';
import { getDerivedModes, listRegularFiles, writeRestricted } from '../core/util/permissions.ts';
import { prepareOutputPath } from '../core/util/safe-files.ts';
import { findResultsFiles } from './read.ts';

/** Writes a file that summarizes the reports in a folder, and returns its path. It is private if any of their files is. */
export function writeSummaryFile(folder: string, name: string, content: string): string {
  const path = prepareOutputPath(join(folder, name));
  const sources = findResultsFiles(folder).flatMap((results) => listRegularFiles(dirname(results)));
  writeRestricted(path, content, getDerivedModes(sources, folder).file);
  return path;
}
