// One routing file usually stands for several directors that differ only in their own addresses.

import {
  type Address,
  formatAddress,
  getHostPrefix,
  parseAddress,
  parseSubnet,
  type Subnet,
  subnetContains,
} from '../../core/net/cidr.ts';
import type { LocalFile } from '../../programs/common/config-folder.ts';
import { selectFiles } from '../../programs/common/syntax.ts';
import { listBoundAddresses, listRoutedVips, listUnpeeredAddresses } from './anycast.ts';
import type { DirectorSource, RoutingSource } from './cluster.ts';
import { needsGateway } from './segments.ts';

const ADDRESS = /(?<![\w.:])(?:\d+(?:\.\d+){3}|[\da-f]*:[\da-f:]+)(?![\w.:])/gi;
const ROUTER_ID = /^([^#!\n]*\brouter[ -]id[ \t]+)(?!from\b)[\w.]+/gm;

/** Returns whether a second director can run the files of the only one, because just its routing file has its own addresses. */
export function canDeriveRoutingPeer(director: DirectorSource): boolean {
  const { routing, config, dpvsConf, proxy } = director;
  if (!routing || config.instances.length > 0 || config.driver || dpvsConf) return false;
  const vips = listRoutedVips([director]).map(({ text }) => text);
  const addresses = [...config.staticAddresses.map(({ address }) => address), ...config.checkSources];
  const named = [...addresses.map(({ text }) => text), ...listBoundAddresses(director)];
  const hasOwnAddress = named.some((address) => !vips.includes(address)) || (proxy?.peers.length ?? 0) > 0;
  // Replies that must return through the director would need a gateway that fails over.
  const isGateway = config.services.some(({ realServers }) => realServers.some(({ mode }) => needsGateway(mode)));
  return vips.length > 0 && !hasOwnAddress && !isGateway;
}

/** Returns a director whose routing files are those of `original`, with another router ID and other addresses of its own. */
export function deriveRoutingPeer(original: DirectorSource): DirectorSource {
  const { routing } = original;
  if (!routing) return original;
  const { program } = routing;
  const rewrite = createRewriter(routing, [
    ...listRoutedVips([original]),
    ...listUnpeeredAddresses([original]),
    ...original.config.instances.flatMap(({ vips }) => vips).map(({ address }) => address),
  ]);
  const rewriteFile = (own: LocalFile) => ({ ...own, bytes: Buffer.from(rewrite(own.bytes.toString())) });
  const file = rewriteFile(routing.file);
  const included = new Map([...routing.included].map(([path, own]) => [path, rewriteFile(own)]));
  const files = { ...Object.fromEntries(included), [program.path]: file };
  const find = (pattern: string) =>
    new Map(selectFiles(files, pattern).filter(([path]) => path !== program.path || pattern === path));
  const tree = program.parse({ find });
  return { ...original, derived: true, routing: { ...routing, file, included, tree, hints: program.read(tree) } };
}

/** Returns a function that gives a text the addresses of the peer. A link with only two ends moves as a whole. */
function createRewriter({ hints, file, included }: RoutingSource, vips: readonly Address[]): (text: string) => string {
  const texts = [file, ...included.values()].map(({ bytes }) => bytes.toString());
  const mentioned = texts.flatMap((text) => text.match(ADDRESS) ?? []).flatMap((word) => parseAddress(word) ?? []);
  const taken = new Set([...mentioned, ...vips].map(({ value }) => value));
  const assigned = hints.addresses.flatMap(({ address }) => parseSubnet(address) ?? []);
  const networks = hints.ospfLinks.flatMap(({ network = '' }) => parseSubnet(network) ?? []);
  const getSize = ({ address, prefix }: Subnet) => 1n << BigInt(getHostPrefix(address.family) - prefix);
  const links = [...assigned, ...networks].filter((subnet) => [2n, 4n].includes(getSize(subnet)));
  const own = [hints.routerId, ...hints.neighbours.map(({ localAddress }) => localAddress)]
    .flatMap((text = '') => parseAddress(text) ?? [])
    .concat(assigned.map(({ address }) => address))
    .filter(({ text }) => !vips.some((vip) => vip.text === text));

  const blocks = new Map<bigint, bigint>();
  /** Moves an address by whole blocks of `size` addresses, to the next free one in its /24 or /120. */
  const move = ({ value, family }: Address, size: bigint): string => {
    const start = value - (value % size);
    const candidates = Array.from({ length: 255 }, (_, i) => (start & ~255n) + ((start + BigInt(i + 1) * size) & 255n));
    const isFree = (first: bigint) =>
      ![...taken].some((other) => other >= first && other < first + size) &&
      (size > 1n || (first & 255n) % 255n !== 0n);
    const target = blocks.get(start) ?? candidates.find(isFree) ?? start;
    blocks.set(start, target);
    taken.add(target);
    return formatAddress(target + (value % size), family);
  };
  const replaceAddress = (word: string) => {
    const address = parseAddress(word);
    if (!address) return word;
    const link = links.find((subnet) => subnetContains(subnet, address));
    if (link) return move(address, getSize(link));
    return own.some(({ text }) => text === address.text) ? move(address, 1n) : word;
  };
  // The router ID may be the VIP, which stays everywhere else.
  const sharedId = vips.find(({ text }) => text === hints.routerId);
  return (text) => {
    const moved = text.replaceAll(ADDRESS, replaceAddress);
    return sharedId ? moved.replaceAll(ROUTER_ID, (_, keyword) => `${keyword}${move(sharedId, 1n)}`) : moved;
  };
}
