import { isPointToPoint } from '../../../core/model/lookup.ts';
import { type LintRule, locateValue } from '../rule.ts';

export const trackedPeerLinkRule: LintRule = {
  id: 'tracked-peer-link',
  title: 'a direct link between two directors that both depend on',
  reason:
    'When two directors are connected back to back, both lose carrier if either loses power or the link breaks. An instance that runs on that link, or tracks it without a weight, enters the FAULT state on both (keepalived.conf(5), track_interface), so neither has the addresses. *Evidence:* keepalived 2.3.3 tracking such a segment has no master until the link is restored.',
  fix: "Put a switch between the directors, or run the instance on the clients' segment. Track the link with a weight, or not at all.",
  find: ({ lab }) =>
    lab.vrrp.flatMap((vrrp) => {
      const { name, segment, members, track } = vrrp;
      const dependencies = [
        { segment, location: locateValue('vrrp', name, 'on') },
        ...track.flatMap((t, i) =>
          'segment' in t && t.weight === 0
            ? [{ segment: t.segment, location: locateValue('vrrp', name, 'track', i) }]
            : [],
        ),
      ];
      const names = members.map((m) => m.node);
      return dependencies
        .filter((d) => isPointToPoint(lab, d.segment, names))
        .map((d) => ({
          location: d.location,
          message: `only ${names.join(' and ')} are on ${d.segment}: if one goes down, the other loses carrier and ${name} has no master`,
        }));
    }),
};
