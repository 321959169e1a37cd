import { gzipSync } from 'node:zlib';
import type { PageData } from './data.ts';

/** Marks where the data goes in the template built by scripts/page.mjs. */
const DATA_PLACEHOLDER = '@@DATA@@';

/** Embeds the data in the template as gzipped JSON. Base64 encoding makes HTML escaping unnecessary. */
export function renderPageHtml(data: PageData, template: string): string {
  const packed = gzipSync(JSON.stringify(data), { level: 9 }).toString('base64');
  return template.replace(DATA_PLACEHOLDER, () => packed);
}
