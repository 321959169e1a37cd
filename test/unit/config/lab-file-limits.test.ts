import { describe, expect, it } from 'vitest';
import { LAB_FILE_LIMITS, parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import { NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

/** Returns all errors in a lab file. bench/validation.mjs reports how long these inputs take. */
function validate(text: string): readonly string[] {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  return lab.ok ? [] : lab.error.map(formatDiagnostic);
}

const repeatLines = (n: number, line: (i: number) => string, separator = '\n') =>
  Array.from({ length: n }, (_, i) => line(i)).join(separator);

/** Builds a lab with one segment and two nodes, plus extra sections and nodes. */
const labYaml = (extraYaml: string, nodes = '') => `lab: x
segments: { lan: 10.0.0.0/8 }
nodes:
  c: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2 }
${nodes}
${extraYaml}
`;

describe('lab file limits', () => {
  it.each([
    [
      '60,000 keys',
      repeatLines(60_000, (i) => `k${i}: 1`),
      /^lab\.yaml:6001:1 the lab file exceeds the limit of 6,000 entries in one mapping or list/,
    ],
    [
      '50,000 keys of a node',
      labYaml('', `  n: { kind: host, ${repeatLines(50_000, (i) => `k${i}: 10.0.0.1`, ', ')} }`),
      /^lab\.yaml:6:\d+ the lab file exceeds the limit of 6,000 entries/,
    ],
    [
      '100,000 aliases in lists',
      `a: &a 1\nb:\n${repeatLines(200, () => `- [${'*a,'.repeat(500)}]`)}`,
      /^lab\.yaml:5:.* limit of 1,000 aliases/,
    ],
    [
      '100,000 aliases in one list',
      `a: &a 1\nb: [${'*a,'.repeat(100_000)}]`,
      /^lab\.yaml:2:.* limit of 1,000 (entries|aliases)/,
    ],
    [
      'nested lists',
      '['.repeat(500_000),
      /^lab\.yaml:1:33 the lab file exceeds the limit of 32 levels of nested mappings and lists/,
    ],
    ['nested mappings', '{a: '.repeat(200_000), /limit of 32 levels of nested mappings and lists/],
    ['nested blocks', '- '.repeat(500_000), /limit of 32 levels of nested mappings and lists/],
    ['nested keys', '? '.repeat(500_000), /limit of 32 levels of nested mappings and lists/],
    [
      'many small mappings',
      `x:\n${repeatLines(900, () => `- [${'{a: 1}, '.repeat(100)}]`)}`,
      /limit of 200,000 YAML tokens/,
    ],
    ['comments', '#\n'.repeat(400_000), /limit of 200,000 YAML tokens/],
    ['empty lines', '\n'.repeat(400_000), /limit of 200,000 YAML tokens/],
    ['documents', '---\n'.repeat(200_000), /limit of 200,000 YAML tokens/],
    ['commas', `[${','.repeat(900_000)}`, /limit of 200,000 YAML tokens/],
    ['anchors', '&a '.repeat(300_000), /limit of 200,000 YAML tokens/],
    [
      'values multiplied by aliases',
      repeatLines(5, (i) => `a${i}: &a${i} [${i === 0 ? '1,'.repeat(99) : `*a${i - 1},`.repeat(10)}]`),
      /limit of 60,000 keys and values \(with aliases expanded\)/,
    ],
    [
      'merges of merges',
      repeatLines(20, (i) => `a${i}: &a${i} { ${i === 0 ? 'k: 1' : `<<: [${`*a${i - 1},`.repeat(10)}]`} }`),
      /limit of 60,000 keys and values \(with aliases expanded\)/,
    ],
    ['bytes', 'x'.repeat(LAB_FILE_LIMITS.bytes + 1), /the file is 1 MB; the limit for a lab file is 1 MB/],
  ])('rejects %s and names the limit', (_label, text, expected) => expect(validate(text)[0]).toMatch(expected));

  it.each([
    ['quotes', "'".repeat(1_000_000)],
    ['unclosed quotes', '"a\n'.repeat(300_000)],
    ['words on one line', 'a b '.repeat(250_000)],
    ['one-word lines', 'a\n'.repeat(500_000)],
    ['colons', '::'.repeat(500_000)],
    ['spaces', ' '.repeat(1_000_000)],
    ['tabs', '\t'.repeat(1_000_000)],
    ['returns', '\r'.repeat(1_000_000)],
    ['backslashes', `"${'\\'.repeat(1_000_000)}`],
    ['ampersands', '&'.repeat(1_000_000)],
    ['block scalar text', `a: |\n${' x\n'.repeat(300_000)}`],
  ])('rejects a megabyte of %s', (_label, text) => expect(validate(text).length).toBeGreaterThan(0));

  it.each([
    [
      'nodes',
      (n: number) =>
        labYaml(
          '',
          repeatLines(n, (i) => `  n${i}: { kind: host, lan: 10.1.${i >> 8}.${i & 255} }`),
        ),
    ],
    [
      'segments',
      (n: number) =>
        labYaml('').replace(
          '{ lan: 10.0.0.0/8 }',
          `\n  lan: 10.0.0.0/8\n${repeatLines(n, (i) => `  s${i}: 11.${i >> 8}.${i & 255}.0/24`)}`,
        ),
    ],
    [
      'routes',
      (n: number) =>
        labYaml('').replace(
          'lan: 10.0.0.1 }',
          `lan: 10.0.0.1, routes: { ${repeatLines(n, (i) => `11.${i >> 8}.${i & 255}.0/24: 10.0.0.2`, ', ')} } }`,
        ),
    ],
    [
      'addresses',
      (n: number) =>
        labYaml('').replace('lan: 10.0.0.1 }', `lan: [${repeatLines(n, (i) => `10.1.${i >> 8}.${i & 255}`, ', ')}] }`),
    ],
  ])('accepts %s up to the limit', (_label, buildYaml) => {
    expect(validate(buildYaml(5900))).toEqual([]);
    expect(validate(buildYaml(6100))[0]).toMatch(/limit of 6,000 entries/);
  });
});

describe('a file with very many errors', () => {
  it.each([
    ['syntax', repeatLines(900, () => '- @x')],
    ['anchor', repeatLines(900, (i) => `k${i}: *a${i}`)],
    ['key', labYaml(repeatLines(900, (i) => `k${i}: 1`))],
    ['node key', labYaml('', `  n: { kind: host, lan: 10.0.0.3, ${repeatLines(900, (i) => `k${i}: 1`, ', ')} }`)],
    [
      'name',
      labYaml(
        '',
        repeatLines(900, (i) => `  N${i}: { kind: host, lan: 10.0.0.3 }`),
      ),
    ],
    [
      'address',
      labYaml(
        '',
        repeatLines(900, (i) => `  n${i}: { kind: host, lan: 10.0.0.1 }`),
      ),
    ],
    [
      'reference',
      labYaml(
        `services:\n${repeatLines(8, (s) => `  s${s}: { vip: 10.9.0.${s + 1}, port: 80, mode: dr, reals: { ${repeatLines(500, (i) => `x${i}: 1`, ', ')} } }`)}`,
        repeatLines(900, (i) => `  n${i}: { kind: host, lan: 10.1.${i >> 8}.${i & 255} }`),
      ),
    ],
    [
      'overlap',
      labYaml('').replace(
        '{ lan: 10.0.0.0/8 }',
        `\n  lan: 10.0.0.0/8\n${repeatLines(900, (i) => `  s${i}: 10.0.0.0/9`)}`,
      ),
    ],
  ])('reports the first %s errors and counts the rest', (_label, text) => {
    const errors = validate(text);
    expect(errors).toHaveLength(51);
    expect(errors.at(-1)).toMatch(/^lab\.yaml: [\d,]+ more errors not shown$/);
    for (const error of errors.slice(0, -1)) expect(error).toMatch(/^lab\.yaml:\d+:\d+ /);
  });
});

describe('names of built-in object properties', () => {
  const names = ['constructor', 'tostring', 'valueof', '__proto__', 'toString', 'hasOwnProperty', 'prototype'];
  const usages: readonly (readonly [string, (name: string) => string])[] = [
    ['a segment', (n) => labYaml('').replace('{ lan: 10.0.0.0/8 }', `{ lan: 10.0.0.0/8, ${n}: 11.0.0.0/8 }`)],
    ['a segment in use', (n) => labYaml('').replaceAll('lan: 10.0', `${n}: 10.0`)],
    ['a node', (n) => labYaml('', `  ${n}: { kind: host, lan: 10.0.0.3 }`)],
    ['a key of a node', (n) => labYaml('', `  n: { kind: host, lan: 10.0.0.3, ${n}: 10.0.0.4 }`)],
    [
      'a device',
      (n) => labYaml('', `  n: { kind: host, lan: 10.0.0.3, devices: { ${n}: { bridge: true, over: lan } } }`),
    ],
    [
      'a service',
      (n) =>
        labYaml(
          `services: { ${n}: { vip: 10.0.0.100, port: 80, mode: dr, reals: { ${n}: 1 } } }`,
          `  ${n}: { kind: realserver, lan: 10.0.0.3 }`,
        ),
    ],
    [
      'an instance',
      (n) =>
        labYaml(
          `vrrp: { ${n}: { on: lan, id: 1, priorities: { ${n}: 100 }, addresses: [10.0.0.100] } }`,
          `  ${n}: { kind: director, lan: 10.0.0.3 }`,
        ),
    ],
    ['an option', (n) => labYaml(`${n}: { a: 1 }`)],
  ];
  it.each(usages.flatMap(([usage, text]) => names.map((name) => [usage, name, text(name)] as const)))(
    'treats %s named %s like any other, or rejects it with a location',
    (_usage, name, text) => {
      const baselineErrors = validate(text.replaceAll(name, name === '__proto__' ? '_' : name.replace(/^./, 'q')));
      const errors = validate(text);
      for (const error of errors) expect(error).toMatch(/^lab\.yaml:\d+:\d+ /);
      if (baselineErrors.length > 0 || name === '__proto__') expect(errors.length).toBeGreaterThan(0);
      else expect(errors).toEqual([]);
    },
  );

  it('does not attach every node to a segment named constructor', () => {
    const source = parseLabSource(
      'lab.yaml',
      Buffer.from(labYaml('').replace('{ lan:', '{ constructor: 11.0.0.0/8, lan:')),
    );
    const result = source.ok ? resolveLab(source.value, NO_FILES) : source;
    expect(result.ok && result.value.nodes.map((n) => n.interfaces.map((i) => i.segment))).toEqual([['lan'], ['lan']]);
  });
});
