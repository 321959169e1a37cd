import { expect, it } from 'vitest';
import { findOpenFailures, listCurrentEvents, parseLogLine } from '../../../src/verify/analysis/logs.ts';

const KEEPALIVED = 'keepalived: Sun Nov 29 17:53:36 2026:';
const HAPROXY = 'haproxy: [WARNING]  (12) :';

it.each([
  ['keepalived', `${KEEPALIVED} Removing service [fd00::2]:tcp:80 from VS [fd00::1]:tcp:80`, 'fd00::2'],
  ['haproxy', `${HAPROXY} Server web/a is DOWN, reason: Layer4 timeout, check duration: 2001ms.`, 'web/a'],
])('reads the failure of a server from the log of %s', (program, line, name) => {
  expect(parseLogLine(program, line)).toMatchObject({ kind: 'failed', subject: 'server', name });
  expect(parseLogLine('nginx', line)).toBeUndefined();
  expect(parseLogLine('ldirectord', line)).toBeUndefined();
});

it.each([
  ['keepalived', `${KEEPALIVED} A thread timer expired 1.500000 seconds ago`, { delayMs: 1500 }],
  ['nginx', 'nginx: 2026/11/29 17:53:36 [alert] 7#7: 64 worker_connections are not enough', {}],
])('reads that %s is overloaded', (program, line, details) =>
  expect(parseLogLine(program, line)).toMatchObject({ kind: 'overloaded', ...details }),
);

it.each([
  {
    program: 'keepalived',
    subject: 'script',
    failure: `${KEEPALIVED} Script \`web\` now returning 1`,
    recovery: `${KEEPALIVED} Script \`web\` now returning 0`,
    start: `${KEEPALIVED} Starting Keepalived v2.3.3 (03/30,2025)`,
  },
  {
    program: 'haproxy',
    subject: 'backend',
    failure: "haproxy: [ALERT]    (12) : backend 'web' has no server available!",
    recovery: `${HAPROXY} Server web/a is UP, reason: Layer4 check passed`,
    start: 'haproxy: [NOTICE]   (9) : New worker (12) forked',
  },
] as const)('forgets the failure of a $subject when it recovers, or $program restarts', (messages) => {
  const { program, subject, failure, recovery, start } = messages;
  const listFailed = (...lines: string[]) =>
    findOpenFailures(listCurrentEvents(program, lines), subject).map(({ name }) => name);
  expect(listFailed(start, recovery, failure)).toEqual(['web']);
  expect(listFailed(start, failure, recovery)).toEqual([]);
  expect(listFailed(failure, start)).toEqual([]);
});
