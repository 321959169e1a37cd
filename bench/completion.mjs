#!/usr/bin/env node
// Measures shell completion latency relative to Node startup time. Does not need an engine.
import { $ } from 'zx';

const ROUNDS = 10;
const env = { ...process.env, DOCKER_HOST: 'tcp://127.0.0.1:1' };

async function measureMedianMs(args) {
  const durationsMs = [];
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now();
    await $({ env, quiet: true })`${process.execPath} ${args}`;
    durationsMs.push(performance.now() - startMs);
  }
  return durationsMs.sort((a, b) => a - b)[ROUNDS / 2];
}

const baselineMs = await measureMedianMs(['-e', '0']);
process.stdout.write(`node startup ${baselineMs.toFixed(0)} ms\n`);
for (const argv of [['t'], ['exec', ''], ['up', 'fnat']]) {
  const ms = await measureMedianMs(['bin/lab', '__complete', ...argv]);
  process.stdout.write(
    `lab ${argv.join(' ')}<TAB> ${ms.toFixed(0)} ms, ${(ms / baselineMs).toFixed(1)} times node startup\n`,
  );
}
