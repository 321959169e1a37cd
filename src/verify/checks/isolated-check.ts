import type { Lab } from '../../core/model/lab.ts';
import type { Service } from '../../core/model/service.ts';
import type { Observation } from './observation.ts';
import type { Testbed } from './testbed.ts';

/** A scheduler check that sends its own traffic. */
export interface IsolatedCheck {
  readonly describeExpected: (service: Service, lab: Lab) => string;
  readonly observe: (testbed: Testbed, service: Service) => Promise<Observation>;
}
