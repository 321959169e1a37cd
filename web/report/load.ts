import type { PageData } from '../../src/report/page/data.ts';

/** Decodes the base64-encoded, gzipped JSON that `renderPageHtml` embeds. */
export async function decodePageData(packed: string): Promise<PageData> {
  const bytes = Uint8Array.from(atob(packed.trim()), (c) => c.charCodeAt(0));
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip'));
  return JSON.parse(await new Response(stream).text()) as PageData;
}
