import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getNodeMacs, getService } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import type { RequestResult } from '../../../src/verify/analysis/requests.ts';
import { readRequests } from '../../../src/verify/analysis/traffic.ts';
import { getOutageBudget } from '../../../src/verify/prediction/allowances.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';
import { buildRecording } from '../../support/recording.ts';

/** A database lab in which a second program listens on a separate health check port. */
const databaseLab = (health: string, extra = '') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  db1: { kind: realserver, lan: 10.0.0.2, serve: [9200/tcp] }
  db2: { kind: realserver, lan: 10.0.0.3, serve: [9200/tcp] }
services:
  db: { vip: 10.0.0.100, port: 3306, app: mysql, mode: dr, reals: { db1: 1, db2: 1 }, health: ${health} }
${extra}`;
const SIDECAR_CHECK = '{ http: /, port: 9200, interval: 1s }';

function budgetMs(text: string, health: string): number | undefined {
  return faultBudgetMs(labFromYaml(databaseLab(health)), text);
}

function faultBudgetMs(lab: Lab, text: string): number | undefined {
  return getOutageBudget(getPhases(lab, text)[0], getService(lab, 'db'))?.ms;
}

it('a health check against another program does not detect that the service has stopped', () => {
  expect(budgetMs('stop:db1/mariadbd', SIDECAR_CHECK)).toBeUndefined();
  expect(budgetMs('stop:db1/mariadbd', '{ tcp: 1s, interval: 1s }')).toBe(2000);
  expect(budgetMs('kill:db1', SIDECAR_CHECK)).toBe(2000 + 2 * 3000);
});

it('a UDP health check detects a stopped program but not a powered-off machine', () => {
  const lab = labFromYaml(
    databaseLab('{ udp: 1s, interval: 1s }').replace('port: 3306, app: mysql', 'port: 123, protocol: udp'),
  );
  expect(faultBudgetMs(lab, 'kill:db1')).toBeUndefined();
  expect(faultBudgetMs(lab, 'stop:db1/answer')).toBe(2000 + 2 * 1000);
});

it('persistence does not change the limit for a dead real server, since the kernel is asked whether it pins clients', () => {
  const inhibitingCheck = '{ tcp: 1s, interval: 1s, inhibit: true }';
  expect(budgetMs('kill:db1', inhibitingCheck)).toBe(2000 + 2 * 1000);
  expect(budgetMs('kill:db1', `${inhibitingCheck}, persistence: 60s`)).toBe(2000 + 2 * 1000);
});

it('identifies the real server from captured packets when the response does not name it', () => {
  const lab = labFromYaml(databaseLab(SIDECAR_CHECK));
  const db = getService(lab, 'db');
  const mac = (node: string) => getNodeMacs(getNode(lab, node))[0] ?? '';
  const makeSyn = (port: number, from: string, to: string) =>
    ({
      kind: 'tcp',
      syn: true,
      ack: false,
      seq: 7 * port,
      segment: 'lan',
      timeUs: port,
      src: '10.0.0.9',
      srcPort: port,
      dst: db.vip,
      dstPort: db.port,
      srcMac: mac(from),
      dstMac: mac(to),
    }) as unknown as Packet;
  const packets = [
    makeSyn(4001, 'client', 'lb'),
    makeSyn(4001, 'lb', 'db2'),
    makeSyn(4002, 'client', 'lb'),
    makeSyn(4002, 'lb', 'db1'),
    makeSyn(4003, 'client', 'lb'),
  ];
  const requests = [4001, 4002, 4003].map((port) => ({ port, source: '10.0.0.9', server: '' }) as RequestResult);
  expect(
    readRequests(buildRecording(lab, { packets }), db, { client: 'client', startUs: 0, requests }).map((r) => r.server),
  ).toEqual(['db2', 'db1', '']);
});
