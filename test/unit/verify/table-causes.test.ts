import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { Incident } from '../../../src/verify/diagnosis/incident.ts';
import { askTable } from '../../../src/verify/diagnosis/table.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderPair, renderVirtualServer } from '../../support/keepalived-configs.ts';
import { buildRecording, tableEntry } from '../../support/recording.ts';

function importPair(serverLine: string): Lab {
  const virtualServer = renderVirtualServer().replaceAll('TCP_CHECK', `${serverLine}\n    TCP_CHECK`);
  const { lab } = importFixture(renderPair((priority) => renderInstance(priority) + virtualServer));
  // The diagnosis reads the lab of the report, whose nodes lack the contents of their files.
  return redactLab(lab);
}

/** Returns the causes that the table of lb1 shows, if its real servers have these weights. */
function listCauses(lab: Lab, weights: readonly number[]): readonly string[] {
  const { name, vip, port, protocol, scheduler, realServers } = requireDefined(lab.services[0], 'service');
  const rows = weights.map((weight, i) => ({ ...realServers[i], forward: 'Route', weight }));
  const table = { services: [{ address: vip, port, protocol, scheduler, flags: [], realServers: rows }] };
  const recording = buildRecording(lab, { entries: [tableEntry('lb1', table as never)] });
  const failure = { id: 'table.weight', subject: name, service: name, verdict: 'failed', actual: '', expected: '' };
  const incident = new Incident(recording, failure as CheckResult, []);
  // Without the state of the node, the table is not blamed.
  Object.assign(incident, { snapshots: new Map([['lb1', {}]]) });
  return askTable(incident, 'lb1').map(({ text }) => text);
}

it('compares a weight that was set to 0 by hand with the file', () =>
  expect(listCauses(importPair('weight 100'), [100, 0])).toEqual([
    expect.stringMatching(/^rs2 has weight 0; \S*a\.conf says 100$/),
  ]));

it('cites no file that leaves the weight to its default', () =>
  expect(listCauses(importPair(''), [1, 0])).toEqual(['rs2 has weight 0 instead of 1']));

it('says that a server is missing from the table', () =>
  expect(listCauses(importPair(''), [1])).toEqual(['the table has no real server 10.40.0.22:80']));
