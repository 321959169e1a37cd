// Usage: node scripts/add-recordings.mjs REPORT_FOLDER...
// Adds a trimmed recording to test/recorded for each check ID and verdict that has none. See CONTRIBUTING.md.
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const PROGRAM = 'scripts/.recorded.mjs';

await build({
  entryPoints: ['test/support/recorded.ts'],
  outfile: PROGRAM,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
});
const { addRecordings, toExample, RECORDINGS_FOLDER, RESULTS_FILE } = await import(pathToFileURL(PROGRAM).href).finally(
  () => rmSync(PROGRAM),
);

mkdirSync(RECORDINGS_FOLDER, { recursive: true });
const covered = readdirSync(RECORDINGS_FOLDER)
  .flatMap((name) => readFileSync(join(RECORDINGS_FOLDER, name, RESULTS_FILE), 'utf8').match(/.+/g) ?? [])
  .map((line) => toExample(JSON.parse(line)));
addRecordings(process.argv.slice(2), new Set(covered), (line) => process.stdout.write(`${line}\n`));
