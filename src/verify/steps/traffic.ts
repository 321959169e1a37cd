import type { CheckId } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, getService } from '../../core/model/lookup.ts';
import { getRealServers } from '../../core/model/service.ts';
import { isSelected, type ServiceSelection, type StepOf } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { formatList } from '../../core/text/format.ts';
import { canHoldIdleConnections, getServiceApp } from '../../nodes/apps/index.ts';
import { findLoadProblem } from '../../nodes/apps/load.ts';
import type { Action } from '../actions/action.ts';
import { holdConnectionsOpen, testHeldConnections } from '../actions/held-connections.ts';
import { createAddressWaitAction } from '../actions/neighbours.ts';
import type { OutageEnd } from '../actions/outage.ts';
import { getRequestTimeoutMs } from '../analysis/requests.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { planLoad } from '../checks/availability/load.ts';
import { buildIdleCheck } from '../checks/availability/outage.ts';
import { type Evaluation, type Stage, withPrerequisites } from '../checks/check.ts';
import { planArpRepliesCheck } from '../checks/redundancy/neighbour.ts';
import { planPersistenceChecks } from '../checks/scheduling/persistence.ts';
import { listAllSeries, listProbeSeries } from '../prediction/probe-series.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { StepHandler } from './step-handler.ts';
import { releaseAction } from './watch.ts';

/** Returns the first series that a step selects. */
function findSeries(lab: Lab, step: ServiceSelection): ProbeSeries | undefined {
  return listAllSeries(lab).find(({ service }) => isSelected(step, service));
}

function planNothingSelected(id: CheckId, { vip = '' }: ServiceSelection): readonly Stage[] {
  const actual = `no suitable service responds on ${vip || 'any VIP'}`;
  const evaluate = (): Evaluation => ({ verdict: 'inconclusive', actual });
  return [{ checks: [{ id, subject: vip, expected: 'the step has a service to send requests to', evaluate }] }];
}

/** Sends load to a service. The probe opens new connections meanwhile, because wrk's own can hide an outage. */
export const loadStepHandler: StepHandler<StepOf<'load'>> = {
  title: (lab, step) =>
    `${findSeries(lab, step)?.service.name ?? step.vip} loses no request under a load of up to ${step.load.requestsPerSecond} requests per second for ${formatMs(step.durationMs)}`,
  plan: (lab, step) => {
    const series = findSeries(lab, step);
    if (!series || findLoadProblem(series.service, step.load)) return planNothingSelected('load.requests', step);
    const { start, stop } = planLoad(series.service, series.client, step.load);
    const wait: Action = {
      name: 'wait for the end of the load',
      run: async ({ probes, clock, signal }) => {
        await probes.setRates({ series: listProbeSeries(lab, step), urgent: [series] });
        await clock.sleep(step.durationMs, signal);
      },
    };
    const stages = [start, { waitingFor: 'the end of the load', actions: [wait] }, stop, { actions: [releaseAction] }];
    return withPrerequisites<Stage>([{ id: 'service.responds', subject: series.service.name }], stages);
  },
};

/** Uses connections again after they have been idle. */
export const idleStepHandler: StepHandler<StepOf<'idle'>> = {
  title: (_, { flow, durationMs, services, vip }) =>
    `connections${services || vip ? ` to ${vip ?? formatList(services ?? [])}` : ''} ${flow === 'survives' ? 'survive' : 'break'} when they are idle for ${formatMs(durationMs)}`,
  plan: (lab, step) => {
    const selected = listProbeSeries(lab, step).filter(
      ({ service }) => isSelected(step, service) && canHoldIdleConnections(service),
    );
    if (!selected[0]) return planNothingSelected('service.idle', step);
    // Two for each real server, so that most schedulers give each of them one.
    const count = ({ service }: ProbeSeries) =>
      getServiceApp(service).countPersistentFlows(Math.max(4, 2 * getRealServers(service).length));
    const wanted = selected.map((series) => ({ ...series, active: 0, idle: count(series) }));
    const held = selected.map((series) => ({ ...series, timeoutMs: getRequestTimeoutMs(series.service, WATCH_MS) }));
    const idle: Action<OutageEnd> = {
      name: 'leave connections idle',
      run: async (testbed) => {
        await testbed.probes.setRates({ series: listProbeSeries(lab, step) });
        await holdConnectionsOpen(testbed, wanted);
        await testbed.sleep(step.durationMs);
        await testHeldConnections(testbed, held);
        return testbed.probes.sync();
      },
    };
    const checks = selected.map((series) => buildIdleCheck(lab, step, series, idle));
    const requires = selected.map(({ service }) => ({ id: 'service.responds', subject: service.name }) as const);
    return [
      { waitingFor: 'the end of the idle time', requires, actions: [idle], checks },
      { actions: [releaseAction] },
    ];
  },
};

/** Checks the number of replies to an ARP request. */
export const arpStepHandler: StepHandler<StepOf<'arp'>> = {
  title: (_lab, { replies, address }) =>
    `${replies === 1 ? 'one interface replies' : `${replies} interfaces reply`} to ARP for ${address}`,
  plan: (lab, { from, address, replies }) => [
    {
      waitingFor: `a master to acquire ${address}`,
      actions: lab.vrrp
        .filter((v) => v.addresses.some((a) => a.address === address))
        .map((v) => createAddressWaitAction(v, address)),
    },
    planArpRepliesCheck(lab, getNode(lab, from), address, replies),
  ],
};

export const persistenceStepHandler: StepHandler<StepOf<'persistence'>> = {
  title: (_lab, { service }) => `${service} keeps a client on the same real server until persistence expires`,
  plan: (lab, { service }) => planPersistenceChecks(lab, getService(lab, service)),
};
