import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { EvidenceViewModel, FileViewModel } from './data.ts';

/** File types that can be embedded in the page. */
const TEXT_EXTENSIONS = /\.(txt|json|diff|xml|log)$/;

/** Files that the page already presents in another form, or that are only meant for tools. */
const NEVER_EMBEDDED = new Set(['results.json', 'lab.json', 'junit.xml', 'report.html']);

/**
 * Lists the files in a report folder and embeds small text files. `prefix` is the folder's path relative to the page.
 */
export function listReportFiles(folder: string, prefix: string, maxEmbeddedBytes: number): readonly FileViewModel[] {
  if (!existsSync(folder)) return []; // the evidence was not saved
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'report.html')
    .map(({ name }) => name)
    .sort()
    .map((name) => {
      const path = join(folder, name);
      const bytes = statSync(path).size;
      const shouldEmbed =
        bytes > 0 && bytes <= maxEmbeddedBytes && TEXT_EXTENSIONS.test(name) && !NEVER_EMBEDDED.has(name);
      return {
        name,
        href: toRelativeHref(prefix, name),
        bytes,
        ...(shouldEmbed ? { text: readFileSync(path, 'utf8') } : {}),
      };
    });
}

/** Builds a link relative to the page, encoded so that a file name cannot be interpreted as another URL. */
export function toRelativeHref(prefix: string, name: string): string {
  return `./${[...prefix.split('/').filter((part) => part !== ''), name].map(encodeURIComponent).join('/')}`;
}

/** Parses an evidence reference of the form `FILE` or `FILE (detail)`. */
export function parseEvidenceReference(text: string, files: ReadonlyMap<string, FileViewModel>): EvidenceViewModel {
  const [, name = text, detail = ''] = /^(\S+)(?: \((.*)\))?$/s.exec(text) ?? [];
  const file = files.get(name) ?? files.get(`${name}.gz`);
  return { name: file?.name ?? name, detail, ...(file ? { href: file.href } : {}) };
}
