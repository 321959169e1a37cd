// npm run audit: checks the packages that users get for known vulnerabilities. Run `npm run build` first.
// `npm audit --omit=dev` would miss the libraries inside the two browser pages, which are devDependencies.
import { readFileSync } from 'node:fs';
import { $, echo } from 'zx';

const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'));
const bundled = readJson('dist/bundled-packages.json').map(({ path }) => path);
const installed = Object.entries(readJson('package-lock.json').packages).flatMap(([path, { dev }]) =>
  path === '' || dev ? [] : path,
);
const shipped = new Set([...bundled, ...installed]);

// npm exits with 1 both if it finds a vulnerability and if the audit fails.
const { stdout, stderr } = await $({ nothrow: true, quiet: true })`npm audit --json --include=dev`;
const { vulnerabilities, message } = JSON.parse(stdout || '{}');
if (!vulnerabilities) {
  process.stderr.write(`the audit did not run: ${message ?? stderr}\n`);
  process.exit(3);
}

const findings = Object.values(vulnerabilities)
  .filter(({ nodes }) => nodes.some((path) => shipped.has(path)))
  // A string names a vulnerable dependency, which has its own entry and may not be bundled.
  .flatMap(({ via }) => via.filter((advisory) => typeof advisory !== 'string'));
for (const { name, range, severity, title, url } of findings) echo(`${name} ${range} (${severity}): ${title} ${url}`);
echo(`packages: ${installed.length} installed, ${bundled.length} in the browser pages; advisories: ${findings.length}`);
process.exitCode = findings.length > 0 ? 1 : 0;
