import { describe, expect, it } from 'vitest';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { selectEntryCheckers } from '../../../src/programs/drivers/checkers.ts';
import { parseCheckerDump } from '../../../src/programs/keepalived/checker-dump.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { declareStepChecks, planStep } from '../../../src/verify/steps/plan.ts';
import { actionEntry, buildRecording, tableEntry } from '../../support/recording.ts';
import { checkerStatus, serverRow, twoServerLab, webTable } from '../../support/state-fixtures.ts';

const lab = twoServerLab(
  '{ fault: { inject: stop:rs1/nginx, service: web } }',
  'health: { tcp: 1s, interval: 2s, retry: 1, retry_delay: 3s }',
);
const table = (timeMs: number, ...hosts: number[]) =>
  tableEntry('lb', webTable(hosts.map((host) => serverRow(host))), timeMs);

function evaluate(id: string, ...entries: RecordingEntry[]) {
  const checks = planStep(lab, requireDefined(lab.scenario[0], 'step')).stages.flatMap((s) => s.checks);
  const { verdict, actual } = evaluateCheck(
    requireDefined(
      checks.find((c) => c.id === id),
      id,
    ),
    buildRecording(lab, { entries, nowMs: 9000 }),
  );
  return `${verdict}: ${actual}`;
}

describe("keepalived's checker dump", () => {
  const dump = (fields: string) =>
    `------< Health checkers >------\n [10.0.0.100]:tcp:80 -> [10.0.0.3]:tcp:80\n   ${`Keepalive method = TCP_CHECK|Dest = [10.0.0.3]:80|Timeout = 1.000000|${fields}`.replaceAll('|', '\n   ')}\n`;
  it.each([
    'Enabled = yes|Up = yes|Has run = yes|Delay loop = 2000000 us|Warmup = 2000000 us|Retries = 1|Delay before retry = 3000000 us|Retries iterations = 0',
    'Delay loop = 2.000000|Retry count = 1|Retry delay = 3.000000|Warmup = 2.000000|Enabled = 1|Is up = 1|Has run = 1|Delay before retry = 1.000000|Retries left before fail = 0',
  ])('is parsed in each format (%#)', (fields) => {
    expect(parseCheckerDump(dump(fields))).toEqual([checkerStatus(3, 'passing')]);
    const variants = [/(Enabled = )\w+/, /(run = )\w+/, /(\bup = )\w+/i].map((flag) => fields.replace(flag, '$1no'));
    expect(parseCheckerDump([...variants, `${fields}1`].map(dump).join('')).map((c) => c.state)).toEqual([
      'suspended',
      'pending',
      'down',
      'retrying',
    ]);
  });
  it('assigns checkers by address, mark or group', () => {
    const checkers = ['[10.0.0.100]:tcp:80', 'FWM 7', '[group]:0'].map((virtualServer) => ({
      ...checkerStatus(3, 'down'),
      virtualServer,
    }));
    const select = (protocol: string, address: string) =>
      selectEntryCheckers(checkers, { protocol, address, port: 80 }, [serverRow(3)]);
    expect([...select('tcp', '10.0.0.100'), ...select('fwm', '7'), ...select('tcp', '10.0.0.101')]).toEqual(checkers);
  });
  it('keeps apart the checkers of DPVS services that share a real server', () => {
    const groups = ['[10.0.0.100-80]:0', '[10.0.0.100-8080]:0', '[10.0.0.100-80-udp]:0'];
    const checkers = groups.map((virtualServer) => ({ ...checkerStatus(3, 'down'), virtualServer }));
    const select = (protocol: string, port: number) =>
      selectEntryCheckers(checkers, { protocol, address: '10.0.0.100', port }, [serverRow(3)]);
    expect([select('tcp', 80), select('tcp', 8080), select('udp', 80)]).toEqual(checkers.map((checker) => [checker]));
  });
});

describe('health.result', () => {
  const judge = (state: object, hosts = [3, 4]) =>
    evaluate('health.result', table(0, ...hosts), actionEntry('health checkers web', [{ director: 'lb', ...state }]));
  it.each([
    ['passing', 'passing', 'passed: 2 health checks passed on lb'],
    ['passing', 'suspended', 'passed: 1 health check passed on lb'],
    ['pending', 'passing', 'failed: lb: TCP_CHECK of rs1 (10.0.0.3:80) has no result'],
    ['retrying', 'passing', 'failed: lb: TCP_CHECK of rs1 (10.0.0.3:80) is being retried'],
    ['pending', 'down', 'failed: lb: TCP_CHECK of rs2 (10.0.0.4:80) fails'],
    [
      'suspended',
      'suspended',
      'failed: lb: TCP_CHECK of rs1 (10.0.0.3:80) is suspended; lb: TCP_CHECK of rs2 (10.0.0.4:80) is suspended',
    ],
  ] as const)('judges %s and %s', (first, second, expected) =>
    expect(judge({ uptimeMs: 0, checkers: [checkerStatus(3, first), checkerStatus(4, second)] })).toBe(expected),
  );
  it('does not pass without checkers', () => {
    expect(judge({})).toBe('failed: lb: keepalived is not running its health checks');
    expect(judge({ uptimeMs: 0, checkers: [checkerStatus(3, 'passing')] })).toBe('failed: lb: rs2 has no health check');
    expect(judge({ uptimeMs: 0, checkers: [] }, [])).toBe(
      'measured: keepalived runs no health checks for this service',
    );
    expect(evaluate('health.result', actionEntry('health checkers web', []))).toBe(
      'failed: no director is master, so none runs health checks',
    );
  });
  it('uses the table after a full round if keepalived does not report its checkers', () => {
    expect(judge({ uptimeMs: 6999 })).toMatch(/^inconclusive: .* did not report the state/);
    expect(judge({ uptimeMs: 7000 })).toMatch(/^passed: every real server is in service/);
    expect(judge({ uptimeMs: 7000 }, [3])).toBe('failed: lb: rs2 is out of service');
  });
});

describe('health step', () => {
  const window = { startUs: 1e6, endUs: 1.01e6 };
  const stop = actionEntry('inject stop:rs1/nginx', window, 900, 1020);
  it.each([
    [2964, 'failed'],
    [2965, 'passed'],
    [5035, 'passed'],
    [5036, 'failed'],
  ])('a removal after %d ms has %s', (afterMs, verdict) =>
    expect(evaluate('health.removed', stop, table(0, 3, 4), table(1000 + afterMs, 4))).toMatch(
      `${verdict}: lb: weight none after`,
    ),
  );
  it.each([
    [2125, 'passed'],
    [2126, 'failed'],
  ])('a return after %d ms has %s', (afterMs, verdict) => {
    const restart = [
      actionEntry('heal stop:rs1/nginx', window, 902),
      actionEntry('wait for programs (heal fault 1)', null, 1100),
    ];
    expect(
      evaluate('health.restored', stop, ...restart, table(0, 3, 4), table(901, 4), table(1000 + afterMs, 3, 4)),
    ).toMatch(`${verdict}: lb: weight 1 after`);
  });
  it('lets a script that was already running shorten the retry delay by up to its timeout', () => {
    const health = 'health: { misc: check, timeout: 1s, interval: 2s, retry: 1, retry_delay: 3s }';
    const scripted = twoServerLab('{ fault: { inject: stop:rs1/nginx, service: web } }', health);
    const checks = scripted.scenario.flatMap((step) => declareStepChecks(scripted, step));
    expect(checks.find(({ id }) => id === 'health.removed')?.expected).toContain('not before 2.00 s');
  });
  it('fails if the server stays, or was already gone', () => {
    expect(evaluate('health.removed', stop, table(0, 3, 4))).toBe('failed: lb: weight 1 after 8.00 s');
    expect(evaluate('health.removed', stop, table(0, 4))).toMatch(/^failed/);
  });
});
