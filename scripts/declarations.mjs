// Writes the type declarations reachable from the public API to dist/types.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { $ } from 'zx';

const OUTPUT_DIR = 'dist/types';
const ENTRY_POINTS = ['app/library/index.d.ts', 'app/library/testcontainers.d.ts'];
/** Matches the module path in a relative import or export. */
const RELATIVE_IMPORT = /(from |import\()['"](\.[^'"]*)\.ts['"]/g;

const tempDir = mkdtempSync(join(tmpdir(), 'lvslab-types-'));
try {
  await $({ stdio: 'inherit' })`node_modules/.bin/tsc -p .config/tsconfig.library.json --outDir ${tempDir}`;
  rmSync(OUTPUT_DIR, { recursive: true, force: true });
  const reachable = new Set(ENTRY_POINTS);
  for (const file of reachable) {
    const text = readFileSync(join(tempDir, file), 'utf8');
    for (const [, , path] of text.matchAll(RELATIVE_IMPORT)) reachable.add(join(dirname(file), `${path}.d.ts`));
    mkdirSync(dirname(join(OUTPUT_DIR, file)), { recursive: true });
    writeFileSync(join(OUTPUT_DIR, file), text.replaceAll(RELATIVE_IMPORT, "$1'$2.js'"));
  }
} finally {
  rmSync(tempDir, { recursive: true, force: true });
}
