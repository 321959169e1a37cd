import { takenCardName } from '../kernels/device-names.ts';
import type { Interface } from '../model/node.ts';
import { didYouMean } from '../nearest.ts';
import { onSegment } from './resolve-address.ts';
import { mtuOfCard } from './resolve-mtu.ts';
import type { Resolver } from './resolver.ts';
import { NODE_KEYS, type RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

type RawNode = RawLab['nodes'][string];

/** An interface as declared in the lab file. */
interface InterfaceSpec {
  readonly segment: string;
  readonly value: unknown;
  readonly path: YamlPath;
  readonly named: { readonly name: string; readonly path: YamlPath } | undefined;
  /** The MTU set explicitly on the interface. */
  readonly mtu?: number | undefined;
}

/**
 * Resolves a node's interfaces: one per segment key, in segment order, then those in its `interfaces` list. Unnamed
 * interfaces are named by index with `getDefaultName` (eth0, eth1 and so on by default).
 */
export function resolveCards(r: Resolver, node: string, raw: RawNode, called = plain): Interface[] {
  const wanted = wantedCards(r, node, raw);
  reportNames(r, node, wanted, called);
  return wanted.map(({ segment, value, path, named, mtu }, i) => {
    const texts = value === 'none' ? [] : ([value].flat() as string[]);
    const addresses = texts.flatMap((text, n) => {
      const at = Array.isArray(value) ? [...path, n] : path;
      return onSegment(r, text, segment, at, `the address of node "${node}"`) ?? [];
    });
    const size = mtuOfCard(r, { segment, addresses, mtu }, path);
    return {
      name: named?.name ?? called(i),
      segment,
      addresses,
      mac: r.macs.give(addresses, `${node}/${plain(i)}`),
      ...(size === undefined ? {} : { mtu: size }),
    };
  });
}

function plain(index: number): string {
  return `eth${index}`;
}

function wantedCards(r: Resolver, node: string, raw: RawNode): readonly InterfaceSpec[] {
  const wanted: InterfaceSpec[] = [];
  for (const segment of r.segments.keys()) {
    if (NODE_KEYS.includes(segment) || raw[segment] === undefined) continue;
    const name = raw.interface_names?.[segment];
    const named = name === undefined ? undefined : { name, path: ['nodes', node, 'interface_names', segment] };
    wanted.push({ segment, value: raw[segment], path: ['nodes', node, segment], named });
  }
  for (const [segment] of Object.entries(raw.interface_names ?? {}))
    if (!wanted.some((w) => w.segment === segment) && !r.isDropped(`segments.${segment}`))
      r.wrong(
        ['nodes', node, 'interface_names', segment],
        r.segments.has(segment)
          ? `"${node}" has no interface on segment "${segment}"; add ${segment}: ADDRESS to the node`
          : `there is no segment "${segment}"${didYouMean(segment, r.segments.keys())}`,
        'key',
      );
  for (const [i, card] of (raw.interfaces ?? []).entries()) {
    const path = ['nodes', node, 'interfaces', i];
    const named = card.name === undefined ? undefined : { name: card.name, path: [...path, 'name'] };
    if (r.segments.has(card.on))
      wanted.push({
        segment: card.on,
        value: card.address ?? 'none',
        path: [...path, 'address'],
        named,
        mtu: card.mtu,
      });
    else if (!r.isDropped(`segments.${card.on}`))
      r.wrong([...path, 'on'], `there is no segment "${card.on}"${didYouMean(card.on, r.segments.keys())}`);
  }
  return wanted;
}

/** Reports interface names that are reserved, duplicated, or equal to the name of another of the node's segments. */
function reportNames(r: Resolver, node: string, wanted: readonly InterfaceSpec[], called: typeof plain): void {
  for (const [i, { segment, named }] of wanted.entries()) {
    if (!named) continue;
    const { name, path } = named;
    const taken = takenCardName(name);
    const twin = wanted.findIndex((w, n) => n !== i && (w.named?.name ?? called(n)) === name);
    const other = wanted[twin];
    if (taken !== undefined) r.wrong(path, `an interface cannot be named "${name}": ${taken}`);
    else if (other?.named && twin < i)
      r.wrong(path, `"${node}" already has an interface "${name}" on segment "${other.segment}"`);
    else if (other && !other.named)
      r.wrong(
        path,
        `"${name}" is the default name of the interface on segment "${other.segment}"; rename that interface too`,
      );
    else if (segment !== name && wanted.some((w) => w.segment === name))
      r.wrong(path, `"${name}" is also a segment that "${node}" is on; choose another name`);
  }
}
