import { expect, it } from 'vitest';
import { buildNodeConfig } from '../../../../src/cluster/provision/build-node-config.ts';
import { createUnusedFileError } from '../../../../src/config/import/formats.ts';
import { getDirectors, getNode, getNodeAddresses, listServices } from '../../../../src/core/model/lookup.ts';
import { listNextHops } from '../../../../src/core/model/routing-protocols.ts';
import { explainRoutingRejection } from '../../../../src/deploy/start-failure.ts';
import { readFileText } from '../../../../src/nodes/base/node-config.ts';
import { formatInterface } from '../../../support/host-folders.ts';
import { importFixture } from '../../../support/import-fixtures.ts';

const HEALTHCHECK = 'python3 -m exabgp healthcheck --cmd "curl -sf localhost" --ip 192.0.2.53';

const render = (command = HEALTHCHECK, n = 1) => `process web {
  run ${command}; # a comment; {
  encoder text;
}
template { neighbor tor { local-as 64512; peer-as 64513; hold-time 9; md5-password "hunter2"; } }
neighbor 10.8.0.1 { inherit tor; router-id 10.8.0.1${n}; local-address 10.8.0.1${n}; }
`;

function readNodeFile(files: Record<string, string>): string {
  const { lab } = importFixture(files, { confs: ['exabgp.conf'] });
  return readFileText(buildNodeConfig(lab, getNode(lab, 'lb1')).files['/etc/exabgp/exabgp.conf']);
}

it('peers with ExaBGP, and tries its health check first', () => {
  const { lab } = importFixture({ 'exabgp.conf': render() });
  expect(lab.bgp).toMatchObject([
    { program: 'exabgp', holdTimeMs: 9000, sessions: [{ password: 'hunter2' }, { password: 'hunter2' }] },
  ]);
  expect(listServices(lab).map(({ vip }) => vip)).toEqual(['192.0.2.53']);
  expect(lab.jobs?.[0]).toMatchObject({ name: 'web', script: 'curl -sf localhost' });
  expect(Object.keys(buildNodeConfig(lab, getNode(lab, 'lb1')).programs)).not.toContain('web');
});

it('takes the standby from the metric of the health check', () => {
  const { lab } = importFixture({
    'a/exabgp.conf': render(),
    'b/exabgp.conf': render(`${HEALTHCHECK} --up-metric 200`, 2),
  });
  expect(lab.bgp?.flatMap((domain) => listNextHops(domain))).toEqual(['lb1']);
});

it.each([
  ['/etc/exabgp/watch.sh', 'watch.sh', '#!/bin/sh\necho "announce route 192.0.2.7/32 next-hop self"\n'],
  ['exabgp-healthcheck --config /etc/exabgp/web.ini', 'web.ini', 'command = true\nip = 192.0.2.7\n'],
])('finds the VIP in the file of `run %s`', (command, name, text) => {
  const { lab } = importFixture({ 'exabgp.conf': render(command), [name]: text }, { confs: ['exabgp.conf'] });
  expect(listServices(lab).map(({ vip }) => vip)).toEqual(['192.0.2.7']);
  expect(Object.keys(getNode(lab, 'lb1').files)).toContain(`/etc/exabgp/${name}`);
});

it('finds a script that runs from the root folder', () => {
  const files = { 'exabgp.conf': render('python3 /watch.py'), 'watch.py': 'print("announce route 192.0.2.7/32")\n' };
  const { lab } = importFixture(files, { confs: ['exabgp.conf'] });
  expect(Object.keys(getNode(lab, 'lb1').files)).toContain('/watch.py');
});

it('announces the routes of a script that was not given, and cannot pass', () => {
  const files = { 'exabgp.conf': render('/opt/watch.py 192.0.2.7/32') };
  expect(readNodeFile(files)).toContain('run /usr/local/lib/exabgp-stand-in 192.0.2.7/32;');
  expect(importFixture(files).lab.findings).toMatchObject([{ subject: 'program web', verdict: 'inconclusive' }]);
});

it('converts a file of ExaBGP 3', () => {
  const conf = `group tor {
  local-as 64512; peer-as 64513; router-id 10.8.0.11;
  neighbor 10.8.0.1 { local-address 10.8.0.11; md5 "hunter2"; static { route 192.0.2.7/32 next-hop self; } }
}`;
  expect(readNodeFile({ 'exabgp.conf': conf })).toMatch(
    /^neighbor 10.8.0.1 \{\nlocal-as 64512;.*md5-password hunter2;/s,
  );
});

const renderNeighbour = (option: string) => `neighbor 10.8.0.1 {
  local-as 64512; peer-as 64513; router-id 10.8.0.11; local-address 10.8.0.11;
  ${option}
  static { route 192.0.2.7/32 next-hop self; }
}`;

it('binds the processes of ExaBGP 3 to its neighbours', () => {
  const conf = renderNeighbour('process web { run /opt/watch.py; }');
  expect(readNodeFile({ 'exabgp.conf': conf })).toContain('api {\nprocesses [ process1 ];');
});

it('converts the families of ExaBGP 3', () => {
  const conf = renderNeighbour('family { inet4 unicast unicast; }');
  expect(readNodeFile({ 'exabgp.conf': conf })).toContain('family {\nipv4 unicast;');
});

it.each([
  ['colour blue;', 1, 'correct the file'],
  ['colour blue; md5 hunter2;', 3, 'the syntax of ExaBGP 3'],
])('names the line of "%s" if ExaBGP rejects it', (option, exitCode, hint) => {
  const { lab } = importFixture({ 'exabgp.conf': renderNeighbour(option) });
  const output = 'Thank you for using ExaBGP\nline 6: colour blue ;\n\ninvalid keyword "colour"';
  const log = `init: configurations\n${output}\ninit: ExaBGP rejected exabgp.conf`;
  const failure = explainRoutingRejection(getNode(lab, 'lb1'), log, (text) => text);
  expect(failure?.message).toMatch(
    /^ExaBGP on lb1 rejects .*\n.*exabgp\.conf:3: "colour blue": invalid keyword "colour"$/,
  );
  expect(failure).toMatchObject({ exitCode, hint: expect.stringContaining(hint) });
});

it('leaves a placeholder for a neighbour to ExaBGP, and names it', () => {
  const placeholder = 'neighbor <peer> { local-as 64512; peer-as 64513; }';
  const { lab } = importFixture({ 'exabgp.conf': `${placeholder}\n${renderNeighbour('md5 hunter2;')}` });
  expect(getNodeAddresses(getNode(lab, 'gw'))).toContain('10.8.0.1');
  const log = 'init: configurations\nline 1: neighbor <peer> {\n\ninvalid IP\ninit: ExaBGP rejected exabgp.conf';
  expect(explainRoutingRejection(getNode(lab, 'lb1'), log, (text) => text)).toMatchObject({
    exitCode: 1,
    message: expect.stringContaining('exabgp.conf:1: "neighbor <peer>"'),
    hint: 'replace <peer> and any other placeholders',
  });
});

it('takes an ExaBGP that only feeds BIRD for no director', () => {
  const { lab } = importFixture({
    'exabgp.conf': render().replace('neighbor 10.8.0.1 ', 'neighbor 127.0.0.1 '),
    'bird.conf': `router id 10.8.0.11;
protocol bgp app { local as 64513; neighbor 127.0.0.1 as 64512; ipv4 { import all; }; }
protocol bgp tor { local as 64513; neighbor 10.8.0.1 as 64514; ipv4 { export all; }; }`,
  });
  expect(getDirectors(lab).map(({ routing }) => routing?.program)).toEqual(['bird', 'bird']);
});

it('replaces only the command of a process, whatever its name and comments say', () => {
  const conf = `# We run a check.\n${render('/opt/watch.py 192.0.2.7/32').replace('web', 'dry-run')}`;
  expect(readNodeFile({ 'exabgp.conf': conf })).toMatch(/a check.\nprocess dry-run \{\n {2}run \S+stand-in /);
});

it('cannot pass without a second instance on a host', () => {
  const files = {
    'lb/etc/network/interfaces': formatInterface('eth0', '10.8.0.11/24'),
    'lb/etc/exabgp/exabgp.conf': render(),
    'lb/etc/exabgp/second.conf': render().replace('192.0.2.53', '192.0.2.54'),
  };
  const { lab } = importFixture(files, { confs: ['lb'], hasHostFolders: true });
  expect(lab.findings).toMatchObject([{ subject: expect.stringContaining('second.conf'), verdict: 'inconclusive' }]);
});

it('announces the routes of a missing script on the derived backup too', () => {
  const { lab } = importFixture({ 'exabgp.conf': render('/opt/watch.py 192.0.2.7/32') });
  expect(readFileText(getNode(lab, 'lb2').routing?.file)).toContain('exabgp-stand-in 192.0.2.7/32;');
});

it('gives a script with dnspython a name server in resolv.conf', () => {
  const script = '#!/usr/bin/python3\nimport dns.resolver\nprint("announce route 192.0.2.7/32 next-hop self")\n';
  const files = { 'exabgp.conf': render('/etc/exabgp/watch.py'), 'watch.py': script };
  const { lab } = importFixture(files, { confs: ['exabgp.conf'] });
  expect(getNode(lab, 'lb2').preparation?.join()).toContain('/etc/resolv.conf');
});

it('gives each director its router ID, which is the next hop of IPv4 routes in an IPv6 session', () => {
  const conf = `neighbor 2001:db8:8::1 {
  router-id 10.8.0.11; local-address 2001:db8:8::11; local-as 64512; peer-as 64513;
  family { ipv4 unicast; }
  static { route 192.0.2.7/32 next-hop self; }
}`;
  const { lab } = importFixture({ 'exabgp.conf': conf });
  expect(getDirectors(lab).map(getNodeAddresses)).toEqual([
    expect.arrayContaining(['10.8.0.11']),
    expect.arrayContaining(['10.8.0.12']),
  ]);
});

it('names a Corefile as that of CoreDNS', () =>
  expect(createUnusedFileError('Corefile', '. {\n  whoami\n}\n').message).toContain('CoreDNS'));
