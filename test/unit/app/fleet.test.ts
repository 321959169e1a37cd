import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Job as IndexedJob } from 'kubernetes-models/batch/v1';
import { Pod } from 'kubernetes-models/v1';
import { afterAll, describe, expect, it } from 'vitest';
import { filterCaptureByTime } from '../../../src/app/fleet/captures.ts';
import { TaskResultCollector } from '../../../src/app/fleet/collector.ts';
import {
  buildTaskLabName,
  type FleetJob,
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
  getIndexedJobTasks,
} from '../../../src/app/fleet/kubernetes-manifests.ts';
import {
  createTaskMessageWriter,
  packFile,
  type TaskMessage,
  TaskMessageReader,
} from '../../../src/app/fleet/protocol.ts';
import { countResults } from '../../../src/core/events.ts';
import { PcapReader } from '../../../src/core/net/pcap.ts';
import { createPlaceholderReport } from '../../../src/report/merge.ts';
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

  it.each(['sidecar', 'socket'] as const)('conforms to the API schemas: %s', (engine) => {
    type JobManifest = ConstructorParameters<typeof IndexedJob>[0];
    const first = buildIndexedJob(JOB, { ...options, engine });
    for (const manifest of [first, buildReassignedJob(first, { tasks: [1], excludedMachines: ['a'] }, 2)])
      new IndexedJob(manifest as unknown as JobManifest).validate();
    const podWithCaptures = buildSamplePod(buildIndexedJob(JOB, { ...options, engine, captures: 'kept' }));
    for (const manifest of [buildSamplePod(first), buildCleanupPod(first, 'a', 0), podWithCaptures])
      new Pod(manifest as unknown as ConstructorParameters<typeof Pod>[0]).validate();
    const invalidJob = { ...first, spec: { ...first.spec, completions: 'three' } } as unknown as JobManifest;
    expect(() => new IndexedJob(invalidJob).validate()).toThrow(/completions/);
  });
});
