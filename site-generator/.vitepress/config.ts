import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { slug } from 'github-slugger';
import { defineConfig, type MarkdownOptions } from 'vitepress';
import { collectManual, getTitle } from '../collect.ts';
import { listSections } from '../sidebar.ts';

const SOURCE_DIR = 'site-generator/.vitepress/pages';

const { pages, assets, topics } = collectManual();
rmSync(SOURCE_DIR, { recursive: true, force: true });
for (const [name, markdown] of pages) writeSource(`${name}.md`, markdown);
for (const [name, content] of assets) writeSource(`public/${name}`, content);
writeSource('public/topics.json', JSON.stringify(topics));

function writeSource(name: string, content: string | Buffer): void {
  const path = join(SOURCE_DIR, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** The pages are also read on GitHub, so HTML, Vue expressions and `{attributes}` in them are plain text. */
const markdown: MarkdownOptions = {
  html: false,
  linkify: false,
  attrs: { disable: true },
  anchor: { slugify: (heading) => slug(heading) },
  config: (md) => {
    const { render } = md.renderer;
    md.renderer.render = (...args) => render.apply(md.renderer, args).replaceAll('{{', '&#123;&#123;');
    // The theme styles only fenced code blocks.
    md.core.ruler.push('fence-indented-code', ({ tokens }) => {
      for (const token of tokens) if (token.type === 'code_block') token.type = 'fence';
    });
  },
};

const { version, description } = JSON.parse(readFileSync('package.json', 'utf8'));

export default defineConfig({
  title: 'lvslab',
  description,
  srcDir: '.vitepress/pages',
  outDir: '../site',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  metaChunk: true,
  markdown,
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search index is one chunk
  themeConfig: {
    nav: [{ text: version, link: '/changelog' }],
    search: { provider: 'local' },
    sidebar: listSections().map(({ title, names }) => ({
      text: title,
      collapsed: false,
      items: names.map((name) => ({ text: getTitle(pages, name), link: `/${name}` })),
    })),
  },
});
