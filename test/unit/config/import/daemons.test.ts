import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { classifyCommands } from '../../../../src/cluster/script-effects.ts';
import { withDaemonObservations, withJobObservations } from '../../../../src/config/read.ts';
import type { DaemonObservation, JobObservation } from '../../../../src/core/model/daemons.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { getNode, listServices } from '../../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../../src/core/model/step.ts';
import { addRepair, listErrors } from '../../../../src/verify/daemons/start.ts';
import { parseLookups } from '../../../../src/verify/proxies/start.ts';
import type { Files } from '../../../support/host-folders.ts';
import { importFixture, readNodeFile } from '../../../support/import-fixtures.ts';
import {
  buildAnycastHosts,
  HEALTH_CHECK,
  renderBirdConf,
  UNBOUND_CONF,
  WATCH_LOOP,
} from '../../../support/name-server-hosts.ts';

const NO_REPAIRS = { files: {}, rejectedLines: [] };
const BIRD_FILES = { 'a/bird.conf': renderBirdConf('10.0.0.11'), 'b/bird.conf': renderBirdConf('10.0.0.12') };

function importHosts(changes?: Files, edit = (yaml: string) => yaml) {
  const entries = Object.entries(buildAnycastHosts(changes)).flatMap(([path, text]) => (text ? [[path, text]] : []));
  const fixture = importFixture(Object.fromEntries(entries), { confs: ['ns1', 'ns2'], hasHostFolders: true, edit });
  const origin = { file: join(fixture.folder, 'lab.yaml'), allowOutside: false, overrides: {} };
  return { ...fixture, lab: { ...fixture.lab, origin } };
}

function listPrograms(lab: Lab, node = 'ns1'): readonly string[] {
  return getNode(lab, node).programs?.map(({ name }) => name) ?? [];
}

function describeFindings({ findings = [] }: Lab): string {
  return findings.map(({ verdict, subject, actual }) => `${verdict} ${subject}: ${actual}`).join('\n');
}

function observe(lab: Lab, outcome: Partial<DaemonObservation>): Lab {
  const nothing = { repairs: NO_REPAIRS, listeners: [], endpoints: [] };
  return withDaemonObservations(
    lab,
    lab.daemons?.map(({ node, name }) => ({ ...nothing, node, name, ...outcome })) ?? [],
  );
}

describe("a daemon in a host's folder", () => {
  it('runs, and serves the VIP', () => {
    const { lab, roles } = importHosts();
    expect(getNode(lab, 'ns1').packages).toContain('unbound');
    expect(listServices(lab).map(({ app, protocol }) => `${app} ${protocol}`)).toEqual(['dns udp', 'dns tcp']);
    expect(roles[0]).toBe('ns1: ns1, a director with BIRD and Unbound');
    expect(describeFindings(lab)).toBe('');
  });

  it.each([
    ['', false, false],
    ['tls-cert-bundle: "/etc/ssl/certs/ca-certificates.crt"', true, false],
    ['tls-cert-bundle: /etc/pki/tls/certs/ca-bundle.crt', true, true],
  ])("gets the system's authorities if it names them: %j", (line, isInstalled, isLinked) => {
    const { lab } = importHosts({ 'etc/unbound/unbound.conf': `${UNBOUND_CONF}\nserver:\n  ${line}\n` });
    const { packages, preparation } = getNode(lab, 'ns1');
    expect(packages?.includes('ca-certificates')).toBe(isInstalled);
    expect(preparation?.some((command) => command.includes('ca-bundle.crt'))).toBe(isLinked);
  });

  it('is left out if it does not start, and the rest cannot pass', () => {
    const lab = observe(importHosts().lab, { error: 'syntax error' });
    expect(listPrograms(lab)).not.toContain('unbound');
    expect(listServices(lab).map(({ port }) => port)).toEqual([80]);
    expect(describeFindings(lab)).toMatch(/^inconclusive program unbound: .*does not start on ns1 \(syntax error\)/);
  });

  it('cannot pass with an empty file for one that was not given', () => {
    const lab = observe(importHosts().lab, { repairs: { ...NO_REPAIRS, files: { '/etc/unbound/local': 'empty' } } });
    expect(describeFindings(lab)).toMatch(/inconclusive file local: .*which was not given/);
  });

  it('can pass without the hints for the root servers', () => {
    const repairs = { ...NO_REPAIRS, files: { '/var/lib/unbound/root.hints': 'root-hints' as const } };
    expect(describeFindings(observe(importHosts().lab, { repairs }))).not.toContain('root.hints');
  });

  it('is left out if the lab file has it as untested', () => {
    const { lab } = importHosts({}, (yaml) => `${yaml}\nuntested: [program unbound]\n`);
    expect(lab.daemons).toBeUndefined();
    expect(describeFindings(lab)).toBe('');
  });

  it.each([
    ['etc/systemd/system/unbound.service.d/vip.conf', '[Service]\nExecStopPost=/usr/sbin/birdc disable anycast\n'],
    ['etc/anycast-healthchecker.conf', '[daemon]\n'],
    ['etc/systemd/system/anycastd.service', '[Service]\nExecStart=/opt/anycastd run\n[Install]\nWantedBy=a.target\n'],
  ])('cannot pass if the lab does not apply %s', (path, text) => {
    expect(describeFindings(importHosts({ [path]: text }).lab)).toContain(`inconclusive file ns1:/${path}`);
  });
});

describe('the loose files of a daemon', () => {
  it('go to the nearest director, with the files that they name', () => {
    const conf = (name: string) =>
      `options { directory "/var/cache/bind"; };\nzone "${name}" { type primary; file "db.lab"; };\n`;
    const fixture = importFixture({
      ...BIRD_FILES,
      'a/named.conf': conf('a'),
      'b/named.conf': conf('b'),
      'db.lab': '$TTL 60\n',
    });
    expect(readNodeFile(fixture, 'lb2', '/etc/bind/named.conf')).toBe(conf('b'));
    expect(readNodeFile(fixture, 'lb2', '/var/cache/bind/db.lab')).toBe('$TTL 60\n');
    expect(describeFindings(fixture.lab)).toBe('');
  });

  it('are not used beside a virtual server on its port', () => {
    const service = 'virtual_server 10.0.0.100 53 {\nlb_kind DR\nprotocol UDP\nreal_server 10.0.0.21 53 {\n}\n}\n';
    const { lab } = importFixture({ 'keepalived.conf': service, 'unbound.conf': UNBOUND_CONF });
    expect(lab.daemons).toBeUndefined();
    expect(describeFindings(lab)).toMatch(/inconclusive file \S*unbound.conf/);
  });
});

describe('a health check', () => {
  const renderTimer = (interval: string): Files => ({
    'etc/systemd/system/watch.timer': `[Timer]\nOnUnitActiveSec=${interval}\n`,
    'etc/systemd/system/watch.service': '[Service]\nType=oneshot\nExecStart=/usr/sbin/birdc enable anycast\n',
  });

  it.each([
    ['anycast-check', HEALTH_CHECK],
    ['watch', renderTimer('5s')],
    ['dns-1', { 'etc/cron.d/dns': '* * * * * root pidof unbound || /etc/init.d/bird stop\n' }],
    ['watch', { 'usr/local/bin/watch.sh': WATCH_LOOP }],
  ])('runs as %s', (name, files) => {
    const { lab } = importHosts(files);
    expect(listPrograms(lab)).toContain(name);
    expect(describeFindings(lab)).toBe('');
  });

  it.each([
    ['vtysh -c no neighbor UP shutdown', false],
    ['vtysh -c neighbor UP shutdown', true],
    ['/etc/init.d/bird stop', true],
  ])('withdraws with `%s`: %s', (command, withdraws) => expect(classifyCommands([command]).withdraws).toBe(withdraws));

  it.each([
    [HEALTH_CHECK, undefined],
    [renderTimer('30s'), 90_000],
  ])('gets more time if it is slow (%#)', (files, recoveryMs) => {
    expect(listServices(importHosts(files).lab)[0]?.unknownTimers?.recoveryMs).toBe(recoveryMs);
  });

  it('runs from a loose script', () => {
    const { lab } = importFixture({ ...BIRD_FILES, 'watch.sh': WATCH_LOOP });
    expect(listPrograms(lab, 'lb2')).toContain('watch');
    expect(describeFindings(lab)).toBe('');
  });

  it('does not run if the folder shows that only other units are enabled', () => {
    const files = { ...HEALTH_CHECK, 'etc/systemd/system/multi-user.target.wants/ssh.service': '[Unit]\n' };
    expect(importHosts(files).lab.jobs).toBeUndefined();
  });

  it('cannot pass if it runs too rarely to be tested', () => {
    expect(describeFindings(importHosts(renderTimer('5min')).lab)).toMatch(
      /^inconclusive program watch: .*less than once/,
    );
  });

  it('cannot pass with a setting that the lab does not apply', () => {
    const unit = '[Service]\nUser=bird\nExecStart=/usr/local/bin/check\n[Install]\nWantedBy=multi-user.target\n';
    const { lab } = importHosts({ ...HEALTH_CHECK, 'etc/systemd/system/anycast-check.service': unit });
    expect(describeFindings(lab)).toMatch(/^inconclusive unit anycast-check: .*User=bird/);
  });

  describe('that probes a stand-in', () => {
    const listFaults = (files: Files) => {
      const standIns = [{ kind: 'port', port: 8053 } as const];
      const observe = (node: string) => ({ node, name: 'anycast-check', standIns, probedPrograms: ['port-8053'] });
      const lab = withJobObservations(importHosts(files).lab, ['ns1', 'ns2'].map(observe));
      const steps = lab.scenario.filter((step) => step.kind === 'fault' && step.hazard === 'killed port-8053');
      return steps.map((step) => [listStepFaults(step).map(({ text }) => text), 'gaps' in step]);
    };

    it('must withdraw the VIP when that fails with the server of the clients', () => {
      const [first] = listFaults({ ...HEALTH_CHECK, 'etc/unbound/unbound.conf': undefined });
      expect(first).toEqual([['disable:ns1/nginx', 'disable:ns1/port-8053'], false]);
    });

    it('is tested with the faults of a daemon instead, if there is one', () =>
      expect(listFaults(HEALTH_CHECK)).toEqual([]));

    const WITHOUT_DAEMON = { ...HEALTH_CHECK, 'etc/unbound/unbound.conf': undefined };
    const probePorts = (...ports: number[]) => ({
      standIns: ports.map((port) => ({ kind: 'port', port }) as const),
      probedPrograms: ports.map((port) => `port-${port}`),
    });

    it.each<[string, Files, Pick<JobObservation, 'standIns'>, RegExp]>([
      ['is the only one', WITHOUT_DAEMON, probePorts(8053), /^$/],
      ['fails with another', WITHOUT_DAEMON, probePorts(8053, 8054), /^inconclusive withdrawal .*only together/],
      ['is beside a daemon', HEALTH_CHECK, probePorts(8053), /^inconclusive withdrawal .*never fails/],
      [
        'is on another host',
        HEALTH_CHECK,
        { standIns: [{ kind: 'port', port: 8053, address: '10.0.0.1' }] },
        /^inconclusive withdrawal .*at 10\.0\.0\.1/,
      ],
    ])('can pass only if that fails alone: it %s', (_, files, probes, findings) => {
      const observations = ['ns1', 'ns2'].map((node) => ({ node, name: 'anycast-check', ...probes }));
      expect(describeFindings(withJobObservations(importHosts(files).lab, observations))).toMatch(findings);
    });

    it('is named as not tested by a scenario of your own that does not fail it', () => {
      const edit = (yaml: string) => `${yaml}\nscenario: [{ fault: 'kill:ns1' }]\n`;
      const observations = ['ns1', 'ns2'].map((node) => ({ node, name: 'anycast-check', ...probePorts(8053) }));
      const lab = withJobObservations(importHosts(WITHOUT_DAEMON, edit).lab, observations);
      expect(describeFindings(lab)).toBe('');
      expect(lab.caveats?.untested?.join()).toContain('what a health check does when its program fails');
    });
  });

  it('is left out on all directors if it fails on one', () => {
    const name = 'anycast-check';
    const lab = withJobObservations(importHosts(HEALTH_CHECK).lab, [
      { node: 'ns1', name, standIns: [] },
      { node: 'ns2', name, standIns: [], error: 'the lab lacks drill' },
    ]);
    expect(listPrograms(lab)).not.toContain(name);
    expect(describeFindings(lab)).toMatch(/^inconclusive program anycast-check: .*lacks drill/);
  });
});

describe('the repair of a daemon that exits', () => {
  const { lab } = importHosts();
  const repair = (output: string) => addRepair(NO_REPAIRS, listErrors(output), parseLookups(''), getNode(lab, 'ns1'));

  it('removes a line with an unknown option', () => {
    const path = '/etc/unbound/unbound.conf';
    expect(repair(`${path}:4: error: unknown keyword 'x'`)?.rejectedLines).toMatchObject([{ path, line: 4 }]);
  });

  it('removes the lines that reserve too many descriptors, once', () => {
    const node = getNode(importHosts({ 'etc/unbound/unbound.conf': 'server:\n  incoming-num-tcp: 9000\n' }).lab, 'ns1');
    const errors = ['fatal error: too much tcp. not enough fds.'];
    const repairs = addRepair(NO_REPAIRS, errors, parseLookups(''), node);
    expect(repairs?.rejectedLines).toMatchObject([{ line: 2, exceedsLimit: true }]);
    expect(addRepair(repairs ?? NO_REPAIRS, errors, parseLookups(''), node)).toBeUndefined();
  });

  it.each([
    ['tls a { key-file "/run/secrets/site"; };', '/run/secrets/site', 'pem'],
    ['tls-service-key: /srv/site', '/srv/site', 'pem'],
    ['addTLSLocal("0.0.0.0", "/srv/a", "/srv/b")', '/srv/b', 'pem'],
    ['auto-trust-anchor-file: "anchor.key"', '/etc/unbound/anchor.key', 'trust-anchor'],
    ['', '/var/lib/unbound/root.key', 'trust-anchor'],
    ['root-hints: /srv/roots', '/srv/roots', 'root-hints'],
    ['zone "." IN {\n type hint;\n file "named.ca";', '/var/named/named.ca', 'root-hints'],
    ['include "/etc/rndc.key";', '/etc/rndc.key', 'rndc-key'],
    ['include "/etc/bind/transfer.key";', '/etc/bind/transfer.key', 'empty'],
  ])('fills the file of `%s` as that directive expects', (text, path, kind) => {
    const node = getNode(importHosts({ 'etc/unbound/unbound.conf': `server:\n${text}\n` }).lab, 'ns1');
    const lookups = { files: [path], folders: [], names: [] };
    expect(addRepair(NO_REPAIRS, [`cannot open ${path}`], lookups, node)?.files).toEqual({ [path]: kind });
  });

  it('replaces a given certificate that does not match the stand-in for its key', () => {
    const files = {
      'etc/unbound/unbound.conf': 'server:\n  tls-service-pem: /etc/unbound/site.pem\n',
      'etc/unbound/site.pem': '-----BEGIN CERTIFICATE-----\n',
    };
    const node = getNode(importHosts(files).lab, 'ns1');
    const errors = ['error: x509 certificate routines::key values mismatch'];
    const repairs = { ...NO_REPAIRS, files: { '/srv/site.key': 'pem' as const } };
    expect(addRepair(repairs, errors, parseLookups(''), node)?.files['/etc/unbound/site.pem']).toBe('pem');
    expect(addRepair(NO_REPAIRS, errors, parseLookups(''), node)).toBeUndefined();
  });

  it('creates a missing folder at the top of the file system', () => {
    const lookups = parseLookups('7 openat(AT_FDCWD, "/data/leases", O_RDWR|O_CREAT, 0666) = -1 ENOENT');
    const errors = ['cannot open or create lease file /data/leases: No such file or directory'];
    expect(addRepair(NO_REPAIRS, errors, lookups, getNode(lab, 'ns1'))?.files).toEqual({ '/data': 'folder' });
  });

  it('allows an address that the node lacks', () => {
    expect(repair("error: can't bind socket: Cannot assign requested address")?.bindError).toContain('bind socket');
  });

  it('does not exist for another error', () => expect(repair('fatal error: out of memory')).toBeUndefined());
});

it.each([
  ['10.9.9.9', true],
  ['10.9.9.8', false],
])("lets a loose daemon bind %s only if that is its director's router ID", (address, isLocal) => {
  const { lab } = importFixture({
    'bird.conf': renderBirdConf('10.0.0.11').replace(/router id [\d.]+/, 'router id 10.9.9.9'),
    'unbound.conf': `${UNBOUND_CONF}\nserver:\n  interface: ${address}\n`,
  });
  for (const name of ['lb1', 'lb2'])
    expect(JSON.stringify(getNode(lab, name)).includes('ip route replace local')).toBe(isLocal);
});

describe('a host with NixOS', () => {
  it("links the programs of a check to Debian's", () => {
    const script = WATCH_LOOP.replace('/bin/sh', '/nix/store/a1-bash/bin/bash');
    const { lab } = importHosts({ ...HEALTH_CHECK, 'usr/local/bin/check': script });
    expect(getNode(lab, 'ns1').preparation?.join()).toContain('"$(command -v bash)" /nix/store/a1-bash/bin/bash');
  });

  it('names a link with two ends that its file selects by a pattern', () => {
    const files = {
      'ns1/etc/bird/bird.conf': renderBirdConf('10.0.0.0'),
      'ns1/etc/systemd/network/lan.network': '[Match]\nName=ens*\n[Network]\nAddress=10.0.0.0/31\nGateway=10.0.0.1\n',
    };
    const { lab } = importFixture(files, { confs: ['ns1'], hasHostFolders: true });
    expect(describeFindings(lab)).not.toContain('ens*');
  });
});

it('enables a protocol in place of a check that does not run', () => {
  const conf = renderBirdConf('10.0.0.11').replace('anycast { ', 'anycast { disabled; ');
  const files = { ...HEALTH_CHECK, 'etc/bird/bird.conf': conf.replace('local 10.0.0.11', 'local') };
  const listEnabled = (untested: string) =>
    getNode(importHosts(files, (yaml) => yaml + untested).lab, 'ns1').routing?.enabledProtocols;
  expect(listEnabled('')).toBeUndefined();
  expect(listEnabled('untested: [program anycast-check]\n')).toEqual(['anycast']);
});
