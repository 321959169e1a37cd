import { relative } from 'node:path';

/** A line of a file that the import has read; the line counts from 1. */
export interface Place {
  readonly file: string;
  readonly line: number;
}

/** Returns a file's path as it is shown: relative to the working directory if the file is below it. */
export function shownPath(file: string): string {
  const way = relative('', file);
  return way === '' || way.startsWith('..') ? file : way;
}
