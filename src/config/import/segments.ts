import {
  type Address,
  formatAddress,
  getHostRange,
  isInNetwork,
  isLinkLocal,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
  subnetsOverlap,
  toNetwork,
} from '../../core/net/cidr.ts';
import type { AddressRange, ConfiguredAddress, VirtualServerConfig } from '../keepalived/config-model.ts';
import { stripDeviceAlias, TUNNEL_DEVICE } from '../keepalived/statements.ts';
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

/** The host ID from which allocation counts down in a large IPv6 subnet. */
const MAX_IPV6_HOST_ID = 0xfffen;

/** Allocates unused addresses for an imported lab. */
export class AddressAllocator {
  readonly #used = new Set<string>();

  /** Marks addresses as in use. */
  reserve(addresses: Iterable<Address>): void {
    for (const { text } of addresses) this.#used.add(text);
  }

  /** Allocates the highest free address in a subnet, and in `range` if given. Returns undefined if there is none. */
  allocate(subnet: Subnet, range?: AddressRange): Address | undefined {
    const { value, family } = toNetwork(subnet).address;
    const hostBits = BigInt((family === 4 ? 32 : 128) - subnet.prefix);
    if (hostBits < 2n) return undefined;
    const highest =
      family === 4
        ? value + (1n << hostBits) - 2n
        : value + (hostBits > 16n ? MAX_IPV6_HOST_ID : (1n << hostBits) - 2n);
    const first = range && range.first.value > value ? range.first.value : value + 1n;
    for (
      let candidate = range && range.last.value < highest ? range.last.value : highest;
      candidate >= first;
      candidate--
    ) {
      const address = parseAddress(formatAddress(candidate, family));
      if (!address || !subnetContains(subnet, address) || this.#used.has(address.text)) continue;
      this.#used.add(address.text);
      return address;
    }
    return undefined;
  }
}

const CLIENT_SUBNETS = {
  4: ['198.51.100.0/24', '203.0.113.0/24', '192.0.2.0/24'],
  6: ['2001:db8:ffff::/64', 'fd00:ffff::/64'],
} as const;

/** Adds the segment of a client that is behind the router to `segments`, and returns the addresses of both on it. */
export function addClientSegment(
  segments: InferredSegment[],
  services: readonly VirtualServerConfig[],
): { readonly client: readonly AddressAssignment[]; readonly gateway: readonly AddressAssignment[] } {
  const families = [...new Set(services.map((s) => s.vip.family))].sort();
  const denied = services.flatMap(({ dpvs }) => dpvs.deny ?? []);
  const countDenied = (cidr: string) => denied.filter((entry) => isInNetwork(entry.replace(/\/.*/, ''), cidr)).length;
  const gateway: AddressAssignment[] = [];
  const segment: InferredSegment = {
    name: 'outside',
    subnets: [],
    guesses: ['the client network is unknown; assuming that clients are behind a router'],
    devices: new Map(),
  };
  const client = families.flatMap((family): AddressAssignment[] => {
    // The client must be on the allow list, if there is one.
    const allowed = services
      .flatMap(
        ({ dpvs }) =>
          dpvs.allow?.flatMap((entry) => parseAddress(entry.includes('/') ? getHostRange(entry).last : entry) ?? []) ??
          [],
      )
      .find((address) => address.family === family && !findInferredSegment(segments, address));
    const known = segments.flatMap((seg) => seg.subnets);
    const candidates = CLIENT_SUBNETS[family].toSorted((a, b) => countDenied(a) - countDenied(b));
    const subnet = allowed ? guessSubnet(allowed, known) : findUnusedSubnet(candidates, segments);
    segment.subnets.push(subnet);
    const clientAddress = allowed ?? parseAddress(formatHostAddress(subnet, 10n));
    const gatewayAddress = [1n, 2n]
      .map((n) => parseAddress(formatHostAddress(subnet, n)))
      .find((a) => a?.text !== allowed?.text);
    if (gatewayAddress) gateway.push({ segment, subnet, address: gatewayAddress, isGuessed: false });
    return clientAddress ? [{ segment, subnet, address: clientAddress, isGuessed: false }] : [];
  });
  segments.push(segment);
  return { client, gateway };
}

function formatHostAddress(subnet: Subnet, host: bigint): string {
  const { text } = toNetwork(subnet).address;
  return text.includes(':') ? `${text}${host.toString(16)}` : text.replace(/\d+$/, String(host));
}
