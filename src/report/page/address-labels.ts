// A node may have hundreds of VIPs or addresses, which a diagram only counts. The browser uses this too.

import type { DiagramLabel } from './data.ts';

const MAX_LISTED_ADDRESSES = 4;

/** Matches a label such as `VIP 10.0.0.100 on lo`. */
const VIP_LABEL = /^VIP ([^ ,]+)(.*)$/;

/** Returns the addresses for which a label stands. */
export function listLabelVips({ text, vips }: DiagramLabel): readonly string[] {
  return vips ?? VIP_LABEL.exec(text)?.slice(1, 2) ?? [];
}

/** Returns a label such as `VIP 10.0.0.100 and 199 more on lo`. `place` is its end, with the space. */
export function createVipLabel(vips: readonly string[], place = ''): DiagramLabel {
  const others = vips.length > 1 ? ` and ${vips.length - 1} more` : '';
  return { kind: 'vip', text: `VIP ${vips[0]}${others}${place}`, vips, place };
}

function findPlace({ text }: DiagramLabel): string | undefined {
  return VIP_LABEL.exec(text)?.[2];
}

/** Replaces the VIPs of each device by one label, if there are too many to list. */
export function summarizeVips(labels: readonly DiagramLabel[]): readonly DiagramLabel[] {
  const labelsByPlace = Map.groupBy(labels, findPlace);
  return labels.flatMap((label) => {
    const place = findPlace(label);
    const group = labelsByPlace.get(place) ?? [];
    if (place === undefined || group.length <= MAX_LISTED_ADDRESSES) return label;
    return label === group[0] ? createVipLabel(group.flatMap(listLabelVips), place) : [];
  });
}

/** Replaces the addresses of a link by one label, if there are too many to list. Many servers may share a node. */
export function summarizeAddresses(labels: readonly DiagramLabel[]): readonly DiagramLabel[] {
  const addresses = labels.filter(({ kind }) => kind === 'address');
  if (addresses.length <= MAX_LISTED_ADDRESSES) return labels;
  const text = `${addresses[0]?.text} and ${addresses.length - 1} more`;
  return [{ kind: 'address', text }, ...labels.filter(({ kind }) => kind !== 'address')];
}
