import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../../src/config/read.ts';
import { LINT_RULE_IDS } from '../../../src/core/model/keywords.ts';

const FOLDER = 'docs/known-behaviour';
const HEADER = '| Symptom | Cause and what to do | Version | Source |';

const pages = readdirSync(FOLDER);
const rows = pages
  .flatMap((page) => readFileSync(join(FOLDER, page), 'utf8').split('\n'))
  .filter((line) => line.startsWith('|') && line !== HEADER && !line.startsWith('| ---'))
  .map((line) => line.split('|').slice(1, -1));

/** Returns whether a link leads to what its text names: a lint rule, a step's `covers` label or the title of a test. */
function isValidLink(text: string, target: string): boolean {
  if (target.includes('lint.md'))
    return target === `../generated/lint.md#${text}` && LINT_RULE_IDS.some((id) => id === text);
  const path = join(FOLDER, target);
  if (!existsSync(path)) return false;
  if (/^test\/.*\.ts$/.test(path)) return readFileSync(path, 'utf8').includes(`'${text}'`);
  if (!path.endsWith('.yaml')) return true;
  // A resolved lab would omit the steps of other drivers.
  const { scenario } = parse(readFileSync(path, 'utf8')) as { scenario: { covers?: string }[] };
  return readLab(path).ok && scenario.some((step) => step.covers === text);
}

it('lists every page in the index', () => {
  const index = readFileSync('docs/reference/known-behaviour.md', 'utf8');
  expect(pages.filter((page) => !index.includes(`(../known-behaviour/${page})`))).toEqual([]);
});

it('gives a symptom, a cause, a version and a source in each row', () => {
  expect(rows.length).toBeGreaterThan(0);
  expect(rows.filter((cells) => cells.filter((cell) => cell.trim() !== '').length !== 4)).toEqual([]);
});

it('describes each symptom once', () => {
  const symptoms = rows.map(([symptom]) => symptom);
  expect(symptoms.filter((symptom, index) => symptoms.indexOf(symptom) !== index)).toEqual([]);
});

it('links only to rules, steps and tests that exist', () => {
  const links = rows.flatMap((cells) => [...cells.join().matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)]);
  expect(links.filter(([, text = '', target = '']) => !isValidLink(text, target)).map(([link]) => link)).toEqual([]);
});

it.each([
  ['no-such-rule', '../generated/lint.md#no-such-rule'],
  ['no-such-step', '../../test/fixtures/known-behaviour/ipvs.yaml'],
  ['no such test', '../../test/variants/state.ts'],
  ['script', '../../findings/no-such-script.sh'],
])('rejects the link [%s](%s)', (text, target) => expect(isValidLink(text, target)).toBe(false));
