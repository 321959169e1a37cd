import { ObservationError } from '../../core/errors/observation-error.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { type Probe, probeIntervalMs } from '../checks/recovery.ts';
import type { Testbed } from '../collect/testbed.ts';
import { PROBE_TIMEOUT_MS, type ProbeSample, parseProbeSample } from '../recording/probe-sample.ts';
import type { Recording } from '../recording/recording.ts';

/** Builds the probe command, plus a separate command for held connections if the app has one. */
export function buildProbeCommands(service: VirtualService, flows: number, intervalMs = probeIntervalMs(service)) {
  const command = ['probe', ...toTargetArgs(service), ...[intervalMs, PROBE_TIMEOUT_MS, flows].map(String)];
  const holdCommand = flows > 0 && getServiceApp(service).buildPersistentCommand?.(service);
  return holdCommand ? ([command, holdCommand] as const) : ([command] as const);
}

function toTargetArgs(service: VirtualService): readonly string[] {
  return [getServiceApp(service).client.probeMode, service.vip, String(service.port)];
}

export function canProbe(service: VirtualService): boolean {
  return !(getServiceApp(service).oneWay && service.usesCustomContainers);
}

/**
 * Starts a probe with `flows` held connections, unless it is running. See images/node/src/probe/probe.c.
 * @throws ObservationError if the results of its requests cannot be observed.
 */
export async function startProbe(testbed: Testbed, { name, client, services, intervalMs }: Probe, flows = 0) {
  const [first, ...others] = services;
  if (!canProbe(first))
    throw new ObservationError(
      `cannot measure ${first.name}: custom containers do not report which datagrams they receive`,
    );
  const receipts = new ReceiptTracker();
  const onLine = (line: string) => {
    const parsed = parseProbeSample(line);
    for (const sample of parsed ? receipts.resolve(parsed, testbed.recording) : []) {
      const service = services[(sample.n - 1) % services.length] ?? first;
      testbed.record({ kind: 'sample', timeUs: sample.end, probe: name, service: service.name, node: client, sample });
    }
  };
  const [command, holdCommand] = buildProbeCommands(first, flows, intervalMs);
  await testbed.startCollector(name, client, [...command, ...others.flatMap(toTargetArgs)], onLine);
  if (holdCommand) await testbed.startCollector(`${name} held`, client, holdCommand, onLine);
}

/** Stops the probes whose names start with one of these prefixes. */
export async function stopProbes(testbed: Testbed, ...prefixes: readonly string[]): Promise<void> {
  const started = testbed.recording.entries('collector').filter(({ name }) => prefixes.some((p) => name.startsWith(p)));
  await Promise.all(started.map(({ name, node }) => testbed.stopCollector(name, node)));
}

/** Holds back the samples of one-way datagrams until the capture shows whether a real server received them in time. */
export class ReceiptTracker {
  readonly #pending = new Set<ProbeSample>();

  /** Adds a sample, and returns those whose results are now known. */
  resolve(added: ProbeSample, recording: Recording): readonly ProbeSample[] {
    if (added.why !== 'unconfirmed') return [added];
    const [oldest = added] = this.#pending.add(added);
    // If frames were dropped, a missing receipt proves nothing. The missing samples make the check inconclusive.
    if (recording.entries('gap').some(({ timeUs }) => timeUs >= oldest.at)) return [];
    const receipts = recording.packets({ startUs: oldest.at }).filter((p) => p.kind === 'receipt');
    return [...this.#pending].flatMap((pending) => {
      const { why: _, ...sample } = pending;
      const deadlineUs = sample.at + 1000 * PROBE_TIMEOUT_MS;
      const suffix = ` ${sample.kind} ${sample.at}`;
      const receipt = receipts.find((p) => p.timeUs <= deadlineUs && p.payload.includes(suffix));
      if (!receipt && recording.nowUs < deadlineUs) return [];
      this.#pending.delete(pending);
      return receipt ? { ...sample, end: receipt.timeUs, ok: true } : { ...sample, end: deadlineUs, why: 'timeout' };
    });
  }
}
