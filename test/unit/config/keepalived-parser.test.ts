// biome-ignore-all lint/suspicious/noTemplateCurlyInString: this is keepalived.conf parameter syntax
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import { IMPORT_LIMITS } from '../../../src/programs/common/files.ts';
import { ImportNotes } from '../../../src/programs/common/notes.ts';
import type { ConfigStatement } from '../../../src/programs/common/statements.ts';
import { parseConfigTree, stripConfigComment, tokenizeConfigLine } from '../../../src/programs/keepalived/parser.ts';
import { preprocessConfig } from '../../../src/programs/keepalived/preprocessor.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';

/** Parses files from a temporary folder, starting with the first. Returns the syntax tree and diagnostics as text. */
function parseFiles(files: Readonly<Record<string, string | Buffer>>, host?: string) {
  const folder = writeTempFiles(files);
  const notes = new ImportNotes();
  const conf = preprocessConfig(join(folder, Object.keys(files)[0] ?? ''), { allowOutside: false, host }, notes);
  const tree = parseConfigTree(conf.lines, notes);
  const stripFolder = (text: string) => text.replaceAll(`${folder}/`, '');
  const formatTree = (statements: readonly ConfigStatement[]): string =>
    statements.map((s) => `${s.tokens.join(' ')}${s.block ? ` { ${formatTree(s.block)} }` : ''}`).join('; ');
  return {
    tree: formatTree(tree),
    lines: conf.lines.map((l) => l.text),
    locations: conf.lines.map((l) => stripFolder(`${l.location.file}:${l.location.line}`)),
    hosts: conf.hosts,
    errors: stripFolder(notes.diagnostics.list().map(formatDiagnostic).join('\n')),
    warnings: notes.getWarnings().map((l) => stripFolder(`${l.location?.file}:${l.location?.line} ${l.text}`)),
  };
}
const parseSingleFile = (text: string, host?: string) => parseFiles({ 'k.conf': text }, host);
const tokenTexts = (line: string) => tokenizeConfigLine(line).tokens.map((t) => ('word' in t ? t.word : t.brace));

describe('keepalived.conf lines', () => {
  it.each([
    ['weight 1 # one', 'weight 1 '],
    ['weight 1 ! one', 'weight 1 '],
    ['script "a # b"', 'script "a # b"'],
    ["script 'a ! b' # c", "script 'a ! b' "],
    ['x \\# y', 'x \\# y'],
  ])('strips comments from %s', (line, expected) => expect(stripConfigComment(line)).toBe(expected));
  it.each([
    ['real_server 10.0.0.2 80 { weight 1 }', ['real_server', '10.0.0.2', '80', '{', 'weight', '1', '}']],
    ['url{path /}', ['url', '{', 'path', '/', '}']],
    ['script "a b" c', ['script', 'a b', 'c']],
    ['abcd" efg h "mnop', ['abcd efg h mnop']],
    ['s "\\"x\\" \\x41\\101\\n"', ['s', '"x" AA\n']],
    ['s ""', ['s', '']],
    ["s 'it''s'", ['s', 'its']],
    ['path ${X}/y', ['path', '${X}/y']],
  ])('tokenizes %s', (line, expected) => expect(tokenTexts(line)).toEqual(expected));
});

describe('blocks', () => {
  it('accepts an opening brace on the same or next line and a closing brace anywhere', () =>
    expect(parseSingleFile('a {\n b 1\n}\nc\n{\n d { e } }\n').tree).toBe('a { b 1 }; c { d { e } }'));
  it('reports an unclosed block at its start', () =>
    expect(parseSingleFile('a {\n b {\n c\n}\n').warnings.join()).toMatch(
      /^k\.conf:1 the block "a" is not closed; a } is missing/,
    ));
  it('reports and skips an extra closing brace', () => {
    const { tree, warnings } = parseSingleFile('a { b }\n}\nc d\n');
    expect(tree).toBe('a { b }; c d');
    expect(warnings).toEqual([expect.stringMatching(/^k\.conf:2 unmatched }/)]);
  });
  it('ignores a brace without a block name, as keepalived does', () =>
    expect(parseSingleFile('{ a }').warnings.join()).toMatch(/^k\.conf:1 keepalived ignores this {/));
  it.each(['interface {{ name }}', 'a {\n{% if x %}\nb\n}'])('detects template syntax: %j', (text) =>
    expect(parseSingleFile(text).errors).toMatch(/this is a template, not a configuration/),
  );
  it('ignores braces in quotes', () =>
    expect(parseSingleFile('script "docker inspect -f \'{{.State.Running}}\' web"').errors).toBe(''));
  it('limits the nesting depth', () =>
    expect(parseSingleFile('a {\n'.repeat(IMPORT_LIMITS.depth + 1)).errors).toMatch(
      /k\.conf:33:1 more than 32 nested blocks/,
    ));
  it('reports an unterminated quote', () =>
    expect(parseSingleFile('script "x\n').warnings[0]).toMatch(/k\.conf:1 unterminated quote/));
});

describe('conditions', () => {
  const TEXT = '@lb1 priority 100\n@lb2 priority 90\n@^lb1 state BACKUP\nid 1\n';
  it('lists the host names', () => expect(parseSingleFile(TEXT).hosts).toEqual(['lb1', 'lb2']));
  it('applies @host to that host only', () => expect(parseSingleFile(TEXT, 'lb1').tree).toBe('priority 100; id 1'));
  it('applies @^host to all other hosts', () =>
    expect(parseSingleFile(TEXT, 'lb2').tree).toBe('priority 90; state BACKUP; id 1'));
  it('applies to parameter definitions', () =>
    expect(parseSingleFile('@lb1 $P=1\n@lb2 $P=2\np $P\n', 'lb2').tree).toBe('p 2'));
});

describe('parameters', () => {
  it.each([
    ['$A=1\nx $A y', 'x 1 y'],
    ['$A=1\nx ${A}2', 'x 12'],
    ['x $A ${B}', 'x $A ${B}'],
    ['$A=10.${B}\n$B=0\nx ${A}.1\n$B=9\nx ${A}.1', 'x 10.0.1; x 10.9.1'],
    ['$A=\nx $A y', 'x y'],
    ['x ${_HASH} ${_BANG}', 'x # !'],
    [
      '$RS= \\\n real 10.0.0.${N} { \\\n weight 1 \\\n }\n$N=2\n$RS\n$N=3\n$RS\n',
      'real 10.0.0.2 { weight 1 }; real 10.0.0.3 { weight 1 }',
    ],
    ['~SEQ(N, 0, 2) ip 10.0.${N}.1', 'ip 10.0.0.1; ip 10.0.1.1; ip 10.0.2.1'],
    ['~SEQ(N, 6, -2, 2) ip ${N}', 'ip 6; ip 4; ip 2'],
    ['~SEQx(N, 0x90, 0x10, 0xb0) ip ${N}', 'ip 90; ip a0; ip b0'],
    ['~LST(N, a, b) ~SEQ(M, 2) x ${N}${M}', 'x a1; x a2; x b1; x b2'],
    ['~LST({P, Q}, {1, 2}, {3, 4}) x ${P} ${Q}', 'x 1 2; x 3 4'],
    ['$IF=@lb1\n$IF x', ''],
  ])('%j', (text, expected) => expect(parseSingleFile(text).tree).toBe(expected));
  it('rejects a malformed ~SEQ', () =>
    expect(parseSingleFile('a 1\n~SEQ(N) x\n').errors).toMatch(/^k\.conf:2:1 expected ~SEQ/));
  it.each(['$A=$A\nx $A', '$A=x${A}\n$A', '$A=${B}${B}\n$B=${A}${A}\nx ${A}', '$L= \\\n$L \\\n$L\n$L'])(
    'handles recursive definitions: %j',
    (text) =>
      expect(parseSingleFile(text).errors + parseSingleFile(text).tree).toMatch(/itself|more than|x \$A|x\$\{A\}/),
  );
  it('limits the length of an expansion', () => {
    const doubling = Array.from({ length: 30 }, (_, i) => `$A${i + 1}=\${A${i}}\${A${i}}`).join('\n');
    expect(parseSingleFile(`$A0=xxxxxxxx\n${doubling}\ny \${A30}\n`).errors).toMatch(
      /k\.conf:32:1 a parameter refers to itself, or the expanded line is too long/,
    );
  });
  it('limits the number of generated lines', () =>
    expect(parseSingleFile('~SEQ(A, 1, 1000) ~SEQ(B, 1, 1000) x ${A}${B}\n').errors).toMatch(
      /k\.conf:1:1 more than 100,000 lines/,
    ));
});

describe('includes', () => {
  it('expands in place, relative to the including file', () => {
    const { tree, locations } = parseFiles({
      'k.conf': 'a 1\ninclude sub/b.conf\nd 4\ninclude /etc/keepalived/conf.d/*.conf\n',
      'sub/b.conf': 'b 2\ninclude c.conf\n',
      'sub/c.conf': 'c 3\n',
      'conf.d/2.conf': 'f 6',
      'conf.d/1.conf': 'e 5',
      'conf.d/other.txt': 'no',
    });
    expect(tree).toBe('a 1; b 2; c 3; d 4; e 5; f 6');
    expect(locations).toEqual([
      'k.conf:1',
      'sub/b.conf:1',
      'sub/c.conf:1',
      'k.conf:3',
      'conf.d/1.conf:1',
      'conf.d/2.conf:1',
    ]);
  });
  it.each([
    [{ 'k.conf': 'a\ninclude k.conf\n' }, /^k\.conf:2:1 k\.conf includes itself: k\.conf → k\.conf/],
    [
      { 'k.conf': 'include b\n', b: 'include c\n', c: '\ninclude b\n' },
      /^c:2:1 b includes itself: k\.conf → b → c → b/,
    ],
  ])('rejects a cycle: %j', (files, expected) => expect(parseFiles(files).errors).toMatch(expected));
  it('reports a missing file', () =>
    expect(parseFiles({ 'k.conf': 'x\ninclude /etc/keepalived/more.conf\n' }).warnings[0]).toMatch(
      /^k\.conf:2 include \/etc\/keepalived\/more\.conf: file not found at more\.conf/,
    ));
  it('supports any number of wildcards', () => {
    const longName = 'a'.repeat(200);
    const parseInclude = (pattern: string) =>
      parseFiles({ 'k.conf': `include ${pattern}`, 'ab-cd.conf': 'b 1', [longName]: 'c 1' }).tree;
    expect(['a*-*d.c?nf', '*.{cfg,conf}', 'a*[a-c]-c*f'].map(parseInclude)).toEqual(['b 1', 'b 1', 'b 1']);
    expect(parseInclude('a*-*x')).toBe('');
    expect(parseInclude(`${'*a'.repeat(20)}*b`)).toBe('');
  });
  it('rejects a file outside the configuration folder', () =>
    expect(parseFiles({ 'k.conf': 'include /etc/hostname\n' }).errors).toMatch(
      /^k\.conf:1:1 \/etc\/hostname is outside the configuration folder; use --allow-outside/,
    ));
  it('limits the include depth', () => {
    const includeChain = Object.fromEntries(
      Array.from({ length: 20 }, (_, i) => [`${i}.conf`, `include ${i + 1}.conf\n`]),
    );
    expect(parseFiles({ ...includeChain, '20.conf': '' }).errors).toMatch(
      /15?6?\.conf:1:1 more than 16 nested includes/,
    );
  });
});

describe('invalid files', () => {
  it('rejects a binary file', () =>
    expect(parseFiles({ 'k.conf': Buffer.from([1, 0, 2]) }).errors).toBe(
      'k.conf: is a binary file, not a configuration',
    ));
  it('rejects an oversized file', () =>
    expect(parseSingleFile('x\n'.repeat(600_000)).errors).toBe('k.conf: is 1.1 MB; the limit is 1 MB'));
});
