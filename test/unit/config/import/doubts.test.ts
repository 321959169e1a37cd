// The lab makes up for what these files lack, or cannot see it. It tests everything, and must not pass.

import { describe, expect, it } from 'vitest';
import { withObservedScripts } from '../../../../src/config/read.ts';
import { listAnnouncedAddresses } from '../../../../src/verify/analysis/directors.ts';
import { importFixture, traceScriptsAs } from '../../../support/import-fixtures.ts';
import { renderInstance } from '../../../support/keepalived-configs.ts';
import { buildRecording, logEntry } from '../../../support/recording.ts';

type Files = Readonly<Record<string, string>>;

const listDoubts = (files: Files) => importFixture(files).lab.findings?.map(({ subject }) => subject);
const renderBgp = (lines = 'network 192.0.2.53/32') =>
  `router bgp 64512\n neighbor 10.8.0.1 remote-as 64513\n ${lines}\n`;

describe('what a routing daemon announces', () => {
  it.each([
    [renderBgp('network 192.0.2.0/24'), ['route 192.0.2.0/24']],
    [`${renderBgp('network 192.0.2.0/24')}ip route 192.0.2.0/24 blackhole`, []],
    [`interface lo\n ip address 192.0.2.35/32\n${renderBgp()}`, ['address 192.0.2.53']],
    [`interface lo\n ip address 192.0.2.53/32\n${renderBgp()}`, []],
    [`interface lo\n ip address 10.255.0.1/32\n${renderBgp('bgp router-id 10.255.0.1\nnetwork 192.0.2.53/32')}`, []],
    [renderBgp(), []],
  ])('must not depend on a route or an address that its file should have (%#)', (text, subjects) => {
    expect(listDoubts({ 'frr.conf': text })).toEqual(subjects);
  });

  it('may depend on a route that the lab file accepts', () => {
    const edit = (yaml: string) => `${yaml}\nuntested: [route 192.0.2.0/24]\n`;
    const { lab } = importFixture({ 'frr.conf': renderBgp('network 192.0.2.0/24') }, { edit });
    expect(lab.findings).toEqual([]);
  });

  it.each([
    [64602, 'none', ['neighbour 10.2.0.1']],
    [64602, 'all', []],
    [64512, 'none', []],
  ])('must reach a second neighbour in AS %i, with `export %s`', (as, exported, subjects) => {
    const text = `router id 10.255.0.1;
protocol static { ipv4; route 192.0.2.53/32 blackhole; }
protocol bgp { local as 64512; neighbor 10.1.0.1 as 64601; ipv4 { export all; }; }
protocol bgp { local as 64512; neighbor 10.2.0.1 as ${as}; ipv4 { export ${exported}; }; }`;
    expect(listDoubts({ 'a/bird.conf': text, 'b/bird.conf': text.replace('0.1;', '0.2;') })).toEqual(subjects);
  });
});

describe('a routing file that the lab changes', () => {
  const oldList = 'ip as-path access-list own permit ^$\n';

  it.each([
    ['bgpd.conf', renderBgp(), ['frr version']],
    ['bgpd.conf', `log file /var/log/quagga/bgpd.log\n${renderBgp()}`, ['frr version']],
    ['quagga/bgpd.conf', renderBgp() + oldList, []],
    ['bgpd.conf', `${renderBgp()} no bgp ebgp-requires-policy\n`, []],
    ['frr.conf', `frr version 8.4\n${renderBgp()}${oldList}`, ['frr version']],
    ['frr.conf', `frr version 8.4\nagentx\n${renderBgp()}`, []],
  ])('passes only if its directors need the change: %s (%#)', (name, text, subjects) => {
    expect(listDoubts({ [name]: text })).toEqual(subjects);
  });

  it.each(['ospf6d.conf', 'frr/ospf6d.conf', 'frr.conf'])('names a statement that it moves in %s', (name) => {
    const text =
      'interface lo\n ipv6 address fd53::1/128\nrouter ospf6\n redistribute connected\n interface eth0 area 0.0.0.0\n';
    const { lab } = importFixture({ [name]: text });
    expect(lab.ospf).toHaveLength(1);
    expect(lab.findings?.map(({ actual }) => actual)).toEqual([
      expect.stringMatching(
        /:5: .* refuse `interface eth0 area 0.0.0.0`.* `ipv6 ospf6 area 0.0.0.0` under `interface eth0`/,
      ),
    ]);
  });

  it('is an invented part', () => {
    const { lab } = importFixture({ 'quagga/bgpd.conf': renderBgp() + oldList });
    const files = lab.inventedParts?.filter(({ kind }) => kind === 'file').map(({ description }) => description);
    expect(files).toEqual([expect.stringMatching(/bgpd\.conf, by a copy .* with changes at lines 1 and 4$/)]);
  });
});

it.each([
  ['/etc/haproxy/ca.pem', { 'ca.pem': '-----BEGIN CERTIFICATE-----\n' }, ['authority ca.pem']],
  ['/etc/haproxy/ca.pem', {}, ['authority ca.pem']],
  ['@system-ca', {}, ['authority ca-certificates.crt']],
])("cannot confirm the authority %s, because it trusts the lab's (%#)", (path, given, subjects) => {
  const proxy = `listen web\n bind :80\n server a 10.7.0.21:443 ssl verify required ca-file ${path}\n`;
  const { lab } = importFixture({ 'haproxy.cfg': proxy, ...given }, { confs: ['haproxy.cfg'] });
  expect(lab.findings?.map(({ subject }) => subject)).toEqual(subjects);
});

describe('an address that no advert lists', () => {
  const renderExcluded = (priority: number, address: string) =>
    renderInstance(priority, `virtual_ipaddress_excluded {\n ${address}/24\n }`);

  it.each([
    [renderInstance(150), ['address 10.40.0.101']],
    [renderExcluded(150, '10.40.0.101'), []],
  ])('must not be only on the backup (%#)', (master, subjects) => {
    expect(listDoubts({ 'a.conf': master, 'b.conf': renderExcluded(100, '10.40.0.101') })).toEqual(subjects);
  });

  it("is read from the master's log, since keepalived last read its files", () => {
    const { lab } = importFixture({ 'a.conf': renderInstance(150) });
    const lines = lab.vrrp.flatMap(({ name }) => [
      `(${name}) Sending/queueing gratuitous ARPs on eth0 for 10.40.0.7`,
      'Reloading ...',
      `(${name}) Sending/queueing gratuitous ARPs on eth0 for 10.40.0.8`,
      `(${name}) Sending/queueing Unsolicited Neighbour Adverts on eth0 for fd00::8`,
      '(OTHER) Sending/queueing gratuitous ARPs on eth0 for 10.40.0.9',
    ]);
    const recording = buildRecording(lab, { entries: lines.map((line) => logEntry('lb1', `keepalived: ${line}`)) });
    expect(lab.vrrp.flatMap((vrrp) => listAnnouncedAddresses(recording, vrrp, 'lb1'))).toEqual([
      '10.40.0.8',
      'fd00::8',
    ]);
  });
});

it.each([
  [{ kind: 'certificate', path: '/etc/ssl/certs/ca-certificates.crt' }, ['authority ca-certificates.crt']],
  [{ kind: 'certificate', path: '/etc/app/client.crt' }, []],
  [{ kind: 'program', path: '/usr/bin/mysql' }, ['mysql client']],
  [{ kind: 'program', path: 'mysqladmin' }, ['mysql client']],
  [{ kind: 'program', path: 'dig' }, []],
] as const)(
  'cannot confirm a script whose stand-in accepts anything, unless the lab file says so: %o',
  (standIn, subjects) => {
    const tracker = 'vrrp_script alive {\n script "/usr/bin/test -e /run/up"\n}\n';
    const files = { 'k.conf': tracker + renderInstance(100, 'track_script {\n alive\n}') };
    const listOpen = (accepted: readonly string[]) => {
      const { folder, lab: imported } = importFixture(files, {
        edit: (yaml) => `${yaml}\nuntested: ${JSON.stringify(accepted)}\n`,
      });
      const lab = { ...imported, origin: { file: `${folder}/lab.yaml`, allowOutside: false, overrides: {} } };
      const observation = { traces: traceScriptsAs(lab), standIns: [standIn], dependencies: [], findings: [] };
      const observed = withObservedScripts(lab, observation);
      expect(observed.scenario).toHaveLength(lab.scenario.length);
      return observed.findings?.filter(({ verdict, isFatal }) => verdict === 'inconclusive' && !isFatal);
    };
    expect(listOpen(['firewall'])?.map(({ subject }) => subject)).toEqual(subjects);
    expect(listOpen(['firewall', ...subjects])).toEqual([]);
  },
);

it('stops a server of every listener with settings of its own, and names those for which there is no time', () => {
  const renderListener = (i: number) =>
    `listen l${i}\n bind :${8000 + i}\n retries ${i}\n server a 10.7.0.${20 + i}:80 check\n server b 10.7.0.${60 + i}:80 check\n`;
  const importListeners = (length: number) =>
    importFixture({ 'haproxy.cfg': Array.from({ length }, (_, i) => renderListener(i)).join('') }).lab;
  const lab = importListeners(7);
  const stopped = lab.scenario.flatMap((s) =>
    s.kind === 'fault' && s.hazard === 'closed port' ? s.faults[0].node : [],
  );
  const counts = lab.blackBoxServices?.map(({ backends = [] }) => backends.filter((n) => stopped.includes(n)).length);
  expect(counts).toEqual([1, 1, 1, 1, 1, 1, 1]);
  expect(importListeners(20).caveats?.untested).toContainEqual(expect.stringContaining('too many backends'));
});

it.each([
  [['a.crt'], true],
  [['a.crt', 'a.key'], false],
])("replaces a host's certificate if its key was not given (%j)", (names, isReplaced) => {
  const tls = 'listen 443 ssl; ssl_certificate /etc/ssl/a.crt; ssl_certificate_key /etc/ssl/a.key;';
  const { lab } = importFixture(
    {
      'h1/etc/nginx/nginx.conf': `events {} http { server { ${tls} location / { proxy_pass http://10.7.0.21; } } }`,
      'h1/etc/network/interfaces': 'auto eth0\niface eth0 inet static\n  address 10.7.0.2/24\n',
      ...Object.fromEntries(names.map((name) => [`h1/etc/ssl/${name}`, '-----BEGIN CERTIFICATE-----\n'])),
    },
    { confs: ['h1'], hasHostFolders: true },
  );
  expect(JSON.stringify(lab.nodes).includes('rm -f /etc/ssl/a.crt')).toBe(isReplaced);
});
