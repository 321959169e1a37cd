import { describe, expect, it } from 'vitest';
import { servers } from '../../src/apps/index.ts';
import { checkLab } from '../../src/lab/resolve.ts';
import { readSource } from '../../src/lab/source.ts';
import { serversOf } from '../../src/layout/servers.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { mistakesOf, NO_FILES } from './lab.ts';

/** A lab file with the given services on one real server. */
const withServices = (services: readonly string[]) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1, lips: [10.0.0.200] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
${services.map((s, i) => `  s${i}: { vip: 10.0.0.${100 + i}, mode: fnat, reals: { rs: 1 }, ${s} }\n`).join('')}`;

/** Returns the app of each service. */
function appsWith(...services: readonly string[]) {
  return labWith(services).services.map((s) => s.app);
}

/** Returns the programs that run on the real server. */
function programsWith(...services: readonly string[]) {
  const lab = labWith(services);
  return serversOf(lab, nodeOf(lab, 'rs')).programs;
}

/** Builds the lab, appending `serve` to the definition of its real server. */
function labWith(services: readonly string[], serve = ''): Lab {
  const text = withServices(services).replace('lan: 10.0.0.2 }', `lan: 10.0.0.2${serve} }`);
  const source = readSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? checkLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(mistakesOf(text).join('\n'));
  return lab.value;
}

describe('apps', () => {
  it('runs separate servers for TOA and UOA', () => {
    expect(programsWith('port: 80, app: toa', 'port: 81, app: toa', 'port: 80, protocol: udp, app: toa')).toEqual({
      toa: { command: ['toa', 'rs', '80', '81'], ready: ['tcp:80', 'tcp:81'], after: [] },
      uoa: { command: ['answer', '-u', 'rs', '80'], ready: ['udp:80'], after: [] },
    });
  });
  it('runs separate servers for WebSockets and downloads', () => {
    const programs = programsWith('port: 80, app: websocket', 'port: 81, app: download', 'port: 82, app: websocket');
    expect(Object.entries(programs).map(([name, { command }]) => [name, ...command])).toEqual([
      ['websocket', 'toa', 'rs', '80', '82'],
      ['download', 'toa', 'rs', '81'],
    ]);
    expect(mistakesOf(withServices(['port: 80, app: websocket', 'port: 80, app: download'])).join('\n')).toMatch(
      /download and websocket both need port 80 of "rs"/,
    );
  });
  it('requires UDP and real servers that are not directors for a one-way app', () => {
    expect(programsWith('port: 514, protocol: udp, app: syslog')['syslog']?.command).toEqual([
      ...['answer', '-w', 'rs', '514'],
    ]);
    expect(mistakesOf(withServices(['port: 514, app: syslog'])).join('\n')).toMatch(/syslog needs UDP; .* is TCP/);
    expect(mistakesOf(withServices(['port: 514, protocol: udp, app: syslog, ops: true'])).join('\n')).toBe('');
    expect(mistakesOf(withServices(['port: 514, protocol: udp, ops: true'])).join('\n')).toMatch(/translate a reply/);
    const local = withServices(['port: 514, protocol: udp, app: syslog']).replace(
      'mode: fnat, reals: { rs: 1 }',
      'mode: dr, reals: { lb: 1 }',
    );
    expect(mistakesOf(local).join('\n')).toMatch(/"lb" is a director: what it keeps for itself is on no wire/);
  });
  it('starts service apps before programs listed only in serve, which health checks may query', () => {
    const lab = labWith(['port: 514, protocol: udp'], ', serve: [80/tcp]');
    const { answer, nginx } = serversOf(lab, nodeOf(lab, 'rs')).programs;
    expect([answer?.after, nginx?.after]).toEqual([[], ['answer']]);
    expect(Object.keys(serversOf(lab, nodeOf(lab, 'rs')).programs)).toEqual(['answer', 'nginx']);
  });
  it('binds SCTP to each destination address, or to all addresses if the node lists the port', () => {
    const command = (lab: Lab) => serversOf(lab, nodeOf(lab, 'rs')).programs['sctp']?.command;
    const ports = ['port: 80', 'port: 81', 'port: 80'].map((port) => `protocol: sctp, ${port}`);
    const translated = labWith(ports);
    expect(command(translated)).toEqual(['toa', '-s', 'rs', '80@10.0.0.2', '81@10.0.0.2']);
    const routed: Lab = { ...translated, services: translated.services.map((s) => ({ ...s, mode: 'dr' })) };
    expect(command(routed)).toEqual(['toa', '-s', 'rs', '80@10.0.0.100', '80@10.0.0.102', '81@10.0.0.101']);
    expect(command(labWith(ports, ', serve: [80/sctp]'))).toEqual(['toa', '-s', 'rs', '80', '81@10.0.0.2']);
  });
  it('runs TOA and UOA servers alongside ordinary servers', () =>
    expect(
      Object.keys(
        programsWith('port: 80', 'port: 81, app: toa', 'port: 80, protocol: udp', 'port: 81, protocol: udp, app: toa'),
      ).sort(),
    ).toEqual(['answer', 'nginx', 'toa', 'uoa']));
  it('rejects a TOA app that shares a port with an ordinary app', () =>
    expect(mistakesOf(withServices(['port: 80', 'port: 80, app: toa'])).join('\n')).toMatch(
      /toa and tcp both need port 80 of "rs"/,
    ));
  it('limits the number of TOA ports', () => {
    const many = (n: number) => withServices(Array.from({ length: n }, (_, i) => `port: ${1000 + i}, app: toa`));
    expect(mistakesOf(many(64))).toEqual([]);
    expect(mistakesOf(many(65)).join('\n')).toMatch(/serves 65 TOA ports; at most 64/);
  });
  it('infers the app from what the real servers serve on the port', () => {
    const of = (service: string, serve: string) => labWith([service], `, serve: [${serve}]`).services[0]?.app;
    expect(of('port: 443', '443/tls')).toBe('https');
    expect(of('port: 443', '444/tls')).toBe('http');
    expect(of('port: 53', '53/dns')).toBe('dns');
    expect(of('port: 53, protocol: udp', '53/dns')).toBe('dns');
    expect(of('port: 443, protocol: udp', '443/tls')).toBe('http');
    expect(of('port: 80', '80/tcp')).toBe('http');
  });
  it('infers the app from a health check on the same port', () => {
    const dns = 'dns: { name: www.lab }';
    expect(appsWith('port: 443, health: { ssl: /, interval: 1s }')).toEqual(['https']);
    expect(appsWith('port: 443, health: { ssl: /, port: 8443, interval: 1s }')).toEqual(['http']);
    expect(appsWith('port: 443, health: { http: /, interval: 1s }', 'port: 443')).toEqual(['http', 'http']);
    expect(appsWith(`port: 53, protocol: udp, health: { ${dns}, interval: 1s }`)).toEqual(['dns']);
    expect(appsWith(`port: 53, health: { ${dns}, interval: 1s }`)).toEqual(['dns']);
  });
  it('lets apps share a server but not a port', () => {
    expect(
      Object.keys(programsWith('port: 80', 'port: 443, app: https', 'port: 53, app: dns, protocol: udp')).sort(),
    ).toEqual(['dnsmasq', 'nginx']);
    expect(programsWith('port: 53, app: dns', 'port: 53, app: dns, protocol: udp')['dnsmasq']?.ready).toEqual([
      'udp:53',
    ]);
    expect(mistakesOf(withServices(['port: 443', 'port: 443, app: https'])).join('\n')).toMatch(
      /tls and tcp both need port 443 of "rs"/,
    );
    expect(mistakesOf(withServices(['port: 53, app: dns', 'port: 54, app: dns'])).join('\n')).toMatch(
      /"rs" runs only one name server/,
    );
  });
  it.each([
    ['app: http, health: { ssl: /, interval: 1s }', /ssl speaks TLS, and .* answer http on that port; use app: https/],
    ['app: https, health: { http: /, interval: 1s }', /http speaks plain HTTP, and .* answer https .* use app: http\b/],
    ['app: https, protocol: udp', /https needs TCP/],
  ])('rejects an incompatible health check or protocol: %s', (service, what) =>
    expect(mistakesOf(withServices([`port: 443, ${service}`])).join('\n')).toMatch(what),
  );
  it('gives each server program a unique name', () => {
    const names = servers.flatMap((s) => s.program ?? []);
    expect(new Set(names).size).toBe(names.length);
  });
});
