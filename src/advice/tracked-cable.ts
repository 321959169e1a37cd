import { isCable } from '../model/lookup.ts';
import { type Rule, valueAt } from './rule.ts';

export const trackedCable: Rule = {
  id: 'tracked-peer-link',
  title: 'a cable between two directors on which both depend',
  why: 'Where only two directors are on a wire, each sees the other’s end: when one of them loses power, or the cable breaks, both cards lose their carrier. An instance that runs there, or tracks it without a weight, goes to FAULT on both (keepalived.conf(5), track_interface), and nobody has the addresses. *Evidence:* keepalived 2.3.3 with such a tracked segment: no master until the cable is mended.',
  instead:
    'Put a switch between them, or run the instance where clients are; do not track the cable, or give it a weight.',
  find: ({ lab }) =>
    lab.vrrp.flatMap((vrrp) => {
      const { name, segment, members, track } = vrrp;
      const depends = [
        { segment, at: valueAt('vrrp', name, 'on') },
        ...track.flatMap((t, i) =>
          'segment' in t && t.weight === 0 ? [{ segment: t.segment, at: valueAt('vrrp', name, 'track', i) }] : [],
        ),
      ];
      const names = members.map((m) => m.node);
      return depends
        .filter((d) => isCable(lab, d.segment, names))
        .map((d) => ({
          at: d.at,
          message: `only ${names.join(' and ')} are on ${d.segment}: when one of them is gone, the other one’s card has no carrier, and ${name} has no master`,
        }));
    }),
};
