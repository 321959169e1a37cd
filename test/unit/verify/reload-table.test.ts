import { describe, expect, it } from 'vitest';
import type { CheckerStatus } from '../../../src/programs/drivers/checkers.ts';
import type { ServiceTable } from '../../../src/programs/drivers/table-entry.ts';
import { parseConfiguredTable } from '../../../src/programs/keepalived/configured-table.ts';
import { planReloadChecks } from '../../../src/verify/checks/configuration/configuration.ts';
import { getPhases } from '../../support/phases.ts';
import { actionEntry, buildRecording, tableEntry } from '../../support/recording.ts';
import { checkerStatus, serverRow, twoServerLab, webTable } from '../../support/state-fixtures.ts';

const lab = twoServerLab('{ fault: "reload:lb/keepalived" }');
const KEY = 'tcp 10.0.0.100:80';
const server = (host: number, body = '') => `real_server 10.0.0.${host} 80 {\n${body}\n}\n`;
const service = (body: string, selector = '10.0.0.100 80') =>
  `virtual_server ${selector} {\nprotocol TCP\nlb_algo rr\nlb_kind DR\n${body}\n}\n`;
const ONE = service(server(3));
const TWO = service(server(3) + server(4));
const EMPTY = { services: [] };
const table = (...hosts: number[]) => webTable(hosts.map((host) => serverRow(host)));
const files = { '/etc/keepalived/web.conf': { path: 'web.conf', base64: btoa(ONE), mode: 0o644 } };

/** Reloads at 50 ms. The tables are 100 ms apart. */
function evaluateReload(
  before: string,
  after: string,
  tables: readonly ServiceTable[],
  checkers: CheckerStatus[] = [],
  nowMs = 5000,
  untestedServices: readonly string[] = [],
) {
  const entries = [
    actionEntry('configuration before fault', parseConfiguredTable({ name: 'lb', files }, before)),
    actionEntry('inject reload:lb/keepalived', {}, 50),
    actionEntry('configuration after fault', parseConfiguredTable({ name: 'lb', files }, after)),
    actionEntry('checkers after fault', { checkers }),
    ...tables.map((t, i) => tableEntry('lb', t, 100 * i)),
  ];
  return planReloadChecks(getPhases({ ...lab, untestedServices })[0]).after[0]?.checks?.[0]?.evaluate(
    buildRecording(lab, { entries, nowMs }),
  );
}

function evaluate(...args: Parameters<typeof evaluateReload>) {
  const result = evaluateReload(...args);
  return `${result?.verdict}: ${result?.actual}`;
}

describe('the table during a reload', () => {
  it('may change in a service that is not tested', () => {
    const tables = [table(3, 4), table(3)];
    expect(evaluate(TWO, TWO, tables)).toMatch(/^failed/);
    expect(evaluate(TWO, TWO, tables, [], 5000, [KEY])).toMatch(/^passed/);
  });
  it.each([
    ['same', TWO, TWO, [table(3, 4), table(4, 3)]],
    ['new', '', TWO, [EMPTY, table(), table(3), table(3, 4)]],
    ['gone', ONE, '', [table(3), table(), EMPTY]],
    ['changed', ONE, service(server(4)), [table(3), table(3, 4), table(4)]],
  ])('may be updated row by row: %s', (outcome, before, after, tables) =>
    expect(evaluate(before, after, tables)).toBe(`passed: ${KEY}: ${outcome}`),
  );
  it.each([
    ['a server is briefly missing', TWO, TWO, [table(3, 4), table(3), table(3, 4)]],
    ['a server is briefly added', '', ONE, [EMPTY, table(4), table(3)]],
    ['no server is left', ONE, service(server(4)), [table(3), table(), table(4)]],
    ['the service is recreated', ONE, TWO, [table(3), EMPTY, table(3, 4)]],
  ])('flaps if %s', (_, before, after, tables) =>
    expect(evaluate(before, after, tables)).toBe(`failed: ${KEY} flapped for 100 ms`),
  );
  it.each([
    [ONE, `# moved\n${ONE}`],
    ['include web.conf', '\ninclude web.conf'],
    ['{', '{'],
  ])('must keep a service whose definition is the same (%#)', (before, after) =>
    expect(evaluate(before, after, [table(3), table(3, 4)])).toBe(
      `failed: ${KEY} changed although its configuration did not`,
    ),
  );
  it.each([
    ['was in service', [table(3, 4), table(3)], `failed: 10.0.0.4 in ${KEY} fails its TCP_CHECK since the reload`],
    ['was out already', [table(3)], `passed: ${KEY}: same`],
  ])('judges a failing health check of a real server that %s', (_, tables, expected) => {
    const checked = service(server(3) + server(4, 'TCP_CHECK {\nconnect_port 81\n}'));
    expect(evaluate(TWO, checked, tables, [checkerStatus(4, 'down')])).toBe(expected);
  });
  it('fails for good after a flap, which a stall longer than the fastest health check can explain', () => {
    const checkers = [
      { ...checkerStatus(3, 'passing'), retry: 2 },
      { ...checkerStatus(4, 'passing'), retry: 3 },
    ];
    expect(evaluateReload(TWO, TWO, [table(3, 4), table(3), table(3, 4)], checkers)).toMatchObject({
      final: true,
      timing: { startUs: 50_000, endUs: 5_000_000, nodes: ['lb', 'rs1', 'rs2'], delayMs: 9000 },
    });
    expect(evaluateReload(ONE, TWO, [table(3)], checkers)).toMatchObject({ final: false, timing: undefined });
  });

  it('may be empty without services', () =>
    expect(evaluate('', '', [EMPTY])).toBe('passed: the table has no service to test'));
  it('must be stable for a second', () => {
    expect(evaluate(ONE, TWO, [table(3), table(3, 4)], [], 1099)).toBe('inconclusive: the table is still changing');
    expect(evaluate(ONE, TWO, [table(3), table(3, 4)], [], 1100)).toMatch(/^passed/);
    expect(evaluate(ONE, ONE, [table(3)], [], 1049)).toMatch(/^inconclusive/);
  });
  it('must have been recorded', () => expect(() => evaluate('', '', [])).toThrow('could not be read'));
});

describe('the table after a reload', () => {
  it.each([
    [`10.0.0.3 in ${KEY} has uthreshold 0 instead of 30`, service(server(3, 'uthreshold 30'))],
    [`10.0.0.3 in ${KEY} has lthreshold 0 instead of 3`, service(server(3, 'lthreshold 3'))],
    [`10.0.0.3 in ${KEY} has weight 1 instead of 2`, service(server(3, 'weight 2'))],
    [`10.0.0.3 in ${KEY} has lb_kind Route instead of Masq`, ONE.replace('DR', 'NAT')],
    [`${KEY} has lb_algo rr instead of lc`, ONE.replace('rr', 'lc')],
    [`${KEY} has persistence_timeout 0 instead of 9`, service(`persistence_timeout 9\n${server(3)}`)],
    [`10.0.0.4 in ${KEY} is missing`, TWO],
    [`10.0.0.3 in ${KEY} is still in the table`, service('')],
    [`${KEY} is still in the table`, ''],
    ['fwm 5 is missing', ONE + service(server(3), 'fwmark 5')],
    ['tcp [fd00::100]:80 is missing', ONE + service('real_server fd00::2 80 {\n}', 'fd00::100 80')],
    ['lvs_timeouts has tcp 900 instead of 60', `global_defs {\nlvs_timeouts tcp 60\n}\n${ONE}`],
  ])('reports that %s', (text, after) =>
    expect(evaluate(ONE, after, [{ ...table(3), timeouts: { tcp: 900, fin: 120, udp: 300 } }])).toBe(
      `failed: not applied: ${text}`,
    ),
  );
  it.each([
    ['persistence_granularity 255.255.255.0', { mask: 24 }, 'passed'],
    ['persistence_granularity 255.255.255.0', {}, 'failed'],
    ['ops', { flags: ['ops'] }, 'passed'],
    ['ops', {}, 'failed'],
    ['lb_algo sh\nsh-port', { scheduler: 'sh' }, 'failed'],
  ])('compares %j with %j: %s', (line, fields, verdict) => {
    const conf = service(`persistence_timeout 9\n${line}\n${server(3)}`).replace('TCP', 'UDP');
    const current = webTable([serverRow(3)], { protocol: 'udp', persistence: 9, ...fields });
    expect(evaluateReload(conf, conf, [current])?.verdict).toBe(verdict);
  });

  it.each([
    ['', [], 'passed'],
    ['', [checkerStatus(3, 'passing'), checkerStatus(3, 'pending')], 'passed'],
    ['', [checkerStatus(3, 'passing'), checkerStatus(4, 'down')], 'failed'],
    ['quorum 2', [checkerStatus(3, 'passing'), checkerStatus(4, 'down')], 'passed'],
    ['quorum 2', [checkerStatus(3, 'passing'), checkerStatus(4, 'passing')], 'failed'],
  ])('may be empty only if health checks explain it (%#)', (quorum, checkers, verdict) => {
    const conf = service(`${quorum}\n${[3, 4].map((host) => server(host, 'TCP_CHECK {\n}')).join('')}`);
    expect(evaluateReload(conf, conf, [table()], checkers)?.verdict).toBe(verdict);
  });

  it('compares scheduler flags', () => {
    const conf = ONE.replace('rr', 'sh\nsh-port\nsh-fallback');
    expect(evaluate(conf, conf, [webTable([serverRow(3)], { scheduler: 'sh', flags: ['(sh-port)'] })])).toBe(
      `failed: not applied: ${KEY} has sh-fallback false instead of true`,
    );
  });
  it.each([
    ['down', table(), /^passed/],
    ['down', webTable([serverRow(3, { weight: 0 })]), /^passed/],
    ['down', table(3), /^failed.* is in service although its health check fails$/],
    ['pending', table(), /^passed/],
    ['passing', table(), /^failed.* is missing$/],
  ] as const)('follows a checker that is %s (%#)', (state, current, expected) => {
    const conf = service(server(3, 'TCP_CHECK {\n}'));
    expect(evaluate(conf, conf, [current], [checkerStatus(3, state)])).toMatch(expected);
  });
});
