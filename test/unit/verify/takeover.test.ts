import { describe, expect, it } from 'vitest';
import type { Withdrawal } from '../../../src/cluster/faults/failovers.ts';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import { JITTER_MS } from '../../../src/core/model/vrrp.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { createHealAction, createInjectAction, findVrrpSettleTimeUs } from '../../../src/verify/actions/faults.ts';
import { hasAnnouncementRace } from '../../../src/verify/analysis/vrrp-sender.ts';
import type { Check } from '../../../src/verify/checks/check.ts';
import { buildVrrpIdCheck, buildVrrpMasterCheck } from '../../../src/verify/checks/redundancy/adverts.ts';
import { buildTrackerChecks, buildTransitionChecks } from '../../../src/verify/checks/redundancy/transitions.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import { getPreemptionBudget, getTakeoverBudget } from '../../../src/verify/prediction/budget.ts';
import type { Phase } from '../../../src/verify/prediction/phases.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import type { Recording } from '../../../src/verify/recording/recording.ts';
import { describePlannedCheck } from '../../support/check-cases.ts';
import { fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases, runPhase } from '../../support/phases.ts';
import { loseRequests } from '../../support/probe-samples.ts';
import { actionEntry, arpPacket, buildRecording, logEntry, tcpPacket, vrrpPacket } from '../../support/recording.ts';

const lab = fnatLab();
const [vrrp] = lab.vrrp;
const lb1 = getNode(lab, 'lb1');
const lb2 = getNode(lab, 'lb2');

type Transmission = readonly [by: 'lb1' | 'lb2', timeMs: number, priority?: number];

/** Builds gratuitous ARP packets for the VIP from [director, time in ms] pairs. */
function garpPackets(transmissions: readonly Transmission[]): readonly Packet[] {
  const vip = vrrp?.addresses[0]?.address ?? '';
  return transmissions.map(([name, timeMs]) => {
    const mac = getNodeMacs(getNode(lab, name))[0] ?? '';
    const frame = { segment: 'lan', srcMac: mac, dstMac: 'ff:ff:ff:ff:ff:ff' };
    return { kind: 'arp', op: 'request', timeUs: timeMs * 1000, ...frame, sender: vip, senderMac: mac, target: vip };
  });
}

describe('gratuitous ARP race', () => {
  const hasRace = (...transmissions: readonly Transmission[]) =>
    hasAnnouncementRace(vrrp as never, lb2, lb1, garpPackets(transmissions));
  it('occurs when the yielding director announces last', () =>
    expect(hasRace(['lb1', 1000], ['lb1', 1001], ['lb2', 1045])).toBe(true));
  it('occurs when the new master announces again only after garp_master_delay', () =>
    expect(hasRace(['lb1', 1000], ['lb2', 1045], ['lb1', 6000])).toBe(true));
  it('does not occur when the new master announces again immediately', () =>
    expect(hasRace(['lb1', 1000], ['lb2', 1045], ['lb1', 1400])).toBe(false));
  it('does not occur when the yielding director announces first', () =>
    expect(hasRace(['lb2', 900], ['lb1', 1000])).toBe(false));
  it('does not occur when only one director announces', () => {
    expect(hasRace(['lb1', 1000])).toBe(false);
    expect(hasRace(['lb2', 1000])).toBe(false);
  });
});

/** With these priorities, the master down intervals are 3250 ms for lb1 and 3500 ms for the others. */
function createCase(fault: string, extra = '') {
  const cluster = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb1: { kind: director, lan: 10.0.0.11, programs: { app: { command: sleep 1d } } }
  lb2: { kind: director, lan: 10.0.0.12 }
  lb3: { kind: director, lan: 10.0.0.13 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
services: { web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
vrrp: { VI: { on: lan, id: 51, priorities: { lb1: 192, lb2: 128, lb3: 128 }, addresses: [web]${extra} } }
scenario: [{ fault: "${fault}" }]
`);
  return getPhases(cluster)[0];
}

const heal = (phase: Phase): Phase => ({ ...phase, heals: true, active: [] });
const buildReturnChecks = (phase: Phase) => buildTransitionChecks(heal(phase));

const killed = createCase('kill:lb1');
const createSyncCase = (fault: string, extra = '') =>
  createCase(
    fault,
    `${extra}, sync: G }, GW: { on: lan, id: 52, priorities: { lb1: 128, lb2: 64, lb3: 64 }, addresses: [10.0.0.1], sync: G${extra}`,
  );
const mac = (node: string) => getNodeMacs(getNode(killed.lab, node))[0] ?? '';
const adverts = (node: string, ...timesMs: number[]) =>
  timesMs.map((ms) => vrrpPacket(ms, { srcMac: mac(node), priority: node === 'lb1' ? 192 : 128 }));
const resignation = (node: string, timeMs: number) => [vrrpPacket(timeMs, { srcMac: mac(node), priority: 0 })];
const steady = (node: string, fromMs: number) => adverts(node, fromMs, fromMs + 1000, fromMs + 2000);
const garp = (timeMs: number, node = 'lb2') => arpPacket(timeMs, { srcMac: mac(node), sender: '10.0.0.100' });
const log = (node: string, text: string, ms: number) =>
  logEntry(node, `keepalived: Thu Dec 24 11:35:21 2026: ${text}`, ms);
const restart = (node = 'lb1') => [
  log(node, 'Starting Keepalived v2.3.3', 1900),
  log(node, '(VI) Entering BACKUP STATE (init)', 2000),
];

/** Records a change that takes effect between 1000 and 1500 ms. */
function record({ lab, fault, heals }: Phase, packets: Packet[][], logs: RecordingEntry[] = []) {
  const changes = [createInjectAction, createHealAction].map((create) =>
    actionEntry(create(fault), { startUs: 1_000_000, endUs: 1_500_000 }, 1000, 1500),
  );
  const healing: RecordingEntry[] = heals
    ? [{ kind: 'fault', timeUs: 1e6, spec: fault.text, text: '', healed: true }]
    : [];
  return buildRecording(lab, {
    entries: [
      ...changes,
      { kind: 'fault', timeUs: 1e6, spec: fault.text, text: '', healed: false },
      ...healing,
      ...logs,
    ],
    packets: packets.flat().sort((a, b) => a.timeUs - b.timeUs),
  });
}

function summarize(check: Check | undefined, recording: Recording): string {
  const { verdict, actual } = evaluateCheck(requireDefined(check, 'check'), recording);
  return `${verdict}: ${actual}`;
}

describe('failover.master', () => {
  const evaluate = (packets: Packet[][], phase = killed) =>
    summarize(buildTransitionChecks(phase)[0], record(phase, packets));
  it.each([
    ['passed: first advert from lb2 after 3.52 s', [steady('lb2', 4020)]],
    ['passed: first advert from lb3 after 3.48 s', [steady('lb3', 3980)]],
    ['failed: first advert from lb2 after 3.53 s', [steady('lb2', 4030)]],
    ['failed: first advert from lb2 after 3.47 s: it should have waited 3.50 s', [steady('lb2', 3970)]],
    ['passed: first advert from lb2 after 3.50 s', [adverts('lb1', 1500), steady('lb2', 5000)]],
    ['failed: first advert from lb2 after 4.50 s', [adverts('lb1', 2500), steady('lb2', 6000)]],
    ['inconclusive: first advert from lb2 after 3.50 s', [adverts('lb2', 4000, 5000)]],
    ['failed: first advert from lb2 after 3.50 s, but its adverts stopped', [adverts('lb2', 4000), [tcpPacket(7001)]]],
    [
      'passed: first advert from lb3 after 3.50 s, and lb2 was still sending 5 ms later',
      [steady('lb3', 4000), adverts('lb2', 4005)],
    ],
    [
      'failed: first advert from lb3 after 3.50 s, and lb2 was still sending 1.03 s later',
      [steady('lb3', 4000), adverts('lb2', 5030)],
    ],
    [
      'passed: first advert from lb3 after 3.50 s, and lb2 was still sending 1.02 s later',
      [steady('lb3', 4000), adverts('lb2', 5020), adverts('lb3', 6520)],
    ],
    ['inconclusive: first advert from lb2 after 3.50 s', [adverts('lb2', 4000), [tcpPacket(6000)]]],
    ['passed: first advert from lb2 after 3.50 s', [resignation('lb3', 2000), steady('lb2', 4000)]],
    [
      'passed: first advert from lb2 after 3.50 s, and lb1 was still sending 1 ms later',
      [steady('lb2', 4000), adverts('lb1', 4001)],
    ],
    ['failed: no adverts from lb3 or lb2 after 5.50 s', [[tcpPacket(6000)]]],
  ])('%s', (expected, packets) => expect(evaluate([adverts('lb1', 500), ...packets])).toBe(expected));
  it.each([
    ['cut:lb1', 'passed'],
    ['kill:lb1', 'failed'],
  ])('allows a second for the carrier to drop only after a cut: %s has %s', (fault, verdict) =>
    expect(evaluate([adverts('lb1', 2500), steady('lb2', 6000)], createCase(fault))).toMatch(verdict),
  );

  it.each([
    ['before the timer expires', [[tcpPacket(3000)]], false],
    ['a second after it', [[tcpPacket(5025)]], false],
    ['any later', [[tcpPacket(5026)]], true],
    ['an unconfirmed takeover', [adverts('lb2', 4000)], false],
  ])('decides whether to stop waiting: %s', (_, packets, final) =>
    expect(buildTransitionChecks(killed)[0]?.evaluate(record(killed, [adverts('lb1', 500), ...packets])).final).toBe(
      final,
    ),
  );

  it.each([
    ['passed', [4000, 5000, 6000]],
    ['failed', [4400, 5400, 6400]],
    ['failed', [3900, 4900, 5900]],
  ])('has %s if a unicast master asks for its dead peer at %j ms', (verdict, timesMs) => {
    const unicast = createCase('kill:lb1', ', unicast: true');
    const requests = timesMs.map((ms) =>
      arpPacket(ms, { srcMac: mac('lb2'), dstMac: 'ff:ff:ff:ff:ff:ff', target: '10.0.0.11' }),
    );
    const recording = record(
      unicast,
      [adverts('lb1', 500), requests],
      [log('lb2', '(VI) Entering MASTER STATE', 4005)],
    );
    expect(summarize(buildTransitionChecks(unicast)[0], recording)).toMatch(`${verdict}: first advert from lb2`);
  });

  it.each([
    [4005, 'passed'],
    [4300, 'failed'],
    [3800, 'failed'],
  ])('times a takeover by its log at %i ms if the dead peer is already being resolved: %s', (loggedMs, verdict) => {
    const unicast = createCase('kill:lb1', ', unicast: true');
    const requests = [3550, 4550, 5550, 6550].map((ms) =>
      arpPacket(ms, { srcMac: mac('lb2'), dstMac: 'ff:ff:ff:ff:ff:ff', target: '10.0.0.11' }),
    );
    const entries = [log('lb2', '(VI) Entering MASTER STATE', loggedMs)];
    const recording = record(unicast, [adverts('lb1', 500), requests], entries);
    expect(summarize(buildTransitionChecks(unicast)[0], recording)).toMatch(`${verdict}: first advert from lb2`);
  });

  it.each([
    [true, 'passed'],
    [false, 'failed'],
  ])('waits for the journal only if the new master is a blank node: %s', (isBlank, verdict) => {
    const phase = createCase('kill:lb1', ', unicast: true');
    const nodes = phase.lab.nodes.map((node) => (isBlank ? { ...node, isBlank } : node));
    const unicast = { ...phase, lab: { ...phase.lab, nodes } };
    const requests = [4000, 5000, 6000].map((ms) =>
      arpPacket(ms, { srcMac: mac('lb2'), dstMac: 'ff:ff:ff:ff:ff:ff', target: '10.0.0.11' }),
    );
    const recording = record(
      unicast,
      [adverts('lb1', 500), requests],
      [log('lb2', '(VI) Entering MASTER STATE', 4270)],
    );
    expect(summarize(buildTransitionChecks(unicast)[0], recording)).toMatch(`${verdict}: first advert from lb2`);
  });

  it('needs an advert from the old master', () =>
    expect(evaluate([steady('lb2', 4000)])).toBe(
      'inconclusive: could not be checked: lb1 sent no adverts before the fault',
    ));
  it('allows only the skew time if the master must resign', () => {
    const stopped = createCase('stop:lb1');
    expect(evaluate([[vrrpPacket(1200, { srcMac: mac('lb1'), priority: 0 })], steady('lb2', 1700)], stopped)).toMatch(
      /^passed/,
    );
    expect(evaluate([adverts('lb1', 500), steady('lb2', 4000)], stopped)).toMatch(/^failed/);
  });
  it.each([
    [[4000], 4300, 'passed'],
    [[4000], 4301, 'failed'],
    [[4000, 4200], 4400, 'passed'],
    [[4026], 4100, 'failed'],
    [[4051], 4050, 'failed'],
  ])('with other takeovers at %j ms, one at %i ms has %s', (othersMs, ms, verdict) => {
    const entries = othersMs.map((otherMs) => log('lb2', '(GW) Entering MASTER STATE', otherMs));
    const recording = record(killed, [adverts('lb1', 500), steady('lb2', ms)], entries);
    expect(summarize(buildTransitionChecks(killed)[0], recording)).toMatch(verdict);
  });
  it.each([
    ['virtio', [4000, 4250], 'lb2', 'passed'],
    ['virtio', [4000, 4250], 'lb1', 'failed'],
    ['virtio', [4026, 4250], 'lb2', 'failed'],
    ['virtio', [4000], 'lb2', 'failed'],
    ['af_packet', [4000, 4250], 'lb2', 'failed'],
  ] as const)('on %s, with announcements at %j ms from %s, a late advert has %s', (ports, timesMs, node, verdict) => {
    const phase = { ...killed, lab: { ...killed.lab, nodes: killed.lab.nodes.map((n) => ({ ...n, ports })) } };
    const announcements = timesMs.map((ms) => garp(ms, node));
    expect(evaluate([adverts('lb1', 500), announcements, steady('lb2', 4500)], phase)).toMatch(verdict);
  });
  it.each([
    [4000, 4300, 'passed'],
    [4000, 4301, 'failed'],
    [4026, 4100, 'failed'],
  ])('with the first advert of another instance at %i ms, one at %i ms has %s', (otherMs, ms, verdict) => {
    const pair = createCase(
      'kill:lb1',
      ' }, GW: { on: lan, id: 52, priorities: { lb1: 192, lb2: 128 }, addresses: [10.0.0.1]',
    );
    const other = [vrrpPacket(otherMs, { srcMac: mac('lb2'), id: 52 })];
    const recording = record(pair, [adverts('lb1', 500), steady('lb2', ms), other]);
    expect(summarize(buildTransitionChecks(pair)[0], recording)).toMatch(verdict);
  });
  it.each(['kill:lb1', 'pause:lb1'])('is inconclusive if the master resigns, although %s is silent', (fault) =>
    expect(evaluate([resignation('lb1', 1100), steady('lb2', 1600)], createCase(fault))).toBe(
      `inconclusive: could not be checked: ${fault} was not silent: lb1 resigned with an advert of priority 0`,
    ),
  );
  it('waits for the slowest instance of a sync group', () => {
    const { failovers } = createSyncCase('kill:lb1');
    expect(failovers.map((failover) => [getTakeoverBudget(failover).ms, getPreemptionBudget(failover).ms])).toEqual([
      [3750, 3500],
      [3750, 3500],
    ]);
  });
});

it.each([
  ['lb2', 'passed: 1 time, first after 3.00 s'],
  ['lb3', 'failed: none for 10.0.0.100'],
])('failover.garp with an announcement from %s has %s', (node, expected) => {
  expect(summarize(buildTransitionChecks(killed)[1], record(killed, [steady('lb2', 4000), [garp(4000, node)]]))).toBe(
    expected,
  );
});

describe('after healing', () => {
  const evaluate = (phase: Phase, packets: Packet[][], logs = restart()) =>
    summarize(buildReturnChecks(phase)[0], record(heal(phase), packets, logs));
  it.each([
    ['', 5270, 'passed', '3.27 s'],
    ['', 5280, 'failed', '3.28 s'],
    [', preempt: 2s', 8250, 'passed', '6.25 s'],
    [', preempt: 2s', 8280, 'failed', '6.28 s'],
    [', preempt: 2s', 5250, 'failed', '3.25 s: it should have waited 4.25 s'],
    [', startup: 5s', 10_250, 'passed', '8.25 s'],
    [', startup: 5s', 5250, 'failed', '3.25 s: it should have waited 5.00 s'],
  ])('return.master counts from the BACKUP state%s, advert at %i ms', (extra, ms, verdict, text) =>
    expect(evaluate(createCase('kill:lb1', extra), [steady('lb1', ms)])).toBe(
      `${verdict}: first advert from lb1 after ${text}`,
    ),
  );
  const scriptResult = 'VRRP_Script(a) succeeded';
  it.each([
    [2400, [], 'passed'],
    [2401, [], 'failed'],
    [3400, [scriptResult], 'passed'],
    [3401, [scriptResult], 'failed'],
    [3400, [scriptResult, '(VI) master set to 10.0.0.12'], 'failed'],
    [3400, ['(VI) Entering MASTER STATE', scriptResult], 'failed'],
  ])(
    'return.master with startup ending at 2400 ms and a priority change at %i ms after %j has %s',
    (ms, lines, verdict) => {
      const logs = [
        log('lb1', 'Starting Keepalived v2.3.3', 1900),
        log('lb1', '(VI) Entering BACKUP STATE (init)', 2000),
        log('lb1', 'Startup complete', 2400),
        ...lines.map((line) => log('lb1', line, ms - 1)),
        log('lb1', '(VI) Changing effective priority from 100 to 192', ms),
      ];
      expect(evaluate(killed, [steady('lb1', 5650)], logs)).toMatch(new RegExp(`^${verdict}`));
    },
  );
  it.each([
    [5650, 'passed'],
    [5700, 'failed'],
  ])('return.master counts from the initial state of the last instance: an advert at %i ms has %s', (ms, verdict) => {
    const logs = [
      log('lb1', '(VI) Entering BACKUP STATE (init)', 2000),
      log('lb1', '(OTHER) Entering BACKUP STATE (init)', 2400),
    ];
    expect(evaluate(killed, [steady('lb1', ms)], logs)).toMatch(new RegExp(`^${verdict}`));
  });
  it('return.master counts from the change if keepalived stayed master', () => {
    expect(evaluate(createCase('drop-egress:lb1'), [steady('lb1', 4775)], [])).toMatch(/^passed/);
    expect(evaluate(createCase('drop-egress:lb1'), [steady('lb1', 4776)], [])).toMatch(/^failed/);
  });
  it.each([
    ['failed', 4000, 7250, 'passed'],
    ['timed_out', 4000, 7250, 'passed'],
    ['failed', 4000, 7300, 'failed'],
    ['succeeded', 4000, 7250, 'failed'],
    ['failed', 60_000, 63_250, 'failed'],
  ])(
    'return.master after a script that %s, and succeeds at %i ms: an advert at %i ms has %s',
    (result, upMs, ms, verdict) => {
      const logs = [
        log('lb1', `VRRP_Script(a) ${result}`, 500),
        log('lb1', '(VI) Entering BACKUP STATE', 1100),
        log('lb1', 'VRRP_Script(a) succeeded', upMs),
      ];
      const tracked = createCase('cut:lb1', ', track: [{ script: "true", interval: 3s }]');
      expect(evaluate(tracked, [steady('lb1', ms)], logs)).toMatch(new RegExp(`^${verdict}`));
    },
  );
  it('return.master ignores a keepalived process that has been replaced', () =>
    expect(
      evaluate(killed, [steady('lb1', 5250)], [log('lb1', '(VI) Entering BACKUP STATE', 1100), ...restart()]),
    ).toMatch(/^passed/));
  it.each([
    [5250, 5550, 'passed'],
    [5250, 5551, 'failed'],
    [5276, 5500, 'failed'],
  ])('return.master with the MASTER state at %i ms and an advert at %i ms has %s', (stateMs, ms, verdict) =>
    expect(
      evaluate(killed, [steady('lb1', ms)], [...restart(), log('lb1', '(VI) Entering MASTER STATE', stateMs)]),
    ).toMatch(verdict),
  );
  it('return.master does not count a resignation as a failback', () =>
    expect(evaluate(killed, [resignation('lb1', 1200), steady('lb1', 5280)])).toMatch(/^failed.* after 3.28 s/));

  it.each([
    ['a sync group', createSyncCase, 'kill:lb1'],
    ['a keepalived that kept running', createCase, 'cut:lb1'],
  ])('return.master does not hold %s to preempt_delay', (_, create, fault) =>
    expect(evaluate(create(fault, ', preempt: 9s'), [steady('lb1', 3000)])).toMatch(/^passed/),
  );

  it('return.master waits for keepalived', () =>
    expect(evaluate(killed, [], restart().slice(0, 1))).toBe('failed: keepalived on lb1 is still starting'));
  it('VRRP settles at the failback, or when the timers of a restarted backup expire', () => {
    const backup = createCase('stop:lb2/keepalived');
    expect(findVrrpSettleTimeUs(record(backup, [], restart('lb2')), backup)).toBe(5_500_000 + 1000 * JITTER_MS);
    expect(findVrrpSettleTimeUs(record(killed, [adverts('lb1', 5000)], restart()), killed)).toBe(5_000_000);
    const server = createCase('kill:rs1');
    expect(findVrrpSettleTimeUs(record(server, []), server)).toBe(0);
  });
});

it('a partition must leave two masters', () => {
  const split = createCase('partition:lb1+lb2');
  const recording = record(split, [steady('lb1', 4000), steady('lb2', 4500)]);
  expect(summarize(buildTransitionChecks(split)[0], recording)).toBe('passed: VI: lb2 and lb1 in the last 3.00 s');
  expect(summarize(buildTransitionChecks(split)[0], record(split, [steady('lb1', 4000)]))).toMatch(/^failed/);
});

it.each([
  ['passed: the master did not change', [steady('lb1', 500)]],
  ['passed: first advert from lb2 after 3.00 s; announcements: 1 time', [steady('lb2', 4000), [garp(4000)]]],
  ['failed: first advert from lb2 after 3.00 s; announcements: none', [steady('lb2', 4000)]],
  ['failed: first advert from lb2 after 8.00 s', [steady('lb2', 9000), [garp(9000)]]],
])('a takeover by a tracker has %s', (expected, packets) => {
  const phase = createCase('kill:rs1', ', track: [{ script: check, interval: 1s, fall: 1, rise: 1 }]');
  expect(summarize(buildTrackerChecks(phase)[0], record(phase, packets))).toMatch(expected);
});

it.each([
  ['passed: first advert from lb2 after 9.00 s', 10_000, ''],
  ['inconclusive: first advert from lb2 after 12.00 s, but no script timed out', 13_000, ''],
  [
    'passed: first advert from lb2 after 12.00 s',
    13_000,
    'Track script check is already running, expect idle - skipping run',
  ],
])("a takeover after the failure of a director's program is %s", (expected, takeoverMs, line) => {
  const phase = createCase('stop:lb1/app', ', track: [{ script: check, interval: 1s, fall: 5, rise: 1 }]');
  const recording = record(phase, [steady('lb2', takeoverMs), [garp(takeoverMs)]], [logEntry('lb1', line, 3000)]);
  expect(summarize(buildTrackerChecks(phase)[0], recording)).toMatch(expected);
});

it.each([
  ['isolate:lb1', '', 'inconclusive'],
  ['isolate:lb1', 'haproxy: Server app/rs1 is DOWN, reason: Layer4 timeout', 'passed'],
  ['kill:rs1', '', 'passed'],
])('a takeover that needs the time of a hanging script after %s and %j is %s', (fault, line, verdict) => {
  const phase = createCase(fault, ', track: [{ script: check, interval: 1s, fall: 5, rise: 1 }]');
  const recording = record(phase, [steady('lb2', 13_000), [garp(13_000)]], [logEntry('lb1', line, 3000)]);
  expect(summarize(buildTrackerChecks(phase)[0], recording)).toMatch(`${verdict}: first advert from lb2 after 12.00 s`);
});

it.each([
  ['leaves its sessions up', undefined, 'inconclusive'],
  ['ends a session after 3 s', 3000, 'passed'],
  ['ends a session after 1 s', 1000, 'inconclusive'],
  ['ends a session only after the takeover', 90_000, 'inconclusive'],
])('a slow tracker beside a routing daemon is judged if the fault %s', (_, holdTimeMs, verdict) => {
  const plain = createCase('isolate:lb1', ', track: [{ script: check, interval: 1s, fall: 5, rise: 1 }]');
  const routing = { program: 'bird', file: { path: 'bird.conf', base64: '', mode: 0o644 } };
  const nodes = plain.lab.nodes.map((node) => (node.name === 'lb1' ? { ...node, routing } : node));
  const links = { family: 4, members: ['lb1'], routers: ['router'], adjacencies: [] };
  const withdrawal = { domain: { ...links, holdTimeMs }, from: 'lb1', notified: false } as unknown as Withdrawal;
  const phase = { ...plain, lab: { ...plain.lab, nodes }, withdrawals: holdTimeMs ? [withdrawal] : [] };
  const recording = record(phase, [steady('lb2', 13_000), [garp(13_000)]]);
  expect(summarize(buildTrackerChecks(phase)[0], recording)).toMatch(`${verdict}: first advert from lb2 after 12.00 s`);
});

it.each([
  [10_000, 'passed'],
  [13_000, 'inconclusive'],
])(
  'in a step that may harm another service, an outage until a takeover at %d ms is %s',
  async (takeoverMs, verdict) => {
    const { lab, step } = createCase('stop:lb1/app', ', track: [{ script: check, interval: 1s, fall: 5, rise: 1 }]');
    const scenario = [{ ...step, gaps: { other: { id: 'single-director' } } } as const];
    const packets = steady('lb2', takeoverMs);
    const options = { settledMs: takeoverMs, packets, edits: [loseRequests(1000, takeoverMs)] };
    const { outage } = await runPhase({ ...lab, scenario }, options);
    expect(outage.verdict).toBe(verdict);
  },
);

describe('the election', () => {
  const instance = requireDefined(killed.lab.vrrp[0], 'VI');
  it.each([
    ['passed: lb1 (priority 192)', [adverts('lb1', 6500)]],
    ['inconclusive: lb1 (priority 192)', [adverts('lb1', 6499)]],
    ['failed: lb2 (priority 128)', [adverts('lb2', 6500)]],
    ['failed: lb1 (priority 192) and lb2 (priority 128)', [adverts('lb2', 2000), adverts('lb1', 6500)]],
    ['failed: lb1 (priority 100, expected 192)', [[vrrpPacket(6500, { srcMac: mac('lb1') })]]],
    ['failed: no adverts', []],
  ])('vrrp.master %s', (expected, packets) =>
    expect(summarize(buildVrrpMasterCheck(instance), record(killed, packets, restart('lb2')))).toBe(
      `${expected} in the last 4.50 s`,
    ),
  );
  it.each([
    ['passed: lb1 uses ID 51', adverts('lb1', 4500)],
    ['failed: lb2 uses ID 52', [vrrpPacket(1, { src: '10.0.0.12', id: 52 })]],
    ['failed: no adverts', []],
  ])('vrrp.id %s', (expected, packets) =>
    expect(summarize(buildVrrpIdCheck(killed.lab, instance), record(killed, [packets]))).toBe(expected),
  );
});

it.each([
  ['cut:lb1', ''],
  ['kill:lb1', ', preempt: false'],
  ['kill:lb1', ', preempt: 2s'],
  ['partition:lb1+lb2', ''],
])('describes the checks of %s%s', (fault, extra) => {
  const phase = createCase(fault, extra);
  expect([...buildTransitionChecks(phase), ...buildReturnChecks(phase)].map(describePlannedCheck)).toMatchSnapshot();
});
