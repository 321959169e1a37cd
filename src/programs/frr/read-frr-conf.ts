// Reads what the topology and the predictions need from a frr.conf. FRR validates the file itself when it loads it.
// The defaults are those of FRR 10.3 (bgpd/bgp_vty.h, lib/libospf.h, bfdd/bfd.h).

import { getAddressFamily } from '../../core/model/lookup.ts';
import type { RoutingDaemon, VipAnnouncement } from '../../core/model/routing-protocols.ts';
import { isInNetwork, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import type { BfdTimers } from '../common/routing-hints.ts';
import { toRouteCost } from '../common/routing-hints.ts';

/** A line of a frr.conf. */
interface Statement {
  /** Starts at 1. */
  readonly lineNumber: number;
  /** Without indentation, and with one space between words. */
  readonly text: string;
  /** The enclosing block, such as `router bgp 64512`, and the one within it, such as an address family. Empty if none. */
  readonly block: string;
  readonly subBlock: string;
}

const BLOCK = /^((router|interface|route-map|vrf|line|key chain) |(bfd|rpki|segment-routing)$)/;
const SUB_BLOCK = /^(address-family|profile|peer) /;

/** Splits a frr.conf into statements. As in vtysh, keywords open and close blocks; indentation and `!` do not. */
function parseStatements(conf: string): readonly Statement[] {
  let block = '';
  let subBlock = '';
  return conf.split('\n').flatMap((line, i) => {
    const text = line.trim().replaceAll(/\s+/g, ' ');
    if (/^([!#]|$)/.test(text)) return [];
    // Within a BFD peer, `profile` refers to one.
    const isReference = subBlock.startsWith('peer ') && text.startsWith('profile ');
    if (SUB_BLOCK.test(text) && !isReference) subBlock = text;
    else if (BLOCK.test(text) || /^(exit|end$)/.test(text)) {
      if (BLOCK.test(text)) block = text.replace(/ vrf default$/, '');
      else if (subBlock === '' || text === 'end') block = '';
      subBlock = '';
    }
    return { lineNumber: i + 1, text, block, subBlock };
  });
}

/** Returns the groups of the last statement that matches, which overrides earlier ones. Empty if none does. */
export function matchLast(statements: readonly Statement[], pattern: RegExp): readonly (string | undefined)[] {
  return pattern.exec(statements.findLast(({ text }) => pattern.test(text))?.text ?? '')?.slice(1) ?? [];
}

/** Returns the number in the first group of the last statement that matches. */
function readNumber(statements: readonly Statement[], pattern: RegExp, defaultValue: number): number {
  return Number(matchLast(statements, pattern)[0] ?? defaultValue);
}

function hasStatement(statements: readonly Statement[], pattern: RegExp): boolean {
  return statements.some(({ text }) => pattern.test(text));
}

/** The settings of the default VRF. */
export type FrrConfig = ReturnType<typeof readFrrConf>;

/** A statement that originates routes. */
interface FrrAnnouncement extends VipAnnouncement {
  readonly daemon: RoutingDaemon;
  /** The network that it names. It is `0.0.0.0/0` or `::/0` for `redistribute`, and for OSPF on `lo`. */
  readonly prefix: string;
  readonly metric: number;
  readonly routeMap?: string | undefined;
}

/** Returns whether a statement can announce a route to a VIP. */
export function announcesVip({ prefix }: FrrAnnouncement, vip: string): boolean {
  return isInNetwork(vip, prefix);
}

const OSPF = {
  4: { daemon: 'ospfd', router: 'router ospf', keyword: 'ip ospf', everything: '0.0.0.0/0' },
  6: { daemon: 'ospf6d', router: 'router ospf6', keyword: 'ipv6 ospf6', everything: '::/0' },
} as const;
const FAMILIES = [4, 6] as const;

const DAEMON_STATEMENTS: Readonly<Record<RoutingDaemon | 'bfdd', RegExp>> = {
  bfdd: /^(bfd$|(neighbor \S+|ip ospf|ipv6 ospf6|ip(v6)? route .*) bfd\b)/,
  ospfd: /^(router|ip) ospf\b/,
  ospf6d: /^(router|ipv6) ospf6\b/,
  bgpd: /^router bgp\b/,
};

/** Reads the text of a frr.conf. It skips the statements that it does not know, and never fails. */
export function readFrrConf(conf: string) {
  const all = parseStatements(conf);
  const bgp = all.filter(({ block }) => /^router bgp \d+$/.test(block));
  const localAs = bgp[0] && readNumber(bgp, /^router bgp (\d+)/, 0);
  const names = [...new Set(all.flatMap(({ block }) => /^interface (\S+)$/.exec(block)?.[1] ?? []))];
  const hasOspfSettings = (name: string, family: 4 | 6) =>
    selectBlock(all, `interface ${name}`).some(({ text }) => text.includes(`${OSPF[family].keyword} `));
  return {
    /** The daemons that it needs besides mgmtd, zebra and staticd, in starting order. */
    daemons: Object.entries(DAEMON_STATEMENTS).flatMap(([name, pattern]) => (hasStatement(all, pattern) ? name : [])),
    localAs,
    neighbours: readNeighbours(all, bgp, localAs),
    /** The `network` statements of OSPFv2. */
    ospfNetworks: selectBlock(all, OSPF[4].router).flatMap(({ text }) => {
      const [, prefix, area] = /^network (\S+) area (\S+)/.exec(text) ?? [];
      return prefix && area ? { prefix, area } : [];
    }),
    interfaces: names.map((name) => ({ name, addresses: listAddresses(all, `interface ${name}`) })),
    /** The interfaces that have OSPF settings. */
    ospfInterfaces: FAMILIES.flatMap((family) =>
      names.filter((name) => hasOspfSettings(name, family)).map((name) => readOspfInterface(all, name, family)),
    ),
    staticRoutes: all.flatMap((statement) => readStaticRoute(all, statement) ?? []),
    announcements: [
      ...bgp.flatMap((statement) => readBgpAnnouncement(statement) ?? []),
      ...FAMILIES.flatMap((family) => readOspfAnnouncements(all, family)),
    ],
    statements: all,
  };
}

function selectBlock(all: readonly Statement[], block: string): readonly Statement[] {
  return all.filter((statement) => statement.block === block);
}

function listAddresses(all: readonly Statement[], block: string): readonly string[] {
  return selectBlock(all, block).flatMap(({ text }) => /^ip(?:v6)? address (\S+)/.exec(text)?.[1] ?? []);
}

/**
 * Returns the timers of a BFD session. `client` has the statements with which a protocol can ask for one, and a `peer`
 * block for the address creates one too.
 */
export function readBfd(all: readonly Statement[], client: readonly Statement[], address = ''): BfdTimers | undefined {
  const bfd = selectBlock(all, 'bfd');
  const peer = bfd.filter(({ subBlock }) => `${subBlock} `.startsWith(`peer ${address} `));
  if (!peer[0] && !hasStatement(client, /(^| )bfd( |$)/)) return undefined;
  const [profile] = matchLast([...client, ...peer], /\bprofile (\S+)/);
  const settings = [...bfd.filter(({ subBlock }) => subBlock === `profile ${profile}`), ...peer];
  return {
    transmitMs: readNumber(settings, /^transmit-interval (\d+)/, 300),
    receiveMs: readNumber(settings, /^receive-interval (\d+)/, 300),
    multiplier: readNumber(settings, /^detect-multiplier (\d+)/, 3),
  };
}

/** Reads each neighbour, with the settings of its peer group. */
function readNeighbours(all: readonly Statement[], bgp: readonly Statement[], localAs?: number) {
  const isDatacenter = hasStatement(all, /^frr defaults datacenter/);
  const select = (name = '') =>
    bgp.flatMap((s) => (s.text.startsWith(`neighbor ${name} `) ? { ...s, text: s.text.slice(name.length + 10) } : []));
  const names = new Set(bgp.flatMap(({ text }) => /^(?:neighbor|bgp listen range) (\S+)/.exec(text)?.[1] ?? []));
  return [...names].flatMap((name) => {
    if (hasStatement(select(name), /^(peer-group$|shutdown\b)/)) return [];
    const range = bgp.filter(({ text }) => text.startsWith(`bgp listen range ${name} `));
    const [group] = matchLast([...range, ...select(name)], /\bpeer-group (\S+)/);
    const own = [...select(group), ...select(name)];
    const inherited = [...bgp, ...own];
    const [as] = matchLast(own, /\bremote-as (\S+)/);
    const timers = matchLast(inherited, /^timers (?:bgp )?(\d+) (\d+)/);
    const [keepalive = isDatacenter ? 3 : 60, hold = isDatacenter ? 9 : 180] = timers;
    const [restartMode] = matchLast(inherited, /^(?:bgp )?(graceful-restart(?:-\w+)?)$/);
    const restartTimeMs = 1000 * readNumber(bgp, /^bgp graceful-restart restart-time (\d+)/, 120);
    const selectFamily = (family: 4 | 6) => own.filter((s) => getBgpFamily(s) === family);
    const readRouteMap = (family: 4 | 6) => matchLast(selectFamily(family), /^route-map (\S+) out/)[0];
    const address = parseAddress(name)?.text ?? name;
    const [source = ''] = matchLast(own, /^update-source (\S+)/);
    const isSameFamily = (other: string) => getAddressFamily(other) === getAddressFamily(address);
    const routerId = source === 'lo' ? (readRouterId(all) ?? []) : [];
    const sources = [source, ...listAddresses(all, `interface ${source}`), routerId].flat();
    const localAddress = sources
      .flatMap((text) => parseAddress(text.replace(/\/.*/, ''))?.text ?? [])
      .find(isSameFamily);
    return {
      address,
      as: as === 'internal' ? localAs : Number(as) || undefined,
      localAs: readNumber(own, /^local-as (\d+)/, 0) || localAs,
      localAddress,
      device: (!localAddress && source !== 'lo' && source) || undefined,
      isMultihop: hasStatement(own, /^ebgp-multihop\b/),
      password: matchLast(own, /^password (\S+)/)[0],
      ttlSecurityHops: readNumber(own, /^ttl-security hops (\d+)/, 0) || undefined,
      keepaliveMs: 1000 * Number(keepalive),
      holdTimeMs: 1000 * Number(hold),
      connectRetryMs: 1000 * readNumber(own, /^timers connect (\d+)/, isDatacenter ? 10 : 120),
      advertisementIntervalMs: 1000 * readNumber(own, /^advertisement-interval (\d+)/, 0),
      restartTimeMs: restartMode === 'graceful-restart' ? restartTimeMs : undefined,
      isRestartHelper: restartMode !== 'graceful-restart-disable',
      bfd: readBfd(all, own, address),
      prefixListOut: own.flatMap(({ text }) => /^prefix-list (\S+) out/.exec(text)?.[1] ?? []),
      routeMapOut: { 4: readRouteMap(4), 6: readRouteMap(6) },
    };
  });
}

export function readRouterId(all: readonly Statement[]): string | undefined {
  return matchLast(all, /^(?:(?:bgp|ospf6?|ip) )?router-id (\S+)/)[0];
}

function getBgpFamily({ subBlock }: Statement): 4 | 6 {
  return subBlock.startsWith('address-family ipv6') ? 6 : 4;
}

/** Returns how long bgpd keeps its sessions down after loading route maps (bgp_config_end in bgpd/bgp_vty.c). */
export function readBgpStartDelayMs(all: readonly Statement[]): number {
  return hasStatement(all, /^route-map /) ? 1000 * readNumber(all, /^bgp route-map delay-timer (\d+)/, 5) : 0;
}

/** Returns the OSPF settings of an interface, which need not be in the file. */
export function readOspfInterface(all: readonly Statement[], name: string, family: 4 | 6) {
  const { keyword, router } = OSPF[family];
  const own = selectBlock(all, `interface ${name}`).filter(({ text }) => text.startsWith(`${keyword} `));
  const has = (block: string, line: string) => selectBlock(all, block).some(({ text }) => text === line);
  const helloSeconds = readNumber(own, / hello-interval (\d+)/, 10);
  return {
    name,
    family,
    /** Undefined if only a `network` statement can enable OSPF on it. */
    area: matchLast(own, / area (\S+)/)[0],
    isPassive:
      hasStatement(own, / passive$/) ||
      has(router, `passive-interface ${name}`) ||
      (has(router, 'passive-interface default') &&
        !has(router, `no passive-interface ${name}`) &&
        !has(`interface ${name}`, `no ${keyword} passive`)),
    authentication: readOspfAuthentication(all, own),
    isPointToPoint: hasStatement(own, / network point-to-point/),
    helloIntervalMs: 1000 * helloSeconds,
    // ospfd, unlike ospf6d, derives a missing dead interval from the hello interval (ip_ospf_hello_interval).
    deadIntervalMs: 1000 * readNumber(own, / dead-interval (\d+)/, family === 4 ? 4 * helloSeconds : 40),
    retransmitIntervalMs: 1000 * readNumber(own, / retransmit-interval (\d+)/, 5),
    bfd: readBfd(all, own),
  };
}

/** `own` has the statements of an interface. Its key counts only if the interface or an area asks for one. */
function readOspfAuthentication(all: readonly Statement[], own: readonly Statement[]) {
  const areas = selectBlock(all, OSPF[4].router);
  const [kind] = matchLast([...areas, ...own], /^(?:area \S+|ip ospf) authentication( \S+|$)/);
  const [keyId, key] = matchLast(own, / message-digest-key (\d+) md5 (\S+)/);
  if (kind === ' message-digest') return key === undefined ? undefined : { password: key, keyId: Number(keyId) };
  const [password] = matchLast(own, / authentication-key (\S+)/);
  return kind === '' && password !== undefined ? { password } : undefined;
}

/** Returns the longest time for which OSPF delays an LSA or an SPF run. */
export function readOspfThrottleMs(all: readonly Statement[], family: 4 | 6): number {
  const own = selectBlock(all, OSPF[family].router);
  const [delayMs = 0, maxHoldMs = 5000] = matchLast(own, /^timers throttle spf (\d+) \d+ (\d+)/);
  const lsaMs = family === 4 ? readNumber(own, /^timers throttle lsa all (\d+)/, 5000) : 0;
  return Math.max(Number(delayMs), Number(maxHoldMs), lsaMs);
}

function readStaticRoute(all: readonly Statement[], statement: Statement) {
  const [, prefix = '', via = '', options = ''] = /^ip(?:v6)? route (\S+) (\S+)(.*)/.exec(statement.text) ?? [];
  const gateway = parseAddress(via)?.text;
  if (!gateway || !parseSubnet(prefix) || statement.block.startsWith('vrf ') || / (vrf|table) /.test(options))
    return undefined;
  const distance = Number(/(?<!tag|label|color|profile) (\d+)( |$)/.exec(options)?.[1] ?? 1);
  return { prefix, gateway, distance, bfd: / bfd\b/.test(options) ? readBfd(all, [statement], gateway) : undefined };
}

const REDISTRIBUTE = /^redistribute (connected|kernel|local|static|table)\b/;

function readOptions(line: string, defaultMetric: number) {
  return {
    metric: Number(/ metric (\d+)/.exec(line)?.[1] ?? defaultMetric),
    routeMap: / route-map (\S+)/.exec(line)?.[1],
  };
}

function readBgpAnnouncement(statement: Statement): FrrAnnouncement | undefined {
  const { text: line, block } = statement;
  const family = getBgpFamily(statement);
  const prefix = REDISTRIBUTE.test(line) ? OSPF[family].everything : /^network (\S+)/.exec(line)?.[1];
  if (prefix === undefined) return undefined;
  return {
    daemon: 'bgpd',
    prefix,
    parentBlocks: [block, `address-family ipv${family} unicast`],
    line,
    ...readOptions(line, 0),
    drainCommands: [block, 'bgp graceful-shutdown'],
    restoreCommands: [block, 'no bgp graceful-shutdown'],
  };
}

/** Redistributed routes have the metric 20, unless they say otherwise (DEFAULT_DEFAULT_METRIC in ospfd). */
function readOspfAnnouncements(all: readonly Statement[], family: 4 | 6) {
  const { daemon, router, keyword, everything } = OSPF[family];
  const [cost] = matchLast(selectBlock(all, 'interface lo'), new RegExp(`^${keyword} cost (\\d+)`));
  const listPrefixes = (line: string, block: string) => {
    if (block === router) return /^network (\S+) area /.exec(line)?.slice(1) ?? [];
    if (!line.startsWith(`${keyword} area `) || !/^interface \S+$/.test(block)) return [];
    return block === 'interface lo' ? [everything] : listAddresses(all, block);
  };
  return all.flatMap(({ text: line, block }): FrrAnnouncement[] => {
    const common = { daemon, parentBlocks: [block], line };
    if (block === router && REDISTRIBUTE.test(line)) {
      const drainCommands = [block, line.replace(/ metric \d+/, '').replace(REDISTRIBUTE, '$& metric 16777214')];
      const restoreCommands = [block, line];
      return [{ ...common, prefix: everything, ...readOptions(line, 20), drainCommands, restoreCommands }];
    }
    return listPrefixes(line, block).map((prefix) => ({
      ...common,
      prefix,
      metric: Number(cost ?? 0),
      drainCommands: ['interface lo', `${keyword} cost 65535`],
      restoreCommands: ['interface lo', cost ? `${keyword} cost ${cost}` : `no ${keyword} cost 65535`],
    }));
  });
}

/**
 * Returns a number that is lower for the director whose route to a VIP is preferred: by local preference, AS path length
 * and MED (RFC 4271 §9.1), or by OSPF metric. Undefined if no statement announces the VIP.
 */
export function getRouteCost(config: FrrConfig, daemon: RoutingDaemon, vip: string, routeMapOut?: string) {
  const announcement = config.announcements.find((a) => a.daemon === daemon && announcesVip(a, vip));
  if (!announcement) return undefined;
  const actions = [announcement.routeMap, routeMapOut].flatMap((name) =>
    findRouteMapEntry(config.statements, name, vip),
  );
  const prepends = matchLast(actions, /^set as-path prepend (.+)/)[0]?.split(' ').length ?? 0;
  const localPreference = readNumber(actions, /^set local-preference (\d+)/, 100);
  const metric = readNumber(actions, /^set metric (\d+)/, announcement.metric);
  return toRouteCost({ localPreference, prepends, metric });
}

/** Returns the first permitting entry whose prefix list has the VIP. Other conditions are assumed to hold. */
function findRouteMapEntry(all: readonly Statement[], name: string | undefined, vip: string): readonly Statement[] {
  const entries = all
    .filter(({ text }) => text.startsWith(`route-map ${name} permit `))
    .sort((a, b) => Number(a.text.split(' ')[3]) - Number(b.text.split(' ')[3]))
    .map(({ text }) => selectBlock(all, text));
  const matches = (entry: readonly Statement[]) => {
    const [list] = matchLast(entry, /^match ip(?:v6)? address prefix-list (\S+)/);
    return list === undefined || permitsHostRoute(all, list, vip);
  };
  return entries.find(matches) ?? [];
}

function permitsHostRoute(all: readonly Statement[], list: string, vip: string): boolean {
  const hostBits = getAddressFamily(vip) === 4 ? '32' : '128';
  const rules = all.flatMap(({ text }) => {
    const [, name, seq = 0, action, prefix = '', lengths] =
      /^ip(?:v6)? prefix-list (\S+)(?: seq (\d+))? (permit|deny) (\S+)(.*)/.exec(text) ?? [];
    const maxLength = / le (\d+)/.exec(lengths ?? '')?.[1] ?? (lengths ? hostBits : prefix.split('/')[1]);
    const matches = name === list && (prefix === 'any' || (maxLength === hostBits && isInNetwork(vip, prefix)));
    return matches ? { seq: Number(seq), action } : [];
  });
  return rules.sort((a, b) => a.seq - b.seq)[0]?.action === 'permit';
}
