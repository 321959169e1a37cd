import { KEEPALIVED, KEEPALIVED_CONF } from '../../drivers/keepalived-conf.ts';
import { eventually } from '../../eventually.ts';
import { broughtPath } from '../../layout/files.ts';
import { type LabExecutor, ObservationError } from '../../plan/hand.ts';
import { script } from '../../shell.ts';
import { announcedBy } from '../announcements.ts';
import type { FaultInjector } from '../injector.ts';
import { configure, preference, vips } from '../routing.ts';
import { weigh } from '../server.ts';

export const drainInjector: FaultInjector = {
  inject: (hand, { node }) =>
    announcedBy(hand.lab, node).length > 0
      ? configure(hand, node, preference(hand.lab, node, 'last'))
      : weigh(hand, node, (control, service, real) => control.setWeight(service, real, 0)),
  heal: (hand, { node }) =>
    announcedBy(hand.lab, node).length > 0
      ? configure(hand, node, preference(hand.lab, node, 'usual'))
      : weigh(hand, node, (control, service, real) => control.restoreWeight(service, real, real.weight)),
};

export const withdrawInjector: FaultInjector = {
  inject: (hand, { node }) => configure(hand, node, vips(hand.lab, node, 'no ')),
  heal: (hand, { node }) => configure(hand, node, vips(hand.lab, node, '')),
};

/** keepalived's PID file. */
const PID_FILE = '/run/keepalived.pid';
/** How long to wait for keepalived to log the reload. */
const HEARD_MS = 10_000;

/** Counts the reload messages in keepalived's log. */
async function reloads(hand: LabExecutor, node: string): Promise<number> {
  const stream = await hand.engine.logs(hand.containerOf(node), {
    follow: false,
    timestamps: false,
    signal: hand.signal,
  });
  let text = '';
  for await (const chunk of stream) text += String(chunk);
  return text.split('\n').filter((line) => line.startsWith(`${KEEPALIVED}: `) && /\breload/i.test(line)).length;
}

export const reloadInjector: FaultInjector = {
  async inject(hand, { node, brings }) {
    const before = await reloads(hand, node);
    const { at } = await hand.timed(
      node,
      script('reload', 'apply', KEEPALIVED_CONF, PID_FILE, ...(brings ? [broughtPath(brings)] : [])),
    );
    const heard = async () => ((await reloads(hand, node)) > before ? true : undefined);
    if (!(await eventually(heard, { within: HEARD_MS, every: 50, signal: hand.signal })))
      throw new ObservationError(`keepalived on ${node} did not react to SIGHUP`);
    return at;
  },
  heal: async (hand, { node }) => (await hand.timed(node, script('reload', 'restore', KEEPALIVED_CONF, PID_FILE))).at,
};
