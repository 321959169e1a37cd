import { describe, expect, it } from 'vitest';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { KEEPALIVED_CONF, keepalivedPart } from '../../src/drivers/keepalived-conf.ts';
import { checkLab } from '../../src/lab/resolve.ts';
import { readSource } from '../../src/lab/source.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { mistakesOf, NO_FILES } from './lab.ts';
import { change, LAB, mistakesAfter } from './mistaken.ts';

const SERVICE = 'mode: nat, reals: { rs: 1 } }';
/** Returns the errors after adding keys to the NAT service. */
const service = (more: string) => mistakesAfter(SERVICE, SERVICE.replace(' }', '').replace(' }', ` }, ${more} }`));
const fine = (more: string) => mistakesOf(change(SERVICE, `mode: nat, reals: { rs: 1 }, ${more} }`).text);

function read(text: string): Lab {
  const source = readSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? checkLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error('the lab is invalid');
  return lab.value;
}

/** Each duration key with its YAML and limits. `T` is the placeholder for the duration. */
const TIMES: readonly (readonly [where: string, text: string, least: string, most: string])[] = [
  ['health.tcp', 'health: { tcp: T, interval: 1s }', '10ms', '60m'],
  ['health.udp', 'health: { udp: T, interval: 1s }', '10ms', '60m'],
  ['health.timeout', 'health: { http: /, timeout: T, interval: 1s }', '10ms', '60m'],
  ['health.every', 'health: { http: /, interval: T }', '10ms', '60m'],
  ['health.pause', 'health: { http: /, interval: 1s, retry_delay: T }', '0s', '60m'],
  ['persistence', 'persistence: T', '1s', '44640m'],
  ['persistence.time', 'persistence: { time: T, mask: 24 }', '1s', '44640m'],
];
const BELOW = TIMES.flatMap(([where, text, least]) =>
  (least === '0s' ? [] : ['0s', '0.0001ms', least === '1s' ? '900ms' : '9ms']).map((time) => ({ where, text, time })),
);
const ABOVE = TIMES.flatMap(([where, text, , most]) =>
  [`${Number.parseInt(most, 10) + 1}m`, '100000000000000000000s', '1e20s', '1e20', '-1s', 'soon'].map((time) => ({
    where,
    text,
    time,
  })),
);

describe('durations', () => {
  it.each([...BELOW, ...ABOVE])('rejects $time for $where', ({ text, time }) =>
    expect(service(text.replace('T', `"${time}"`))).toMatch(/expected a time such as .*, from \d+\w+ to \d+m/),
  );
  it.each(TIMES.flatMap(([where, text, ...ends]) => ends.map((time) => ({ where, text, time }))))(
    'accepts $time for $where',
    ({ text, time }) => expect(fine(text.replace('T', time))).toEqual([]),
  );
  it.each([
    ['persistence: 1.5s', /in steps of 1s/],
    ['health: { tcp: 1s, timeout: 2s, interval: 1s }', /tcp: 1s sets the time already/],
    ['health: { http: [], interval: 1s }', /expected one to 100 pages/],
    ['health: { custom: 1s, interval: 1s }', /no director has a configuration of its own, whose checks these would be/],
    ['health: { custom: 1s, interval: 1s, port: 81 }', /own configurations say which ports they check; leave it out/],
  ])('%s', (text, what) => expect(service(text)).toMatch(what));
});

describe('real server connection limits', () => {
  const limited = (limit: string) =>
    mistakesOf(change(SERVICE, `mode: nat, reals: { rs: { weight: 1, limit: ${limit} } } }`).text).join('\n');
  it.each([
    ['few', /expected a number of connections, or \{ upper: 1000, lower: 800 \}, not "few"/],
    ['0', /expected a whole number from 1 to 2147483647, not 0/],
    ['{ upper: 9 }', /"services\.old\.reals\.rs\.limit" has no "lower"/],
    ['{ upper: 9, lower: 10 }', /it cannot be more than the upper limit, 9/],
  ])('rejects a limit of %s', (limit, what) => expect(limited(limit)).toMatch(what));
  it('accepts equal upper and lower limits', () => expect(limited('{ upper: 9, lower: 9 }')).toBe(''));
  it('allows fallback only with a hashing scheduler', () => {
    expect(service('fallback: true')).toMatch(/only sh and mh keep clients at a real server that takes no more; rr/);
    expect(fine('fallback: true, scheduler: mh')).toEqual([]);
  });
});

describe('a director address used as the VIP', () => {
  const old = 'old: { vip: 10.0.0.99,';
  it('is accepted in NAT with a single director', () =>
    expect(mistakesOf(change(old, 'old: { vip: 10.0.0.1,').text)).toEqual([]));
  it('is rejected if the real servers also have the VIP', () =>
    expect(mistakesAfter(`${old} port: 81, mode: nat`, 'old: { vip: 10.0.0.1, port: 81, mode: dr')).toMatch(
      /10\.0\.0\.1 is the address of "lb" itself: in dr real servers have the VIP, too/,
    ));
  it('is rejected with two directors', () => {
    const two = LAB.replace('  rs: {', '  lb2: { kind: director, lan: 10.0.0.3 }\n  rs: {');
    expect(mistakesOf(two.replace(old, 'old: { vip: 10.0.0.1,')).join()).toContain('10.0.0.1 is taken already');
  });
});

describe('the director as sorry server', () => {
  const web = (more: string, serve = '') =>
    mistakesOf(
      LAB.replace('lips: [10.0.0.200]', `lips: [10.0.0.200]${serve}`).replace(
        'old: { vip: 10.0.0.99, port: 81, mode: nat, reals: { rs: 1 } }',
        `old: { vip: 10.0.0.99, port: 81, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s }, ${more} }`,
      ),
    ).join('\n');
  it('accepts a director that serves the port', () =>
    expect(web('mode: dr, sorry: 127.0.0.1', ', serve: [81/tcp]')).toBe(''));
  it.each([
    ['mode: dr, sorry: 127.0.0.1', '', /"lb" does not serve port 81; add serve: \[81\/tcp\] to it/],
    ['mode: nat, sorry: 127.0.0.1', ', serve: [81/tcp]', /in nat a director sends nothing to 127\.0\.0\.1; use dr/],
    ['mode: dr, sorry: "::1"', ', serve: [81/tcp]', /::1 is not of the VIP’s family/],
  ])('rejects %s%s', (more, serve, what) => expect(web(more, serve)).toMatch(what));
});

describe('values written to keepalived.conf', () => {
  const http = (path: string) => service(`health: { http: ${JSON.stringify(path)}, interval: 1s }`);
  it.each([
    '/a b',
    '/a\nb',
    '/a"b',
    "/a'b",
    '/a{b',
    '/a}b',
    '/a#b',
    '/a!b',
    '/a\\b',
    '/\u00e9',
    '/a\tb',
    '/$x',
    'a',
    '',
  ])('rejects the path %j', (path) => expect(http(path)).toMatch(/expected a path such as/));
  it.each(['/a b', '/}'])('rejects the SSL_GET path %j', (path) =>
    expect(service(`health: { ssl: { path: "${path}", status: 200 }, interval: 1s }`)).toMatch(
      /expected a path such as/,
    ),
  );
  it.each(['/', '/health?deep=1&x=%20', '/a/b-c_d.e~f:g@h(i)*j+k,l;m=n'])('accepts the path %s', (path) =>
    expect(fine(`health: { http: "${path}", interval: 1s }`)).toEqual([]),
  );
  it.each(['a b', 'a}', 'a"', 'a\n', '', 'a..b', `${'x'.repeat(64)}.lab`, 'x.'.repeat(128)])(
    'rejects the DNS name %j',
    (name) =>
      expect(service(`health: { dns: { name: ${JSON.stringify(name)} }, interval: 1s }`)).toMatch(
        /expected a name such as/,
      ),
  );
  it.each(['.', 'www.lab', 'www.lab.', '_sip._udp.lab', '99.lab', 'x'])('accepts the DNS name %s', (name) =>
    expect(fine(`health: { dns: { name: "${name}" }, interval: 1s }`)).toEqual([]),
  );
  it.each(['', ' ', '\n', 'a\u0000b'])('rejects the command %j', (command) => {
    const text = JSON.stringify(command);
    expect(service(`health: { misc: ${text}, interval: 1s }`)).toMatch(/expected a command/);
    expect(service(`health: { tcp: 1s, interval: 1s }, quorum: { weight: 1, up: ${text} }`)).toMatch(
      /expected a command/,
    );
  });
  it('writes every command to a script file instead of inlining it', () => {
    const nasty = 'echo "a\'}" {address}:{port} # !\n} $(x) \\" @ $HOME\n';
    const text = JSON.stringify(nasty);
    const lab = read(
      change(
        SERVICE,
        `mode: nat, reals: { rs: 1 }, health: { misc: ${text}, interval: 1s }, quorum: { weight: 1, up: ${text}, down: ${text} } }`,
      ).text +
        `vrrp: { V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [web], track: [{ script: ${text} }] } }\n`,
    );
    const { [KEEPALIVED_CONF]: conf, ...scripts } = keepalivedPart(lab, nodeOf(lab, 'lb'), DIALECT).files;
    expect(scripts).toEqual({
      '/lab/scripts/track.V.1.sh': `#!/usr/bin/dash\n${nasty}\n`,
      '/lab/scripts/quorum.old.up.sh': `#!/usr/bin/dash\n${nasty}\n`,
      '/lab/scripts/quorum.old.down.sh': `#!/usr/bin/dash\n${nasty}\n`,
      '/lab/scripts/check.old.rs.sh': `#!/usr/bin/dash\n${nasty.replace('{address}:{port}', '10.0.0.2:81')}\n`,
    });
    for (const path of Object.keys(scripts)) expect(conf).toContain(`"${path}"\n`);
    expect(conf).not.toContain('echo');
  });
});

describe('service validation', () => {
  it.each([
    [
      'a duplicate VIP in another notation',
      'services:\n',
      'services:\n  b: { vip: "FD00:0::100", port: 80, mode: dr, reals: { rs: 1 } }\n',
      /service "b" already has fd00::100 port 80/,
    ],
    ['a VIP already used by a node', 'vip: 10.0.0.100', 'vip: 10.0.0.2', /10\.0\.0\.2 is taken already/],
    ['a VIP that is a LIP', 'vip: 10.0.0.100', 'vip: 10.0.0.200', /10\.0\.0\.200 is taken already/],
    ['a VIP used by a node in another notation', '"fd00::100"', '"fd00:0:0::2"', /fd00::2 is taken already/],
    [
      'a mask wider than an address',
      SERVICE,
      'mode: nat, reals: { rs: 1 }, persistence: { time: 1s, mask: 64 } }',
      /an IPv4 address has 32 bits/,
    ],
    [
      'a real server of the other address family',
      SERVICE,
      'mode: nat, reals: { rs: { weight: 1, address: "fd00::2" } } }',
      /of different families/,
    ],
    [
      'an unreachable quorum',
      SERVICE,
      'mode: nat, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s }, quorum: { weight: 2 } }',
      /can never be reached/,
    ],
    [
      'LIPs that no service uses',
      'lips: [10.0.0.200]',
      'lips: [10.0.0.200, "fd00::200"]',
      /no service is fnat over IPv6/,
    ],
  ])('rejects %s', (_what, from, to, what) => expect(mistakesOf(change(from, to).text).join('\n')).toMatch(what));
  it('rejects connection timeouts without a service', () =>
    expect(
      mistakesOf(
        'lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { a: { kind: host, lan: 10.0.0.1 } }\ntimeouts: { tcp: 1s, fin: 1s, udp: 1s }\n',
      ).join(),
    ).toMatch(/^lab\.yaml:4:1 the lab has no service/));
  it.each(['900ms', '44641m', '0s'])('rejects a connection timeout of %s', (time) =>
    expect(mistakesOf(`${LAB}timeouts: { tcp: 1s, fin: ${time}, udp: 1s }\n`).join()).toMatch(
      /^lab\.yaml:11:\d+ expected a time/,
    ),
  );
  it('rejects an SNAT source with host bits set', () =>
    expect(
      mistakesOf(`${LAB}snat: { o: { from: 10.0.0.9/24, to: 172.16.0.1, out: wan, outside: rs } }\n`).join(),
    ).toMatch(/^lab\.yaml:11:\d+ 10\.0\.0\.9\/24 has host bits set/));
});

describe('VRRP', () => {
  const MORE = LAB.replace('  rs:', '  lb2: { kind: director, lan: [10.0.0.3, "fd00::3"], lips: [10.0.0.201] }\n  rs:');
  const vrrp = (more: string, second = '') =>
    mistakesOf(
      `${MORE}vrrp:\n  V: { on: lan, id: 1, priorities: { lb: 9, lb2: 8 }, addresses: [web]${more} }\n  W: { on: lan, id: 2, priorities: { lb: 9, lb2: 8 }, addresses: [six] }\n  X: { on: lan, id: 3, priorities: { lb: 9, lb2: 8 }, addresses: [old] }\n${second}`,
    ).join('\n');
  it.each([
    ['a correct configuration', '', '', /^$/],
    ['a zero advert interval', ', version: 3, advert: 0s', '', /expected a time .* from 10ms to 255s/],
    ['a 5 ms advert interval', ', version: 3, advert: 5ms', '', /from 10ms to 255s, in steps of 10ms/],
    ['a 255 ms advert interval', ', version: 3, advert: 255ms', '', /in steps of 10ms/],
    [
      'a one-minute advert interval in version 3',
      ', version: 3, advert: 60s',
      '',
      /advert interval of VRRP version 3 is at most 40\.95s/,
    ],
    ['a one-day advert interval', ', advert: 1440m', '', /from 10ms to 255s/],
    ['a one-day preempt delay', ', preempt: 1440m', '', /from 0s to 1000s/],
    ['a fractional refresh interval', ', refresh: 1.5s', '', /in steps of 1s/],
    ['a zero script interval', ', track: [{ script: "true", interval: 0s }]', '', /from 10ms to 60m/],
    ['a fall count on a tracked segment', ', track: [{ segment: lan, fall: 2 }]', '', /`fall` is for scripts only/],
    [
      'an interval on a tracked segment',
      ', track: [{ segment: lan, interval: 1s }]',
      '',
      /`interval` is for scripts only/,
    ],
    [
      'a VIP in two instances',
      '',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [web] }\n',
      /instance "V" already moves 10\.0\.0\.100/,
    ],
    [
      'a VIP in two instances, once as an address',
      ', unicast: true',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [10.0.0.100/32] }\n',
      /instance "V" already moves 10\.0\.0\.100/,
    ],
    ['a multicast group set on only one instance', ', group: 224.0.0.99', '', /instance "W" has another group/],
    [
      'an address with a zero prefix length',
      '',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [10.0.0.77/0] }\n',
      /a prefix of 0 means that all addresses are on this wire/,
    ],
    [
      'a director that is not on the segment',
      '',
      '  Y: { on: wan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [172.16.0.77] }\n',
      /"lb2" is not on segment "wan", and VRRP moves addresses within one segment; .* announce VIPs by ospf or bgp/,
    ],
    [
      'a service listed twice',
      '',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [web, web] }\n',
      /"web" is listed twice/,
    ],
  ])('validates %s', (_what, more, second, what) => expect(vrrp(more, second)).toMatch(what));
  it('requires unicast members to have an address of the VIP family', () =>
    expect(
      mistakesOf(
        `${MORE.replace('lan: [10.0.0.3, "fd00::3"]', 'lan: 10.0.0.3')}vrrp: { W: { on: lan, id: 2, unicast: true, priorities: { lb: 9, lb2: 8 }, addresses: [six] } }\n`,
      ).join('\n'),
    ).toMatch(/"lb2" has no IPv6 address on this segment/));
  it('requires all sync daemons to use the same segment', () =>
    expect(
      mistakesOf(
        `${LAB}vrrp:\n  V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [web], syncdaemon: true }\n  W: { on: wan, id: 2, priorities: { lb: 9 }, addresses: [old], syncdaemon: true }\n`,
      ).join('\n'),
    ).toMatch(/^lab\.yaml:13:\d+ instance "V" has its sync daemon on segment "lan"/));
});

describe('sync daemons', () => {
  const SYNC = LAB.replace('  rs:', '  lb2: { kind: director, lan: [10.0.0.3, "fd00::3"], lips: [10.0.0.201] }\n  rs:');
  const daemon = (...members: readonly (readonly [name: string, priorities: string, sync: boolean])[]) => {
    const services = ['web', 'old', 'six'];
    const vrrp = members.map(
      ([name, priorities, sync], i) =>
        `  ${name}: { on: lan, id: ${i + 7}, priorities: { ${priorities} }, addresses: [${services[i]}], syncdaemon: ${sync} }\n`,
    );
    const lab = read(
      `${SYNC}vrrp:\n${vrrp.join('')}  Z: { on: lan, id: 99, priorities: { lb: 9, lb2: 8 }, addresses: [${services.slice(members.length).join()}] }\n`,
    );
    return ['lb', 'lb2'].map(
      (n) => /lvs_sync_daemon.*/.exec(String(keepalivedPart(lab, nodeOf(lab, n), DIALECT).files[KEEPALIVED_CONF]))?.[0],
    );
  };
  it('always run on both directors, independent of any instance', () => {
    expect(daemon(['A', 'lb: 9, lb2: 8', true], ['B', 'lb: 8, lb2: 9', false])).toEqual(
      Array(2).fill('lvs_sync_daemon eth0 id 7'),
    );
    expect(daemon(['A', 'lb: 9, lb2: 8', true], ['B', 'lb: 8, lb2: 9', true])).toEqual(
      Array(2).fill('lvs_sync_daemon eth0 id 7'),
    );
  });
  it('share one ID across the lab', () =>
    expect(daemon(['A', 'lb: 9', true], ['B', 'lb: 8, lb2: 9', true])).toEqual([
      'lvs_sync_daemon eth0 id 7',
      'lvs_sync_daemon eth0 id 7',
    ]));
  it('are off unless requested', () =>
    expect(daemon(['A', 'lb: 9, lb2: 8', false], ['B', 'lb: 8, lb2: 9', false])).toEqual([undefined, undefined]));
});

describe('OSPF', () => {
  const ROUTED = LAB.replace('  rs:', '  sw: { kind: switch, wan: 172.16.0.9, lan: 10.0.0.4 }\n  rs:');
  const ospf = (domains: string) => mistakesOf(`${ROUTED}ospf: { ${domains} }\n`).join('\n');
  it.each([
    ['o: { on: [wan], addresses: [web] }', /^$/],
    ['o: { on: [wan], addresses: [six] }', /^$/],
    ['o: { on: [wan], hello: 1500ms, addresses: [web] }', /in steps of 1s/],
    ['o: { on: [wan], hello: 0s, addresses: [web] }', /from 1s to 65535s/],
    ['o: { on: [wan], throttle: 6s, addresses: [web] }', /from 0ms to 5s/],
    ['o: { on: [wan], bfd: { interval: 1ms }, addresses: [web] }', /from 10ms to 60s/],
    ['o: { on: [wan, wan], addresses: [web] }', /is listed twice/],
    [
      'o: { on: [wan], addresses: [web, six] }',
      /VIP fd00::100 is IPv6, and the VIPs before it are IPv4; write a domain/,
    ],
    ['o: { on: [wan], addresses: [web] }, p: { on: [wan], throttle: 1s, addresses: [six] }', /^$/],
    ['o: { on: [wan], addresses: [web] }, p: { on: [wan], addresses: [old] }', /already a link of domain "o"/],
    [
      'o: { on: [wan], addresses: [web] }, p: { on: [lan], throttle: 1s, addresses: [old] }',
      /one throttle for all its domains/,
    ],
    ['o: { on: [wan], area: "999.1.2.3", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "4294967296", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "1.2", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "4294967295", addresses: [web] }', /^$/],
  ])('%s', (domains, what) => expect(ospf(domains)).toMatch(what));
});

describe('step validation', () => {
  const step = (text: string) => mistakesOf(`${LAB}scenario: [${text}]\n`).join('\n');
  it.each([
    ['{ check: { responds: web, instance: V } }', /"instance" belongs to master/],
    ['{ check: { unreachable: web, by: rs } }', /"by" belongs to responds/],
    ['{ check: { responds: web, real: rs } }', /"real" belongs to weight/],
    ['{ check: { responds: web, service: web } }', /"service" belongs to weight/],
    ['{ check: { run: { on: rs, command: x, within: 1s }, within: 2s } }', /the run sets within already/],
    ['{ check: { responds: web, interval: 0s } }', /from 10ms to 60m/],
    ['{ check: { responds: web, for: 100000m } }', /from 0s to 1440m/],
    ['{ run: { on: rs, command: "" } }', /expected a command/],
    ['{ run: { on: rs, command: "a\\0b" } }', /expected a command/],
  ])('%s', (text, what) => expect(step(text)).toMatch(what));
});

describe('direct routing on a segment with two subnets', () => {
  const lab = (more: string) => `lab: two
segments: { lan: [10.0.0.0/24, 10.0.1.0/24] }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb: { kind: director, lan: 10.0.0.1${more} }
  rs: { kind: realserver, lan: 10.0.1.2 }
services: { web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } } }
`;
  it('requires the director to reach the real server directly', () =>
    expect(mistakesOf(lab('')).join()).toMatch(
      /"lb" is in no subnet of rs \(10\.0\.1\.2\), .* or a route: \{ 10\.0\.1\.2\/32: lan \}/,
    ));
  it.each([', routes: { 10.0.1.2/32: lan }', ', routes: { 10.0.1.0/24: lan }'])('accepts %s', (route) =>
    expect(mistakesOf(lab(route))).toEqual([]),
  );
  it('rejects a route to another segment', () => {
    const apart = lab(', wan: 10.0.2.1, routes: { 10.0.1.2/32: wan }').replace(
      'segments: {',
      'segments: { wan: 10.0.2.0/24,',
    );
    expect(mistakesOf(apart).join()).toMatch(/"lb" is in no subnet of rs/);
  });
  it('rejects a route through a router', () =>
    expect(mistakesOf(lab(', routes: { 10.0.1.0/24: 10.0.0.48 }')).join()).toMatch(/to a router/));
});

describe('sysctl validation', () => {
  const NODE = 'bare: none }';
  it.each([
    ['net.ipv4.ip_forward: "1\\nkernel.panic = 1"', /or text on one line/],
    ['net/../kernel/panic: 1', /expected a sysctl under net\./],
    ['net..ipv4: 1', /expected a sysctl under net\./],
    ['net.: 1', /expected a sysctl under net\./],
    ['kernel.panic: 1', /expected a sysctl under net\./],
    ['net.ipv4.conf.eth7.rp_filter: 1', /"\w+" has no device "eth7"; it has eth0/],
    ['net/ipv4/conf/eth0.100/rp_filter: 1', /has no device "eth0\.100"/],
    ['net.ipv4.ip_forward: banana', /expected a whole number from -2147483648 to 2147483647, not banana/],
    ['net.ipv4.conf.all.rp_filter: 99999999999', /expected a whole number/],
    ['net.ipv4.vs.conntrack: ""', /expected a whole number .*, not nothing/],
  ])('%s', (sysctl, what) => expect(mistakesAfter(NODE, `bare: none, sysctls: { ${sysctl} } }`)).toMatch(what));
  it.each([
    'net.ipv4.conf.eth0.rp_filter: 0',
    'net/ipv4/neigh/tunl0/ucast_solicit: 0',
    'net.ipv4.conf.all.rp_filter: 0',
    'net.ipv4.vs.sync_threshold: "3 50"',
    'net.ipv4.vs.est_cpulist: 0-1',
  ])('%s', (sysctl) => expect(mistakesOf(change(NODE, `bare: none, sysctls: { ${sysctl} } }`).text)).toEqual([]));
});

describe('BGP', () => {
  const ROUTED = LAB.replace('  rs:', '  sw: { kind: switch, wan: 172.16.0.9, lan: 10.0.0.4 }\n  rs:');
  const bgp = (domains: string) => mistakesOf(`${ROUTED}bgp: { ${domains} }\n`).join('\n');
  it.each([
    ['o: { on: [wan], as: 64512, addresses: [web] }', /^$/],
    ['o: { on: [wan], addresses: [web] }', /has no "as"/],
    ['o: { on: [wan], as: 0, addresses: [web] }', /from 1 to 4294967294/],
    ['o: { on: [wan], as: 64512, addresses: [web, six] }', /write a domain for each family/],
    ['o: { on: [wan], as: 64512, addresses: [six] }', /"sw" has no IPv6 address on "wan"/],
    ['o: { on: [wan], as: 64512, hold: 6s, keepalive: 3s, addresses: [web] }', /at least three keepalive intervals/],
    ['o: { on: [wan], as: 64512, hold: 2s, addresses: [web] }', /from 3s to 65535s/],
    ['o: { on: [bare], as: 64512, addresses: [web] }', /no director is on these segments/],
    ['o: { on: [nowhere], as: 64512, addresses: [web] }', /there is no segment "nowhere"/],
    ['o: { on: [wan], as: 64512, addresses: [wob] }', /there is no service "wob"; did you mean "web"/],
    [
      'o: { on: [wan], as: 64512, addresses: [web] }, p: { on: [wan], as: 64512, addresses: [old] }',
      /already a link of domain "o"/,
    ],
    [
      'o: { on: [wan], as: 64512, addresses: [web] }, p: { on: [lan], as: 64513, addresses: [old] }',
      /has other autonomous systems/,
    ],
    ['o: { on: [wan], as: 64512, dead: 3s, addresses: [web] }', /unknown key "dead"/],
  ])('%s', (domains, what) => expect(bgp(domains)).toMatch(what));
});
