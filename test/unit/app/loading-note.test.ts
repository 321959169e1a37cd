import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { withLoadingNote } from '../../../src/app/cli/loading-note.ts';
import { readConfigFile } from '../../../src/programs/common/files.ts';

it.each([
  { subject: 'one file that is read twice', names: ['a', 'a'], json: false, lines: 0 },
  { subject: 'files that are large together', names: ['a', 'b', 'c'], json: false, lines: 1 },
  { subject: 'JSON output', names: ['a', 'b', 'c'], json: true, lines: 0 },
])('prints $lines lines for $subject', async ({ names, json, lines }) => {
  using write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-note-'));
  await withLoadingNote({ json }, () => {
    for (const name of names) {
      writeFileSync(join(folder, name), '#'.repeat(40_000));
      readConfigFile(join(folder, name), undefined);
    }
  });
  expect(write).toHaveBeenCalledTimes(lines);
});
