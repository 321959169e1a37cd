import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { buildJsonSchema } from '../../../src/config/schema/lab.ts';
import { renderLabFileReference } from '../../../src/config/schema/reference.ts';
import { LINT_RULE_IDS } from '../../../src/core/model/keywords.ts';
import { collectLabErrors as diagnostics } from '../../support/lab-fixtures.ts';

/** A valid lab, minus the steps that depend on expected-output files next to it. */
const VALID_LAB = readFileSync('labs/fnat-keepalived/lab.yaml', 'utf8').replace(
  / {2}#.*\n {2}- check:[\s\S]*?(?= {2}- fault)/,
  '',
);

/** Returns the valid lab with one substring replaced. Throws if it is not found. */
function replaceInLab(from: string, to: string): string {
  if (!VALID_LAB.includes(from)) throw new Error(`the lab file does not contain ${from}`);
  return VALID_LAB.replace(from, to);
}

describe('lab file validation', () => {
  it('accepts a valid file', () => expect(diagnostics(VALID_LAB)).toEqual([]));
  it.each([
    ['containerlab', 'name: pair\ntopology: { nodes: { lb1: { kind: linux } } }'],
    ['Compose', 'services: { lb1: { image: haproxy } }'],
    ['Compose', 'services: { lb1: { build: . } }'],
  ])('names a file of %s', (format, text) => {
    expect(diagnostics(text)).toEqual([expect.stringContaining(`this is a ${format} file`)]);
    expect(diagnostics(`lab: mine\n${text}`).join()).not.toContain(format);
  });
  it('allows several real servers on one node as node:port if the mode maps ports', () => {
    const validateRealServers = (text: string) =>
      diagnostics(replaceInLab('reals: { rs1: 100, rs2: 100 }', `reals: { ${text} }`)).join('\n');
    expect(validateRealServers('rs1:8001: 1, rs1:8002: 1, rs1: 2')).toBe('');
    expect(validateRealServers('rs1:8001: 1, rs1:8001: 1')).toMatch(/duplicate key/);
    expect(validateRealServers('rs1:80: 1, rs1: 1')).toMatch(/192\.168\.100\.2:80 is already a real server/);
    expect(validateRealServers('rs1:8001: { weight: 1, port: 8002 }')).toMatch(
      /the name "rs1:8001" already includes a port/,
    );
    expect(validateRealServers('rs1:99999: 1')).toMatch(/invalid name "rs1:99999"/);
    expect(validateRealServers('rs9:80: 1')).toMatch(/there is no node "rs9"/);
  });
  it('accepts a VRRP instance that lists only one of the services on a VIP', () =>
    expect(
      diagnostics(
        replaceInLab('\nvrrp:', '  more: { vip: 192.168.100.254, port: 81, mode: fnat, reals: { rs1: 1 } }\n\nvrrp:'),
      ),
    ).toEqual([]));

  it.each([
    ['an unknown key', replaceInLab('    mode: fnat', '    mod: fnat'), /unknown key "mod"; did you mean "mode"\?/],
    ['a missing key', replaceInLab('    port: 80\n', ''), /is missing "port": expected an integer from 0 to 65535/],
    [
      'a wrong type',
      replaceInLab('    port: 80\n', '    port: eighty\n'),
      /expected an integer from 0 to 65535, not "eighty"/,
    ],
    [
      'a misspelled mode',
      replaceInLab('mode: fnat', 'mode: fnatt'),
      /expected one of nat, fnat, dr, tun, not "fnatt"; did you mean "fnat"\?/,
    ],
    ['a misspelled kind', replaceInLab('kind: client,', 'kind: cliant,'), /did you mean "client"\?/],
    [
      'a misspelled segment on a node',
      replaceInLab('lan: 192.168.100.146', 'lam: 192.168.100.146'),
      /"lam" is neither a segment name nor a valid node key; did you mean "lan"\?/,
    ],
    [
      'an invalid address',
      replaceInLab('lan: 192.168.100.146', 'lan: 192.168.100.1460'),
      /expected an address such as 192\.168\.100\.11 or .*, not "192\.168\.100\.1460"/,
    ],
    ['an invalid subnet', replaceInLab('192.168.100.0/24', '192.168.100.0/33'), /expected a subnet such as/],
    [
      'host bits in a subnet',
      replaceInLab('192.168.100.0/24', '192.168.100.9/24'),
      /has host bits set; the subnet is 192\.168\.100\.0\/24/,
    ],
    [
      'overlapping segments',
      replaceInLab('  lan: 192.168.100.0/24', '  lan: 192.168.100.0/24\n  wan: 192.168.0.0/16'),
      /overlaps the subnet of segment "lan"/,
    ],
    [
      'an address outside its segment',
      replaceInLab('lan: 192.168.100.146', 'lan: 192.168.101.146'),
      /192\.168\.101\.146 is outside segment "lan"/,
    ],
    [
      'a broadcast address',
      replaceInLab('lan: 192.168.100.146', 'lan: 192.168.100.255'),
      /cannot be assigned to a node/,
    ],
    [
      'a duplicate address',
      replaceInLab('lan: 192.168.100.3', 'lan: 192.168.100.2'),
      /192\.168\.100\.2 is already in use[\s\S]*it is the address of node "rs1" \(line 12\)/,
    ],
    [
      'a VIP already used by a node',
      replaceInLab('vip: 192.168.100.254', 'vip: 192.168.100.2'),
      /192\.168\.100\.2 is already in use/,
    ],
    ['an unreachable VIP', replaceInLab('vip: 192.168.100.254', 'vip: 10.0.0.1'), /outside every segment/],
    [
      'an unknown real server',
      replaceInLab('rs2: 100', 'rs3: 100'),
      /there is no node "rs3"; did you mean "rs1"\?|did you mean "rs2"\?/,
    ],
    [
      'a client used as a real server',
      replaceInLab('rs2: 100', 'client: 100'),
      /"client" is a client; expected a realserver/,
    ],
    [
      'fnat without a LIP',
      replaceInLab(', lips: [192.168.100.201]', ''),
      /director "lb2" has no LIP, but service "web" uses fnat/,
    ],
    [
      'a LIP outside the LAN',
      replaceInLab('192.168.100.201', '192.168.7.201'),
      /LIP 192\.168\.7\.201 is outside every segment/,
    ],
    [
      'LIPs on a real server',
      replaceInLab('lan: 192.168.100.3 ', 'lan: 192.168.100.3, lips: [192.168.100.9] '),
      /only a director has LIPs/,
    ],
    ['an unannounced VIP', VALID_LAB.replace(/vrrp:[\s\S]*?\n\n/, ''), /no director announces VIP 192\.168\.100\.254/],
    [
      'an unknown segment in vrrp',
      replaceInLab('    on: lan', '    on: lam'),
      /there is no segment "lam"; did you mean "lan"\?/,
    ],
    [
      'an unknown step',
      replaceInLab('  - contract: web', '  - contrakt: web'),
      /unknown key "contrakt"; did you mean "contract"\?/,
    ],
    [
      'a step for an unknown service',
      replaceInLab('  - contract: web', '  - contract: wep'),
      /there is no service "wep"; did you mean "web"\?/,
    ],
    [
      'a missing referenced file',
      replaceInLab('kind: client, ', 'kind: client, setup: ./nope.sh, '),
      /the file ".\/nope\.sh" is not there/,
    ],
    ['broken YAML', replaceInLab('lab: fnat-keepalived\n', 'lab: [fnat\n'), /^lab\.yaml:\d+:\d+ invalid YAML/],
    ['a duplicate key', replaceInLab('  rs1:    { kind', '  rs2:    { kind'), /duplicate key/],
    ['a tab', replaceInLab('  lan: 192', '\tlan: 192'), /lab\.yaml:6:1 a tab is used for indentation/],
    [
      'an alias without an anchor',
      replaceInLab('lan: 192.168.100.0/24', 'lan: *net'),
      /alias "\*net" has no preceding anchor/,
    ],
    ['a cycle of aliases', `${VALID_LAB}\nloop: &a\n  - *a\n`, /is inside the value that it refers to/],
    [
      'a merge key with a scalar value',
      replaceInLab('rs1:    { kind', 'rs1:    { <<: none, kind'),
      /^lab\.yaml:\d+:\d+ "<<" needs a mapping/,
    ],
    ['an empty file', '', /the file is empty/],
    ['a file with only a comment', '# nothing\n', /the file is empty/],
    ['CR-only line endings', '# x\rlab: x\r', /has CR line endings/],
    ['a top-level list', '- a\n- b\n', /expected a lab/],
    ['a 10 MB file', Buffer.alloc(10 * 1024 * 1024, 'a: 1\n'), /is 10 MB; the limit for a lab file is 1 MB/],
    ['a binary file', Buffer.from([0x7f, 0x45, 0x4c, 0x46, 0, 1, 2]), /binary file/],
    ['text that is not UTF-8', Buffer.from([0x61, 0x3a, 0xff, 0xfe]), /invalid UTF-8/],
  ])('rejects %s', (_label, text, expected) => {
    expect(diagnostics(text).join('\n')).toMatch(expected);
  });

  it.each([
    ['a duplicate key', 'port: 80\n', 'port: 80\n    port: 80\n', ['clint', 'duplicate key', 'rrr', 'lb3']],
    ['an unclosed brace', 'lan: 192.168.100.2 }', 'lan: 192.168.100.2', ['clint', 'invalid YAML', 'rrr']],
    ['an unclosed quote', 'mode: fnat', 'mode: "fnat', ['clint', 'invalid YAML']],
    ['an unclosed bracket', '    addresses: [web]', '    addresses: [web', ['clint', 'rrr', 'invalid YAML']],
    [
      'an unclosed bracket in the segments',
      'lan: 192.168.100.0/24',
      'lan: [192.168.100.0/24',
      ['invalid YAML', 'clint', 'rrr'],
    ],
    ['an unknown tag', 'mode: fnat', 'mode: !special fnat', ['clint', 'tags are not supported', 'rrr', 'lb3']],
    ['a second YAML document', '\nvrrp:', '\n---\nvrrp:', ['clint', 'rrr', 'a second YAML document']],
  ])('reports the other errors despite %s', (_label, from, to, expected) => {
    const labWithErrors = replaceInLab('kind: client', 'kind: clint')
      .replace('scheduler: rr', 'scheduler: rrr')
      .replace('lb2: 80 }', 'lb3: 80 }')
      .replace(/^ {2}- fault: \{ inject: kill[\s\S]*/m, '');
    expect(labWithErrors).toContain(from);
    const errors = diagnostics(labWithErrors.replace(from, to));
    expect(errors).toEqual(expected.map((word) => expect.stringContaining(word)));
  });

  it.each([
    [
      'in the first of two duplicate nodes',
      '  rs1:    { kind: realserver',
      '  rs1:    { kind: relserver }\n  rs1:    { kind: realserver',
    ],
    ['in the first of two duplicate sections', 'nodes:\n', 'nodes:\n  rs1: { kind: relserver }\nnodes:\n'],
    ['inside an unclosed brace', '  rs1:    {', '  rs0:    { kind: relserver, lan: 192.168.100.7\n  rs1:    {'],
  ])('reports an error %s', (_label, from, to) => {
    const errors = diagnostics(replaceInLab(from, to));
    expect(errors).toHaveLength(2);
    expect(errors.join('\n')).toMatch(/not "relserver"; did you mean "realserver"/);
    expect(errors.join('\n')).toMatch(/duplicate key|invalid YAML/);
  });

  it('reports only syntax errors inside an unclosed bracket', () => {
    const errors = diagnostics(replaceInLab('lan: 192.168.100.2 }', 'lan: [192.168.100.2, routes: 5 }'));
    expect(errors).not.toEqual([]);
    for (const diagnostic of errors) expect(diagnostic).toMatch(/invalid YAML/);
  });

  it.each([
    [
      'lan: 192.168.100.2 }',
      'lan: 192.168.100.2 manual: true }',
      '12:36 .*separate entries in { } or \\[ ] with commas',
    ],
    ['lan: 192.168.100.2 }', 'lan: 192.168.100.2', '12:11 .*this { is not closed'],
    ['lan: 192.168.100.2 }', 'lan: 192.168.100.2 } }', '12:52 .*unmatched }'],
    ['[web]', '[web', '31:16 .*this \\[ is not closed'],
    ['source: ', 'source: "', '3:9 .*this " is not closed'],
    ['source: DPVS', 'source: DPVS:', '3:9 .*a value that contains ": " must be quoted'],
    ['  - contract: web', '  contract: web', '\\d+:1 .*list items and keys are mixed at the same level'],
    ['    mode: fnat', '     mode: fnat', '18:\\d+ .*a value that contains ": "'],
    [
      '  - contract: web\n',
      '  - contract:web\n',
      '\\d+:5 expected a step: .*"contract:web"; add a space after the colon: "contract: web"',
    ],
    [
      'interval: 3s',
      'interval: 3s, port:8080',
      '22:\\d+ unknown key "port:8080"; add a space after the colon: "port: 8080"',
    ],
    ['lan: 192.168.100.146', 'lan: 192.168.101.146', '9:\\d+ 192.168.101.146 is outside segment "lan"'],
    ['lan: 192.168.100.0/24', 'lan: 192.168.100.0', '6:8 expected a subnet'],
  ])('reports one error with its location when "%s" becomes "%s"', (from, to, expected) => {
    expect(diagnostics(replaceInLab(from, to).replace(/^ {4}covers.*\n/m, ''))).toEqual([
      expect.stringMatching(new RegExp(`^lab\\.yaml:${expected}`)),
    ]);
  });

  it('rejects exponential aliases without expanding them', () => {
    const lines = ['a: &a [x,x,x,x,x,x,x,x,x,x]'];
    for (let i = 1; i < 12; i++) {
      const previous = String.fromCharCode(96 + i);
      const current = String.fromCharCode(97 + i);
      lines.push(`${current}: &${current} [${Array(10).fill(`*${previous}`).join(',')}]`);
    }
    expect(diagnostics(lines.join('\n')).join()).toMatch(/limit of 60,000 keys and values \(with aliases expanded\)/);
  });

  it('reports all errors with location, source line and underline', () => {
    const errors = diagnostics(replaceInLab('port: 80', 'port: 70000').replace('id: 123', 'id: 999'));
    expect(errors).toHaveLength(2);
    expect(errors[0]).toBe(
      'lab.yaml:18:11 expected an integer from 0 to 65535, not 70000\n        port: 70000\n              ~~~~~',
    );
  });

  it('reports schema and semantic errors together, without follow-on errors', () => {
    const errors = diagnostics(
      replaceInLab('scheduler: rr', 'scheduler: round')
        .replace('lan: 192.168.100.3 ', 'lan: 192.168.101.3 ')
        .replace('kill:lb1', 'kill:lb9'),
    );
    expect(errors.map((m) => m.split('\n')[0])).toEqual([
      expect.stringContaining('192.168.101.3 is outside segment "lan"'),
      expect.stringContaining('expected one of rr,'),
      expect.stringContaining('unknown node "lb9"'),
    ]);
  });

  it('accepts anchors and merge keys', () => {
    const text = replaceInLab(
      'rs1:    { kind: realserver, lan: 192.168.100.2 }',
      'rs1: &rs { kind: realserver, lan: 192.168.100.2 }',
    ).replace('rs2:    { kind: realserver, lan: 192.168.100.3 }', 'rs2: { <<: *rs, lan: 192.168.100.3 }');
    expect(diagnostics(text)).toEqual([]);
  });
});

describe('unsupported configurations', () => {
  const labYaml = (service: string, extraYaml = '') => `lab: x
segments: { wan: [10.0.0.0/24, "2001:db8::/64"], lan: 192.168.100.0/24 }
nodes:
  c:   { kind: client, wan: [10.0.0.9, "2001:db8::9"] }
  lb:  { kind: director, wan: [10.0.0.1, "2001:db8::1"], lan: 192.168.100.1, lips: [192.168.100.200] }
  rs1: { kind: realserver, lan: 192.168.100.2 }
  rs2: { kind: realserver, wan: 10.0.0.2 }
services:
  web: ${service}
${extraYaml}`;
  it.each([
    [
      'nat64',
      labYaml('{ vip: "2001:db8::100", port: 80, mode: nat, reals: { rs1: 1 } }'),
      /cannot translate between address families \(DPVS can, with nat64\)/,
    ],
    [
      'FTP over fnat',
      labYaml('{ vip: 10.0.0.100, port: 21, mode: fnat, persistence: 60s, reals: { rs1: 1 } }'),
      /only translates the configured port in fnat mode; use nat, dr or tun/,
    ],
    [
      'FTP settings for another app',
      labYaml('{ vip: 10.0.0.100, port: 80, mode: dr, ftp: { modes: [pasv] }, reals: { rs1: 1 } }'),
      /"ftp" applies only to the app ftp, but "\w+" runs http over tcp/,
    ],
    [
      'HTTP/3 over TCP',
      labYaml('{ vip: 10.0.0.100, port: 443, mode: dr, app: http3, reals: { rs1: 1 } }'),
      /http3 needs UDP; the service is TCP/,
    ],
    [
      'port mapping in dr',
      labYaml('{ vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: { weight: 1, port: 81 } } }'),
      /only nat and fnat map ports/,
    ],
    [
      'a TCP check of a UDP service',
      labYaml(
        '{ vip: 10.0.0.100, port: 53, protocol: udp, mode: nat, reals: { rs1: 1 }, health: { tcp: 1s, interval: 1s } }',
      ),
      /needs a TCP port/,
    ],
    [
      'a banner over UDP',
      labYaml('{ vip: 10.0.0.100, port: 53, protocol: udp, app: banner, mode: nat, reals: { rs1: 1 } }'),
      /the service is UDP/,
    ],
    [
      'fnat over IPv6 without an IPv6 LIP',
      labYaml('{ vip: "2001:db8::100", port: 80, mode: fnat, reals: { rs1: 1 } }'),
      /has no IPv6 LIP/,
    ],
    [
      'fnat and nat to the same port',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs1: 1 } }',
        '  b: { vip: 10.0.0.101, port: 80, mode: nat, reals: { rs1: 1 } }',
      ),
      /cannot determine which packets need source translation/,
    ],
    [
      'a persistence step with a scheduler that may pick the same server',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: nat, scheduler: sh, persistence: 3s, reals: { rs1: 1, rs2: 1 } }',
        'scenario: [{ persistence: web }]',
      ),
      /a client is guaranteed to move only with scheduler rr, or wrr with equal weights/,
    ],
    [
      'a persistence step where closed connections outlast persistence',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: nat, persistence: 3s, reals: { rs1: 1, rs2: 1 } }',
        'scenario: [{ persistence: web }]',
      ),
      /driver ipvs retains closed nat connections .* for 120\.00 s, longer than the persistence timeout of 3\.00 s/,
    ],
    [
      'a persistence step where the FIN timeout outlasts persistence',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: dr, persistence: 3s, reals: { rs1: 1, rs2: 1 } }',
        'scenario: [{ persistence: web }]',
      ),
      /driver ipvs retains closed dr connections .* for 120\.00 s/,
    ],
    [
      'SNAT to an unassigned address',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }',
        'snat: { o: { from: 192.168.100.0/24, to: 10.0.0.77, out: wan } }',
      ),
      /no director has the address 10\.0\.0\.77/,
    ],
    [
      'an unreachable gateway',
      labYaml('{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }').replace(
        'lan: 192.168.100.2 }',
        'lan: 192.168.100.2, routes: { default: 10.9.9.9 } }',
      ),
      /gateway 10\.9\.9\.9 is not on any subnet of "rs1"/,
    ],
    [
      'a bond without slaves',
      labYaml('{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }').replace(
        'lan: 192.168.100.2 }',
        'lan: 192.168.100.2, devices: { bond1: { bond: 4 } } }',
      ),
      /bond "bond1" has no slave/,
    ],
    [
      'a device of two kinds',
      labYaml('{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }').replace(
        'lan: 192.168.100.2 }',
        'lan: 192.168.100.2, devices: { d: { bond: 4, vlan: 3, over: lan } } }',
      ),
      /expected exactly one of bond, vlan, bridge, gre, ipip/,
    ],
    [
      'cutting a nonexistent link',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }',
        'scenario: [{ fault: { inject: cut:rs1@wan, service: web, outage: until-healed } }]',
      ),
      /"rs1" has no interface on segment "wan"/,
    ],
    [
      'an invalid regular expression',
      labYaml(
        '{ vip: 10.0.0.100, port: 80, mode: nat, reals: { rs1: 1 } }',
        'scenario: [{ run: { on: rs1, command: x, matches: "(" } }]',
      ),
      /expected a regular expression/,
    ],
  ])('rejects %s with the reason', (_label, text, expected) => {
    expect(diagnostics(text).join('\n')).toMatch(expected);
  });
});

describe('high availability validation', () => {
  const labYaml = (extraYaml: string) => `lab: x
segments: { lan: [192.168.100.0/24, "2001:db8::/64"], link: 172.10.0.0/30 }
nodes:
  c:   { kind: client, lan: 192.168.100.9 }
  lb1: { kind: director, lan: [192.168.100.11, "2001:db8::11"], link: 172.10.0.2 }
  lb2: { kind: director, lan: [192.168.100.12, "2001:db8::12"] }
  rs1: { kind: realserver, lan: [192.168.100.2, "2001:db8::2"] }
  rs2: { kind: realserver, lan: [192.168.100.3, "2001:db8::3"] }
services:
  web: { vip: 192.168.100.254, port: 80, mode: dr, reals: { rs1: 1 } }
  six: { vip: "2001:db8::254", port: 80, mode: dr, reals: { rs1: 1 } }
${extraYaml}`;
  const vrrp = (extraYaml: string, addresses = '[web]') =>
    `vrrp:\n  V: { on: lan, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: ${addresses}${extraYaml} }\n  S: { on: lan, id: 2, priorities: { lb1: 100, lb2: 80 }, addresses: [six] }\n`;
  const step = (text: string) => `${vrrp('')}scenario: [${text}]\n`;
  it('requires enough free client addresses for a step', () => {
    const largeSubnetLab = labYaml(step('{ check: { responds: web, from: 32 } }'));
    expect(diagnostics(largeSubnetLab)).toEqual([]);
    const smallSubnetLab = largeSubnetLab.replaceAll(
      /192\.168\.100\.(0\/24|254)/g,
      (_, end) => `192.168.100.${end === '254' ? 14 : '0/28'}`,
    );
    expect(diagnostics(smallSubnetLab).join()).toMatch(
      /needs 32 extra client addresses, but the subnet has room for 8;/,
    );
  });
  it.each([
    ['accepts a valid configuration', vrrp(''), /^$/],
    ['rejects both address families on one VMAC', vrrp(', vmac: true', '[web, six]'), /need separate instances/],
    ['rejects version 2 for IPv6', vrrp(', version: 2', '["2001:db8::99"]'), /VRRP for IPv6 needs version 3/],
    ['rejects a password in version 3', vrrp(', version: 3, password: x'), /VRRP version 3 has no authentication/],
    ['rejects sub-second adverts in version 2', vrrp(', advert: 200ms'), /version 2 needs whole seconds/],
    [
      'rejects a group that is not a multicast address',
      vrrp(', group: 10.0.0.1'),
      /10\.0\.0\.1 is not a multicast address/,
    ],
    [
      'rejects a multicast group with unicast',
      vrrp(', unicast: true, group: 224.0.0.99'),
      /unicast adverts do not use a multicast group/,
    ],
    ['rejects an address already in use', vrrp('', '[web, 192.168.100.2]'), /192\.168\.100\.2 is already in use/],
    ['rejects an unreachable address', vrrp('', '[web, 10.9.9.9]'), /10\.9\.9\.9 is outside every segment/],
    [
      'rejects tracking a segment that a director is not on',
      vrrp(', track: [{ segment: link }]'),
      /director "lb2" is not on segment "link"(?!; did you mean)/,
    ],
    [
      'rejects tracking a segment twice',
      vrrp(', track: [{ segment: lan, weight: -5 }, { segment: lan, weight: -20 }]'),
      /"lan" is already tracked; keepalived ignores the duplicate/,
    ],
    ['accepts the same ID for an IPv4 and an IPv6 instance', vrrp('').replace('id: 2', 'id: 1'), /^$/],
    [
      'rejects the same ID for two IPv4 instances',
      vrrp('').replace('id: 2', 'id: 1').replace('[six]', '[web]'),
      /already has id 1/,
    ],
    [
      'rejects an instance without members',
      vrrp('').replace('{ lb1: 100, lb2: 80 }', '{}'),
      /expected at least one director/,
    ],
    [
      'rejects an unknown program',
      step('{ fault: stop:lb1/keepalivd }'),
      /:15:21 the lab does not start a program "keepalivd" on lb1; did you mean "keepalived"\?$/m,
    ],
    [
      'rejects ARP for an IPv6 address',
      step('{ arp: { address: "2001:db8::254", from: c, replies: 1 } }'),
      /ARP applies only to IPv4/,
    ],
    [
      'rejects an SNAT rule named like a service',
      `${vrrp('')}snat: { web: { from: 192.168.100.0/24, to: 172.10.0.2, out: link } }`,
      /"web" is already the name of a service, so `contract: web` would be ambiguous/,
    ],
    [
      'rejects a reserved AS number',
      `${vrrp('')}bgp: { b: { on: [link], as: 23456, addresses: [web] } }`,
      /23456 is reserved \(AS_TRANS, RFC 6793\)/,
    ],
    [
      'rejects a track entry with both a segment and a script',
      vrrp(', track: [{ segment: lan, script: x }]'),
      /expected exactly one of script, segment/,
    ],
    ['rejects an unknown fault', step('{ fault: kil:lb1 }'), /unknown fault "kil"; did you mean "kill"\?/],
    ['rejects a fault on an unknown node', step('{ fault: kill:lb9 }'), /unknown node "lb9"/],
    [
      'rejects two expectations in one check',
      step('{ check: { unreachable: web, responds: web } }'),
      /expected exactly one of master, responds/,
    ],
    [
      'rejects expecting stickiness without persistence or hashing',
      step('{ fault: { inject: kill:lb1, sticky: true } }'),
      /service "web" has neither persistence nor a hashing scheduler/,
    ],
    [
      'rejects a real server used as a client',
      step('{ fault: { inject: kill:lb1, clients: [c, rs1] } }'),
      /"rs1" is a realserver; expected a client/,
    ],
    [
      'rejects probing an address that VRRP does not manage',
      step('{ fault: { inject: kill:lb1, vip: 192.168.100.77 } }'),
      /no service or VRRP instance has 192\.168\.100\.77; the VIPs are 192\.168\.100\.254/,
    ],
    [
      'rejects probing a VIP with no listener',
      `${vrrp('', '[web, 192.168.100.77]')}scenario: [{ fault: { inject: kill:lb1, vip: 192.168.100.77 } }]`,
      /nothing responds on 192\.168\.100\.77; add serve: \[80\/tcp\] to lb1 and lb2/,
    ],
    [
      'rejects probing both a VIP and a service',
      step('{ fault: { inject: kill:lb1, service: web, vip: 192.168.100.254 } }'),
      /vip and service are mutually exclusive; remove one of them/,
    ],
    ['rejects zero flows', step('{ fault: { inject: kill:lb1, flows: 0 } }'), /expected an integer from 1 to 256/],
    [
      'rejects port hashing with a non-hashing scheduler',
      `  odd: { vip: 192.168.100.253, port: 80, mode: dr, hash: port, reals: { rs1: 1 } }\n${vrrp('')}`,
      /only the schedulers sh and mh can hash ports; service "odd" has rr/,
    ],
    [
      'rejects a weight check without a real server',
      step('{ check: { weight: 0 } }'),
      /the real server is missing; add real/,
    ],
    [
      'rejects a real server as master',
      step('{ check: { master: rs1 } }'),
      /"rs1" is a realserver; expected a director/,
    ],
    ['rejects an unknown instance', step('{ check: { master: lb1, instance: VI } }'), /there is no VRRP instance "VI"/],
    [
      'rejects an OSPF domain without a router',
      `${vrrp('')}ospf: { o: { on: [link], addresses: [web] } }`,
      /no router is on these segments/,
    ],
    [
      'rejects a flow expectation for an outage that lasts until healed',
      `${vrrp('')}scenario: [{ fault: { inject: kill:rs1, service: web, outage: until-healed, flow: breaks } }]`,
      /established connections are not checked .*; remove flow/,
    ],
    [
      'rejects the expectation that UDP flows break',
      `  dns: { vip: 192.168.100.253, port: 53, protocol: udp, mode: dr, reals: { rs1: 1 } }
scenario: [{ fault: { inject: kill:rs1, service: dns, flow: breaks } }]`,
      /UDP has no connections that could break; remove `flow: breaks`/,
    ],
    [
      'rejects a dead interval below two hello intervals',
      `${vrrp('')}ospf: { o: { on: [link], hello: 3s, dead: 4s, addresses: [web] } }`,
      /must be at least two hello intervals/,
    ],
    [
      'rejects two health check types in one service',
      vrrp('').replace(
        'vrrp:',
        '  b: { vip: 192.168.100.253, port: 80, mode: dr, reals: { rs1: 1 }, health: { tcp: 1s, http: /, interval: 1s } }\nvrrp:',
      ),
      /expected exactly one of tcp, http, ssl, misc, dns, udp/,
    ],
    [
      'rejects a sorry server without a health check',
      vrrp('').replace(
        'vrrp:',
        '  b: { vip: 192.168.100.253, port: 80, mode: dr, reals: { rs1: 1 }, sorry: c }\nvrrp:',
      ),
      /the sorry server is never used/,
    ],
  ])('%s', (_label, text, expected) => expect(diagnostics(labYaml(text)).join('\n')).toMatch(expected));
});

describe('the JSON schema', () => {
  it('matches the committed lab.schema.json', () =>
    expect(JSON.parse(readFileSync('lab.schema.json', 'utf8'))).toEqual(buildJsonSchema()));
  it('matches the reference documentation', () =>
    expect(readFileSync('docs/generated/lab-file.md', 'utf8').trim()).toBe(renderLabFileReference().trim()));
  it('has exactly the keys that the reference documents, each with a description', () => {
    // This traversal knows no schema keywords but these three, so it also finds keys below any that the generator skips.
    const listKeys = (value: unknown, path: string): string[] =>
      Object.entries(typeof value === 'object' ? (value ?? {}) : {}).flatMap(([keyword, child]) => {
        if (keyword === 'properties')
          return Object.entries(child).flatMap(([key, s]) => [`${path}.${key}`, ...listKeys(s, `${path}.${key}`)]);
        if (keyword === 'additionalProperties') return listKeys(child, `${path}.NAME`);
        return listKeys(child, keyword === 'items' ? `${path}[]` : path);
      });
    const schemaKeys = [...new Set(listKeys(buildJsonSchema(), ''))].map((key) => key.slice(1));
    const rows = readFileSync('docs/generated/lab-file.md', 'utf8').matchAll(/^\| `(\S+)` \| (?:yes)? \| [^.]/gm);
    const documentedKeys = [...rows].map(([, key = '']) => key).filter((key) => !key.endsWith('.NAME'));
    expect(schemaKeys).toContain('scenario[].fault.during[].master');
    const repeatKeys = (parent: string, copies: readonly string[]) =>
      documentedKeys
        .filter((key) => key.startsWith(`${parent}.`))
        .flatMap((key) => copies.map((copy) => key.replace(parent, copy)));
    const health = 'services.NAME.health';
    const repeatedKeys = [
      ...LINT_RULE_IDS.map((id) => `lint_ignore.${id}`),
      ...repeatKeys('scenario[].check', ['scenario[].fault.during[]', 'scenario[].fault.healed[]']),
      ...repeatKeys(`${health}.http`, [`${health}.http[]`, `${health}.ssl`, `${health}.ssl[]`]),
      ...repeatKeys('builds', ['nodes.NAME.builds']),
    ];
    expect([...documentedKeys, ...repeatedKeys].sort()).toEqual(schemaKeys.sort());
  });
  it('accepts all of its examples', async () => {
    const { Ajv2020 } = await import('ajv/dist/2020.js');
    const ajv = new Ajv2020({ strict: false });
    const invalidExamples: unknown[] = [];
    let count = 0;
    const walk = (schema: unknown) => {
      if (typeof schema !== 'object' || schema === null) return;
      const { examples } = schema as { examples?: unknown };
      if (Array.isArray(examples)) {
        const validate = ajv.compile(schema);
        count += examples.length;
        invalidExamples.push(...examples.filter((example) => !validate(example)));
      }
      for (const child of Object.values(schema)) walk(child);
    };
    walk(buildJsonSchema());
    expect(invalidExamples).toEqual([]);
    expect(count).toBeGreaterThan(10);
  });
  it('accepts a bundled lab and rejects an invalid port', async () => {
    const { Ajv2020 } = await import('ajv/dist/2020.js');
    const { parse } = await import('yaml');
    const validate = new Ajv2020({ strict: false }).compile(buildJsonSchema());
    expect([validate(parse(VALID_LAB)), validate.errors]).toEqual([true, null]);
    expect(validate(parse(replaceInLab('port: 80', 'port: eighty')))).toBe(false);
  });
});

it.each([
  ['', 'the lab has no client'],
  ['client: { kind: client },', 'node "client" is not on any segment'],
])('reports an unusable client if a step needs its addresses: %j', (client, message) => {
  const text = `lab: a
segments: { lan: 10.0.0.0/24 }
nodes: { ${client} lb: { kind: director, lan: 10.0.0.1 }, rs: { kind: realserver, lan: 10.0.0.2 } }
services: { web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } } }
scenario: [{ check: { responds: web, from: 2 } }]
`;
  expect(diagnostics(text)).toContainEqual(expect.stringContaining(message));
});
