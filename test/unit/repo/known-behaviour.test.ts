import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../../src/config/read.ts';
import { LINT_RULE_IDS } from '../../../src/core/model/keywords.ts';

const [rows = [], observations = []] = readFileSync('docs/reference/known-behaviour.md', 'utf8')
  .split('## Other observations')
  .map((section) =>
    section
      .split('\n')
      .filter((line) => line.startsWith('|'))
      .slice(2)
      .map((line) => line.split('|').slice(1, -1)),
  );

/** Returns whether a link leads to what its text names: a lint rule, a step's `covers` label or the title of a test. */
function isValidLink(text: string, target: string): boolean {
  if (target.includes('lint.md'))
    return target === `../generated/lint.md#${text}` && LINT_RULE_IDS.some((id) => id === text);
  const path = join('docs/reference', target);
  if (!existsSync(path)) return false;
  if (/^test\/.*\.ts$/.test(path)) return readFileSync(path, 'utf8').includes(`'${text}'`);
  if (!path.endsWith('.yaml')) return true;
  // A resolved lab would omit the steps of other drivers.
  const { scenario } = parse(readFileSync(path, 'utf8')) as { scenario: { covers?: string }[] };
  return readLab(path).ok && scenario.some((step) => step.covers === text);
}

it('gives a version, a source and a rule or test for each known behaviour', () => {
  expect(rows.length).toBeGreaterThan(0);
  expect(rows.filter((cells) => cells.filter((cell) => cell.trim() !== '').length !== 4)).toEqual([]);
  expect(rows.filter((cells) => !/\]\(|`test\/\S+`/.test(cells[3] ?? ''))).toEqual([]);
});

it('gives a version and a source for each other observation', () => {
  expect(observations.length).toBeGreaterThan(0);
  expect(observations.filter((cells) => cells.filter((cell) => cell.trim() !== '').length !== 3)).toEqual([]);
});

it('links only to rules, steps and tests that exist', () => {
  const links = [...rows, ...observations].flatMap((cells) => [...cells.join().matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)]);
  expect(links.filter(([, text = '', target = '']) => !isValidLink(text, target)).map(([link]) => link)).toEqual([]);
});

it.each([
  ['no-such-rule', 'lint.md#no-such-rule'],
  ['no-such-step', '../test/fixtures/known-behaviour/ipvs.yaml'],
  ['no such test', '../test/variants/state.ts'],
  ['script', '../findings/no-such-script.sh'],
])('rejects the link [%s](%s)', (text, target) => expect(isValidLink(text, target)).toBe(false));
