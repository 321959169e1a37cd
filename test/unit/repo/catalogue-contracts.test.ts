import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';

it.each(readdirSync('labs'))('%s has a contract for each of its services', (name) => {
  const parsed = readLab(`labs/${name}/lab.yaml`);
  if (!parsed.ok) throw new Error(`labs/${name} is invalid`);
  const coveredServices = parsed.value.scenario.flatMap((step) => (step.kind === 'contract' ? [step.service] : []));
  expect(parsed.value.services.map((s) => s.name).filter((s) => !coveredServices.includes(s))).toEqual([]);
});
