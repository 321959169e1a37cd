import { isMasterAlone, masterSettles, mastersOf } from '../checks/adverts.ts';
import { routesSettle } from '../checks/routes.ts';
import { KEEPALIVED } from '../drivers/keepalived-conf.ts';
import { faults } from '../faults/index.ts';
import { stopOf } from '../faults/program-effects.ts';
import { heal, inject } from '../faults/standing.ts';
import type { Fault } from '../model/fault.ts';
import { bestOf, domainsIn, instancesUnder } from '../model/lookup.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { ObservationError } from '../plan/hand.ts';
import type { FaultRun } from './fault-run.ts';
import { serverIsIn, serversAreChecked, serversListen, serviceAnswers, speaksVrrp, tablesHold } from './ready.ts';

/**
 * Puts the lab in a known state so that a fault has the same effect in every run: servers in service, the expected
 * master (on a priority tie, the fault's target), routes to all directors, and a responding service.
 */
export async function prepare(run: FaultRun): Promise<void> {
  const { context, lab, step, service } = run;
  const { bed } = context;
  await serversListen(bed, service);
  await serverIsIn(bed, service, step.fault.node);
  const hit = lab.vrrp.filter((vrrp) => vrrp.members.some((m) => m.node === step.fault.node));
  const instances = [...new Set([...instancesUnder(lab, service), ...hit])];
  await Promise.all(instances.map((vrrp) => masterSettles(bed, vrrp)));
  const held = hit.flatMap((vrrp) => {
    const to = masterBefore(vrrp, step.fault);
    return to !== undefined && !isMasterAlone(bed, vrrp, to) ? [{ vrrp, to }] : [];
  });
  if (held.length > 0) await handOver(run, held);
  if (faults[step.fault.kind].aim === 'wires') await serversAreChecked(bed, service, step.fault.node);
  const domains = domainsIn(lab).filter((o) => o.services.includes(service.name));
  await Promise.all(domains.map((domain) => routesSettle(bed, domain)));
  // Held connections are not retried, so the service must be up first.
  await serviceAnswers(bed, service);
}

/**
 * Returns the director that must be made master before a fault, if the election does not guarantee it: the fault's
 * target or peer on a priority tie, or the highest-priority director if preemption is off.
 */
export function masterBefore(vrrp: VrrpInstance, { node, other }: Pick<Fault, 'node' | 'other'>): string | undefined {
  const best = bestOf(vrrp).map((m) => m.node);
  if (best.length > 1) return [node, other].find((name) => name !== undefined && best.includes(name));
  return vrrp.preempt ? undefined : best[0];
}

const HAND_OVERS = 3;

/** An instance, and the director that is to become its master. */
interface Handover {
  readonly vrrp: VrrpInstance;
  readonly to: string;
}

/**
 * Forces a change of master by stopping keepalived on the current master and on equal-priority directors until the
 * target takes over.
 */
async function handOver(run: FaultRun, held: readonly Handover[]): Promise<void> {
  const { bed } = run.context;
  const open = () => held.find(({ vrrp, to }) => !isMasterAlone(bed, vrrp, to));
  // On a busy machine, a restarted peer can miss enough adverts to take over again.
  for (let tries = 0; tries < HAND_OVERS && open(); tries++) await handOverOnce(run, held);
  const left = open();
  // With the wrong master, the fault would not cause a failover.
  if (left)
    throw new ObservationError(
      `could not make ${left.to} master of ${left.vrrp.name}: ${mastersOf(bed, left.vrrp).join(' and ') || 'no director'} is master`,
    );
}

async function handOverOnce({ context, service }: FaultRun, held: readonly Handover[]): Promise<void> {
  const { bed } = context;
  const words = held.map(({ vrrp, to }) => `${to} to become master of ${vrrp.name}`).join(' and ');
  context.wait(`${words} before injecting the fault`);
  const rivals = held.flatMap(({ vrrp, to }) => {
    const all = [...mastersOf(bed, vrrp), ...bestOf(vrrp).map((m) => m.node)];
    return all.filter((name) => name !== to);
  });
  const stops = [...new Set(rivals)].map((node) => stopOf(node, KEEPALIVED));
  await Promise.all(stops.map((stop) => inject(bed, stop)));
  await Promise.all(held.map(({ vrrp, to }) => masterSettles(bed, vrrp, to)));
  await Promise.all(stops.map((stop) => heal(bed, stop, context.bootDeadline)));
  await Promise.all([...stops.map(({ node }) => speaksVrrp(bed, node)), tablesHold(bed, service)]);
}
