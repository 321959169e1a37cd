import { requireDefined } from '../../core/model/lookup.ts';
import type { StepOf } from '../../core/model/step.ts';
import { createSnatReadyAction, createSnatTrafficAction } from '../actions/snat.ts';
import { planNodeStateCheck } from '../checks/configuration/node-state.ts';
import { buildSnatTableChecks } from '../checks/configuration/snat-table.ts';
import { buildErrorPacketsCheck, planRetransmissionCheck } from '../checks/forwarding/network-errors.ts';
import { buildSnatChecks } from '../checks/forwarding/snat.ts';
import { tableTimeoutMs } from '../prediction/health-budget.ts';
import type { StepHandler } from './step-handler.ts';

export const snatStepHandler: StepHandler<StepOf<'snat'>> = {
  title: (_lab, { rule }) => `${rule} translates the source address of outbound traffic`,
  plan(lab, { rule: name }) {
    const rule = requireDefined(
      lab.snat.find((s) => s.name === name),
      `SNAT rule ${name}`,
    );
    const traffic = createSnatTrafficAction(rule);
    const errorCheck = buildErrorPacketsCheck(lab, name, (recording) => recording.packets(recording.result(traffic)));
    return [
      { waitingFor: 'the table to match the lab file', actions: [createSnatReadyAction(rule)] },
      planNodeStateCheck(lab, name),
      { checks: buildSnatTableChecks(lab, rule, tableTimeoutMs(rule.health)) },
      { waitingFor: 'traffic', actions: [traffic], checks: [...buildSnatChecks(lab, rule), errorCheck] },
      ...(rule.protocols.includes('tcp')
        ? [planRetransmissionCheck(lab, name, (recording) => [recording.result(traffic).value], traffic.run)]
        : []),
    ];
  },
};
