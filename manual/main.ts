// Generates the manual as a self-contained static site. Run it with `node scripts/docs.mjs`.
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import MiniSearch from 'minisearch';
import { checkPages } from './checks.ts';
import { documentPages } from './documents.ts';
import { faultPages } from './faults.ts';
import { guidePages } from './guides.ts';
import { labPages } from './labpages.ts';
import { modePages } from './modes.ts';
import { escaped, type ManualPage, PARTS } from './page.ts';
import { commandPage, libraryPage } from './reference.ts';
import { schedulerPages } from './schedulers.ts';
import { SEARCHED, type SearchDocument } from './searched.ts';

const OUT = 'site';
/** Only the beginning of each page is indexed for search. */
const SEARCHED_TEXT = 4000;

const pages = [
  ...guidePages(),
  ...modePages(),
  ...schedulerPages(),
  ...faultPages(),
  ...checkPages(),
  ...labPages(),
  ...documentPages(),
  commandPage(),
  libraryPage(),
];

/** Lists all sections and expands the current one. */
function navigation(now: ManualPage): string {
  const parts = PARTS.map((part) => {
    const own = pages.filter((page) => page.part === part);
    const link = ({ name, title }: ManualPage) =>
      `<li><a href="${name}.html"${name === now.name ? ' aria-current="page"' : ''}>${escaped(title)}</a></li>`;
    const below = part === now.part ? `<ul>${own.map(link).join('')}</ul>` : '';
    return `<li><a class="part" href="${own[0]?.name}.html">${part}</a>${below}</li>`;
  });
  return `<ul>${parts.join('\n')}</ul>`;
}

function html(page: ManualPage): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escaped(page.title)} – lvslab</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="manual.css">
</head>
<body>
<a class="skip" href="#main">Skip to content</a>
<header><a class="home" href="index.html">lvslab</a>
<form role="search"><input type="search" aria-label="Search the manual" placeholder="Search" autocomplete="off"><ul class="found" aria-live="polite"></ul></form></header>
<nav aria-label="Pages">${navigation(page)}</nav>
<main id="main" tabindex="-1">
<h1>${escaped(page.title)}</h1>
${page.body}
</main>
<script src="index.js"></script>
<script src="manual.js"></script>
</body>
</html>
`;
}

/** Returns a page's plain text for the search index. */
function wordsOf({ body }: ManualPage): string {
  const text = body.replaceAll(/<svg[\s\S]*?<\/svg>|data-picture="[^"]*"|<[^>]+>/g, ' ');
  return text.replaceAll(/&\w+;/g, ' ').replaceAll(/\s+/g, ' ').slice(0, SEARCHED_TEXT);
}

rmSync(OUT, { recursive: true, force: true });
mkdirSync(OUT);
for (const page of pages) writeFileSync(join(OUT, `${page.name}.html`), html(page));
const [first] = pages;
if (first) writeFileSync(join(OUT, 'index.html'), html(first));
for (const picture of readdirSync('docs').filter((file) => file.endsWith('.png')))
  copyFileSync(join('docs', picture), join(OUT, picture));
const index = new MiniSearch<SearchDocument>(SEARCHED);
index.addAll(pages.map((page) => ({ id: page.name, title: page.title, part: page.part, text: wordsOf(page) })));
// Write the index as a script because file:// pages cannot fetch other files.
writeFileSync(join(OUT, 'index.js'), `window.manual=${JSON.stringify(JSON.stringify(index))};\n`);
process.stdout.write(`${pages.length} pages: ${OUT}/index.html\n`);
