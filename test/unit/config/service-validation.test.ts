import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { buildKeepalivedSetup, KEEPALIVED_CONF } from '../../../src/programs/keepalived/conf.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';
import { editValidLab, errorsAfterEdit, VALID_LAB_YAML } from '../../support/validation-fixtures.ts';

const SERVICE = 'mode: nat, reals: { rs: 1 } }';
/** Returns the errors after adding keys to the NAT service. */
const serviceErrors = (extraYaml: string) =>
  errorsAfterEdit(SERVICE, SERVICE.replace(' }', '').replace(' }', ` }, ${extraYaml} }`));
const validateServiceKeys = (extraYaml: string) =>
  collectLabErrors(editValidLab(SERVICE, `mode: nat, reals: { rs: 1 }, ${extraYaml} }`).text);

function resolveYaml(text: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error('the lab is invalid');
  return lab.value;
}

/** Each duration key with its YAML and limits. `T` is the placeholder for the duration. */
const DURATION_KEYS: readonly (readonly [where: string, text: string, min: string, max: string])[] = [
  ['health.tcp', 'health: { tcp: T, interval: 1s }', '10ms', '60m'],
  ['health.udp', 'health: { udp: T, interval: 1s }', '10ms', '60m'],
  ['health.timeout', 'health: { http: /, timeout: T, interval: 1s }', '10ms', '60m'],
  ['health.every', 'health: { http: /, interval: T }', '10ms', '60m'],
  ['health.pause', 'health: { http: /, interval: 1s, retry_delay: T }', '0s', '60m'],
  ['persistence', 'persistence: T', '1s', '44640m'],
  ['persistence.time', 'persistence: { time: T, mask: 24 }', '1s', '44640m'],
];
const TOO_SHORT = DURATION_KEYS.flatMap(([where, text, min]) =>
  (min === '0s' ? [] : ['0s', '0.0001ms', min === '1s' ? '900ms' : '9ms']).map((time) => ({ where, text, time })),
);
const TOO_LONG_OR_INVALID = DURATION_KEYS.flatMap(([where, text, , max]) =>
  [`${Number.parseInt(max, 10) + 1}m`, '100000000000000000000s', '1e20s', '1e20', '-1s', 'soon'].map((time) => ({
    where,
    text,
    time,
  })),
);

describe('durations', () => {
  it.each([...TOO_SHORT, ...TOO_LONG_OR_INVALID])('rejects $time for $where', ({ text, time }) =>
    expect(serviceErrors(text.replace('T', `"${time}"`))).toMatch(
      /expected a duration such as .*, from \d+\w+ to \d+m/,
    ),
  );
  it.each(DURATION_KEYS.flatMap(([where, text, ...bounds]) => bounds.map((time) => ({ where, text, time }))))(
    'accepts $time for $where',
    ({ text, time }) => expect(validateServiceKeys(text.replace('T', time))).toEqual([]),
  );
  it.each([
    ['persistence: 1.5s', /in steps of 1s/],
    ['health: { tcp: 1s, timeout: 2s, interval: 1s }', /tcp: 1s already sets the timeout/],
    ['health: { http: [], interval: 1s }', /expected one to 100 pages/],
    ['health: { custom: 1s, interval: 1s }', /no director has a custom keepalived\.conf to define these checks/],
    [
      'health: { custom: 1s, interval: 1s, port: 81 }',
      /custom keepalived\.conf determines which ports are checked; remove the port/,
    ],
  ])('%s', (text, expected) => expect(serviceErrors(text)).toMatch(expected));
});

describe('real server connection limits', () => {
  const limitErrors = (limit: string) =>
    collectLabErrors(editValidLab(SERVICE, `mode: nat, reals: { rs: { weight: 1, limit: ${limit} } } }`).text).join(
      '\n',
    );
  it.each([
    ['few', /expected a number of connections, or \{ upper: 1000, lower: 800 \}, not "few"/],
    ['0', /expected an integer from 1 to 2147483647, not 0/],
    ['{ upper: 9 }', /"services\.old\.reals\.rs\.limit" is missing "lower"/],
    ['{ upper: 9, lower: 10 }', /the lower limit cannot exceed the upper limit \(9\)/],
  ])('rejects a limit of %s', (limit, expected) => expect(limitErrors(limit)).toMatch(expected));
  it('accepts equal upper and lower limits', () => expect(limitErrors('{ upper: 9, lower: 9 }')).toBe(''));
  it('allows fallback only with a hashing scheduler', () => {
    expect(serviceErrors('fallback: true')).toMatch(/fallback applies only to the sh and mh schedulers; rr/);
    expect(validateServiceKeys('fallback: true, scheduler: mh')).toEqual([]);
  });
});

describe('a director address used as the VIP', () => {
  const natServicePrefix = 'old: { vip: 10.0.0.99,';
  it('is accepted in NAT with a single director', () =>
    expect(collectLabErrors(editValidLab(natServicePrefix, 'old: { vip: 10.0.0.1,').text)).toEqual([]));
  it('is rejected if the real servers also have the VIP', () =>
    expect(
      errorsAfterEdit(`${natServicePrefix} port: 81, mode: nat`, 'old: { vip: 10.0.0.1, port: 81, mode: dr'),
    ).toMatch(/10\.0\.0\.1 is the address of "lb": in dr mode the real servers also have the VIP/));
  it('is rejected with two directors', () => {
    const twoDirectors = VALID_LAB_YAML.replace('  rs: {', '  lb2: { kind: director, lan: 10.0.0.3 }\n  rs: {');
    expect(collectLabErrors(twoDirectors.replace(natServicePrefix, 'old: { vip: 10.0.0.1,')).join()).toContain(
      '10.0.0.1 is already in use',
    );
  });
});

describe('the director as sorry server', () => {
  const sorryServerErrors = (extraYaml: string, serve = '') =>
    collectLabErrors(
      VALID_LAB_YAML.replace('lips: [10.0.0.200]', `lips: [10.0.0.200]${serve}`).replace(
        'old: { vip: 10.0.0.99, port: 81, mode: nat, reals: { rs: 1 } }',
        `old: { vip: 10.0.0.99, port: 81, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s }, ${extraYaml} }`,
      ),
    ).join('\n');
  it('accepts a director that serves the port', () =>
    expect(sorryServerErrors('mode: dr, sorry: 127.0.0.1', ', serve: [81/tcp]')).toBe(''));
  it.each([
    ['mode: dr, sorry: 127.0.0.1', '', /"lb" does not serve port 81; add serve: \[81\/tcp\] to it/],
    [
      'mode: nat, sorry: 127.0.0.1',
      ', serve: [81/tcp]',
      /in nat mode a director cannot forward to 127\.0\.0\.1; use dr/,
    ],
    ['mode: dr, sorry: "::1"', ', serve: [81/tcp]', /::1 does not match the VIP's address family/],
  ])('rejects %s%s', (extraYaml, serve, expected) => expect(sorryServerErrors(extraYaml, serve)).toMatch(expected));
});

describe('values written to keepalived.conf', () => {
  const httpPathErrors = (path: string) => serviceErrors(`health: { http: ${JSON.stringify(path)}, interval: 1s }`);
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
  ])('rejects the path %j', (path) => expect(httpPathErrors(path)).toMatch(/expected a path such as/));
  it.each(['/a b', '/}'])('rejects the SSL_GET path %j', (path) =>
    expect(serviceErrors(`health: { ssl: { path: "${path}", status: 200 }, interval: 1s }`)).toMatch(
      /expected a path such as/,
    ),
  );
  it.each(['/', '/health?deep=1&x=%20', '/a/b-c_d.e~f:g@h(i)*j+k,l;m=n'])('accepts the path %s', (path) =>
    expect(validateServiceKeys(`health: { http: "${path}", interval: 1s }`)).toEqual([]),
  );
  it.each(['a b', 'a}', 'a"', 'a\n', '', 'a..b', `${'x'.repeat(64)}.lab`, 'x.'.repeat(128)])(
    'rejects the DNS name %j',
    (name) =>
      expect(serviceErrors(`health: { dns: { name: ${JSON.stringify(name)} }, interval: 1s }`)).toMatch(
        /expected a name such as/,
      ),
  );
  it.each(['.', 'www.lab', 'www.lab.', '_sip._udp.lab', '99.lab', 'x'])('accepts the DNS name %s', (name) =>
    expect(validateServiceKeys(`health: { dns: { name: "${name}" }, interval: 1s }`)).toEqual([]),
  );
  it.each(['', ' ', '\n', 'a\u0000b'])('rejects the command %j', (command) => {
    const text = JSON.stringify(command);
    expect(serviceErrors(`health: { misc: ${text}, interval: 1s }`)).toMatch(/expected a command/);
    expect(serviceErrors(`health: { tcp: 1s, interval: 1s }, quorum: { weight: 1, up: ${text} }`)).toMatch(
      /expected a command/,
    );
  });
  it('writes every command to a script file instead of inlining it', () => {
    const hostileCommand = 'echo "a\'}" {address}:{port} # !\n} $(x) \\" @ $HOME\n';
    const text = JSON.stringify(hostileCommand);
    const lab = resolveYaml(
      editValidLab(
        SERVICE,
        `mode: nat, reals: { rs: 1 }, health: { misc: ${text}, interval: 1s }, quorum: { weight: 1, up: ${text}, down: ${text} } }`,
      ).text +
        `vrrp: { V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [web], track: [{ script: ${text} }] } }\n`,
    );
    const { [KEEPALIVED_CONF]: conf, ...scripts } = buildKeepalivedSetup(lab, getNode(lab, 'lb'), IPVS_DIALECT).files;
    expect(scripts).toEqual({
      '/lab/scripts/track.V.1.sh': `#!/usr/bin/dash\n${hostileCommand}\n`,
      '/lab/scripts/quorum.old.up.sh': `#!/usr/bin/dash\n${hostileCommand}\n`,
      '/lab/scripts/quorum.old.down.sh': `#!/usr/bin/dash\n${hostileCommand}\n`,
      '/lab/scripts/check.old.rs.sh': `#!/usr/bin/dash\n${hostileCommand.replace('{address}:{port}', '10.0.0.2:81')}\n`,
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
      /service "b" already uses fd00::100 port 80/,
    ],
    ['a VIP already used by a node', 'vip: 10.0.0.100', 'vip: 10.0.0.2', /10\.0\.0\.2 is already in use/],
    ['a VIP that is a LIP', 'vip: 10.0.0.100', 'vip: 10.0.0.200', /10\.0\.0\.200 is already in use/],
    ['a VIP used by a node in another notation', '"fd00::100"', '"fd00:0:0::2"', /fd00::2 is already in use/],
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
      /in different address families/,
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
      /no service uses fnat over IPv6/,
    ],
  ])('rejects %s', (_label, from, to, expected) =>
    expect(collectLabErrors(editValidLab(from, to).text).join('\n')).toMatch(expected),
  );
  it('rejects connection timeouts without a service', () =>
    expect(
      collectLabErrors(
        'lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { a: { kind: host, lan: 10.0.0.1 } }\ntimeouts: { tcp: 1s, fin: 1s, udp: 1s }\n',
      ).join(),
    ).toMatch(/^lab\.yaml:4:1 timeouts have no effect: the lab has no service/));
  it.each(['900ms', '44641m', '0s'])('rejects a connection timeout of %s', (time) =>
    expect(collectLabErrors(`${VALID_LAB_YAML}timeouts: { tcp: 1s, fin: ${time}, udp: 1s }\n`).join()).toMatch(
      /^lab\.yaml:11:\d+ expected a duration/,
    ),
  );
  it('rejects an SNAT source with host bits set', () =>
    expect(
      collectLabErrors(
        `${VALID_LAB_YAML}snat: { o: { from: 10.0.0.9/24, to: 172.16.0.1, out: wan, outside: rs } }\n`,
      ).join(),
    ).toMatch(/^lab\.yaml:11:\d+ 10\.0\.0\.9\/24 has host bits set/));
});

describe('VRRP', () => {
  const TWO_DIRECTORS = VALID_LAB_YAML.replace(
    '  rs:',
    '  lb2: { kind: director, lan: [10.0.0.3, "fd00::3"], lips: [10.0.0.201] }\n  rs:',
  );
  const vrrpErrors = (extraYaml: string, extraInstance = '') =>
    collectLabErrors(
      `${TWO_DIRECTORS}vrrp:\n  V: { on: lan, id: 1, priorities: { lb: 9, lb2: 8 }, addresses: [web]${extraYaml} }\n  W: { on: lan, id: 2, priorities: { lb: 9, lb2: 8 }, addresses: [six] }\n  X: { on: lan, id: 3, priorities: { lb: 9, lb2: 8 }, addresses: [old] }\n${extraInstance}`,
    ).join('\n');
  it.each([
    ['a correct configuration', '', '', /^$/],
    ['a zero advert interval', ', version: 3, advert: 0s', '', /expected a duration .* from 10ms to 255s/],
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
      /instance "V" already manages 10\.0\.0\.100/,
    ],
    [
      'a VIP in two instances, once as an address',
      ', unicast: true',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [10.0.0.100/32] }\n',
      /instance "V" already manages 10\.0\.0\.100/,
    ],
    ['a multicast group set on only one instance', ', group: 224.0.0.99', '', /instance "W" uses a different group/],
    [
      'an address with a zero prefix length',
      '',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [10.0.0.77/0] }\n',
      /a prefix length of 0 makes every address on-link/,
    ],
    [
      'a director that is not on the segment',
      '',
      '  Y: { on: wan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [172.16.0.77] }\n',
      /"lb2" is not on segment "wan", and VRRP works only within one segment; use ospf or bgp/,
    ],
    [
      'a service listed twice',
      '',
      '  Y: { on: lan, id: 4, priorities: { lb: 9, lb2: 8 }, addresses: [web, web] }\n',
      /"web" is listed twice/,
    ],
  ])('validates %s', (_label, extraYaml, extraInstance, expected) =>
    expect(vrrpErrors(extraYaml, extraInstance)).toMatch(expected),
  );
  it('requires unicast members to have an address of the VIP family', () =>
    expect(
      collectLabErrors(
        `${TWO_DIRECTORS.replace('lan: [10.0.0.3, "fd00::3"]', 'lan: 10.0.0.3')}vrrp: { W: { on: lan, id: 2, unicast: true, priorities: { lb: 9, lb2: 8 }, addresses: [six] } }\n`,
      ).join('\n'),
    ).toMatch(/"lb2" has no IPv6 address on this segment/));
  it('requires all sync daemons to use the same segment', () =>
    expect(
      collectLabErrors(
        `${VALID_LAB_YAML}vrrp:\n  V: { on: lan, id: 1, priorities: { lb: 9 }, addresses: [web], syncdaemon: true }\n  W: { on: wan, id: 2, priorities: { lb: 9 }, addresses: [old], syncdaemon: true }\n`,
      ).join('\n'),
    ).toMatch(/^lab\.yaml:13:\d+ instance "V" has its sync daemon on segment "lan"/));
});

describe('sync daemons', () => {
  const TWO_DIRECTORS = VALID_LAB_YAML.replace(
    '  rs:',
    '  lb2: { kind: director, lan: [10.0.0.3, "fd00::3"], lips: [10.0.0.201] }\n  rs:',
  );
  const syncDaemonLines = (...members: readonly (readonly [name: string, priorities: string, sync: boolean])[]) => {
    const services = ['web', 'old', 'six'];
    const vrrp = members.map(
      ([name, priorities, sync], i) =>
        `  ${name}: { on: lan, id: ${i + 7}, priorities: { ${priorities} }, addresses: [${services[i]}], syncdaemon: ${sync} }\n`,
    );
    const lab = resolveYaml(
      `${TWO_DIRECTORS}vrrp:\n${vrrp.join('')}  Z: { on: lan, id: 99, priorities: { lb: 9, lb2: 8 }, addresses: [${services.slice(members.length).join()}] }\n`,
    );
    return ['lb', 'lb2'].map(
      (n) =>
        /lvs_sync_daemon.*/.exec(
          String(buildKeepalivedSetup(lab, getNode(lab, n), IPVS_DIALECT).files[KEEPALIVED_CONF]),
        )?.[0],
    );
  };
  it('always run on both directors, independent of any instance', () => {
    expect(syncDaemonLines(['A', 'lb: 9, lb2: 8', true], ['B', 'lb: 8, lb2: 9', false])).toEqual(
      Array(2).fill('lvs_sync_daemon eth0 id 7'),
    );
    expect(syncDaemonLines(['A', 'lb: 9, lb2: 8', true], ['B', 'lb: 8, lb2: 9', true])).toEqual(
      Array(2).fill('lvs_sync_daemon eth0 id 7'),
    );
  });
  it('share one ID across the lab', () =>
    expect(syncDaemonLines(['A', 'lb: 9', true], ['B', 'lb: 8, lb2: 9', true])).toEqual([
      'lvs_sync_daemon eth0 id 7',
      'lvs_sync_daemon eth0 id 7',
    ]));
  it('are off unless requested', () =>
    expect(syncDaemonLines(['A', 'lb: 9, lb2: 8', false], ['B', 'lb: 8, lb2: 9', false])).toEqual([
      undefined,
      undefined,
    ]));
});

describe('OSPF', () => {
  const ROUTED = VALID_LAB_YAML.replace('  rs:', '  sw: { kind: switch, wan: 172.16.0.9, lan: 10.0.0.4 }\n  rs:');
  const ospfErrors = (domains: string) => collectLabErrors(`${ROUTED}ospf: { ${domains} }\n`).join('\n');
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
      /VIP fd00::100 is IPv6, but the preceding VIPs are IPv4; use one domain/,
    ],
    ['o: { on: [wan], addresses: [web] }, p: { on: [wan], throttle: 1s, addresses: [six] }', /^$/],
    ['o: { on: [wan], addresses: [web] }, p: { on: [wan], addresses: [old] }', /already belongs to domain "o"/],
    [
      'o: { on: [wan], addresses: [web] }, p: { on: [lan], throttle: 1s, addresses: [old] }',
      /the same throttle in all domains/,
    ],
    ['o: { on: [wan], area: "999.1.2.3", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "4294967296", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "1.2", addresses: [web] }', /expected an area/],
    ['o: { on: [wan], area: "4294967295", addresses: [web] }', /^$/],
  ])('%s', (domains, expected) => expect(ospfErrors(domains)).toMatch(expected));
});

describe('step validation', () => {
  const stepErrors = (text: string) => collectLabErrors(`${VALID_LAB_YAML}scenario: [${text}]\n`).join('\n');
  it.each([
    ['{ check: { responds: web, instance: V } }', /"instance" applies only to master/],
    ['{ check: { unreachable: web, by: rs } }', /"by" applies only to responds/],
    ['{ check: { responds: web, real: rs } }', /"real" applies only to weight/],
    ['{ check: { responds: web, service: web } }', /"service" applies only to weight/],
    ['{ check: { run: { on: rs, command: x, within: 1s }, within: 2s } }', /"within" is already set inside run/],
    ['{ check: { responds: web, interval: 0s } }', /from 10ms to 60m/],
    ['{ check: { responds: web, for: 100000m } }', /from 0s to 1440m/],
    ['{ run: { on: rs, command: "" } }', /expected a command/],
    ['{ run: { on: rs, command: "a\\0b" } }', /expected a command/],
  ])('%s', (text, expected) => expect(stepErrors(text)).toMatch(expected));
});

describe('direct routing on a segment with two subnets', () => {
  const labYaml = (extraYaml: string) => `lab: two
segments: { lan: [10.0.0.0/24, 10.0.1.0/24] }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb: { kind: director, lan: 10.0.0.1${extraYaml} }
  rs: { kind: realserver, lan: 10.0.1.2 }
services: { web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } } }
`;
  it('requires the director to reach the real server directly', () =>
    expect(collectLabErrors(labYaml('')).join()).toMatch(
      /"lb" is not on the subnet of rs \(10\.0\.1\.2\) .* or a route: \{ 10\.0\.1\.2\/32: lan \}/,
    ));
  it.each([', routes: { 10.0.1.2/32: lan }', ', routes: { 10.0.1.0/24: lan }'])('accepts %s', (route) =>
    expect(collectLabErrors(labYaml(route))).toEqual([]),
  );
  it('rejects a route to another segment', () => {
    const routedElsewhere = labYaml(', wan: 10.0.2.1, routes: { 10.0.1.2/32: wan }').replace(
      'segments: {',
      'segments: { wan: 10.0.2.0/24,',
    );
    expect(collectLabErrors(routedElsewhere).join()).toMatch(/"lb" is not on the subnet of rs/);
  });
  it('rejects a route through a router', () =>
    expect(collectLabErrors(labYaml(', routes: { 10.0.1.0/24: 10.0.0.48 }')).join()).toMatch(/to a router/));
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
    ['net.ipv4.ip_forward: banana', /expected an integer from -2147483648 to 2147483647, not banana/],
    ['net.ipv4.conf.all.rp_filter: 99999999999', /expected an integer/],
    ['net.ipv4.vs.conntrack: ""', /expected an integer .*, not nothing/],
  ])('%s', (sysctl, expected) =>
    expect(errorsAfterEdit(NODE, `bare: none, sysctls: { ${sysctl} } }`)).toMatch(expected),
  );
  it.each([
    'net.ipv4.conf.eth0.rp_filter: 0',
    'net/ipv4/neigh/tunl0/ucast_solicit: 0',
    'net.ipv4.conf.all.rp_filter: 0',
    'net.ipv4.vs.sync_threshold: "3 50"',
    'net.ipv4.vs.est_cpulist: 0-1',
  ])('%s', (sysctl) =>
    expect(collectLabErrors(editValidLab(NODE, `bare: none, sysctls: { ${sysctl} } }`).text)).toEqual([]),
  );
});

describe('BGP', () => {
  const ROUTED = VALID_LAB_YAML.replace('  rs:', '  sw: { kind: switch, wan: 172.16.0.9, lan: 10.0.0.4 }\n  rs:');
  const bgpErrors = (domains: string) => collectLabErrors(`${ROUTED}bgp: { ${domains} }\n`).join('\n');
  it.each([
    ['o: { on: [wan], as: 64512, addresses: [web] }', /^$/],
    ['o: { on: [wan], addresses: [web] }', /is missing "as"/],
    ['o: { on: [wan], as: 0, addresses: [web] }', /from 1 to 4294967294/],
    ['o: { on: [wan], as: 64512, addresses: [web, six] }', /use one domain per address family/],
    ['o: { on: [wan], as: 64512, addresses: [six] }', /"sw" has no IPv6 address on "wan"/],
    ['o: { on: [wan], as: 64512, hold: 6s, keepalive: 3s, addresses: [web] }', /at least three keepalive intervals/],
    ['o: { on: [wan], as: 64512, hold: 2s, addresses: [web] }', /from 3s to 65535s/],
    ['o: { on: [bare], as: 64512, addresses: [web] }', /no director is on these segments/],
    ['o: { on: [nowhere], as: 64512, addresses: [web] }', /there is no segment "nowhere"/],
    ['o: { on: [wan], as: 64512, addresses: [wob] }', /there is no service "wob"; did you mean "web"/],
    [
      'o: { on: [wan], as: 64512, addresses: [web] }, p: { on: [wan], as: 64512, addresses: [old] }',
      /already belongs to domain "o"/,
    ],
    [
      'o: { on: [wan], as: 64512, addresses: [web] }, p: { on: [lan], as: 64513, addresses: [old] }',
      /uses different AS numbers/,
    ],
    ['o: { on: [wan], as: 64512, dead: 3s, addresses: [web] }', /unknown key "dead"/],
  ])('%s', (domains, expected) => expect(bgpErrors(domains)).toMatch(expected));
  it('writes a check script for each real server on a node', () => {
    const service = 'mode: nat, reals: { rs:8001: 1, rs:8002: 1 }, health: { misc: "check {port}", interval: 1s } }';
    const lab = resolveYaml(editValidLab(SERVICE, service).text);
    expect(buildKeepalivedSetup(lab, getNode(lab, 'lb'), IPVS_DIALECT).files).toMatchObject({
      '/lab/scripts/check.old.rs.8001.sh': '#!/usr/bin/dash\ncheck 8001\n',
      '/lab/scripts/check.old.rs.8002.sh': '#!/usr/bin/dash\ncheck 8002\n',
    });
  });
});

describe('a scenario with an invalid step', () => {
  it.each(['{ idle: { for: soon } }', '{ contract: web, nope: 1 }'])('locates the errors after %s', (step) => {
    const head = VALID_LAB_YAML.replace(/^scenario:[\s\S]*/m, '').trimEnd();
    const source = parseLabSource('lab.yaml', Buffer.from(`${head}\nscenario:\n  - ${step}\n  - contract: absent\n`));
    const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
    const error = lab.ok ? undefined : lab.error.find(({ message }) => message.includes('no service "absent"'));
    expect(error?.source).toBe('  - contract: absent');
  });
});
