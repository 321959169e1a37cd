/** Tests the evidence for a contract: keepalived log messages and captured health checks. */

import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import type { HealthCheck, HealthProbe } from '../../../src/core/model/service.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import type { ServiceTable } from '../../../src/programs/drivers/table-entry.ts';
import { parseConfigLoads } from '../../../src/programs/keepalived/log.ts';
import { findOpenFailures, isFailureOf, listCurrentEvents, listEvents } from '../../../src/verify/analysis/logs.ts';
import { buildTableChecks } from '../../../src/verify/checks/configuration/table.ts';
import {
  buildHealthTrafficChecks,
  getHealthCheckSignature,
  parseDnsQuestion,
} from '../../../src/verify/checks/health.ts';
import {
  getFirstHealthCheckBudget,
  getServerRecoveryBudget,
  maxHealthSettleMs,
} from '../../../src/verify/prediction/budget.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { buildRecording, tableEntry } from '../../support/recording.ts';

/** Builds a keepalived 2.3.3 log, interleaved with output from another program. */
const keepalivedLog = (...lines: readonly string[]) =>
  lines.map((line) => `keepalived: Sun Nov 29 17:53:36 2026: ${line}\r\n`).join('nginx: started\r\n');

describe('keepalived startup log', () => {
  const parseLatestConfigLoad = (log: string) => {
    const { warnings, complete } = parseConfigLoads(log.split('\n')).at(-1) ?? {};
    return { warnings, complete };
  };
  it('tells a refused reload from one that never began', () => {
    const refusal = 'Cannot change instance name at a reload';
    const log = keepalivedLog(
      'Starting Keepalived v2.3.3',
      'Startup complete',
      'validate conf before Reload',
      'Reloading ...',
      `${refusal} - please restart keepalived`,
    );
    expect(parseConfigLoads(log.split('\n'))).toMatchObject([
      { kind: 'startup', refusal: undefined, complete: true },
      { kind: 'reload', refusal, complete: true },
    ]);
  });
  it('ignores harmless messages', () =>
    expect(
      parseLatestConfigLoad(
        keepalivedLog(
          'Starting Keepalived v2.3.3 (03/30,2025)',
          'WARNING - keepalived was built for newer Linux 6.12.21, running on Linux 5.10.0',
          'SECURITY VIOLATION - scripts are being executed but script_security not enabled.',
          "WARNING - default user 'keepalived_script' for script execution does not exist - please create.",
          "(./keepalived.conf: Line 29) nb_get_retry is deprecated - please use 'retry'",
          '(./keepalived.conf: Line 7) (VI_1) Specifying lvs_sync_daemon_interface against a vrrp is deprecated.',
          '(./keepalived.conf: Line 7)         Please use global lvs_sync_daemon',
          "(Line 3) iptables not supported, using nftables instead. Please replace 'vrrp_iptables and 'vrrp_ipsets' with 'nftables' config option",
          "Virtual server [10.20.0.100]:tcp:80: no scheduler set, setting default 'wlc'",
          '(./keepalived.conf: Line 9) Truncating auth_pass to 8 characters',
          '(VI_1) Ignoring track_interface ens33 since own interface',
          'NOTICE: setting config option max_auto_priority should result in better keepalived performance',
          "(./keepalived.conf: Line 30) number '0' outside range [1, 2678400]",
          '(./keepalived.conf: Line 30) persistence_timeout invalid',
          'WARNING - fwmark virtual server FWM 1, real server [10.0.0.2]:none:443 has port specified - clearing',
          '(VI) cannot use IPv6 with VRRP version 2; setting version 3',
          'use_vmac or no_accept/strict specified, but no firewall configured - using nftables',
          'WARNING - script `killall` resolved by path search to `/usr/bin/killall`. Please specify full path.',
          'NOTICE: resetting sysctl net.ipv4.conf.all.rp_filter to 1',
          'Unknown VRID(7) received on interface(eth0). ignoring...',
          'Disabling service [10.20.0.2]:tcp:80 from VS [10.20.0.100]:tcp:80',
          'VRRP_Script(ignoring) succeeded',
          // keepalived 2.0 never logs the end of startup and may log this at any time.
          'Track script chk is already running, expect idle - skipping run',
          'Activating healthchecker for service [10.20.0.2]:tcp:80 for VS [10.20.0.100]:tcp:80',
          'Startup complete',
        ),
      ),
    ).toEqual({ warnings: [], complete: true }));
  it.each([
    "(./keepalived.conf: Line 14) Unknown keyword 'real_sever'",
    "Configuration file '/etc/keepalived/web.conf' is not a regular non-executable file - skipping",
    "(Line 41) Config files missing '/etc/keepalived/none/*.conf'.",
    "WARNING - script '/usr/local/bin/nox' is not executable for uid:gid 0:0 - disabling.",
    "Unsafe permissions found for script '/usr/local/bin/world' - disabling.",
    "Wrong file type found in script path '/bin/false'.",
    'Script /usr/local/bin/missing cannot be accessed - No such file or directory',
    'Disabling track script chk2 since not found/accessible',
    'VS [10.20.0.100]:tcp:80: real server [10.20.0.2]:tcp:80 is duplicated - removing second rs',
    '(VI) Strict mode does not support authentication. Ignoring.',
    '(VI) VRRPv2 advertisement interval 0.500000s must be an integer. rounding',
    'Virtual server [10.20.0.100]:tcp:80: hysteresis 1 >= quorum 1; setting hysteresis to 0',
    '(VI) Priority not valid! must be between 1 & 255. Using default 100',
    'Unable to find vrrp instance VI_9 for lvs_syncd - clearing lvs_syncd config',
    '(VI2) nopreempt is incompatible with priority 255. resetting nopreempt',
  ])('reports: %s', (complaint) =>
    expect(
      parseLatestConfigLoad(keepalivedLog('Starting Keepalived v2.3.3', complaint, complaint, 'Startup complete')),
    ).toEqual({
      warnings: [complaint],
      complete: true,
    }),
  );
  it('replaces the warnings of the startup with those of a reload', () => {
    const [old, added] = ["(Line 1) Unknown keyword 'old'", "(Line 2) Unknown keyword 'new'"];
    const log = keepalivedLog(
      'Starting Keepalived v2.3.3',
      old,
      'Startup complete',
      'Reloading ...',
      added,
      'Reloading',
      'Reload complete',
    );
    expect(parseLatestConfigLoad(log)).toEqual({ warnings: [added], complete: true });
  });
  it('considers only messages logged during the latest startup', () => {
    const old = "(Line 1) Unknown keyword 'old'";
    const late = 'received advert - ignoring';
    expect(
      parseLatestConfigLoad(
        keepalivedLog(
          'Starting Keepalived v2.3.3',
          old,
          'Startup complete',
          'Starting Keepalived v2.3.3',
          'Startup complete',
          late,
        ),
      ),
    ).toEqual({ warnings: [], complete: true });
    expect(
      parseLatestConfigLoad(
        keepalivedLog('Starting Keepalived v2.3.3', 'Startup complete', 'Starting Keepalived v2.3.3', old),
      ),
    ).toEqual({
      warnings: [old],
      complete: false,
    });
  });
});

describe('disruptions in logs', () => {
  const readEvents = (log: string) => listCurrentEvents('keepalived', log.split('\n'));
  const findAdvertRejection = (log: string) => readEvents(log).findLast(({ kind }) => kind === 'rejected')?.message;
  const findFaultStateMessages = (log: string) => findOpenFailures(readEvents(log), 'instance').map((e) => e.message);
  const removed = 'Removing service [10.20.0.2]:udp:514 from VS [10.21.0.100]:udp:514';
  const lines = keepalivedLog(removed, 'Adding service [10.20.0.2]:udp:514 to VS [10.21.0.100]:udp:514').split('\r\n');

  it('finds the real server that a health check removed', () => {
    expect(listEvents('keepalived', lines).filter(isFailureOf('server'))).toMatchObject([
      { name: '10.20.0.2', message: removed },
    ]);
  });
  it("finds why a director rejects its peer's adverts", () => {
    const refused = '(VI) received an invalid passwd from 10.20.0.12!';
    const start = 'Starting Keepalived v2.3.3';
    expect(findAdvertRejection(keepalivedLog(start, refused, '(VI) Entering MASTER STATE'))).toBe(refused);
    expect(
      findAdvertRejection(keepalivedLog(refused, start, '(VI) received lower priority (80) advert from 10.20.0.12')),
    ).toBe(undefined);
    const version = '(VI) wrong VRRP version from 10.20.0.12. Received 2 and expect 3';
    expect(findAdvertRejection(keepalivedLog(start, version))).toBe(version);
    // keepalived 2.3.3 accepts these adverts anyway.
    const tolerated = [
      '(VI) expected 2 VIPs but received 1',
      '(VI) ip address associated with VRID 51 not present in advert from 10.20.0.12: 10.20.0.100',
      "(VI) advertisement interval mismatch ours = 100 centi-sec rcv'd=200 centi-sec",
    ];
    expect(findAdvertRejection(keepalivedLog(start, ...tolerated))).toBeUndefined();
  });
  it('finds why an instance is in FAULT state, until it recovers', () => {
    const faulty = '(VI) entering FAULT state (tracked process chk quorum not achieved)';
    const start = 'Starting Keepalived v2.3.3';
    expect(
      findFaultStateMessages(
        keepalivedLog(start, faulty, '(VI) entering FAULT state', '(OTHER) Entering BACKUP STATE'),
      ),
    ).toEqual([faulty]);
    const script = '(VI): entering FAULT state due to script chk';
    expect(findFaultStateMessages(keepalivedLog(start, faulty, script))).toEqual([script]);
    expect(findFaultStateMessages(keepalivedLog(start, faulty, '(VI) Entering BACKUP STATE'))).toEqual([]);
    expect(findFaultStateMessages(keepalivedLog(faulty, start))).toEqual([]);
  });
});

describe('table that differs from the lab', () => {
  it('reports extra and missing entries', () => {
    const parsed = readLab('labs/dr-one-arm/lab.yaml');
    if (!parsed.ok) throw new Error('the lab file is invalid');
    const realServers = [2, 4].map((n) => ({
      address: `192.168.100.${n}`,
      port: 80,
      forward: 'Route',
      weight: 1,
      activeConnections: 0,
      inactiveConnections: 0,
    }));
    const entry = { protocol: 'tcp', address: '192.168.100.254', port: 80, scheduler: 'rr', flags: [], realServers };
    const table: ServiceTable = { services: [entry, { ...entry, port: 81, persistence: 300, realServers: [] }] };
    const recording = buildRecording(parsed.value, { entries: [tableEntry('lb', table)] });
    const checks = buildTableChecks(parsed.value, requireDefined(parsed.value.services[0], 'service'), 0);
    const observeCheck = (id: string) => checks.find((c) => c.id === id)?.evaluate(recording);
    expect(observeCheck('table.services')).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(/; lb has tcp 192\.168\.100\.254:81, which is not in the lab file$/),
    });
    expect(observeCheck('table.servers')).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(
        /; lb has 192\.168\.100\.4:80, which is not in the lab file; lb is missing 192\.168\.100\.3:80$/,
      ),
    });
    expect(observeCheck('table.persistence')).toMatchObject({ verdict: 'passed', actual: 'none on lb' });
  });
  it('accepts one firewall mark for the service but not a second', () => {
    const parsed = readLab('labs/dr-one-arm/lab.yaml');
    if (!parsed.ok) throw new Error('the lab file is invalid');
    const realServers = [2, 3].map((n) => ({
      address: `192.168.100.${n}`,
      port: 0,
      forward: 'Route',
      weight: 1,
      activeConnections: 0,
      inactiveConnections: 0,
    }));
    const marked = { protocol: 'fwm', address: '7', port: 0, scheduler: 'rr', flags: [], realServers };
    const observeCheck = (services: ServiceTable['services']) => {
      const recording = buildRecording(parsed.value, { entries: [tableEntry('lb', { services })] });
      const checks = buildTableChecks(parsed.value, requireDefined(parsed.value.services[0], 'service'), 0);
      return checks.find((c) => c.id === 'table.services')?.evaluate(recording);
    };
    expect(observeCheck([marked])).toMatchObject({
      verdict: 'passed',
      actual: 'tcp 192.168.100.254:80 on lb; fwm 7 on lb covers tcp 192.168.100.254:80',
    });
    expect(observeCheck([marked, { ...marked, address: '9' }])).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(
        /; lb has fwm 9, which is not in the lab file; fwm 7 on lb covers tcp 192\.168\.100\.254:80$/,
      ),
    });
  });
});

describe('captured health checks', () => {
  const realServer = { node: 'rs', address: '10.0.0.2', port: 80, weight: 1 };
  const makeHealthCheck = (probe: HealthProbe, port?: number): HealthCheck => ({
    probe,
    timeoutMs: 1000,
    intervalMs: 1000,
    retry: 1,
    retryDelayMs: 1000,
    inhibit: false,
    ...(port === undefined ? {} : { port }),
  });
  const ip = {
    timeUs: 0,
    segment: 'lan',
    srcMac: '',
    dstMac: '',
    src: '10.0.0.1',
    dst: '10.0.0.2',
    ttl: 64,
    length: 0,
  };
  const tcp = (extra: object): Packet => ({
    ...ip,
    kind: 'tcp',
    srcPort: 1,
    dstPort: 80,
    seq: 0,
    syn: false,
    ack: true,
    rst: false,
    fin: false,
    payload: Buffer.alloc(0),
    ...extra,
  });
  const udp = (payload: Buffer, dstPort = 53): Packet => ({ ...ip, kind: 'udp', srcPort: 1, dstPort, payload });
  const echo = (type: number, family: 4 | 6 = 4): Packet => ({ ...ip, kind: 'icmp', family, type, code: 0 });
  const matchesProbe = (probe: HealthProbe, packet: Packet, port?: number) =>
    getHealthCheckSignature(makeHealthCheck(probe, port))?.matchers.some((matcher) => matcher(packet, realServer));
  const syn = tcp({ syn: true, ack: false });
  const request = (path: string, host: string) =>
    tcp({ payload: Buffer.from(`GET ${path} HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nHost: ${host}\r\n\r\n`) });
  /** An AAAA query for www.lab, as keepalived sends it. */
  const query = Buffer.from('00010100000100000000000003777777036c616200001c0001', 'hex');

  it('expects no particular packets from a script', () =>
    expect(getHealthCheckSignature(makeHealthCheck({ kind: 'misc', script: 'true', dynamic: false }))).toBeUndefined());
  it('matches a TCP or TLS check by a SYN to its port', () => {
    for (const probe of [{ kind: 'tcp' }, { kind: 'ssl', pages: [{ path: '/' }] }] as const) {
      expect(matchesProbe(probe, syn)).toBe(true);
      expect(matchesProbe(probe, syn, 99)).toBe(false);
      expect(matchesProbe(probe, echo(8))).toBe(false);
    }
  });
  it('matches an HTTP check by its path and optional host', () => {
    const probe = { kind: 'http', pages: [{ path: '/healthz', host: 'shop.example.com' }] } as const;
    expect(matchesProbe(probe, syn)).toBe(false);
    expect(matchesProbe(probe, request('/healthz', 'Shop.example.com'))).toBe(true);
    expect(matchesProbe(probe, request('/healthz', 'shop.example.com:80'))).toBe(true);
    expect(matchesProbe(probe, request('/', 'shop.example.com'))).toBe(false);
    expect(matchesProbe(probe, request('/healthz', '10.0.0.2'))).toBe(false);
    expect(matchesProbe({ kind: 'http', pages: [{ path: '/healthz' }] }, request('/healthz', '10.0.0.2'))).toBe(true);
  });
  it('expects a request for each page of an HTTP check', () => {
    const sent = getHealthCheckSignature(
      makeHealthCheck({ kind: 'http', pages: [{ path: '/' }, { path: '/status' }] }),
    );
    expect(sent?.describe([realServer])).toBe('request / and /status from 10.0.0.2:80');
    expect(sent?.matchers.map((matcher) => matcher(request('/status', '10.0.0.2'), realServer))).toEqual([false, true]);
  });
  it.each([
    ['interval 1.00 s', 1000, 1000, { kind: 'tcp' }],
    ['2 × interval 1.00 s', 1000, 1000, { kind: 'http', pages: [{ path: '/' }] }],
    ['4 × interval 1.00 s', 1000, 1000, { kind: 'ssl', pages: [{ path: '/' }, { path: '/a' }, { path: '/b' }] }],
    ['retry delay 3.00 s + interval 1.00 s', 1000, 3000, { kind: 'http', pages: [{ path: '/' }] }],
    ['retry delay 3.00 s + 2 × interval 1.00 s + timeout 1.00 s', 1000, 3000, { kind: 'custom', pages: 2 }],
    ['interval 1.00 s + timeout 1.00 s', 1000, 1000, { kind: 'udp' }],
  ] as const)('re-adds a server after %s', (description, intervalMs, pauseMs, probe) => {
    expect(getServerRecoveryBudget({ ...makeHealthCheck(probe), intervalMs, retryDelayMs: pauseMs }).description).toBe(
      description,
    );
  });
  it('allows for the warm-up before the first check', () => {
    const late = { ...makeHealthCheck({ kind: 'tcp' }), warmupMs: 12_000 };
    expect(maxHealthSettleMs(late) - maxHealthSettleMs(makeHealthCheck({ kind: 'tcp' }))).toBe(11_000);
    expect(maxHealthSettleMs({ ...late, warmupMs: 0 })).toBe(maxHealthSettleMs(makeHealthCheck({ kind: 'tcp' })));
    const timeoutsMs = (extra: string) => {
      const lab = oneServerLab(`alpha: true, health: { tcp: 1s, interval: 1s${extra} }`);
      const web = getService(lab, 'web');
      return [buildHealthTrafficChecks(lab, web)[0]?.waitMs ?? 0, getFirstHealthCheckBudget(web)?.ms ?? 0];
    };
    const withoutWarmup = timeoutsMs('');
    const withWarmup = timeoutsMs(', warmup: 12s');
    expect(withWarmup.map((ms, i) => ms - (withoutWarmup[i] ?? 0))).toEqual([11_000, 11_000]);
  });
  it('matches a DNS check by its question', () => {
    const probe = { kind: 'dns', name: 'www.lab', type: 'AAAA' } as const;
    expect(matchesProbe(probe, udp(query), 53)).toBe(true);
    expect(matchesProbe({ ...probe, name: 'WWW.lab.' }, udp(query), 53)).toBe(true);
    expect(matchesProbe({ ...probe, type: 'A' }, udp(query), 53)).toBe(false);
    expect(matchesProbe({ ...probe, name: 'ftp.lab' }, udp(query), 53)).toBe(false);
    expect(matchesProbe(probe, udp(Buffer.from('ask')), 53)).toBe(false);
    expect(parseDnsQuestion(udp(query.subarray(0, 16)))).toBeUndefined();
    expect(parseDnsQuestion(udp(Buffer.from('000100000001000000000000000002000100', 'hex')))).toBe('. NS');
  });
  it('matches a UDP check by a datagram and a ping check by an echo request', () => {
    expect(matchesProbe({ kind: 'udp' }, udp(Buffer.from('x'), 80))).toBe(true);
    expect(matchesProbe({ kind: 'udp' }, syn)).toBe(false);
    expect(matchesProbe({ kind: 'ping' }, echo(8))).toBe(true);
    expect(matchesProbe({ kind: 'ping' }, echo(128, 6))).toBe(true);
    expect(matchesProbe({ kind: 'ping' }, echo(0))).toBe(false);
    expect(matchesProbe({ kind: 'ping' }, syn)).toBe(false);
  });
});
