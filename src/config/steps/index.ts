import type { z } from 'zod';
import type { StepKeyword } from '../../core/model/keywords.ts';
import { arpStepDefinition } from './arp.ts';
import { checkStepDefinition } from './check.ts';
import { contractStepDefinition } from './contract.ts';
import { cutStepDefinition } from './cut.ts';
import { failoverStepDefinition } from './failover.ts';
import { faultStepDefinition } from './fault.ts';
import { healthStepDefinition } from './health.ts';
import { idleStepDefinition } from './idle.ts';
import { loadStepDefinition } from './load.ts';
import { persistenceStepDefinition } from './persistence.ts';
import { runStepDefinition } from './run.ts';
import type { StepDefinition } from './step-definition.ts';
import { upgradeStepDefinition } from './upgrade.ts';

/** All step definitions by keyword, in the order of the reference documentation. */
export const stepDefinitions = {
  contract: contractStepDefinition,
  health: healthStepDefinition,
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
