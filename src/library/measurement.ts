import { Failure } from '../failure.ts';
import { faultIn } from '../faults/every.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, serviceOf } from '../model/lookup.ts';
import { type FaultStep, MOST_FLOWS } from '../model/step.ts';

export interface MeasurementSpec {
  readonly fault: string;
  readonly runs: number;
  /** Number of connections to keep open. */
  readonly flows: number;
  /** The service to probe. Defaults to the lab's first service. */
  readonly service?: string;
  /** The clients that send probes. Defaults to the service's first client. */
  readonly clients?: readonly string[];
}

/** @throws Failure if `runs` or `flows` is out of range. */
export function mustBeMeasurable({ runs, flows }: MeasurementSpec): void {
  if (runs < 1 || !Number.isInteger(runs)) throw new Failure('too-few-runs', {});
  if (flows < 1 || flows > MOST_FLOWS) throw new Failure('flows-out-of-range', { flows, most: MOST_FLOWS });
}

/** @throws Failure if the service or a client does not exist. */
export function stepOf(lab: Lab, options: MeasurementSpec): FaultStep {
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

/** @throws Failure if a requested client does not exist. */
function askers(lab: Lab, service: string, wanted: readonly string[] | undefined): readonly string[] {
  const clients = lab.nodes.filter((n) => n.kind === 'client').map((n) => n.name);
  const stranger = wanted?.find((name) => !clients.includes(name));
  if (stranger !== undefined) throw new Failure('no-client', { lab: lab.name, client: stranger, clients });
  return wanted === undefined ? [clientOf(lab, serviceOf(lab, service)).name] : [...new Set(wanted)];
}
