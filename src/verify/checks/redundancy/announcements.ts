import { getAddressFamily } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { formatList } from '../../../core/text/list.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import type { Action } from '../../actions/action.ts';
import { findMasterPeriods } from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/frames.ts';
import { findAddressAnnouncements } from '../../analysis/vrrp-sender.ts';
import { SCHEDULING_MARGIN_MS } from '../../prediction/budget.ts';
import type { TimeRange } from '../../recording/recording.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';
import { formatAlternatives } from './takeover.ts';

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
