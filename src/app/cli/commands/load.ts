import { commandError } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { DEFAULT_LOAD, DEFAULT_LOAD_DURATION_MS, LOAD_DISCLAIMER, type Step } from '../../../core/model/step.ts';
import { formatLatencyMs } from '../../../core/net/duration.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { findLoadProblem } from '../../../nodes/apps/load.ts';
import type { Report } from '../../../verify/results/history.ts';
import { buildMeasurementStep, selectService } from '../../library/measurement.ts';
import { commonArguments, commonFlags, defineCommand, flag, type ParsedValues } from '../define-command.ts';
import { getCurrentLab } from '../select.ts';
import { measurementFlags, runMeasurement } from './measure.ts';

const flags = {
  service: flag('--service <service>', 'Service or VIP to send requests to (default: the first)', 'service'),
  rate: flag('--rate <n>', 'Requests per second').positiveInteger().withDefault(DEFAULT_LOAD.requestsPerSecond),
  connections: flag(
    '--connections <n>',
    `Connections that share them (default: ${DEFAULT_LOAD.connections})`,
  ).positiveInteger(),
  duration: flag(
    '--duration <time>',
    `How long to send requests, without --fault (default: ${DEFAULT_LOAD_DURATION_MS / 1000}s)`,
  ).duration(),
  fault: flag('--fault <fault>', 'Fault to inject and heal under load, such as kill:lb1', 'fault'),
  runs: flag('--runs <n>', 'Number of runs').positiveInteger().withDefault(1),
  ...commonFlags.lab(),
  ...measurementFlags(),
};

type LoadOptions = ParsedValues<typeof flags>;

/** `lab load`: sends HTTP load through a VIP, alone or during a fault. */
export const loadCommand = defineCommand({
  arguments: { lab: commonArguments.lab },
  flags,
  notes: [`Note: ${LOAD_DISCLAIMER}.`],
  examples: [
    'lab load fnat-keepalived --rate 500 --duration 20s',
    'lab load fnat-keepalived --fault kill:lb1 --report ./report',
    'lab load dr-one-arm --runs 10 --report ./before',
  ],
  async run({ lab: argument = getCurrentLab() }, options) {
    if (options.fault !== undefined && options.duration !== undefined)
      throw commandError('with --fault, the load lasts until the service has recovered; remove --duration');
    return runMeasurement(argument, options, (lab) => ({ scenario: buildLoadScenario(lab, options), summarize }));
  },
});

const COUNTS = { requestsPerSecond: 'requests/s', responses: 'responses', errors: 'errors' } as const;
const LATENCIES = { p50Ms: 'p50', p90Ms: 'p90', p99Ms: 'p99', maxMs: 'max' } as const;

/** @throws Failure if the service, the fault or the load is invalid. */
function buildLoadScenario(lab: Lab, options: LoadOptions): readonly Step[] {
  const { fault, runs, duration: durationMs = DEFAULT_LOAD_DURATION_MS } = options;
  const service = selectService(lab, options.service);
  const load = {
    requestsPerSecond: options.rate,
    connections: options.connections ?? Math.min(options.rate, DEFAULT_LOAD.connections),
  };
  const reason = findLoadProblem(service, load, durationMs);
  if (reason !== undefined) throw commandError(reason);
  if (fault !== undefined) return [{ ...buildMeasurementStep(lab, { ...options, fault, flows: 1 }), load }];
  return Array.from({ length: runs }, () => ({ kind: 'load', services: [service.name], load, durationMs }));
}

function summarize({ lab, counts, results }: Report) {
  const runs = results.flatMap(({ id, metrics }) => (id === 'load.requests' && metrics ? [metrics] : []));
  const rows = runs.map((metrics, i) => [
    String(i + 1),
    ...Object.keys(COUNTS).map((key) => String(metrics[key])),
    ...Object.keys(LATENCIES).map((key) => formatLatencyMs(metrics[key] ?? 0)),
  ]);
  const table = formatColumns([['run', ...Object.values({ ...COUNTS, ...LATENCIES })], ...rows]);
  return {
    json: { lab, counts, runs, note: LOAD_DISCLAIMER },
    text: runs.length > 0 ? table : 'no load was measured',
  };
}
