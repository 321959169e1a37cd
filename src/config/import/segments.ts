import {
  type Address,
  formatSubnet,
  getHostPrefix,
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
import type { AddressRange, VirtualServerConfig } from '../keepalived/config-model.ts';
import { toAddress } from '../keepalived/read-endpoints.ts';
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

/** Finds the segment that contains an address. */
export function findInferredSegment(segments: readonly InferredSegment[], address: Address) {
  return segments.find(({ subnets }) => subnets.some((subnet) => subnetContains(subnet, address)));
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
  const groups = groupBySegment(attachments).map((group) => {
    const subnets: Subnet[] = [];
    for (const subnet of group.flatMap((e) => e.subnets).sort((a, b) => a.prefix - b.prefix))
      if (!subnets.some((s) => subnetsOverlap(s, subnet))) subnets.push(subnet);
    const devices = new Map(group.map((e) => [e.director, e.dev]));
    const segment: InferredSegment = { name: '', subnets, guesses: [], devices };
    return { segment, hostAddresses: group.flatMap((e) => e.hostAddresses) };
  });
  const segments = groups.map(({ segment }) => segment);
  for (const { segment, hostAddresses } of groups)
    for (const { address, label } of hostAddresses)
      if (!findInferredSegment(segments, address)) known.push(addGuessedSubnet(segment, address, label, known));
  return segments;
}

/** Gives a segment the subnet that an address suggests, and records the guess. `label` says what the address is. */
export function addGuessedSubnet(segment: InferredSegment, address: Address, label: string, known: Subnet[]): Subnet {
  const subnet = guessSubnet(address, known);
  segment.subnets.push(subnet);
  segment.guesses.push(`${formatSubnet(subnet)}: inferred from ${label} ${address.text} alone`);
  return subnet;
}

function collectAttachments(
  director: ImportedDirector,
  sharedInstances: readonly SharedVrrpInstance[],
  vips: ReadonlySet<string>,
): readonly Attachment[] {
  const attachments = new Map<string, Attachment>();
  const getAttachment = (alias: string): Attachment => {
    const dev = stripDeviceAlias(alias);
    const blank = { director: director.name, dev, subnets: [], hostAddresses: [], instances: new Set<string>() };
    const attachment = attachments.get(dev) ?? blank;
    attachments.set(dev, attachment);
    return attachment;
  };
  const isHostAddress = (address: Address, prefix: number) => prefix >= getHostPrefix(address.family) - 1;
  const add = (dev: string, label: string, address: Address, prefix = getHostPrefix(address.family)) => {
    const { hostAddresses, subnets } = getAttachment(dev);
    // A link-local address does not identify a segment.
    if (isLinkLocal(address)) return;
    if (isHostAddress(address, prefix)) hostAddresses.push({ address, label });
    else subnets.push(toNetwork({ address, prefix }));
  };
  for (const { address, prefix, dev } of director.machine?.addresses ?? [])
    if (!isHostAddress(address, prefix) || !vips.has(address.text)) add(dev, 'the address', address, prefix);
  for (const { members, name } of sharedInstances) {
    const instance = members.find((m) => m.director === director.name)?.instance;
    if (!instance) continue;
    const device = getInstanceDevice(instance);
    getAttachment(device).instances.add(name);
    // Linux answers ARP requests for a VIP on the tunnel device too, so clients reach it on the instance's link.
    for (const { address, prefix, dev = device } of instance.vips.filter((v) => v.dev !== 'lo'))
      add(dev === TUNNEL_DEVICE ? device : dev, 'the VIP', address, prefix);
    for (const item of instance.tracked) if (item.kind === 'interface' && item.name !== 'lo') getAttachment(item.name);
    for (const { address } of instance.peers) getAttachment(device).hostAddresses.push({ address, label: 'the peer' });
  }
  for (const { address, dev } of director.knownAddresses)
    getAttachment(dev).hostAddresses.unshift({ address, label: 'the address' });
  const { config } = director;
  const fixed = [...config.staticAddresses, ...config.portAddresses, ...listSnatAddresses(config)];
  for (const { address, prefix, dev = 'eth0' } of fixed) add(dev, 'the address', address, prefix);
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
    const side = vips.some((vip) => findInferredSegment([segment], vip)) ? 'front' : 'back';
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
    const network = toNetwork(subnet).address;
    const hostBits = BigInt(getHostPrefix(network.family) - subnet.prefix);
    const highest = network.value + (network.family === 6 && hostBits > 16n ? MAX_IPV6_HOST_ID : (1n << hostBits) - 2n);
    const first = range && range.first.value > network.value ? range.first.value : network.value + 1n;
    const last = range && range.last.value < highest ? range.last.value : highest;
    for (let value = last; value >= first; value--) {
      const address = toAddress(value, network);
      if (this.#used.has(address.text)) continue;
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
  const guesses = ['the client network is unknown; assuming that clients are behind a router'];
  const segment: InferredSegment = { name: 'outside', subnets: [], guesses, devices: new Map() };
  const client: AddressAssignment[] = [];
  const gateway: AddressAssignment[] = [];
  for (const family of families) {
    // The client must be on the allow list, if there is one.
    const allowed = services
      .flatMap(({ dpvs }) => dpvs.allow ?? [])
      .flatMap((entry) => parseAddress(entry.includes('/') ? getHostRange(entry).last : entry) ?? [])
      .find((address) => address.family === family && !findInferredSegment(segments, address));
    const known = segments.flatMap((seg) => seg.subnets);
    const candidates = CLIENT_SUBNETS[family].toSorted((a, b) => countDenied(a) - countDenied(b));
    const subnet = allowed ? guessSubnet(allowed, known) : findUnusedSubnet(candidates, segments);
    const getHost = (id: bigint) => toAddress(subnet.address.value + id, subnet.address);
    segment.subnets.push(subnet);
    client.push({ segment, subnet, address: allowed ?? getHost(10n), isGuessed: false });
    gateway.push({ segment, subnet, address: getHost(allowed?.text === getHost(1n).text ? 2n : 1n), isGuessed: false });
  }
  segments.push(segment);
  return { client, gateway };
}
