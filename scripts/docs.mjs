// npm run docs: builds the manual in site/ from the Markdown docs, the source code and the labs.
import { rmSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { bundle } from './page.mjs';

const PROGRAM = 'manual/.built.mjs';
const jsx = { jsx: 'automatic', jsxImportSource: 'preact' };

try {
  await build({
    ...jsx,
    entryPoints: ['manual/main.ts'],
    outfile: PROGRAM,
    bundle: true,
    logLevel: 'warning',
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node20.19',
  });
  await import(pathToFileURL(PROGRAM).href);
} finally {
  rmSync(PROGRAM, { force: true });
}
writeFileSync('site/manual.js', await bundle('manual/client.tsx', { ...jsx, format: 'iife', target: 'es2022' }));
writeFileSync('site/manual.css', await bundle('manual/manual.css', { target: 'es2022' }));
