import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { listCommands, listTaskPages, matchesShownOutput, replaceOutputs } from '../../../scripts/transcripts.mjs';

const toBlock = (...lines: string[]) => ['```console', ...lines, '```'].join('\n');

describe('a session in the manual', () => {
  const page = [
    '<!-- run: git init -->\n<!-- exit code 1 -->',
    toBlock('$ lab init a', '...', '$ lab test a \\', '    --bail', 'old', '', 'text'),
    'Prose.\n```sh\nlab ui\n```',
  ].join('\n');

  it('has hidden commands, omitted outputs and an exit code', () =>
    expect(listCommands(page).map(({ command, exitCode, output }) => [command, exitCode, output])).toEqual([
      ['git init', 0, undefined],
      ['lab init a', 0, undefined],
      ['lab test a \\\n    --bail', 1, 'old\n\ntext'],
    ]));

  it('changes only the shown outputs in an update', () =>
    expect(replaceOutputs(page, ['hidden', 'omitted', 'new $&'])).toBe(page.replace('old\n\ntext', () => 'new $&')));

  it('cannot have output without a command', () =>
    expect(() => listCommands(toBlock('Passed in 3 s.'))).toThrow('must begin with a command'));

  it.each([
    ['✓ all, for 3.2 s  reset', '✓ all, for 624 ms reset', true],
    ['--seed 12 repeats', '--seed 345 repeats', true],
    ['0 of 173 requests lost', '0 of 170 requests lost', true],
    ['0 of 173 requests lost', '2 of 173 requests lost', false],
    ['✓ all, for 3.2 s', '✗ all, for 3.2 s', false],
    ['some are reset', 'most are reset', true],
    ['some are reset', 'all are reset', false],
    ['keepalived.conf:3', 'keepalived.conf:4', false],
    ['Passed', 'Passed\nwarning: more', false],
    ['', 'warning: more', false],
  ])('compares %j with %j: %s', (output, actual, isMatch) =>
    expect(matchesShownOutput({ command: '', isHidden: false, exitCode: 0, output }, actual)).toBe(isMatch),
  );
});

it.each(listTaskPages())('%s shows output only in the blocks that are compared with a real run', (page) => {
  const markdown = readFileSync(page, 'utf8');
  const blocks = [...markdown.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)];
  const unchecked = blocks.filter(
    ([, language = '', body = '']) => ['', 'text'].includes(language) || (language !== 'console' && /^\$ /m.test(body)),
  );
  const prose = blocks.reduce((text, [block]) => text.replace(block, ''), markdown);
  expect(unchecked.map(([block]) => block)).toEqual([]);
  expect(prose.match(/(?<=\n\n) {4}.*/g), 'indented blocks').toBeNull();
  expect(() => listCommands(markdown)).not.toThrow();
});
