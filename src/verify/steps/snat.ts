import { requireDefined } from '../../core/model/lookup.ts';
import { createSnatReadyAction, createSnatTrafficAction } from '../actions/snat.ts';
import { tableTimeoutMs } from '../checks/health.ts';
import { buildErrorPacketsCheck, planRetransmissionCheck } from '../checks/network-errors.ts';
import { planNodeStateCheck } from '../checks/node-state.ts';
import { buildSnatChecks } from '../checks/snat.ts';
import { buildSnatTableChecks } from '../checks/snat-table.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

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
