import { relative } from 'node:path';

/** A location in an imported file. Line numbers start at 1. */
export interface ConfigLocation {
  readonly file: string;
  readonly line: number;
}

/** Returns the path relative to the working directory if the file is inside it. */
export function toDisplayPath(file: string): string {
  const relativePath = relative('', file);
  return relativePath === '' || relativePath.startsWith('..') ? file : relativePath;
}
