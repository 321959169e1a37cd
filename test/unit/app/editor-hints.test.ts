import { expect, it } from 'vitest';
import { buildJsonSchema } from '../../../src/config/schema/lab.ts';
import {
  describeSchemaPath,
  type EditorSchema,
  getCompletionHints,
  getCursorContext,
} from '../../../web/live/hints.ts';

const schema = buildJsonSchema() as EditorSchema;

it.each([
  ['', [], 'key', 'services'],
  ['services:\n  web:\n    vip: 10.0.0.100\n    mo', ['services', 'web'], 'key', 'mode'],
  ['services:\n  web:\n    mode: ', ['services', 'web', 'mode'], 'value', 'dr'],
  ['services:\n  web: { vip: 10.0.0.100, sch', ['services', 'web'], 'key', 'scheduler'],
  ['services:\n  web: { vip: 10.0.0.100, # here\n    scheduler: w', ['services', 'web', 'scheduler'], 'value', 'wrr'],
  ['services: { web: { health: { tcp: 1s }, mode: ', ['services', 'web', 'mode'], 'value', 'dr'],
  ['nodes:\n  rs1: &rs { kind: ', ['nodes', 'rs1', 'kind'], 'value', 'realserver'],
  ['nodes:\n  "rs1":\n    needs: [netfilter, ', ['nodes', 'rs1', 'needs', '-'], 'value', 'sctp'],
  // Lists with and without indentation relative to their key.
  ['scenario:\n- contract: web\n- fa', ['scenario', '-'], 'key', 'fault'],
  ['scenario:\n  - fault:\n      inject: kill:lb1\n      ser', ['scenario', '-', 'fault'], 'key', 'service'],
  ['scenario:\n  - contract: web\n\nvr', [], 'key', 'vrrp'],
] as const)('completes %j at path %j', (text, path, next, label) => {
  const location = getCursorContext(text);
  expect(location).toEqual({ path, next });
  expect(getCompletionHints(schema, location).map((h) => h.label)).toContain(label);
});

it('describes a key with YAML examples', () => {
  expect(describeSchemaPath(schema, ['services', 'web', 'persistence'])).toEqual([
    expect.stringContaining('a client stays with the same real server'),
    'persistence: 60s',
    'persistence: { time: 60s, mask: 24 }',
  ]);
  expect(describeSchemaPath(schema, ['services', 'web', 'nonesuch'])).toEqual([]);
});
