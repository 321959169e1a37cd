import type { Lab } from '../model/lab.ts';
import type { Service } from '../model/service.ts';
import type { Bed } from './bed.ts';
import type { Observation } from './observation.ts';

/** What a scheduler promises, proven by traffic of its own. */
export interface Trial {
  readonly promise: (service: Service, lab: Lab) => string;
  readonly look: (bed: Bed, service: Service) => Promise<Observation>;
}
