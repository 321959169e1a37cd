import { describe, expect, it } from 'vitest';
import { buildServersConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getService } from '../../../src/core/model/lookup.ts';
import { getServiceApp, serverDefinitions } from '../../../src/nodes/apps/index.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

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
function resolveApps(...services: readonly string[]) {
  return buildTestLab(services).services.map((s) => s.app);
}

/** Returns the programs that run on the real server. */
function resolvePrograms(...services: readonly string[]) {
  const lab = buildTestLab(services);
  return buildServersConfig(lab, getNode(lab, 'rs')).programs;
}

/** Builds the lab, appending `serve` to the definition of its real server. */
function buildTestLab(services: readonly string[], serve = ''): Lab {
  const text = withServices(services).replace('lan: 10.0.0.2 }', `lan: 10.0.0.2${serve} }`);
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(collectLabErrors(text).join('\n'));
  return lab.value;
}

describe('apps', () => {
  it('runs separate servers for TOA and UOA', () => {
    expect(resolvePrograms('port: 80, app: toa', 'port: 81, app: toa', 'port: 80, protocol: udp, app: toa')).toEqual({
      toa: { command: ['responder', '-t', 'rs', '80', '81'], ready: ['tcp:80', 'tcp:81'], after: [] },
      uoa: { command: ['answer', '-u', 'rs', '80'], ready: ['udp:80'], after: [] },
    });
  });
  it('runs separate servers for WebSockets and downloads', () => {
    const programs = resolvePrograms('port: 80, app: websocket', 'port: 81, app: download', 'port: 82, app: websocket');
    expect(Object.entries(programs).map(([name, { command }]) => [name, ...command])).toEqual([
      ['websocket', 'responder', '-t', 'rs', '80', '82'],
      ['download', 'responder', '-t', 'rs', '81'],
    ]);
    expect(collectLabErrors(withServices(['port: 80, app: websocket', 'port: 80, app: download'])).join('\n')).toMatch(
      /download and websocket both need port 80 of "rs"/,
    );
  });
  it('requires UDP and real servers that are not directors for a one-way app', () => {
    expect(resolvePrograms('port: 514, protocol: udp, app: syslog')['syslog']?.command).toEqual([
      'answer',
      '-w',
      'rs',
      '514',
    ]);
    expect(collectLabErrors(withServices(['port: 514, app: syslog'])).join('\n')).toMatch(
      /syslog needs UDP; .* is TCP/,
    );
    const local = withServices(['port: 514, protocol: udp, app: syslog']).replace(
      'mode: fnat, reals: { rs: 1 }',
      'mode: dr, reals: { lb: 1 }',
    );
    expect(collectLabErrors(local).join('\n')).toMatch(
      /"lb" is a director: locally delivered packets cannot be captured/,
    );
  });
  it('starts service apps before programs listed only in serve, which health checks may query', () => {
    const lab = buildTestLab(['port: 514, protocol: udp'], ', serve: [80/tcp]');
    const { answer, nginx } = buildServersConfig(lab, getNode(lab, 'rs')).programs;
    expect([answer?.after, nginx?.after]).toEqual([[], ['answer']]);
    expect(Object.keys(buildServersConfig(lab, getNode(lab, 'rs')).programs)).toEqual(['answer', 'nginx']);
  });
  it('binds SCTP to each destination address, or to all addresses if the node lists the port', () => {
    const command = (lab: Lab) => buildServersConfig(lab, getNode(lab, 'rs')).programs['sctp']?.command;
    const ports = ['port: 80', 'port: 81', 'port: 80'].map((port) => `protocol: sctp, ${port}`);
    const translated = buildTestLab(ports);
    expect(command(translated)).toEqual(['responder', '-s', 'rs', '80@10.0.0.2', '81@10.0.0.2']);
    const routed: Lab = { ...translated, services: translated.services.map((s) => ({ ...s, mode: 'dr' })) };
    expect(command(routed)).toEqual(['responder', '-s', 'rs', '80@10.0.0.100', '80@10.0.0.102', '81@10.0.0.101']);
    expect(command(buildTestLab(ports, ', serve: [80/sctp]'))).toEqual(['responder', '-s', 'rs', '80', '81@10.0.0.2']);
  });
  it('runs TOA and UOA servers alongside ordinary servers', () =>
    expect(
      Object.keys(
        resolvePrograms(
          'port: 80',
          'port: 81, app: toa',
          'port: 80, protocol: udp',
          'port: 81, protocol: udp, app: toa',
        ),
      ).sort(),
    ).toEqual(['answer', 'nginx', 'toa', 'uoa']));
  it('rejects a TOA app that shares a port with an ordinary app', () =>
    expect(collectLabErrors(withServices(['port: 80', 'port: 80, app: toa'])).join('\n')).toMatch(
      /toa and tcp both need port 80 of "rs"/,
    ));
  it('limits the number of TOA ports', () => {
    const withToaPorts = (n: number) =>
      withServices(Array.from({ length: n }, (_, i) => `port: ${1000 + i}, app: toa`));
    expect(collectLabErrors(withToaPorts(64))).toEqual([]);
    expect(collectLabErrors(withToaPorts(65)).join('\n')).toMatch(/serves 65 TOA ports; the maximum is 64/);
  });
  it('infers the app from what the real servers serve on the port', () => {
    const inferredApp = (service: string, serve: string) =>
      buildTestLab([service], `, serve: [${serve}]`).services[0]?.app;
    expect(inferredApp('port: 443', '443/tls')).toBe('https');
    expect(inferredApp('port: 443', '444/tls')).toBe('http');
    expect(inferredApp('port: 53', '53/dns')).toBe('dns');
    expect(inferredApp('port: 53, protocol: udp', '53/dns')).toBe('dns');
    expect(inferredApp('port: 443, protocol: udp', '443/tls')).toBe('http3');
    expect(inferredApp('port: 8443, protocol: udp', '8443/tls')).toBe('http');
    expect(inferredApp('port: 80', '80/tcp')).toBe('http');
  });
  it('infers the app from a health check on the same port', () => {
    const dns = 'dns: { name: www.lab }';
    expect(resolveApps('port: 443, health: { ssl: /, interval: 1s }')).toEqual(['https']);
    expect(resolveApps('port: 443, health: { ssl: /, port: 8443, interval: 1s }')).toEqual(['http']);
    expect(resolveApps('port: 443, health: { http: /, interval: 1s }', 'port: 443')).toEqual(['http', 'http']);
    expect(resolveApps(`port: 53, protocol: udp, health: { ${dns}, interval: 1s }`)).toEqual(['dns']);
    expect(resolveApps(`port: 53, health: { ${dns}, interval: 1s }`)).toEqual(['dns']);
  });
  it('lets apps share a server but not a port', () => {
    expect(
      Object.keys(resolvePrograms('port: 80', 'port: 443, app: https', 'port: 53, app: dns, protocol: udp')).sort(),
    ).toEqual(['dnsmasq', 'nginx']);
    expect(resolvePrograms('port: 53, app: dns', 'port: 53, app: dns, protocol: udp')['dnsmasq']?.ready).toEqual([
      'udp:53',
    ]);
    expect(collectLabErrors(withServices(['port: 443', 'port: 443, app: https'])).join('\n')).toMatch(
      /tls and tcp both need port 443 of "rs"/,
    );
    expect(collectLabErrors(withServices(['port: 53, app: dns', 'port: 54, app: dns'])).join('\n')).toMatch(
      /"rs" can run only one name server/,
    );
  });
  it.each([
    [
      'app: http, health: { ssl: /, interval: 1s }',
      /ssl health check uses TLS, but .* serve http on that port; use app: https/,
    ],
    [
      'app: https, health: { http: /, interval: 1s }',
      /http health check uses plain HTTP, but .* serve https .* use app: http\b/,
    ],
    ['app: https, protocol: udp', /https needs TCP/],
  ])('rejects an incompatible health check or protocol: %s', (service, message) =>
    expect(collectLabErrors(withServices([`port: 443, ${service}`])).join('\n')).toMatch(message),
  );
  it('gives each server program a unique name', () => {
    const names = serverDefinitions.flatMap((s) => s.program ?? []);
    expect(new Set(names).size).toBe(names.length);
  });
});

it('runs the mail sink on the port of its service', () => {
  const programs = resolvePrograms('port: 2525, app: smtp');
  expect(programs['msmtpd']?.command).toContain('--port=2525');
});

it('polls an HTTPS service without verifying its certificate', () => {
  const service = getService(buildTestLab(['port: 443, app: https']), 's0');
  const command = getServiceApp(service).buildDemoCommand?.(service) ?? [];
  expect(command).toEqual(expect.arrayContaining([expect.stringMatching(/curl .*-k /), 'https://10.0.0.100:443']));
});
