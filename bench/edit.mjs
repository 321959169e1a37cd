#!/usr/bin/env node
// Compares the time until a changed weight is live with `lab up`, and with `lab up --recreate`.
//
//   node bench/edit.mjs [ROUNDS]
import { $, fs, tmpdir } from 'zx';

const NAME = 'bench-edit';
const rounds = Number(process.argv[2] ?? 5);
const folder = tmpdir();
const lab = (...args) => $({ quiet: true })`${process.execPath} bin/lab ${args}`;
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

/** Changes the weight of rs1. `lab up` returns once the directors' tables have it and the service responds. */
async function measureUpMs(source, weight, ...flags) {
  fs.writeFileSync(`${folder}/lab.yaml`, source.replace(/rs1: \d+/, `rs1: ${weight}`));
  const startMs = performance.now();
  await lab('up', `${folder}/lab.yaml`, '--name', NAME, ...flags);
  return performance.now() - startMs;
}

try {
  for (const name of ['fnat-keepalived', 'dr-one-arm']) {
    fs.copySync(`labs/${name}`, folder);
    const source = fs.readFileSync(`${folder}/lab.yaml`, 'utf8');
    const [editMs, recreateMs] = [[], []];
    await measureUpMs(source, 1, '--recreate');
    for (let round = 0; round < rounds; round++) {
      editMs.push(await measureUpMs(source, 2));
      recreateMs.push(await measureUpMs(source, 3, '--recreate'));
    }
    const [edit, recreate] = [median(editMs), median(recreateMs)];
    process.stdout.write(
      `${name}: edit ${edit.toFixed(0)} ms, recreate ${recreate.toFixed(0)} ms, ratio ${(edit / recreate).toFixed(2)}\n`,
    );
  }
} finally {
  await lab('down', NAME);
  fs.removeSync(folder);
}
