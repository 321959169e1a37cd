import { listening, type ServerDefinition } from '../apps/app.ts';
import { appOf, serverOf } from '../apps/index.ts';
import { masterCheck, SCHEDULING_MARGIN_MS } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { runCheck } from '../checks/check.ts';
import { checkersOf, returnBudget, warmingUp } from '../checks/health.ts';
import { joining, nextHopsCheck } from '../checks/routes.ts';
import { tableChecks, weightsOf } from '../checks/table.ts';
import { ask } from '../checks/traffic.ts';
import { HEARS_ADVERTS, KEEPALIVED } from '../drivers/keepalived-conf.ts';
import { eventually } from '../eventually.ts';
import { removalBudget } from '../faults/health-budget.ts';
import { domainOf, instancesUnder, nodeOf, servedPorts } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import type { SnatRule } from '../model/snat.ts';
import { ObservationError } from '../plan/hand.ts';
import { shell } from '../shell.ts';

/** Time allowed for the programs of a new lab to start listening. */
const LISTEN_S = 5;
const ANSWER_MS = 500;

/**
 * Waits until a service's real servers are listening. A node is ready as soon as its programs start, which can be
 * earlier. Returns silently on timeout; the checks report the problem.
 */
export async function serversListen(bed: Testbed, service: Service): Promise<void> {
  const app = appOf(service);
  if (app.program === undefined) return;
  await Promise.all(
    service.reals.flatMap((r) => servedPorts(service, r).map((port) => listens(bed, r.node, app, port))),
  );
}

/** Waits until the outside host of an SNAT rule is listening. */
export async function outsideListens(bed: Testbed, rule: SnatRule): Promise<void> {
  await Promise.all(
    nodeOf(bed.lab, rule.outside).serve.map(({ port, protocol }) =>
      listens(bed, rule.outside, serverOf[protocol], port),
    ),
  );
}

/**
 * If `node` is a real server, waits until it is in the table of every director that monitors it. A fault injected
 * earlier would have no effect.
 */
export async function serverIsIn(bed: Testbed, service: Service, node: string): Promise<void> {
  const real = service.reals.find((r) => r.node === node);
  if (!real || !service.health) return;
  const look = async () => {
    const checkers = checkersOf(bed, service);
    if (checkers.length === 0) return undefined;
    return (await weightsOf(bed, service, node, checkers)).every((w) => w.weight === real.weight) ? true : undefined;
  };
  const { health } = service;
  const within = warmingUp(health) + removalBudget(health) + returnBudget(health) + SCHEDULING_MARGIN_MS;
  await eventually(look, { within, every: 100, signal: bed.signal });
}

/**
 * If `node` is a director, waits until its first health checks are done. They run at a random point in the first
 * interval (`delay_loop` or `warmup`) without retries, so a director disconnected then would lose its real servers
 * immediately.
 */
export async function serversAreChecked(bed: Testbed, { health }: Service, node: string): Promise<void> {
  if (!health || nodeOf(bed.lab, node).kind !== 'director') return;
  const within = Math.max(health.every, health.warmup ?? 0) + health.timeout;
  const look = async () => {
    const { stdout } = await bed.tryRun(node, ['ps', '-C', KEEPALIVED, '-o', 'etimes=']);
    const age = Math.max(...stdout.trim().split(/\s+/).map(Number));
    return age * 1000 >= within ? true : undefined;
  };
  await eventually(look, { within: within + SCHEDULING_MARGIN_MS, every: 250, signal: bed.signal });
}

/**
 * Waits until the other directors have removed a failed real server or set its weight to 0. Until then requests may
 * succeed by luck, as a new master may not be balancing yet.
 */
export async function serverIsOut(bed: Testbed, service: Service, node: string, within: number): Promise<void> {
  const look = async () => {
    const checkers = checkersOf(bed, service);
    if (checkers.length === 0) return undefined;
    const others = checkers.filter((d) => d.name !== node);
    const weights = await weightsOf(bed, service, node, others).catch((error: unknown) => {
      if (error instanceof ObservationError) return [{ weight: 'unknown' }];
      throw error;
    });
    return weights.every((w) => w.weight === 'none' || w.weight === 0) ? true : undefined;
  };
  await eventually(look, { within, every: 100, signal: bed.signal });
}

/** Waits until every director's table matches the lab's definition of a service. */
export async function tablesHold(bed: Testbed, service: Service): Promise<void> {
  const checks = tableChecks(bed.lab, service, 0);
  const within = (service.health ? returnBudget(service.health) : 0) + SCHEDULING_MARGIN_MS;
  const look = async () => {
    const seen = await Promise.all(checks.map((check) => check.look(bed)));
    return seen.every((s) => s.ok) ? true : undefined;
  };
  await eventually(look, { within, every: 100, signal: bed.signal });
}

/** Returns whether a service has, or soon regains, a single master, routes to its directors and correct tables. */
export async function isAsPromised(bed: Testbed, service: Service): Promise<boolean> {
  const { lab } = bed;
  const domain = domainOf(lab, service.name);
  const within = (service.health ? returnBudget(service.health) : 0) + SCHEDULING_MARGIN_MS;
  const checks = [
    ...instancesUnder(lab, service).map(masterCheck),
    ...(domain ? [nextHopsCheck('', lab, domain, domain.members, joining(domain))] : []),
    ...tableChecks(lab, service, within),
  ];
  const results = await Promise.all(checks.map((check) => runCheck(check, bed, '')));
  return results.every((r) => r.verdict === 'passed');
}

/** Waits until a node is listening for adverts, and so can act as a backup. */
export async function speaksVrrp(bed: Testbed, node: string): Promise<void> {
  await waitsFor(bed, node, HEARS_ADVERTS, LISTEN_S);
}

/** Waits until a service responds, which also means that its director has added the real servers. */
export async function serviceAnswers(bed: Testbed, service: Service): Promise<void> {
  const look = async () => {
    const [request] = await ask(bed, service, { count: 1, timeout: ANSWER_MS }).catch((error: unknown) => {
      if (error instanceof ObservationError) return [];
      throw error;
    });
    return request?.status === 200 ? true : undefined;
  };
  await eventually(look, { within: LISTEN_S * 1000, every: 100, signal: bed.signal });
}

async function listens(bed: Testbed, node: string, server: ServerDefinition, port: number): Promise<void> {
  const within = server.startMs === undefined ? LISTEN_S : server.startMs / 1000;
  await waitsFor(bed, node, ['nodectl', 'await', listening(server, port)], within);
}

/** Waits until a command succeeds on a node. Returns silently on timeout. */
async function waitsFor(bed: Testbed, node: string, command: readonly string[], within: number): Promise<void> {
  const loop = shell('until "$@"; do sleep 0.02; done', ...command);
  // The checks report missing nodes.
  await bed.tryRun(node, ['timeout', String(within), ...loop]).catch(() => undefined);
}
