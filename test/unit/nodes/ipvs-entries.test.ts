import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import {
  getHealthCheckPort,
  getNode,
  getRequestPorts,
  getService,
  splitServiceByMode,
} from '../../../src/core/model/lookup.ts';
import { parseConnections, parseIpvsadmTable } from '../../../src/programs/drivers/ipvsadm.ts';
import {
  belongsToService,
  deduplicateByTableEntry,
  findCandidateEntries,
  findTableEntry,
  formatTableEntryKey,
  getRowsWithEffectivePorts,
  getTableEntryKey,
} from '../../../src/programs/drivers/table-entry.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { findMatchedEntry } from '../../../src/verify/checks/configuration/table.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const REAL_SERVERS = 'reals: { rs1: 1, rs2: 1 }';
const labHeader = (lb = '', rs = '') => `lab: x
segments: { lan: [10.0.0.0/24, "fd00::/64"], far: 10.1.0.0/24 }
nodes:
  client: { kind: client, lan: [10.0.0.9, "fd00::9"] }
  lb: { kind: director, lan: [10.0.0.1, "fd00::1"]${lb} }
  gw: { kind: switch, lan: 10.0.0.254, far: 10.1.0.254 }
  rs1: { kind: realserver, lan: [10.0.0.2, "fd00::2"]${rs} }
  rs2: { kind: realserver, lan: [10.0.0.3, "fd00::3"]${rs} }
  rs3: { kind: realserver, far: 10.1.0.4, routes: { default: 10.1.0.254 } }
services:
`;

function buildTestLab(services: string, lb?: string, rs?: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(labHeader(lb, rs) + services));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(JSON.stringify(lab.error));
  return lab.value;
}
const lbConf = (lab: Lab) => renderKeepalivedConf(lab, getNode(lab, 'lb'), IPVS_DIALECT);
const errorsWith = (services: string, lb?: string, rs?: string) =>
  collectLabErrors(labHeader(lb, rs) + services).join('\n');

const ALL_PORTS = `  all: { vip: 10.0.0.100, port: 0, mode: dr, persistence: 60s, ${REAL_SERVERS} }\n`;
const markedService = (name: string, port: number, extra = `mode: dr, persistence: 60s, ${REAL_SERVERS}`) =>
  `  ${name}: { vip: 10.0.0.100, port: ${port}, mark: 7, ${extra} }\n`;

describe('wildcard-port service', () => {
  const lab = buildTestLab(ALL_PORTS);
  const wildcard = getService(lab, 'all');
  it('uses port 0 in keepalived.conf and in commands', () => {
    expect(lbConf(lab)).toContain('virtual_server 10.0.0.100 0 {');
    expect(lbConf(lab)).toContain('real_server 10.0.0.2 0 {');
    const realServer = wildcard.realServers[0];
    const admin = ipvs.createAdmin(async () => '', getNode(lab, 'lb'));
    expect(
      realServer &&
        admin.changeServers(wildcard, { exclusion: 'removed', restored: [], excluded: [realServer] }).at(-1),
    ).toBe('-d -t 10.0.0.100:0 -r 10.0.0.2:0');
  });
  it('is tested on two default ports that its real servers listen on', () => {
    expect(getRequestPorts(wildcard)).toEqual([80, 8080]);
    expect(JSON.stringify(buildNodeConfig(lab, getNode(lab, 'rs1')).files)).toMatch(/listen 80 .*listen 8080 /);
  });
  it('is tested on ports listed by all real servers, except those of other services on the VIP', () => {
    const singlePortService = `  own: { vip: 10.0.0.100, port: 443, mode: dr, ${REAL_SERVERS} }\n`;
    const listed = buildTestLab(ALL_PORTS + singlePortService, '', ', serve: [443/tcp, 21/tcp, 8000/tcp]');
    expect(getRequestPorts(getService(listed, 'all'))).toEqual([21, 8000]);
    expect(
      getRequestPorts(getService(buildTestLab(ALL_PORTS + singlePortService.replace('443', '80')), 'all')),
    ).toEqual([8080, 8000]);
  });
  it.each([
    [ALL_PORTS.replace('persistence: 60s, ', ''), '', '', /allows only with persistence; add persistence: 60s/],
    [ALL_PORTS.replace('rs1: 1', 'rs1: { weight: 1, port: 81 }'), '', '', /remove the real server's port/],
    [ALL_PORTS.replace('mode: dr', 'mode: fnat'), ', lips: [10.0.0.200]', '', /only translates the configured port/],
    [ALL_PORTS.replace('mode: dr', 'mode: dr, app: mysql'), '', '', /mysql cannot listen on more than one/],
    [ALL_PORTS.replace('mode: dr', 'mode: dr, mark: 7'), '', '', /one service with this mark for each port/],
    [ALL_PORTS, ', driver: dpvs', '', /DPVS has no services for all ports/],
  ])('rejects %s', (services, lb, rs, message) => expect(errorsWith(services, lb, rs)).toMatch(message));
  it('is rejected if its real servers have no port in common', () =>
    expect(
      collectLabErrors(labHeader('', ', serve: [21/tcp]').replace('21/tcp', '22/tcp') + ALL_PORTS).join('\n'),
    ).toMatch(/no tcp port is both served by all real servers and unused/));
});

describe('services that share a firewall mark', () => {
  const lab = buildTestLab(
    `${markedService('a', 80)}${markedService('b', 81)}  six: { vip: "fd00::100", port: 80, mark: 7, mode: dr, ${REAL_SERVERS} }\n`,
  );
  const a = getService(lab, 'a');
  const b = getService(lab, 'b');
  it('have one entry per address family', () => {
    expect(lbConf(lab).match(/virtual_server .*/g)).toEqual(['virtual_server fwmark 7 {', 'virtual_server fwmark 7 {']);
    expect(lbConf(lab).match(/ip_family inet6/g)).toHaveLength(1);
    expect(deduplicateByTableEntry(lab.services).map((s) => formatTableEntryKey(getTableEntryKey(s)))).toEqual([
      'fwm 7',
      'fwm 7 IPv6',
    ]);
  });
  it('are marked on a director without a script', () =>
    expect(buildNodeConfig(lab, getNode(lab, 'lb')).tc).toEqual([
      'qdisc replace dev eth0 clsact',
      ...[80, 81].map(
        (port) =>
          `filter add dev eth0 ingress prio 4 protocol ip flower dst_ip 10.0.0.100 ip_proto tcp dst_port ${port} action skbedit mark 7 pipe action ok`,
      ),
      'filter add dev eth0 ingress prio 14 protocol ipv6 flower dst_ip fd00::100 ip_proto tcp dst_port 80 action skbedit mark 7 pipe action ok',
    ]));
  it('must have the same settings', () => {
    expect(errorsWith(markedService('a', 80) + markedService('b', 81, `mode: dr, ${REAL_SERVERS}`))).toMatch(
      /"a" has a different persistence setting/,
    );
    expect(
      errorsWith(markedService('a', 80) + markedService('b', 81, 'mode: dr, persistence: 60s, reals: { rs1: 1 }')),
    ).toMatch(/"a" has different real servers/);
  });
  it('can share a sorry server that listens on all their ports', () => {
    const settings = 'mode: dr, reals: { rs1: 1 }, health: { tcp: 1s, interval: 1s, port: 80 }, sorry: rs2';
    const sorryLab = buildTestLab(
      markedService('a', 80, settings) + markedService('b', 81, settings),
      '',
      ', serve: [80/tcp, 81/tcp]',
    );
    expect(lbConf(sorryLab)).toContain('sorry_server 10.0.0.3 0');
  });
  it('can map ports only without persistence', () => {
    const mapped = (extra: string) =>
      markedService('a', 80, `mode: nat, ${extra}reals: { rs1: { weight: 1, port: 8080 } }`);
    expect(lbConf(buildTestLab(mapped('')))).toContain('real_server 10.0.0.2 8080');
    expect(errorsWith(mapped('persistence: 9s, '))).toMatch(/does not rewrite the destination port \(80\)/);
  });
  it('are rejected for DPVS', () =>
    expect(errorsWith(markedService('a', 80), ', driver: dpvs')).toMatch(/without a firewall mark/));
  it('have persistence templates with the mark instead of an address', () => {
    const connections = parseConnections(`IPVS connection entries
pro expire state       source             virtual            destination
IP  00:59  NONE        10.0.0.9:0         0.0.0.7:0          10.0.0.2:0
IP  00:59  NONE        [fd00::9]:0        [0:7::]:0          [fd00::2]:0
TCP 01:59  FIN_WAIT    10.0.0.9:999       10.0.0.100:80      10.0.0.2:80
`);
    expect(connections.map((t) => belongsToService(t, a))).toEqual([true, false, false]);
    expect(connections.map((t) => belongsToService(t, getService(lab, 'six')))).toEqual([false, true, false]);
    expect(belongsToService({ client: '', clientPort: 0, address: '10.0.0.100', port: 0 }, b)).toBe(false);
  });
});

describe('finding the table entry of a service', () => {
  const web = getService(
    buildTestLab(`  web: { vip: 10.0.0.100, port: 80, mode: dr, persistence: 60s, ${REAL_SERVERS} }\n`),
    'web',
  );
  const row = (address: string, port: number, forward = 'Route') => `  -> ${address}:${port} ${forward} 1 0 0\n`;
  const rows = (port: number) => row('10.0.0.2', port) + row('10.0.0.3', port);
  const lookUp = (table: string, service = web) => {
    const entry = findTableEntry(parseIpvsadmTable(table), service);
    return (
      entry && [
        formatTableEntryKey(entry.entry),
        ...getRowsWithEffectivePorts(entry).map((r) => `${r.address}:${r.port}`),
      ]
    );
  };
  const SERVER_ENDPOINTS = ['10.0.0.2:80', '10.0.0.3:80'];
  it('prefers an exact match', () =>
    expect(
      lookUp(`FWM  7 rr\n${rows(0)}TCP  10.0.0.100:0 rr persistent 60\n${rows(0)}TCP  10.0.0.100:80 rr\n${rows(80)}`),
    ).toEqual(['tcp 10.0.0.100:80', ...SERVER_ENDPOINTS]));
  it('falls back to a wildcard port on the VIP, or a mark with the same real servers', () => {
    expect(lookUp(`TCP  10.0.0.100:0 rr persistent 60\n${rows(0)}`)).toEqual(['tcp 10.0.0.100:0', ...SERVER_ENDPOINTS]);
    expect(lookUp(`FWM  9 rr\n${row('10.0.0.2', 0)}FWM  7 rr persistent 60\n${rows(80)}`)).toEqual([
      'fwm 7',
      ...SERVER_ENDPOINTS,
    ]);
    expect(lookUp(`FWM  7 rr persistent 60\n${rows(81)}`)).toEqual(['fwm 7', ...SERVER_ENDPOINTS]);
  });
  it('reads a mark that ipvsadm prints as a negative number', () =>
    expect(lookUp(`FWM  -2147483648 rr\n${rows(0)}`)?.[0]).toBe('fwm 2147483648'));
  it('ignores entries with a different VIP, protocol, family or real servers', () => {
    expect(lookUp(`TCP  10.0.0.101:0 rr persistent 60\n${rows(0)}`)).toBeUndefined();
    expect(lookUp(`UDP  10.0.0.100:0 rr persistent 60\n${rows(0)}`)).toBeUndefined();
    expect(lookUp(`FWM  7 IPv6 rr\n${rows(0)}`)).toBeUndefined();
    expect(lookUp(`FWM  7 rr\n${row('10.0.0.7', 0)}`)).toBeUndefined();
  });
  it('maps the port of a non-persistent NAT mark entry', () =>
    expect(lookUp(`FWM  7 rr\n${row('10.0.0.2', 8080, 'Masq')}${row('10.0.0.3', 0, 'Masq')}`)).toEqual([
      'fwm 7',
      '10.0.0.2:8080',
      '10.0.0.3:80',
    ]));
  it('keeps the port and mode from the table for restoring', () => {
    const entry = findTableEntry(
      parseIpvsadmTable(`TCP  10.0.0.100:0 rr persistent 60\n${row('10.0.0.2', 0, 'Tunnel')}`),
      web,
    );
    expect(entry?.service.realServers[0]).toMatchObject({ tablePort: 0, mode: 'tun' });
  });
  it('requires an exact match if the lab specifies port 0 or a mark', () => {
    const wildcard = getService(buildTestLab(ALL_PORTS), 'all');
    expect(lookUp(`TCP  10.0.0.100:80 rr\n${rows(80)}`, wildcard)).toBeUndefined();
    expect(
      lookUp(`FWM  7 rr persistent 60\n${rows(0)}`, getService(buildTestLab(markedService('a', 80)), 'a')),
    ).toEqual(['fwm 7', ...SERVER_ENDPOINTS]);
    expect(
      lookUp(`FWM  8 rr persistent 60\n${rows(0)}`, getService(buildTestLab(markedService('a', 80)), 'a')),
    ).toBeUndefined();
  });
  it('returns all matching marks', () =>
    expect(findCandidateEntries(parseIpvsadmTable(`FWM  7 rr\n${rows(0)}FWM  8 rr\n${rows(0)}`), web)).toHaveLength(2));
});

describe('finding the entry that receives connections', () => {
  const candidates = new Set(['tcp 10.0.0.100:80']);
  it.each([
    [4, 'tcp 10.0.0.100:80'],
    // The client got no response and gave up.
    [3, 'tcp 10.0.0.100:80'],
    [1, undefined],
  ])('decides with %i of 4 connections counted', (n, entry) =>
    expect(findMatchedEntry(candidates, new Map([['tcp 10.0.0.100:80', n]]))).toBe(entry),
  );
  it('finds none if another entry receives them', () =>
    expect(findMatchedEntry(candidates, new Map([['fwm 7', 4]]))).toBeUndefined());
});

describe('health check of a firewall mark', () => {
  it('is shared by all its services and probes the port of the first', () => {
    const settings = `mode: dr, persistence: 60s, health: { tcp: 1s, interval: 1s }, ${REAL_SERVERS}`;
    const lab = buildTestLab(markedService('a', 80, settings) + markedService('b', 443, settings));
    expect(lab.services.map((s) => s.health?.port)).toEqual([undefined, 80]);
  });
  it('probes the port of each real server that the table lists', () => {
    const realServers = 'reals: { rs1: { weight: 1, port: 8001 }, rs2: { weight: 1, port: 8002 } }';
    const settings = `mode: nat, health: { tcp: 1s, interval: 1s }, ${realServers}`;
    const [, second] = buildTestLab(markedService('a', 80, settings) + markedService('b', 443, settings)).services;
    expect(second?.realServers.map((r) => second.health && getHealthCheckPort(second.health, r))).toEqual([8001, 8002]);
  });
});

describe('per-server forwarding modes', () => {
  const serviceYaml = (realServers: string, mode = 'tun') =>
    `  web: { vip: 10.0.0.100, port: 80, mode: ${mode}, reals: { ${realServers} } }\n`;
  const lab = buildTestLab(serviceYaml('rs1: { weight: 1, mode: dr }, rs2: { weight: 1, mode: tun }, rs3: 1'));
  const web = getService(lab, 'web');
  it('splits the service by mode', () =>
    expect(splitServiceByMode(web).map((s) => [s.mode, s.realServers.map((r) => r.node)])).toEqual([
      ['dr', ['rs1']],
      ['tun', ['rs2', 'rs3']],
    ]));
  it('sets lvs_method only for servers whose mode differs from the service', () => {
    expect(lbConf(lab)).toMatch(/lb_kind TUN[\s\S]*real_server 10.0.0.2 80 \{\s+weight 1\s+lvs_method DR\s+\}/);
    expect(lbConf(lab).match(/lvs_method/g)).toHaveLength(1);
  });
  it("uses the server's mode to configure the VIP and to set its weight", () => {
    expect(buildNodeConfig(lab, getNode(lab, 'rs1')).ip.join()).toMatch(/10\.0\.0\.100\/32 dev lo/);
    expect(buildNodeConfig(lab, getNode(lab, 'rs3')).ip.join()).toMatch(/10\.0\.0\.100\/32 dev tunl0/);
    const [rs1] = web.realServers;
    const admin = ipvs.createAdmin(async () => '', getNode(lab, 'lb'));
    expect(rs1 && admin.setWeight(web, rs1, 0).join(' ')).toBe('ipvsadm -e -t 10.0.0.100:80 -r 10.0.0.2:80 -g -w 0');
  });
  it.each([
    [serviceYaml('rs1: 1, rs3: { weight: 1, mode: dr }'), '', /:1[0-9]:\d+ in dr .* shares no segment with rs3/],
    [
      serviceYaml('rs1: { weight: 1, mode: fnat }'),
      ', lips: [10.0.0.200]',
      /Full-NAT cannot be mixed with other modes/,
    ],
    [serviceYaml('rs1: { weight: 1, mode: dr, port: 81 }', 'nat'), '', /dr does not change the port \(80\)/],
  ])('rejects %s', (services, lb, message) => expect(errorsWith(services, lb)).toMatch(message));
});

describe('director that is also a real server', () => {
  const lab = buildTestLab(
    '  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { lb: 1, rs1: 1 } }\n',
    ', serve: [80/tcp]',
  );
  const web = getService(lab, 'web');
  const table = (localAddress: string) =>
    parseIpvsadmTable(`TCP  10.0.0.100:80 rr\n  -> 10.0.0.2:80 Route 1 0 0\n  -> ${localAddress}:80 Route 1 0 0\n`);
  it('can appear as 127.0.0.1 in its own table, and commands then use that address', () => {
    const match = findTableEntry({ ...table('127.0.0.1'), director: 'lb' }, web);
    expect(match && getRowsWithEffectivePorts(match).map((r) => r.address)).toEqual(['10.0.0.2', '10.0.0.1']);
    const localServer = match?.service.realServers.find((r) => r.node === 'lb');
    const admin = ipvs.createAdmin(async () => '', getNode(lab, 'lb'));
    expect(
      match &&
        localServer &&
        admin.changeServers(match.service, { exclusion: 'removed', restored: [], excluded: [localServer] }).at(-1),
    ).toBe('-d -t 10.0.0.100:80 -r 127.0.0.1:80');
  });
  it("does not match 127.0.0.1 in another director's table", () =>
    expect(
      findTableEntry({ ...table('127.0.0.1'), director: 'lb2' }, web)?.entry.realServers.map((r) => r.address),
    ).toContain('127.0.0.1'));
});

describe('one-packet scheduling', () => {
  const logService = (extra: string) => `  log: { vip: 10.0.0.100, port: 514, ops: true, ${extra}, ${REAL_SERVERS} }\n`;
  it('appears in keepalived.conf and as a table flag', () => {
    const lab = buildTestLab(logService('protocol: udp, mode: dr'));
    expect(lbConf(lab)).toMatch(/^ {4}ops$/m);
    expect(ipvs.getExpectedEntry(getService(lab, 'log')).flags).toEqual(['ops']);
  });
  it.each([
    [logService('mode: dr'), '', /service "log" is TCP; set protocol: udp/],
    [logService('mode: dr, protocol: sctp'), '', /service "log" is SCTP; set protocol: udp/],
  ])('rejects %s', (services, lb, message) => expect(errorsWith(services, lb)).toMatch(message));
});
