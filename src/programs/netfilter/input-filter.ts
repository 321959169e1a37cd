// Guesses which packets a host accepts, so that the lab can choose a port of its own. Only the running firewall decides.

import { getAddressFamily } from '../../core/model/lookup.ts';
import { getHostPrefix, isInNetwork } from '../../core/net/cidr.ts';
import { listRuleHints, type RuleHint, readRuleValues } from './read.ts';

/** The first packet of a request. A ping has no port. */
interface IncomingPacket {
  readonly source: string;
  readonly destination: string;
  readonly protocol: 'tcp' | 'udp' | 'icmp';
  readonly port?: number;
  /** The interface on which it arrives. Absent if that may be any. */
  readonly device?: string | undefined;
}

export interface InputFilter {
  /** Whether any rule or policy drops packets. */
  readonly mayDrop: boolean;
  /** The first port of each range that a rule accepts. */
  readonly ports: readonly number[];
  admits(packet: IncomingPacket): boolean;
  /**
   * Returns whether a rule is meant for a packet: it names its port, and no jump from another chain decides whom it applies to.
   * With `byAddress`, it must name the destination too, and may be in any chain.
   */
  opens(packet: IncomingPacket, byAddress?: boolean): boolean;
}

interface InputRule extends RuleHint {
  readonly destinations: readonly string[];
  /** Absent if it applies to both. */
  readonly family: 4 | 6 | undefined;
  /** Whether every incoming packet traverses its chain. */
  readonly isInBaseChain: boolean;
}

interface InputLine extends Pick<InputRule, 'family' | 'isInBaseChain'> {
  readonly line: string;
}

const OTHER_CHAIN = /output|forward|postrouting|egress|docker/i;
const DROP_POLICY = /^:INPUT DROP|(?:-P|--policy) INPUT DROP|hook input\b.*policy drop|^\s*policy drop/;
/** The conditions that the first packet of an ordinary request does not meet. */
const OTHER_PACKETS =
  /established|related|invalid|sport|tcp.flags|--syn|limit|recent|mark\b|pkttype|addrtype|\bfib\b|\bfrag\b|!/i;

/** Replaces the variables of nft(8) and of a shell, and the named sets of nft, by their values. */
function expandNames(text: string): string {
  const joined = text
    .replaceAll('\\\n', ' ')
    .replaceAll(/(?<=(?:=|addr|port) *)\{[^{}]*\}/g, (list) => list.replaceAll(/#.*|\s+/g, ' '));
  const variables = joined.matchAll(/^[ \t]*(?:define +)?(\w+) *= *"?([^"#\n]*)/gm);
  const sets = joined.matchAll(/\bset +(\w+) *\{[^{}]*elements *= *(\{[^{}]*\})/g);
  const values = new Map([...variables, ...sets].map(([, name = '', value = '']) => [name, value.trim()]));
  const expand = (reference: string, braced?: string, plain?: string) => values.get(braced ?? plain ?? '') ?? reference;
  return joined.replaceAll(/\$\{(\w+)\}|[$@](\w+)/g, expand);
}

/** Returns the lines that may apply to incoming packets, each with its address family. */
function listInputLines(text: string) {
  const isIpv6File = /by ip6tables-save/.test(text);
  let [chain, table] = ['', ''];
  let hasHook = false;
  return expandNames(text)
    .split('\n')
    .map((line) => line.replace(/(^|\s)#.*|(?:-m comment --)?comment "[^"]*"/, ''))
    .flatMap((line): InputLine | [] => {
      table = /^\s*table (\S+)/.exec(line)?.[1] ?? table;
      chain = /\bhook (\w+)/.exec(line)?.[1] ?? /^\s*chain (\S+)/.exec(line)?.[1] ?? chain;
      if (/^\s*chain |\bhook /.test(line)) hasHook = /\bhook input\b/.test(line);
      const named = /(?:^|\s)(?:-[AIP]|(?:add|insert) rule (?:ip6? |inet )?\S+) (\S+)/.exec(line)?.[1];
      if (OTHER_CHAIN.test(named ?? chain)) return [];
      const isInBaseChain = named === undefined ? hasHook : named.toLowerCase() === 'input';
      const isIpv6 = isIpv6File || table === 'ip6' || /\bip6|icmpv?6|ipv6-icmp/.test(line);
      if (isIpv6) return { line, family: 6, isInBaseChain };
      return { line, family: table === 'inet' && !/\bip /.test(line) ? undefined : 4, isInBaseChain };
    });
}

/** A name that ends with + in iptables, or with * in nft, stands for all that begin with the rest. */
function matchesDevice({ text, devices }: InputRule, device: string | undefined): boolean {
  if (devices.length === 0) return true;
  const isNegated = /! -i |iif(name)? != /.test(text);
  if (device === undefined) return isNegated || !devices.includes('lo');
  const isNamed = devices.some((name) => (/[+*]$/.test(name) ? device.startsWith(name.slice(0, -1)) : name === device));
  return isNamed !== isNegated;
}

/** An echo request has type 8 in ICMP (RFC 792), and 128 in ICMPv6 (RFC 4443 §4.1). */
function matchesEchoRequest({ text }: InputRule): boolean {
  const types = readRuleValues(text, '--icmp(?:v6)?-type|icmp(?:v6)? type');
  return types.length === 0 || types.some((type) => /^(echo-request|ping|any|8|128)(\/0)?$/.test(type));
}

function matches(rule: InputRule, { source, destination, protocol, port, device }: IncomingPacket): boolean {
  const { text, sources, destinations, ports, family } = rule;
  const covers = (networks: readonly string[], address: string) =>
    networks.length === 0 || networks.some((network) => network === address || isInNetwork(address, network));
  const protocols = [
    ...readRuleValues(text, '-p|--protocol|protocol|l4proto|nexthdr'),
    ...(text.match(/\b(?:tcp|udp|icmp)/g) ?? []),
  ];
  const hasProtocol = protocols.length === 0 || protocols.some((name) => name.includes(protocol));
  const hasPort =
    ports.length === 0 || ports.some(([first, last]) => port !== undefined && first <= port && port <= last);
  const hasFamily = family === undefined || family === getAddressFamily(destination);
  const hasAddresses = covers(sources, source) && covers(destinations, destination);
  return hasFamily && hasProtocol && hasPort && hasAddresses && matchesDevice(rule, device) && matchesEchoRequest(rule);
}

/** Reads files of iptables, files of nft, and scripts that run either. It takes the rules of all chains in their order. */
export function readInputFilter(texts: readonly string[]): InputFilter {
  const lines = texts.flatMap(listInputLines);
  const policies = lines.filter(({ line }) => DROP_POLICY.test(line));
  const rules = lines.flatMap(({ line, family, isInBaseChain }): readonly InputRule[] => {
    // How a rejection is sent says nothing about the packet, and a rule for new connections may name other states too.
    const text = line
      .replace(/(--reject-with|(?<=reject) with) .*/, '')
      .replace(/(--ctstate|--state|ct state) (\{[^}]*\bnew\b[^}]*\}|\S*\bnew\b\S*)/i, '');
    const destinations = readRuleValues(text, '-d|--destination|daddr');
    return listRuleHints(text).map((hint) => ({ ...hint, destinations, family, isInBaseChain }));
  });
  const accepting = rules.filter(({ text }) => /\baccept\b/i.test(text));
  const isDecisive = (rule: InputRule) =>
    accepting.includes(rule)
      ? rule.ports.length > 0 || rule.protocol === 'icmp' || !OTHER_PACKETS.test(rule.text)
      : rule.action === 'drop' && !OTHER_PACKETS.test(rule.text);
  const isFinalDrop = ({ action, ports, sources, destinations }: InputRule) =>
    action === 'drop' && ports.length + sources.length + destinations.length === 0;
  // A chain that is defined later may accept a packet before the final rule of the first one drops it.
  const decisive = rules.filter(isDecisive).toSorted((a, b) => Number(isFinalDrop(a)) - Number(isFinalDrop(b)));
  return {
    mayDrop: policies.length > 0 || rules.some(({ action }) => action === 'drop'),
    ports: accepting.flatMap(({ ports }) => ports.map(([first]) => first)).filter((port) => port > 0),
    admits(packet) {
      const rule = decisive.find((one) => matches(one, packet));
      const family = getAddressFamily(packet.destination);
      return rule ? rule.action === 'pass' : !policies.some((policy) => (policy.family ?? family) === family);
    },
    opens(packet, byAddress = false) {
      const { destination, port } = packet;
      const forms = [destination, `${destination}/${getHostPrefix(getAddressFamily(destination))}`];
      const isMeant = (rule: InputRule) =>
        byAddress ? rule.destinations.some((one) => forms.includes(one)) : rule.isInBaseChain;
      const opening = accepting.filter(({ ports }) => ports.some(([first]) => first === port));
      return opening.some((rule) => matches(rule, packet) && isMeant(rule));
    },
  };
}
