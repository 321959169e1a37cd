import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { LiveProbe } from '../../../src/app/live/probe.ts';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import { fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';

let processes: { readonly command: readonly string[]; readonly stdout: PassThrough; ended: boolean }[];
let executor: LabExecutor;
let probe: LiveProbe;
const onSample = vi.fn();
const onLate = vi.fn();
/** Returns the interval in milliseconds and the number of long-lived connections of each running probe process. */
const activeProbeArgs = () => processes.filter((r) => !r.ended).map(({ command }) => [command[4], command[6]]);
const emitResponse = (child = processes[0]) =>
  child?.stdout.write('{"kind":"new","n":1,"at":1,"end":2,"lag":0,"ok":true,"server":"rs1"}\n');
const advanceTime = (ms: number) => vi.advanceTimersByTimeAsync(ms);

beforeEach(async () => {
  vi.useFakeTimers();
  vi.clearAllMocks();
  processes = [];
  const spawn = async (_node: string, command: readonly string[]) => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    const child = { command, stdout: new PassThrough(), ended: false };
    processes.push(child);
    const stdin = new PassThrough();
    const exit = new Promise<number>((resolve) =>
      stdin.once('finish', () => {
        child.ended = true;
        resolve(0);
      }),
    );
    return { stdin, stdout: child.stdout, stderr: new PassThrough(), exit };
  };
  const lab = fnatLab();
  const nodes = new Map(lab.nodes.map((n) => [n.name, { running: true }]));
  executor = {
    spawn,
    lab,
    engine: { listCommands: async () => [] },
    running: { nodes, fabric: { id: 'x' } },
  } as unknown as LabExecutor;
  probe = new LiveProbe({ onSample, onLate });
  await probe.ensureRunning(executor, undefined);
  await advanceTime(10);
});
afterEach(() => {
  probe.stop('over');
  vi.useRealTimers();
});

it('probes once a second, and more often on demand', async () => {
  expect([activeProbeArgs(), probe.status]).toEqual([[['1000', '1']], 'client sends a request once a second']);
  probe.setFastMode(true);
  probe.setFastMode(true);
  await advanceTime(10);
  expect([activeProbeArgs(), probe.status]).toEqual([
    [
      ['1000', '1'],
      ['200', '0'],
    ],
    'client sends a request every 200 ms',
  ]);
  emitResponse(processes[1]);
  await advanceTime(1);
  expect(onSample).toHaveBeenCalledOnce();
  probe.setFastMode(false);
  await advanceTime(1);
  expect([activeProbeArgs(), probe.status]).toEqual([[['1000', '1']], 'client sends a request once a second']);
});

it('probes only from a running client that can reach the VIP', async () => {
  const lab = labFromYaml(`lab: x
segments: { office: 10.1.0.0/24, branch: 10.2.0.0/24 }
nodes:
  a: { kind: client, office: 10.1.0.48 }
  b: { kind: client, branch: 10.2.0.48 }
  lb: { kind: director, branch: 10.2.0.11 }
  rs: { kind: realserver, branch: 10.2.0.2 }
services:
  web: { vip: 10.2.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
  const withRunningNodes = (names: readonly string[]) => ({
    ...executor,
    lab,
    running: { fabric: { id: 'x' }, nodes: new Map(names.map((name) => [name, { running: true }])) },
  });
  const otherProbe = new LiveProbe({ onSample, onLate });
  await otherProbe.ensureRunning(withRunningNodes(['a', 'b']) as unknown as LabExecutor, undefined);
  expect(otherProbe.client).toBe('b');
  otherProbe.stop('over');
  await otherProbe.ensureRunning(withRunningNodes(['a']) as unknown as LabExecutor, undefined);
  expect(otherProbe.status).toBe('no client of web is running');
});

it('reports a connection as late before it is lost', async () => {
  for (let second = 0; second < 3; second++) {
    emitResponse();
    await advanceTime(1000);
  }
  expect(onLate).not.toHaveBeenCalled();
  await advanceTime(400);
  expect(onLate).toHaveBeenCalledOnce();
});

it('stops all processes, including one that is still starting', async () => {
  probe.setFastMode(true);
  probe.stop('over');
  await advanceTime(10);
  expect([processes.length, activeProbeArgs(), probe.status]).toEqual([2, [], 'over']);
});
