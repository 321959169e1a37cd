import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../../../core/errors/failure.ts';
import { PACKAGE_ROOT } from '../../../core/util/package-root.ts';
import { resolveDeprecatedName } from '../../../report/terminal/deprecation-warnings.ts';
import { openPage } from '../browser.ts';

/** The manual, as built by scripts/docs.mjs. */
const SITE_DIR = join(PACKAGE_ROOT, 'site');
/** Page name prefixes, in lookup order. */
const PAGE_PREFIXES = ['', 'mode-', 'scheduler-', 'fault-', 'check-', 'lab-', 'document-'];

/** `lab docs`: opens the manual, optionally at the page for a mode, scheduler, fault, check, lab or document. */
export async function runDocs(word: string | undefined): Promise<number> {
  const topic = resolveDeprecatedName('checkId', word?.toLowerCase() ?? 'index');
  const pages = listPages(SITE_DIR);
  if (pages.length === 0) throw new Failure('no-manual', { folder: SITE_DIR });
  const name = topic.replaceAll(/[. ]/g, '-');
  const page = PAGE_PREFIXES.map((prefix) => `${prefix}${name}`).find((candidate) => pages.includes(candidate));
  if (word !== undefined && page === undefined) {
    const topics = pages.map((candidate) => candidate.replace(/^(mode|scheduler|fault|check|lab|document)-/, ''));
    throw new Failure('no-docs-page', { page: word, pages: topics });
  }
  return openPage(join(SITE_DIR, `${page}.html`));
}

function listPages(folder: string): readonly string[] {
  try {
    return readdirSync(folder).flatMap((file) => (file.endsWith('.html') ? file.slice(0, -'.html'.length) : []));
  } catch {
    return []; // the manual has not been built
  }
}
