import { expect, it } from 'vitest';
import { createCommandReloader, type RunningProgram } from '../../../src/programs/common/reloader.ts';
import { describeRewrittenLines } from '../../../src/programs/frr/reloader.ts';

it.each([
  [0, { startedAtUs: 5 }],
  [1, { startedAtUs: 5, refusal: 'it printed "syntax error"' }],
])('takes exit code %i of a reload command for %j', async (code, request) => {
  const tryRun = async () => ({ startedAtUs: 5, code, stdout: 'Reading the file\n', stderr: 'syntax error\n' });
  const reloader = createCommandReloader('bird', ['birdc', 'configure']);
  expect(await reloader.reload({ tryRun } as unknown as RunningProgram)).toEqual(request);
});

function formatPlan(deletions: string, additions: string): string {
  return `\nLines To Delete\n===============\n${deletions}\n\nLines To Add\n============\n${additions}\n`;
}

it.each([
  [
    'router bgp 1\n address-family ipv4 unicast\n  no network 192.0.2.7/32\n exit\nexit',
    'router bgp 1\n address-family ipv4\n exit\nexit\nrouter bgp 1\n address-family ipv4\n  network 192.0.2.7/32\n exit\nexit',
    [/adds `address-family ipv4` .* `address-family ipv4 unicast`/],
  ],
  [
    'router bgp 1\n no neighbor 192.0.2.1 bfd\nexit',
    'router bgp 1\n neighbor 192.0.2.1 activate\nexit\nrouter bgp 1\n neighbor 192.0.2.1 bfd 3 300 300\nexit',
    [/adds `neighbor 192.0.2.1 bfd 3 300 300` .* `neighbor 192.0.2.1 bfd`/],
  ],
  ['no log syslog', 'log syslog debugging', []],
  ['', 'router bgp 1\n neighbor 192.0.2.1 activate\nexit', []],
])('names what every reload of FRR rewrites if it deletes %j', (deletions, additions, patterns) =>
  expect(describeRewrittenLines(formatPlan(deletions, additions), additions)).toEqual(
    patterns.map((pattern) => expect.stringMatching(pattern)),
  ),
);

it('names a line as the file has it, although the plan has changed it', () => {
  const written = 'network 192.0.2.7 mask 255.255.255.255';
  const plan = formatPlan('no network 192.0.2.7/32', 'network 192.0.0.0/8  mask 255.255.255.255');
  expect(describeRewrittenLines(plan, `router bgp 1\n  network 192.0.2.8/32\n  ${written}\n`)).toEqual([
    expect.stringContaining(written),
  ]);
});
