// npm run docs: builds the manual in site/ with VitePress. A dead link fails the build.
import { writeFileSync } from 'node:fs';
import { build } from 'vitepress';
import { collectLicenses } from './licenses.mjs';

/** The modules that end up in the site, in the format of esbuild's metafile. */
const inputs = {};
const recordModules = {
  name: 'record-modules',
  renderChunk(_code, { modules }) {
    for (const [id, { renderedLength }] of Object.entries(modules))
      if (renderedLength > 0) inputs[id.replace('\0', '')] = { bytesInOutput: renderedLength };
  },
};

await build('site-generator', { rollupOptions: { plugins: [recordModules] } });
writeFileSync('site/licenses.txt', collectLicenses({ outputs: { site: { inputs } } }));
