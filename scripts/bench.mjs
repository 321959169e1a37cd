// npm run bench -- NAME [OPTION...]: runs a script of bench/. Each lists its options at the top.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';

const findScript = (name) => [`bench/${name}.mjs`, `bench/${name}/main.mjs`].find((path) => existsSync(path));
const [name = '', ...options] = process.argv.slice(2);
const script = findScript(name);
if (script) {
  process.exitCode = spawnSync(process.execPath, [script, ...options], { stdio: 'inherit' }).status ?? 1;
} else {
  const names = new Set(readdirSync('bench').map((entry) => entry.replace(/\.mjs$/, '')));
  process.stderr.write(
    `usage: npm run bench -- NAME [OPTION...]\nnames: ${[...names].filter(findScript).join(', ')}\n`,
  );
  process.exitCode = 2;
}
