/** A lab with one director and two real servers, and states of its table and health checkers. */
import type { CheckerStatus } from '../../src/programs/drivers/checkers.ts';
import type { ServiceTable, TableRealServer, TableService } from '../../src/programs/drivers/table-entry.ts';
import { labFromYaml } from './lab-fixtures.ts';

export const twoServerLab = (step: string, serviceKeys = '') =>
  labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.3 }
  rs2: { kind: realserver, lan: 10.0.0.4 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 }, ${serviceKeys} }
scenario: [${step}]
`);

export const serverRow = (host: number, fields: Partial<TableRealServer> = {}): TableRealServer => ({
  address: `10.0.0.${host}`,
  port: 80,
  forward: 'Route',
  weight: 1,
  upper: 0,
  lower: 0,
  activeConnections: 0,
  inactiveConnections: 0,
  ...fields,
});

export const webTable = (
  realServers: readonly TableRealServer[],
  fields: Partial<TableService> = {},
): ServiceTable => ({
  services: [{ protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [], realServers, ...fields }],
});

export const checkerStatus = (host: number, state: CheckerStatus['state']): CheckerStatus => ({
  virtualServer: '[10.0.0.100]:tcp:80',
  realServer: `10.0.0.${host}`,
  port: 80,
  method: 'TCP_CHECK',
  destination: `10.0.0.${host}:80`,
  state,
  intervalMs: 2000,
  warmupMs: 2000,
  timeoutMs: 1000,
  retry: 1,
  retryDelayMs: 3000,
  pages: 0,
});

/** A lab with two directors, of which lb1 has the higher priority, and one real server. */
export const vrrpLab = ({ step = '', service = 'mode: dr', vrrp = '' } = {}) =>
  labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, reals: { rs: 1 }, ${service} }
vrrp:
  VI: { on: lan, id: 51, priorities: { lb1: 192, lb2: 128 }, addresses: [web], ${vrrp} }
${step && `scenario: [${step}]`}
`);
