// npm run bench -- change FOLDER OLD NEW [OPTION...]: replaces the text OLD by NEW in a copy of the folder's .conf and .cfg
// files, and compares the time of `lab test --since` with that of a full test. The options are those of `lab test`.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const [source, oldText, newText, ...options] = process.argv.slice(2);
const folder = mkdtempSync(join(tmpdir(), 'lvslab-change-'));
cpSync(source, folder, { recursive: true });
const files = readdirSync(folder, { recursive: true })
  .filter((path) => /\.(conf|cfg)$/.test(path))
  .map((path) => join(folder, path));
for (const file of files) writeFileSync(file, readFileSync(file, 'utf8').replace(oldText, newText));

function measureSeconds(...args) {
  const startMs = performance.now();
  const { status } = spawnSync('bin/lab', ['test', ...files, ...args, ...options], { stdio: 'inherit' });
  if (status !== 0 && status !== 1) process.exitCode = 1;
  return (performance.now() - startMs) / 1000;
}

const [change, full] = [measureSeconds('--since', source), measureSeconds()];
rmSync(folder, { recursive: true });
process.stdout.write(
  `change ${change.toFixed(1)} s, full test ${full.toFixed(1)} s, ratio ${(change / full).toFixed(2)}\n`,
);
