import {
  type Address,
  isLinkLocal,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { ConfiguredAddress } from '../keepalived/config-model.ts';
import { stripDeviceAlias, TUNNEL_DEVICE } from '../keepalived/device-name.ts';
import { getInstanceDevice, type ImportedDirector, type SharedVrrpInstance } from './directors.ts';
import { listSnatAddresses } from './snat.ts';

/** A segment of the lab, with the devices that are on it. */
export interface InferredSegment {
  name: string;
  readonly subnets: Subnet[];
  /** Explanations of anything that was guessed. */
  readonly guesses: string[];
  /** Maps each director to its device on this segment. */
  readonly devices: Map<string, string>;
}

/** A node's address on a segment. */
export interface AddressAssignment {
  readonly segment: InferredSegment;
  readonly subnet: Subnet;
  readonly address: Address;
  readonly isGuessed: boolean;
  /** Whether the machine is known to have no address in this subnet. */
  readonly isAbsentOnMachine?: boolean;
}

/** The prefix length assumed when only an address is known. */
const DEFAULT_PREFIX = { 4: 24, 6: 64 } as const;
const MAX_PREFIX = { 4: 30, 6: 126 } as const;

/** Formats a subnet in CIDR notation. */
export function formatInferredSubnet({ address, prefix }: Subnet): string {
  return `${address.text}/${prefix}`;
}

/** Returns whether an address is in one of a segment's subnets. */
function inferredSegmentContains(segment: InferredSegment, address: Address): boolean {
  return segment.subnets.some((s) => subnetContains(s, address));
}

/** Finds the segment that contains an address. */
export function findInferredSegment(
  segments: readonly InferredSegment[],
  address: Address,
): InferredSegment | undefined {
  return segments.find((seg) => inferredSegmentContains(seg, address));
}

/** Returns a known address with its segment and subnet, or nothing if no segment has it. */
export function locateAddress(segments: readonly InferredSegment[], address: Address): AddressAssignment[] {
  const segment = findInferredSegment(segments, address);
  const subnet = segment?.subnets.find((s) => subnetContains(s, address));
  return segment && subnet ? [{ segment, subnet, address, isGuessed: false }] : [];
}

/** Guesses the subnet of an address, shrinking it to avoid overlap with known subnets. */
export function guessSubnet(address: Address, known: readonly Subnet[]): Subnet {
  let prefix: number = DEFAULT_PREFIX[address.family];
  const candidate = () => toNetwork({ address, prefix });
  while (prefix < MAX_PREFIX[address.family] && known.some((s) => subnetsOverlap(s, candidate()))) prefix++;
  return candidate();
}

function isHostAddress({ address, prefix }: ConfiguredAddress): boolean {
  return prefix === undefined || prefix >= (address.family === 4 ? 31 : 127);
}

/** One device of a director, and what is known of the subnets on it. */
interface Attachment {
  readonly director: string;
  readonly dev: string;
  readonly subnets: Subnet[];
  readonly hostAddresses: { readonly address: Address; readonly label: string }[];
  readonly instances: Set<string>;
}

/**
 * Groups the directors' devices into segments by shared subnet or VRRP instance. `vips` holds the addresses that do not
 * permanently belong to a machine.
 */
export function inferSegments(
  directors: readonly ImportedDirector[],
  sharedInstances: readonly SharedVrrpInstance[],
  vips: ReadonlySet<string>,
): InferredSegment[] {
  const attachments = directors.flatMap((director) => collectAttachments(director, sharedInstances, vips));
  const known = attachments.flatMap((e) => e.subnets);
  const segments: InferredSegment[] = [];
  const groups = groupBySegment(attachments);
  for (const group of groups) {
    const segment: InferredSegment = {
      name: '',
      subnets: [],
      guesses: [],
      devices: new Map(group.map((e) => [e.director, e.dev])),
    };
    for (const subnet of group.flatMap((e) => e.subnets).sort((a, b) => a.prefix - b.prefix))
      if (!segment.subnets.some((s) => subnetsOverlap(s, subnet))) segment.subnets.push(subnet);
    segments.push(segment);
  }
  for (const [i, group] of groups.entries()) {
    const segment = segments[i];
    for (const { address, label } of group.flatMap((e) => e.hostAddresses)) {
      if (!segment || findInferredSegment(segments, address)) continue;
      const subnet = guessSubnet(address, known);
      segment.subnets.push(subnet);
      known.push(subnet);
      segment.guesses.push(`${formatInferredSubnet(subnet)}: inferred from ${label} ${address.text} alone`);
    }
  }
  return segments;
}

function collectAttachments(
  director: ImportedDirector,
  sharedInstances: readonly SharedVrrpInstance[],
  vips: ReadonlySet<string>,
): readonly Attachment[] {
  const attachments = new Map<string, Attachment>();
  const getAttachment = (dev: string): Attachment => {
    const device = stripDeviceAlias(dev);
    const attachment = attachments.get(device) ?? {
      director: director.name,
      dev: device,
      subnets: [],
      hostAddresses: [],
      instances: new Set(),
    };
    attachments.set(device, attachment);
    return attachment;
  };
  const addAddress = (configured: ConfiguredAddress, dev: string, label: string) => {
    // A link-local address does not identify a segment.
    if (isLinkLocal(configured.address)) getAttachment(dev);
    else if (isHostAddress(configured)) getAttachment(dev).hostAddresses.push({ address: configured.address, label });
    else getAttachment(dev).subnets.push(toNetwork({ address: configured.address, prefix: configured.prefix ?? 0 }));
  };
  for (const { address, prefix, dev } of director.machine?.addresses ?? []) {
    const isHost = prefix >= (address.family === 4 ? 31 : 127);
    if (!isHost) getAttachment(dev).subnets.push(toNetwork({ address, prefix }));
    else if (!vips.has(address.text)) getAttachment(dev).hostAddresses.push({ address, label: 'the address' });
  }
  for (const { instance, members, name } of sharedInstances) {
    const memberConfig = members.find((m) => m.director === director.name)?.instance ?? instance;
    if (!members.some((m) => m.director === director.name)) continue;
    const dev = getInstanceDevice(memberConfig);
    getAttachment(dev).instances.add(name);
    // Linux answers ARP requests for a VIP on the tunnel device too, so clients reach it on the instance's link.
    for (const vip of memberConfig.vips.filter((v) => v.dev !== 'lo'))
      addAddress(vip, vip.dev === TUNNEL_DEVICE ? dev : (vip.dev ?? dev), 'the VIP');
    for (const { kind, name: tracked } of memberConfig.tracked)
      if (kind === 'interface' && tracked !== 'lo') getAttachment(tracked);
    for (const { address } of memberConfig.peers) getAttachment(dev).hostAddresses.push({ address, label: 'the peer' });
  }
  for (const { address, dev } of director.knownAddresses)
    getAttachment(dev).hostAddresses.unshift({ address, label: 'the address' });
  for (const configured of director.config.staticAddresses)
    addAddress(configured, configured.dev ?? 'eth0', 'the address');
  for (const configured of [...director.config.portAddresses, ...listSnatAddresses(director.config)])
    addAddress(configured, configured.dev ?? 'eth0', 'the address');
  return [...attachments.values()];
}

function groupBySegment(attachments: readonly Attachment[]): readonly (readonly Attachment[])[] {
  const groups: Attachment[][] = [];
  const isBlank = (e: Attachment) => e.instances.size + e.subnets.length + e.hostAddresses.length === 0;
  const reaches = (a: Attachment, b: Attachment) =>
    a.subnets.some((s) => b.hostAddresses.some((l) => subnetContains(s, l.address)));
  const areNeighbours = (a: Attachment, b: Attachment) =>
    a.subnets.length + b.subnets.length === 0 &&
    reaches({ ...a, subnets: a.hostAddresses.map(({ address }) => guessSubnet(address, [])) }, b);
  const shareSegment = (a: Attachment, b: Attachment) =>
    a.director !== b.director &&
    ([...a.instances].some((i) => b.instances.has(i)) ||
      (a.dev === b.dev && (isBlank(a) || isBlank(b) || areNeighbours(a, b))) ||
      a.subnets.some((s) => b.subnets.some((t) => subnetsOverlap(s, t))) ||
      a.hostAddresses.some((x) => b.hostAddresses.some((y) => x.address.text === y.address.text)) ||
      reaches(a, b) ||
      reaches(b, a));
  for (const attachment of attachments) {
    const connected = groups.filter((g) => g.some((e) => shareSegment(e, attachment)));
    for (const group of connected) groups.splice(groups.indexOf(group), 1);
    groups.push([...connected.flat(), attachment]);
  }
  return groups;
}

/** Returns the first candidate that does not overlap any segment. */
export function findUnusedSubnet(candidates: readonly string[], segments: readonly InferredSegment[]): Subnet {
  const used = segments.flatMap((seg) => seg.subnets);
  const unused = candidates.flatMap((c) => parseSubnet(c) ?? []).find((s) => !used.some((o) => subnetsOverlap(o, s)));
  if (!unused) throw new Error('every candidate overlaps a subnet of the lab');
  return unused;
}

/** Names each segment `front` (has one of `vips`), `back` or `far` (has no directors). A single one is named `lan`. */
export function nameSegments(segments: readonly InferredSegment[], vips: readonly Address[]): void {
  const unnamed = segments.filter(({ name }) => name === '');
  const count = { front: 0, back: 0, far: 0 };
  for (const segment of unnamed) {
    const side = vips.some((vip) => inferredSegmentContains(segment, vip)) ? 'front' : 'back';
    const kind = segment.devices.size === 0 ? 'far' : side;
    count[kind]++;
    segment.name = unnamed.length === 1 ? 'lan' : `${kind}${count[kind] === 1 ? '' : count[kind]}`;
  }
}
