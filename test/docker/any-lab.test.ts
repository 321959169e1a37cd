import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { strangerOf } from '../../bench/strangers/lab.mjs';
import { checkLab } from '../../src/lab/resolve.ts';
import { labFile } from '../../src/lab/schema.ts';
import { readSource } from '../../src/lab/source.ts';
import type { Lab } from '../../src/model/lab.ts';
import { type LabFile, lab, writeLab } from '../lab.ts';
import { NO_FILES } from '../unit/lab.ts';
import { altered } from '../unit/lab-arbitrary.ts';
import { containersOf, leavesNothing } from './state.ts';

const folder = leavesNothing('any-lab', (name) => name === 'anylab');
afterAll(async () => {
  await lab(['down', 'anylab']);
});

/** Features that the sampled labs must cover between them. */
const KINDS: Readonly<Record<string, (lab: Lab) => boolean>> = {
  VRRP: ({ vrrp }) => vrrp.length > 0,
  OSPF: ({ ospf }) => ospf.length > 0,
  BGP: ({ bgp }) => bgp !== undefined,
  'health checks': ({ services }) => services.some((s) => s.health),
  IPv6: ({ services }) => services.some((s) => s.vip.includes(':')),
  tunnels: ({ services }) => services.some((s) => s.mode === 'tun'),
  'several services': ({ services }) => services.length > 1,
  SNAT: ({ snat }) => snat.length > 0,
};

/** Fixed so that every run uses the same labs. Set LAB_SEED to try others. */
const SEED = Number(process.env['LAB_SEED'] ?? 1);
/** Enough mutated labs for every feature to appear in a valid one. */
const MOST = 2000;

function resolved(file: unknown): Lab | undefined {
  const source = readSource('lab.yaml', Buffer.from(stringify(file, { aliasDuplicateObjects: false })));
  const read = source.ok ? checkLab(source.value, NO_FILES) : source;
  return read.ok ? read.value : undefined;
}

/** Returns mutated labs that pass `lab validate`, each with the features that it is the first to cover. */
function sample(): readonly (readonly [kinds: string, file: LabFile])[] {
  const strangers = Array.from({ length: 40 }, (_, i) => strangerOf(40 * (SEED - 1) + i + 1)).filter(resolved);
  const simple = ['nat-one-arm', 'snat'].map((name) => parse(readFileSync(`labs/${name}/lab.yaml`, 'utf8')) as LabFile);
  const labs = altered(fc.constantFrom(...strangers, ...simple), labFile);
  const open = new Set(Object.keys(KINDS));
  const taken: (readonly [string, LabFile])[] = [];
  for (let i = 0; i < MOST && open.size > 0; i++) {
    const file = { ...(fc.sample(labs, { numRuns: 1, seed: SEED * MOST + i })[0] as LabFile), lab: 'anylab' };
    const made = resolved(file);
    const kinds = made ? [...open].filter((kind) => KINDS[kind]?.(made)) : [];
    for (const kind of kinds) open.delete(kind);
    if (kinds.length > 0) taken.push([kinds.join(', '), file]);
  }
  if (open.size > 0) throw new Error(`no mutated lab uses ${[...open].join(', ')}`);
  return taken;
}

describe('a valid lab', () => {
  it.each(sample())('either starts or fails with the output of the failing node (%s)', async (_kinds, file) => {
    const { code, stderr } = await lab(['up', writeLab(folder, file)]);
    if (code !== 0) {
      expect(stderr).toMatch(/these nodes did not come up: [\s\S]*\n {4}\S+\| /);
      expect(await containersOf('anylab')).toEqual([]);
    }
    await lab(['down', 'anylab']);
  });
});
