import { directors, nodeOf } from '../../model/lookup.ts';
import { shell } from '../../shell.ts';
import type { FaultInjector } from '../injector.ts';

export const poisonInjector: FaultInjector = {
  async inject(hand, { node, amount = '' }) {
    const device = nodeOf(hand.lab, node).interfaces[0]?.name ?? '';
    const { at } = await hand.timed(
      node,
      shell(
        `ip addr add $1/32 dev $2; arping -q -U -c 2 -w 1 -I $2 -s $1 $1 || true; ip addr show dev $2 | grep -qF "inet $1/"`,
        amount,
        device,
      ),
    );
    return at;
  },
  async heal(hand, { node, amount = '' }) {
    const device = nodeOf(hand.lab, node).interfaces[0]?.name ?? '';
    const { at } = await hand.tryTimed(node, ['ip', 'addr', 'del', `${amount}/32`, 'dev', device]);
    // Have the real owner announce the address again, as an operator would.
    await Promise.all(
      directors(hand.lab).map((d) =>
        hand.tryRun(
          d.name,
          shell(
            `dev=$(ip -o addr show to $1 | awk '{ print $2; exit }'); [ -z "$dev" ] || arping -q -U -c 2 -w 1 -I $dev -s $1 $1`,
            amount,
          ),
        ),
      ),
    );
    return at;
  },
};
