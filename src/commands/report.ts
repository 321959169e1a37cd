import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { sumCounts } from '../events.ts';
import { EXIT, Failure } from '../failure.ts';
import { readOutputs } from '../fleet/outputs.ts';
import { allText } from '../output/lines.ts';
import { print } from '../output/print.ts';
import { writeHtml } from '../page/write.ts';
import { exitOf } from '../report/exit.ts';
import { type MergedReports, spanOf } from '../report/merge.ts';
import { readMerged, writeMerged } from '../report/merge-folders.ts';
import { openPage } from './browser.ts';
import { summarise } from './ci.ts';

/**
 * `lab report merge`: merges report folders or task outputs into one report. Returns the same exit code as a single run
 * of all the labs.
 */
export async function mergeReports(
  given: readonly string[],
  { out, summary }: { readonly out: string; readonly summary?: string },
): Promise<number> {
  const files = given.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  if (files.length === 0) return write(readMerged(given), out, summary);
  const [other] = given.filter((path) => !files.includes(path));
  if (other !== undefined)
    throw new Failure('no-report', {
      path: other,
      why: 'not a file; task output files cannot be mixed with report folders',
    });
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-outputs-'));
  try {
    return write(await readOutputs(files, folder), out, summary);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function write(merged: MergedReports, out: string, summary: string | undefined): number {
  const reports = writeMerged(out, merged);
  for (const note of merged.notes) print(note);
  print(allText(reports, sumCounts(reports.map((r) => r.counts)), spanOf(reports)));
  print(`report: ${out}`);
  print(`page: ${writeHtml(out)}`);
  const unwritten = summarise(reports, summary);
  if (unwritten !== undefined) print(unwritten);
  return exitOf(reports) || (unwritten === undefined ? EXIT.ok : EXIT.environment);
}

/** `lab report open`: prints the URL of an HTML report and opens it in the browser if possible. */
export async function openReport(folder: string): Promise<number> {
  const page = join(resolve(folder), 'report.html');
  if (!statSync(folder, { throwIfNoEntry: false })?.isDirectory())
    throw new Failure('no-report', { path: folder, why: 'no such folder' });
  if (!statSync(page, { throwIfNoEntry: false })?.isFile()) throw new Failure('no-page', { folder });
  return openPage(page);
}
