// A file with many services has the same statements many times, so a line explains a failure only within the blocks of its service.

import type { Lab } from '../../core/model/lab.ts';
import type { SourceSection } from '../../core/model/source-map.ts';

interface Place {
  readonly file: string;
  readonly line: number;
}

function contains({ file, line, lastLine }: SourceSection, place: Place): boolean {
  return place.file === file && place.line >= line && place.line <= lastLine;
}

/** Creates the test for the lines in the blocks that define these services or their servers. */
export function createServiceLineTest({ sourceMap }: Lab, services: readonly string[]): (place: Place) => boolean {
  const { items = [], sections = [] } = sourceMap ?? {};
  const own = items.filter((item) => item.services.some((name) => services.includes(name)));
  const blocks = sections.filter((section) => own.some((item) => contains(section, item)));
  return (place) => blocks.some((block) => contains(block, place));
}

/** Quotes the first line in which the directors define one of these services differently, as `FILE:LINE  TEXT  (DIFFERENCE)`. */
export function findDifferingLine(lab: Lab, services: readonly string[]): string | undefined {
  const { differences = [], files = [] } = lab.sourceMap ?? {};
  const difference = differences.find(createServiceLineTest(lab, services));
  if (!difference) return undefined;
  const { file, line, text } = difference;
  const statement = files.find(({ path }) => path === file)?.lines[line - 1] ?? '';
  return `${file}:${line}  ${statement.trim().replaceAll(/\s+/g, ' ')}  (${text})`;
}
