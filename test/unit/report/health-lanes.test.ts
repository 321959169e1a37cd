import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { buildHealthLanes, parseHealthChanges } from '../../../src/report/page/health-lanes.ts';

const lab = readLab('labs/health-checks/lab.yaml');
if (!lab.ok) throw new Error('the lab file is invalid');
const [service] = lab.value.services;
if (!service) throw new Error('no service');
const [realServer] = service.realServers;
if (!realServer) throw new Error('no real server');

const logLine = (second: number, action: string, preposition: string, vip = service.vip) =>
  `2026-12-21T02:00:0${second}.500000000Z keepalived: Mon Dec 21 02:00:0${second} 2026: ${action} service [${realServer.address}]:tcp:${realServer.port} ${preposition} VS [${vip}]:tcp:${service.port}\r`;
const toTimeUs = (second: number) => 1000 * Date.parse(`2026-12-21T02:00:0${second}.500Z`);

it('the timeline shows when health checks kept a real server in the table', () => {
  const log = [
    logLine(1, 'Removing', 'from'),
    logLine(3, 'Adding', 'to'),
    logLine(5, 'Disabling', 'of'),
    logLine(6, 'Removing', 'from', '10.9.9.9'),
    'something else',
  ].join('\n');
  const changes = parseHealthChanges(lab.value, (node) => (node === 'lb' ? log : ''));
  expect(changes.map((c) => [c.director, c.realServer, c.isServing])).toEqual([
    ['lb', realServer.node, false],
    ['lb', realServer.node, true],
    ['lb', realServer.node, false],
  ]);
  const lanes = (fromSeconds: number, toSeconds: number) =>
    buildHealthLanes(
      changes,
      { startUs: toTimeUs(fromSeconds), endUs: toTimeUs(toSeconds) },
      (timeUs) => (timeUs - toTimeUs(0)) / 1_000_000,
    ).map((l) => l.activeIntervals);
  expect(lanes(0, 9)).toEqual([
    [
      { startMs: 0, endMs: 1 },
      { startMs: 3, endMs: 5 },
    ],
  ]);
  expect(lanes(2, 4)).toEqual([[{ startMs: 3, endMs: 4 }]]);
  expect(lanes(7, 9)).toEqual([]);
});
