import { expect, it } from 'vitest';
import { withScriptObservation } from '../../../src/config/derive/scenario.ts';
import { adviseImport } from '../../../src/core/text/advice.ts';
import { listObservedParts } from '../../../src/verify/analysis/observed-parts.ts';
import { excuseInventedParts } from '../../../src/verify/checks/invented-parts.ts';
import { findSuspectedPart } from '../../../src/verify/diagnosis/invented-cause.ts';
import { toSearchResult } from '../../../src/verify/scenario/search-causes.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../support/keepalived-configs.ts';
import { buildRecording, logEntry } from '../../support/recording.ts';

it.each([
  ['lb1', true],
  ['gw', false],
  ['rs1', false],
])('a correction on %s is a fix: %s', (node, isFix) => {
  const { lab } = importFixture({
    'k.conf': renderInstance(100) + renderVirtualServer('', '10.40.0.100', ['10.40.0.21']),
  });
  const correction = { description: 'add a route', apply: '', undo: '' };
  const candidate = { cause: 'route', node, text: 'a route is missing', correction } as const;
  const { fix } = toSearchResult(lab, 0, { candidates: [candidate], effect: 'requests succeed' });
  expect(fix !== undefined).toBe(isFix);
});

it('says how to get the lab file that a message advises to edit', () => {
  expect(adviseImport('add `untested: [firewall]` to the lab file')).toMatch(/to a lab file \(`lab import` writes/);
  expect(adviseImport('lb1 does not respond')).toBe('lb1 does not respond');
});

it('records a derived backup, a guessed address and a stand-in, and lists them as caveats', () => {
  const { lab } = importFixture({ 'k.conf': renderInstance(100, 'notify_master /usr/local/bin/promote') });
  const listDescriptions = (kind: string) =>
    (lab.inventedParts ?? []).filter((part) => part.kind === kind).map(({ description }) => description);
  expect(lab.inventedParts).toContainEqual(expect.objectContaining({ kind: 'backup', node: 'lb2' }));
  expect(listDescriptions('file')).toEqual(['/usr/local/bin/promote, by a script that logs its calls']);
  expect(listDescriptions('address')).not.toEqual([]);
  expect(listDescriptions('address')).toEqual(lab.caveats?.addresses);
});

it.each([
  ['gw', 'forwarding', 'inconclusive'],
  ['rs1', 'route', 'inconclusive'],
  ['gw', 'neighbour', 'failed'],
  ['lb1', 'forwarding', 'failed'],
] as const)('a failure whose cause is on %s, in %s, is %s', (node, cause, verdict) => {
  const { lab } = importFixture({
    'k.conf': renderInstance(100) + renderVirtualServer('', '10.40.0.100', ['10.40.0.21']),
  });
  const failure = {
    id: 'service.responds',
    subject: 'web',
    step: 'a step',
    expected: '',
    actual: 'no response',
  } as const;
  const findCause = () => findSuspectedPart(lab, { cause, node, text: 'a setting is wrong' });
  const result = excuseInventedParts({ ...failure, verdict: 'failed', evidence: [], ms: 0 }, lab, [], { findCause });
  expect(result.verdict).toBe(verdict);
  expect(result.actual.includes('a part of the lab')).toBe(verdict === 'inconclusive');
});

it('records the stand-ins that a script was seen to need, with the name of a new host', () => {
  const { lab } = importFixture({ 'k.conf': renderInstance(100) });
  const standIns = [
    { kind: 'host', address: '10.40.0.77' },
    { kind: 'process', name: 'varnishd' },
  ] as const;
  const { nodes, inventedParts } = withScriptObservation(lab, { standIns, dependencies: [], findings: [] });
  expect(inventedParts).toContainEqual(expect.objectContaining({ kind: 'server', node: nodes.at(-1)?.name }));
  expect(inventedParts).toContainEqual(expect.objectContaining({ kind: 'program', name: 'varnishd' }));
});

it.each([
  ['keepalived: Keepalived_healthcheckers exited due to segmentation fault (SIGSEGV).', ['keepalived']],
  ['ospfd: ended with signal 11', ['ospfd']],
  ['ospfd: ended with signal 9', []],
])('takes "%s" for a crash of %j', (line, programs) => {
  const { lab } = importFixture({ 'k.conf': renderInstance(100) });
  expect(listObservedParts(buildRecording(lab, { entries: [logEntry('lb1', line)] }))).toMatchObject(
    programs.map((name) => ({ description: `the lab's ${name}, which has crashed on lb1`, mayFail: 'cluster' })),
  );
});

it.each([
  ['10.40.0.77', true],
  ['10.40.0.21', false],
  ['10.40.0.100', false],
])("takes a director's silent gateway %s for a gap in the lab: %s", (silentGateway, isGap) => {
  const { lab } = importFixture({
    'k.conf': renderInstance(100) + renderVirtualServer('', '10.40.0.100', ['10.40.0.21']),
  });
  const part = findSuspectedPart(lab, { cause: 'route', node: 'lb1', text: 'no answer', silentGateway });
  expect(part !== undefined).toBe(isGap);
});

it.each([
  [0, 'failed'],
  [1, 'inconclusive'],
])('after %d faults, a failure is %s if a part may keep a node from returning', (faultCount, verdict) => {
  const { lab } = importFixture({ 'k.conf': renderInstance(100) });
  const part = { kind: 'setting', description: 'a router', mayFail: 'cluster', followsFault: true } as const;
  const fault = { kind: 'fault', timeUs: 1, spec: 'kill:lb1', text: '', healed: false } as const;
  const recording = buildRecording(lab, { entries: Array(faultCount).fill(fault) });
  const failure = { id: 'bgp.spread', subject: 'web', step: '', expected: '', actual: '', verdict: 'failed' } as const;
  const result = excuseInventedParts({ ...failure, evidence: [], ms: 0 }, { inventedParts: [part] }, [], { recording });
  expect(result.verdict).toBe(verdict);
});
