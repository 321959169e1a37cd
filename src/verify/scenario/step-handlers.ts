import type { Step } from '../../core/model/step.ts';
import { arpStepHandler } from './arp-step.ts';
import { checkStepHandler } from './check-step.ts';
import { contractStepHandler } from './contract-step.ts';
import { cutStepHandler } from './cut-step.ts';
import { faultStepHandler } from './fault-step.ts';
import { healthStepHandler } from './health-step.ts';
import { persistenceStepHandler } from './persistence-step.ts';
import { snatStepHandler } from './snat-step.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

const STEP_HANDLERS: { readonly [K in Step['kind']]: StepHandler<StepOf<K>> } = {
  contract: contractStepHandler,
  snat: snatStepHandler,
  health: healthStepHandler,
  fault: faultStepHandler,
  check: checkStepHandler,
  persistence: persistenceStepHandler,
  arp: arpStepHandler,
  cut: cutStepHandler,
};

export function getStepHandler(step: Step): StepHandler {
  return STEP_HANDLERS[step.kind];
}
