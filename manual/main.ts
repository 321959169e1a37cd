// Generates the manual as a self-contained static site. Run it with `node scripts/docs.mjs`.
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import MiniSearch from 'minisearch';
import { buildCheckPages } from './checks.ts';
import { buildDocumentPages } from './documents.ts';
import { buildFaultPages } from './faults.ts';
import { buildGuidePages } from './guides.ts';
import { buildCataloguePages } from './lab-pages.ts';
import { buildModePages } from './modes.ts';
import { escapeHtml, MANUAL_SECTIONS, type ManualPage } from './page.ts';
import { buildCommandReference, buildLibraryReference } from './reference.ts';
import { buildSchedulerPages } from './schedulers.ts';
import { SEARCH_OPTIONS, type SearchDocument } from './search-index.ts';

const OUTPUT_DIR = 'site';
/** Only the beginning of each page is indexed for search. */
const MAX_INDEXED_CHARS = 4000;

const pages = [
  ...buildGuidePages(),
  ...buildModePages(),
  ...buildSchedulerPages(),
  ...buildFaultPages(),
  ...buildCheckPages(),
  ...buildCataloguePages(),
  ...buildDocumentPages(),
  buildCommandReference(),
  buildLibraryReference(),
];

/** Lists all sections and expands the current one. */
function renderNavigation(currentPage: ManualPage): string {
  const sections = MANUAL_SECTIONS.map((section) => {
    const sectionPages = pages.filter((page) => page.section === section);
    const renderLink = ({ name, title }: ManualPage) =>
      `<li><a href="${name}.html"${name === currentPage.name ? ' aria-current="page"' : ''}>${escapeHtml(title)}</a></li>`;
    const submenu = section === currentPage.section ? `<ul>${sectionPages.map(renderLink).join('')}</ul>` : '';
    return `<li><a class="part" href="${sectionPages[0]?.name}.html">${section}</a>${submenu}</li>`;
  });
  return `<ul>${sections.join('\n')}</ul>`;
}

function renderPage(page: ManualPage): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(page.title)} – lvslab</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="manual.css">
</head>
<body>
<a class="skip" href="#main">Skip to content</a>
<header><a class="home" href="index.html">lvslab</a>
<form role="search"><input type="search" aria-label="Search the manual" placeholder="Search" autocomplete="off"><ul class="found" aria-live="polite"></ul></form></header>
<nav aria-label="Pages">${renderNavigation(page)}</nav>
<main id="main" tabindex="-1">
<h1>${escapeHtml(page.title)}</h1>
${page.body}
</main>
<script src="index.js"></script>
<script src="manual.js"></script>
</body>
</html>
`;
}

/** Returns a page's plain text for the search index. */
function extractText({ body }: ManualPage): string {
  const text = body.replaceAll(/<svg[\s\S]*?<\/svg>|data-picture="[^"]*"|<[^>]+>/g, ' ');
  return text.replaceAll(/&\w+;/g, ' ').replaceAll(/\s+/g, ' ').slice(0, MAX_INDEXED_CHARS);
}

rmSync(OUTPUT_DIR, { recursive: true, force: true });
mkdirSync(OUTPUT_DIR);
for (const page of pages) writeFileSync(join(OUTPUT_DIR, `${page.name}.html`), renderPage(page));
const [first] = pages;
if (first) writeFileSync(join(OUTPUT_DIR, 'index.html'), renderPage(first));
for (const image of readdirSync('docs').filter((file) => file.endsWith('.png')))
  copyFileSync(join('docs', image), join(OUTPUT_DIR, image));
const index = new MiniSearch<SearchDocument>(SEARCH_OPTIONS);
index.addAll(pages.map((page) => ({ id: page.name, title: page.title, part: page.section, text: extractText(page) })));
// Write the index as a script because file:// pages cannot fetch other files.
writeFileSync(join(OUTPUT_DIR, 'index.js'), `window.manual=${JSON.stringify(JSON.stringify(index))};\n`);
process.stdout.write(`${pages.length} pages: ${OUTPUT_DIR}/index.html\n`);
