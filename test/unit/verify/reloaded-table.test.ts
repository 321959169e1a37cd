import { expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { parseConfiguredTable } from '../../../src/programs/keepalived/configured-table.ts';
import { evaluateReloadedTable } from '../../../src/verify/checks/configuration/reloaded-table.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';
import { listExcuses } from '../../support/invented-parts.ts';
import { renderInstance, renderVirtualServer } from '../../support/keepalived-configs.ts';
import { getPhases } from '../../support/phases.ts';
import { actionEntry, buildRecording, tcpPacket } from '../../support/recording.ts';

const RELOAD = 'reload:lb1/keepalived';
const SERVICE = renderVirtualServer();
const OTHER_PORT = SERVICE.replaceAll(' 80 ', ' 81 ');
const OTHER_SERVER = SERVICE.replace('10.40.0.22', '10.40.0.23');
const OTHER_CHECK = SERVICE.replace('TCP_CHECK {', '$&\nconnect_ip 10.40.0.22');

function loadReloadLab(services: string, inject: readonly string[]) {
  const nodes = {
    client: { kind: 'client', lan: '10.40.0.9' },
    lb1: { kind: 'director', lan: '10.40.0.11', keepalived: 'lb1.conf' },
    lb2: { kind: 'director', lan: '10.40.0.12', keepalived: 'lb2.conf' },
  };
  const scenario = [{ fault: { inject, with: 'new.conf' } }];
  const folder = writeTempFiles({
    'lab.yaml': JSON.stringify({ lab: 'pair', segments: { lan: '10.40.0.0/24' }, nodes, scenario }),
    'lb1.conf': renderInstance(150) + SERVICE,
    'lb2.conf': renderInstance(100) + SERVICE,
    'new.conf': renderInstance(150) + services,
  });
  return loadLab(folder);
}

function evaluate(services: string, inject: readonly string[], packets: readonly Packet[] = []): string {
  const lab = loadReloadLab(services, inject);
  const parse = (text: string) => parseConfiguredTable({ name: 'lb1', files: {} }, text);
  const recording = buildRecording(lab, { entries: [actionEntry(`inject ${RELOAD}`, {})], packets, nowMs: 1000 });
  const [phase] = getPhases(lab);
  const { verdict, actual } = evaluateReloadedTable(recording, phase, { old: parse(SERVICE), new: parse(services) });
  return `${verdict}: ${actual}`;
}

it.each([
  ['changes a timer', SERVICE.replace('TCP_CHECK {', '$&\nretry 2'), [RELOAD], /^passed/],
  ['is on a backup', SERVICE, ['reload:lb2/keepalived'], /^inconclusive: lb2 is a backup of lb1/],
  ['is on a backup and its master', SERVICE, ['reload:lb2/keepalived', RELOAD], /^inconclusive/],
  ['adds a real server', OTHER_SERVER, [RELOAD], /^inconclusive: .* new real server 10.40.0.23/],
  ['changes a health check', OTHER_CHECK, [RELOAD], /^inconclusive: the health check of 10.40.0.21/],
  ['changes the health check of a server that then fails', OTHER_CHECK, [RELOAD, 'kill:rs1'], /^passed/],
  ['changes the health check of a server that stays up', OTHER_CHECK, [RELOAD, 'kill:rs2'], /^inconclusive/],
])('judges a reload that %s', (_, services, inject, expected) => expect(evaluate(services, inject)).toMatch(expected));

it.each([
  [81, 'HTTP/1.1 200', /^passed/],
  [81, '', /^inconclusive: the new service tcp 10.40.0.100:81/],
  [81, 'HTTP/1.1 503', /^inconclusive/],
  [80, 'HTTP/1.1 200', /^inconclusive/],
])('judges a new service on port 81 after port %d has sent %j', (srcPort, text, expected) => {
  const packet = tcpPacket(100, { src: '10.40.0.100', srcPort, payload: Buffer.from(text) });
  expect(evaluate(SERVICE + OTHER_PORT, [RELOAD], [packet])).toMatch(expected);
});

it('does not blame the files for a real server that the lab has not set up', () => {
  expect(listExcuses(loadReloadLab(SERVICE, [RELOAD]))).toEqual([]);
  expect(listExcuses(loadReloadLab(OTHER_SERVER, [RELOAD]))).toEqual([expect.stringContaining('10.40.0.23')]);
});
