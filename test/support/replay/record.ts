/** Records what `lab test` observes in real labs. replay.ts replaces the same functions. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { getImportFolder } from '../../../src/config/discovery.ts';
import type { EventSink } from '../../../src/core/events.ts';
import { SNAPSHOT_FILE } from '../../../src/core/model/change.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { hasUnreadNodes } from '../../../src/core/model/machine.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import type { RunningLab } from '../../../src/deploy/lab-state.ts';
import * as lifecycle from '../../../src/deploy/lifecycle.ts';
import * as unloaded from '../../../src/deploy/machines/unloaded.ts';
import { isStartFailure } from '../../../src/deploy/start-failure.ts';
import * as page from '../../../src/report/page/write.ts';
import * as docker from '../../../src/runtime/engine/docker.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import * as machines from '../../../src/verify/actions/discover-machines.ts';
import * as discovery from '../../../src/verify/actions/discover-services.ts';
import { RECORDING_FILE } from '../../../src/verify/recording/entries.ts';
import { parseRecording, readReportFrames } from '../../../src/verify/recording/saved-run.ts';
import { getPcapFileName, SAVED_LAB_FILE } from '../../../src/verify/results/evidence.ts';
import * as observation from '../../../src/verify/scenario/observe-lab.ts';
import * as snapshots from '../../../src/verify/scenario/snapshot-nodes.ts';
import * as tests from '../../../src/verify/scenario/test-lab.ts';
import * as trials from '../../../src/verify/scenario/trials.ts';
import { parseFrames } from '../archive.ts';
import { removeSpies } from './in-process.ts';
import { describeCommand, describeTrial, listSteps, type RecordedRun, type VariantRecording } from './recording.ts';
import { type Tape, TapeRecorder } from './tape.ts';

/** What `work` has returned, and what was observed meanwhile. */
interface Recorded<T> {
  readonly result: T;
  readonly observations: VariantRecording;
}

/** Records the commands that `work` runs with `runLabInProcess`. */
export async function recordObservations<T>(work: () => Promise<T>): Promise<Recorded<T>> {
  const observations = { traces: recordTraces(), copies: recordCopies(), runs: recordRuns() };
  // Nobody reads the page of this report.
  vi.spyOn(page, 'writeHtml').mockReturnValue('');
  try {
    return { result: await work(), observations };
  } finally {
    removeSpies();
  }
}

/** Records the commands in the nodes of a lab until `stop` is called. */
function recordCommands(engine: Engine, { nodes }: RunningLab): { readonly tape: Tape; stop(): void } {
  const recorder = new TapeRecorder(engine.clock);
  const names = new Map([...nodes].map(([name, { id }]) => [id, name]));
  const exec = engine.exec.bind(engine);
  const spy = vi.spyOn(engine, 'exec').mockImplementation((id, command, options) => {
    const request = describeCommand(names.get(id) ?? 'fabric', command, options);
    return recorder.record(request, exec(id, command, options));
  });
  return { tape: recorder.tape, stop: () => spy.mockRestore() };
}

function recordTraces(): Tape {
  const recorder = new TapeRecorder(realClock);
  const { createDockerEngine } = docker;
  vi.spyOn(docker, 'createDockerEngine').mockImplementation((signal) => {
    const engine = createDockerEngine(signal);
    const { runOnce } = engine;
    engine.runOnce = (image, command, needs, labels) => {
      const result = runOnce(image, command, needs, labels);
      return labels['lvslab.probe'] === 'rules' ? recorder.record(describeCommand('trace', command), result) : result;
    };
    return engine;
  });
  return recorder.tape;
}

function recordCopies(): readonly Tape[] {
  const tapes: Tape[] = [];
  const { observeLab } = observation;
  const { bringUp, takeDown } = lifecycle;
  vi.spyOn(observation, 'observeLab').mockImplementation(async (...args) => {
    let current: ReturnType<typeof recordCommands> | undefined;
    const spies = [
      vi.spyOn(lifecycle, 'bringUp').mockImplementation(async (engine, lab, options) => {
        current?.stop();
        const result = await bringUp(engine, lab, options);
        current = recordCommands(engine, result.running);
        tapes.push(current.tape);
        return result;
      }),
      vi.spyOn(lifecycle, 'takeDown').mockImplementation((...own) => {
        current?.stop();
        return takeDown(...own);
      }),
    ];
    return observeLab(...args).finally(() => {
      for (const spy of spies) spy.mockRestore();
    });
  });
  return tapes;
}

function recordRuns(): readonly RecordedRun[] {
  const runs: RecordedRun[] = [];
  let original: Tape | undefined;
  let discoveries: Tape[] = [];
  let editSearch: Tape | undefined;
  let experiments = new TapeRecorder(realClock);
  const startAttempt = () => {
    original = undefined;
    discoveries = [];
    editSearch = undefined;
    experiments = new TapeRecorder(realClock);
  };

  const { discoverMachines } = machines;
  vi.spyOn(machines, 'discoverMachines').mockImplementation((executor, lab = executor.lab, waitsForStart) => {
    const isOriginal = hasUnreadNodes(lab) && lab.nodes.some(({ isCopy }) => isCopy);
    if (!isOriginal) return discoverMachines(executor, lab, waitsForStart);
    const { tape, stop } = recordCommands(executor.engine, executor.running);
    original = tape;
    return discoverMachines(executor, lab, waitsForStart).finally(stop);
  });

  const { discoverExpectedServices } = discovery;
  vi.spyOn(discovery, 'discoverExpectedServices').mockImplementation((executor, lab) => {
    const { tape, stop } = recordCommands(executor.engine, executor.running);
    discoveries.push(tape);
    return discoverExpectedServices(executor, lab).finally(stop);
  });

  const { protectUnloadedEdits } = unloaded;
  vi.spyOn(unloaded, 'protectUnloadedEdits').mockImplementation((executor, lab) => {
    const { tape, stop } = recordCommands(executor.engine, executor.running);
    editSearch = tape;
    return protectUnloadedEdits(executor, lab).finally(stop);
  });

  const { snapshotNode } = snapshots;
  vi.spyOn(snapshots, 'snapshotNode').mockImplementation((testbed, node) =>
    experiments.record(`snapshot ${node.name}`, snapshotNode(testbed, node)),
  );
  const { withCorrections } = trials;
  vi.spyOn(trials, 'withCorrections').mockImplementation((testbed, candidates, work) =>
    experiments.record(describeTrial(candidates), withCorrections(testbed, candidates, work)),
  );

  const { testLab } = tests;
  vi.spyOn(tests, 'testLab').mockImplementation(async (engine, run, emit, ...rest) => {
    startAttempt();
    const onEvent: EventSink = (event) => {
      if (event.type === 'retry') startAttempt();
      emit(event);
    };
    const outcome = await testLab(engine, run, onEvent, ...rest);
    if (isStartFailure(outcome.failure))
      throw new Error('a failed start cannot be recorded; give the variant `live: true`');
    runs.push({
      ...readReportFolder(run.report ?? ''),
      importedName: run.argument.startsWith(getImportFolder()) ? run.lab.lab : undefined,
      isVirtual: outcome.report.virtualTime !== undefined,
      alreadyRunning: run.alreadyRunning,
      original: outcome.report.virtualTime && original,
      // Every part of a scenario reads its own guest. The report has the lab of the first.
      discovery: discoveries[0] ?? [],
      editSearch: editSearch?.[0] && editSearch,
      experiments: experiments.tape,
    });
    return outcome;
  });
  return runs;
}

function readReportFolder(folder: string): Pick<RecordedRun, 'steps' | 'entries' | 'packets' | 'snapshot'> {
  const read = (name: string) => readFileSync(join(folder, name), 'utf8');
  const lab = JSON.parse(read(SAVED_LAB_FILE)) as Lab;
  const captures = lab.segments.map(({ name }) => [name, [...readReportFrames(folder, getPcapFileName(name))]]);
  return {
    steps: listSteps(lab),
    entries: parseRecording(read(RECORDING_FILE)).filter(({ kind }) => kind !== 'end'),
    packets: parseFrames(Object.fromEntries(captures)),
    snapshot: existsSync(join(folder, SNAPSHOT_FILE)) ? read(SNAPSHOT_FILE) : undefined,
  };
}
