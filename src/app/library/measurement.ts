import { Failure } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getPrimaryClient } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { type FaultStep, listAddressServices, MAX_FLOWS } from '../../core/model/step.ts';
import { parseFaultOrThrow } from '../../nodes/faults/enumerate.ts';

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
export function validateMeasurement({ runs, flows }: MeasurementSpec): void {
  if (runs < 1 || !Number.isInteger(runs)) throw new Failure('too-few-runs', {});
  if (flows < 1 || flows > MAX_FLOWS) throw new Failure('flows-out-of-range', { flows, max: MAX_FLOWS });
}

/** @throws Failure if the service or a client does not exist. */
export function buildMeasurementStep(lab: Lab, options: MeasurementSpec): FaultStep {
  const service = selectService(lab, options.service);
  return {
    kind: 'fault',
    fault: parseFaultOrThrow(lab, options.fault),
    ...toStepTarget(lab, service),
    clients: selectClients(lab, service, options.clients),
    flows: options.flows,
    expectsSameServer: false,
    outage: 'budget',
    during: [],
    healed: [],
    repeat: options.runs,
  };
}

/**
 * Returns the requested service or VRRP address, or else the first. The scenario says on which addresses directors respond.
 * @throws Failure if there is none.
 */
export function selectService(lab: Lab, requested: string | undefined): VirtualService {
  const services = [...lab.services, ...listAddressServices(lab.scenario)];
  const service = services.find(({ name }) => name === (requested ?? name));
  if (!service)
    throw new Failure('no-service', { lab: lab.name, service: requested, names: services.map((s) => s.name) });
  return service;
}

/** Returns the properties with which a step refers to a result of `selectService`. */
export function toStepTarget(lab: Lab, service: VirtualService): Pick<FaultStep, 'service' | 'addressService'> {
  return { service: service.name, ...(lab.services.includes(service) ? {} : { addressService: service }) };
}

/** @throws Failure if a requested client does not exist. */
function selectClients(lab: Lab, service: VirtualService, requested: readonly string[] | undefined): readonly string[] {
  const clients = lab.nodes.filter((n) => n.kind === 'client').map((n) => n.name);
  const unknownClient = requested?.find((name) => !clients.includes(name));
  if (unknownClient !== undefined) throw new Failure('no-client', { lab: lab.name, client: unknownClient, clients });
  return requested === undefined ? [getPrimaryClient(lab, service).name] : [...new Set(requested)];
}
