import { removalBudget } from '../faults/health-budget.ts';
import type { Budget } from '../model/check-summary.ts';
import type { HealthCheck } from '../model/health.ts';
import type { Lab } from '../model/lab.ts';
import { addressesOf, checkedPort, directors, linkOut, macsOf, moverOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { endpoint } from '../net/cidr.ts';
import { formatMs } from '../net/duration.ts';
import type { Packet } from '../net/packet.ts';
import { mastersOf, SCHEDULING_MARGIN_MS, watched } from './adverts.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { asksAny, type HealthCheckSignature, sentBy } from './health-packets.ts';
import { tally } from './path.ts';

/** Returns how many pages a health check (including a custom one) requests. Each page takes one interval. */
function pagesAsked({ probe }: HealthCheck): number {
  if (probe.kind === 'custom') return probe.pages;
  return probe.kind === 'http' || probe.kind === 'ssl' ? probe.pages.length : 0;
}

/**
 * Returns how long a restarted server can stay out of the table. HTTP_GET and SSL_GET retry the failed page (after the
 * retry delay, if that exceeds the interval) and then request all pages, one per interval. See epilog in keepalived's
 * check/check_http.c.
 */
export function returning(health: HealthCheck): Budget {
  const { every, pause } = health;
  const pages = pagesAsked(health);
  const waits = pages > 0 && pause > every ? pause : 0;
  const intervals = waits > 0 ? pages : pages + 1;
  return {
    ms: waits + intervals * every,
    words: `${waits > 0 ? `retry delay ${formatMs(waits)} + ` : ''}${intervals > 1 ? `${intervals} × ` : ''}interval ${formatMs(every)}`,
  };
}

/** Returns how long a restarted server can stay out of the table. */
export function returnBudget(health: HealthCheck): number {
  return returning(health).ms;
}

/**
 * Returns how long servers can stay out of the table after connectivity is restored: the rest of the health check in
 * progress, plus the normal recovery time.
 */
export function reunionBudget(health: HealthCheck): number {
  return health.timeout + health.pause + returnBudget(health);
}

/**
 * Returns how far beyond one interval a director can delay its first health check (register_checkers_thread in
 * keepalived's check/check_api.c).
 */
export function warmingUp({ every, warmup = every }: Pick<HealthCheck, 'every' | 'warmup'>): number {
  return Math.max(0, warmup - every);
}

/** Returns how long a table can take to reflect the servers' health, including after a director starts. */
export function settleBudget(health: HealthCheck): number {
  return warmingUp(health) + Math.max(removalBudget(health), reunionBudget(health));
}

/**
 * Returns the directors whose tables track the health of a service's real servers: all of them, or only the master if
 * backups suspend the service or its health checks.
 */
export function checkersOf(bed: Testbed, service: Service): readonly LabNode[] {
  const vrrp = service.suspends && moverOf(bed.lab, service.vip);
  if (!vrrp) return directors(bed.lab);
  const masters = mastersOf(bed, vrrp);
  return directors(bed.lab).filter((d) => masters.includes(d.name));
}

/**
 * Checks that each director sends the configured health check to each real server from its own address, and gets a
 * response. The table alone would not show this, since a silent server is removed only after all retries. If backups
 * suspend their checks, only the master may send them. Check scripts are not evaluated.
 */
export function healthTrafficChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const { health } = service;
  const sent = health && sentBy(health);
  if (!health || !sent) return [];
  // A director's health check of itself never appears in the capture.
  const pairs = directors(lab).flatMap((director) =>
    service.reals.filter((real) => real.node !== director.name).map((real) => ({ director, real })),
  );
  if (pairs.length === 0) return [];
  const moves = service.suspends && moverOf(lab, service.vip);
  const who = moves
    ? `the master of ${moves.name} (and no other director)`
    : directors(lab)
        .map((d) => d.name)
        .join(' and ');
  return [
    {
      id: 'health.check',
      subject: service.name,
      promise: `health checks on ${who} ${sent.words(service.reals)} using the director's own address rather than a LIP${sent.silent ? '' : ', and get responses'}`,
      within: warmingUp(health) + removalBudget(health) + (sent.asks.length - 1) * health.every + SCHEDULING_MARGIN_MS,
      every: 100,
      look: async (bed) => {
        const seen = bed.wire.since(0);
        const checkers = checkersOf(bed, service);
        const lately = bed.wire.newest - health.every * 1000;
        const each = pairs.map(({ director, real }) => {
          const addresses = linkOut(director, real.address).addresses.map((a) => a.address);
          // Tunnelled packets leave through the underlying interface.
          const macs = macsOf(director);
          const asked = seen.filter(
            (p) =>
              'dst' in p &&
              p.dst === real.address &&
              addresses.includes(p.src) &&
              macs.includes(p.srcMac) &&
              asksAny(sent, p, real),
          );
          const each = sent.asks.map((asks) => asked.filter((p) => asks(p, real)));
          const answered =
            sent.silent || each.every((its) => its.some((p) => seen.some((reply) => isAnswer(reply, p))));
          const idle = !checkers.includes(director);
          const needless = idle && asked.some((p) => p.at > lately);
          const all = each.every((its) => its.length > 0);
          return { director, real, asked: all, ok: idle ? !needless : all && answered };
        });
        const missing = each.filter(({ ok }) => !ok);
        const silent = missing
          .filter(({ asked }) => asked)
          .map(({ director, real }) =>
            checkers.includes(director)
              ? `${real.node} did not respond to ${director.name}`
              : `${director.name} checks ${real.node} although it does not have the VIP`,
          );
        const asked = askedWords(bed, service, seen, sent, othersChecked(bed.lab, service));
        return {
          ok: missing.length === 0 && checkers.length > 0 && (!moves || watched(bed) >= health.every),
          // If nothing was found, the checks may be going to another service's port. Pings have no port.
          seen: [
            tally(
              asked.length > 0 || health.probe.kind === 'ping'
                ? asked
                : askedWords(bed, service, seen, sent, new Set()),
            ),
            ...silent,
          ].join('; '),
          evidence: lab.segments.map((s) => `${s.name}.pcap (${sent.filter})`),
        };
      },
    },
  ];
}

/** Returns whether `reply` is a response to `request`. A TCP reset does not count. */
function isAnswer(reply: Packet, asked: Packet): boolean {
  if (!('dst' in reply) || !('dst' in asked) || reply.at < asked.at) return false;
  if (reply.src !== asked.dst || reply.dst !== asked.src || reply.kind !== asked.kind) return false;
  if (!('srcPort' in reply) || !('srcPort' in asked)) return true;
  return reply.srcPort === asked.dstPort && reply.dstPort === asked.srcPort && !(reply.kind === 'tcp' && reply.rst);
}

/** Returns the endpoints that the health checks of other services target. */
function othersChecked({ services }: Lab, service: Service): ReadonlySet<string> {
  return new Set(
    services
      .filter((s) => s !== service)
      .flatMap((s) => s.reals.map((r) => endpoint(r.address, s.health ? checkedPort(s.health, r) : r.port))),
  );
}

/**
 * Describes the requests that directors sent to real servers from their own addresses or a VIP. Includes unexpected
 * requests, except those to `ignoredTargets`.
 */
function askedWords(
  bed: Testbed,
  service: Service,
  packets: readonly Packet[],
  sent: HealthCheckSignature,
  others: ReadonlySet<string>,
): readonly string[] {
  const { health, reals } = service;
  const own = new Set([...directors(bed.lab).flatMap(addressesOf), ...bed.lab.services.map((s) => s.vip)]);
  const macs = new Set(directors(bed.lab).flatMap((d) => macsOf(d, bed.lab)));
  return packets.flatMap((p) => {
    if (!('dst' in p) || !own.has(p.src) || !macs.has(p.srcMac)) return [];
    const real = reals.find((r) => r.address === p.dst);
    if (!real) return [];
    const from = `${bed.nameOfMac(p.srcMac)} (${p.src}) to`;
    if (p.kind === 'icmp') return asksAny(sent, p, real) ? [`${from} ${p.dst}`] : [];
    if (p.kind !== 'tcp' && p.kind !== 'udp') return [];
    const at = endpoint(p.dst, p.dstPort);
    if (health && p.dstPort !== checkedPort(health, real))
      return others.has(at) || (p.kind === 'tcp' && (!p.syn || p.ack)) ? [] : [`${from} ${at}`];
    const what = sent.said?.(p);
    if (what === '' || (what === undefined && !asksAny(sent, p, real))) return [];
    return [`${from} ${at}${what === undefined ? '' : `, ${what}`}`];
  });
}
