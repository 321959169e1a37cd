import { getAddressFamily } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatMs } from '../../../core/net/duration.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/list.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import type { Action } from '../../actions/action.ts';
import { findMasterPeriods } from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/frames.ts';
import { isFrameFromMember } from '../../analysis/vrrp-sender.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import type { TimeRange } from '../../recording/recording.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';
import { formatAlternatives } from './takeover.ts';

/** Returns a node's gratuitous ARPs and unsolicited neighbour advertisements for an instance's addresses. */
export function findAddressAnnouncements(vrrp: VrrpInstance, node: LabNode, packets: readonly Packet[]) {
  // Instances on different segments can use the same link-local address.
  const isInstanceAddress = (target: string, segment: string) =>
    vrrp.addresses.some((a) => a.address === target) && (segment === vrrp.segment || !target.startsWith('fe80:'));
  return packets
    .filter((p) => p.kind === 'arp' || p.kind === 'neighbour')
    .filter((p) =>
      p.kind === 'arp' ? p.sender === p.target : p.op === 'advertisement' && p.dstMac.startsWith('33:33'),
    )
    .filter((p) => isInstanceAddress(p.target, p.segment) && isFrameFromMember(vrrp, node, p, packets))
    .map((p) => ({ ...p, address: p.target }));
}

/**
 * Returns whether the yielding director announced an address after the preferred one did, with no correction within an
 * advert interval. Clients use the last announcement they receive.
 */
export function hasAnnouncementRace(
  vrrp: VrrpInstance,
  yielding: LabNode,
  preferred: LabNode,
  packets: readonly Packet[],
): boolean {
  const announced = findAddressAnnouncements(vrrp, preferred, packets);
  return findAddressAnnouncements(vrrp, yielding, packets).some((stale) => {
    const sameAddress = announced.filter((a) => a.address === stale.address);
    const correction = sameAddress.find((a) => a.timeUs > stale.timeUs);
    return (
      sameAddress.some((a) => a.timeUs < stale.timeUs) &&
      !(correction && correction.timeUs - stale.timeUs <= vrrp.advertIntervalMs * 1000)
    );
  });
}

/** Checks that the new master announces every address of an instance after a change (RFC 5798 §6.4). */
export function buildAnnouncementChecks(
  phase: 'failover' | 'return',
  vrrp: VrrpInstance,
  masters: readonly LabNode[],
  change: Action<TimeRange>,
  timeoutMs: number,
): readonly Check[] {
  const addresses = vrrp.addresses.map((a) => a.address);
  if (addresses.length === 0) return [];
  const methods = new Set(
    addresses.map((a) => (getAddressFamily(a) === 6 ? 'neighbour advertisement' : 'gratuitous ARP')),
  );
  const check: Check = {
    id: `${phase}.garp`,
    subject: vrrp.name,
    expected: `${formatAlternatives(masters)} announces ${formatList(addresses)} by ${[...methods].join(' or ')}`,
    waitMs: timeoutMs + SCHEDULING_MARGIN_MS,
    evaluate: (recording) => {
      const { startUs, value: window } = recording.result(change);
      const packets = recording.packets({ startUs }, 'control');
      const master = findMasterPeriods(recording, vrrp, startUs)
        .filter((period) => period.startUs >= startUs)
        .flatMap((period) => masters.filter(({ name }) => name === period.node))
        .at(-1);
      const announced = master ? findAddressAnnouncements(vrrp, master, packets) : [];
      const missing = addresses.filter((address) => !announced.some((p) => p.address === address));
      const summary = announced
        .slice(0, 1)
        .map(
          (p) =>
            `${pluralize(announced.length, 'time')}, first after ${formatMs(Math.max(0, p.timeUs - window.startUs) / 1000)}`,
        );
      return {
        verdict: passIf(missing.length === 0),
        actual: [...summary, ...(missing.length > 0 ? [`none for ${formatList(missing)}`] : [])].join('; '),
        // keepalived announces along with its first advert, so only a late takeover can be due to a stall.
        timing: master
          ? undefined
          : { startUs, endUs: recording.nowUs, nodes: masters.map((n) => n.name), delayMs: SCHEDULING_MARGIN_MS },
        ...citeFrames(announced),
      };
    },
  };
  return [check];
}
