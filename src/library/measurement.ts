import { Failure } from '../failure.ts';
import { faultIn } from '../faults/every.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, serviceOf } from '../model/lookup.ts';
import { type FaultStep, MOST_FLOWS } from '../model/step.ts';

/** What is measured. */
export interface Measuring {
  readonly fault: string;
  readonly runs: number;
  /** Connections that are held open. */
  readonly flows: number;
  /** The service that is asked; the first of the lab if absent. */
  readonly service?: string;
  /** The clients that ask; the first of the service if absent. */
  readonly clients?: readonly string[];
}

/** Throws a usage failure if there is nothing to measure. */
export function mustBeMeasurable({ runs, flows }: Measuring): void {
  if (runs < 1 || !Number.isInteger(runs)) throw new Failure('too-few-runs', {});
  if (flows < 1 || flows > MOST_FLOWS) throw new Failure('flows-out-of-range', { flows, most: MOST_FLOWS });
}

/** Returns the step that measures a fault. Throws a usage failure if the lab has no such service or client. */
export function stepOf(lab: Lab, options: Measuring): FaultStep {
  const service = options.service ?? lab.services[0]?.name;
  if (service === undefined || !lab.services.some((s) => s.name === service))
    throw new Failure('no-service', { lab: lab.name, service });
  return {
    kind: 'fault',
    fault: faultIn(lab, options.fault),
    service,
    clients: askers(lab, service, options.clients),
    flows: options.flows,
    sticks: false,
    outage: 'budget',
    during: [],
    healed: [],
    repeat: options.runs,
  };
}

/** Returns the clients that ask a service. Throws a usage failure if the lab has not all that are wanted. */
function askers(lab: Lab, service: string, wanted: readonly string[] | undefined): readonly string[] {
  const clients = lab.nodes.filter((n) => n.kind === 'client').map((n) => n.name);
  const stranger = wanted?.find((name) => !clients.includes(name));
  if (stranger !== undefined) throw new Failure('no-client', { lab: lab.name, client: stranger, clients });
  return wanted === undefined ? [clientOf(lab, serviceOf(lab, service)).name] : [...new Set(wanted)];
}
