import type { Emit } from '../events.ts';
import { writeHtml } from '../page/write.ts';

/** Writes the page of a report, if one is kept; returns why it could not be written: that hides no failure of a test. */
export function pageOrTrouble(folder: string | undefined, emit: Emit): string | undefined {
  if (folder === undefined) return undefined;
  try {
    emit({ type: 'note', text: `page: ${writeHtml(folder)}` });
    return undefined;
  } catch (error) {
    return `report.html is not written: ${(error as Error).message}`;
  }
}
