import { parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import { usageError } from '../../core/errors/failure.ts';
import type { CheckResult } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getPrimaryClient, listServices } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { type FaultStep, MAX_FLOWS } from '../../core/model/step.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { Report } from '../../verify/results/history.ts';
import { type OutageStatistics, summarizeOutages } from '../../verify/results/statistics.ts';
import type { OutageOptions } from './options.ts';

type MeasurementSpec = OutageOptions & Required<Pick<OutageOptions, 'runs' | 'flows'>>;

type MeasurementStep = FaultStep & { readonly services: readonly [string]; readonly clients: readonly string[] };

/** Summarizes the outages that the measured clients and service saw. The others are checked, but not measured. */
export function summarizeMeasurement(
  { services: [name], clients }: MeasurementStep,
  { results }: Report,
): OutageStatistics {
  const isMeasured = ({ id, service, client = '' }: CheckResult) =>
    CHECKS[id].kind === 'election' || (service === name && clients.includes(client));
  return summarizeOutages(results.filter(isMeasured));
}

/** @throws Failure if `runs` or `flows` is out of range. */
export function validateMeasurement({ runs, flows }: MeasurementSpec): void {
  if (runs < 1 || !Number.isInteger(runs)) throw usageError('too-few-runs', '--runs must be at least 1');
  if (flows < 1 || flows > MAX_FLOWS)
    throw usageError('flows-out-of-range', `--flows must be between 1 and ${MAX_FLOWS}, got ${flows}`);
}

/** @throws Failure if the service or a client does not exist. */
export function buildMeasurementStep(lab: Lab, options: MeasurementSpec): MeasurementStep {
  const service = selectService(lab, options.service);
  return {
    kind: 'fault',
    faults: [parseFaultOrThrow(lab, options.fault)],
    services: [service.name],
    clients: selectClients(lab, service, options.clients),
    flows: options.flows,
    expectsSameServer: false,
    during: [],
    healed: [],
    repeat: options.runs,
    sweeps: true,
  };
}

/**
 * Returns the service with this name, or the first one of this VIP, or else the lab's first.
 * @throws Failure if there is none.
 */
export function selectService(lab: Lab, requested: string | undefined): Service {
  const services = listServices(lab);
  const service = services.find(({ name, vip }) => [name, vip].includes(requested ?? name));
  if (!service)
    throw usageError(
      'no-service',
      requested === undefined ? `lab "${lab.name}" has no service` : `lab "${lab.name}" has no service "${requested}"`,
      services.length > 0
        ? `choose one of ${services.map((s) => s.name).join(', ')}`
        : 'add a service, or a fault step with `vip` for an address on which the directors respond',
    );
  return service;
}

/** @throws Failure if a requested client does not exist. */
function selectClients(lab: Lab, service: Service, requested: readonly string[] | undefined): readonly string[] {
  const clients = lab.nodes.filter((n) => n.kind === 'client').map((n) => n.name);
  const unknownClient = requested?.find((name) => !clients.includes(name));
  if (unknownClient !== undefined)
    throw usageError(
      'no-client',
      `lab "${lab.name}" has no client "${unknownClient}"${didYouMean(unknownClient, clients)}`,
      `available clients: ${clients.join(', ')}`,
    );
  return requested === undefined ? [getPrimaryClient(lab, service).name] : [...new Set(requested)];
}
