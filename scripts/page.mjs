// Builds the report template (web/report) and the live page (web/live) as self-contained HTML files.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { build } from 'esbuild';
import { collectLicenses } from './licenses.mjs';

/** Bundles a script or stylesheet. Licences are appended because pages are shared as single files. */
async function bundle(entry, options) {
  const { outputFiles, metafile } = await build({
    entryPoints: [entry],
    bundle: true,
    minify: true,
    write: false,
    charset: 'utf8',
    metafile: true,
    logLevel: 'warning',
    ...options,
  });
  const licenses = collectLicenses(metafile);
  return `${outputFiles[0].text.trim()}${licenses && `\n/*!\n${licenses}*/`}`;
}

/** Builds a page with inline script and styles, and a Content Security Policy that blocks everything else. */
async function buildPage(folder, { title, body, head = '', extraDirectives = [] }) {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  const script = await bundle(`web/${folder}/main.tsx`, {
    format: 'iife',
    target: 'es2022',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    define: { VERSION: JSON.stringify(version) },
  });
  const style = await bundle(`web/${folder}/page.css`, { target: 'es2022' });
  const hash = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
  const policy = [
    "default-src 'none'",
    `script-src ${hash(script)}`,
    `style-src ${hash(style)}`,
    ...extraDirectives,
    "base-uri 'none'",
    "form-action 'none'",
  ].join('; ');
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="referrer" content="no-referrer">
<title>${title}</title>
${head}<style>${style}</style>
</head>
<body>
${body}
<script>${script}</script>
</body>
</html>
`;
}

/** Builds the report template, with `@@DATA@@` as the data placeholder. */
export function buildReportTemplate() {
  return buildPage('report', {
    title: 'lvslab test report',
    body: `<noscript>This report requires JavaScript. The same results are in results.json and junit.xml.</noscript>
<div id="app"></div>
<script type="text/plain" id="data">@@DATA@@</script>`,
  });
}

/** Builds the live page, which may only connect to its own server. */
export function buildLivePage() {
  return buildPage('live', {
    title: 'lvslab',
    body: `<noscript>This page requires JavaScript.</noscript>
<div id="app"></div>`,
    head: '<link rel="icon" href="data:,">\n', // prevents a favicon request
    extraDirectives: ["connect-src 'self'", 'img-src data:'],
  });
}
