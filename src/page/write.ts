import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HOME } from '../home.ts';
import { writeSummaryFile } from '../report/write-summary.ts';
import type { PageData } from './data.ts';
import { pageOf } from './folder.ts';
import { pageHtml } from './html.ts';
import type { PageLimits } from './lab-page.ts';

export const PAGE_FILE = 'report.html';

const MOST_BYTES = 5_000_000;

/** Increasingly strict limits, tried in order until the page is small enough. */
const LIMITS: readonly (PageLimits & { readonly left?: string })[] = [
  { fileBytes: 64 * 1024, samples: 2000 },
  { fileBytes: 8 * 1024, samples: 800, left: 'Only files below 8 KiB are shown here; the others are linked.' },
  { fileBytes: 0, samples: 400, left: 'Files are linked instead of embedded, and probe data is downsampled.' },
  { fileBytes: 0, samples: 100, left: 'Files are linked instead of embedded, and probe data is heavily downsampled.' },
];

/** Reads the HTML template produced by the build. */
export function readShell(): string {
  return readFileSync(join(HOME, 'dist', PAGE_FILE), 'utf8');
}

/**
 * Generates report.html in the report folder of one or more labs and returns its path.
 * @throws Failure if the folder contains no report.
 */
export function writeHtml(folder: string, shell = readShell()): string {
  const made = new Date().toISOString();
  let html = '';
  for (const { left, ...limits } of LIMITS) {
    const data: PageData = pageOf(folder, made, limits);
    html = pageHtml(left === undefined ? data : { ...data, shortened: left }, shell);
    if (html.length <= MOST_BYTES) break;
  }
  return writeSummaryFile(folder, PAGE_FILE, html);
}
