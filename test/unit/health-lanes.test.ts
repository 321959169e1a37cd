import { expect, it } from 'vitest';
import { readLab } from '../../src/lab/read.ts';
import { healthChanges, healthLanes } from '../../src/page/health-lanes.ts';

const lab = readLab('labs/health-checks/lab.yaml');
if (!lab.ok) throw new Error('the lab file is invalid');
const [service] = lab.value.services;
if (!service) throw new Error('no service');
const [real] = service.reals;
if (!real) throw new Error('no real server');

const line = (second: number, what: string, way: string, vip = service.vip) =>
  `2026-12-21T02:00:0${second}.500000000Z keepalived: Mon Dec 21 02:00:0${second} 2026: ${what} service [${real.address}]:tcp:${real.port} ${way} VS [${vip}]:tcp:${service.port}\r`;
const at = (second: number) => 1000 * Date.parse(`2026-12-21T02:00:0${second}.500Z`);

it('the timeline shows when health checks kept a real server in the table', () => {
  const log = [
    line(1, 'Removing', 'from'),
    line(3, 'Adding', 'to'),
    line(5, 'Disabling', 'of'),
    line(6, 'Removing', 'from', '10.9.9.9'),
    'something else',
  ].join('\n');
  const changes = healthChanges(lab.value, (node) => (node === 'lb' ? log : ''));
  expect(changes.map((c) => [c.director, c.real, c.serves])).toEqual([
    ['lb', real.node, false],
    ['lb', real.node, true],
    ['lb', real.node, false],
  ]);
  const lanes = (from: number, to: number) =>
    healthLanes(changes, { from: at(from), to: at(to) }, (time) => (time - at(0)) / 1_000_000).map((l) => l.reigns);
  expect(lanes(0, 9)).toEqual([
    [
      { from: 0, to: 1 },
      { from: 3, to: 5 },
    ],
  ]);
  expect(lanes(2, 4)).toEqual([[{ from: 3, to: 4 }]]);
  expect(lanes(7, 9)).toEqual([]);
});
