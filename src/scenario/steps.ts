import type { Step } from '../model/step.ts';
import { arpStepHandler } from './arp.ts';
import { checkStepHandler } from './check-step.ts';
import { contractStepHandler } from './contract.ts';
import { cutStepHandler } from './cut.ts';
import { faultStepHandler } from './fault.ts';
import { healthStepHandler } from './health.ts';
import { persistenceStepHandler } from './persistence.ts';
import { snatStepHandler } from './snat.ts';
import type { StepHandler, StepOf } from './step.ts';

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
