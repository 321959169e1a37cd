import { expect, it } from 'vitest';
import { parse } from 'yaml';

it.each(['0123', 'true', '::/0', 'fd00::', 'a, b: {c} # d', `"it's"`, `${'long '.repeat(30)}\nline`])(
  'writes %j unchanged on a single line',
  (text) => {
    const document = new ImportDocument(new Map());
    document.root.add('inline', { script: text, routes: toYamlMap([[text, text]]) });
    document.root.add('plain', text);
    expect(parse(document.toString())).toEqual({ inline: { script: text, routes: { [text]: text } }, plain: text });
    expect(document.toString().trim().split('\n')).toHaveLength(2);
  },
);

it('maps lines to their sources, skipping comments and excluded parts', () => {
  const document = new ImportDocument(new Map([['instance:V.sync', { location: undefined, text: 'invalid' }]]));
  const origin = { kind: 'instance', name: 'V' } as const;
  document.root.add('lab', 'demo');
  const section = document.root.addSection('V', { origin, location: { file: 'a.conf', line: 7 }, guesses: ['id'] });
  section.addOptional('sync', 'G');
  section.addList('track', [{ value: { segment: 'lan' }, origin: { ...origin, part: 'track:0' } }]);
  expect(document.toString()).toBe('lab: demo\n\n# a.conf:7\n# guess: id\nV:\n  track:\n    - { segment: lan }\n');
  expect([...document.buildSourceMap()].map(([line, s]) => [line, s.origin.part ?? s.origin.name])).toEqual([
    [1, 'lab'],
    [5, 'V'],
    [6, 'V'],
    [7, 'track:0'],
  ]);
});
