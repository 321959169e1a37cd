import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../failure.ts';
import { HOME } from '../home.ts';
import { resolveDeprecatedName } from '../output/deprecation-warnings.ts';
import { openPage } from './browser.ts';

/** The manual, as built by scripts/docs.mjs. */
const SITE = join(HOME, 'site');
/** Page name prefixes, in lookup order. */
const KINDS = ['', 'mode-', 'scheduler-', 'fault-', 'check-', 'lab-', 'document-'];

/** `lab docs`: opens the manual, optionally at the page for a mode, scheduler, fault, check, lab or document. */
export async function docs(word: string | undefined): Promise<number> {
  const topic = resolveDeprecatedName('checkId', word?.toLowerCase() ?? 'index');
  const pages = pagesOf(SITE);
  if (pages.length === 0) throw new Failure('no-manual', { folder: SITE });
  const name = topic.replaceAll(/[. ]/g, '-');
  const page = KINDS.map((kind) => `${kind}${name}`).find((known) => pages.includes(known));
  if (word !== undefined && page === undefined) {
    const words = pages.map((known) => known.replace(/^(mode|scheduler|fault|check|lab|document)-/, ''));
    throw new Failure('no-docs-page', { word, words });
  }
  return openPage(join(SITE, `${page}.html`));
}

function pagesOf(folder: string): readonly string[] {
  try {
    return readdirSync(folder).flatMap((file) => (file.endsWith('.html') ? file.slice(0, -'.html'.length) : []));
  } catch {
    return []; // the manual has not been built
  }
}
