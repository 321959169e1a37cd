// Explains the damage of a reload, a failback and a server's removal.

import { reloadsProxy } from '../../cluster/faults/definitions.ts';
import { isNodeResponsive } from '../../cluster/faults/server-effects.ts';
import { getNode, isDirector } from '../../core/model/lookup.ts';
import type { RealServer } from '../../core/model/service.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { JITTER_MS, type VrrpInstance } from '../../core/model/vrrp.ts';
import { formatMs } from '../../core/net/duration.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getProgramTitle, getProxyProgram } from '../../programs/index.ts';
import { createShutdownWaitAction } from '../actions/held-connections.ts';
import { isFailureOf, listEvents } from '../analysis/logs.ts';
import { isHeld } from '../analysis/samples.ts';
import { findServerWeight } from '../analysis/tables.ts';
import { readMasterTransitions, type Transition } from '../analysis/transitions.ts';
import type { Suspect } from './causes.ts';
import type { Incident } from './incident.ts';

/** IPVS drops the packets of an entry whose real server was removed (ipvs-sysctl, expire_nodest_conn). */
export function explainStuckFlow(incident: Incident): readonly Suspect[] {
  const { lab, service, failure, directors } = incident;
  const { streamGapMs = 0, outageMs = 0, lost = 0, streamLost = 0 } = failure.metrics ?? {};
  if (!service || streamLost <= lost || streamGapMs <= outageMs + JITTER_MS) return [];
  return directors.flatMap((node): Suspect | [] => {
    const director = getNode(lab, node);
    const table = incident.readTable(node);
    const isOut = (server: RealServer) => table && findServerWeight(table, service, server) === 'none';
    const removed = service.realServers.find(isOut);
    const driver = getDriver(director);
    if (!removed || service.realServers.every(isOut) || driver.dataPlane || driver.reschedulesFlows(director))
      return [];
    const text = `IPVS drops the UDP flows of the removed ${removed.node}, because net.ipv4.vs.expire_nodest_conn is 0`;
    return { cause: 'stuck-flow', node, text };
  });
}

export function explainShutdownTimer(incident: Incident): readonly Suspect[] {
  const { recording, failure, faultChangeUs } = incident;
  const phase = incident.findPhase();
  const timer = phase && recording.results(createShutdownWaitAction(phase))[0]?.value;
  if (!timer || !failure.metrics?.['flowsBroken']) return [];
  const hasBroken = recording
    .samples(faultChangeUs)
    .some(({ sample }) => isHeld(sample) && !sample.ok && sample.end >= faultChangeUs + 1000 * timer.timeoutMs);
  const text = `\`${timer.statement}\` (${timer.location}) closes the connections of the old workers after a reload`;
  return hasBroken ? [{ cause: 'shutdown-timeout', node: phase.fault.node, text }] : [];
}

/** A new worker of HAProxy that logs a server as down had it up before. */
export function explainForgottenHealth({ lab, step, recording, failure, faultChangeUs }: Incident): readonly Suspect[] {
  const change = recording.entries('fault').at(-1);
  const reload = step && listStepFaults(step).find((fault) => reloadsProxy(fault) && fault.text === change?.spec);
  const down = recording.faultsAt().find(({ node }) => !isDirector(lab, node));
  if (!reload || !down || !failure.metrics?.['lost']) return [];
  const lines = recording.logs(reload.node, faultChangeUs).map(({ text }) => text);
  const removal = listEvents(reload.program ?? '', lines).find(isFailureOf('server'));
  // The details after the reason differ from run to run.
  const evidence = removal?.message.split(',', 2).join(',');
  const text = `the new worker starts with ${down.node} up, because it has no saved state (load-server-state-from-file)`;
  return evidence ? [{ cause: 'forgotten-health', node: reload.node, text, evidence }] : [];
}

/** Explains responses that were late, although none was lost, by the connections that a proxy tries to a failed server. */
export function explainUncheckedDelay(incident: Incident): readonly Suspect[] {
  const { lab, fault, failure } = incident;
  const { delayMs = 0, budgetMs = Infinity } = failure.metrics ?? {};
  if (!fault || delayMs <= budgetMs || isDirector(lab, fault.node) || isNodeResponsive(fault)) return [];
  return (lab.proxies ?? []).flatMap(({ node, program }): Suspect | [] => {
    const text = `${getProgramTitle(program)} has not marked ${fault.node} as down, so requests keep waiting for it`;
    const hasFailure = listEvents(program, incident.readLog(node)).some(isFailureOf('server'));
    const isUnnoticed = getProxyProgram(program).state && !hasFailure;
    return isUnnoticed ? { cause: 'no-health-check', node, text } : [];
  });
}

export function explainEndedConnections({ fault, failure, directors, service }: Incident): readonly Suspect[] {
  if (fault?.kind !== 'unhealthy' || !failure.metrics?.['flowsBroken'] || service?.health?.inhibit) return [];
  const text = `a failed health check ends the connections of ${fault.node}, which still serves them`;
  return directors.map((node) => ({ cause: 'ended-connections', node, text }));
}

/** Returns when a director became master of an instance, if the latest change has healed its fault. */
function findFailback({ step, recording, faultChangeUs }: Incident, vrrp: VrrpInstance): Transition | undefined {
  const change = recording.entries('fault').at(-1);
  const node = step && change?.healed && listStepFaults(step).find(({ text }) => text === change.spec)?.node;
  if (!node) return undefined;
  return readMasterTransitions(recording, vrrp, faultChangeUs).find((t) => t.isUp && t.director === node);
}

/** A director that must not preempt still becomes master if it hears no advert in time after its start. */
export function explainEarlyElection(incident: Incident): readonly Suspect[] {
  return incident.lab.vrrp.flatMap((vrrp): Suspect | [] => {
    const failback = !vrrp.preempt && findFailback(incident, vrrp);
    const text = `keepalived became master of ${vrrp.name} despite nopreempt, because no advert reached it in time after its return`;
    return failback ? { cause: 'early-election', node: failback.director, text } : [];
  });
}

export function explainEmptyTable({ step, recording, failure }: Incident): readonly Suspect[] {
  const { emptyTableMs } = failure.metrics ?? {};
  const healed = step && listStepFaults(step).find(({ text }) => text === recording.entries('fault').at(-1)?.spec);
  if (!healed || !emptyTableMs) return [];
  const text = `keepalived preempts up to ${formatMs(emptyTableMs)} before its health checks have put a real server back, so its table is empty`;
  return [{ cause: 'empty-table', node: healed.node, text }];
}

/** Returns how long after the end of its fault a director became master again, if it did. */
export function measureFailbackMs(incident: Incident, node: string): number | undefined {
  const failback = incident.lab.vrrp.map((vrrp) => findFailback(incident, vrrp)).find((t) => t?.director === node);
  return failback && (failback.timeUs - incident.faultChangeUs) / 1000;
}
