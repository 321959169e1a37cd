// Scripts move addresses that no VRRP instance lists, so only the directors' interfaces can show who has them.

import { getTargetedDataPlane } from '../../../cluster/faults/definitions.ts';
import { isNodeResponsive } from '../../../cluster/faults/server-effects.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getNode, getVrrpMemberNames } from '../../../core/model/lookup.ts';
import { type Fault, type FaultStep, waives } from '../../../core/model/step.ts';
import { formatFirstItems, formatList } from '../../../core/text/format.ts';
import { groupBy } from '../../../core/util/lists.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import type { Action } from '../../actions/action.ts';
import { describePhase, type Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, type Stage } from '../check.ts';
import { withProtectionGap } from '../unprotected.ts';

/** How long a notify script may take to remove an address, after the failover has settled. */
const SCRIPT_TIMEOUT_MS = 10_000;
const READ_INTERVAL_MS = 1000;
const MAX_NAMED_ADDRESSES = 3;

/** The directors that have each address, if there are several. */
type SharedAddresses = Readonly<Record<string, readonly string[]>>;

function createReadAction(name: string, directors: readonly string[]): Action<SharedAddresses> {
  return {
    name,
    async run(testbed) {
      const read = async (node: string) => {
        const assigned = await testbed.getAdmin(node).listAddresses();
        const addresses = assigned.filter((one) => one.interface !== 'lo').map((one) => one.address.split('/')[0]);
        return [...new Set(addresses)].map((address) => ({ node, address }));
      };
      const all = (await Promise.all(directors.map(read))).flat();
      const shared = [...groupBy(all, ({ address }) => address)].filter(([, owners]) => owners.length > 1);
      return Object.fromEntries(shared.map(([address, owners]) => [address, owners.map(({ node }) => node)]));
    },
  };
}

/** Lists the members of the redundant instances in which a step fails a director. `vip.arp` suffices for a written step without scripts. */
function listPeers(lab: Lab, { faults, hazard }: FaultStep): readonly string[] {
  const hasScripts = (node: string) => /notify|include/.test(readFileText(getNode(lab, node).keepalived));
  const failing = faults.filter(({ kind, node }) => kind !== 'reload' && (hazard || hasScripts(node)));
  const groups = lab.vrrp.map(getVrrpMemberNames).filter((names) => failing.some(({ node }) => names.includes(node)));
  return [...new Set(groups.filter((names) => names.length > 1).flat())];
}

/** Reads the addresses that the directors share on purpose, before a step. */
export function listAddressBaselineActions(lab: Lab, step: FaultStep): readonly Action<SharedAddresses>[] {
  const peers = listPeers(lab, step);
  return peers.length > 0 ? [createReadAction('read the addresses before the fault', peers)] : [];
}

/** Checks that a phase has left no address on two directors that both reach the network. */
export function planUniqueAddressCheck(lab: Lab, phase: Phase): Stage {
  const { step, active } = phase;
  const [baseline] = listAddressBaselineActions(lab, step);
  const hasSplitBrain = step.expectsSplitBrain === true && active.length > 0;
  const staysConnected = (fault: Fault) =>
    isNodeResponsive(fault) && fault.segments.length === 0 && !fault.other && !getTargetedDataPlane(lab, fault);
  const directors = listPeers(lab, step).filter((name) =>
    active.every(({ fault }) => fault.node !== name || staysConnected(fault)),
  );
  if (!baseline || directors.length < 2 || (hasSplitBrain && !waives(step, 'address removal'))) return {};
  const read = { ...createReadAction('read the addresses', directors), repeatMs: READ_INTERVAL_MS };
  const evaluate = (recording: Recording): Evaluation => {
    const before = recording.result(baseline).value;
    const shared = Object.entries(recording.result(read).value).filter(([address]) => !before[address]);
    const texts = [...Map.groupBy(shared, ([, nodes]) => formatList(nodes))].map(([nodes, entries]) => {
      const addresses = entries.map(([address]) => address);
      return `${formatFirstItems(addresses, MAX_NAMED_ADDRESSES)} ${addresses.length > 1 ? 'are' : 'is'} on ${nodes}`;
    });
    return { verdict: passIf(shared.length === 0), actual: texts.join(', ') || 'no address is on two directors' };
  };
  const expected = `no address is on two directors ${describePhase(phase)}, unless it was before`;
  const check = {
    id: 'vip.unique',
    subject: lab.lab,
    expected,
    waitMs: hasSplitBrain ? 0 : SCRIPT_TIMEOUT_MS,
    evaluate,
  } as const;
  return {
    actions: [read],
    checks: [withProtectionGap(check, phase, hasSplitBrain ? { id: 'stale-address' } : undefined)],
  };
}
