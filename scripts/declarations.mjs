// Writes the type declarations reachable from the public API to dist/types.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

const OUT = 'dist/types';
const SURFACE = ['library/index.d.ts', 'library/testcontainers.d.ts'];
/** Matches the module path in a relative import or export. */
const FROM = /(from |import\()'(\.[^']*)\.ts'/g;

const all = mkdtempSync(join(tmpdir(), 'lvslab-types-'));
try {
  execFileSync('node_modules/.bin/tsc', ['-p', 'tsconfig.library.json', '--outDir', all], { stdio: 'inherit' });
  rmSync(OUT, { recursive: true, force: true });
  const wanted = new Set(SURFACE);
  for (const file of wanted) {
    const text = readFileSync(join(all, file), 'utf8');
    for (const [, , path] of text.matchAll(FROM)) wanted.add(join(dirname(file), `${path}.d.ts`));
    mkdirSync(dirname(join(OUT, file)), { recursive: true });
    writeFileSync(join(OUT, file), text.replaceAll(FROM, "$1'$2.js'"));
  }
} finally {
  rmSync(all, { recursive: true, force: true });
}
