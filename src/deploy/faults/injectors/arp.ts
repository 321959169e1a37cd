import { getNode } from '../../../core/model/lookup.ts';
import { shellCommand } from '../../../core/util/shell.ts';
import type { FaultInjector } from '../injector.ts';

export const poisonInjector: FaultInjector = {
  async inject(executor, { node, amount = '' }) {
    const device = getNode(executor.lab, node).interfaces[0]?.name ?? '';
    const { startedAtUs } = await executor.runTimed(
      node,
      shellCommand(
        `ip addr add $1/32 dev $2; arping -q -U -c 2 -w 1 -I $2 -s $1 $1 || true; ip addr show dev $2 | grep -qF "inet $1/"`,
        amount,
        device,
      ),
    );
    return startedAtUs;
  },
  async heal(executor, { node, amount = '' }) {
    const device = getNode(executor.lab, node).interfaces[0]?.name ?? '';
    const { startedAtUs } = await executor.tryRunTimed(node, ['ip', 'addr', 'del', `${amount}/32`, 'dev', device]);
    // The wrong entries would otherwise outlast the fault until they fail their next reachability probe.
    await Promise.all(executor.lab.nodes.map((n) => executor.tryRun(n.name, ['ip', 'neigh', 'flush', 'to', amount])));
    return startedAtUs;
  },
};
