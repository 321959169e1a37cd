import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { output } from 'zod';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../verify/recording/entries.ts';
import type { EvidenceViewModel, FileViewModel, TableViewModel } from './data.ts';
import { SAVED_TABLE_SCHEMA } from './schemas.ts';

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

/** Returns the last recorded table of each director. */
export function getRecordedTables(entries: readonly RecordingEntry[]): readonly TableViewModel[] {
  const tables = new Map(entries.filter((entry) => entry.kind === 'table').map(({ node, table }) => [node, table]));
  return [...tables.keys()]
    .sort()
    .flatMap((node) => toTablePage(node, RECORDING_FILE, SAVED_TABLE_SCHEMA.safeParse(tables.get(node)).data));
}

/** Reads the service tables of a report from version 0.3 or earlier. */
export function readLegacyTables(folder: string, files: readonly FileViewModel[]): readonly TableViewModel[] {
  return files.flatMap(({ name }): TableViewModel[] => {
    const [, node] = /^table-(.+)\.json$/.exec(name) ?? [];
    if (node === undefined) return [];
    return toTablePage(node, name, parseJsonWithSchema(SAVED_TABLE_SCHEMA, readFileSync(join(folder, name), 'utf8')));
  });
}

function toTablePage(
  node: string,
  file: string,
  table: output<typeof SAVED_TABLE_SCHEMA> | undefined,
): TableViewModel[] {
  if (!table) return [];
  return [
    {
      node,
      file,
      services: table.services.map((s) => ({
        name: `${s.protocol} ${s.port === 0 ? s.address : formatEndpoint(s.address, s.port)}`,
        scheduler: s.scheduler,
        servers: s.realServers.map((r) => [formatEndpoint(r.address, r.port), r.forward, String(r.weight)] as const),
      })),
    },
  ];
}
