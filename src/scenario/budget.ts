import { otherAsked } from '../apps/asked.ts';
import { appOf } from '../apps/index.ts';
import { returnBudget, reunionBudget, warmingUp } from '../checks/health.ts';
import { joining, silence, spreading } from '../checks/routes.ts';
import { driverOf } from '../drivers/index.ts';
import { keepsDeadClients, refusedBudget, silentBudget } from '../faults/health-budget.ts';
import { faults } from '../faults/index.ts';
import { orphanedBy, startsAnew, type VrrpFailover, type Withdrawal, withdrawalsOf } from '../faults/moves.ts';
import { sparesServer } from '../faults/server-effects.ts';
import type { Budget } from '../model/check-summary.ts';
import type { Fault } from '../model/fault.ts';
import type { HealthCheck } from '../model/health.ts';
import type { Lab } from '../model/lab.ts';
import { bestOf, directors, domainOf, instancesUnder, memberOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { strandsClients } from '../model/turn.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { masterDownInterval, masterDownWords, skew, skewWords } from '../model/vrrp-timers.ts';
import { formatMs } from '../net/duration.ts';

/**
 * Returns how long real servers stay down in `alpha` mode until their first health check. Undefined without `alpha`.
 */
export function firstCheck({ alpha, health }: Service): Budget | undefined {
  if (!alpha || !health) return undefined;
  const ms = warmingUp(health) + returnBudget(health);
  return { ms, words: `first health check (alpha) ${formatMs(ms)}` };
}

/**
 * Returns how long a backup may take to become master: the master down interval, or just the skew time after a
 * resignation (RFC 3768 §6.4.2, RFC 5798 §6.4.2).
 */
export function takeover({ vrrp, to, resigned, dataPlane }: VrrpFailover): Budget {
  const { priority } = memberOf(vrrp, to.name);
  const waits = resigned
    ? { ms: skew(vrrp, priority), words: `resigned: ${skewWords(vrrp, priority)}` }
    : { ms: masterDownInterval(vrrp, priority), words: masterDownWords(vrrp, priority) };
  return after(dataPlane?.noticed, waits);
}

/** Adds two consecutive budgets, the first of which is optional. */
export function after(first: Budget | undefined, then: Budget): Budget {
  return first ? { ms: first.ms + then.ms, words: `${first.words} + ${then.words}` } : then;
}

/** Returns how long routers may keep sending to a failed director. */
export function withdrawal(left: Withdrawal): Budget {
  return after(left.dataPlane?.noticed ?? slowestOf(left.quorum, quorumGone), leaving(left));
}

/** Returns the longest of the budgets of several services; undefined if there is none. */
function slowestOf(services: readonly Service[] = [], budget: (health: HealthCheck) => Budget): Budget | undefined {
  return services.flatMap(({ health }) => (health ? [budget(health)] : [])).sort((a, b) => b.ms - a.ms)[0];
}

/** Returns how long a director may take to detect that all its real servers are unreachable. */
function quorumGone(health: HealthCheck): Budget {
  const silent = silentBudget(health);
  return { ms: silent.ms, words: `quorum lost: ${silent.words}` };
}

/** Returns how long a director may take to detect that its real servers are reachable again. */
function quorumBack(health: HealthCheck): Budget {
  return { ms: reunionBudget(health), words: `quorum gained: health check ${formatMs(reunionBudget(health))}` };
}

/**
 * Returns the shortest silence after which a peer or router declares a director dead. Infinity if nothing monitors it.
 */
export function unnoticed(lab: Lab, service: Service): number {
  const domain = domainOf(lab, service.name);
  return Math.min(
    ...instancesUnder(lab, service).flatMap((v) => v.members.map((m) => masterDownInterval(v, m.priority))),
    ...(domain ? [silence(domain).ms, ...(domain.bfd ? [domain.bfd.misses * domain.bfd.every] : [])] : []),
  );
}

function leaving({ domain, notified, seenByBfd }: Withdrawal): Budget {
  const { bfd } = domain;
  const spread = spreading(domain);
  if (notified) return spread;
  if (bfd && seenByBfd)
    return after({ ms: bfd.misses * bfd.every, words: `BFD ${bfd.misses} × ${formatMs(bfd.every)}` }, spread);
  return after(silence(domain), spread);
}

/** Returns how long routers may take to use a recovered director again. */
export function rejoining({ domain, dataPlane, quorum }: Withdrawal): Budget {
  return after(dataPlane?.returns ?? slowestOf(quorum, quorumBack), after(joining(domain), spreading(domain)));
}

/** Returns how long a director waits before becoming master, including the startup delay if keepalived restarts. */
function electing(vrrp: VrrpInstance, priority: number, starts: boolean): Budget {
  const silence = { ms: masterDownInterval(vrrp, priority), words: masterDownWords(vrrp, priority) };
  const { startupDelay: ms } = vrrp;
  return starts && ms > 0 ? after(silence, { ms, words: `vrrp_startup_delay ${formatMs(ms)}` }) : silence;
}

/** Returns how long the higher-priority director may take to become master again after it recovers. */
export function preemption({ vrrp, from, starts, dataPlane, cable }: VrrpFailover): Budget {
  const elected = electing(vrrp, memberOf(vrrp, from.name).priority, starts);
  const { preemptDelay: ms } = vrrp;
  const preempts = ms > 0 ? after(elected, { ms, words: `preempt_delay ${formatMs(ms)}` }) : elected;
  return after(dataPlane?.returns ?? cable, preempts);
}

/**
 * How long a client that gets no announcement can keep sending to the old master. Its neighbour entry is reachable for
 * up to 45 s, delayed for 5 s, then probed three times (arp(7): base_reachable_time, delay_first_probe_time,
 * ucast_solicit).
 */
const NEIGHBOUR_MS = 53_000;

/**
 * Returns the allowed outage during failback: the current master yields on the next advert, then clients must learn the
 * new MAC address.
 */
export function handover(lab: Lab, fault: Fault, instances: readonly VrrpInstance[]): Budget {
  const [slowest] = [...instances].sort((a, b) => b.advert + b.refresh - a.advert - a.refresh);
  if (!slowest) return { ms: 0, words: 'recovery should not interrupt traffic' };
  const advert = { ms: slowest.advert, words: `advert interval ${formatMs(slowest.advert)}` };
  if (!faults[fault.kind].returnsUnaware(fault, lab)) return advert;
  const refreshed = instances.every((v) => v.refresh > 0)
    ? { ms: slowest.refresh, words: `garp_master_refresh ${formatMs(slowest.refresh)}` }
    : { ms: NEIGHBOUR_MS, words: `neighbour entry lifetime ${formatMs(NEIGHBOUR_MS)}` };
  return { ms: advert.ms + refreshed.ms, words: `${advert.words} + ${refreshed.words}` };
}

/** Returns how long an instance that the fault left without a master may take to elect one. */
function election(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const own = instancesUnder(lab, service);
  const [budget] = orphanedBy(lab, fault)
    .filter((v) => own.includes(v))
    .flatMap((v) => bestOf(v).map(({ priority }) => electing(v, priority, startsAnew(lab, fault, v))))
    .sort((a, b) => b.ms - a.ms);
  return budget && { ...budget, words: `master election: ${budget.words}` };
}

/**
 * Returns how long a service may take to recover from a fault that may have taken it down: master election, health
 * checks and routing adjacencies.
 */
export function regaining(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const { name, health } = service;
  const domain = domainOf(lab, name);
  const meets = domain !== undefined && !lab.nodes.some((n) => n.name === fault.node && n.kind === 'realserver');
  const routes = meets ? after(joining(domain), spreading(domain)) : undefined;
  const checked = health && {
    ms: reunionBudget(health),
    words: `real server recovery ${formatMs(reunionBudget(health))}`,
  };
  const all = [election(lab, service, fault), checked, routes].flatMap((budget) => budget ?? []);
  return all.length === 0 ? undefined : all.reduce((sum: Budget, next) => after(sum, next));
}

/** Time after which a master announces its addresses again (keepalived.conf(5), garp_master_delay). */
const GARP_DELAY_MS = 5000;

/**
 * Extends a budget for the case where the yielding director announced the addresses last. Clients then send to it until
 * the new master repeats its announcement.
 */
export function crossing(budget: Budget, yielding: string): Budget {
  return {
    ms: budget.ms + GARP_DELAY_MS,
    words: `${budget.words} + garp_master_delay ${formatMs(GARP_DELAY_MS)}, because ${yielding} announced the addresses after the new master did`,
  };
}

/** Returns how long a split brain takes to develop after a partition, or to resolve after it heals. */
export function splitting(vrrp: VrrpInstance): Budget {
  const worst = Math.min(...vrrp.members.map((m) => m.priority));
  return { ms: masterDownInterval(vrrp, worst), words: masterDownWords(vrrp, worst) };
}

/** Returns a zero-loss budget if neither the fault nor its recovery may lose a request. */
export function sparing({ kind }: Fault): Budget | undefined {
  const words = faults[kind].spares;
  return words === undefined ? undefined : { ms: 0, words, lossless: true };
}

/**
 * Returns the allowed outage while a fault is active. Undefined if the configuration implies no limit (packet loss, CPU
 * starvation); the outage is then only measured.
 */
export function outageBudget(
  lab: Lab,
  service: Service,
  fault: Fault,
  moves: readonly VrrpFailover[],
): Budget | undefined {
  const spared = sparing(fault);
  if (spared) return spared;
  const withdrawals = withdrawalsOf(lab, fault)
    .filter((w) => w.domain.services.includes(service.name))
    .map(withdrawal);
  const own = instancesUnder(lab, service);
  const begins = service.suspends ? firstCheck(service) : undefined;
  const takeovers = moves
    .filter((m) => own.includes(m.vrrp))
    .map((m) => (begins ? after(takeover(m), begins) : takeover(m)));
  const [slowest] = [...takeovers, ...withdrawals].sort((a, b) => b.ms - a.ms);
  const real = service.reals.some((r) => r.node === fault.node);
  if (slowest && real && !sparesServer(service, fault)) {
    // The director is also a real server, so both failures must be detected.
    const removal = lossBudget(lab, service, fault);
    return removal && (removal.ms > slowest.ms ? removal : slowest);
  }
  if (slowest) return slowest;
  if (real) return lossBudget(lab, service, fault);
  const bystander = lab.vrrp.length > 0 && lab.vrrp.every((v) => bestOf(v).every((m) => m.node !== fault.node));
  if (
    bystander &&
    orphanedBy(lab, fault).length === 0 &&
    faults[fault.kind].sparesBackup &&
    lab.vrrp.some((v) => v.members.some((m) => m.node === fault.node))
  )
    return { ms: 0, words: 'a backup carries no traffic' };
  return undefined;
}

/**
 * Returns how long health checks may take to remove the affected real server, or undefined if they will not remove it.
 */
export function removing(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const hit = service.reals.some((r) => r.node === fault.node) && !sparesServer(service, fault);
  const budget = hit ? serverBudget(lab, service, fault) : undefined;
  return budget && budget.ms > 0 ? budget : undefined;
}

/** Returns the allowed outage for clients of the affected real server, or undefined if there is no limit. */
function lossBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const removal = serverBudget(lab, service, fault);
  return removal && removal.ms > 0 && keepsDeadClients(lab, service) ? undefined : removal;
}

function serverBudget(lab: Lab, service: Service, fault: Fault): Budget | undefined {
  const serving = faults[fault.kind].serving(fault);
  // Whether the test client is among those affected is random.
  if (serving === 'keeps' && strandsClients(service)) return undefined;
  if (serving === 'keeps') return { ms: 0, words: 'a drained server keeps its connections' };
  const { health } = service;
  if (!health || (fault.program !== undefined && fault.program !== appOf(service).program)) return undefined;
  // The health check targets a different program, which keeps running.
  if (fault.program !== undefined && otherAsked(lab, service, fault.node) !== undefined) return undefined;
  // The kernel replies to pings as long as the node and its link are up.
  if (health.probe.kind === 'ping' && serving !== 'silent') return undefined;
  // UDP_CHECK treats silence as success (udp_check_thread in keepalived's check/check_udp.c).
  if (health.probe.kind === 'udp' && serving !== 'refuses') return undefined;
  if (serving === 'refuses') return refusedBudget(health);
  // TCP_CHECK passes as long as the kernel accepts connections, and a custom check may do the same.
  const unseen = serving === 'accepts' && ['tcp', 'custom'].includes(health.probe.kind);
  if (serving === 'open' || unseen) return undefined;
  return silentBudget(health);
}

/**
 * Returns the allowed outage for a single UDP flow. It exceeds `budget` if the director drops the flow's packets until
 * its connection entry expires. With inhibit, flows stay on the failed server indefinitely.
 */
export function flowBudget(lab: Lab, service: Service, fault: Fault, budget: Budget): Budget {
  const { health, protocol } = service;
  const leaves = health !== undefined && service.reals.some((r) => r.node === fault.node) && budget.ms > 0;
  if (protocol !== 'udp' || !leaves) return budget;
  const balancers = directors(lab);
  if (balancers.every((d) => driverOf(d).movesFlows(d)) && !health.inhibit) return budget;
  if (health.inhibit)
    return { ms: Number.POSITIVE_INFINITY, words: 'with inhibit, the server stays in the table and keeps its flows' };
  const expiry = Math.max(
    ...balancers.map((d) => {
      const timeout = lab.timeouts?.udp ?? driverOf(d).timeouts.udp * 1000;
      return timeout + driverOf(d).forgetsLate(timeout);
    }),
  );
  return {
    ms: budget.ms + expiry,
    words: `${budget.words} + connection entry expiry ${formatMs(expiry)} (expire_nodest_conn is 0)`,
  };
}
