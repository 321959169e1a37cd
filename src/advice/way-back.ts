import { partOf } from '../layout/part-of.ts';
import type { Lab } from '../model/lab.ts';
import { byMode, clientsOf, directors, domainOf, familyOf, linkTo, moverOf, nodeOf, routeTo } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { askingAddress, directorsBetween, gatewaysOf } from '../model/way.ts';
import { routesBack, wireOf } from '../modes/index.ts';
import { type Finding, keyAt, type Rule, valueAt } from './rule.ts';

/** The path from a real server to a client's source address, on which a director must translate replies. */
interface Reply {
  readonly service: Service;
  readonly real: LabNode;
  readonly client: string;
  readonly to: string;
}

/** Returns the return paths that need translation. Skips real servers with a setup script, which may add routes. */
function repliesOf(lab: Lab): readonly Reply[] {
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
function oncePerNode(found: readonly (Finding & { readonly node: string })[]): readonly Finding[] {
  return found.filter((f, i) => found.findIndex((other) => other.node === f.node) === i);
}

/** Returns whether a non-default gateway route matches an address, and so may override the connected subnet. */
function isLedAway(node: LabNode, to: string): boolean {
  const route = routeTo(node, to);
  return route?.via !== undefined && route.to !== 'default' && !route.to.endsWith('/0');
}

export const natClientSegment: Rule = {
  id: 'nat-client-segment',
  title: 'NAT with real servers on the client’s segment',
  why: 'A NAT director translates replies only if they pass it. A real server on the client’s own subnet replies to it directly, from an address that the client never asked: the connection is reset.',
  instead: 'Put real servers on a subnet of their own behind the director, or use Full-NAT or `masquerade`.',
  find: ({ lab }) =>
    oncePerNode(
      repliesOf(lab)
        .filter(({ real, to }) => linkTo(real, to) !== undefined && !isLedAway(real, to))
        .map(({ service, real, client, to }) => ({
          node: real.name,
          at: keyAt('nodes', real.name),
          message: `${real.name} is on the subnet of ${client} (${to}) and replies to it directly, past the director that must translate replies of ${service.name} (NAT)`,
        })),
    ),
};

export const routeAround: Rule = {
  id: 'asymmetric-route',
  title: 'a default route around the director',
  why: 'A NAT director translates replies only if they pass it. A real server whose route to the client has another gateway, or that has no route, sends replies from its own address, which the client discards. Routers that spread connections over several directors (`ospf`, `bgp`) give some to a director that the replies do not pass; so does VRRP, if it moves the VIP and not the gateway.',
  instead:
    'Make the director, or with VRRP an address that it moves, the gateway of the real servers. Behind routers that spread connections, use Full-NAT or `masquerade`.',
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
            message: `${real.name} ${
              route
                ? `sends what is for ${client} (${to}) by ${route.via ?? route.dev ?? 'nothing'}`
                : `has no route to ${client} (${to})`
            }: replies of ${service.name} (NAT) do not pass a director, which must translate them`,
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
          ? `which does not know connections of ${service.name} (NAT) that routers give to another one: they get no answer`
          : `also while ${others.join(' or ')} has the VIP of ${service.name} (NAT): after a failover its clients get no answer`;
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

export const replyDropped: Rule = {
  id: 'reply-dropped',
  title: 'replies from the VIP through the director that holds it',
  why: 'In DR and TUN a real server replies from the VIP. A director that is its gateway forwards nothing in these modes unless it is told to; and as it has that address itself, it drops such an IPv4 packet as a martian unless `accept_local` is set (ip-sysctl).',
  instead:
    'Make a router the gateway of the real servers; or set `net.ipv4.ip_forward: 1`, `net.ipv4.conf.CARD.accept_local: 1` and `net.ipv4.conf.all.rp_filter: 0` on the director, for IPv6 `net.ipv6.conf.all.forwarding: 1`.',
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
                        message: `${what}, which has that address, and without ${without.join(' and ')} drops the packet`,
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
