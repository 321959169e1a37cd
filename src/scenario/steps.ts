import type { Step } from '../model/step.ts';
import { arp } from './arp.ts';
import { check } from './check-step.ts';
import { contract } from './contract.ts';
import { cut } from './cut.ts';
import { fault } from './fault.ts';
import { health } from './health.ts';
import { persistence } from './persistence.ts';
import { snat } from './snat.ts';
import type { StepHandler, StepOf } from './step.ts';

const steps: { readonly [K in Step['kind']]: StepHandler<StepOf<K>> } = {
  contract,
  snat,
  health,
  fault,
  check,
  persistence,
  arp,
  cut,
};

export function storyOf(step: Step): StepHandler {
  return steps[step.kind];
}
