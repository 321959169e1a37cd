import type { EventSink } from '../../core/events.ts';
import { writeHtml } from '../../report/page/write.ts';

/**
 * Writes report.html if there is a report folder. Returns an error message instead of throwing, so that it cannot mask
 * a test failure.
 */
export function tryWriteHtmlReport(folder: string | undefined, emit: EventSink): string | undefined {
  if (folder === undefined) return undefined;
  try {
    emit({ type: 'note', text: `page: ${writeHtml(folder)}` });
    return undefined;
  } catch (error) {
    return `cannot write report.html: ${(error as Error).message}`;
  }
}
