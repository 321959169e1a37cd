import { setTimeout as delay } from 'node:timers/promises';
import { getPrimaryClient, getService } from '../../core/model/lookup.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Action } from '../actions/action.ts';
import { createConvergenceAction, createServerWaitAction } from '../actions/readiness.ts';
import { planLoad } from '../checks/availability/load.ts';
import { buildOutageCheck } from '../checks/availability/outage.ts';
import { withPrerequisites } from '../checks/check.ts';
import type { Recording } from '../recording/recording.ts';
import { planProbeStart, withHealthBaseline } from './availability.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** Sends load to a service. The probe opens new connections meanwhile, because wrk's own can hide an outage. */
export const loadStepHandler: StepHandler<StepOf<'load'>> = {
  title: (_, { service, load, durationMs }) =>
    `${service} loses no request under a load of up to ${load.requestsPerSecond} requests per second for ${formatMs(durationMs)}`,
  plan: (lab, step) => {
    const service = step.addressService ?? getService(lab, step.service);
    const client = getPrimaryClient(lab, service).name;
    const probeStart = planProbeStart({ service, clients: [client], flows: 0 });
    const { start, stop } = planLoad(service, client, step.load);
    const wait: Action = {
      name: 'wait for the end of the load',
      run: ({ signal }) => delay(step.durationMs, undefined, { signal }),
    };
    const getWindow = (recording: Recording) => {
      const { startUs, endUs } = recording.result(wait);
      return { startUs, settledUs: endUs };
    };
    const budget = { ms: 0, description: 'load must not interrupt the service', lossless: true } as const;
    const options = { id: 'load.outage', subject: service.name, service, client, budget, getWindow };
    const outage = buildOutageCheck({ ...options, settleMs: step.durationMs });
    return withHealthBaseline(lab, step, service, [
      { actions: [createServerWaitAction(service), createConvergenceAction(service)] },
      probeStart,
      ...withPrerequisites(probeStart.checks ?? [], [
        start,
        { waitingFor: 'the end of the load', actions: [wait] },
        stop,
        { checks: [outage] },
      ]),
    ]);
  },
};
