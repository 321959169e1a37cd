import { expect, it } from 'vitest';
import type { RequestResult } from '../../src/checks/requests.ts';
import { namedByWire } from '../../src/checks/traffic.ts';
import { parseFault } from '../../src/faults/parse.ts';
import type { Lab } from '../../src/model/lab.ts';
import { macsOf, nodeOf, serviceOf } from '../../src/model/lookup.ts';
import type { Packet } from '../../src/net/packet.ts';
import { outageBudget, removing } from '../../src/scenario/budget.ts';
import { labOf, mistakesOf } from './lab.ts';

/** A database lab in which a second program listens on a separate health check port. */
const database = (health: string, more = '') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  db1: { kind: realserver, lan: 10.0.0.2, serve: [9200/tcp] }
  db2: { kind: realserver, lan: 10.0.0.3, serve: [9200/tcp] }
services:
  db: { vip: 10.0.0.100, port: 3306, app: mysql, mode: dr, reals: { db1: 1, db2: 1 }, health: ${health} }
${more}`;
const BESIDE = '{ http: /, port: 9200, interval: 1s }';

function budget(text: string, health: string, of = outageBudget): number | undefined {
  return limitIn(labOf(database(health)), text, of);
}

function limitIn(lab: Lab, text: string, of = outageBudget): number | undefined {
  const fault = parseFault(text, lab);
  if (!fault.ok) throw new Error(fault.error);
  return of(lab, serviceOf(lab, 'db'), fault.value, [])?.ms;
}

it('a health check against another program does not detect that the service has stopped', () => {
  expect(budget('stop:db1/mariadbd', BESIDE)).toBeUndefined();
  expect(budget('stop:db1/mariadbd', '{ tcp: 1s, interval: 1s }')).toBe(2000);
  expect(budget('kill:db1', BESIDE)).toBe(2000 + 2 * 3000);
});

it('a UDP health check detects a stopped program but not a powered-off machine', () => {
  const lab = labOf(
    database('{ udp: 1s, interval: 1s }').replace('port: 3306, app: mysql', 'port: 123, protocol: udp'),
  );
  expect(limitIn(lab, 'kill:db1')).toBeUndefined();
  expect(limitIn(lab, 'stop:db1/answer')).toBe(2000);
});

it('the outage is unbounded for persistent clients of a dead real server that stays in the table', () => {
  const inhibits = '{ tcp: 1s, interval: 1s, inhibit: true }';
  expect(budget('kill:db1', inhibits)).toBe(2000 + 2 * 1000);
  expect(budget('kill:db1', `${inhibits}, persistence: 60s`)).toBeUndefined();
  expect(budget('stop:db1/mariadbd', `${inhibits}, persistence: 60s`)).toBeUndefined();
  // Its weight still drops to 0 in bounded time, and the fault is not healed before then.
  expect(budget('kill:db1', `${inhibits}, persistence: 60s`, removing)).toBe(2000 + 2 * 1000);
});

it('rejects a health step whose check targets another program, and names both programs', () => {
  const step = 'scenario: [{ health: { service: db, stop: db1 } }]';
  expect(mistakesOf(database(BESIDE, step)).join()).toMatch(/port 9200, where nginx answers on db1 also without maria/);
  expect(mistakesOf(database('{ tcp: 1s, interval: 1s }', step))).toEqual([]);
  expect(mistakesOf(database(BESIDE, step).replaceAll('mysql', 'http'))).toEqual([]);
});

it('identifies the real server from captured packets when the response does not name it', () => {
  const lab = labOf(database(BESIDE));
  const db = serviceOf(lab, 'db');
  const mac = (node: string) => macsOf(nodeOf(lab, node))[0] ?? '';
  const opening = (port: number, from: string, to: string) =>
    ({
      ...{ kind: 'tcp', syn: true, ack: false, seq: 7 * port, segment: 'lan', at: port },
      ...{ src: '10.0.0.9', srcPort: port, dst: db.vip, dstPort: db.port, srcMac: mac(from), dstMac: mac(to) },
    }) as unknown as Packet;
  const wire = [
    ...[opening(4001, 'client', 'lb'), opening(4001, 'lb', 'db2')],
    ...[opening(4002, 'client', 'lb'), opening(4002, 'lb', 'db1')],
    opening(4003, 'client', 'lb'),
  ];
  const requests = [4001, 4002, 4003].map((port) => ({ port, source: '10.0.0.9', server: '' }) as RequestResult);
  expect(namedByWire(lab, db, requests, wire).map((r) => r.server)).toEqual(['db2', 'db1', '']);
});
