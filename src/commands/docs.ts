import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Failure } from '../failure.ts';
import { HOME } from '../home.ts';
import { resolveDeprecatedName } from '../output/deprecation-warnings.ts';
import { openPage } from './browser.ts';

/** The folder of the manual (scripts/docs.mjs). */
const SITE = join(HOME, 'site');
/** What pages of one kind begin with: a word names a page of the first kind that has it. */
const KINDS = ['', 'mode-', 'scheduler-', 'fault-', 'check-', 'lab-', 'document-'];

/** `lab docs`: opens the manual, or the page that a word names: a mode, a scheduler, a fault, a check, a lab, a document. */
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
    return []; // it was not built
  }
}
