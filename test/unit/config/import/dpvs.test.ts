import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { addsAddressWithDpip } from '../../../../src/core/model/dpvs.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import {
  getDirectors,
  getForwardingMode,
  getNode,
  getNodeAddresses,
  requireDefined,
} from '../../../../src/core/model/lookup.ts';
import { readFileText } from '../../../../src/nodes/base/node-config.ts';
import { getUoaMode } from '../../../../src/programs/dpvs/conf.ts';
import { planDpvsNetwork } from '../../../../src/programs/dpvs/network.ts';
import { detectProgram } from '../../../../src/programs/index.ts';
import { needsTrace } from '../../../../src/programs/ipvs/read-rules.ts';
import { listUntested } from '../../../../src/verify/steps/watch.ts';
import { importFixture, listImportedSteps, readNodeFile, tryImportFixture } from '../../../support/import-fixtures.ts';

const readFixture = (name: string) => readFileSync(`test/fixtures/dpvs/${name}`, 'utf8');
const importDpvsFixture = (name: string) => importFixture({ [name]: readFixture(name) });

describe('importing the files of DPVS', () => {
  it.each(['keepalived.conf', 'snat.conf', 'rules.sh'])('runs %s unchanged on the dpvs driver', (name) => {
    const [director] = getDirectors(importDpvsFixture(name).lab);
    expect(director?.driver).toBe('dpvs');
    expect(atob((director?.keepalived ?? director?.setup)?.base64 ?? '')).toBe(readFixture(name));
  });

  it('expands a LIP range and reads the options of a service', () => {
    const { lab } = importDpvsFixture('keepalived.conf');
    expect(getDirectors(lab)[0]?.lips.map(({ address }) => address)).toEqual(
      [200, 201, 202, 203].map((host) => `10.7.0.${host}`),
    );
    expect(lab.services).toMatchObject([{ mode: 'fnat', synproxy: true, establishedTimeoutMs: 60_000 }]);
  });

  it('reads a match service as an SNAT rule', () =>
    expect(importDpvsFixture('snat.conf').lab).toMatchObject({ services: [], snat: [{ protocols: ['tcp'] }] }));

  it('reads the services and rules of a script with variables and combined options', () =>
    expect(importDpvsFixture('rules.sh').lab).toMatchObject({
      services: [{ mode: 'fnat', proxyProtocol: 'v2' }, { mode: 'dr' }],
      snat: [{ protocols: ['tcp'] }],
    }));
});

describe('a DPVS script', () => {
  const renderService = (port: number) => `PORT=${port}
$ADM -A -t 10.7.0.80:$PORT -s rr -j enable --conn-timeout 9
$ADM -a -t 10.7.0.80:$PORT -r 10.7.0.21:80 -b
$ADM -P -t 10.7.0.80:$PORT -z 10.7.0.200 -F dpdk0`;
  const renderScript = (lines: string) => `#!/bin/bash
ADM=./ipvsadm
dpip addr add 10.7.0.80/24 dev dpdk0
${renderService(80)}
${renderService(81)}
${lines}
`;
  const importScript = (lines: string) => importFixture({ 'rules.sh': renderScript(lines) });

  it.each(['22 23', '{22..23}', '$(seq 22 23)', '$HOSTS'])('leaves a loop over %s to the shell', (values) => {
    const loop = `HOSTS="22 23"\nfor h in ${values}; do ipvsadm -a -t 10.7.0.80:80 -r 10.7.0.$h:80 -b; done`;
    expect(needsTrace(renderScript(''), [])).toBe(false);
    expect(needsTrace(renderScript(loop), [])).toBe(true);
    expect(importScript(loop).warnings.join()).toContain('the value of 10.7.0.$h:80 is not known');
  });

  it.each(['-bw 3', '-bw3', '-b -w 3', '-w 3 -b'])('reads `%s` as Full-NAT with a weight', (options) => {
    const [service] = importScript(`ipvsadm -at 10.7.0.80:80 -r 10.7.0.22:80 ${options}`).lab.services;
    expect(service?.realServers.map((r) => [getForwardingMode(service, r), r.weight])).toEqual([
      ['fnat', 1],
      ['fnat', 3],
    ]);
  });

  it.each([
    ['no route', '', '198.51.100.10', ['default']],
    ['a route to a subnet', 'dpip route add 172.21.0.0/24 via 10.7.0.254 dev dpdk0', '198.51.100.10', ['default']],
    [
      'a route that misses the allowed client',
      'dpip route add 10.0.0.0/8 via 10.7.0.254 dev dpdk0; ipvsadm -Ot 10.7.0.80:80 -2 172.20.0.10',
      '172.20.0.10',
      [],
    ],
    ['a deny list', 'ipvsadm -Ut 10.7.0.80:80 -k 198.51.100.10', '203.0.113.10', ['default']],
  ])('with %s gets a matching client and routes', (_, line, client, routes) => {
    const { lab } = importScript(line);
    expect(getNodeAddresses(getNode(lab, 'client'))).toEqual([client]);
    expect(getNode(lab, 'lb1').routes.map(({ to }) => to)).toEqual(routes);
  });

  it.each([
    ['# net.sh has run dpip addr add', true],
    ['true;# dpip addr add', true],
    ['echo "step #1"; dpip addr add 10.7.0.81/24 dev dpdk0', false],
    ["# don't add the VIP\necho 'step #1'; dpip addr add 10.7.0.81/24 dev dpdk0", false],
  ])('with %j gets addresses from the lab: %s', (code, expected) => expect(addsAddressWithDpip(code)).toBe(!expected));

  it('keeps synproxy but not the timeout when it edits a service', () => {
    const [service] = importScript('ipvsadm -E -t 10.7.0.80:80 -s wrr').lab.services;
    expect([service?.scheduler, service?.synproxy, service?.establishedTimeoutMs]).toEqual(['wrr', true, undefined]);
  });

  it.each([
    ['ipvsadm -E -t 10.7.0.80:81 --dest-check tcp', 'not tcp'],
    ['ipvsadm -E -t 10.7.0.80:81 --proxy-protocol v2-insecure', 'not v2-insecure'],
    ['ipvsadm -U -t 10.7.0.80:81 -k ipset:other', 'ipset other'],
    ['dpip ipset add bad 10.7.0.70/32 nomatch; ipvsadm -U -t 10.7.0.80:81 -k ipset:bad', 'ipset bad'],
  ])('with `%s` has that service reported as untested', (line, reason) => {
    const { lab, warnings } = importScript(line);
    expect(lab.services.map(({ port }) => port)).toEqual([80]);
    expect(warnings).toContainEqual(expect.stringContaining(reason));
  });
});

describe('SNAT in a keepalived.conf', () => {
  it('is tested on the backup', () =>
    expect(listImportedSteps(importDpvsFixture('snat-pair.conf')).join(', ')).toContain(
      'lb1: svc stop keepalived, master lb2, snat, lb1: svc start keepalived',
    ));

  const fixed = readFixture('snat-fixed.conf');
  const toPeer = (conf: string, n: number) => conf.replace('120', `${120 - n}`).replace('113.7', `113.${7 + n}`);
  const [second, third] = [toPeer(fixed, 1), toPeer(fixed, 2)];
  const narrow = (conf: string) => conf.replace('-10.7.0.31', '-10.7.0.16');
  const noPreempt = (conf: string) => conf.replace('state MASTER', 'nopreempt');
  const addOuterInstance = (conf: string) =>
    conf
      .replace(/virtual_server.*/s, '')
      .replace('inside', 'outside')
      .replace('51', '52')
      .replaceAll('dpdk0', 'dpdk1')
      .replace('10.7.0.1', '203.0.113.1') + noPreempt(conf);

  // Each step is shown as the director that has become master, or as the last byte of the tested SNAT address.
  it.each([
    ['equal peers', [fixed, second], '7 lb2 8 lb1'],
    ['the backup listed first', [second, fixed], '7 lb1 8 lb2'],
    ['a derived backup', [fixed], '7 lb2 8 lb1'],
    ['a backup with fewer hosts', [fixed, narrow(second)], '7 lb2 7 8 lb1'],
    ['a backup with another protocol', [fixed, second.replace('TCP', 'UDP')], '7 8 lb2 7 8 lb1'],
    [
      'a backup with another outgoing port',
      [fixed, second.replace('dpdk1', 'dpdk2').replace('113', '114')],
      '7 8 lb2 7 8 lb1',
    ],
    ['a backup with an incoming port', [fixed, second.replace('oif', 'iif dpdk0\n oif')], '7 lb2 7 8 lb1'],
    ['a master without the rule', [fixed.replace(/virtual_server.*/s, ''), second], '8 lb2 8 lb1'],
    ['a range of one host', [narrow(fixed), narrow(second)], '7 lb2 8 lb1'],
    ['no preemption', [noPreempt(fixed), noPreempt(second)], 'lb1 7 lb2 8'],
    ['no preemption of the gateway alone', [fixed, second].map(addOuterInstance), 'lb1 7 lb2 8 lb1'],
    ['three directors', [fixed, second, third], '7 lb2 8 lb3 9 lb1'],
  ])('with a fixed address on each director is tested on all of them: %s', (_, confs, expected) => {
    const { lab } = importFixture(Object.fromEntries(confs.map((conf, i) => [`${i}.conf`, conf])));
    const steps = lab.scenario.flatMap((step) => {
      if (step.kind === 'snat') return lab.snat.find(({ name }) => name === step.rule)?.to.at(-1);
      return step.kind === 'check' && step.expect.kind === 'master' ? step.expect.nodes : [];
    });
    expect(steps.join(' ')).toBe(expected);
  });

  it.each([
    ['203.0.113.8', []],
    ['203.0.131.8', [expect.stringContaining("203.0.131.8 is not on the subnet of lb1's 203.0.113.7")]],
  ])('warns if the address %s of the backup is on another subnet', (address, expected) =>
    expect(importFixture({ 'a.conf': fixed, 'b.conf': second.replace('203.0.113.8', address) }).warnings).toEqual(
      expected,
    ),
  );

  it('gives the hooks of a derived backup its own address', () => {
    const hook = 'quorum_up "dpip addr add 203.0.113.7/24 dev dpdk1 sapool; logger 203.0.113.70"';
    const imported = importFixture({ 'a.conf': fixed.replace('oif', `${hook}\n oif`) });
    expect(imported.lab.snat.map(({ to }) => to)).toContain('203.0.113.8');
    expect(readNodeFile(imported, 'lb2')).toContain(hook.replace('.7/', '.8/'));
  });

  it('puts the inside on the outgoing port if its gateway is there', () => {
    const { lab } = importFixture({ 'a.conf': fixed.replace('dpdk1', 'dpdk0') });
    expect(lab.segments).toHaveLength(1);
  });

  it('is tested even if the first file lacks it', () => {
    const master = readFixture('snat-pair.conf');
    const backup = master.replaceAll('120', '100').replace(/virtual_server.*/s, '');
    expect(importFixture({ 'a.conf': backup, 'b.conf': master }).lab.snat).toHaveLength(1);
  });

  it('keeps the timing of its health check, which alpha waits for', () => {
    const text = readFixture('snat.conf')
      .replace('oif', 'alpha\n    $&')
      .replace('weight 4', 'MISC_CHECK {\n misc_path /usr/bin/true\n }');
    const { lab, warnings } = importFixture({ 'snat.conf': readFixture('snat.conf').replace('TCP', 'UDP') + text });
    expect([lab.snat, warnings]).toMatchObject([[{ alpha: true, health: { intervalMs: 60_000 } }], []]);
  });
});

describe('a keepalived.conf of DPVS', () => {
  const conf = readFixture('keepalived.conf');

  it('is rejected if a deny group has a subnet, which DPVS reads as one address', () =>
    expect(tryImportFixture({ 'keepalived.conf': conf.replace('198.51.100.66', '198.51.100.64/28') })).toContain(
      'matches only 198.51.100.64;',
    ));

  it('is rejected if the backup has the same LIP', () => {
    const backup = conf.replace('priority 120', 'priority 100').replace('200-203', '203-206');
    expect(tryImportFixture({ 'a.conf': conf, 'b.conf': backup })).toMatch(/10\.7\.0\.203 is also a LIP of .*a\.conf/);
  });

  it('is accepted if the backup only shares a LIP group that no service uses', () => {
    const master = `${conf}local_address_group spare {\n 10.7.0.250 dpdk0\n}\n`;
    const backup = master
      .replace('priority 120', 'priority 100')
      .replace('200-203', '204-207')
      .replaceAll('bindto 10.7.0.1', 'bindto 10.7.0.2');
    expect(importFixture({ 'a.conf': master, 'b.conf': backup }).lab.services).toHaveLength(1);
  });

  it('keeps a TCP service with hash_target, which DPVS ignores there', () => {
    const text = conf.replace('syn_proxy', 'hash_target qid');
    expect(importFixture({ 'keepalived.conf': text }).lab.services).toHaveLength(1);
  });

  it.each([
    ['198.51.100.66', 'ipset:attackers', 'ipset:attackers'],
    ['protocol TCP', 'protocol UDP\nlb_algo conhash\nhash_target qid', 'QUIC'],
    ['protocol TCP', 'protocol UDP\nquic', 'QUIC'],
  ])('has its service reported as untested if %s becomes %j', (before, after, reason) => {
    const { lab, warnings } = importFixture({ 'keepalived.conf': conf.replace(before, after) });
    expect([lab.services, warnings]).toEqual([[], expect.arrayContaining([expect.stringContaining(reason)])]);
  });

  it('is read as keepalived reads it where a value has no effect', () => {
    const text = conf.replace('syn_proxy', '$& off').replace('establish_timeout 60', 'establish_timeout 0');
    const { lab, warnings } = importFixture({ 'keepalived.conf': text });
    expect(lab.services).toMatchObject([{ synproxy: true, establishedTimeoutMs: 1000 }]);
    expect(warnings.join('\n')).toMatch(/this line turns it on.*raises this timeout to 1 s/s);
  });

  it('is rejected if a service refers to an undefined deny group', () => {
    const text = readFixture('keepalived.conf').replace('daddr_group_name unwanted', 'daddr_group_name unwantd');
    expect(tryImportFixture({ 'keepalived.conf': text })).toMatch(/no deny_address_group "unwantd".*"unwanted"/);
  });

  it.each([
    ['dpip addr add 10.7.0.88/32 dev dpdk0', false],
    ['ip addr add 10.7.0.80/32 dev lo', true],
  ])('with quorum_up "%s" gets its VIP from the lab: %s', (hook, expected) => {
    const text = readFixture('keepalived.conf')
      .replace(/^vrrp_instance[\s\S]*?^}/m, '')
      .replace('syn_proxy', `quorum_up "${hook}"`);
    const { lab } = importFixture({ 'keepalived.conf': text });
    const { addresses } = planDpvsNetwork(lab, getNode(lab, 'lb1'));
    expect(addresses.some(({ address }) => address === '10.7.0.80/32')).toBe(expected);
  });
});

describe('a dpvs.conf', () => {
  const IPO = 'global_defs {\n  log_level WARNING\n}\nipvs_defs {\n  udp {\n    uoa_mode ipo\n  }\n}\n';
  const RULES = 'ipvsadm -A -t 10.7.0.80:80 -s rr\nipvsadm -a -t 10.7.0.80:80 -r 10.7.0.21:80 -g\n';
  const keepalived = readFixture('keepalived.conf');

  it.each([
    [IPO, 'dpvs.conf'],
    ['global_defs {\n  <init> kni on\n}\n', 'dpvs.conf'],
    ['global_defs {\n  router_id a\n}\n', 'keepalived.conf'],
    [`global_defs {\n  log_level INFO\n}\n${keepalived}`, 'keepalived.conf'],
  ])('is distinguished from a keepalived.conf: %#', (text, name) => expect(detectProgram(text)?.fileName).toBe(name));

  it('belongs to the director and its derived backup', () => {
    const { lab, roles } = importFixture({ 'dpvs.conf': IPO, 'keepalived.conf': keepalived });
    expect(roles[0]).toBe('dpvs.conf: DPVS on lb1 and lb2');
    expect(getDirectors(lab).map(getUoaMode)).toEqual(['ipo', 'ipo']);
  });

  it('belongs to the closest director', () => {
    const backup = keepalived
      .replace('200-203', '210-213')
      .replace('120', '100')
      .replaceAll('10.7.0.1\n', '10.7.0.2\n');
    const { roles } = importFixture({
      'a/keepalived.conf': keepalived,
      'b/keepalived.conf': backup,
      'b/dpvs.conf': IPO,
      'a/dpvs.conf': IPO.replace('ipo', 'opp'),
    });
    expect(roles.slice(2)).toEqual(['b/dpvs.conf: DPVS on lb2', 'a/dpvs.conf: DPVS on lb1']);
  });

  it('shows that plain rules are for DPVS', () => {
    const { lab } = importFixture({ rules: RULES, 'dpvs.conf': IPO });
    expect(getDirectors(lab)).toMatchObject([{ driver: 'dpvs', dpvsConf: { path: './dpvs.conf' } }]);
  });

  it('has no role alone', () => expect(tryImportFixture({ 'dpvs.conf': IPO })).toContain('it is for DPVS'));
});

describe('a script for a real DPVS machine', () => {
  const importScript = (start: string, folder: string) =>
    importFixture({
      'start.sh': `#!/bin/bash
${start}
${folder}/dpip addr add 10.7.0.80/24 dev dpdk0
${folder}/ipvsadm -A -t 10.7.0.80:80 -s rr
${folder}/ipvsadm -a -t 10.7.0.80:80 -r 10.7.0.21:80 -g
`,
    });

  it.each([
    ['', './bin', '/bin'],
    ['BIN=/srv/lb', '$BIN', '/srv/lb'],
    ['cd /srv/lb || exit', '.', '/srv/lb'],
    ['cd "$(dirname "$0")"', './bin', '/usr/local/lib/lab/bin'],
  ])('finds its tools after `%s` in %s', (start, folder, expected) =>
    expect(getNode(importScript(start, folder).lab, 'lb1').preparation).toEqual(
      ['dpip', 'ipvsadm'].map((name) => expect.stringContaining(`ln -sf /usr/local/sbin/${name} ${expected}/${name};`)),
    ),
  );

  it('skips and lists only what prepares the machine and starts DPVS', () => {
    const skipped = [
      'echo 512 > /proc/sys/vm/nr_hugepages',
      'modprobe vfio-pci',
      'ip link set eth0 down',
      'dpdk-devbind.py -b vfio-pci 0000:03:00.0',
      'nohup ./dpvs -- -l 0-2 &',
      'sleep 90',
    ];
    const kept = ['sleep 1', 'modprobe ipip', './dpvs --version && echo found'];
    const { lab, warnings } = importScript([...skipped, ...kept].join('\n'), '.');
    const lines = readFileText(getNode(lab, 'lb1').setup).split('\n');
    expect(lines.slice(1, 10)).toEqual([...skipped.map(() => ':'), ...kept]);
    expect(warnings.filter((text) => text.endsWith("the lab's own start of DPVS"))).toHaveLength(skipped.length);
  });
});

describe('what a failover of DPVS leaves untested', () => {
  const list = (lab: Lab) => listUntested(lab, requireDefined(lab.scenario.at(-1), 'step'));
  const importPair = (ports: string) =>
    importFixture(
      { 'keepalived.conf': readFixture('keepalived.conf') },
      { edit: (yaml) => yaml.replaceAll('    kind: director', `    kind: director\n    ports: ${ports}`) },
    ).lab;

  it('is the reaction to a cut link, only on virtio', () => {
    expect(list(importPair('af_packet'))).toEqual([]);
    expect(list(importPair('virtio'))).toEqual([expect.stringMatching(/^how lb1 reacts to a cut link, and its grat/)]);
  });

  it('is the SNAT traffic', () => {
    const { snat } = importDpvsFixture('snat.conf').lab;
    expect(list({ ...importPair('af_packet'), snat })).toEqual([expect.stringMatching(/^SNAT traffic during a fault/)]);
  });
});
