import { type Address, contains, isLinkLocal, networkOf, overlaps, parseSubnet, type Subnet } from '../net/cidr.ts';
import type { ConfiguredAddress } from './conf.ts';
import { plainDevice } from './device-name.ts';
import { deviceOf, type ImportedDirector, type SharedVrrpInstance } from './parties.ts';

/** A segment of the lab, with the devices that are on it. */
export interface InferredSegment {
  name: string;
  readonly subnets: Subnet[];
  /** Explanations of anything that was guessed. */
  readonly guesses: string[];
  /** Maps each director to its device on this segment. */
  readonly devices: Map<string, string>;
}

/** The prefix length assumed when only an address is known. */
const USUAL = { 4: 24, 6: 64 } as const;
const LONGEST = { 4: 30, 6: 126 } as const;

/** Formats a subnet in CIDR notation. */
export function subnetText({ address, prefix }: Subnet): string {
  return `${address.text}/${prefix}`;
}

/** Returns whether an address is in one of a segment's subnets. */
export function isOn(wire: InferredSegment, address: Address): boolean {
  return wire.subnets.some((s) => contains(s, address));
}

/** Finds the segment that contains an address. */
export function wireOf(wires: readonly InferredSegment[], address: Address): InferredSegment | undefined {
  return wires.find((w) => isOn(w, address));
}

/** Guesses the subnet of an address, shrinking it to avoid overlap with known subnets. */
export function usualSubnet(address: Address, known: readonly Subnet[]): Subnet {
  let prefix: number = USUAL[address.family];
  const at = () => networkOf({ address, prefix });
  while (prefix < LONGEST[address.family] && known.some((s) => overlaps(s, at()))) prefix++;
  return at();
}

function isWhole({ address, prefix }: ConfiguredAddress): boolean {
  return prefix === undefined || prefix >= (address.family === 4 ? 31 : 127);
}

/** One device of a director, and what is known of the subnets on it. */
interface Attachment {
  readonly party: string;
  readonly dev: string;
  readonly subnets: Subnet[];
  readonly loose: { readonly address: Address; readonly what: string }[];
  readonly instances: Set<string>;
}

/**
 * Groups the directors' devices into segments by shared subnet or VRRP instance. `vips` holds the addresses that do not
 * permanently belong to a machine.
 */
export function wiresOf(
  parties: readonly ImportedDirector[],
  shared: readonly SharedVrrpInstance[],
  vips: ReadonlySet<string>,
): InferredSegment[] {
  const ends = parties.flatMap((party) => endsOf(party, shared, vips));
  const known = ends.flatMap((e) => e.subnets);
  const wires: InferredSegment[] = [];
  const groups = grouped(ends);
  for (const group of groups) {
    const wire: InferredSegment = {
      name: '',
      subnets: [],
      guesses: [],
      devices: new Map(group.map((e) => [e.party, e.dev])),
    };
    for (const subnet of group.flatMap((e) => e.subnets).sort((a, b) => a.prefix - b.prefix))
      if (!wire.subnets.some((s) => overlaps(s, subnet))) wire.subnets.push(subnet);
    wires.push(wire);
  }
  for (const [i, group] of groups.entries()) {
    const wire = wires[i];
    for (const { address, what } of group.flatMap((e) => e.loose)) {
      if (!wire || wireOf(wires, address)) continue;
      const subnet = usualSubnet(address, known);
      wire.subnets.push(subnet);
      known.push(subnet);
      wire.guesses.push(`${subnetText(subnet)}: inferred from ${what} ${address.text} alone`);
    }
  }
  return wires;
}

function endsOf(
  party: ImportedDirector,
  shared: readonly SharedVrrpInstance[],
  vips: ReadonlySet<string>,
): readonly Attachment[] {
  const ends = new Map<string, Attachment>();
  const end = (dev: string): Attachment => {
    const plain = plainDevice(dev);
    const found = ends.get(plain) ?? { party: party.name, dev: plain, subnets: [], loose: [], instances: new Set() };
    ends.set(plain, found);
    return found;
  };
  const take = (held: ConfiguredAddress, dev: string, what: string) => {
    // A link-local address does not identify a segment.
    if (isLinkLocal(held.address)) end(dev);
    else if (isWhole(held)) end(dev).loose.push({ address: held.address, what });
    else end(dev).subnets.push(networkOf({ address: held.address, prefix: held.prefix ?? 0 }));
  };
  for (const { address, prefix, dev } of party.machine?.addresses ?? []) {
    const isHost = prefix >= (address.family === 4 ? 31 : 127);
    if (!isHost) end(dev).subnets.push(networkOf({ address, prefix }));
    else if (!vips.has(address.text)) end(dev).loose.push({ address, what: 'the address' });
  }
  for (const { instance, members, name } of shared) {
    const own = members.find((m) => m.party === party.name)?.instance ?? instance;
    if (!members.some((m) => m.party === party.name)) continue;
    const dev = deviceOf(own);
    end(dev).instances.add(name);
    for (const vip of own.vips) if (vip.dev !== 'lo') take(vip, vip.dev ?? dev, 'the VIP');
    for (const { kind, name: tracked } of own.tracked) if (kind === 'device' && tracked !== 'lo') end(tracked);
    for (const { address } of own.peers) end(dev).loose.push({ address, what: 'the peer' });
  }
  for (const { address, dev } of party.own) end(dev).loose.unshift({ address, what: 'the address' });
  for (const held of party.director.statics) take(held, held.dev ?? 'eth0', 'the address');
  return [...ends.values()];
}

function grouped(ends: readonly Attachment[]): readonly (readonly Attachment[])[] {
  const groups: Attachment[][] = [];
  const isBlank = (e: Attachment) => e.instances.size + e.subnets.length + e.loose.length === 0;
  const reaches = (a: Attachment, b: Attachment) => a.subnets.some((s) => b.loose.some((l) => contains(s, l.address)));
  const joins = (a: Attachment, b: Attachment) =>
    a.party !== b.party &&
    ([...a.instances].some((i) => b.instances.has(i)) ||
      (a.dev === b.dev && (isBlank(a) || isBlank(b))) ||
      a.subnets.some((s) => b.subnets.some((t) => overlaps(s, t))) ||
      reaches(a, b) ||
      reaches(b, a));
  for (const end of ends) {
    const near = groups.filter((g) => g.some((e) => joins(e, end)));
    for (const group of near) groups.splice(groups.indexOf(group), 1);
    groups.push([...near.flat(), end]);
  }
  return groups;
}

/** Returns the first candidate that does not overlap any segment. */
export function unusedSubnet(candidates: readonly string[], wires: readonly InferredSegment[]): Subnet {
  const all = wires.flatMap((w) => w.subnets);
  const found = candidates.flatMap((c) => parseSubnet(c) ?? []).find((s) => !all.some((o) => overlaps(o, s)));
  if (!found) throw new Error('every candidate overlaps a subnet of the lab');
  return found;
}
