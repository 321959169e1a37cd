import { getService } from '../../core/model/lookup.ts';
import type { StepOf } from '../../core/model/step.ts';
import { planPersistenceChecks } from '../checks/scheduling/persistence.ts';
import type { StepHandler } from './step-handler.ts';

export const persistenceStepHandler: StepHandler<StepOf<'persistence'>> = {
  title: (_lab, { service }) => `${service} keeps a client on the same real server until persistence expires`,
  plan: (lab, { service }) => planPersistenceChecks(lab, getService(lab, service)),
};
