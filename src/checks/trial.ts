import type { Lab } from '../model/lab.ts';
import type { Service } from '../model/service.ts';
import type { Testbed } from './bed.ts';
import type { Observation } from './observation.ts';

/** A scheduler check that sends its own traffic. */
export interface IsolatedCheck {
  readonly describeExpected: (service: Service, lab: Lab) => string;
  readonly observe: (testbed: Testbed, service: Service) => Promise<Observation>;
}
