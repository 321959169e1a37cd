import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Job as IndexedJob } from 'kubernetes-models/batch/v1';
import { Pod, Secret } from 'kubernetes-models/v1';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { type JobSpec, SECRET, type Swarm, type SwarmSecret } from '../../src/engine/swarm.ts';
import { countResults } from '../../src/events.ts';
import { capturesOn, placeIn } from '../../src/fleet/captures.ts';
import { TaskResultCollector } from '../../src/fleet/collect.ts';
import { namedFrames } from '../../src/fleet/evidence.ts';
import { copyName, type FleetJob, jobOf, longestFirst, packJob, parseJob, tasksOf } from '../../src/fleet/job.ts';
import { firstPod, indexedJob, movedJob, storeSecret, sweepPod, tasksIn } from '../../src/fleet/kubernetes.ts';
import { lineWriter, packFile, type TaskMessage, TaskMessageReader } from '../../src/fleet/lines.ts';
import { roomFor, SwarmRun } from '../../src/fleet/on-swarm.ts';
import { readOutputs } from '../../src/fleet/outputs.ts';
import { PcapReader } from '../../src/net/pcap.ts';
import { unreported } from '../../src/report/merge.ts';
import type { Report } from '../../src/report/report-types.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-fleet-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const JOB: FleetJob = {
  version: 1,
  id: 'abc23',
  tasks: ['one', 'two', 'three'].map((name) => ({ argument: name, name })),
  how: { timeout: 60_000 },
};
const NAMES = JOB.tasks.map((t) => t.name);

function report(lab: string, seen = ''): Report {
  const passed = {
    id: 'a',
    subject: 's',
    step: 'x',
    verdict: 'passed',
    expected: '',
    actual: seen,
    evidence: [],
    ms: 1,
  } as const;
  const { error: _, errorKind: __, ...rest } = unreported(lab, '');
  return { ...rest, results: [passed], counts: countResults([passed]) };
}

/** Returns the output lines of one attempt at a task. */
function lines(task: number, tried: string, messages: readonly TaskMessage[], job = JOB.id): readonly string[] {
  const all: string[] = [];
  const say = lineWriter({ job, task, try: tried }, (line) => all.push(line));
  for (const message of messages) say(message);
  return all;
}

const begin = (machine: string): TaskMessage => ({ type: 'begin', machine, names: NAMES });

describe('fleet job', () => {
  it('round-trips in packed and JSON form', () => {
    expect(parseJob(packJob(JOB))).toEqual(JOB);
    expect(parseJob(JSON.stringify(JOB))).toEqual(JOB);
  });

  it.each([
    ['gz:AAAA', /LAB_JOB is no job/],
    ['{', /LAB_JOB is no job/],
    ['{}', /LAB_JOB is no job: version/],
    [JSON.stringify({ ...JOB, tasks: [] }), /LAB_JOB is no job: tasks/],
    [JSON.stringify({ ...JOB, tasks: [{ argument: 'x', name: '../x' }] }), /LAB_JOB is no job: tasks.0.name/],
  ])('rejects invalid input: %s', (text, why) => {
    expect(() => parseJob(text)).toThrow(why);
  });

  it('schedules labs of unknown duration first, then the longest', () => {
    const durations = new Map([
      ['one', 1000],
      ['three', 3000],
    ]);
    expect(longestFirst(JOB.tasks, durations).map((t) => t.name)).toEqual(['two', 'three', 'one']);
  });

  it('encodes the job ID in the names of lab copies', () => {
    const name = copyName(
      'abc23',
      { argument: 'dr-keepalived-persistent', name: 'dr-keepalived-persistent-768' },
      'f00d',
    );
    expect(name).toMatch(/^[a-z][a-z0-9-]{0,40}$/);
    expect([jobOf(name), jobOf('dr-one-arm'), jobOf('my-job-abc')]).toEqual(['abc23', undefined, undefined]);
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
    expect(tasksOf(env, 3)).toEqual(expected);
  });

  it.each([
    [{}, /nothing says which task/],
    [{ LAB_TASK: '3' }, /LAB_TASK=3 names no task/],
    [{ LAB_TASK: 'x' }, /LAB_TASK=x names no task/],
    [{ LAB_SLOT: '2', LAB_TASKS: '0' }, /LAB_SLOT=2 names no task/],
  ])('rejects a missing or invalid task: %j', (env, why) => {
    expect(() => tasksOf(env, 3)).toThrow(why);
  });
});

describe('task output', () => {
  it('splits messages into lines short enough for log drivers and reassembles them despite reordering and duplicates', () => {
    const big: TaskMessage = { type: 'unable', why: 'ä"\n'.repeat(20_000) };
    const all = lines(1, 'x', [begin('m'), big]);
    expect(Math.max(...all.map((line) => Buffer.byteLength(line)))).toBeLessThan(16_384);
    const reader = new TaskMessageReader();
    const heard = [...all]
      .reverse()
      .concat(all)
      .flatMap((line) => reader.read(line)?.message ?? []);
    expect(heard).toHaveLength(2);
    expect(heard).toContainEqual(big);
  });

  it('ignores unrelated lines', () => {
    const reader = new TaskMessageReader();
    for (const text of ['', 'hello', '{"lvslab":1}', '{"lvslab":1,"job":"a","task":-1,"text":""}', '"lvslab":1'])
      expect(reader.read(text)).toBeUndefined();
  });

  it.each(['null', '{"type":"begin"}', '{"type":"end"}', '{"type":"end","report":{"lab":"x"}}', '{"type":"x"}'])(
    'ignores the malformed message %s',
    (text) => {
      const line = JSON.stringify({ lvslab: 1, job: 'a', task: 0, try: 'x', seq: 0, part: 0, of: 1, text });
      expect(new TaskMessageReader().read(line)).toBeUndefined();
    },
  );

  it('reports a missing verdict if the start and end of the output are lost', async () => {
    const lines: string[] = [];
    lineWriter({ job: 'a', task: 2, try: 'x' }, (line) => lines.push(line))({ type: 'file', name: 'a', gz: '' });
    writeFileSync(join(folder, 'output'), lines.join('\n'));
    const { missing } = await readOutputs([join(folder, 'output')], folder);
    expect(missing).toMatchObject([{ lab: 'task-2', error: 'no output has a verdict of its task' }]);
  });

  it('keeps the first verdict if a task runs twice', () => {
    const collector = new TaskResultCollector(join(folder, 'twice'), JOB.id);
    const first = lines(0, 'a', [begin('m1'), { type: 'end', report: report('one', 'first') }]);
    const second = lines(0, 'b', [begin('m2'), { type: 'end', report: report('one', 'second') }]);
    const other = lines(1, 'c', [begin('m2'), { type: 'end', report: report('two') }], 'other');
    const settled = [...first, ...second, ...other, ...first].flatMap((line) => collector.line(line) ?? []);
    expect(settled.map((s) => [s.task, s.machine, s.report.results[0]?.actual])).toEqual([[0, 'm1', 'first']]);
    expect(collector.notes).toEqual([expect.stringMatching(/one was tested on m1 and again on m2/)]);
  });

  it('reports unsaved captures only for the attempt that counts', () => {
    const collector = new TaskResultCollector(join(folder, 'unkept'));
    const unkept = (tried: string) =>
      lines(0, tried, [begin(tried), { type: 'end', report: report('one'), unkept: `not kept by ${tried}` }]);
    for (const line of [...unkept('a'), ...unkept('b')]) collector.line(line);
    expect(collector.notes).toEqual(['not kept by a', expect.stringContaining('tested on a and again on b')]);
  });

  it('writes a report and skips unsafe file names', () => {
    const collector = new TaskResultCollector(join(folder, 'files'));
    const file = (name: string): TaskMessage => ({ type: 'file', name, gz: packFile(Buffer.from(name)) });
    const end: TaskMessage = { type: 'end', report: report('three') };
    const event: TaskMessage = { type: 'event', at: '2026-01-01T00:00:00Z', event: { type: 'note', text: 'hi' } };
    for (const line of lines(2, 'a', [begin('m'), event, file('log.txt'), file('../x'), file('.y'), end]))
      collector.line(line);
    const at = collector.settled.get(2)?.folder ?? '';
    expect(readFileSync(join(at, 'log.txt'), 'utf8')).toBe('log.txt');
    expect(JSON.parse(readFileSync(join(at, 'results.json'), 'utf8'))).toMatchObject({ lab: 'three' });
    expect(readFileSync(join(at, 'events.ndjson'), 'utf8')).toContain('"at":"2026-01-01T00:00:00Z","type":"note"');
    expect(() => readFileSync(join(folder, 'files', 'x'))).toThrow(/ENOENT/);
    expect([collector.job, collector.names]).toEqual([JOB.id, NAMES]);
  });

  it('rejects a lab name that escapes the report folder', () => {
    const collector = new TaskResultCollector(join(folder, 'outside'), JOB.id);
    for (const line of lines(0, 'a', [begin('m'), { type: 'end', report: report('../../etc') }])) collector.line(line);
    expect(collector.settled.size).toBe(0);
  });
});

describe('capture transfer', () => {
  it('keeps only the frames that checks refer to', () => {
    const bytes = Buffer.from('0123456789abcdef');
    const header = namedFrames(Buffer.from('d4c3b2a1020004000000000000000000ffff000001000000', 'hex'), new Set());
    const record = (at: number) => {
      const head = Buffer.alloc(16);
      head.writeUInt32LE(Math.floor(at / 1e6), 0);
      head.writeUInt32LE(at % 1e6, 4);
      head.writeUInt32LE(bytes.length, 8);
      head.writeUInt32LE(bytes.length, 12);
      return Buffer.concat([head, bytes]);
    };
    const all = Buffer.concat([header, ...[1_000_001, 1_000_002, 2_000_003].map(record)]);
    const kept = new PcapReader().push(namedFrames(all, new Set([1_000_002, 2_000_003])));
    expect(kept).toEqual([1_000_002, 2_000_003].map((at) => ({ at, bytes })));
  });
});

describe('Swarm machine inspection', () => {
  /** Creates a fake two-machine swarm whose tasks print the given messages. */
  const swarmOf = (...said: [string, TaskMessage][]) =>
    ({
      nodes: async () => ['a', 'b'].map((name) => ({ id: name, name, ready: true, down: false })),
      jobs: async () => [],
      create: async () => 'service',
      tasks: async () => [],
      remove: async () => undefined,
      follow: async (_: string, onLine: (line: string) => void) => {
        for (const [from, message] of said) lineWriter({ job: JOB.id, task: 0, try: from }, onLine)(message);
      },
    }) as unknown as Swarm;
  const machine = (name: string, lacks: string[] = []): TaskMessage => ({
    type: 'machine',
    machine: name,
    version: '',
    lacks,
  });

  it('reports why each unusable machine cannot run tasks', async () => {
    const run = new SwarmRun(
      swarmOf(['a', { type: 'unable', why: 'the disk is full' }], ['b', machine('b', ['lvslab/node:1'])]),
      JOB,
      () => undefined,
    );
    await expect(run.look(new AbortController().signal)).rejects.toThrow(
      /nothing was started\na: the disk is full\nb lacks lvslab\/node:1/,
    );
  });
  it('returns the usable machines', async () => {
    const run = new SwarmRun(swarmOf(['a', machine('a')], ['b', machine('b')]), JOB, () => undefined);
    expect((await run.look(new AbortController().signal)).map((n) => n.name)).toEqual(['a', 'b']);
  });
});

describe('captures of Swarm tasks', () => {
  const room = { cpus: 1, memoryMb: 1 };

  /** Creates a fake swarm that records services and secrets, or optionally rejects every service. */
  function swarmWith({ refuses = false } = {}) {
    const services: JobSpec[] = [];
    const secrets = new Map<string, string>();
    const swarm = {
      nodes: async () => [],
      create: async (spec: JobSpec) => {
        if (refuses) throw new Error('no service');
        return `${services.push(spec)}`;
      },
      createSecret: async (name: string, text: string) => {
        secrets.set(name, text);
        return { id: name, name };
      },
      removeSecret: async ({ id }: SwarmSecret) => void secrets.delete(id),
      jobs: async () => services.map(({ labels, env, secret }, i) => ({ id: `${i}`, labels, env, secret })),
      tasks: async () => [],
      remove: async () => undefined,
      follow: async () => undefined,
    } as unknown as Swarm;
    return { swarm, services, secrets };
  }

  /** Submits a task, then attaches as another process would and submits it again. */
  async function giveTwice(swarm: Swarm, captures: ReturnType<typeof capturesOn>): Promise<SwarmRun> {
    await new SwarmRun(swarm, JOB, () => undefined, captures).start(1, room);
    const attached = await SwarmRun.attach(swarm, JOB.id, () => undefined);
    if (!attached) throw new Error('no job');
    await attached.run.start(1, room);
    return attached.run;
  }

  const store = () => {
    vi.stubEnv('AWS_ACCESS_KEY_ID', 'somebody').stubEnv('AWS_SECRET_ACCESS_KEY', 'a-secret');
    const captures = capturesOn('s3://captures/nightly', JOB.id);
    vi.unstubAllEnvs();
    return captures;
  };

  it('shares the store credentials only with lab tasks and removes them when the job ends', async () => {
    const { swarm, services, secrets } = swarmWith();
    const run = await giveTwice(swarm, store());
    await run.look(AbortSignal.abort()).catch(() => undefined);
    const secret = { id: 'lvslab-abc23', name: 'lvslab-abc23' };
    expect(services.map((s) => [s.command[1], s.secret, s.env['LAB_STORE']])).toEqual([
      ['run', secret, SECRET],
      ['run', secret, SECRET],
      ['preflight', undefined, undefined],
    ]);
    expect(JSON.stringify(services)).not.toMatch(/somebody|a-secret/);
    const file = join(folder, 'secret');
    writeFileSync(file, secrets.get(secret.name) ?? '');
    expect(placeIn({ LAB_STORE: file }, 'm')?.of('one')).toBe('s3://captures/nightly/abc23/one');
    await run.end({ brokenOff: false });
    expect([...secrets]).toEqual([]);
  });

  it('removes the credentials if the swarm rejects the job', async () => {
    const { swarm, secrets } = swarmWith({ refuses: true });
    await expect(new SwarmRun(swarm, JOB, () => undefined, store()).start(1, room)).rejects.toThrow('no service');
    expect([...secrets]).toEqual([]);
  });

  it('saves to a job folder in a volume on each machine', async () => {
    const { swarm, services } = swarmWith();
    await giveTwice(swarm, capturesOn('kept', JOB.id));
    const kept = { volume: 'kept', env: { LAB_CAPTURES: '/captures/abc23', LAB_VOLUME: 'kept' } };
    expect(services).toMatchObject([kept, kept]);
  });
});

describe('a lab that a machine cannot run', () => {
  /**
   * Creates a fake swarm of machines a and b. Each task goes to the first eligible one; `simulateTask` supplies the
   * result.
   */
  const swarmWhere = (runs: (machine: string, task: number) => TaskMessage) => {
    const services: { machine: string; tasks: readonly number[]; env: JobSpec['env']; labels: JobSpec['labels'] }[] =
      [];
    return {
      jobs: async () => services.map(({ env, labels }, i) => ({ id: `${i}`, env, labels, secret: undefined })),
      nodes: async () => ['a', 'b'].map((name) => ({ id: name, name, ready: true, down: false })),
      create: async ({ without, env, labels }: JobSpec) => {
        const machine = ['a', 'b'].find((name) => !without.includes(name)) ?? '';
        return String(
          services.push({ machine, tasks: (env['LAB_TASKS'] ?? '').split(',').map(Number), env, labels }) - 1,
        );
      },
      tasks: async () =>
        services.flatMap(({ machine, tasks }, service) =>
          tasks.map((_, slot) => ({
            id: `${service}.${slot}`,
            service: String(service),
            slot,
            node: machine,
            over: true,
            why: '',
          })),
        ),
      follow: async (id: string, onLine: (line: string) => void) => {
        const { machine, tasks } = services[Number(id)] ?? { machine: '', tasks: [] };
        for (const task of tasks)
          for (const line of lines(task, `${id}.${task}`, [begin(machine), runs(machine, task)])) onLine(line);
      },
    } as unknown as Swarm;
  };

  it('moves to another machine, or is skipped with every reason if none can run it', async () => {
    const told: string[] = [];
    const swarm = swarmWhere((machine, task) => {
      const refuses = task === 1 || (task === 0 && machine === 'a');
      const error = `${machine} has no ip_vs`;
      return refuses
        ? { type: 'end', report: { ...report(NAMES[task] ?? ''), error }, cannot: true }
        : { type: 'end', report: report(NAMES[task] ?? '') };
    });
    // A transient engine error must not abort the job.
    const nodes = vi.spyOn(swarm, 'nodes').mockRejectedValueOnce(new Error('the engine restarts'));
    const run = new SwarmRun(swarm, JOB, (text) => told.push(text));
    await run.start(3, { cpus: 1, memoryMb: 1 });
    const collector = new TaskResultCollector(join(folder, 'cannot'), JOB.id);
    const given = await run.follow(collector, new AbortController().signal);
    expect(nodes.mock.calls.length).toBeGreaterThan(1);
    expect([...given]).toEqual([]);
    const settled = [0, 1, 2].map((task) => collector.settled.get(task));
    expect(settled.map((s) => s?.machine)).toEqual(['b', 'b', 'a']);
    expect(settled.map((s) => s?.report.error)).toEqual([undefined, 'a: a has no ip_vs\nb: b has no ip_vs', undefined]);
    expect(told).toEqual([0, 1].map((task) => `${NAMES[task]} goes to another machine: a: a has no ip_vs`));
  });

  it('is not resubmitted by a caller that attaches to the job', async () => {
    const swarm = swarmWhere((machine, task) => {
      const refuses = machine === 'a';
      return { type: 'end', report: report(NAMES[task] ?? ''), ...(refuses ? { cannot: true } : {}) };
    });
    const collectorOf = (name: string) => new TaskResultCollector(join(folder, name), JOB.id);
    const { signal } = new AbortController();
    const run = new SwarmRun(swarm, JOB, () => undefined);
    await run.start(3, { cpus: 1, memoryMb: 1 });
    await run.follow(collectorOf('given'), signal);
    const create = vi.spyOn(swarm, 'create');
    let looks = 0;
    const { tasks, follow } = swarm;
    swarm.tasks = async (ids) => {
      looks++;
      return (await tasks(ids)).map((t) => (t.service === '0' ? t : { ...t, over: looks > 3 }));
    };
    swarm.follow = async (id, ...rest) => (id === '0' || looks > 3 ? follow(id, ...rest) : undefined);
    const attached = await SwarmRun.attach(swarm, JOB.id, () => undefined);
    const collector = collectorOf('taken up');
    await attached?.run.follow(collector, signal);
    expect([[...collector.settled.values()].map((s) => s.machine), create.mock.calls]).toEqual([['b', 'b', 'b'], []]);
  });
});

describe('machine capacity', () => {
  it('is limited by CPU or memory on each machine, whichever is scarcer', () => {
    const room = { cpus: 0.5, memoryMb: 1000 };
    expect(
      roomFor(
        [
          { cpus: 2, memoryMb: 8000 },
          { cpus: 8, memoryMb: 3000 },
        ],
        room,
      ),
    ).toBe(4 + 3);
    expect(roomFor([{ cpus: 0.4, memoryMb: 8000 }], room)).toBe(0);
    expect(roomFor([{ cpus: 1.8, memoryMb: 8000 }], { cpus: 0.6, memoryMb: 1 })).toBe(3);
  });
});

describe('Kubernetes manifests', () => {
  const image = { arch: 'amd64', image: `registry.example.org/lvslab/lab@sha256:${'0'.repeat(64)}` };
  const how = { image, room: { cpus: 0.6, memoryMb: 900 }, atOnce: 2 };

  it.each(['sidecar', 'socket'] as const)(
    'creates one index per task and passes the job in the environment: %s',
    (engine) => {
      const indexed = indexedJob(JOB, { ...how, engine });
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
    const first = indexedJob(JOB, { ...how, engine: 'socket' });
    const moved = movedJob(first, { tasks: [2, 0], without: ['a', 'b'] }, 2);
    expect([tasksIn(first, 3), tasksIn(moved, 3), tasksIn(movedJob(moved, { tasks: [1], without: [] }, 3), 3)]).toEqual(
      [[0, 1, 2], [2, 0], [1]],
    );
    expect(JSON.stringify(moved.spec.template.spec['affinity'])).toContain('"operator":"NotIn","values":["b"]');
    expect(moved.metadata.name).toBe('lvslab-abc23-2');
  });

  it('omits the capture Secret from the cleanup pod, because it is deleted with the job', () => {
    const first = indexedJob(JOB, { ...how, engine: 'socket', captures: { store: { LAB_CAPTURES: 's3://captures' } } });
    expect(first.spec.template.spec.containers[0]['envFrom']).toHaveLength(1);
    expect(sweepPod(first, 'a', 0).spec.containers[0]['envFrom']).toEqual([]);
  });

  it.each(['sidecar', 'socket'] as const)('conforms to the API schemas: %s', (engine) => {
    type JobManifest = ConstructorParameters<typeof IndexedJob>[0];
    const first = indexedJob(JOB, { ...how, engine });
    for (const made of [first, movedJob(first, { tasks: [1], without: ['a'] }, 2)])
      new IndexedJob(made as unknown as JobManifest).validate();
    const captures = { store: { LAB_CAPTURES: 's3://captures' } };
    const kept = [captures, { volume: 'kept' }].map((to) =>
      firstPod(indexedJob(JOB, { ...how, engine, captures: to })),
    );
    new Secret(storeSecret(first, 'an-id', captures.store) as ConstructorParameters<typeof Secret>[0]).validate();
    for (const made of [firstPod(first), sweepPod(first, 'a', 0), ...kept])
      new Pod(made as unknown as ConstructorParameters<typeof Pod>[0]).validate();
    const wrong = { ...first, spec: { ...first.spec, completions: 'three' } } as unknown as JobManifest;
    expect(() => new IndexedJob(wrong).validate()).toThrow(/completions/);
  });
});
