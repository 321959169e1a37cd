import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readLab } from '../../src/lab/read.ts';

it.each(readdirSync('labs'))('%s has a contract for each of its services', (name) => {
  const made = readLab(`labs/${name}/lab.yaml`);
  if (!made.ok) throw new Error(`labs/${name} is invalid`);
  const proven = made.value.scenario.flatMap((step) => (step.kind === 'contract' ? [step.service] : []));
  expect(made.value.services.map((s) => s.name).filter((s) => !proven.includes(s))).toEqual([]);
});
