import type { CheckResult, EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNodeAddresses } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet } from '../../core/net/packet.ts';
import { ABORT_GRACE_MS, UNDO_TIMEOUT_MS } from '../../deploy/changes.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import type { LabLease } from '../../deploy/lab-lease.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { requireNeighbourCapacity } from '../../deploy/neighbour-limit.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { startPacketCapture } from '../../runtime/fabric/capture.ts';
import { forgetFormerMasters } from '../actions/neighbours.ts';
import { CaptureSampler } from '../collect/capture-sampler.ts';
import { createFullCaptureWriter } from '../collect/capture-writer.ts';
import { Testbed } from '../collect/testbed.ts';
import type { Evidence } from '../results/evidence.ts';
import type { TestRun } from './plan-run.ts';
import { runScenario } from './run-scenario.ts';

interface ScenarioContext {
  readonly lab: Lab;
  readonly running: RunningLab;
  readonly lease: LabLease;
  readonly hadLeftovers: boolean;
  readonly evidence: Evidence;
  readonly emit: EventSink;
  /** Both grow during the run, so that they outlast an error. The results get their final frame numbers at its end. */
  readonly results: CheckResult[];
  readonly leftoverChanges: string[];
}

/** Runs the scenario while its packets are captured. If the lab keeps running, it notes the changes that could not be undone. */
export async function recordScenario(
  engine: Engine,
  run: TestRun,
  context: ScenarioContext,
  signal: AbortSignal,
): Promise<void> {
  const { lab, running, lease, hadLeftovers, evidence, results, leftoverChanges } = context;
  const { keepsRunning, removed: labRemoved } = lease;
  const { bootTimeoutMs } = run;
  if (!engine.clock.isVirtual) await requireNeighbourCapacity(new LabExecutor(engine, { ...running, lab }, signal));
  const segments = running.lab.segments.map((s) => s.name);
  const captureWriter =
    run.evidence === 'all' ? createFullCaptureWriter(segments, evidence) : new CaptureSampler(lab, segments, evidence);
  const saveFrame = captureWriter.addFrame.bind(captureWriter);
  const capture = await startPacketCapture(engine, running.fabric.id, segments, saveFrame, {
    signal,
    labRemoved,
    isExpendable: createAlikeHealthCheckTest(lab),
  });
  const emit: EventSink = (event) => {
    if (event.type !== 'check') return context.emit(event);
    captureWriter.addResult(event.result, capture);
    context.emit({ ...event, result: captureWriter.renumber(event.result) });
  };
  const undoTimeoutMs = Math.max(UNDO_TIMEOUT_MS, bootTimeoutMs);
  const options = { capture, captureWriter, evidence, emit, bootTimeoutMs, labRemoved, undoTimeoutMs, isTest: true };
  const testbed = new Testbed(engine, { ...running, lab }, signal, options);
  try {
    if (lease.existed) testbed.record({ kind: 'attach', timeUs: await testbed.sync() });
    if (hadLeftovers) await forgetFormerMasters(testbed);
    await runScenario(testbed, run.bail, results, { ...run, keepsRunning });
  } finally {
    const { activeDescriptions } = testbed.changes;
    if (keepsRunning && activeDescriptions.length > 0) {
      const text = `changes to be undone: ${activeDescriptions.join(', ')} (up to ${formatMs(ABORT_GRACE_MS + undoTimeoutMs)})`;
      emit({ type: 'wait', lab: running.name, text });
      leftoverChanges.push(...(await testbed.changes.undoAll()));
    }
    await testbed.release();
    const droppedPackets = await capture.close(labRemoved);
    testbed.recordEnd();
    for (const [index, result] of results.entries()) results[index] = captureWriter.renumber(result);
    const text = `${droppedPackets} packets are missing from the captures of ${running.name}: the machine was too busy`;
    if (droppedPackets > 0) emit({ type: 'note', text });
  }
}

/**
 * Creates the test for the packets between a director's own addresses and the real servers of alike services. Thousands of health
 * checks would fill the buffer within one phase, and their results come from the directors.
 */
function createAlikeHealthCheckTest(lab: Lab): (packet: Packet) => boolean {
  const listServers = (services: readonly VirtualService[]) =>
    new Set(services.flatMap(({ realServers }) => realServers.map(({ address }) => address)));
  // A director that masquerades also sends the clients' requests from its own address.
  const watched = lab.services.filter(({ name, masquerades }) => masquerades || !isAlikeService(lab, name));
  const servers = listServers(lab.services).difference(listServers(watched));
  const directors = new Set(getDirectors(lab).flatMap(getNodeAddresses));
  const isCheck = (from: string, to: string) => directors.has(from) && servers.has(to);
  return (packet) => 'dst' in packet && (isCheck(packet.src, packet.dst) || isCheck(packet.dst, packet.src));
}
