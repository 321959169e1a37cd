import { carriers } from '../drivers/index.ts';
import { hidesClients } from '../layout/kernel-needs.ts';
import { addressesOf, directors, familyOf, hasAddress, linksOf, linkTo, realName, routeTo } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { MultiPortEntry, Persistence, RealServer, Service } from '../model/service.ts';
import type { Protocol, ServedProtocol } from '../model/words.ts';
import { modes, modesThat } from '../modes/index.ts';
import { type Address, endpoint, isLinkLocal, parseAddress } from '../net/cidr.ts';
import { ms } from '../net/duration.ts';
import type { RawRealServer, RawService } from './raw-service.ts';
import { partsOf } from './real-key.ts';
import { reportUnusable } from './resolve-address.ts';
import { appFor, reportApp, servedAs } from './resolve-app.ts';
import { entryOf, listedPort, reportOps } from './resolve-entry.ts';
import { reportIdle, supervisionOf } from './resolve-health.ts';
import type { Resolver } from './resolver.ts';
import { SELF } from './schema-words.ts';
import type { YamlPath } from './source.ts';

/** Resolves one entry of the `services` section. Returns undefined if its VIP is invalid. */
export function resolveService(r: Resolver, name: string, nodes: readonly LabNode[]): Service | undefined {
  const raw = r.raw.services?.[name] as RawService;
  const path = ['services', name];
  const vip = parseAddress(raw.vip);
  if (!vip) return undefined;
  const protocol = raw.protocol ?? 'tcp';
  const twin = Object.entries(r.raw.services ?? {}).find(
    ([other, s]) =>
      other < name &&
      s.port === raw.port &&
      (s.protocol ?? 'tcp') === protocol &&
      // only an IPv6 address can be written in several ways
      (s.vip === raw.vip || (vip.family === 6 && parseAddress(s.vip)?.text === vip.text)),
  );
  if (twin) {
    r.wrong([...path, 'port'], `service "${twin[0]}" already uses ${raw.vip} port ${raw.port}`, 'value', {
      message: `"${twin[0]}" is declared here`,
      path: ['services', twin[0]],
    });
  }
  reportTaken(r, raw, vip, [...path, 'vip'], nodes);
  reportUnusable(r, vip, [...path, 'vip']);
  if (isLinkLocal(vip))
    r.wrong(
      [...path, 'vip'],
      `${vip.text} is link-local, so clients cannot reach it without specifying an interface; use another VIP`,
    );
  const routed = nodes.some((n) => routeTo(n, vip.text) !== undefined);
  if (!r.incomplete('segments') && !r.incomplete('nodes') && !r.subnetOf(vip) && !routed) {
    r.wrong(
      [...path, 'vip'],
      `${vip.text} is outside every segment, and no node has a route to it; no client can reach it`,
    );
  }
  const entry = entryOf(r, name, raw, nodes);
  const port = entry?.kind === 'ports' ? (entry.asked[0] ?? raw.port) : raw.port;
  const reals = Object.entries(raw.reals).flatMap(
    ([key, real]) => resolveReal(r, { service: name, raw, entry, port, key, value: real }, nodes) ?? [],
  );
  for (const [i, real] of reals.entries())
    if (reals.findIndex((o) => o.address === real.address && o.port === real.port) < i)
      r.wrong(
        [...path, 'reals', realName(real)],
        `${endpoint(real.address, real.port)} is already a real server of this service`,
        'key',
      );
  if (Object.keys(raw.reals).length === 0) r.wrong([...path, 'reals'], `service "${name}" has no real servers`, 'key');
  refuse(r, name, raw, protocol);
  if (raw.suspend === 'table' && directors({ nodes }).some((d) => !d.manual && d.keepalived === undefined))
    r.wrong(
      [...path, 'suspend'],
      'lvslab loads the IPVS table on every director it configures, including backups; set keepalived: or manual: true on each director',
      'key',
    );
  reportApp(r, name, raw, protocol, nodes);
  reportOps(r, name, raw);
  const app = appFor(raw, reals, nodes, Object.values(r.raw.services ?? {}));
  const sorry = sorryOf(r, name, raw, { nodes, spoken: servedAs(app, protocol) });
  const persistence = raw.persistence === undefined ? undefined : persistenceOf(raw.persistence, vip.family);
  const bits = vip.family === 4 ? 32 : 128;
  if (persistence && persistence.mask > bits)
    r.wrong([...path, 'persistence', 'mask'], `an IPv${vip.family} address has ${bits} bits`);
  return {
    name,
    vip: vip.text,
    port,
    protocol,
    mode: raw.mode,
    scheduler: raw.scheduler ?? 'rr',
    hashesPort: raw.hash === 'port',
    ...(raw.fallback ? { fallsBack: true } : {}),
    reals,
    ...(raw.lips === undefined ? {} : { lips: raw.lips.map((lip) => parseAddress(lip)?.text ?? lip) }),
    app,
    ...(entry ? { entry } : {}),
    ...(raw.ops ? { ops: true } : {}),
    ...tunnelOf(r, name, raw),
    ...(masquerades(r, name, raw, nodes) ? { masquerades: true } : {}),
    ...supervisionOf(raw),
    ...(raw.suspend ? { suspends: raw.suspend === 'table' ? raw.suspend : 'checks' } : {}),
    ...(persistence ? { persistence } : {}),
    ...(sorry ? { sorry } : {}),
  };
}

/**
 * Reports a VIP that is already assigned to a node. A single director may use its own address as the VIP, unless the
 * real servers also have the VIP: they would ignore ARP requests that come from it.
 */
function reportTaken(r: Resolver, raw: RawService, vip: Address, path: YamlPath, nodes: readonly LabNode[]): void {
  const [director, ...others] = directors({ nodes });
  if (!director || others.length > 0 || !hasAddress(director, vip.text)) {
    r.mustBeFree(vip, path);
    return;
  }
  const used = Object.entries(raw.reals).map(([key, real]) =>
    partsOf(key).node === director.name ? undefined : ((typeof real === 'number' ? undefined : real.mode) ?? raw.mode),
  );
  const shared = used.find((mode) => mode !== undefined && modes[mode].wire.target === 'vip');
  if (shared !== undefined)
    r.wrong(
      path,
      `${vip.text} is the address of "${director.name}": in ${shared} mode the real servers also have the VIP and cannot reply to a director that sends from it; use a dedicated VIP`,
    );
}

/**
 * Returns whether the directors masquerade clients, according to the lab file or else a director's setup script. This
 * requires a mode in which replies pass through the director.
 */
function masquerades(r: Resolver, name: string, raw: RawService, nodes: readonly LabNode[]): boolean {
  const { reply, source } = modes[raw.mode].wire;
  const can = reply === 'director' && source === 'client';
  if (raw.masquerade && !can)
    r.wrong(
      ['services', name, 'masquerade'],
      source === 'lip'
        ? `in ${raw.mode} mode the real servers already see a LIP instead of the client address`
        : `in ${raw.mode} mode replies bypass the director, so it cannot reverse the translation; use ${modesThat((m) => m.wire.reply === 'director', 'or')}`,
    );
  return can && (raw.masquerade ?? directors({ nodes }).some((d) => hidesClients(d, raw.vip)));
}

/** A real server as declared in the lab file. */
interface RealServerSpec {
  readonly service: string;
  readonly raw: RawService;
  readonly entry: MultiPortEntry | undefined;
  /** The service port, or the first tested port of a wildcard-port service. */
  readonly port: number;
  readonly key: string;
  readonly value: RawRealServer;
}

function resolveReal(
  r: Resolver,
  { service, raw, entry, port: asked, key, value }: RealServerSpec,
  nodes: readonly LabNode[],
): RealServer | undefined {
  const path = ['services', service, 'reals', key];
  const { node, port: named } = partsOf(key);
  const balances = nodes.some((n) => n.name === node && n.kind === 'director');
  const real = r.lookup(nodes, node, balances ? 'director' : 'realserver', path, 'key');
  if (!real) return undefined;
  const {
    weight,
    port: said,
    address,
    mode,
    limit,
  }: Exclude<RawRealServer, number> = typeof value === 'number' ? { weight: value } : value;
  if (named !== undefined && said !== undefined)
    r.wrong([...path, 'port'], `the name "${key}" already includes a port; specify it only once`, 'key');
  const port = named ?? said;
  const family = familyOf(raw.vip);
  const own = addressesOf(real).filter((a) => familyOf(a) === family);
  if (address !== undefined && !hasAddress(real, parseAddress(address)?.text ?? ''))
    r.wrong([...path, 'address'], `"${node}" has no address ${address}; it has ${addressesOf(real).join(', ')}`);
  const one = carriers(nodes).flatMap((d) => d.oneFamily ?? [])[0];
  if (one !== undefined && address !== undefined && familyOf(address) !== family)
    r.wrong([...path, 'address'], `${address} and VIP ${raw.vip} are in different address families: ${one}`);
  const near = own.find((a) => nodes.some((n) => n.kind === 'director' && linkTo(n, a)));
  const chosen = address ?? near ?? own[0] ?? (one === undefined ? addressesOf(real)[0] : undefined);
  if (chosen === undefined) {
    const other = family === 6 ? 4 : 6;
    if (one !== undefined && linksOf(real).length > 0 && addressesOf(real).length > 0)
      r.wrong(
        path,
        `real server "${node}" has only IPv${other} addresses and VIP ${raw.vip} is IPv${family}: ${one}`,
        'key',
      );
    return undefined;
  }
  const forwarded = mode ?? raw.mode;
  if (forwarded !== raw.mode && [forwarded, raw.mode].some((m) => modes[m].needsLips))
    r.wrong(
      [...path, 'mode'],
      `Full-NAT cannot be mixed with other modes: "${service}" uses ${raw.mode}, so its real servers cannot use ${forwarded}; only ${modesThat((m) => !m.needsLips, 'and')} can be mixed`,
    );
  if (port !== undefined && port !== raw.port && raw.port !== 0 && !modes[forwarded].mapsPorts)
    r.wrong(
      named === undefined ? [...path, 'port'] : path,
      `${forwarded} does not change the port (${raw.port}): only ${modesThat((m) => m.mapsPorts, 'and')} map ports`,
    );
  if (typeof limit === 'object' && limit.lower > limit.upper)
    r.wrong([...path, 'limit', 'lower'], `the lower limit cannot exceed the upper limit (${limit.upper})`);
  return {
    node,
    ...(named === undefined ? {} : { name: key }),
    address: chosen,
    port: port ?? asked,
    weight,
    ...(limit === undefined ? {} : { limit: typeof limit === 'number' ? { upper: limit } : limit }),
    ...(forwarded === raw.mode ? {} : { mode: forwarded }),
    ...listedPort(r, path, { raw, entry, port }),
  };
}

/** Reports combinations that have no effect, or that no director supports, with the reason. */
function refuse(r: Resolver, name: string, raw: RawService, protocol: Protocol): void {
  const path = ['services', name];
  if (raw.hash !== undefined && !['sh', 'mh'].includes(raw.scheduler ?? ''))
    r.wrong(
      [...path, 'hash'],
      `only the schedulers sh and mh can hash ports; service "${name}" has ${raw.scheduler ?? 'rr'}`,
    );
  if (raw.fallback && !['sh', 'mh'].includes(raw.scheduler ?? ''))
    r.wrong(
      [...path, 'fallback'],
      `fallback applies only to the sh and mh schedulers; ${raw.scheduler ?? 'rr'} already skips unavailable real servers`,
      'key',
    );
  const { health } = raw;
  const overTcp = health && (health.tcp ?? health.http ?? health.ssl) !== undefined;
  if (overTcp && health.port === undefined && protocol !== 'tcp')
    r.wrong(
      [...path, 'health'],
      `this check needs a TCP port, but the service is ${protocol.toUpperCase()}; add port: to the health check`,
      'key',
    );
  const own = (['tcp', 'udp', 'ping', 'custom'] as const).find((kind) => health?.[kind] !== undefined);
  const time = own && health?.[own];
  if (health?.timeout !== undefined && time !== undefined)
    r.wrong(
      [...path, 'health', 'timeout'],
      `${own}: ${typeof time === 'object' ? time.timeout : time} already sets the timeout; specify it only once`,
      'key',
    );
  const portless = (['ping', 'misc', 'custom'] as const).find((kind) => health?.[kind] !== undefined);
  if (health?.port !== undefined && portless !== undefined)
    r.wrong(
      [...path, 'health', 'port'],
      {
        ping: 'a ping check has no port; remove it',
        misc: "put the port in the command; {port} expands to the real server's port",
        custom: 'the custom keepalived.conf determines which ports are checked; remove the port',
      }[portless],
      'key',
    );
  const weights = Object.values(raw.reals).map((real) => (typeof real === 'number' ? real : real.weight));
  const moves = typeof health?.misc === 'object' && health.misc.dynamic;
  const whole = moves ? undefined : weights.reduce((sum, weight) => sum + weight, 0);
  reportIdle(r, raw, path, { what: 'real server', whole });
  if (raw.suspend === true && !health)
    r.wrong([...path, 'suspend'], 'without a health check there is nothing to suspend; add health:', 'key');
  // See validate_check_config in keepalived's check/check_data.c.
  if (raw.suspend === true && raw.mark !== undefined)
    r.wrong(
      [...path, 'suspend'],
      'keepalived never suspends the checks of a firewall-mark service, because it has no address; remove suspend',
      'key',
    );
  if (raw.sorry !== undefined && !health)
    r.wrong(
      [...path, 'sorry'],
      'without a health check no real server is ever removed, so the sorry server is never used; add health:',
      'key',
    );
}

/** Resolves the tunnel options. Plain IP-in-IP is the default and is omitted. */
function tunnelOf(r: Resolver, name: string, { tunnel, mode, reals }: RawService): Pick<Service, 'tunnel'> {
  if (tunnel === undefined) return {};
  const path = ['services', name, 'tunnel'];
  const { kind, checksum = false } = typeof tunnel === 'string' ? { kind: tunnel } : tunnel;
  const used = [mode, ...Object.values(reals).flatMap((real) => (typeof real === 'number' ? [] : (real.mode ?? [])))];
  if (!used.some((m) => modes[m].wire.outer !== 'none'))
    r.wrong(
      path,
      `${mode} mode does not encapsulate packets; use ${modesThat((m) => m.wire.outer !== 'none', 'or')}`,
      'key',
    );
  if (kind !== 'ipip') return { tunnel: { kind, checksum } };
  if (checksum) r.wrong(path, 'ipip does not support a payload checksum; use gre or gue');
  return {};
}

/** The lab's nodes, and the `serve` protocol that a sorry server must provide. */
interface SorryContext {
  readonly nodes: readonly LabNode[];
  readonly spoken: ServedProtocol;
}

/** Resolves a sorry server that runs locally on each director. */
function selfSorry(
  r: Resolver,
  raw: RawService,
  address: string,
  path: YamlPath,
  { nodes, spoken }: SorryContext,
): Service['sorry'] {
  const mute = directors({ nodes }).find((d) => !d.serve.some((p) => p.protocol === spoken && p.port === raw.port));
  if (familyOf(address) !== familyOf(raw.vip)) r.wrong(path, `${address} does not match the VIP's address family`);
  // net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address"
  if (modes[raw.mode].wire.target === 'real')
    r.wrong(
      path,
      `in ${raw.mode} mode a director cannot forward to ${address}; use ${modesThat((m) => m.wire.target === 'vip', 'or')}, or another node`,
    );
  if (mute) r.wrong(path, `"${mute.name}" does not serve port ${raw.port}; add serve: [${raw.port}/${spoken}] to it`);
  return { node: 'each director itself', address, port: raw.port };
}

/** Returns a node's port as a real server of the service, or undefined if it is not one. */
function ownPort({ reals, port }: RawService, node: string): number | undefined {
  if (!Object.hasOwn(reals, node)) return undefined;
  const real = reals[node];
  return (typeof real === 'object' ? real.port : undefined) ?? port;
}

/** Resolves the sorry server, using its address in the VIP's family. */
function sorryOf(r: Resolver, name: string, raw: RawService, { nodes, spoken }: SorryContext): Service['sorry'] {
  if (raw.sorry === undefined) return undefined;
  const path = ['services', name, 'sorry'];
  if (SELF.includes(raw.sorry)) return selfSorry(r, raw, raw.sorry, path, { nodes, spoken });
  const node = r.lookup(nodes, raw.sorry, undefined, path);
  if (!node) return undefined;
  const address = addressesOf(node).find((a) => familyOf(a) === familyOf(raw.vip));
  const served = node.serve.filter((p) => p.protocol === spoken).map((p) => p.port);
  const port = ownPort(raw, node.name) ?? served.find((p) => p === raw.port) ?? served[0];
  if (address === undefined) r.wrong(path, `"${node.name}" has no address in the VIP's address family`);
  if (port === undefined)
    r.wrong(path, `"${node.name}" serves no ${spoken} port; add serve: [${raw.port}/${spoken}] to it`);
  else if (modes[raw.mode].wire.target === 'vip') {
    // Like the real servers, it receives client packets unmodified.
    if (node.kind === 'host' || node.kind === 'client')
      r.wrong(path, `in ${raw.mode} mode the sorry server must have the VIP; set kind: realserver on "${node.name}"`);
    if (raw.port !== 0 && port !== raw.port)
      r.wrong(
        path,
        `${raw.mode} mode does not rewrite ports; "${node.name}" must serve ${raw.port}/${spoken}, not ${port}`,
      );
  }
  return address === undefined || port === undefined ? undefined : { node: node.name, address, port };
}

function persistenceOf(raw: NonNullable<RawService['persistence']>, family: 4 | 6): Persistence {
  const whole = family === 4 ? 32 : 128;
  return typeof raw === 'string' ? { time: ms(raw), mask: whole } : { time: ms(raw.time), mask: raw.mask };
}
