// Writes the type declarations that the public API needs to dist/types.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { $ } from 'zx';

const OUTPUT_DIR = 'dist/types';
const ENTRY_POINTS = ['app/library/index.d.ts', 'app/library/testcontainers.d.ts'];
const COMMENT = String.raw`(?:/\*\*(?:[^*]|\*(?!/))*\*/\n)*`;
/** A top-level statement with its comments. Only its first line starts with a letter; a comment in a union is not indented. */
const STATEMENT = new RegExp(String.raw`^${COMMENT}[a-z].*\n(?:${COMMENT}[^a-z/].*\n)*`, 'gm');
const DECLARATION = /^(?:export )?(?:declare )?(?:abstract )?(?:class|interface|type|function|const) (\w+)/m;
const IMPORT_OR_REEXPORT = /^((?:import|export)(?: type)?) \{ (.*?),? \} from '(.*)';$/m;

const tempDir = mkdtempSync(join(tmpdir(), 'lvslab-types-'));
/** The statements of each file that has been reached, and the names in it that the API needs. */
const files = new Map();

function loadFile(file) {
  const text = readFileSync(join(tempDir, file), 'utf8');
  const statements = text.match(STATEMENT);
  const rest = text.replaceAll(STATEMENT, '').replaceAll(/^\/\/.*\n/gm, '');
  if (rest !== '') throw new Error(`cannot parse this part of ${file}: ${rest}`);
  files.set(file, { statements, needed: new Set() });
  return files.get(file);
}

/** Parses an entry of an import or export list, such as `type Lab as Model`. */
function parseSpecifier(specifier) {
  const [original, local = original] = specifier.replace(/^type /, '').split(' as ');
  return { original, local };
}

/** Returns the words of a statement, apart from those in comments and strings. */
function listTokens(statement) {
  return statement.replaceAll(/\/\*\*.*?\*\/|'[^']*'/gs, '').match(/\w+/g);
}

/** Marks a name as needed, and everything that it refers to. */
function markNeeded(file, name) {
  const { statements, needed } = files.get(file) ?? loadFile(file);
  if (needed.has(name)) return;
  needed.add(name);
  for (const statement of statements) {
    const [, , specifiers, path] = IMPORT_OR_REEXPORT.exec(statement) ?? [];
    const imported = specifiers
      ?.split(', ')
      .map(parseSpecifier)
      .find(({ local }) => local === name);
    if (imported && path.startsWith('.'))
      markNeeded(join(dirname(file), path.replace(/\.ts$/, '.d.ts')), imported.original);
    if (DECLARATION.exec(statement)?.[1] !== name) continue;
    if (statement.includes('import(')) throw new Error(`${name} in ${file} needs an explicit type`);
    for (const word of listTokens(statement)) markNeeded(file, word);
  }
}

/** Returns what is needed of a statement. */
function prune(statement, needed) {
  const [line, keyword, specifiers, path] = IMPORT_OR_REEXPORT.exec(statement) ?? [];
  if (!line) return statement === 'export {};\n' || needed.has(DECLARATION.exec(statement)?.[1]) ? statement : '';
  const kept = specifiers.split(', ').filter((specifier) => needed.has(parseSpecifier(specifier).local));
  return kept.length > 0 ? `${keyword} { ${kept.join(', ')} } from '${path.replace(/\.ts$/, '.js')}';\n` : '';
}

try {
  await $({ stdio: 'inherit' })`node_modules/.bin/tsc -p .config/tsconfig.library.json --outDir ${tempDir}`;
  for (const file of ENTRY_POINTS) {
    const exports = loadFile(file).statements.filter((statement) => /^export /m.test(statement));
    for (const word of exports.flatMap(listTokens)) markNeeded(file, word);
  }
  rmSync(OUTPUT_DIR, { recursive: true, force: true });
  for (const [file, { statements, needed }] of files) {
    mkdirSync(dirname(join(OUTPUT_DIR, file)), { recursive: true });
    writeFileSync(join(OUTPUT_DIR, file), statements.map((statement) => prune(statement, needed)).join(''));
  }
} finally {
  rmSync(tempDir, { recursive: true, force: true });
}
