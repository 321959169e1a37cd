// Runs the CLI (dist/main.js) repeatedly in one process, one call at a time. See warm-lab.ts.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const MAIN = resolve('dist/main.js');
let calls = 0;

// Each call adds its listeners.
process.setMaxListeners(0);
for (const channel of ['stdout', 'stderr']) process[channel].setMaxListeners(0);
process.once('disconnect', () => process.exit());

process.on('message', async ({ args, cwd, env }) => {
  const written = { stdout: [], stderr: [] };
  for (const channel of ['stdout', 'stderr'])
    process[channel].write = (chunk, encoding, done) => {
      written[channel].push(Buffer.from(chunk));
      const callback = typeof encoding === 'function' ? encoding : done;
      if (callback) process.nextTick(callback);
      return true;
    };
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, env);
  process.chdir(cwd);
  process.argv = [process.execPath, MAIN, ...args];
  process.exitCode = undefined;
  // A unique URL makes the entry module run again, while its imports stay cached.
  await import(`${pathToFileURL(MAIN).href}?${calls++}`);
  const [stdout, stderr] = ['stdout', 'stderr'].map((channel) => Buffer.concat(written[channel]).toString());
  process.send({ code: process.exitCode ?? 0, signal: null, stdout, stderr });
});
