import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Job as IndexedJob } from 'kubernetes-models/batch/v1';
import { Pod, Secret } from 'kubernetes-models/v1';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { filterCaptureByTime, getCaptureDestination, resolveCaptureStorage } from '../../../src/app/fleet/captures.ts';
import { readTaskOutputs, TaskResultCollector } from '../../../src/app/fleet/collector.ts';
import {
  buildTaskLabName,
  type FleetJob,
  getAssignedTasks,
  packJob,
  parseJob,
  parseJobIdFromLabName,
  sortTasksLongestFirst,
} from '../../../src/app/fleet/job.ts';
import {
  buildCleanupPod,
  buildIndexedJob,
  buildReassignedJob,
  buildSamplePod,
  buildStoreSecret,
  getIndexedJobTasks,
} from '../../../src/app/fleet/kubernetes-manifests.ts';
import {
  createTaskMessageWriter,
  packFile,
  type TaskMessage,
  TaskMessageReader,
} from '../../../src/app/fleet/protocol.ts';
import { countTaskSlots, SwarmRun } from '../../../src/app/fleet/swarm-run.ts';
import { countResults } from '../../../src/core/events.ts';
import { PcapReader } from '../../../src/core/net/pcap.ts';
import { createPlaceholderReport } from '../../../src/report/merge.ts';
import { type JobSpec, SECRET_MOUNT_PATH, type Swarm, type SwarmSecret } from '../../../src/runtime/engine/swarm.ts';
import type { Report } from '../../../src/verify/results/history.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-fleet-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const JOB: FleetJob = {
  version: 1,
  id: 'abc23',
  tasks: ['one', 'two', 'three'].map((name) => ({ argument: name, name })),
  options: { timeoutMs: 60_000 },
};
const NAMES = JOB.tasks.map((t) => t.name);

function passingReport(lab: string, actual = ''): Report {
  const passed = {
    id: 'a',
    subject: 's',
    step: 'x',
    verdict: 'passed',
    expected: '',
    actual,
    evidence: [],
    ms: 1,
  } as const;
  const { error: _, errorKind: __, ...rest } = createPlaceholderReport(lab, '');
  return { ...rest, results: [passed], counts: countResults([passed]) };
}

/** Returns the output lines of one attempt at a task. */
function encodeAttempt(
  task: number,
  attempt: string,
  messages: readonly TaskMessage[],
  job = JOB.id,
): readonly string[] {
  const output: string[] = [];
  const send = createTaskMessageWriter({ job, task, attemptId: attempt }, (line) => output.push(line));
  for (const message of messages) send(message);
  return output;
}

const beginMessage = (machine: string): TaskMessage => ({ type: 'begin', machine, names: NAMES });

describe('fleet job', () => {
  it('round-trips in packed and JSON form', () => {
    expect(parseJob(packJob(JOB))).toEqual(JOB);
    expect(parseJob(JSON.stringify(JOB))).toEqual(JOB);
  });

  it.each([
    ['gz:AAAA', /LAB_JOB is not a valid job/],
    ['{', /LAB_JOB is not a valid job/],
    ['{}', /LAB_JOB is not a valid job: version/],
    [JSON.stringify({ ...JOB, tasks: [] }), /LAB_JOB is not a valid job: tasks/],
    [JSON.stringify({ ...JOB, tasks: [{ argument: 'x', name: '../x' }] }), /LAB_JOB is not a valid job: tasks.0.name/],
  ])('rejects invalid input: %s', (text, reason) => {
    expect(() => parseJob(text)).toThrow(reason);
  });

  it('schedules labs of unknown duration first, then the longest', () => {
    const durations = new Map([
      ['one', 1000],
      ['three', 3000],
    ]);
    expect(sortTasksLongestFirst(JOB.tasks, durations).map((t) => t.name)).toEqual(['two', 'three', 'one']);
  });

  it('encodes the job ID in the names of lab copies', () => {
    const name = buildTaskLabName(
      'abc23',
      { argument: 'dr-keepalived-persistent', name: 'dr-keepalived-persistent-768' },
      'f00d',
    );
    expect(name).toMatch(/^[a-z][a-z0-9-]{0,40}$/);
    expect([
      parseJobIdFromLabName(name),
      parseJobIdFromLabName('dr-one-arm'),
      parseJobIdFromLabName('my-job-abc'),
    ]).toEqual(['abc23', undefined, undefined]);
  });
});

describe('task selection', () => {
  it.each([
    [{ LAB_TASK: '2' }, [2]],
    [{ JOB_COMPLETION_INDEX: '0' }, [0]],
    [{ SLURM_ARRAY_TASK_ID: '1' }, [1]],
    [{ NOMAD_ALLOC_INDEX: '1' }, [1]],
    [{ CI_NODE_INDEX: '1', CI_NODE_TOTAL: '2' }, [0, 2]],
    [{ CI_NODE_INDEX: '3', CI_NODE_TOTAL: '3' }, [2]],
    [{ LAB_SLOT: 'engine1', LAB_TASKS: '2,1' }, [2]],
    [{ LAB_SLOT: '1', LAB_TASKS: '2,1' }, [1]],
  ])('reads the task from the scheduler environment: %j', (env, expected) => {
    expect(getAssignedTasks(env, 3)).toEqual(expected);
  });

  it.each([
    [{}, /the task index is not set/],
    [{ LAB_TASK: '3' }, /LAB_TASK=3 is not a valid task index/],
    [{ LAB_TASK: 'x' }, /LAB_TASK=x is not a valid task index/],
    [{ LAB_SLOT: '2', LAB_TASKS: '0' }, /LAB_SLOT=2 is not a valid task index/],
  ])('rejects a missing or invalid task: %j', (env, reason) => {
    expect(() => getAssignedTasks(env, 3)).toThrow(reason);
  });
});

describe('task output', () => {
  it('splits messages into lines short enough for log drivers and reassembles them despite reordering and duplicates', () => {
    const largeMessage: TaskMessage = { type: 'error', reason: 'ä"\n'.repeat(20_000) };
    const output = encodeAttempt(1, 'x', [beginMessage('m'), largeMessage]);
    expect(Math.max(...output.map((line) => Buffer.byteLength(line)))).toBeLessThan(16_384);
    const reader = new TaskMessageReader();
    const received = [...output]
      .reverse()
      .concat(output)
      .flatMap((line) => reader.read(line)?.message ?? []);
    expect(received).toHaveLength(2);
    expect(received).toContainEqual(largeMessage);
  });

  it('ignores unrelated lines', () => {
    const reader = new TaskMessageReader();
    for (const text of ['', 'hello', '{"lvslab":1}', '{"lvslab":1,"job":"a","task":-1,"text":""}', '"lvslab":1'])
      expect(reader.read(text)).toBeUndefined();
  });

  it.each(['null', '{"type":"begin"}', '{"type":"end"}', '{"type":"end","report":{"lab":"x"}}', '{"type":"x"}'])(
    'ignores the malformed message %s',
    (text) => {
      const line = JSON.stringify({
        lvslab: 1,
        job: 'a',
        task: 0,
        attemptId: 'x',
        seq: 0,
        part: 0,
        partCount: 1,
        text,
      });
      expect(new TaskMessageReader().read(line)).toBeUndefined();
    },
  );

  it('reports a missing verdict if the start and end of the output are lost', async () => {
    const lines: string[] = [];
    createTaskMessageWriter({ job: 'a', task: 2, attemptId: 'x' }, (line) => lines.push(line))({
      type: 'file',
      name: 'a',
      gz: '',
    });
    writeFileSync(join(folder, 'output'), lines.join('\n'));
    const { missing } = await readTaskOutputs([join(folder, 'output')], folder);
    expect(missing).toMatchObject([{ lab: 'task-2', error: 'no output file contains a verdict for this task' }]);
  });

  it('keeps the first verdict if a task runs twice', () => {
    const collector = new TaskResultCollector(join(folder, 'twice'), JOB.id);
    const first = encodeAttempt(0, 'a', [beginMessage('m1'), { type: 'end', report: passingReport('one', 'first') }]);
    const second = encodeAttempt(0, 'b', [beginMessage('m2'), { type: 'end', report: passingReport('one', 'second') }]);
    const other = encodeAttempt(1, 'c', [beginMessage('m2'), { type: 'end', report: passingReport('two') }], 'other');
    const settled = [...first, ...second, ...other, ...first].flatMap((line) => collector.addLine(line) ?? []);
    expect(settled.map((s) => [s.task, s.machine, s.report.results[0]?.actual])).toEqual([[0, 'm1', 'first']]);
    expect(collector.notes).toEqual([expect.stringMatching(/one was tested on m1 and again on m2/)]);
  });

  it('reports unsaved captures only for the attempt that counts', () => {
    const collector = new TaskResultCollector(join(folder, 'unsaved'));
    const attemptWithoutCaptures = (attempt: string) =>
      encodeAttempt(0, attempt, [
        beginMessage(attempt),
        { type: 'end', report: passingReport('one'), captureError: `not kept by ${attempt}` },
      ]);
    for (const line of [...attemptWithoutCaptures('a'), ...attemptWithoutCaptures('b')]) collector.addLine(line);
    expect(collector.notes).toEqual(['not kept by a', expect.stringContaining('tested on a and again on b')]);
  });

  it('writes a report and skips unsafe file names', () => {
    const collector = new TaskResultCollector(join(folder, 'files'));
    const file = (name: string): TaskMessage => ({ type: 'file', name, gz: packFile(Buffer.from(name)) });
    const end: TaskMessage = { type: 'end', report: passingReport('three') };
    const event: TaskMessage = { type: 'event', at: '2026-01-01T00:00:00Z', event: { type: 'note', text: 'hi' } };
    for (const line of encodeAttempt(2, 'a', [
      beginMessage('m'),
      event,
      file('log.txt'),
      file('../x'),
      file('.y'),
      end,
    ]))
      collector.addLine(line);
    const reportFolder = collector.completed.get(2)?.folder ?? '';
    expect(readFileSync(join(reportFolder, 'log.txt'), 'utf8')).toBe('log.txt');
    expect(JSON.parse(readFileSync(join(reportFolder, 'results.json'), 'utf8'))).toMatchObject({ lab: 'three' });
    expect(readFileSync(join(reportFolder, 'events.ndjson'), 'utf8')).toContain(
      '"at":"2026-01-01T00:00:00Z","type":"note"',
    );
    expect(() => readFileSync(join(folder, 'files', 'x'))).toThrow(/ENOENT/);
    expect([collector.job, collector.names]).toEqual([JOB.id, NAMES]);
  });

  it('rejects a lab name that escapes the report folder', () => {
    const collector = new TaskResultCollector(join(folder, 'outside'), JOB.id);
    for (const line of encodeAttempt(0, 'a', [beginMessage('m'), { type: 'end', report: passingReport('../../etc') }]))
      collector.addLine(line);
    expect(collector.completed.size).toBe(0);
  });
});

describe('capture transfer', () => {
  it('keeps only the frames that checks refer to', () => {
    const bytes = Buffer.from('0123456789abcdef');
    const header = filterCaptureByTime(
      Buffer.from('d4c3b2a1020004000000000000000000ffff000001000000', 'hex'),
      new Set(),
    );
    const record = (timeUs: number) => {
      const head = Buffer.alloc(16);
      head.writeUInt32LE(Math.floor(timeUs / 1e6), 0);
      head.writeUInt32LE(timeUs % 1e6, 4);
      head.writeUInt32LE(bytes.length, 8);
      head.writeUInt32LE(bytes.length, 12);
      return Buffer.concat([head, bytes]);
    };
    const pcap = Buffer.concat([header, ...[1_000_001, 1_000_002, 2_000_003].map(record)]);
    const frames = new PcapReader().push(filterCaptureByTime(pcap, new Set([1_000_002, 2_000_003])));
    expect(frames).toEqual([1_000_002, 2_000_003].map((timeUs) => ({ timeUs, bytes })));
  });
});

describe('Swarm machine inspection', () => {
  /** Creates a fake two-machine swarm whose tasks print the given messages. */
  const swarmWithOutput = (...messages: [string, TaskMessage][]) =>
    ({
      listNodes: async () => ['a', 'b'].map((name) => ({ id: name, name, ready: true, down: false })),
      listJobs: async () => [],
      create: async () => 'service',
      listTasks: async () => [],
      remove: async () => undefined,
      followLogs: async (_: string, onLine: (line: string) => void) => {
        for (const [from, message] of messages)
          createTaskMessageWriter({ job: JOB.id, task: 0, attemptId: from }, onLine)(message);
      },
    }) as unknown as Swarm;
  const machineMessage = (name: string, missingImages: string[] = []): TaskMessage => ({
    type: 'machine',
    machine: name,
    version: '',
    missingImages,
  });

  it('reports why each unusable machine cannot run tasks', async () => {
    const run = new SwarmRun(
      swarmWithOutput(
        ['a', { type: 'error', reason: 'the disk is full' }],
        ['b', machineMessage('b', ['lvslab/node:1'])],
      ),
      JOB,
      () => undefined,
    );
    await expect(run.preflight(new AbortController().signal)).rejects.toThrow(
      /nothing was started\na: the disk is full\nb is missing lvslab\/node:1/,
    );
  });
  it('returns the usable machines', async () => {
    const run = new SwarmRun(
      swarmWithOutput(['a', machineMessage('a')], ['b', machineMessage('b')]),
      JOB,
      () => undefined,
    );
    expect((await run.preflight(new AbortController().signal)).map((n) => n.name)).toEqual(['a', 'b']);
  });
});

describe('captures of Swarm tasks', () => {
  const resources = { cpus: 1, memoryMb: 1 };

  /** Creates a fake swarm that records services and secrets, or optionally rejects every service. */
  function createRecordingSwarm({ refuses = false } = {}) {
    const services: JobSpec[] = [];
    const secrets = new Map<string, string>();
    const swarm = {
      listNodes: async () => [],
      create: async (spec: JobSpec) => {
        if (refuses) throw new Error('no service');
        return `${services.push(spec)}`;
      },
      createSecret: async (name: string, text: string) => {
        secrets.set(name, text);
        return { id: name, name };
      },
      removeSecret: async ({ id }: SwarmSecret) => void secrets.delete(id),
      listJobs: async () => services.map(({ labels, env, secret }, i) => ({ id: `${i}`, labels, env, secret })),
      listTasks: async () => [],
      remove: async () => undefined,
      followLogs: async () => undefined,
    } as unknown as Swarm;
    return { swarm, services, secrets };
  }

  /** Submits a task, then attaches as another process would and submits it again. */
  async function submitTwice(swarm: Swarm, captures: ReturnType<typeof resolveCaptureStorage>): Promise<SwarmRun> {
    await new SwarmRun(swarm, JOB, () => undefined, captures).start(1, resources);
    const attached = await SwarmRun.attach(swarm, JOB.id, () => undefined);
    if (!attached) throw new Error('no job');
    await attached.start(1, resources);
    return attached;
  }

  const s3Captures = () => {
    vi.stubEnv('AWS_ACCESS_KEY_ID', 'somebody').stubEnv('AWS_SECRET_ACCESS_KEY', 'a-secret');
    const captures = resolveCaptureStorage('s3://captures/nightly', JOB.id);
    vi.unstubAllEnvs();
    return captures;
  };

  it('shares the store credentials only with lab tasks and removes them when the job ends', async () => {
    const { swarm, services, secrets } = createRecordingSwarm();
    const run = await submitTwice(swarm, s3Captures());
    await run.preflight(AbortSignal.abort()).catch(() => undefined);
    const secret = { id: 'lvslab-abc23', name: 'lvslab-abc23' };
    expect(services.map((s) => [s.command[1], s.secret, s.env['LAB_STORE']])).toEqual([
      ['run', secret, SECRET_MOUNT_PATH],
      ['run', secret, SECRET_MOUNT_PATH],
      ['preflight', undefined, undefined],
    ]);
    expect(JSON.stringify(services)).not.toMatch(/somebody|a-secret/);
    const file = join(folder, 'secret');
    writeFileSync(file, secrets.get(secret.name) ?? '');
    expect(getCaptureDestination({ LAB_STORE: file }, 'm')?.describe('one')).toBe('s3://captures/nightly/abc23/one');
    await run.end({ aborted: false });
    expect([...secrets]).toEqual([]);
  });

  it('removes the credentials if the swarm rejects the job', async () => {
    const { swarm, secrets } = createRecordingSwarm({ refuses: true });
    await expect(new SwarmRun(swarm, JOB, () => undefined, s3Captures()).start(1, resources)).rejects.toThrow(
      'no service',
    );
    expect([...secrets]).toEqual([]);
  });

  it('saves to a job folder in a volume on each machine', async () => {
    const { swarm, services } = createRecordingSwarm();
    await submitTwice(swarm, resolveCaptureStorage('kept', JOB.id));
    const withVolume = { volume: 'kept', env: { LAB_CAPTURES: '/captures/abc23', LAB_VOLUME: 'kept' } };
    expect(services).toMatchObject([withVolume, withVolume]);
  });
});

describe('a lab that a machine cannot run', () => {
  /**
   * Creates a fake swarm of machines a and b. Each task goes to the first eligible one; `simulateTask` supplies the
   * result.
   */
  const createSchedulingSwarm = (simulateTask: (machine: string, task: number) => TaskMessage) => {
    const services: { machine: string; tasks: readonly number[]; env: JobSpec['env']; labels: JobSpec['labels'] }[] =
      [];
    return {
      listJobs: async () => services.map(({ env, labels }, i) => ({ id: `${i}`, env, labels, secret: undefined })),
      listNodes: async () => ['a', 'b'].map((name) => ({ id: name, name, ready: true, down: false })),
      create: async ({ excludedNodeIds, env, labels }: JobSpec) => {
        const machine = ['a', 'b'].find((name) => !excludedNodeIds.includes(name)) ?? '';
        return String(
          services.push({ machine, tasks: (env['LAB_TASKS'] ?? '').split(',').map(Number), env, labels }) - 1,
        );
      },
      listTasks: async () =>
        services.flatMap(({ machine, tasks }, service) =>
          tasks.map((_, slot) => ({
            id: `${service}.${slot}`,
            service: String(service),
            slot,
            node: machine,
            isFinished: true,
            reason: '',
          })),
        ),
      followLogs: async (id: string, onLine: (line: string) => void) => {
        const { machine, tasks } = services[Number(id)] ?? { machine: '', tasks: [] };
        for (const task of tasks)
          for (const line of encodeAttempt(task, `${id}.${task}`, [beginMessage(machine), simulateTask(machine, task)]))
            onLine(line);
      },
    } as unknown as Swarm;
  };

  it('moves to another machine, or is skipped with every reason if none can run it', async () => {
    const notices: string[] = [];
    const swarm = createSchedulingSwarm((machine, task) => {
      const refuses = task === 1 || (task === 0 && machine === 'a');
      const error = `${machine} has no ip_vs`;
      return refuses
        ? { type: 'end', report: { ...passingReport(NAMES[task] ?? ''), error }, unsupported: true }
        : { type: 'end', report: passingReport(NAMES[task] ?? '') };
    });
    // A transient engine error must not abort the job.
    const nodes = vi.spyOn(swarm, 'listNodes').mockRejectedValueOnce(new Error('the engine restarts'));
    const run = new SwarmRun(swarm, JOB, (text) => notices.push(text));
    await run.start(3, { cpus: 1, memoryMb: 1 });
    const collector = new TaskResultCollector(join(folder, 'cannot'), JOB.id);
    const given = await run.follow(collector, new AbortController().signal);
    expect(nodes.mock.calls.length).toBeGreaterThan(1);
    expect([...given]).toEqual([]);
    const settled = [0, 1, 2].map((task) => collector.completed.get(task));
    expect(settled.map((s) => s?.machine)).toEqual(['b', 'b', 'a']);
    expect(settled.map((s) => s?.report.error)).toEqual([undefined, 'a: a has no ip_vs\nb: b has no ip_vs', undefined]);
    expect(notices).toEqual([0, 1].map((task) => `moving ${NAMES[task]} to another machine: a: a has no ip_vs`));
  });

  it('is not resubmitted by a caller that attaches to the job', async () => {
    const swarm = createSchedulingSwarm((machine, task) => {
      const refuses = machine === 'a';
      return { type: 'end', report: passingReport(NAMES[task] ?? ''), ...(refuses ? { unsupported: true } : {}) };
    });
    const createCollector = (name: string) => new TaskResultCollector(join(folder, name), JOB.id);
    const { signal } = new AbortController();
    const run = new SwarmRun(swarm, JOB, () => undefined);
    await run.start(3, { cpus: 1, memoryMb: 1 });
    await run.follow(createCollector('given'), signal);
    const create = vi.spyOn(swarm, 'create');
    let pollCount = 0;
    const { listTasks, followLogs } = swarm;
    swarm.listTasks = async (ids) => {
      pollCount++;
      return (await listTasks(ids)).map((t) => (t.service === '0' ? t : { ...t, isFinished: pollCount > 3 }));
    };
    swarm.followLogs = async (id, ...rest) => (id === '0' || pollCount > 3 ? followLogs(id, ...rest) : undefined);
    const attached = await SwarmRun.attach(swarm, JOB.id, () => undefined);
    const collector = createCollector('taken up');
    await attached?.follow(collector, signal);
    expect([[...collector.completed.values()].map((s) => s.machine), create.mock.calls]).toEqual([['b', 'b', 'b'], []]);
  });
});

describe('machine capacity', () => {
  it('is limited by CPU or memory on each machine, whichever is scarcer', () => {
    const resources = { cpus: 0.5, memoryMb: 1000 };
    expect(
      countTaskSlots(
        [
          { cpus: 2, memoryMb: 8000 },
          { cpus: 8, memoryMb: 3000 },
        ],
        resources,
      ),
    ).toBe(4 + 3);
    expect(countTaskSlots([{ cpus: 0.4, memoryMb: 8000 }], resources)).toBe(0);
    expect(countTaskSlots([{ cpus: 1.8, memoryMb: 8000 }], { cpus: 0.6, memoryMb: 1 })).toBe(3);
  });
});

describe('Kubernetes manifests', () => {
  const image = { arch: 'amd64', image: `registry.example.org/lvslab/lab@sha256:${'0'.repeat(64)}` };
  const options = { image, resources: { cpus: 0.6, memoryMb: 900 }, concurrency: 2 };

  it.each(['sidecar', 'socket'] as const)(
    'creates one index per task and passes the job in the environment: %s',
    (engine) => {
      const indexed = buildIndexedJob(JOB, { ...options, engine });
      const { containers, initContainers, volumes, nodeSelector } = indexed.spec.template.spec as unknown as Record<
        string,
        { name: string; image: string; env: { name: string; value: string }[]; volumeMounts: { name: string }[] }[]
      >;
      expect(parseJob(containers?.[0]?.env.find((e) => e.name === 'LAB_JOB')?.value ?? '')).toEqual(JOB);
      expect(indexed.spec).toMatchObject({ completionMode: 'Indexed', completions: 3, parallelism: 2 });
      expect([containers?.map((c) => c.image), nodeSelector]).toEqual([
        [image.image],
        { 'kubernetes.io/arch': 'amd64' },
      ]);
      expect(initContainers?.length ?? 0).toBe(engine === 'sidecar' ? 1 : 0);
      const mounted = [...(containers ?? []), ...(initContainers ?? [])].flatMap((c) => c.volumeMounts);
      expect(new Set(mounted.map((m) => m.name))).toEqual(new Set(volumes?.map((v) => v.name)));
    },
  );

  it('moves rejected tasks to a new Indexed Job that avoids the rejecting machines', () => {
    const first = buildIndexedJob(JOB, { ...options, engine: 'socket' });
    const moved = buildReassignedJob(first, { tasks: [2, 0], excludedMachines: ['a', 'b'] }, 2);
    expect([
      getIndexedJobTasks(first, 3),
      getIndexedJobTasks(moved, 3),
      getIndexedJobTasks(buildReassignedJob(moved, { tasks: [1], excludedMachines: [] }, 3), 3),
    ]).toEqual([[0, 1, 2], [2, 0], [1]]);
    expect(JSON.stringify(moved.spec.template.spec['affinity'])).toContain('"operator":"NotIn","values":["b"]');
    expect(moved.metadata.name).toBe('lvslab-abc23-2');
  });

  it('omits the capture Secret from the cleanup pod, because it is deleted with the job', () => {
    const first = buildIndexedJob(JOB, {
      ...options,
      engine: 'socket',
      captures: { store: { LAB_CAPTURES: 's3://captures' } },
    });
    expect(first.spec.template.spec.containers[0]['envFrom']).toHaveLength(1);
    expect(buildCleanupPod(first, 'a', 0).spec.containers[0]['envFrom']).toEqual([]);
  });

  it.each(['sidecar', 'socket'] as const)('conforms to the API schemas: %s', (engine) => {
    type JobManifest = ConstructorParameters<typeof IndexedJob>[0];
    const first = buildIndexedJob(JOB, { ...options, engine });
    for (const manifest of [first, buildReassignedJob(first, { tasks: [1], excludedMachines: ['a'] }, 2)])
      new IndexedJob(manifest as unknown as JobManifest).validate();
    const captures = { store: { LAB_CAPTURES: 's3://captures' } };
    const podsWithCaptures = [captures, { volume: 'kept' }].map((destination) =>
      buildSamplePod(buildIndexedJob(JOB, { ...options, engine, captures: destination })),
    );
    new Secret(buildStoreSecret(first, 'an-id', captures.store) as ConstructorParameters<typeof Secret>[0]).validate();
    for (const manifest of [buildSamplePod(first), buildCleanupPod(first, 'a', 0), ...podsWithCaptures])
      new Pod(manifest as unknown as ConstructorParameters<typeof Pod>[0]).validate();
    const invalidJob = { ...first, spec: { ...first.spec, completions: 'three' } } as unknown as JobManifest;
    expect(() => new IndexedJob(invalidJob).validate()).toThrow(/completions/);
  });
});
