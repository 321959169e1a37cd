import { partOf } from '../layout/part-of.ts';
import type { Lab } from '../model/lab.ts';
import { byMode, clientsOf, directors, domainOf, familyOf, linkTo, moverOf, nodeOf, routeTo } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { askingAddress, directorsBetween, gatewaysOf } from '../model/way.ts';
import { routesBack, wireOf } from '../modes/index.ts';
import { keyAt, type LintFinding, type LintRule, valueAt } from './rule.ts';

/** The path from a real server to a client's source address, on which a director must translate replies. */
interface ReturnPath {
  readonly service: Service;
  readonly real: LabNode;
  readonly client: string;
  readonly to: string;
}

/** Returns the return paths that need translation. Skips real servers with a setup script, which may add routes. */
function repliesOf(lab: Lab): readonly ReturnPath[] {
  return lab.services.flatMap(byMode).flatMap((service) => {
    const wire = wireOf(service);
    if (!routesBack(wire)) return [];
    // A single director translates its own replies.
    const alone = directors(lab).length === 1;
    const servers = service.reals
      .map((r) => nodeOf(lab, r.node))
      .filter((n) => !(alone && n.kind === 'director') && !n.manual && n.setup === undefined);
    return clientsOf(lab, service).flatMap((client) => {
      const to = askingAddress(client, service);
      return to === undefined ? [] : servers.map((real) => ({ service, real, client: client.name, to }));
    });
  });
}

/** Keeps the first finding for each real server. */
function oncePerNode(found: readonly (LintFinding & { readonly node: string })[]): readonly LintFinding[] {
  return found.filter((f, i) => found.findIndex((other) => other.node === f.node) === i);
}

/** Returns whether a non-default gateway route matches an address, and so may override the connected subnet. */
function isLedAway(node: LabNode, to: string): boolean {
  const route = routeTo(node, to);
  return route?.via !== undefined && route.to !== 'default' && !route.to.endsWith('/0');
}

export const natClientSegment: LintRule = {
  id: 'nat-client-segment',
  title: "NAT with real servers on the client's segment",
  why: "A NAT director can translate only the replies that pass through it. A real server on the client's subnet replies directly, from an address that the client never contacted, so the connection is reset.",
  instead: 'Put the real servers on a separate subnet behind the director, or use Full-NAT or `masquerade`.',
  find: ({ lab }) =>
    oncePerNode(
      repliesOf(lab)
        .filter(({ real, to }) => linkTo(real, to) !== undefined && !isLedAway(real, to))
        .map(({ service, real, client, to }) => ({
          node: real.name,
          at: keyAt('nodes', real.name),
          message: `${real.name} is on the subnet of ${client} (${to}) and replies directly, bypassing the director that must translate replies for ${service.name} (NAT)`,
        })),
    ),
};

export const routeAround: LintRule = {
  id: 'asymmetric-route',
  title: 'a default route that bypasses the director',
  why: "A NAT director can translate only the replies that pass through it. If a real server has no route to the client through the director, its replies keep the real server's address and the client discards them. The same problem occurs when routers spread connections over several directors (`ospf`, `bgp`), or when VRRP moves the VIP but not the gateway address.",
  instead:
    "Use the director, or a VRRP address that fails over with it, as the real servers' gateway. Behind ECMP routers, use Full-NAT or `masquerade`.",
  find: ({ lab }) =>
    oncePerNode([
      ...repliesOf(lab)
        .filter(({ real, to }) => linkTo(real, to) === undefined && directorsBetween(lab, real, to).length === 0)
        .map(({ service, real, client, to }) => {
          const route = routeTo(real, to);
          const key = route?.to === 'default' || route === undefined ? keyOfDefault(to) : route.to;
          return {
            node: real.name,
            at: route ? valueAt('nodes', real.name, 'routes', key) : keyAt('nodes', real.name),
            message: `${real.name} ${route ? `routes traffic for ${client} (${to}) via ${route.via ?? route.dev ?? 'a blackhole'}` : `has no route to ${client} (${to})`}: replies for ${service.name} (NAT) do not pass through the director that must translate them`,
          };
        }),
      ...repliesOf(lab).flatMap(({ service, real, to }) => {
        const passed = directorsBetween(lab, real, to);
        const members = domainOf(lab, service.name)?.members ?? [];
        // Routers pick a director per connection, but all replies go through one director, even with a VRRP gateway.
        const isSpread = members.length > 1 || members.some((name) => !passed.includes(name));
        // The VIP may fail over without the gateway.
        const others = (moverOf(lab, service.vip)?.members ?? []).map((m) => m.node).filter((n) => !passed.includes(n));
        if (passed.length === 0 || !(isSpread || (others.length > 0 && real.kind !== 'director'))) return [];
        const rest = isSpread
          ? `which has no entry for ${service.name} (NAT) connections that the routers send to another director: those get no response`
          : `even when ${others.join(' or ')} has the VIP of ${service.name} (NAT): after a failover, clients get no response`;
        return [
          {
            node: real.name,
            at: keyAt('nodes', real.name),
            message: `${real.name} replies through one director (${passed.join(' or ')}), ${rest}`,
          },
        ];
      }),
    ]),
};

/** Sysctls that a director needs to forward a packet whose source is one of its own addresses (ip-sysctl). */
const PASSING = {
  4: [
    { name: 'net.ipv4.ip_forward', set: /^net\.ipv4\.(ip_forward|conf\..+\.forwarding)$/ },
    { name: 'accept_local', set: /^net\.ipv4\.conf\..+\.accept_local$/ },
  ],
  6: [{ name: 'net.ipv6.conf.all.forwarding', set: /^net\.ipv6\.conf\..+\.forwarding$/ }],
} as const;

/** Returns the forwarding sysctls that a director is missing. Assumes that a setup script sets them. */
function lacking(lab: Lab, director: LabNode, family: 4 | 6): readonly string[] {
  if (director.setup !== undefined || director.manual) return [];
  const sysctls = Object.entries({ ...partOf(lab, director).sysctls, ...director.sysctls })
    .filter(([, value]) => value !== '0')
    .map(([key]) => key.replaceAll('/', '.'));
  return PASSING[family].filter(({ set }) => !sysctls.some((key) => set.test(key))).map(({ name }) => name);
}

export const replyDropped: LintRule = {
  id: 'reply-dropped',
  title: 'replies from the VIP routed through the director that has it',
  why: 'In DR and TUN modes, a real server replies from the VIP. If its gateway is the director, IP forwarding must be enabled there explicitly. Because the director also has the VIP, it drops such IPv4 packets as martians unless `accept_local` is set (ip-sysctl).',
  instead:
    "Use a router as the real servers' gateway. Alternatively, set `net.ipv4.ip_forward: 1`, `net.ipv4.conf.INTERFACE.accept_local: 1` and `net.ipv4.conf.all.rp_filter: 0` on the director, or `net.ipv6.conf.all.forwarding: 1` for IPv6.",
  find: ({ lab }) =>
    oncePerNode(
      lab.services
        .flatMap(byMode)
        .filter((s) => wireOf(s).reply === 'others')
        .flatMap((service) =>
          service.reals.flatMap(({ node }) =>
            gatewaysOf(lab, service, node)
              .filter((name) => name !== node)
              .flatMap((name) => {
                const without = lacking(lab, nodeOf(lab, name), familyOf(service.vip));
                const what = `${node} replies from ${service.vip} (${service.name}, ${service.mode.toUpperCase()}) through ${name}`;
                return without.length === 0
                  ? []
                  : [
                      {
                        node,
                        at: keyAt('nodes', node),
                        message: `${what}, which also has that address and drops the packets without ${without.join(' and ')}`,
                      },
                    ];
              }),
          ),
        ),
    ),
};

function keyOfDefault(to: string): string {
  return familyOf(to) === 4 ? 'default' : '::/0';
}
