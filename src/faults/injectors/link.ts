import type { Fault } from '../../model/fault.ts';
import type { Lab } from '../../model/lab.ts';
import { addressesOf, familyOf, instancesOf, linksOf, macsOf, nodeOf, virtualMacs } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import { linkLocalOf } from '../../net/cidr.ts';
import { parseDuration } from '../../net/duration.ts';
import { script } from '../../shell.ts';
import type { FaultInjector } from '../injector.ts';
import { lift, portsOf, rules, tableOf, wires } from '../wires.ts';

export const cutInjector: FaultInjector = {
  inject: (hand, f) => wires(hand, f.node, f.segments, 'cut'),
  heal: (hand, f) => wires(hand, f.node, f.segments, 'mended'),
};

export const muteInjector: FaultInjector = {
  inject: (hand, f) =>
    rules(
      hand,
      f,
      portsOf(hand, f.node, f.segments).map((p) => `iifname "${p}" counter drop`),
    ),
  heal: lift,
};

export const deafInjector: FaultInjector = {
  inject: (hand, f) =>
    rules(
      hand,
      f,
      portsOf(hand, f.node, f.segments).map((p) => `oifname "${p}" counter drop`),
    ),
  heal: lift,
};

/** Returns the path of the file that exists while the link is flapping. */
function markOf(fault: Fault): string {
  return `/lab/${tableOf(fault)}`;
}

export const flapInjector: FaultInjector = {
  async inject(hand, f) {
    const pause = String((parseDuration(f.amount ?? '') ?? 0) / 1000);
    const ports = portsOf(hand, f.node, f.segments);
    return (await hand.timedInFabric(script('flap', 'on', markOf(f), pause, ...ports))).at;
  },
  async heal(hand, f) {
    await hand.runInFabric(script('flap', 'off', markOf(f), ...portsOf(hand, f.node, f.segments)));
    return hand.now();
  },
};

/**
 * Builds nftables matches for the frames that a node sends. Virtual MACs are shared between directors, so those frames
 * are also matched by source IP address.
 */
function sentBy(lab: Lab, node: LabNode): readonly string[] {
  const own = [...addressesOf(node), ...linksOf(node).map((l) => linkLocalOf(l.mac))];
  const virtual = [...new Set(instancesOf(lab, node).flatMap(virtualMacs))].join(', ');
  const from = (word: string, family: 4 | 6) =>
    `ether saddr { ${virtual} } ${word} saddr { ${own.filter((a) => familyOf(a) === family).join(', ')} }`;
  const families = ([4, 6] as const).filter((f) => own.some((a) => familyOf(a) === f));
  return [
    `ether saddr { ${macsOf(node).join(', ')} }`,
    ...(virtual === '' ? [] : families.map((f) => from(f === 4 ? 'ip' : 'ip6', f))),
  ];
}

export const partitionInjector: FaultInjector = {
  inject(hand, f) {
    const all = hand.lab.segments.map((s) => s.name);
    // Match on the source address, because frames that pass through a netem hop do not arrive on the sender's port.
    const between = (from: string, to: string) =>
      portsOf(hand, to, all).flatMap((port) =>
        sentBy(hand.lab, nodeOf(hand.lab, from)).map((frames) => `${frames} oifname "${port}" counter drop`),
      );
    const [one, other] = [f.node, f.other ?? ''];
    return rules(hand, f, [...between(one, other), ...between(other, one)]);
  },
  heal: lift,
};

export const lossInjector: FaultInjector = {
  inject(hand, f) {
    const share = Math.round(Number.parseFloat(f.amount ?? '') * 100);
    const dice = `numgen random mod 10000 < ${share} counter drop`;
    const ports = portsOf(hand, f.node, f.segments);
    return rules(
      hand,
      f,
      ports.flatMap((p) => [`iifname "${p}" ${dice}`, `oifname "${p}" ${dice}`]),
    );
  },
  heal: lift,
};
