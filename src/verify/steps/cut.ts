import { getPrimaryClient, getService } from '../../core/model/lookup.ts';
import { formatList } from '../../core/text/list.ts';
import { predictFailovers } from '../../nodes/faults/failovers.ts';
import { createCutFault } from '../../nodes/faults/targets.ts';
import { createConvergenceAction } from '../actions/readiness.ts';
import { withPrerequisites } from '../checks/check.ts';
import { planCutChecks } from '../checks/cut.ts';
import { listAffectedServices } from '../checks/fault-case.ts';
import { planProbeStart, planSurvey, withHealthBaseline } from './availability.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** Temporarily cuts links of a node. */
export const cutStepHandler: StepHandler<StepOf<'cut'>> = {
  title: (_lab, step) =>
    `${step.service} ${step.expectsResponse ? 'stays available' : 'goes down'} when ${step.node} is disconnected from ${formatList(step.links)}`,
  plan: (lab, step) => {
    const service = getService(lab, step.service);
    const start = planProbeStart({ service, clients: [getPrimaryClient(lab, service).name], flows: 0 });
    const cuts = step.links.map((link) => createCutFault(step.node, link));
    const others = cuts.flatMap((cut) => listAffectedServices(lab, cut)).filter((other) => other !== service);
    const failovers = cuts.flatMap((cut) => predictFailovers(lab, cut));
    return withHealthBaseline(lab, step, service, [
      { actions: [createConvergenceAction(service)] },
      start,
      ...withPrerequisites(
        start.checks ?? [],
        planCutChecks(lab, step, planSurvey(lab, step, others, 'failover.requests', failovers)),
      ),
    ]);
  },
};
