import { modeNamed } from '../drivers/methods.ts';
import { found } from '../model/lookup.ts';
import type { ConnectionLimit } from '../model/service.ts';
import { type Mode, SCHEDULERS, type Scheduler } from '../model/words.ts';
import { modes } from '../modes/index.ts';
import { nearest } from '../nearest.ts';
import { type Address, formatAddress, isLoopback, networkOf, parseAddress, parseSubnet } from '../net/cidr.ts';
import type { ImportedTunnel, RealServerConfig, VirtualServerConfig } from './conf.ts';
import { reportWords } from './keywords.ts';
import { beyond, IMPORT_LIMITS } from './limits.ts';
import { type FirewallMark, type FirewallMarkPort, MARK_UNKNOWN, MARKS_ALL, portsMarked } from './marks.ts';
import type { ImportNotes } from './notes.ts';
import { type CheckerDefaults, readCheckers } from './read-checker.ts';
import type { ConfigLocation } from './source-location.ts';
import { addressIn, all, isSet, last, numberOf, timeOf, wordOf } from './statements.ts';
import type { ConfigStatement, Omission } from './syntax-tree.ts';
import { tunnelBy } from './tunnels.ts';

/** keepalived's default health check interval and connection timeout. */
const DELAY_LOOP = 60_000;
const CONNECT_TIMEOUT = 5000;
/** Like the kernel, keepalived defaults to UDP (validate_check_config in check_data.c). */
const NO_PROTOCOL = 'udp';
/** The keywords that set the forwarding method (keepalived.conf(5)). */
const METHOD = ['lvs_method', 'lb_kind'];
const STANDARD_MODE = found(modeNamed('NAT'), 'mode of lvs_method NAT');
/** Used when the scheduler is missing or unknown (lbalgo_handler in check/check_parser.c). */
const STANDARD_SCHEDULER: Scheduler = 'wlc';
/** A kernel scheduler that lab files do not support. */
const UNSAID_SCHEDULER = 'twos';
/** Used when persistence_timeout has no value. */
const PERSISTENCE = 360_000;

/** A virtual server's address and port. `marked` is set if they come from a firewall rule. */
interface ServiceEndpoint {
  readonly address: Address;
  readonly port: number;
  readonly marked?: FirewallMarkPort;
}

/** The groups and firewall marks that a virtual server can refer to instead of an address. */
interface EndpointSources {
  readonly groups: ReadonlyMap<string, ConfigStatement>;
  readonly marks: readonly FirewallMark[];
}

/** Reads all virtual servers, expanding groups and firewall marks into one service per endpoint. */
export function readServices(
  tree: readonly ConfigStatement[],
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): readonly VirtualServerConfig[] {
  const names = { marks, groups: new Map(all(tree, 'virtual_server_group').map((g) => [g.words[1] ?? '', g])) };
  const services = all(tree, 'virtual_server').flatMap((statement) => readVirtual(statement, names, notes));
  const reals = new Set<string>();
  const many = services.find(({ reals: own }) => {
    for (const { address } of own) reals.add(address.text);
    return reals.size > IMPORT_LIMITS.reals;
  });
  if (many) notes.wrong(many.place, beyond(IMPORT_LIMITS.reals, 'real servers'));
  const [first] = services.slice(IMPORT_LIMITS.services);
  if (first)
    notes.lose(
      first.place,
      `this service and the following ones were not imported: ${beyond(IMPORT_LIMITS.services, 'services')}`,
    );
  return services.slice(0, IMPORT_LIMITS.services);
}

/** Returns the firewall marks used by virtual servers and their groups. */
export function marksNamed(tree: readonly ConfigStatement[]): readonly number[] {
  const groups = all(tree, 'virtual_server_group').flatMap((g) => all(g.block ?? [], 'fwmark').map((s) => s.words[1]));
  const own = all(tree, 'virtual_server').flatMap((s) => (s.words[1] === 'fwmark' ? [s.words[2]] : []));
  return [...new Set([...own, ...groups].map(Number))].filter((mark) => mark > 0);
}

function readVirtual(
  statement: ConfigStatement,
  names: EndpointSources,
  notes: ImportNotes,
): readonly VirtualServerConfig[] {
  const { place, block = [] } = statement;
  const points = pointsOf(statement, names, notes);
  if (points.length === 0) return [];
  reportWords('virtual_server', block, notes);
  const { mode, tunnel } = methodIn(block, notes) ?? { mode: STANDARD_MODE, tunnel: undefined };
  const scheduler = schedulerIn(block, notes);
  const persists = last(block, 'persistence_timeout');
  const time =
    persists &&
    (persists.words[1] === undefined ? PERSISTENCE : (timeOf([persists], notes, 'persistence_timeout') ?? 0));
  const granularity = wordOf(block, 'persistence_granularity');
  const quorum = numberOf(block, notes, 'quorum');
  const hysteresis = last(block, 'hysteresis');
  const protocol = wordOf(block, 'protocol')?.toLowerCase();
  if (protocol === undefined && points.some((p) => !p.marked))
    notes.lose(
      place,
      'this virtual_server has no protocol, so keepalived defaults to UDP; add protocol TCP if it is a TCP service',
    );
  const [up, down] = (['quorum_up', 'quorum_down'] as const).map((w) => last(block, w)?.words[1]);
  const sorry = last(block, 'sorry_server');
  const sorryAt = sorry && addressIn(sorry.words[1], sorry, notes);
  const defaults: Omit<CheckerDefaults, 'address'> = {
    every: timeOf(block, notes, 'delay_loop') ?? DELAY_LOOP,
    timeout: timeOf(block, notes, 'connect_timeout') ?? CONNECT_TIMEOUT,
    retry: numberOf(block, notes, 'retry'),
    pause: timeOf(block, notes, 'delay_before_retry'),
    warmup: timeOf(block, notes, 'warmup'),
    host: wordOf(block, 'virtualhost'),
  };
  const inhibit = isSet(block, 'inhibit_on_failure');
  const reals = all(block, 'real_server').flatMap((s) => readReal(s, { defaults, inhibit, mode, tunnel }, notes) ?? []);
  // net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address"
  const deaf = sorryAt !== undefined && isLoopback(sorryAt) && modes[mode].wire.target === 'real';
  if (sorry && deaf)
    notes.lose(
      sorry.place,
      `sorry_server ${sorryAt.text}: in ${mode.toUpperCase()} mode the kernel does not forward to a loopback address, so clients get no response`,
    );
  // In modes that do not map ports, keepalived uses the service port for the sorry server.
  const direct = !modes[mode].mapsPorts;
  return points.map(
    ({ address, port, marked }): VirtualServerConfig => ({
      place,
      vip: address,
      port,
      mark: marked?.mark,
      protocol: marked?.protocol ?? protocol ?? NO_PROTOCOL,
      mode,
      scheduler,
      hashesPort: isSet(block, 'sh-port') || isSet(block, 'mh-port'),
      fallsBack: isSet(block, 'sh-fallback') || isSet(block, 'mh-fallback'),
      persistence:
        time === undefined || time === 0
          ? undefined
          : { time, mask: granularity === undefined ? undefined : bitsOf(granularity) },
      ops: isSet(block, 'ops'),
      reals: reals.map((real) => ({ ...real, port: real.written || port })),
      every: defaults.every,
      quorum:
        (quorum ?? 1) > 1 || up !== undefined || down !== undefined
          ? { weight: quorum ?? 1, ...(up === undefined ? {} : { up }), ...(down === undefined ? {} : { down }) }
          : undefined,
      hysteresis: hysteresis && { weight: numberOf(block, notes, 'hysteresis') ?? 0, place: hysteresis.place },
      alpha: isSet(block, 'alpha'),
      omega: isSet(block, 'omega'),
      // ha_suspend does not apply to fwmark services (validate_check_config in check/check_data.c).
      suspends: points.some((p) => p.marked) ? undefined : last(block, 'ha_suspend')?.place,
      sorry:
        sorry && sorryAt && !deaf
          ? { address: sorryAt, port: direct ? port : Number(sorry.words[2] ?? port), place: sorry.place }
          : undefined,
      unsupported: unsupportedIn(block),
      beyond: beyondOf(block, reals),
    }),
  );
}

/** Returns the scheduler that keepalived would use. It only recognizes lower-case names. */
function schedulerIn(block: readonly ConfigStatement[], notes: ImportNotes): string {
  const said = last(block, 'lvs_sched', 'lb_algo');
  const name = said?.words[1];
  if (!said || name === undefined) return STANDARD_SCHEDULER;
  if (name === UNSAID_SCHEDULER || SCHEDULERS.some((s) => s === name)) return name;
  const meant = nearest(name.toLowerCase(), SCHEDULERS);
  notes.refuse(
    'unknown',
    said.place,
    `unknown scheduler "${name}", so keepalived uses ${STANDARD_SCHEDULER} instead${meant === undefined ? '' : `; did you mean "${meant}"?`}`,
  );
  return STANDARD_SCHEDULER;
}

/** Finds anything that would make the director's table differ from the imported service. */
function beyondOf(
  block: readonly ConfigStatement[],
  reals: readonly Pick<RealServerConfig, 'address' | 'at'>[],
): VirtualServerConfig['beyond'] {
  const unknown = [block, ...reals.map((r) => r.at.block ?? [])]
    .flatMap((b) => last(b, ...METHOD) ?? [])
    .find(({ words: [, method] }) => method !== undefined && !modeNamed(method.toUpperCase()));
  if (unknown)
    return { place: unknown.place, text: `"${unknown.words.join(' ')}" does not specify a known forwarding method` };
  const self = reals.find((r) => isLoopback(r.address));
  return (
    self && {
      place: self.at.place,
      text: `real_server ${self.address.text} is the director itself, whose address is unknown; provide the output of ip addr with --facts`,
    }
  );
}

/** Tests would hit a lower limit: they open thousands of connections, and closed ones still count for two minutes. */
const ENOUGH = 10_000;
export const TOO_FEW = `closed connections still count for two minutes, so the lab's tests would exceed a limit below ${ENOUGH}`;

/** Converts thresholds to a lab connection limit. Returns undefined if the upper one is 0 (unlimited) or too low. */
export function limitOf(upper = 0, lower = 0): ConnectionLimit | undefined {
  if (upper < ENOUGH) return undefined;
  return lower === 0 ? { upper } : { upper, lower };
}

/** Finds statements that the lab cannot use: numbered flags, persistence engines and limits that tests would exceed. */
function unsupportedIn(block: readonly ConfigStatement[]): readonly Omission[] {
  const limits = all(block, 'real_server').flatMap(({ block: real = [] }) => {
    const stated = all(real, 'uthreshold', 'lthreshold');
    return limitOf(Number(wordOf(real, 'uthreshold') ?? 0)) ? [] : stated;
  });
  return [
    ...all(block, 'flag-1', 'flag-2', 'flag-3').map((at) => ({
      at,
      text: `${at.words[0]}: lab files do not support this flag yet`,
    })),
    // ip_vs_sip_fill_param in the kernel's ip_vs_pe_sip.c: a datagram without a Call-ID has no real server.
    ...all(block, 'persistence_engine').map((at) => ({
      at,
      text: `${at.words.join(' ')}: the director would forward only SIP messages, which the lab's clients do not send`,
    })),
    ...limits.map((at) => ({
      at,
      text: `${at.words[0]}: ${TOO_FEW}`,
    })),
  ];
}

/** Settings that a real server inherits from its service. */
interface InheritedSettings {
  readonly defaults: Omit<CheckerDefaults, 'address'>;
  readonly inhibit: boolean;
  readonly mode: Mode;
  readonly tunnel: ImportedTunnel;
}

/**
 * Returns the forwarding method and tunnel that keepalived would use (keepalived.conf(5), lvs_method). It only
 * recognizes upper-case names.
 */
function methodIn(
  block: readonly ConfigStatement[],
  notes: ImportNotes,
): Pick<InheritedSettings, 'mode' | 'tunnel'> | undefined {
  const said = last(block, ...METHOD);
  const [, method, ...words] = said?.words ?? [];
  if (!said || method === undefined) return undefined;
  const capitals = method.toUpperCase();
  if (method !== capitals && modeNamed(capitals))
    notes.refuse(
      'unknown',
      said.place,
      `unknown forwarding method "${method}", so keepalived uses ${STANDARD_MODE.toUpperCase()} instead; did you mean "${capitals}"?`,
    );
  const after = (word: string) => (words.includes(word) ? words[words.indexOf(word) + 1] : undefined);
  const checksum = words.find((w) => w.endsWith('csum'));
  return {
    mode: modeNamed(method) ?? STANDARD_MODE,
    tunnel: tunnelBy(after('type'), after('port'), checksum),
  };
}

function readReal(
  statement: ConfigStatement,
  { defaults, inhibit, mode, tunnel }: InheritedSettings,
  notes: ImportNotes,
): Omit<RealServerConfig, 'port'> | undefined {
  const { words, block = [] } = statement;
  const address = addressIn(words[1], statement, notes);
  if (!address) return undefined;
  reportWords('real_server', block, notes);
  const own: CheckerDefaults = {
    every: timeOf(block, notes, 'delay_loop') ?? defaults.every,
    timeout: timeOf(block, notes, 'connect_timeout') ?? defaults.timeout,
    retry: numberOf(block, notes, 'retry') ?? defaults.retry,
    pause: timeOf(block, notes, 'delay_before_retry') ?? defaults.pause,
    warmup: timeOf(block, notes, 'warmup') ?? defaults.warmup,
    host: wordOf(block, 'virtualhost') ?? defaults.host,
    address: address.text,
  };
  return {
    at: statement,
    address,
    written: words[2] === undefined ? undefined : Number(words[2]),
    ...(methodIn(block, notes) ?? { mode, tunnel }),
    weight: numberOf(block, notes, 'weight') ?? 1,
    limit: limitOf(numberOf(block, notes, 'uthreshold'), numberOf(block, notes, 'lthreshold')),
    inhibit: inhibit || isSet(block, 'inhibit_on_failure'),
    checkers: readCheckers(block, own, notes),
  };
}

/** Returns the addresses and ports of a virtual server: its own, or those of its group or firewall mark. */
function pointsOf(
  statement: ConfigStatement,
  { groups, marks }: EndpointSources,
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const { words, place, block = [] } = statement;
  const [, first = '', second] = words;
  if (first === 'fwmark') return pointsMarked(Number(second), { place, block }, marks, notes);
  if (first === 'match') {
    notes.lose(place, 'virtual_server match was not imported: define it under snat in the lab file');
    return [];
  }
  if (first !== 'group') return pointsIn([first, second], statement, notes);
  const group = groups.get(second ?? '');
  if (!group) {
    notes.lose(place, `virtual_server_group "${second ?? ''}" is not defined; the service was not imported`);
    return [];
  }
  return (group.block ?? []).flatMap((s) =>
    s.words[0] === 'fwmark'
      ? pointsMarked(Number(s.words[1]), { place: s.place, block }, marks, notes)
      : pointsIn(s.words, s, notes),
  );
}

/** Resolves a firewall mark to endpoints, taking the default port and protocol from the service's block. */
function pointsMarked(
  mark: number,
  { place, block }: { readonly place: ConfigLocation; readonly block: readonly ConfigStatement[] },
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const reals = all(block, 'real_server');
  const checked = reals.flatMap((real) =>
    (real.block ?? []).flatMap((check) => wordOf(check.block ?? [], 'connect_port')),
  );
  const port = [...reals.map((real) => real.words[2]), ...checked].map(Number).find((p) => p > 0);
  const points = portsMarked(marks, mark, { port, protocol: wordOf(block, 'protocol')?.toLowerCase() });
  const whole = marks.filter((m) => m.mark === mark && m.port === undefined);
  if (points.length === 0)
    notes.lose(place, `fwmark ${mark} was not imported: ${whole.length > 0 ? MARKS_ALL : MARK_UNKNOWN}`);
  else if (whole.length > 0)
    notes.lose(place, `fwmark ${mark} covers all ports of ${whole[0]?.vip.text}; the lab uses only port ${port}`);
  return points.map((marked) => ({ address: marked.vip, port: marked.port, marked }));
}

/**
 * Parses `ADDRESS [PORT]`, where the address may be a range: `A.B.C.D-E`, `A.B.C.D-E.F.G.H` or `A.B.C.D/N`. Like
 * keepalived, warns about an invalid statement and skips it.
 */
function pointsIn(
  words: readonly (string | undefined)[],
  at: ConfigStatement,
  notes: ImportNotes,
): readonly ServiceEndpoint[] {
  const { place } = at;
  const [text = '', port = '0'] = words;
  const single = parseAddress(text);
  const refuse = (why: string): readonly ServiceEndpoint[] => {
    notes.lose(place, why);
    notes.complaints.push({ at, text: why });
    return [];
  };
  if (!/^\d+$/.test(port) || Number(port) > 65535)
    return refuse(`"${port}" is not a port; the service was not imported`);
  const points = (addresses: readonly Address[]) => addresses.map((address) => ({ address, port: Number(port) }));
  if (single) return points([single]);
  const range = rangeOf(text);
  if (range === undefined) return refuse(`"${text}" is not an address; the service was not imported`);
  if (range.last - range.first >= BigInt(IMPORT_LIMITS.range) || range.last < range.first) {
    notes.lose(place, `range ${text} was not imported: ${beyond(IMPORT_LIMITS.range, 'addresses in one range')}`);
    return [];
  }
  const addresses: Address[] = [];
  for (let value = range.first; value <= range.last; value++)
    addresses.push({ value, family: range.family, text: formatAddress(value, range.family) });
  return points(addresses);
}

function rangeOf(text: string): { readonly first: bigint; readonly last: bigint; readonly family: 4 | 6 } | undefined {
  const subnet = parseSubnet(text);
  if (subnet) {
    const { value, family } = networkOf(subnet).address;
    return { first: value, last: value + (1n << BigInt((family === 4 ? 32 : 128) - subnet.prefix)) - 1n, family };
  }
  const dash = text.lastIndexOf('-');
  const from = parseAddress(text.slice(0, dash));
  if (dash < 0 || !from) return undefined;
  const to = text.slice(dash + 1);
  const whole = parseAddress(to);
  if (whole)
    return whole.family === from.family ? { first: from.value, last: whole.value, family: from.family } : undefined;
  const [bits, base] = from.family === 4 ? [8n, 10] : [16n, 16];
  const end = Number.parseInt(to, base);
  if (!/^[0-9a-f]+$/i.test(to) || end >= 2 ** Number(bits)) return undefined;
  return { first: from.value, last: ((from.value >> bits) << bits) + BigInt(end), family: from.family };
}

/** Converts a netmask to a prefix length. IPv6 masks are already written as a length. */
function bitsOf(mask: string): number | undefined {
  const netmask = parseAddress(mask);
  if (netmask) return netmask.value.toString(2).replaceAll('0', '').length;
  const bits = Number(mask);
  return Number.isInteger(bits) ? bits : undefined;
}
