/** Tests the evidence for a contract: keepalived log messages and captured health checks. */
import { describe, expect, it } from 'vitest';
import { Testbed } from '../../src/checks/bed.ts';
import { healthTrafficChecks, returning, settleBudget } from '../../src/checks/health.ts';
import { questionIn, sentBy } from '../../src/checks/health-packets.ts';
import { tableChecks } from '../../src/checks/table.ts';
import {
  changesTable,
  faultyInstances,
  refusedAdvert,
  removalWords,
  slowScriptWords,
  startWords,
} from '../../src/drivers/keepalived-words.ts';
import type { ServiceTable } from '../../src/drivers/service-table.ts';
import { readLab } from '../../src/lab/read.ts';
import type { HealthCheck, HealthProbe } from '../../src/model/health.ts';
import { found, serviceOf } from '../../src/model/lookup.ts';
import type { Service } from '../../src/model/service.ts';
import type { Packet } from '../../src/net/packet.ts';
import { lostWords } from '../../src/nodes/frr-words.ts';
import { firstCheck } from '../../src/scenario/budget.ts';
import { oneServerLab } from './lab.ts';

/** Builds a keepalived 2.3.3 log, interleaved with output from another program. */
const log = (...lines: readonly string[]) =>
  lines.map((line) => `keepalived: Sun Nov 29 17:53:36 2026: ${line}\r\n`).join('nginx: started\r\n');

describe('keepalived startup log', () => {
  it('ignores harmless messages', () =>
    expect(
      startWords(
        log(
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
          // keepalived 2.0 never logs the end of startup and may log this at any time.
          'Track script chk is already running, expect idle - skipping run',
          'Activating healthchecker for service [10.20.0.2]:tcp:80 for VS [10.20.0.100]:tcp:80',
          'Startup complete',
        ),
      ),
    ).toEqual({ complaints: [], started: true }));
  it.each([
    "(./keepalived.conf: Line 14) Unknown keyword 'real_sever'",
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
    expect(startWords(log('Starting Keepalived v2.3.3', complaint, complaint, 'Startup complete'))).toEqual({
      complaints: [complaint],
      started: true,
    }),
  );
  it('considers only messages logged during the latest startup', () => {
    const [old, late] = ["(Line 1) Unknown keyword 'old'", 'received advert - ignoring'];
    expect(
      startWords(
        log(
          'Starting Keepalived v2.3.3',
          old,
          'Startup complete',
          'Starting Keepalived v2.3.3',
          'Startup complete',
          late,
        ),
      ),
    ).toEqual({ complaints: [], started: true });
    expect(
      startWords(log('Starting Keepalived v2.3.3', 'Startup complete', 'Starting Keepalived v2.3.3', old)),
    ).toEqual({
      complaints: [old],
      started: false,
    });
  });
});

describe('disruptions in logs', () => {
  const removed = 'Removing service [10.20.0.2]:udp:514 from VS [10.21.0.100]:udp:514';
  const lines = log(removed, 'Adding service [10.20.0.2]:udp:514 to VS [10.21.0.100]:udp:514').split('\r\n');

  it('finds the real server that a health check removed', () => {
    expect(removalWords(lines, ['10.20.0.2'])).toBe(removed);
    expect(removalWords(lines, ['10.20.0.3', '10.21.0.100'])).toBeUndefined();
  });
  it('finds a check script timeout, unless a later run finished in time', () => {
    const service = { vip: '10.0.0.100', protocol: 'tcp', port: 80 } as Service;
    const said = (end: string, port = 80) =>
      `Misc check for [[10.0.0.2]:tcp:80 VS [10.0.0.100]:tcp:${port}] by [/lab/scripts/check.rs1.sh] ${end}.`;
    const words = (...lines: string[]) => slowScriptWords(log(...lines).split('\r\n'), service);
    const slow = said('timed out after 1 retry');
    expect(words(said('succeeded'), slow, said('succeeded', 81))).toBe(slow);
    expect(words(slow, said('succeeded'))).toBeUndefined();
    expect(words(slow, said('failed after 1 retry (exited with status 7)'))).toBeUndefined();
  });
  it("finds why a director rejects its peer's adverts", () => {
    const refused = '(VI) received an invalid passwd from 10.20.0.12!';
    const start = 'Starting Keepalived v2.3.3';
    expect(refusedAdvert(log(start, refused, '(VI) Entering MASTER STATE'))).toBe(refused);
    expect(refusedAdvert(log(refused, start, '(VI) received lower priority (80) advert from 10.20.0.12'))).toBe(
      undefined,
    );
    const version = '(VI) wrong VRRP version from 10.20.0.12. Received 2 and expect 3';
    expect(refusedAdvert(log(start, version))).toBe(version);
    // keepalived 2.3.3 accepts these adverts anyway.
    const taken = [
      '(VI) expected 2 VIPs but received 1',
      '(VI) ip address associated with VRID 51 not present in advert from 10.20.0.12: 10.20.0.100',
      "(VI) advertisement interval mismatch ours = 100 centi-sec rcv'd=200 centi-sec",
    ];
    expect(refusedAdvert(log(start, ...taken))).toBeUndefined();
  });
  it('finds why an instance is in FAULT state, until it recovers', () => {
    const faulty = '(VI) entering FAULT state (tracked process chk quorum not achieved)';
    const start = 'Starting Keepalived v2.3.3';
    expect(faultyInstances(log(start, faulty, '(VI) entering FAULT state', '(OTHER) Entering BACKUP STATE'))).toEqual([
      faulty,
    ]);
    const script = '(VI): entering FAULT state due to script chk';
    expect(faultyInstances(log(start, faulty, script))).toEqual([script]);
    expect(faultyInstances(log(start, faulty, '(VI) Entering BACKUP STATE'))).toEqual([]);
    expect(faultyInstances(log(faulty, start))).toEqual([]);
  });
  it('detects table changes by keepalived', () => {
    const lines = log(removed, 'Startup complete').split('\n').slice(0, 2);
    expect(lines.map((line) => changesTable(line))).toEqual([true, false]);
    expect(changesTable(`nginx: ${removed}`)).toBe(false);
  });
  it('finds the neighbor that a router lost', () => {
    const bgp = 'bgpd: 2026/12/19 23:11:10 BGP: [PXVXG] %ADJCHANGE: neighbor fd00::b(lb1) in vrf default';
    const ospf =
      'ospfd: 2026/12/19 23:13:04 OSPF: [Y05P2] AdjChg: Nbr 10.1.0.11, NbrIP 10.1.0.11 (default) on eth0:10.1.0.12:';
    expect(lostWords([`${bgp} Up`, `${ospf} Loading -> Full (LoadingDone)`])).toBeUndefined();
    expect(lostWords([`${bgp} Down BGP Notification send`])).toMatch(/^%ADJCHANGE: neighbor .* Down$/);
    expect(lostWords([`${ospf} Full -> Deleted (InactivityTimer)`])).toMatch(/^AdjChg: Nbr .* -> Deleted$/);
  });
  it('returns only lines after a given time', async () => {
    const stamped = ['26.983638305', '28.062118332'].map((s, i) => `2026-12-19T22:26:${s}Z ${i}: said\r\n`);
    const bed = { containerOf: () => 'id', engine: { logs: async () => stamped }, logOf: Testbed.prototype.logOf };
    const since = Date.parse('2026-12-19T22:26:27Z') * 1000;
    expect(await Testbed.prototype.linesSince.call(bed as unknown as Testbed, 'lb', since)).toEqual(['1: said']);
  });
});

const shared: Testbed['shared'] = (_what, look) => look();

describe('table that differs from the lab', () => {
  it('reports extra and missing entries', async () => {
    const made = readLab('labs/dr-one-arm/lab.yaml');
    if (!made.ok) throw new Error('the lab file is invalid');
    const reals = [2, 4].map((n) => ({
      ...{ address: `192.168.100.${n}`, port: 80, forward: 'Route', weight: 1, activeConnections: 0 },
      inactiveConnections: 0,
    }));
    const entry = { protocol: 'tcp', address: '192.168.100.254', port: 80, scheduler: 'rr', flags: [], reals };
    const table: ServiceTable = { services: [entry, { ...entry, port: 81, persistence: 300, reals: [] }] };
    const bed = { table: async () => table, shared } as unknown as Testbed;
    const looks = tableChecks(made.value, found(made.value.services[0], 'service'), 0);
    const seen = async (id: string) => looks.find((c) => c.id === id)?.look(bed);
    expect(await seen('table.services')).toMatchObject({
      ok: false,
      seen: expect.stringMatching(/; lb has tcp 192\.168\.100\.254:81, which the lab does not have$/),
    });
    expect(await seen('table.servers')).toMatchObject({
      ok: false,
      seen: expect.stringMatching(
        /; lb has 192\.168\.100\.4:80, which the lab does not have; lb lacks 192\.168\.100\.3:80$/,
      ),
    });
    expect(await seen('table.persistence')).toMatchObject({ ok: true, seen: 'none on lb' });
  });
  it('accepts one firewall mark for the service but not a second', async () => {
    const made = readLab('labs/dr-one-arm/lab.yaml');
    if (!made.ok) throw new Error('the lab file is invalid');
    const reals = [2, 3].map((n) => ({
      ...{ address: `192.168.100.${n}`, port: 0, forward: 'Route', weight: 1, activeConnections: 0 },
      inactiveConnections: 0,
    }));
    const marked = { protocol: 'fwm', address: '7', port: 0, scheduler: 'rr', flags: [], reals };
    const seen = async (services: ServiceTable['services']) => {
      const bed = { table: async () => ({ services }), shared } as unknown as Testbed;
      const looks = tableChecks(made.value, found(made.value.services[0], 'service'), 0);
      return looks.find((c) => c.id === 'table.services')?.look(bed);
    };
    expect(await seen([marked])).toMatchObject({
      ok: true,
      seen: 'tcp 192.168.100.254:80 on lb; fwm 7 of lb takes tcp 192.168.100.254:80',
    });
    expect(await seen([marked, { ...marked, address: '9' }])).toMatchObject({
      ok: false,
      seen: expect.stringMatching(
        /; lb has fwm 9, which the lab does not have; fwm 7 of lb takes tcp 192\.168\.100\.254:80$/,
      ),
    });
  });
});

describe('captured health checks', () => {
  const real = { node: 'rs', address: '10.0.0.2', port: 80, weight: 1 };
  const check = (probe: HealthProbe, port?: number): HealthCheck => ({
    ...{ probe, timeout: 1000, every: 1000, retry: 1, pause: 1000, inhibit: false },
    ...(port === undefined ? {} : { port }),
  });
  const ip = { at: 0, segment: 'lan', srcMac: '', dstMac: '', src: '10.0.0.1', dst: '10.0.0.2', ttl: 64, length: 0 };
  const tcp = (more: object): Packet => ({
    ...{ ...ip, kind: 'tcp', srcPort: 1, dstPort: 80, seq: 0, syn: false, ack: true, rst: false, fin: false },
    ...{ payload: Buffer.alloc(0), ...more },
  });
  const udp = (payload: Buffer, dstPort = 53): Packet => ({ ...ip, kind: 'udp', srcPort: 1, dstPort, payload });
  const echo = (type: number, family: 4 | 6 = 4): Packet => ({ ...ip, kind: 'icmp', family, type, code: 0 });
  const asks = (probe: HealthProbe, p: Packet, port?: number) =>
    sentBy(check(probe, port))?.asks.some((ask) => ask(p, real));
  const syn = tcp({ syn: true, ack: false });
  const request = (path: string, host: string) =>
    tcp({ payload: Buffer.from(`GET ${path} HTTP/1.0\r\nUser-Agent: KeepAliveClient\r\nHost: ${host}\r\n\r\n`) });
  /** An AAAA query for www.lab, as keepalived sends it. */
  const query = Buffer.from('00010100000100000000000003777777036c616200001c0001', 'hex');

  it('expects no particular packets from a script', () =>
    expect(sentBy(check({ kind: 'misc', script: 'true', dynamic: false }))).toBeUndefined());
  it('matches a TCP or TLS check by a SYN to its port', () => {
    for (const probe of [{ kind: 'tcp' }, { kind: 'ssl', pages: [{ path: '/' }] }] as const) {
      expect(asks(probe, syn)).toBe(true);
      expect(asks(probe, syn, 99)).toBe(false);
      expect(asks(probe, echo(8))).toBe(false);
    }
  });
  it('matches an HTTP check by its path and optional host', () => {
    const probe = { kind: 'http', pages: [{ path: '/healthz', host: 'shop.example.com' }] } as const;
    expect(asks(probe, syn)).toBe(false);
    expect(asks(probe, request('/healthz', 'Shop.example.com'))).toBe(true);
    expect(asks(probe, request('/healthz', 'shop.example.com:80'))).toBe(true);
    expect(asks(probe, request('/', 'shop.example.com'))).toBe(false);
    expect(asks(probe, request('/healthz', '10.0.0.2'))).toBe(false);
    expect(asks({ kind: 'http', pages: [{ path: '/healthz' }] }, request('/healthz', '10.0.0.2'))).toBe(true);
  });
  it('expects a request for each page of an HTTP check', () => {
    const sent = sentBy(check({ kind: 'http', pages: [{ path: '/' }, { path: '/status' }] }));
    expect(sent?.words([real])).toBe('request / and /status from 10.0.0.2:80');
    expect(sent?.asks.map((ask) => ask(request('/status', '10.0.0.2'), real))).toEqual([false, true]);
  });
  it.each([
    ['every 1.00 s', 1000, 1000, { kind: 'tcp' }],
    ['2 × every 1.00 s', 1000, 1000, { kind: 'http', pages: [{ path: '/' }] }],
    ['4 × every 1.00 s', 1000, 1000, { kind: 'ssl', pages: [{ path: '/' }, { path: '/a' }, { path: '/b' }] }],
    ['pause 3.00 s + every 1.00 s', 1000, 3000, { kind: 'http', pages: [{ path: '/' }] }],
    ['pause 3.00 s + 2 × every 1.00 s', 1000, 3000, { kind: 'custom', pages: 2 }],
  ] as const)('re-adds a server after %s', (words, every, pause, probe) => {
    expect(returning({ ...check(probe), every, pause }).words).toBe(words);
  });
  it('allows for the warm-up before the first check', () => {
    const late = { ...check({ kind: 'tcp' }), warmup: 12_000 };
    expect(settleBudget(late) - settleBudget(check({ kind: 'tcp' }))).toBe(11_000);
    expect(settleBudget({ ...late, warmup: 0 })).toBe(settleBudget(check({ kind: 'tcp' })));
    const within = (more: string) => {
      const lab = oneServerLab(`alpha: true, health: { tcp: 1s, interval: 1s${more} }`);
      const web = serviceOf(lab, 'web');
      return [healthTrafficChecks(lab, web)[0]?.within ?? 0, firstCheck(web)?.ms ?? 0];
    };
    const [soon, late12] = [within(''), within(', warmup: 12s')];
    expect(late12.map((ms, i) => ms - (soon[i] ?? 0))).toEqual([11_000, 11_000]);
  });
  it('matches a DNS check by its question', () => {
    const probe = { kind: 'dns', name: 'www.lab', type: 'AAAA' } as const;
    expect(asks(probe, udp(query), 53)).toBe(true);
    expect(asks({ ...probe, name: 'WWW.lab.' }, udp(query), 53)).toBe(true);
    expect(asks({ ...probe, type: 'A' }, udp(query), 53)).toBe(false);
    expect(asks({ ...probe, name: 'ftp.lab' }, udp(query), 53)).toBe(false);
    expect(asks(probe, udp(Buffer.from('ask')), 53)).toBe(false);
    expect(questionIn(udp(query.subarray(0, 16)))).toBeUndefined();
    expect(questionIn(udp(Buffer.from('000100000001000000000000000002000100', 'hex')))).toBe('. NS');
  });
  it('matches a UDP check by a datagram and a ping check by an echo request', () => {
    expect(asks({ kind: 'udp' }, udp(Buffer.from('x'), 80))).toBe(true);
    expect(asks({ kind: 'udp' }, syn)).toBe(false);
    expect(asks({ kind: 'ping' }, echo(8))).toBe(true);
    expect(asks({ kind: 'ping' }, echo(128, 6))).toBe(true);
    expect(asks({ kind: 'ping' }, echo(0))).toBe(false);
    expect(asks({ kind: 'ping' }, syn)).toBe(false);
  });
});
