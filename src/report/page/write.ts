import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PACKAGE_ROOT } from '../../core/util/package-root.ts';
import { writeSummaryFile } from '../write-summary.ts';
import { buildPageData } from './build-page-data.ts';
import type { PageData } from './data.ts';
import { renderPageHtml } from './html.ts';
import type { PageLimits } from './lab-page.ts';

export const PAGE_FILE = 'report.html';

const MAX_PAGE_BYTES = 5_000_000;

/** Increasingly strict limits, tried in order until the page is small enough. */
const LIMITS: readonly (PageLimits & { readonly notice?: string })[] = [
  { maxFileBytes: 64 * 1024, maxSamples: 80_000 },
  {
    maxFileBytes: 8 * 1024,
    maxSamples: 40_000,
    notice: 'Only files below 8 KiB are shown here; the others are linked.',
  },
  { maxFileBytes: 0, maxSamples: 4000, notice: 'Files are linked instead of embedded, and probe data is downsampled.' },
];

/** Reads the HTML template produced by the build. */
function readPageTemplate(): string {
  return readFileSync(join(PACKAGE_ROOT, 'dist', PAGE_FILE), 'utf8');
}

/**
 * Generates report.html in the report folder of one or more labs and returns its path.
 * @throws Failure if the folder contains no report.
 */
export function writeHtml(folder: string, template = readPageTemplate()): string {
  const generatedAt = new Date().toISOString();
  let html = '';
  for (const { notice, ...limits } of LIMITS) {
    const data: PageData = buildPageData(folder, generatedAt, limits);
    html = renderPageHtml(notice === undefined ? data : { ...data, truncationNotice: notice }, template);
    if (html.length <= MAX_PAGE_BYTES) break;
  }
  return writeSummaryFile(folder, PAGE_FILE, html);
}
