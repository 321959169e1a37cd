import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { stringify } from 'yaml';
import { main } from '../../../src/app/cli/cli.ts';
import { cliCommands } from '../../../src/app/cli/commands.ts';
import { Lab } from '../../../src/app/library/index.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import {
  DEPRECATIONS,
  describeAliasConflict,
  describeDeprecation,
  getAliases,
} from '../../../src/core/deprecations.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-deprecations-'));
afterAll(() => rmSync(folder, { recursive: true }));

function listCases(kind: 'labKey' | 'labValue' | 'lintRule' | 'flag') {
  return DEPRECATIONS[kind].flatMap(({ paths, names }) =>
    paths.flatMap((path) =>
      Object.entries(names).map(([oldName, newName]) => [path, oldName, String(newName)] as const),
    ),
  );
}

const splitPath = (path: string) => (path === '' ? [] : path.split('.'));
const nest = (path: string, value: unknown) => splitPath(path).reduceRight((child, key) => ({ [key]: child }), value);

function parseLab(value: unknown) {
  const source = parseLabSource('lab.yaml', Buffer.from(stringify(value)));
  if (!source.ok) throw new Error('invalid YAML');
  return source.value;
}

async function captureOutput(action: () => Promise<unknown>) {
  const spies = [process.stdout, process.stderr].map((stream) => vi.spyOn(stream, 'write').mockReturnValue(true));
  try {
    const code = await action();
    const [stdout = '', stderr = ''] = spies.map((spy) => spy.mock.calls.join('').trimEnd());
    return { code, stdout, stderr };
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

const runCli = (...args: string[]) => captureOutput(() => main(args));

interface JsonSchema {
  readonly properties?: Record<string, JsonSchema>;
  readonly additionalProperties?: JsonSchema;
  readonly items?: JsonSchema;
  readonly anyOf?: readonly JsonSchema[];
}

function hasPath(schema: JsonSchema | undefined, path: readonly string[]): boolean {
  const [key, ...rest] = path;
  if (!schema || key === undefined) return Boolean(schema);
  if (schema.anyOf) return schema.anyOf.some((option) => hasPath(option, path));
  return hasPath(key === '*' ? (schema.items ?? schema.additionalProperties) : schema.properties?.[key], rest);
}

describe('deprecated names in lab files', () => {
  const schema = JSON.parse(readFileSync('lab.schema.json', 'utf8')) as JsonSchema;

  it.each([...listCases('labKey'), ...listCases('lintRule')])('%s: key %s is read as %s', (path, oldName, newName) => {
    const keys = splitPath(path);
    expect([hasPath(schema, [...keys, oldName]), hasPath(schema, [...keys, newName])]).toEqual([false, true]);
    const source = parseLab(nest(path, { [oldName]: 1 }));
    expect(source.value).toEqual(nest(path, { [newName]: 1 }));
    const location = { line: keys.length + 1, column: 2 * keys.length + 1, length: oldName.length };
    expect(source.deprecations.map((d) => [d.message, d.location])).toEqual([
      [describeDeprecation(oldName, newName), location],
    ]);
    expect(source.createDiagnostic([...keys, newName], '', 'key').location).toEqual(location);
    const errors = parseLab(nest(path, { [oldName]: 1, [newName]: 2 })).diagnostics.list();
    expect(errors.map((d) => [d.message, d.location])).toEqual([[describeAliasConflict(oldName, newName), location]]);
  });

  it.each(listCases('labValue'))('%s: value %s is read as %s', (path, oldName, newName) => {
    const source = parseLab(nest(path, oldName));
    expect(source.value).toEqual(nest(path, newName));
    expect(source.deprecations).toHaveLength(1);
  });

  it('leaves user-chosen names alone, even if they share an anchor with a deprecated key', () => {
    const shared = { every: 1 };
    expect(parseLab({ services: { own: { health: shared, reals: shared } } }).value).toEqual({
      services: { own: { health: { interval: 1 }, reals: shared } },
    });
  });

  it('warns about old keys and comments, and still honours them', async () => {
    const file = join(folder, 'lab.yaml');
    const yaml = `lab: old
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.9, port: 53, protocol: udp, mode: dr, reals: { rs: 1 }, health: { udp: 1s, every: 1s } }`;
    writeFileSync(file, yaml);
    expect(await runCli('validate', file)).toEqual({
      code: 0,
      stdout: expect.stringContaining('dead-host-undetected'),
      stderr: `warning: ${file}:8:97 "every" is deprecated, use "interval"`,
    });
    writeFileSync(file, `${yaml} # advice silence-unnoticed: accepted`);
    const { stdout, stderr } = await runCli('validate', file);
    expect(stdout).not.toContain('dead-host-undetected');
    expect(stderr).toMatch(/"advice" is deprecated.*\n.*"silence-unnoticed" is deprecated/);
  });
});

describe('deprecated arguments', () => {
  it.each(listCases('flag'))('lab %s %s is read as %s', async (name, oldName, newName) => {
    const definition = cliCommands.find((v) => v.name === name);
    if (!definition || !('run' in definition)) throw new Error(`no command ${name}`);
    const run = vi.spyOn(definition, 'run').mockResolvedValue(0);
    const required = name === 'bisect' ? ['x', 'make', '--check=up', '--good=a', '--bad=b'] : [];
    const value = name === 'doctor' ? [] : ['2'];
    await runCli(name, ...required, newName, ...value);
    const options = run.mock.lastCall?.[1] ?? {};
    expect(options).toHaveProperty(newName.slice(2));
    expect((await runCli(name, ...required, oldName, ...value)).stderr).toBe(
      `warning: ${describeDeprecation(oldName, newName)}`,
    );
    expect(run.mock.lastCall?.[1]).toMatchObject(options);
    expect(await runCli(name, ...required, oldName, ...value, newName, ...value)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(describeAliasConflict(oldName, newName)),
    });
    run.mockRestore();
  });

  it.each([...getAliases('taskAction')])('lab task %s is read as %s', async (oldName, newName) => {
    const { stderr } = await runCli('task', newName);
    expect((await runCli('task', oldName)).stderr).toBe(`warning: ${describeDeprecation(oldName, newName)}\n${stderr}`);
  });

  it('selects steps by an old check ID', async () => {
    const { stdout, stderr } = await runCli('test', 'dr-one-arm', '--on', 'array', '--grep', 'wire\\.twice');
    expect(stderr).toContain('"wire.twice" is deprecated');
    expect(JSON.parse(stdout)).toHaveProperty('tasks.length', 1);
  });

  it('warns about the library option `start`, and rejects it next to its replacement', async () => {
    const { stderr } = await captureOutput(() => expect(Lab.running('not-running', { start: 1 })).rejects.toThrow());
    expect(stderr).toBe(`warning: ${describeDeprecation('start', 'startTimeoutMs')}`);
    await expect(Lab.running('not-running', { start: 1, startTimeoutMs: 1 })).rejects.toThrow('deprecated alias');
  });
});

it('lists every alias in docs/deprecations.md', async () => {
  const rows = Object.values(DEPRECATIONS)
    .flat()
    .flatMap((group) => {
      const paths = 'paths' in group ? group.paths.filter(Boolean).map((path) => `\`${path}\``) : [];
      const scope = paths.length > 0 ? `${group.title} (${paths.join(', ')})` : group.title;
      return Object.entries(group.names).map(([oldName, newName]) => `| \`${oldName}\` | \`${newName}\` | ${scope} |`);
    });
  await expect(`# Deprecated names

These names still work, but print a warning on stderr. Setting both a name and its replacement is an error.
Old check IDs are accepted by \`lab test --grep\`, \`lab bisect --check\` and \`lab docs\`.

This page is generated from the alias table: \`npx vitest run deprecations -u\`.

| Deprecated | Replacement | Applies to |
| --- | --- | --- |
${rows.join('\n')}
`).toMatchFileSnapshot('../../../docs/deprecations.md');
});
