// Bundles src/ into dist/, with a shared entry point and a lazily loaded chunk per command. Also bundles web/ into the
// report template and the live page.
import { rmSync, writeFileSync } from 'node:fs';
import { build } from 'esbuild';
import { bundledPackages, collectLicenses } from './licenses.mjs';
import { buildLivePage, buildReportTemplate } from './page.mjs';

/**
 * Stubs out unused library modules that slow down startup: dockerode's BuildKit session, its SSH client (lvslab runs
 * the user's `ssh`), and the XML parser (lvslab only writes XML).
 */
const stubUnusedModules = {
  name: 'uncalled',
  setup: ({ onLoad }) =>
    onLoad({ filter: /(dockerode\/lib\/session|docker-modem\/lib\/ssh|xmldom\/lib\/dom-parser)\.js$/ }, () => ({
      contents: '',
    })),
};

rmSync('dist', { recursive: true, force: true });
const { metafile } = await build({
  entryPoints: {
    main: 'src/main.ts',
    library: 'src/app/library/index.ts',
    testcontainers: 'src/app/library/testcontainers.ts',
  },
  outdir: 'dist',
  bundle: true,
  plugins: [stubUnusedModules],
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node20.19',
  // Cuts the code loaded at startup by a third.
  minifySyntax: true,
  minifyWhitespace: true,
  sourcemap: 'linked',
  // The optional native parts of ssh2 and ws are not installed. `open` declares a name that conflicts with the banner,
  // and is only loaded to open a browser.
  external: ['cpu-features', '*.node', 'open', 'bufferutil', 'utf-8-validate'],
  // Bundled CommonJS libraries need these globals.
  banner: {
    js: "import { createRequire as __createRequire } from 'node:module'; import { fileURLToPath as __toPath } from 'node:url'; const require = __createRequire(import.meta.url); const __filename = __toPath(import.meta.url); const __dirname = __toPath(new URL('.', import.meta.url));",
  },
  metafile: true,
  logLevel: 'warning',
});
writeFileSync('dist/licenses.txt', collectLicenses(metafile));
writeFileSync('dist/report.html', await buildReportTemplate());
writeFileSync('dist/live.html', await buildLivePage());
// Read by scripts/audit.mjs.
writeFileSync('dist/bundled-packages.json', `${JSON.stringify([...bundledPackages.values()], null, 2)}\n`);
