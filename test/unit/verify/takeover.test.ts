import { describe, expect, it } from 'vitest';
import { getNode, getNodeMacs } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { buildTakeoverCheck, hasAnnouncementRace } from '../../../src/verify/checks/takeover.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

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

describe('takeover check', () => {
  /**
   * Runs the takeover check on the adverts captured up to `untilMs`. The fault is injected at time 0 and takes effect
   * by `faultDelayMs`. `silences` says whether it stops the old master's adverts.
   */
  async function evaluateDelayed(
    faultDelayMs: number,
    silences: boolean,
    untilMs: number,
    ...adverts: readonly Transmission[]
  ) {
    const packets = adverts.map(([name, timeMs, priority = 100]) => {
      const mac = getNodeMacs(getNode(lab, name))[0];
      const from = { segment: vrrp?.segment, srcMac: mac, src: '192.168.100.11' };
      return { kind: 'vrrp', timeUs: timeMs * 1000, ...from, id: vrrp?.id, priority };
    });
    const capture = { latestTimeUs: untilMs * 1000, packetsSince: () => packets } as never;
    const budget = { ms: 3000, description: 'three adverts' };
    const span = { startUs: 0, endUs: faultDelayMs * 1000 };
    const check = buildTakeoverCheck('it', { vrrp: vrrp as never, to: lb1, from: lb2 }, span, budget, {
      silencesOldMaster: silences,
    });
    const { ok, final, stall, actual } = await check.observe({ capture } as Partial<Testbed> as Testbed);
    if (ok) return `passed: ${actual}`;
    if (stall) return `inconclusive (${stall}): ${actual}`;
    return `${final ? 'failed' : 'pending'}: ${actual}`;
  }
  const evaluate = (untilMs: number, ...adverts: readonly Transmission[]) =>
    evaluateDelayed(0, false, untilMs, ...adverts);
  it('passes at the first advert if the old master is silent', async () => {
    expect(await evaluate(2100, ['lb2', 500], ['lb1', 2000])).toBe('passed: first advert from lb1 after 2.00 s');
    expect(await evaluate(2200, ['lb1', 2000], ['lb2', 2090])).toBe('passed: first advert from lb1 after 2.00 s');
  });
  it('tolerates a late advert from the old master once it goes silent', async () => {
    const description = 'first advert from lb1 after 2.00 s, and lb2 was still sending 174 ms later';
    expect(await evaluate(3000, ['lb1', 2000], ['lb2', 2174])).toBe(`pending: ${description}`);
    expect(await evaluate(3700, ['lb1', 2000], ['lb2', 2174], ['lb1', 3000])).toBe(`passed: ${description}`);
  });
  it('fails if the old master keeps sending adverts', async () => {
    const description = 'first advert from lb1 after 2.00 s, and lb2 was still sending 1.50 s later';
    expect(await evaluate(9000, ['lb1', 2000], ['lb2', 2500], ['lb2', 3500])).toBe(`failed: ${description}`);
  });
  it('allows a delay up to the margin', async () => {
    expect(await evaluate(4100, ['lb1', 3990])).toMatch('passed');
    expect(await evaluate(4100, ['lb1', 4010])).toMatch('failed');
    expect(await evaluate(4100, ['lb2', 4010])).toBe('pending: no adverts from lb1');
  });
  it('fails if the takeover happens before preempt_delay expires', async () => {
    const captureWithAdvert = (timeMs: number) => {
      const from = { segment: vrrp?.segment, srcMac: getNodeMacs(lb1)[0], src: '192.168.100.11' };
      return {
        latestTimeUs: 9_000_000,
        packetsSince: () => [{ kind: 'vrrp', timeUs: timeMs * 1000, ...from, id: vrrp?.id, priority: 100 }],
      };
    };
    const budget = { ms: 6000, description: 'preempt_delay' };
    const evaluateAdvertAt = (timeMs: number) =>
      buildTakeoverCheck('it', { vrrp: vrrp as never, to: lb1, from: lb2 }, { startUs: 0, endUs: 0 }, budget, {
        minDelayMs: 4000,
      }).observe({
        capture: captureWithAdvert(timeMs),
      } as never);
    expect(await evaluateAdvertAt(1900)).toMatchObject({
      ok: false,
      final: true,
      actual: 'first advert from lb1 after 1.90 s: it should have waited 4.00 s',
    });
    expect(await evaluateAdvertAt(4100)).toMatchObject({ ok: true });
  });
  it("measures from the old master's last advert when the fault is slow to silence it", async () => {
    const description = 'first advert from lb1 after 3.40 s (the fault took 1.60 s to silence lb2)';
    expect(await evaluateDelayed(1900, true, 5100, ['lb2', 600], ['lb2', 1600], ['lb1', 5000])).toBe(
      `passed: ${description}`,
    );
    expect(await evaluateDelayed(1900, true, 7100, ['lb2', 1600], ['lb1', 7000])).toMatch('failed');
  });
  it('measures from a late priority-0 advert', async () => {
    expect(await evaluateDelayed(1900, true, 5500, ['lb2', 1600, 0], ['lb1', 5400])).toMatch(
      'passed: first advert from lb1 after 3.80 s',
    );
  });
  it('does not measure from an advert sent after the fault took effect', async () => {
    expect(await evaluateDelayed(100, true, 5200, ['lb2', 2000], ['lb1', 5100])).toMatch('failed');
  });
  it('measures from the change if the old master continues until it receives an advert', async () => {
    expect(await evaluateDelayed(100, false, 5200, ['lb2', 4900], ['lb1', 5100])).toMatch('failed');
  });
  it('is inconclusive when a slow host may have caused the delay', async () => {
    const description =
      'inconclusive (the change took up to 2.00 s to take effect on this machine): first advert from lb1 after 5.10 s';
    expect(await evaluateDelayed(2000, false, 5200, ['lb2', 4900], ['lb1', 5100])).toBe(description);
    expect(await evaluateDelayed(2000, false, 9900, ['lb1', 5100], ['lb2', 9000])).toMatch('failed');
  });
});
