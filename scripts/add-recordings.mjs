// Usage: node scripts/add-recordings.mjs REPORT_FOLDER...
// Adds a trimmed recording to test/recorded for each check ID and verdict that has none. See CONTRIBUTING.md.
import { rmSync } from 'node:fs';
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
const { addRecordings } = await import(pathToFileURL(PROGRAM).href).finally(() => rmSync(PROGRAM));

addRecordings(process.argv.slice(2), (line) => process.stdout.write(`${line}\n`));
