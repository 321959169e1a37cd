// Finds the lines that may treat one service or server differently, such as a firewall rule or a route: in the user's files, and
// in what the running nodes have.

import type { Lab } from '../../core/model/lab.ts';
import { getNodeAddresses, getRealServerPorts, listServices, listUnpooledNodes } from '../../core/model/lookup.ts';
import type { LabNode, RunningRule } from '../../core/model/node.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import type { SourceItem } from '../../core/model/source-map.ts';
import {
  type Address,
  getHostPrefix,
  parseAddress,
  parseSubnet,
  type Subnet,
  toAddress,
  toNetwork,
} from '../../core/net/cidr.ts';
import { groupByEach, toSortedSet } from '../../core/util/lists.ts';
import { readFileText, STAND_IN_PATH } from '../../nodes/base/node-config.ts';
import { listLines } from '../../programs/common/lines.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import { ADDRESS, toPattern } from './statement-patterns.ts';

const NETWORK = new RegExp(`(?:${ADDRESS.source})/\\d+`, 'gi');
const ADDRESS_RANGE = new RegExp(`(${ADDRESS.source})-(${ADDRESS.source})`, 'gi');
const NUMBER = /\b(?:0x[\da-f]+|\d+)\b/gi;
/** A number, or a range as iptables and nftables write it. */
const NUMBER_RANGE = /\b(\d+)(?:[:-](\d+))?\b/g;
/** The destination ports of a rule of iptables or nftables. */
const DESTINATION_PORTS = /\b(?:dports?|destination-ports?) (\{[^}]*\}|\S+)/;
/** Matches a firewall rule or a route among the statements of services. */
const RULE_OR_ROUTE = /\b(ip6?tables|nft|tc|ipset|ip (-[46] )?(route|rule)|via|mtu|blackhole)\b/;

type Range = readonly [first: Address, last: Address];

interface Line {
  readonly addresses: readonly string[];
  /** Its networks and its ranges of addresses. */
  readonly ranges: readonly Range[];
  /** The ports of the lab's services that it names, or that are in one of its ranges. */
  readonly ports: readonly number[];
  /** Those among them to which it is certainly limited. Empty if it may apply to any. */
  readonly destinationPorts: readonly number[];
  /** The numbers of a line that is about firewall marks. */
  readonly marks: readonly number[];
  /** Its node and its text, without any address. */
  readonly pattern: string;
}

/** A VIP or a server, as one service uses it. */
export interface Target {
  readonly address: string;
  readonly ports: readonly number[];
  readonly mark?: number | undefined;
}

/** The classes compare the statements of a service anyway, so of those only the kind counts. */
function readStatement(node: string, text: string): Line {
  const pattern = toPattern(text.replace(ADDRESS, 'ADDRESS')).replaceAll(/\d+/g, '0');
  const addresses = text.match(ADDRESS) ?? [];
  return { addresses, ranges: [], ports: [], destinationPorts: [], marks: [], pattern: `${node} ${pattern}` };
}

/** Selects the ports that are among the numbers and ranges of a text. */
function selectNamedPorts(text: string, ports: readonly number[]): readonly number[] {
  const ranges = [...text.matchAll(NUMBER_RANGE)].map(([, first, last = first]) => [Number(first), Number(last)]);
  return ports.filter((port) => ranges.some(([first = 0, last = 0]) => port >= first && port <= last));
}

function readRanges(text: string): readonly Range[] {
  const networks = (text.match(NETWORK) ?? []).flatMap((network) => parseSubnet(network) ?? []).map(toNetwork);
  const toRange = ({ address, prefix }: Subnet): Range => {
    const size = 1n << BigInt(getHostPrefix(address.family) - prefix);
    return [address, toAddress(address.value + size - 1n, address)];
  };
  const explicit = [...text.matchAll(ADDRESS_RANGE)].flatMap(([, from = '', to = '']): readonly Range[] => {
    const [first, last] = [parseAddress(from), parseAddress(to)];
    return first && last ? [[first, last]] : [];
  });
  return [...networks.map(toRange), ...explicit];
}

function readRule(node: string, text: string, servicePorts: readonly number[]): Line {
  // A list may have any length.
  const pattern = text
    .replace(NETWORK, 'ADDRESS')
    .replace(ADDRESS, 'ADDRESS')
    .replace(/ADDRESS([, ]+ADDRESS)+/g, 'ADDRESS');
  const isNegated = pattern.includes('!');
  const destinations = isNegated ? '' : (DESTINATION_PORTS.exec(pattern)?.[1] ?? '');
  return {
    addresses: text.match(ADDRESS) ?? [],
    ranges: readRanges(text),
    ports: selectNamedPorts(pattern, servicePorts),
    destinationPorts: selectNamedPorts(destinations, servicePorts),
    marks: /mark/i.test(pattern) ? (pattern.match(NUMBER) ?? []).map(Number) : [],
    pattern: `${node} ${pattern}`,
  };
}

function listServicePorts(lab: Lab): readonly number[] {
  return [...new Set(listServices(lab).map(({ port }) => port))];
}

function readLines(lab: Lab, items: readonly SourceItem[]): readonly Line[] {
  const definingFiles = new Set(items.map(({ file }) => file));
  const servicePorts = listServicePorts(lab);
  return lab.nodes.flatMap(({ name, keepalived, setup, restore, routing, files }) => {
    const allFiles = [keepalived, setup, restore, routing?.file, ...Object.values(files)];
    return allFiles.flatMap((file) => {
      if (!file || file.path === STAND_IN_PATH) return [];
      const definesServices = file === keepalived || definingFiles.has(toDisplayPath(file.path));
      return listLines(readFileText(file)).map(({ text }) =>
        definesServices && !RULE_OR_ROUTE.test(text) ? readStatement(name, text) : readRule(name, text, servicePorts),
      );
    });
  });
}

export function toTarget(service: Service): Target {
  const entry = isVirtualService(service) ? service.entry : undefined;
  return { address: service.vip, ports: [service.port], mark: entry?.kind === 'mark' ? entry.mark : undefined };
}

/** Creates a function whose result is equal for two targets if the same kinds of lines of the files may apply to them. */
export function createMentionDescriber(lab: Lab, items: readonly SourceItem[]): (target: Target) => readonly string[] {
  return createLineDescriber(lab, readLines(lab, items));
}

/** Each function lists the kinds of the running nodes' rules that may apply to a part of a service. */
export interface RuleDescriber {
  describeVip(service: Service): readonly string[];
  describeServer(service: Service, node: string): readonly string[];
}

function listServerPorts(service: Service, { name, serve, standIns = [] }: LabNode): readonly number[] {
  if (!isVirtualService(service)) return [...serve, ...standIns].flatMap(({ port }) => port ?? []);
  const own = service.realServers.filter(({ node }) => node === name);
  return own.flatMap((server) => getRealServerPorts(service, server));
}

export function createRuleDescriber(lab: Lab, rules: readonly RunningRule[]): RuleDescriber {
  if (rules.length === 0) return { describeVip: () => [], describeServer: () => [] };
  const servicePorts = listServicePorts(lab);
  const lines = rules.map(({ node, text, section }) => readRule(`${node} s${section}`, text, servicePorts));
  const describe = createLineDescriber(lab, lines);
  const nodes = new Map(listUnpooledNodes(lab).map((node) => [node.name, node]));
  return {
    describeVip: (service) => describe(toTarget(service)),
    describeServer(service, name) {
      const node = nodes.get(name);
      if (!node) return [];
      const ports = listServerPorts(service, node);
      return getNodeAddresses(node).flatMap((address) => describe({ address, ports }));
    },
  };
}

function createLineDescriber(lab: Lab, lines: readonly Line[]): (target: Target) => readonly string[] {
  const servers = listUnpooledNodes(lab).filter(({ kind }) => kind === 'realserver');
  const endpoints = new Set([...listServices(lab).map(({ vip }) => vip), ...servers.flatMap(getNodeAddresses)]);
  const linesByAddress = groupByEach(lines, ({ addresses }) => addresses);
  const linesWithRanges = lines.filter(({ ranges }) => ranges.length > 0);
  const linesForAnyAddress = lines.filter(({ addresses }) => !addresses.some((address) => endpoints.has(address)));
  const linesByPort = groupByEach(linesForAnyAddress, ({ ports }) => ports);
  const linesByMark = groupByEach(linesForAnyAddress, ({ marks }) => marks);
  return ({ address, ports, mark }) => {
    const parsed = parseAddress(address);
    const isInside = ([first, last]: Range) =>
      parsed?.family === first.family && parsed.value >= first.value && parsed.value <= last.value;
    const byAddress = [
      ...(linesByAddress.get(address) ?? []),
      ...linesWithRanges.filter(({ ranges }) => ranges.some(isInside)),
    ];
    const isForOtherPorts = ({ destinationPorts }: Line) =>
      destinationPorts.length > 0 && !destinationPorts.some((port) => ports.includes(port));
    const applying = [
      ...byAddress.filter((line) => !isForOtherPorts(line)),
      ...ports.flatMap((port) => linesByPort.get(port) ?? []),
      ...((mark !== undefined && linesByMark.get(mark)) || []),
    ];
    const isOwn = (number: number) => ports.includes(number) || number === mark;
    const patterns = new Set(applying.map(({ pattern }) => pattern));
    return toSortedSet(
      [...patterns].map((text) => text.replace(NUMBER, (word) => (isOwn(Number(word)) ? 'OWN' : word))),
    );
  };
}
