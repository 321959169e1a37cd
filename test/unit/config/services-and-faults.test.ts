import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import { fail } from '../../../src/core/errors/result.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const render = ({ proxy = 'port: 81', step = 'contract: web', more = '' }) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1, serve: [8080/tcp] }
  lb2: { kind: director, lan: 10.0.0.2, serve: [8080/tcp] }
  rs1: { kind: realserver, lan: 10.0.0.3 }
  rs2: { kind: realserver, lan: 10.0.0.4 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1, rs2: 1 }, health: { tcp: 1s, interval: 1s } }
  proxy: { vip: 10.0.0.100, ${proxy} }
vrrp:
  VI: { on: lan, id: 1, priorities: { lb1: 100, lb2: 90 }, addresses: [web, 10.0.0.101] }
scenario: [${step}]
${more}`;

describe('a service', () => {
  it.each([
    ['', { app: 'http', needsDetection: true }],
    ['protocol: udp', { app: 'raw', needsDetection: true }],
    [
      'app: https, request: { host: shop.test, path: /up }',
      { app: 'https', request: { host: 'shop.test', path: '/up' } },
    ],
    [
      'request: { data: PING }, response: { contains: PONG }',
      { app: 'raw', request: { data: 'PING' }, response: { contains: 'PONG' } },
    ],
    ['response: { status: 301 }, servers: [rs1]', { response: { status: 301 }, servers: ['rs1'] }],
    ['mode: dr, reals: { rs1: 1 }, response: { status: 301 }', { mode: 'dr', response: { status: 301 } }],
  ])('with { %s } has custom servers', (keys, expected) =>
    expect(listServices(labFromYaml(render({ proxy: `port: 81, ${keys}` })))[1]).toMatchObject({
      hasCustomServers: true,
      ...expected,
    }),
  );

  it.each([
    ['port: 80', 'service "web" already uses 10.0.0.100 port 80'],
    ['port: 81, mode: dr', '"services.proxy" is missing "reals"'],
    ['port: 81, scheduler: rr', 'because it has "scheduler"'],
    ['port: 81, servers: [rs3]', 'there is no node "rs3"'],
    ['port: 81, servers: []', 'expected at least one node'],
    [
      'port: 81, mode: dr, reals: { rs1: 1 }, servers: [rs1]',
      '"servers" applies only to a service without a mode; use reals',
    ],
    ['port: 81, request: { path: up }', 'expected a path that starts with / and has no spaces'],
    ['port: 81, request: { host: "a b" }', 'expected a host name'],
    [
      'port: 81, app: banner, request: { host: a }',
      '"host" applies only to HTTP and the app dns, but "proxy" runs banner over tcp',
    ],
    ['port: 81, app: http, request: { data: a }', '"data" applies only to the app raw'],
    ['port: 81, protocol: udp, response: { status: 200 }', '"status" applies only to HTTP'],
    ['port: 81, app: connect, response: { contains: a }', '"contains" applies only to responses with text'],
    ['port: 81, response: { status: 199 }', 'expected an integer from 200 to 599'],
    ['port: 81, protocol: udp, app: https', 'https needs TCP; the service is UDP'],
    ['port: 81, protocol: udp, app: syslog', 'syslog sends no response, so it needs `servers`, or a mode'],
  ])('with { %s } is rejected', (proxy, message) =>
    expect(collectLabErrors(render({ proxy }))).toEqual([expect.stringContaining(message)]),
  );

  it.each([
    ['10.0.0.100', ['web', 'proxy']],
    ['10.0.0.101', ['web', 'proxy', '10.0.0.101:8080']],
  ])('is derived from the ports of the directors only if a step names a VIP that has none: %s', (vip, names) =>
    expect(
      listServices(labFromYaml(render({ step: `fault: { inject: kill:lb1, vip: ${vip} }` }))).map(({ name }) => name),
    ).toEqual(names),
  );
});

it.each([
  ['a"b', '', 'with . for any character'],
  ['up', 'driver: dpvs', 'built without regex'],
])('rejects a health check with the regex %s %s', (regex, more, message) => {
  const text = render({ more }).replace('tcp: 1s', `http: { path: /, regex: '${regex}' }`);
  expect(collectLabErrors(text)).toContainEqual(expect.stringContaining(message));
});

describe('a step', () => {
  const resolve = (step: string) => labFromYaml(render({ step })).scenario[0];

  it.each([
    ['fault: { inject: [kill:rs1, kill:lb1] }', { faults: [{ text: 'kill:rs1' }, { text: 'kill:lb1' }] }],
    ['fault: { inject: kill:lb1, outage: { web: 1s, proxy: partial } }', { outage: { web: 1000, proxy: 'partial' } }],
    [
      'fault: { inject: kill:lb1, failback: { outage: 2s, flow: breaks } }',
      { failback: { outage: 2000, flow: 'breaks' } },
    ],
    ['fault: { inject: kill:lb1, split_brain: true }', { expectsSplitBrain: true }],
    [
      'fault: { inject: kill:lb1, during_recovery: { inject: kill:rs1, after: 1s } }',
      { interruption: { fault: { text: 'kill:rs1' }, afterMs: 1000 } },
    ],
    ['idle: { service: web, for: 2s }', { kind: 'idle', services: ['web'], durationMs: 2000, flow: 'survives' }],
  ])('%s is resolved', (step, expected) => expect(resolve(step)).toMatchObject(expected));

  it.each([
    ['fault: { inject: [kill:rs1, kill:rs1] }', 'kill:rs1 can have no effect while kill:rs1 is active'],
    ['fault: { inject: [kill:rs1, cut:rs1] }', 'cut:rs1 can have no effect while kill:rs1 is active'],
    ['fault: { inject: [kill:rs1, kill:rs3] }', 'rs3'],
    [
      'fault: { inject: [kill:rs1, kill:rs2], during_recovery: { inject: kill:lb1 } }',
      'a recovery can only be interrupted after a single fault',
    ],
    ['fault: { inject: kill:rs1, during_recovery: { inject: kill:rs3 } }', 'rs3'],
    ['fault: { inject: kill:lb1, outage: { webb: 1s } }', 'the step selects no service "webb"; did you mean "web"?'],
    ['fault: { inject: kill:lb1, service: web, outage: { proxy: 1s } }', 'the step selects no service "proxy"'],
    ['fault: { inject: kill:lb1, failback: { outage: partial } }', 'expected a duration'],
    ['fault: { inject: kill:lb1, split_brain: maybe }', 'expected true or false'],
    ['{ fault: kill:lb1, probe: false }', '"probe" applies only to run and check steps; use outage'],
    ['persistence: proxy', 'service "proxy" has no mode, and therefore no table or real servers'],
    ['idle: { service: web }', 'is missing "for"'],
    ['idle: { service: proxy, for: 1s }', 'only HTTP and MySQL connections can be kept idle'],
  ])('%s is rejected', (step, message) =>
    expect(collectLabErrors(render({ step, proxy: 'port: 81, app: banner' }))).toEqual([
      expect.stringContaining(message),
    ]),
  );
});

it.each([
  ['', '', undefined],
  ['unconfigured: true', '', true],
  ['', 'manual: true, ', true],
  ['unconfigured: false', 'manual: true, ', undefined],
])('a lab with "%s" and a director with "%s" starts unconfigured: %s', (more, keys, expected) =>
  expect(labFromYaml(render({ more }).replace('lb1: { ', `$&${keys}`)).startsUnconfigured).toBe(expected),
);

it.each(['stop:rs1/mysqld', '{ inject: stop:rs1/mysqld }'])('an error in %s is found after a skipped step', (fault) => {
  const yaml = render({ step: `{ fault: { inject: kill:lb1 }, driver: dpvs }, { fault: ${fault} }` });
  const source = parseLabSource('lab.yaml', Buffer.from(yaml));
  const result = source.ok && resolveLab(source.value, () => fail('does not exist'));
  const [error] = result && !result.ok ? result.error : [];
  expect(error?.source?.slice((error.location?.column ?? 1) - 1)).toMatch(/^stop:rs1\/mysqld/);
});
