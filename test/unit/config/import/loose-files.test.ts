import { tmpdir } from 'node:os';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { getDirectors, getNode } from '../../../../src/core/model/lookup.ts';
import { DR_HOSTS } from '../../../support/host-folders.ts';
import {
  type ImportedFixture,
  importFixture,
  readNodeFile,
  tryImportFixture,
} from '../../../support/import-fixtures.ts';

const SETTINGS = 'global_defs {\nrouter_id a\n}\n';

const renderInstance = (priority: number) =>
  `vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\npriority ${priority}\nvirtual_ipaddress {\n10.0.0.100/24\n}\n}\n`;

const renderService = ({ port = 80, servers = ['10.0.0.21', '10.0.0.22'], body = '' } = {}) =>
  `virtual_server 10.0.0.100 ${port} {\nlb_kind DR\nprotocol TCP\n${servers.map((server) => `real_server ${server} ${port} {\n${body}\n}\n`).join('')}}\n`;

const SPLIT_PAIR = {
  'm.conf': renderInstance(100),
  'b.conf': renderInstance(90),
  'lvs.conf': renderService(),
  'global.conf': SETTINGS,
};

const listSubjects = ({ lab }: ImportedFixture) => lab.findings?.map(({ subject }) => subject) ?? [];

describe('a file with only global settings beside two directors', () => {
  it('belongs to both if they have none', () => {
    const { roles } = importFixture({
      'm.conf': renderInstance(100),
      'b.conf': renderInstance(90),
      'g.conf': SETTINGS,
    });
    expect(roles).toContain('g.conf: keepalived on lb1 and lb2');
  });

  it('is otherwise left out, and the test cannot pass', () => {
    const directors = { 'm.conf': SETTINGS + renderInstance(100), 'b.conf': SETTINGS + renderInstance(90) };
    const fixture = importFixture({ ...directors, 'g.conf': SETTINGS });
    expect(getDirectors(fixture.lab)).toHaveLength(2);
    expect(listSubjects(fixture)).toEqual([expect.stringMatching(/^file .*g\.conf$/)]);
  });
});

describe('the files of one director that do not include each other', () => {
  it('run in one keepalived, and cannot pass', () => {
    const fixture = importFixture({
      'vs/web.conf': renderService(),
      'vs/mail.conf': renderService({ port: 25 }),
      'vrrp.conf': renderInstance(100),
      'keepalived.conf': SETTINGS,
    });
    expect(fixture.roles.filter((role) => role.endsWith(': keepalived on lb1 and lb2'))).toHaveLength(4);
    expect(fixture.lab.services).toHaveLength(2);
    expect(readNodeFile(fixture, 'lb1')).toContain(`${SETTINGS}\ninclude /etc/keepalived/appended-1.part\n`);
    expect(readNodeFile(fixture, 'lb1', '/etc/keepalived/appended-1.part')).toBe(renderInstance(100));
    expect(readNodeFile(fixture, 'lb2')).toContain('virtual_server 10.0.0.100 25');
    expect(listSubjects(fixture)).toHaveLength(3);
  });

  it('are compared by their statements, also below the working directory', () => {
    const cwd = vi.spyOn(process, 'cwd').mockReturnValue(tmpdir());
    onTestFinished(() => cwd.mockRestore());
    expect(importFixture(SPLIT_PAIR).warnings.join()).not.toContain('differs from');
  });

  it('are appended to a shared main file for each director', () => {
    const fixture = importFixture(SPLIT_PAIR, { edit: (yaml) => yaml.replace(/(m\.conf), \S*lvs\.conf/, '$1') });
    expect(readNodeFile(fixture, 'lb1')).not.toContain('appended-2.part');
    expect(readNodeFile(fixture, 'lb2')).toContain('appended-2.part');
  });

  it.each([
    [['m.conf', 'b.conf', 'lvs.conf'], ['lvs.conf: keepalived on lb1 and lb2']],
    [
      ['m.conf', 'b.conf', 'lvs1.conf', 'lvs2.conf'],
      ['lvs1.conf: keepalived on lb1', 'lvs2.conf: keepalived on lb2'],
    ],
    [
      ['m/vrrp.conf', 'b/vrrp.conf', 'b/lvs.conf', 'm/lvs.conf'],
      ['b/lvs.conf: keepalived on lb2', 'm/lvs.conf: keepalived on lb1'],
    ],
  ])('go to the closest director, or else in order: %j', (names, roles) => {
    const files = names.map((name, i) => [name, i < 2 ? renderInstance(100 - i) : renderService()]);
    expect(importFixture(Object.fromEntries(files)).roles.slice(2)).toEqual(roles);
  });
});

it('makes no director of a server whose keepalived.conf configures nothing', () => {
  const plain = Object.entries(DR_HOSTS).flatMap(([path, text = '']) =>
    path.startsWith('web2') ? [] : [[path, text]],
  );
  const files = { ...Object.fromEntries(plain), 'web1/etc/keepalived/keepalived.conf': SETTINGS };
  const fixture = importFixture(files, { confs: ['lb1', 'lb2', 'web1'], hasHostFolders: true });
  expect(getDirectors(fixture.lab).map(({ name }) => name)).toEqual(['lb1', 'lb2']);
  expect(getNode(fixture.lab, 'web1').keepalived).toBeUndefined();
  expect(listSubjects(fixture)).toEqual(['keepalived web1']);
});

it('marks the address of a single director that is its own server as a guess', () => {
  const files = { 'k.conf': renderService({ servers: ['127.0.0.1', '10.0.0.22'] }) };
  const fixture = importFixture(files, { edit: (yaml) => yaml.replace('lan: 10.0.0.254', 'lan: 10.0.0.5') });
  expect(fixture.guesses.join()).toContain("lb1's address on lan is unknown");
  expect(JSON.stringify(fixture.lab.services)).toContain('"10.0.0.5"');
});

describe('a connect_ip outside the service', () => {
  const renderConf = (target: string) =>
    renderInstance(100) + renderService({ body: `TCP_CHECK {\nconnect_ip ${target}\n}` });

  it("is removed from the lab's copy, which cannot pass", () => {
    const fixture = importFixture({ 'a.conf': renderConf('10.0.9.21'), 'b.conf': renderConf('10.0.9.22') });
    expect(fixture.lab.services).toMatchObject([{ port: 80 }]);
    for (const director of ['lb1', 'lb2']) expect(readNodeFile(fixture, director)).not.toContain('connect_ip');
    expect(fixture.lab.findings).toMatchObject([{ subject: 'connect_ip', verdict: 'inconclusive' }]);
    expect(fixture.lab.findings?.[0]?.actual).toMatch(/connects to 10\.0\.9\.21, .* likewise for 10\.0\.9\.22;/);
  });

  it('is not called wrong if a mark takes the check to the VIP of each server', () => {
    const { lab } = importFixture({ 'k.conf': renderConf('10.0.0.100\nfwmark 7') });
    expect(lab.findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringContaining('fwmark 7') }]);
    expect(lab.findings?.[0]?.actual).not.toContain('correct the address');
    const scopes = lab.inventedParts?.map(({ mayFail }) => mayFail);
    expect(scopes).toContainEqual({ service: 'tcp80', checks: ['health.result'] });
  });

  it('keeps the service from being tested if it is in a variable', () => {
    const fixture = importFixture({ 'k.conf': `$TARGET=10.0.9.21\n${renderConf('$TARGET')}` });
    expect(listSubjects(fixture)).toEqual(['tcp 10.0.0.100:80']);
  });
});

it.each([
  ['ldirectord.cf', 'virtual=10.0.0.100:80\n\treal=rs2:80 gate\n\treal=rs1:80 gate\n\tchecktype=connect\n'],
  ['lvs.rules', '-A -t 10.0.0.100:80 -s rr\n-a -t 10.0.0.100:80 -r rs2:80 -g\n-a -t 10.0.0.100:80 -r rs1 -g\n'],
])('gives an address to each real server that %s only names', (name, text) => {
  const fixture = importFixture({ [name]: text });
  expect(fixture.lab.services[0]?.realServers).toMatchObject([{ address: '10.0.0.254' }, { address: '10.0.0.253' }]);
  expect(getNode(fixture.lab, 'rs1').hostnames).toEqual(['rs2']);
  expect(fixture.guesses.join()).toContain('rs2 is next to the directors');
  expect(listSubjects(fixture)).toEqual([]);
});

it.each([
  ['node1 IPaddr::10.0.0.100/24/eth0 ldirectord::ldirectord.cf\n', 'this is a file of Heartbeat'],
  ['#!/bin/sh\n# chkconfig: - 21 79\ndaemon keepalived -D\n', 'this is an init script'],
  [`#!/bin/sh\ncat > keepalived.conf <<EOF\n${renderInstance(90)}EOF\n`, 'this script writes a keepalived.conf'],
  ['apt install frr\nvtysh <<END\nconfigure\nrouter bgp 65001\nEND\n', 'this script writes a configuration of FRR'],
  ['#!/bin/sh\necho "\nrouter id 10.0.0.1;\n" > bird.conf\n', 'this script writes a configuration of BIRD'],
  ['- hosts: all\n  tasks:\n    - shell: ipvsadm -A -t {{ vip }}:80\n', 'this is an Ansible playbook'],
])('says what a script is that the lab does not run: %j', (script, message) => {
  const fixture = importFixture({ 'k.conf': renderInstance(100) + renderService(), 'x.sh': script });
  expect(fixture.warnings.join()).toContain(message);
});

describe('a pasted script of ipvsadm commands', () => {
  const script = '#!/bin/sh\nipvsadm -A -t 10.0.0.100:80 -s rr\nipvsadm -a -t 10.0.0.100:80 -r 10.0.0.21 -g\n';

  it('is rejected if an option has a typographic dash', () =>
    expect(tryImportFixture({ 'lvs.sh': script.replace('-s', '\u2013s') })).toMatch(/^lvs\.sh:2.*typographic dash/));

  it('cannot pass with CRLF', () =>
    expect(importFixture({ 'lvs.sh': script.replaceAll('\n', '\r\n') }).lab.findings).toMatchObject([
      { verdict: 'inconclusive', actual: expect.stringContaining('CRLF') },
    ]));
});
