import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { TableService } from '../../../src/programs/drivers/table-entry.ts';
import { hasSameState, shareUnchangedServices } from '../../../src/verify/collect/readings.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { parseRecording } from '../../../src/verify/recording/saved-run.ts';
import { TableChanges } from '../../../src/verify/recording/table-changes.ts';

function buildService(port: number, serverFields = {}): TableService {
  const server = {
    address: '10.0.0.3',
    port,
    forward: 'Route',
    weight: 1,
    activeConnections: 0,
    inactiveConnections: 0,
  };
  const realServers = [{ ...server, ...serverFields }];
  return { protocol: 'tcp', address: '10.0.0.100', port, scheduler: 'rr', flags: [], realServers };
}

function buildEntry(services: readonly TableService[], node = 'lb1'): RecordingEntry<'table'> {
  return { kind: 'table', timeUs: 1, node, table: { director: node, services } };
}

function save(entries: readonly RecordingEntry<'table'>[]): readonly string[] {
  const changes = new TableChanges();
  return entries.map((entry) => JSON.stringify(changes.compact(entry)));
}

const SERVICES = [80, 81, 82, 83, 84].map((port) => buildService(port));

describe('a saved table', () => {
  it('has only the services that have changed, and shares the others when it is loaded', () => {
    const changed = buildService(82, { weight: 0 });
    const lines = save([buildEntry(SERVICES), buildEntry(SERVICES.with(2, changed))]);
    expect(JSON.parse(lines[1] ?? '').table.services).toEqual([[0, 2], changed, [3, 5]]);
    const [first, second] = parseRecording(lines.join('\n')).filter((entry) => entry.kind === 'table');
    expect(second?.table.services[4]).toBe(first?.table.services[4]);
  });

  it('is restored after any additions, removals and moves on several directors', () => {
    const reading = fc.tuple(fc.array(fc.constantFrom(...SERVICES)), fc.constantFrom('lb1', 'lb2'));
    fc.assert(
      fc.property(fc.array(reading), (readings) => {
        const entries = readings.map(([services, node]) => buildEntry(services, node));
        expect(parseRecording(save(entries).join('\n'))).toEqual(entries);
      }),
    );
  });

  it.each(['[0,6]', '[-1,2]', '[2,1]', '[0,5],[0,5]'])('is invalid with the ranges %s', (ranges) => {
    const [first = '', second = ''] = save([buildEntry(SERVICES), buildEntry(SERVICES)]);
    expect(parseRecording(`${first}\n${second.replace('[0,5]', ranges)}`)).toHaveLength(1);
  });
});

describe('a reading', () => {
  const previous = buildEntry(SERVICES);

  it('has the same state if only its time and its counters differ', () => {
    const entry = buildEntry(SERVICES.with(0, buildService(80, { activeConnections: 7 })));
    expect(hasSameState(previous, { ...entry, timeUs: 2 })).toBe(true);
  });

  it.each([
    ['a weight', SERVICES.with(4, buildService(84, { weight: 0 }))],
    ['a further setting', SERVICES.with(4, buildService(84, { upper: 5 }))],
    ['a missing server', SERVICES.with(4, { ...buildService(84), realServers: [] })],
    ['a missing service', SERVICES.slice(0, -1)],
  ])('differs by %s', (_, services) => {
    expect(hasSameState(previous, buildEntry(services))).toBe(false);
    expect(hasSameState(buildEntry(services), previous)).toBe(false);
  });

  it('shares the services that are equal to the previous ones, counters included', () => {
    const services = [buildService(81), buildService(82, { activeConnections: 7 })];
    const shared = shareUnchangedServices({ services }, previous.table);
    expect(shared.services).toEqual(services);
    expect(shared.services[0]).toBe(SERVICES[1]);
  });
});
