import type { z } from 'zod';
import type { StepKeyword } from '../../core/model/keywords.ts';
import { checkStepDefinition, runStepDefinition } from './expectation.ts';
import {
  cutStepDefinition,
  failoverStepDefinition,
  faultStepDefinition,
  healthStepDefinition,
  sorryStepDefinition,
  upgradeStepDefinition,
} from './fault.ts';
import type { StepDefinition } from './step-definition.ts';
import {
  arpStepDefinition,
  contractStepDefinition,
  idleStepDefinition,
  loadStepDefinition,
  persistenceStepDefinition,
} from './traffic.ts';

/** All step definitions by keyword, in the order of the reference documentation. */
export const stepDefinitions = {
  contract: contractStepDefinition,
  health: healthStepDefinition,
  sorry: sorryStepDefinition,
  failover: failoverStepDefinition,
  fault: faultStepDefinition,
  check: checkStepDefinition,
  persistence: persistenceStepDefinition,
  run: runStepDefinition,
  arp: arpStepDefinition,
  cut: cutStepDefinition,
  load: loadStepDefinition,
  idle: idleStepDefinition,
  upgrade: upgradeStepDefinition,
} satisfies {
  readonly [K in StepKeyword]: StepDefinition<z.ZodType>;
};
