/** The diagnosis chooses its questions by check IDs. These tests fail if a check is renamed, and its diagnosis is not. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CHECKS } from '../../../src/verify/diagnosis/check-groups.ts';
import { MEASURED_SETTINGS } from '../../../src/verify/diagnosis/symptoms.ts';
import { TRIAL_CHECKS } from '../../../src/verify/scenario/trials.ts';
import { listCheckIds } from '../../support/check-ids.ts';

/** Some checks are only in labs with the user's files, so their IDs come from the code that plans them. */
function listIds(): readonly string[] {
  const sources = ['src/verify/checks', 'src/verify/steps', 'src/config/derive'].map(readSources).join('\n');
  const planned = [...sources.matchAll(/\bid: '([a-z]+\.[a-z]+)'/g)].map(([, id = '']) => id);
  return [...listCheckIds(), ...planned];
}

/** Splits a pattern into patterns without alternatives: `a(b|c)|d` gives `ab`, `ac` and `d`. Lookaheads stay as they are. */
function expandAlternatives(source: string): readonly string[] {
  const group = /\((?!\?)([^()]*)\)/.exec(source);
  if (!group) return source.split(/\|(?![^(]*\))/);
  const [text, choices = ''] = group;
  return choices.split('|').flatMap((choice) => expandAlternatives(source.replace(text, () => choice)));
}

function readSources(folder: string): string {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(join(folder, name), 'utf8'))
    .join('\n');
}

it('expands the alternatives of a pattern', () =>
  expect(new Set(expandAlternatives('a(b|c(d|e))|f(?!g|h)'))).toEqual(new Set(['ab', 'acd', 'ace', 'f(?!g|h)'])));

it('has a check for every alternative of every pattern', () => {
  const ids = listIds();
  const patterns = [
    ...Object.values(CHECKS),
    ...Object.values(TRIAL_CHECKS),
    ...MEASURED_SETTINGS.map(([checks]) => checks),
  ];
  const alternatives = new Set(patterns.flatMap(({ source }) => expandAlternatives(source)));
  expect([...alternatives].filter((source) => !ids.some((id) => new RegExp(source).test(id)))).toEqual([]);
});

it('has a check for every ID with which a failure is compared', () => {
  const ids = listIds();
  const sources = readSources('src/verify/diagnosis') + readSources('src/verify/scenario');
  const compared = [...sources.matchAll(/\bid [!=]== '([^']+)'/g)].map(([, id = '']) => id);
  expect(compared).toContain('service.responds');
  expect(compared.filter((id) => !ids.includes(id))).toEqual([]);
});

it('matches the ID of a failure only with the patterns that are tested here', () =>
  expect(
    readSources('src/verify/diagnosis').match(/.*(\/\.test\((failure\.)?id\)|\bid\.(starts|ends)With).*/g),
  ).toBeNull());
