import type { z } from 'zod';
import type { StepKeyword } from '../../core/model/keywords.ts';
import * as arp from './arp.ts';
import * as check from './check.ts';
import * as contract from './contract.ts';
import * as cut from './cut.ts';
import * as failover from './failover.ts';
import * as fault from './fault.ts';
import * as health from './health.ts';
import * as persistence from './persistence.ts';
import * as run from './run.ts';
import type { StepDefinition } from './step-definition.ts';

/** All step definitions by keyword, in the order of the reference documentation. */
export const stepDefinitions = { contract, health, failover, fault, check, persistence, run, arp, cut } satisfies {
  readonly [K in StepKeyword]: StepDefinition<z.ZodType>;
};
