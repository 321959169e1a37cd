import { expect, it } from 'vitest';
import { expectCommand } from '../../../src/config/derive/expectations.ts';
import { requireDefined } from '../../../src/core/model/lookup.ts';
import { planExpectation } from '../../../src/verify/checks/availability/expectations.ts';
import type { Recording } from '../../../src/verify/recording/recording.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderPair } from '../../support/keepalived-configs.ts';

/** Judges a takeover after which the stand-in of the notify script has logged nothing. */
function judgeMissedCall(messages: readonly string[], command = '/opt/move.sh master', path = '/opt/move.sh') {
  const { lab } = importFixture(renderPair((p) => renderInstance(p, `notify_master ${command}`)));
  const expectation = expectCommand('lb2', `grep -F ${path} /tmp/notifications`, `${path} has run`, 3000);
  const check = requireDefined(planExpectation(lab, expectation, 'key').checks?.[0], 'check');
  const log = ['Starting Keepalived v2.3.3', ...messages, 'Startup complete'];
  const sample = { endUs: 4e6, value: { code: 2, matches: true, summary: 'grep: /tmp/notifications: No such file' } };
  const recording = {
    lab,
    stageStartUs: 0,
    entries: () => [],
    results: () => [sample],
    result: () => sample,
    logs: () => log.map((text) => ({ text: `keepalived: Mon Jan  5 10:00:00 2026: ${text}` })),
  } as unknown as Recording;
  return { expected: check.expected, ...check.evaluate(recording) };
}

it('says why keepalived did not run a notify script', () => {
  const result = judgeMissedCall(['Invalid user/group for notify script /opt/move.sh - ignoring']);
  expect(result.verdict).toBe('failed');
  expect(result.actual).toMatch(
    /^keepalived did not run .*"master" for a user.*quote the command: notify_master "\/opt\/move.sh master"$/,
  );
  expect(JSON.stringify(result)).not.toMatch(/grep|notifications/);
});

it('does not advise quoting two commands', () => {
  const warning = 'Invalid user/group for notify script /opt/move.sh - ignoring';
  expect(judgeMissedCall([warning], '/opt/move.sh ; /opt/log.sh').actual).toMatch(/put this line into a script/);
});

it('does not advise quoting typographic quotation marks', () => {
  const warning = 'Invalid user/group for notify script “/opt/move.sh - ignoring';
  expect(judgeMissedCall([warning], '“/opt/move.sh master”', '“/opt/move.sh').actual).toMatch(/type straight ones/);
});

it('names no cause that keepalived has not logged', () =>
  expect(judgeMissedCall([]).actual).toBe('keepalived did not run the notify script "/opt/move.sh"'));

it.each([
  ['/opt/move.sh notify_backup /opt/move.sh', 'notify_backup'],
  ['/opt/move.sh nopreempt', 'nopreempt'],
  ['/opt/move.sh master notify_fault /opt/move.sh', 'notify_fault'],
])('does not advise quoting the statements in %j', (command, keyword) => {
  const { actual } = judgeMissedCall(['Invalid user/group for notify script /opt/move.sh - ignoring'], command);
  expect(actual).toContain(`"${keyword}" starts another statement`);
  expect(actual).not.toContain('quote');
});
